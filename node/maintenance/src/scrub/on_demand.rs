//! The scrub that an operator asks for, and waits for. It ends in a verdict: since it was asked, this node has been found
//! to lack nothing that the others have, has read all that it holds from the disk, and found it right.
//!
//! So, unlike the round, it passes over nothing that it could not judge. It lives in memory only: a node that starts
//! again, as it does to mend records, is asked again and begins anew.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use holdfast_core::background::{Amount, scrub_rest};
use holdfast_core::limit::Limit;
use holdfast_proto::v1;
use holdfast_proto::v1::scrub_progress::Stage;
use node_env::Workers;
use node_replication::BlobRepair;
use node_storage::LargeBody;
use node_storage::store::{Checked, Store};
use node_storage::uploads::UploadError;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

use crate::anti_entropy::AntiEntropy;
use crate::scrub::{FIRST_AFTER, Scrubber};

/// Requests that are remembered. One that is not begins the scrub anew, for all of them.
const REQUESTS_MAX: usize = 64;
/// Large objects that are to be read again, once they are mended. With more, that is done before anything else.
const DOUBTED_MAX: Limit = Limit::new("doubted objects", 1024, 1);
/// Between two looks at what is waited for.
const PAUSE: Duration = Duration::from_millis(500);

#[derive(Default)]
struct State {
    /// Their ids, the newest last. The scrub has begun after all of them.
    requests: VecDeque<u64>,
    stage: Stage,
    /// What it has read, as [`Amount::cost`].
    cost_done: u64,
}

/// Runs the scrubs that operators request.
pub(crate) struct OnDemandScrub {
    store: Store,
    scrubber: Arc<Scrubber>,
    anti_entropy: Arc<AntiEntropy>,
    blob_repair: Arc<BlobRepair>,
    state: Mutex<State>,
    asked: Notify,
}

impl OnDemandScrub {
    pub(crate) fn new(
        store: Store,
        scrubber: Arc<Scrubber>,
        anti_entropy: Arc<AntiEntropy>,
        blob_repair: Arc<BlobRepair>,
    ) -> Self {
        Self { state: Mutex::default(), asked: Notify::default(), store, scrubber, anti_entropy, blob_repair }
    }

    pub(crate) async fn run(self: Arc<Self>) {
        loop {
            self.asked.notified().await;
            if let Some(request) = self.due() {
                Run { scrub: &self, request }.until_sound().await;
                Workers::did("ended a scrub");
            }
        }
    }

    /// The newest request, unless its scrub has ended.
    fn due(&self) -> Option<u64> {
        let state = self.state.lock();
        state.requests.back().copied().filter(|_| state.stage != Stage::Sound)
    }

    /// Begins a scrub, unless this request has come before. Answers how far it is.
    pub(crate) fn on_scrub(&self, request: u64) -> v1::ScrubProgress {
        let all = self.scrubber.cost_of_all();
        let state = &mut *self.state.lock();
        if !state.requests.contains(&request) {
            if state.requests.len() == REQUESTS_MAX {
                state.requests.pop_front();
            }
            state.requests.push_back(request);
            (state.stage, state.cost_done) = (Stage::Comparing, 0);
            self.asked.notify_one();
        }
        v1::ScrubProgress {
            stage: state.stage.into(),
            percent: super::percent(state.cost_done, all),
            damage_found: self.store.stats().integrity_errors,
        }
    }
}

/// One scrub. Each of its steps answers `None` when it is over before its time: there is a newer request, or the store
/// has failed.
struct Run<'a> {
    scrub: &'a OnDemandScrub,
    request: u64,
}

impl Run<'_> {
    async fn until_sound(&self) -> Option<()> {
        while !self.read_everything().await? {
            self.enter(Stage::Repairing)?;
            sleep(PAUSE).await;
        }
        let scrub = self.scrub()?;
        scrub.scrubber.place.lock().ended_unix_ms = Some(scrub.scrubber.env.ambient.unix_ms());
        self.enter(Stage::Sound)
    }

    /// Answers whether all was right, or has been made so. If not, it must all be read again.
    async fn read_everything(&self) -> Option<bool> {
        // Nobody can tell which files those records name that are damaged, lost, or not here yet.
        let has_records =
            |scrub: &OnDemandScrub| scrub.store.lost().is_none() && !scrub.store.has_damaged_records();
        self.wait(Stage::Repairing, has_records).await?;
        self.compare().await?;
        self.empty_log().await?;
        let reopenings = self.scrub()?.store.stats().reopenings;
        self.change(|state| (state.stage, state.cost_done) = (Stage::Reading, 0))?;
        let (mut after, mut doubted) = (Bytes::new(), Vec::new());
        loop {
            let (began, store) = (Instant::now(), self.scrub()?.store.clone());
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
            if doubted.len() >= DOUBTED_MAX.get() {
                self.read_again(&mut doubted).await?;
            }
            after = reached;
        }
        let has_ended = loop {
            let has_ended = self.scrub.scrubber.look_at_seen(Duration::ZERO).await;
            if !self.scrub()?.store.is_unreadable() {
                break has_ended;
            }
            let again = Instant::now() + FIRST_AFTER.get();
            self.wait(Stage::Repairing, |_| Instant::now() >= again).await?;
            self.enter(Stage::Reading)?;
        };
        // A file that was opened anew does not know what was read from memory before.
        let was_all_seen = has_ended && self.scrub()?.store.stats().reopenings == reopenings;
        self.read_again(&mut doubted).await?;
        self.wait(Stage::Repairing, |scrub| scrub.store.partitions_with_corrupt_bodies().is_empty()).await?;
        Some(was_all_seen && !self.scrub()?.store.has_damage())
    }

    /// Until all is here that was chosen before.
    async fn compare(&self) -> Option<()> {
        let began = Instant::now();
        self.wait(Stage::Comparing, |scrub| scrub.anti_entropy.confirm(began.elapsed())).await
    }

    /// Until all that was written before is in the file of records: nobody reads the log while the node runs.
    async fn empty_log(&self) -> Option<()> {
        let before = self.scrub()?.store.stats().checkpoints;
        self.wait(Stage::Checkpointing, |scrub| {
            let stats = scrub.store.stats();
            // The first may have begun before.
            let is_done = stats.pending_log_bytes == 0 || stats.checkpoints >= before + 2;
            if !is_done {
                scrub.store.checkpoint_soon();
            }
            is_done
        })
        .await
    }

    /// Reads a large object's file, and has it mended where it must be. Answers whether there was no need.
    async fn is_sound(&self, body: &LargeBody) -> Option<bool> {
        let mut is_sound = true;
        for index in 0..body.shape().chunks() {
            let (took, read) = self.scrub()?.blob_repair.check_chunk(body, index).await;
            is_sound &= read.is_ok();
            if read == Err(UploadError::Absent) {
                break;
            }
            let bytes = body.shape().bytes_of(index);
            self.on_read(Amount::chunk(bytes.end - bytes.start), took).await?;
        }
        let scrub = self.scrub()?;
        is_sound &= scrub.blob_repair.check_end(body).await;
        scrub.scrubber.coder.review(body).await;
        Some(is_sound || scrub.blob_repair.is_replaced(body).await)
    }

    /// Until they are all sound.
    async fn read_again(&self, doubted: &mut Vec<LargeBody>) -> Option<()> {
        while !doubted.is_empty() {
            sleep(PAUSE).await;
            self.wait(Stage::Repairing, |scrub| scrub.blob_repair.damage.is_nothing()).await?;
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

    async fn wait(&self, stage: Stage, is_over: impl Fn(&OnDemandScrub) -> bool) -> Option<()> {
        while !is_over(self.scrub()?) {
            self.enter(stage)?;
            sleep(PAUSE).await;
        }
        Some(())
    }

    fn enter(&self, stage: Stage) -> Option<()> {
        self.change(|state| state.stage = stage).map(drop)
    }

    fn scrub(&self) -> Option<&OnDemandScrub> {
        self.change(|_| {})
    }

    fn change(&self, change: impl FnOnce(&mut State)) -> Option<&OnDemandScrub> {
        let scrub = Some(self.scrub).filter(|scrub| scrub.store.failed().is_none())?;
        let mut state = scrub.state.lock();
        let is_newest = state.requests.back() == Some(&self.request);
        is_newest.then(|| change(&mut state))?;
        scrub.scrubber.is_awaited.store(state.stage == Stage::Reading, Ordering::Relaxed);
        Some(scrub)
    }
}
