//! Keeps a [`Meter`] for each prefix that was used lately, and refreshes its totals on demand.
//!
//! One refresh of a prefix runs at a time, and serves all requests that arrived before it began. Below feature level 3 it
//! lists the prefix, and misses unfinished uploads.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join;
use holdfast_core::error::{Code, Error};
use holdfast_core::ids::{BucketName, ObjectName};
use holdfast_core::listing::{LIST_LIMIT_MAX, Query};
use holdfast_core::system_table::SystemTable;
use holdfast_core::usage::{Meter, Usage};
use node_backend::backend::Backend;
use node_backend::cache::new_cache;
use node_backend::deadline::DEADLINE_DEFAULT;
use node_env::tasks;
use quick_cache::sync::Cache;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout_at};

use crate::multipart::parts_under;

/// Totals in use are refreshed in the background at this age, and not used at five times that.
const REFRESH_AFTER: Duration = Duration::from_secs(2);
const USABLE_FOR: Duration = Duration::from_secs(10);
/// A listing rests this many times as long as it took.
const REST_FACTOR: u32 = 20;
/// One attempt to read the counters, and the pause after one that failed.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(1);
const RETRY_PAUSE: Duration = Duration::from_millis(20);
/// A refresh that has not ended by then belongs to a node that hangs, and a sibling begins another.
const ABANDONED_AFTER: Duration = Duration::from_millis(1500);
const PREFIXES_MAX: usize = 10_000;

/// One node's access to the meters of its process.
pub(crate) struct Meters {
    backend: Arc<dyn Backend>,
    cells: Arc<Cells>,
}

/// The meters of a process.
pub(crate) struct Cells(Cache<Scope, Cell>);

impl Default for Cells {
    fn default() -> Self {
        Self(new_cache(PREFIXES_MAX))
    }
}

/// What one meter counts.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(crate) struct Scope {
    bucket: BucketName,
    prefix: String,
    /// Where its parts of multipart uploads are.
    parts: String,
}

/// One prefix's meter. Its receivers learn of each refresh, and of each write that ends.
#[derive(Clone)]
pub(crate) struct Cell {
    scope: Arc<Scope>,
    pub(crate) state: watch::Sender<State>,
}

#[derive(Default)]
pub(crate) struct State {
    pub(crate) meter: Meter,
    /// Of the meter's totals.
    counted: Option<Counted>,
    /// The refreshes that have begun, and ended. `ended <= begun <= ended + 1`.
    begun: u64,
    ended: u64,
    /// Why the latest one failed.
    error: Option<Error>,
    /// When the running one is given up. A listing is not, since it can take any time.
    abandoned_at: Option<Instant>,
}

impl State {
    /// Ends a refresh that its node will not end, if it is the running one. Returns whether it was.
    fn abandon(&mut self, refresh: u64) -> bool {
        let is_running = self.ended < refresh;
        if is_running {
            self.ended = refresh;
            self.error = Some(Error::new(
                Code::Unavailable,
                "counting the usage of this prefix was interrupted: retry",
            ));
        }
        is_running
    }
}

/// A running refresh, which is abandoned if its node stops.
struct Refresh {
    cell: Cell,
    number: u64,
}

impl Drop for Refresh {
    fn drop(&mut self) {
        self.cell.state.send_if_modified(|state| state.abandon(self.number));
    }
}

#[derive(Clone, Copy)]
struct Counted {
    at: Instant,
    /// How long the listing took, if it was one.
    listed_in: Option<Duration>,
    /// No replica of some partition has answered.
    is_partial: bool,
}

impl Scope {
    pub(crate) fn new(bucket: &BucketName, prefix: &str) -> Self {
        Self::with_part(bucket, prefix, None)
    }

    pub(crate) fn with_part(bucket: &BucketName, prefix: &str, part: Option<&ObjectName>) -> Self {
        Self { bucket: bucket.clone(), prefix: prefix.to_owned(), parts: parts_under(bucket, prefix, part) }
    }
}

impl Cell {
    /// Its totals come from a slow listing, which is not to be repeated yet.
    fn is_resting(&self) -> bool {
        self.state.borrow().counted.is_some_and(|Counted { at, listed_in, .. }| {
            listed_in.is_some_and(|took| took >= ATTEMPT_TIMEOUT && at.elapsed() < REST_FACTOR * took)
        })
    }
}

impl Meters {
    pub(crate) fn new(backend: Arc<dyn Backend>, cells: Arc<Cells>) -> Self {
        Self { backend, cells }
    }

    pub(crate) fn cell(&self, scope: &Scope) -> Cell {
        let new = || Ok::<_, Error>(Cell { scope: Arc::new(scope.clone()), state: watch::Sender::default() });
        self.cells.0.get_or_insert_with(scope, new).expect("making one does not fail")
    }

    /// The usage now, for display. A slow listing is not repeated for that.
    pub(crate) async fn total(&self, scope: Scope, deadline: Instant) -> Result<Usage, Error> {
        let cell = self.cell(&scope);
        if !cell.is_resting() {
            self.refresh(&cell, deadline).await?;
        }
        let state = cell.state.borrow();
        if state.counted.is_some_and(|counted| counted.is_partial) {
            return Err(Error::new(
                Code::Unavailable,
                "the usage is unknown: some partitions have no reachable replica",
            ));
        }
        Ok(state.meter.totals())
    }

    /// Whether the totals are recent enough to admit this node's share. Keeps them so.
    pub(crate) fn is_recent(&self, cell: &Cell) -> bool {
        let Some(Counted { at, listed_in, .. }) = cell.state.borrow().counted else { return false };
        let age = at.elapsed();
        let is_recent = age < USABLE_FOR || listed_in.is_some() && self.backend.usage().is_none();
        if is_recent && age >= REFRESH_AFTER.max(REST_FACTOR * listed_in.unwrap_or_default()) {
            self.begin_refresh(cell);
        }
        is_recent
    }

    /// Like [`Self::refresh`], but does not wait for a slow listing. Answers whether the totals are fresh.
    pub(crate) async fn refresh_for_write(&self, cell: &Cell, deadline: Instant) -> Result<bool, Error> {
        if self.backend.usage().is_some() {
            return self.refresh(cell, deadline).await.map(|()| true);
        }
        let deadline = deadline.min(Instant::now() + ATTEMPT_TIMEOUT);
        Ok(!cell.is_resting() && self.refresh(cell, deadline).await.is_ok())
    }

    /// Returns once the meter has totals that were requested after this call.
    async fn refresh(&self, cell: &Cell, deadline: Instant) -> Result<(), Error> {
        let mut changes = cell.state.subscribe();
        let mut wanted = changes.borrow().begun + 1;
        let mut failure =
            Error::new(Code::Unavailable, "the usage of this prefix is still being counted: retry");
        loop {
            let running = self.begin_refresh(cell).min(wanted);
            let until = cell.state.borrow().abandoned_at.map_or(deadline, |at| at.min(deadline));
            let ended = match timeout_at(until, changes.wait_for(|state| state.ended >= running)).await {
                Err(_) if until < deadline => None,
                Ok(Ok(state)) => (state.ended >= wanted).then(|| (state.begun, state.error.clone())),
                _ => return Err(cell.state.borrow().error.clone().unwrap_or(failure)),
            };
            match ended {
                None => {}
                Some((_, None)) => return Ok(()),
                Some((begun, Some(error))) if error.code.is_transient() => {
                    (wanted, failure) = (begun + 1, error);
                    sleep(RETRY_PAUSE).await;
                }
                Some((_, Some(error))) => return Err(error),
            }
        }
    }

    /// Unless one is running. Answers the number of the running one.
    fn begin_refresh(&self, cell: &Cell) -> u64 {
        let now = Instant::now();
        let mut running = 0;
        let mut included = None;
        cell.state.send_if_modified(|state| {
            let is_abandoned = state.abandoned_at.is_some_and(|at| at <= now) && state.abandon(state.begun);
            if state.begun == state.ended {
                state.begun += 1;
                state.abandoned_at = self.backend.usage().map(|_| now + ABANDONED_AFTER);
                included = Some(state.meter.ended());
            }
            running = state.begun;
            is_abandoned
        });
        if let Some(included) = included {
            let backend = self.backend.clone();
            let refresh = Refresh { cell: cell.clone(), number: running };
            tasks::spawn(async move {
                let Refresh { cell, number } = &refresh;
                let counted = count(&*backend, &cell.scope).await;
                cell.state.send_if_modified(|state| {
                    if state.ended >= *number {
                        return false;
                    }
                    state.ended = *number;
                    state.error = counted.as_ref().err().cloned();
                    if let Ok((usage, nodes, counted)) = counted {
                        state.meter.on_totals(usage, included, nodes);
                        state.counted = Some(counted);
                    }
                    true
                });
            });
        }
        running
    }
}

/// Also answers among how many processes the remaining quota is shared.
async fn count(backend: &dyn Backend, scope: &Scope) -> Result<(Usage, usize, Counted), Error> {
    let began = Instant::now();
    let Some(reader) = backend.usage() else {
        let usage = list(backend, scope).await?;
        // Shares would take many more listings.
        return Ok((
            usage,
            1,
            Counted { at: Instant::now(), listed_in: Some(began.elapsed()), is_partial: false },
        ));
    };
    let deadline = began + ATTEMPT_TIMEOUT;
    let reserved = SystemTable::bucket();
    let (own, parts) = join(
        reader.total(&scope.bucket, &scope.prefix, deadline),
        reader.total(&reserved, &scope.parts, deadline),
    )
    .await;
    let ((own, nodes), (parts, _)) = (own?, parts?);
    let counted =
        Counted { at: Instant::now(), listed_in: None, is_partial: own.missing + parts.missing > 0 };
    Ok((own.usage + Usage::of_uploads(parts.usage.charged_bytes()), nodes, counted))
}

async fn list(backend: &dyn Backend, scope: &Scope) -> Result<Usage, Error> {
    let (mut usage, mut after) = (Usage::default(), None);
    loop {
        let query = Query::new(scope.bucket.clone(), &scope.prefix, None, after.as_deref(), LIST_LIMIT_MAX)?;
        let page = backend.list(query, Instant::now() + DEADLINE_DEFAULT).await?;
        usage = page.objects.iter().fold(usage, |sum, (_, _, object)| sum + Usage::of_object(object.size));
        after = page.next_after;
        if after.is_none() {
            return Ok(usage);
        }
    }
}
