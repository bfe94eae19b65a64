//! Finds, reads and acknowledges [events](holdfast_core::events). The workers that queue and deliver them are a layer above.

pub(crate) mod backlog;
pub(crate) mod lane;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use holdfast_core::error::{Code, Error};
use holdfast_core::events::{EventId, QUEUES, Queue};
use holdfast_core::ids::{NodeId, ObjectName, Partition};
use holdfast_core::record::Record;
use holdfast_core::system_table::SystemTable;
use holdfast_core::term::Ballot;
use holdfast_proto::v1;
use holdfast_proto::v1::peer_reply::Body as Reply;
use holdfast_proto::v1::peer_request::Body as Ask;
use node_cluster::{Cluster, no_layout};
use node_storage::store::{ScanStart, Store, StoreError};
use tokio::time::{Instant, timeout};

use crate::router::{Done, Operation, Router};
use backlog::{Backlog, OUTBOXES_MAX, QUEUED_MAX};
use lane::{Lane, Page};

/// A peer answers from memory.
const LIST_TIMEOUT: Duration = Duration::from_millis(500);

/// The events on this node's replicas.
pub struct EventStore {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) store: Store,
    pub(crate) router: Arc<Router>,
    /// What is to be done.
    pub backlog: Arc<Backlog>,
}

impl EventStore {
    /// A key's chosen head. The leader answers after the write in flight, which a quorum read could overtake.
    pub async fn chosen_head(&self, name: &ObjectName, deadline: Instant) -> Result<Option<Record>, Error> {
        self.ask_leader(name, Operation::Inspect, deadline).await
    }

    /// The same for an entry of a queue, with its body. `None`: there is none.
    pub async fn chosen_entry(&self, name: &ObjectName, deadline: Instant) -> Result<Option<Record>, Error> {
        self.ask_leader(name, Operation::Resolve { head_only: false }, deadline).await
    }

    /// Removes the events up to a ballot from a key's outbox.
    pub async fn acknowledge(
        &self,
        name: &ObjectName,
        through: Ballot,
        deadline: Instant,
    ) -> Result<(), Error> {
        self.router.route(name, &Operation::Ack(through), 0, deadline).await.map(drop)
    }

    /// Errors at once where a call would only wait for its deadline, and keep the events of healthy partitions waiting.
    pub fn check_quorum(&self, name: &ObjectName) -> Result<(), Error> {
        let is_up = self
            .cluster
            .view()
            .ok_or_else(no_layout)?
            .quorum(name.partition())
            .is_majority(|node| self.is_reachable(node));
        is_up.then_some(()).ok_or(Error::new(Code::Unavailable, "a partition with events has no quorum"))
    }

    /// Whether this node leads a partition.
    pub fn leads(&self, partition: Partition) -> bool {
        self.router.proposer.leadership(partition).active
    }

    /// What the own replica holds. It may be stale, or never be chosen.
    pub async fn local_head(&self, name: &ObjectName) -> Result<Option<Record>, Error> {
        Ok(self.store.read_aside(name, false).await?.map(|(_, record)| record))
    }

    /// Takes on the partitions of which this node is the first reachable replica. One with a full disk may lack entries, so it
    /// is passed over, and if all are full each sends what it has. Two nodes that tend a partition only send duplicates.
    pub async fn follow_cluster(&self) -> Result<(), Error> {
        let view = self.cluster.view().ok_or_else(no_layout)?;
        let reachable =
            BTreeSet::from_iter(view.layout.nodes.keys().filter(|node| self.is_reachable(**node)));
        let tends = |partition: &Partition| {
            let replicas =
                view.layout.partition(*partition).replicas.iter().filter(|node| reachable.contains(node));
            let first = replicas.clone().find(|node| view.nodes.get(node).is_none_or(|entry| !entry.full));
            replicas
                .into_iter()
                .any(|node| *node == self.cluster.me && first.is_none_or(|first| first == node))
        };
        let tended = Partition::all().filter(tends).collect();
        if self.backlog.tend(tended) {
            self.backlog.on_found(self.store.ask_aside(stored_queues).await??);
        }
        Ok(())
    }

    /// The worker that finds the outboxes which are not in memory.
    pub async fn scan_outboxes(&self) {
        let read = |from: Option<ObjectName>| async move {
            let page = self
                .store
                .ask_aside(move |store| store.outboxes(from.as_ref(), OUTBOXES_MAX.get() / 4))
                .await??;
            let found = page
                .entries
                .into_iter()
                .map(|(name, ballot)| (name, ballot, self.backlog.drain_in_ms(ballot)));
            Ok((found.collect(), page.next))
        };
        self.backlog.outboxes.scan(read).await;
    }

    /// The same for the entries of a queue.
    pub async fn scan_queue(&self, queue: Queue, lane: &Lane<EventId>) {
        lane.scan(|from| self.queue_page(queue, from.unwrap_or_default())).await;
    }

    /// Up to `limit` ids from `from` on that the nodes have in memory. Also answers from where on they may lack some.
    pub async fn scheduled(
        &self,
        queue: Queue,
        from: EventId,
        limit: usize,
    ) -> Result<(Vec<EventId>, Option<EventId>), Error> {
        let view = self.cluster.view().ok_or_else(no_layout)?;
        let asked = &v1::ListQueue { from: queue.entry(from).key.to_string(), limit: limit as u32 };
        let ask = |node: NodeId| async move {
            if node == self.cluster.me {
                return Some(self.backlog.list(asked));
            }
            match timeout(
                LIST_TIMEOUT,
                self.cluster.peers.links.get(node)?.ask(Ask::ListQueue(asked.clone())),
            )
            .await
            {
                Ok(Ok(Reply::ListQueue(reply))) => Some(reply),
                _ => None,
            }
        };
        let replies =
            join_all(view.layout.nodes.keys().copied().filter(|node| self.is_reachable(*node)).map(ask))
                .await;
        let gaps = replies
            .iter()
            .filter_map(|reply| reply.as_ref().map_or(Some(from), |it| it.unknown_from.parse().ok()));
        let gap = gaps.min().map(|gap| gap.max(from));
        let ids: BTreeSet<_> =
            replies.iter().flatten().flat_map(|reply| &reply.ids).filter_map(|id| id.parse().ok()).collect();
        Ok((ids.into_iter().filter(|id| gap.is_none_or(|gap| *id < gap)).take(limit).collect(), gap))
    }

    async fn queue_page(&self, queue: Queue, from: EventId) -> Result<Page<EventId>, Error> {
        let ObjectName { bucket, key } = queue.entry(from);
        let scan = move |store: &Store| {
            store.scan(
                &bucket,
                &queue.prefix(),
                ScanStart::From(key.as_str().as_bytes()),
                QUEUED_MAX.get() / 4,
            )
        };
        let (page, mut found, mut next) = (self.store.ask_aside(scan).await??, Vec::new(), None);
        for entry in page.entries {
            let Some((_, id)) = Queue::of_key(entry.key.as_str()) else { continue };
            let name = entry
                .record
                .object()
                .map(|_| queue.entry(id))
                .filter(|name| self.backlog.tends(name.partition()));
            let wait_ms = name.and_then(|name| self.backlog.wait_ms(&name, entry.ballot, &entry.record));
            found.extend(wait_ms.map(|wait_ms| (id, entry.ballot, wait_ms)));
            next = (!page.complete).then(|| id.next());
        }
        Ok((found, next))
    }

    async fn ask_leader(
        &self,
        name: &ObjectName,
        read: Operation,
        deadline: Instant,
    ) -> Result<Option<Record>, Error> {
        self.check_quorum(name)?;
        match self.router.route(name, &read, 0, deadline).await {
            Ok(Done::Inspected(record)) => Ok(record),
            Ok(Done::Record(record)) => Ok(Some(record)),
            Ok(_) => Err(Error::new(Code::Internal, "unexpected response type from the leader")),
            Err(error) if error.code == Code::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }

    fn is_reachable(&self, node: NodeId) -> bool {
        node == self.cluster.me || self.cluster.peers.links.is_healthy(node)
    }
}

/// Reads one entry of each.
fn stored_queues(store: &Store) -> Result<Vec<Queue>, StoreError> {
    let (bucket, mut queues) = (SystemTable::bucket(), Vec::<Queue>::new());
    loop {
        let past = queues.last().map(|queue| queue.prefix());
        let page =
            store.scan(&bucket, QUEUES, past.as_deref().map_or(ScanStart::First, ScanStart::Past), 1)?;
        match page.entries.first().and_then(|entry| Queue::of_key(entry.key.as_str())) {
            Some((queue, _)) => queues.push(queue),
            None => return Ok(queues),
        }
    }
}
