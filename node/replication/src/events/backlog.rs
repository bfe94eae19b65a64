//! Which of the own replica's records hold events: outboxes to drain, and entries of queues to deliver.

use std::collections::BTreeMap;
use std::sync::Arc;

use holdfast_core::events::{EventId, Queue, Wait};
use holdfast_core::ids::{NodeId, ObjectName, Partition};
use holdfast_core::limit::Limit;
use holdfast_core::partition_set::PartitionSet;
use holdfast_core::record::Record;
use holdfast_core::term::Ballot;
use holdfast_proto::v1;
use node_env::Ambient;
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::lane::Lane;

/// Keys in memory: about 10 MB, and 0.6 MB for each queue.
pub(super) const OUTBOXES_MAX: Limit = Limit::new("scheduled outboxes", 32_768, 4);
pub(super) const QUEUED_MAX: Limit = Limit::new("scheduled deliveries", 4096, 4);
/// The node that proposed a record has this long to drain it, before another replica does.
pub const TAKEOVER_MS: u64 = 5000;

/// Hears of every record that the replica stores.
pub struct Backlog {
    me: NodeId,
    ambient: Arc<dyn Ambient>,
    /// The keys with events in their outbox.
    pub outboxes: Lane<ObjectName>,
    queues: Mutex<BTreeMap<Queue, Arc<Lane<EventId>>>>,
    tended: Mutex<Tended>,
    /// Notified for each new queue.
    pub has_queue: Notify,
}

#[derive(Default)]
struct Tended {
    /// Those whose entries this node delivers.
    partitions: PartitionSet,
    /// It has looked for queues since it last gained one.
    is_searched: bool,
}

impl Backlog {
    pub(crate) fn new(me: NodeId, ambient: Arc<dyn Ambient>) -> Self {
        let (queues, tended, has_queue) = Default::default();
        Self { me, ambient, outboxes: Lane::new(OUTBOXES_MAX.get()), queues, tended, has_queue }
    }

    /// The queues of which the replica holds entries, or did.
    pub fn queues(&self) -> BTreeMap<Queue, Arc<Lane<EventId>>> {
        self.queues.lock().clone()
    }

    /// Forgets a queue if nothing of it is left to do, and answers whether it did.
    pub fn forget_if_empty(&self, queue: Queue) -> bool {
        let mut queues = self.queues.lock();
        queues.get(&queue).is_some_and(|lane| lane.schedule.lock().is_empty())
            && queues.remove(&queue).is_some()
    }

    /// Whether this node delivers the entries in a partition.
    pub fn tends(&self, partition: Partition) -> bool {
        self.tended.lock().partitions.contains(partition)
    }

    /// In how many milliseconds a record needs work. `None`: never.
    pub(crate) fn wait_ms(&self, name: &ObjectName, ballot: Ballot, record: &Record) -> Option<u64> {
        match Queue::of(name) {
            Some(_) => Some(Wait::of(&record.object()?.metadata).left_ms(self.ambient.unix_ms())),
            None => (!record.outbox.is_empty()).then(|| self.drain_in_ms(ballot)),
        }
    }

    pub(super) fn drain_in_ms(&self, ballot: Ballot) -> u64 {
        if ballot.term.node == self.me { 0 } else { TAKEOVER_MS }
    }

    /// After the record is durable, so that a scan which has missed it began before this.
    pub(crate) fn on_stored(&self, name: &ObjectName, ballot: Ballot, wait_ms: Option<u64>) {
        let Some((queue, id)) = Queue::of(name) else {
            return self.outboxes.on_stored(name, ballot, wait_ms);
        };
        let wait_ms = wait_ms.filter(|_| self.tends(name.partition()));
        self.with_queue(queue, |lane| lane.on_stored(&id, ballot, wait_ms));
    }

    /// Answers whether the disk must be searched for queues. New entries are scheduled even if that fails.
    pub(super) fn tend(&self, partitions: PartitionSet) -> bool {
        let mut tended = self.tended.lock();
        tended.is_searched &= partitions.iter().all(|it| tended.partitions.contains(it));
        tended.partitions = partitions;
        !tended.is_searched
    }

    /// These are the queues on the disk.
    pub(super) fn on_found(&self, found: Vec<Queue>) {
        for queue in found.into_iter().chain(self.queues().into_keys()) {
            self.with_queue(queue, Lane::rescan);
        }
        self.tended.lock().is_searched = true;
    }

    /// Answers a peer.
    pub(crate) fn list(&self, asked: &v1::ListQueue) -> v1::ListQueueReply {
        let Some((queue, from)) = Queue::of_key(&asked.from).filter(|_| self.tended.lock().is_searched)
        else {
            return v1::ListQueueReply { ids: Vec::new(), unknown_from: EventId::default().to_string() };
        };
        let Some(lane) = self.queues.lock().get(&queue).cloned() else {
            return v1::ListQueueReply::default();
        };
        let schedule = lane.schedule.lock();
        v1::ListQueueReply {
            ids: schedule
                .keys()
                .filter(|id| **id >= from)
                .take(asked.limit as usize)
                .map(EventId::to_string)
                .collect(),
            unknown_from: schedule
                .unknown_from()
                .map(|from| from.unwrap_or_default().to_string())
                .unwrap_or_default(),
        }
    }

    fn with_queue(&self, queue: Queue, change: impl FnOnce(&Lane<EventId>)) {
        change(self.queues.lock().entry(queue).or_insert_with(|| {
            self.has_queue.notify_one();
            Arc::new(Lane::new(QUEUED_MAX.get()))
        }));
    }
}
