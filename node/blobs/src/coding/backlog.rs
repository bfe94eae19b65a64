//! The bodies whose files are larger than their partitions ask for. Only space depends on it, and the scrub finds what it loses.
//!
//! Bodies are queued in memory. The partitions that have any are stored, and are walked after a start. Until all are done, the
//! store holds back the space for the largest one's shard.

use std::collections::BTreeMap;
use std::time::Duration;

use holdfast_core::coding::Code;
use holdfast_core::ids::{ObjectName, Partition, UploadId};
use holdfast_core::limit::Limit;
use holdfast_core::partition_set::PartitionSet;
use node_env::pulse::Pulse;
use node_env::{Env, checked_file, on_disk};
use node_storage::store::Store;
use node_storage::uploads::shard_file_bytes;
use parking_lot::Mutex;
use tokio::sync::Notify;

/// Has the size of the largest body, and then the number of each such partition, each on a line of its own.
const FILE: &str = "unshrunk";
const FILE_BYTES_MAX: u64 = 16 << 10;
/// Less than a named file waits in the incoming directory, where a start would find it.
const STORE_AFTER: Duration = Duration::from_millis(500);
/// About 10 MB. Further bodies are found by a walk.
const QUEUED_MAX: Limit = Limit::new("bodies awaiting shrinking", 1 << 16, 1);

/// The work of the coder.
pub(crate) struct Backlog {
    state: Mutex<State>,
    store: Store,
    /// There is new work.
    pub(super) added: Notify,
    changed: Pulse,
}

#[derive(Default)]
struct State {
    bodies: BTreeMap<UploadId, Queued>,
    additions: u64,
    /// The size of the largest body since the backlog was last empty.
    largest_bytes: u64,
    code: Option<Code>,
    /// The partitions that may have further such bodies.
    unwalked: PartitionSet,
    /// The same, while their walk is under way.
    walking: PartitionSet,
}

/// One queued body.
#[derive(Clone)]
pub(super) struct Queued {
    pub(super) upload: UploadId,
    pub(super) owner: ObjectName,
    bytes: u64,
    /// Tells it from a later addition of the same upload.
    number: u64,
}

/// What awaits shrinking on one node.
#[derive(Clone, Debug, Default)]
pub struct Unshrunk {
    /// The partitions that may have such bodies.
    pub partitions: PartitionSet,
    /// Those of them whose bodies are not known yet.
    pub unwalked: PartitionSet,
    /// The size of the known bodies of the other partitions.
    pub queued_bytes: u64,
}

impl Backlog {
    pub(crate) fn new(store: Store) -> Self {
        Self { state: Mutex::default(), store, added: Notify::new(), changed: Pulse::new(STORE_AFTER) }
    }

    pub(crate) fn add(&self, upload: UploadId, owner: &ObjectName, bytes: u64) {
        self.change(|state| {
            state.additions += 1;
            state.largest_bytes = bytes.max(state.largest_bytes);
            if state.bodies.len() < QUEUED_MAX.get() || state.bodies.contains_key(&upload) {
                state
                    .bodies
                    .insert(upload, Queued { upload, owner: owner.clone(), bytes, number: state.additions });
            } else {
                state.unwalked.insert(owner.partition());
            }
        });
        self.added.notify_one();
    }

    pub(super) fn set_code(&self, code: Option<Code>) {
        if self.state.lock().code != code {
            self.change(|state| state.code = code);
        }
    }

    pub(super) fn add_partitions(&self, partitions: &PartitionSet) {
        if !partitions.is_empty() {
            self.change(|state| state.unwalked = &state.unwalked | partitions);
            self.added.notify_one();
        }
    }

    pub(super) fn queued(&self) -> Vec<Queued> {
        self.state.lock().bodies.values().cloned().collect()
    }

    pub(super) fn on_done(&self, done: &Queued) {
        self.change(|state| {
            if state.bodies.get(&done.upload).is_some_and(|queued| queued.number == done.number) {
                state.bodies.remove(&done.upload);
            }
        });
    }

    /// The caller has removed the upload's files, and still holds its claim.
    pub(crate) fn on_removed(&self, upload: UploadId) {
        if self.state.lock().bodies.contains_key(&upload) {
            self.change(|state| drop(state.bodies.remove(&upload)));
        }
    }

    /// Returns the unwalked partitions that are ready for a walk.
    pub(super) fn begin_walk(&self, is_ready: impl Fn(Partition) -> bool) -> PartitionSet {
        let state = &mut *self.state.lock();
        state.walking = state.unwalked.iter().filter(|partition| is_ready(*partition)).collect();
        state.unwalked = &state.unwalked - &state.walking;
        state.walking.clone()
    }

    pub(super) fn end_walk(&self, unfinished: &PartitionSet) {
        self.change(|state| {
            state.unwalked = &state.unwalked | unfinished;
            state.walking = PartitionSet::default();
        });
    }

    pub(super) fn is_empty(&self) -> bool {
        let state = self.state.lock();
        state.bodies.is_empty() && state.unwalked.is_empty()
    }

    pub(super) fn unshrunk(&self) -> Unshrunk {
        let state = self.state.lock();
        let unwalked = &state.unwalked | &state.walking;
        let mut unshrunk = Unshrunk { partitions: unwalked.clone(), unwalked, queued_bytes: 0 };
        for Queued { owner, bytes, .. } in state.bodies.values() {
            let partition = owner.partition();
            unshrunk.partitions.insert(partition);
            if !unshrunk.unwalked.contains(partition) {
                unshrunk.queued_bytes += bytes;
            }
        }
        unshrunk
    }

    /// Takes up the partitions that the last process has stored, or all if that file is unreadable. Returns its text.
    pub(super) async fn load(&self, env: &Env) -> Option<String> {
        let read = on_disk(env, |disk| checked_file::read(disk, FILE, FILE_BYTES_MAX)).await;
        let text = read.ok().map(Option::unwrap_or_default);
        let parse = |line: &str| Partition::new(line.parse().ok()?).ok();
        let stored = text.as_ref().and_then(|text| text.lines().skip(1).map(parse).collect());
        self.add_partitions(&stored.unwrap_or_else(|| Partition::all().collect()));
        if let Some(bytes) = text.as_ref().and_then(|text| text.lines().next()?.parse().ok()) {
            self.change(|state| state.largest_bytes = state.largest_bytes.max(bytes));
        }
        text
    }

    /// Stores the partitions whenever they change. `stored` is the file's text, if that is known.
    pub(super) async fn keep_stored(&self, env: &Env, mut stored: Option<String>) {
        loop {
            self.changed.tick().await;
            let partitions = self.unshrunk().partitions;
            let largest_bytes = (!partitions.is_empty()).then_some(self.state.lock().largest_bytes);
            let numbers = largest_bytes.into_iter().chain(partitions.iter().map(|it| it.number().into()));
            let text = String::from_iter(numbers.map(|number| format!("{number}\n")));
            if stored.as_ref() != Some(&text) {
                let written =
                    on_disk(env, |disk| checked_file::write(disk, FILE, &text).map(|()| text)).await;
                stored = written
                    .inspect_err(|error| tracing::debug!(%error, "cannot store what awaits shrinking"))
                    .ok();
            }
        }
    }

    fn change(&self, change: impl FnOnce(&mut State)) {
        let state = &mut *self.state.lock();
        change(state);
        if state.bodies.is_empty() && state.unwalked.is_empty() && state.walking.is_empty() {
            state.largest_bytes = 0;
        }
        let code = state.code.filter(|_| state.largest_bytes > 0);
        self.store.hold_back(code.map_or(0, |code| shard_file_bytes(code, state.largest_bytes)));
        self.changed.start();
    }
}
