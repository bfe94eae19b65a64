//! Live listings: `watch.proto` has their promises. Each stream is a task that reads only as fast as its client does.

mod reader;
mod session;

use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::{self, BoxStream, StreamExt as _};
use holdfast_core::error::{Code, Error};
use holdfast_proto::v1;
use node_access::admission::Budget;
use node_access::authorizer::Authorizer;
use node_access::context::RequestContext;
use node_backend::backend::Backend;
use node_backend::request::{invalid, unauthenticated};
use node_env::tasks;
use node_settings::store::SettingsStore;
use tokio::sync::{Semaphore, SetOnce, mpsc};
use tokio::time::{sleep, timeout};

use reader::Reader;
use session::Session;

const SCOPES_MAX: usize = 64;
/// Streams of one node. Over HTTP/1.1 each takes one of its 8192 connections, and other clients need some.
const STREAMS_MAX: usize = 7000;
/// Well within the idle timeouts of proxies. An idle stream's rights are checked as often.
const HEARTBEAT_EVERY: Duration = Duration::from_secs(10);

/// The watches of one node.
pub struct Watches {
    backend: Arc<dyn Backend>,
    authorizer: Arc<Authorizer>,
    settings: Arc<SettingsStore>,
    reader: Reader,
    budget: Budget,
    streams: Arc<Semaphore>,
    is_stopping: SetOnce<()>,
}

impl Watches {
    pub(crate) fn new(
        backend: Arc<dyn Backend>,
        authorizer: Arc<Authorizer>,
        settings: Arc<SettingsStore>,
        budget: Budget,
    ) -> Self {
        Self {
            budget,
            reader: Reader::new(authorizer.clone()),
            backend,
            authorizer,
            settings,
            streams: Arc::new(Semaphore::new(STREAMS_MAX)),
            is_stopping: SetOnce::new(),
        }
    }

    /// Opens a stream, which ends only with an error.
    pub async fn open(
        self: &Arc<Self>,
        context: RequestContext,
        request: v1::WatchRequest,
    ) -> Result<BoxStream<'static, Result<v1::WatchResponse, Error>>, Error> {
        if !(1..=SCOPES_MAX).contains(&request.scopes.len()) {
            return Err(invalid("a watch has 1 to 64 scopes"));
        }
        let place = self
            .streams
            .clone()
            .try_acquire_owned()
            .map_err(|_| Error::new(Code::Overloaded, "this node has too many watchers"))?;
        let identity = context.principal.identity().filter(|_| self.authorizer.is_enforced);
        let valid_for = Duration::from_millis(
            identity
                .map_or(u64::MAX, |identity| identity.expires_unix_ms)
                .saturating_sub(self.backend.ambient().unix_ms()),
        );
        let (session, refusals) = Session::begin(self.clone(), context, request).await?;
        // Boxed: a channel allocates room for 32 messages, however few it holds.
        let (this, (sender, receiver)) = (self.clone(), mpsc::channel(1));
        tasks::spawn(async move {
            let error = tokio::select! {
                biased;
                () = sender.closed() => return,
                _ = this.is_stopping.wait() => Error::new(Code::Unavailable, "this node is stopping"),
                () = sleep(valid_for) => unauthenticated("the token has expired"),
                Err(error) = session.run(&sender) => error,
            };
            drop(this);
            drop(sender.send(Box::new(Err(error))).await);
        });
        let messages = stream::unfold((receiver, place), async |(mut receiver, place)| {
            let message = match timeout(HEARTBEAT_EVERY, receiver.recv()).await {
                Ok(message) => *message?,
                Err(_) => Ok(v1::WatchResponse::default()),
            };
            Some((message, (receiver, place)))
        });
        Ok(stream::iter([v1::WatchResponse::default()].into_iter().chain(refusals).map(Ok))
            .chain(messages)
            .boxed())
    }

    /// Ends all streams, which would otherwise hold up the node's stop.
    pub fn stop(&self) {
        let _ = self.is_stopping.set(());
    }
}
