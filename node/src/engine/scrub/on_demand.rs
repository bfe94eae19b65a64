//! The scrub that an operator asks for, and waits for. It ends in a verdict: since it was asked, this node has been found
//! to lack nothing that the others have, has read all that it holds from the disk, and found it right.
//!
//! So, unlike the round, it passes over nothing that it could not judge. It lives in memory only: a node that starts
//! again, as it does to mend records, is asked again and begins anew.

use std::collections::VecDeque;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use holdfast_core::background::{Amount, scrub_rest};
use holdfast_proto::v1;
use holdfast_proto::v1::scrub_progress::Stage;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

use super::{FIRST_AFTER, Inner, look_at_seen};
use crate::store::Checked;
use crate::uploads::{LargeBody, UploadError};

/// Requests that are remembered. One that is not begins the scrub anew, for all of them.
const REQUESTS_MAX: usize = 64;
/// Large objects that are to be read again, once they are mended. With more, that is done before anything else.
const DOUBTED_MAX: usize = 1024;
/// Between two looks at what is waited for.
const PAUSE: Duration = Duration::from_millis(500);

/// Who has asked, and how far it is.
#[derive(Default)]
pub(super) struct OnDemand {
    state: Mutex<State>,
    asked: Arc<Notify>,
}

#[derive(Default)]
struct State {
    /// Their ids, the newest last. The scrub has begun after all of them.
    requests: VecDeque<u64>,
    stage: Stage,
    /// What it has read, as [`Amount::cost`].
    cost_done: u64,
}

impl OnDemand {
    /// The newest request, unless its scrub has ended.
    fn due(&self) -> Option<u64> {
        let state = self.state.lock();
        state.requests.back().copied().filter(|_| state.stage != Stage::Sound)
    }

    /// Whether somebody waits for the disk to be read.
    pub(super) fn is_reading(&self) -> bool {
        self.state.lock().stage == Stage::Reading
    }
}

impl Inner {
    /// Begins a scrub, unless this request has come before. Answers how far it is.
    pub(in crate::engine) fn on_scrub(&self, request: u64) -> v1::ScrubProgress {
        let all = self.cost_of_all();
        let state = &mut *self.scrub.on_demand.state.lock();
        if !state.requests.contains(&request) {
            if state.requests.len() == REQUESTS_MAX {
                state.requests.pop_front();
            }
            state.requests.push_back(request);
            (state.stage, state.cost_done) = (Stage::Comparing, 0);
            self.scrub.on_demand.asked.notify_one();
        }
        v1::ScrubProgress {
            stage: state.stage.into(),
            percent: super::percent(state.cost_done, all),
            damage_found: self.store.stats().integrity_errors,
        }
    }
}

/// Carries them out, for as long as the engine runs.
pub(in crate::engine) async fn scrub_on_demand(inner: Weak<Inner>) {
    let Some(asked) = inner.upgrade().map(|inner| inner.scrub.on_demand.asked.clone()) else { return };
    loop {
        asked.notified().await;
        let due = inner.upgrade().and_then(|inner| inner.scrub.on_demand.due());
        let Some(request) = due else { continue };
        Run { inner: inner.clone(), request }.until_sound().await;
    }
}

/// One scrub. Each of its steps answers `None` when it is over before its time: there is a newer request, or the engine
/// has ended.
struct Run {
    inner: Weak<Inner>,
    request: u64,
}

impl Run {
    async fn until_sound(&self) -> Option<()> {
        while !self.read_everything().await? {
            self.enter(Stage::Repairing)?;
            sleep(PAUSE).await;
        }
        let inner = self.inner()?;
        inner.scrub.place.lock().ended_unix_ms = Some(inner.env.ambient.unix_ms());
        self.enter(Stage::Sound)
    }

    /// Answers whether all was right, or has been made so. If not, it must all be read again.
    async fn read_everything(&self) -> Option<bool> {
        // Nobody can tell which files those records name that are damaged, lost, or not here yet.
        let has_records = |inner: &Inner| inner.store.lost().is_none() && !inner.store.has_damaged_records();
        self.wait(Stage::Repairing, has_records).await?;
        self.compare().await?;
        self.empty_log().await?;
        let reopenings = self.inner()?.store.stats().reopenings;
        self.change(|state| (state.stage, state.cost_done) = (Stage::Reading, 0))?;
        let (mut after, mut doubted) = (Bytes::new(), Vec::new());
        loop {
            let (began, store) = (Instant::now(), self.inner()?.store.clone());
            let Ok(Ok(checked)) = store.ask_aside(move |store| store.check_some(&after)).await else {
                return Some(false);
            };
            drop(store);
            let Some(Checked { reached, amount, bodies }) = checked else { break };
            self.on_read(amount, began.elapsed()).await?;
            for body in bodies {
                if !self.is_sound(&body).await? {
                    doubted.push(body);
                }
            }
            if doubted.len() >= DOUBTED_MAX {
                self.read_again(&mut doubted).await?;
            }
            after = reached;
        }
        let has_ended = loop {
            let has_ended = look_at_seen(&self.inner, Duration::ZERO).await?;
            if !self.inner()?.store.is_unreadable() {
                break has_ended;
            }
            let again = Instant::now() + FIRST_AFTER;
            self.wait(Stage::Repairing, |_| Instant::now() >= again).await?;
            self.enter(Stage::Reading)?;
        };
        // A file that was opened anew does not know what was read from memory before.
        let was_all_seen = has_ended && self.inner()?.store.stats().reopenings == reopenings;
        self.read_again(&mut doubted).await?;
        Some(was_all_seen && !self.inner()?.store.has_damage())
    }

    /// Until all is here that was chosen before.
    async fn compare(&self) -> Option<()> {
        self.inner()?.census.lock().begin_confirming();
        self.wait(Stage::Comparing, |inner| {
            inner.comparing.notify_one();
            inner.is_confirmed()
        })
        .await
    }

    /// Until all that was written before is in the file of records: nobody reads the log while the node runs.
    async fn empty_log(&self) -> Option<()> {
        let before = self.inner()?.store.stats().checkpoints;
        self.wait(Stage::Checkpointing, |inner| {
            let stats = inner.store.stats();
            // The first may have begun before.
            let is_done = stats.pending_log_bytes == 0 || stats.checkpoints >= before + 2;
            if !is_done {
                inner.store.checkpoint_soon();
            }
            is_done
        })
        .await
    }

    /// Reads a large object's file, and has it mended where it must be. Answers whether there was no need.
    async fn is_sound(&self, body: &LargeBody) -> Option<bool> {
        let mut is_sound = true;
        for index in 0..body.shape().chunks() {
            let (took, read) = self.inner()?.check_chunk(body, index).await;
            is_sound &= read.is_ok();
            if read == Err(UploadError::Absent) {
                break;
            }
            let bytes = body.shape().bytes_of(index);
            self.on_read(Amount::chunk(bytes.end - bytes.start), took).await?;
        }
        let inner = self.inner()?;
        Some(inner.check_end(body).await && is_sound || inner.is_replaced(body).await)
    }

    /// Until they are all sound.
    async fn read_again(&self, doubted: &mut Vec<LargeBody>) -> Option<()> {
        while !doubted.is_empty() {
            sleep(PAUSE).await;
            self.wait(Stage::Repairing, |inner| inner.bodies.damage.is_nothing()).await?;
            self.enter(Stage::Reading)?;
            for body in std::mem::take(doubted) {
                if !self.is_sound(&body).await? {
                    doubted.push(body);
                }
            }
        }
        Some(())
    }

    /// Leaves half of the disk's time to the clients.
    async fn on_read(&self, amount: Amount, took: Duration) -> Option<()> {
        self.change(|state| state.cost_done = state.cost_done.saturating_add(amount.cost()))?;
        sleep(scrub_rest(took, amount.cost(), 0, Duration::ZERO)).await;
        Some(())
    }

    async fn wait(&self, stage: Stage, is_over: impl Fn(&Inner) -> bool) -> Option<()> {
        while !is_over(&*self.inner()?) {
            self.enter(stage)?;
            sleep(PAUSE).await;
        }
        Some(())
    }

    fn enter(&self, stage: Stage) -> Option<()> {
        self.change(|state| state.stage = stage).map(drop)
    }

    fn inner(&self) -> Option<Arc<Inner>> {
        self.change(|_| {})
    }

    fn change(&self, change: impl FnOnce(&mut State)) -> Option<Arc<Inner>> {
        let inner = self.inner.upgrade().filter(|inner| inner.store.failed().is_none())?;
        let mut state = inner.scrub.on_demand.state.lock();
        let is_newest = state.requests.back() == Some(&self.request);
        is_newest.then(|| change(&mut state))?;
        drop(state);
        Some(inner)
    }
}
