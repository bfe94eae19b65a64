//! Group commit for the settings. They are one register, so concurrent changes would each rewrite it, and all but one in vain.

use std::sync::Arc;

use holdfast_core::error::{Code, Error};
use holdfast_core::ids::OpId;
use node_backend::request::invalid;
use node_backend::writer::WritePolicy;
use node_env::tasks;
use node_env::trail::carried;
use tokio::sync::{Mutex, watch};
use tokio::time::{Instant, timeout_at};

use crate::document::{Document, Snapshot};
use crate::store::SettingsStore;

/// Changes that are remembered, to recognize their retries.
const REQUESTS_MAX: usize = 256;

/// It may have changed the document when it errors.
pub(crate) type Change<'a> = &'a (dyn Fn(&mut Document) -> Result<(), Error> + Sync);

/// The lock is fair, and held during a write. So the changes that arrive meanwhile form the next batch.
#[derive(Default)]
pub(crate) struct Batches(Arc<Mutex<Option<Batch>>>);

struct Batch {
    base: Arc<Snapshot>,
    document: Document,
    deadline: Instant,
    on_written: Vec<Box<dyn FnOnce() + Send>>,
    outcome: watch::Sender<Option<Result<(), Error>>>,
}

impl Batches {
    pub(crate) async fn apply(
        &self,
        store: &Arc<SettingsStore>,
        request: &[u8],
        deadline: Instant,
        change: Change<'_>,
        on_written: impl FnOnce() + Clone + Send + 'static,
    ) -> Result<(), Error> {
        let request =
            OpId::from_slice(request).map_err(|_| invalid("request_id must have 16 bytes"))?.to_string();
        let mut is_alone = false;
        loop {
            // A change that goes alone has a lock of its own.
            let lock = if is_alone { Arc::default() } else { self.0.clone() };
            let busy = Error::new(Code::Unavailable, "other changes of the settings are still under way");
            let mut open = timeout_at(deadline, lock.lock()).await.map_err(|_| busy)?;
            let is_first = open.is_none();
            // A retry of a stored change must not share the fate of this batch.
            if open.as_ref().is_some_and(|batch| batch.base.document.requests.contains(&request)) {
                return Ok(());
            }
            let mut batch = match open.take() {
                Some(batch) => batch,
                None => Batch::begin(store, deadline).await?,
            };
            let verdict = batch.add(&request, change, Box::new(on_written.clone()));
            if batch.on_written.is_empty() {
                return verdict;
            }
            batch.deadline = batch.deadline.max(deadline);
            let mut outcome = batch.outcome.subscribe();
            *open = Some(batch);
            drop(open);
            if is_first {
                // As a task, so that a client cannot keep a change out of the log by hanging up.
                tasks::spawn(carried(commit(lock, store.clone())));
            }
            drop(outcome.changed().await);
            let outcome = outcome.borrow().clone();
            match outcome.unwrap_or(Err(Error::new(Code::OutcomeUnknown, "the node is stopping"))) {
                // A refusal too counts only now: it rests on the changes before it.
                Ok(()) => return verdict,
                Err(Error { code: Code::ConditionFailed(_), .. }) => {}
                // Another change may be the cause.
                Err(Error { code: Code::Invalid | Code::TooLarge(_), .. }) if !is_alone => is_alone = true,
                Err(error) => return Err(error),
            }
        }
    }
}

impl Batch {
    async fn begin(store: &SettingsStore, deadline: Instant) -> Result<Self, Error> {
        let (snapshot, (on_written, outcome)) = (store.read(deadline).await?, Default::default());
        store.register.check_writable(&store.backend, snapshot.data_key.as_ref()).await?;
        Ok(Self { document: snapshot.document.clone(), base: snapshot, deadline, on_written, outcome })
    }

    fn add(
        &mut self,
        request: &str,
        change: Change<'_>,
        on_written: Box<dyn FnOnce() + Send>,
    ) -> Result<(), Error> {
        if self.document.requests.iter().any(|known| known == request) {
            return Ok(());
        }
        let mut document = self.document.clone();
        change(&mut document)?;
        document.requests.push_back(request.to_owned());
        if document.requests.len() > REQUESTS_MAX {
            document.requests.pop_front();
        }
        self.document = document;
        self.on_written.push(on_written);
        Ok(())
    }
}

async fn commit(lock: Arc<Mutex<Option<Batch>>>, store: Arc<SettingsStore>) {
    let mut open = lock.lock().await;
    let Some(Batch { base, document, deadline, on_written, outcome }) = open.take() else { return };
    let written = async {
        store.backend.put(store.put_of(&document, &base)?, &WritePolicy::default(), deadline).await.map(drop)
    }
    .await;
    if written.as_ref().err().is_none_or(|error| error.code == Code::OutcomeUnknown) {
        on_written.into_iter().for_each(|log| log());
    }
    outcome.send_replace(Some(written));
}
