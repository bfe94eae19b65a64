//! Listings: performs what the merge ([`holdfast_core::listing`]) asks for.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use holdfast_core::error::{Code, Error};
use holdfast_core::ids::{BucketName, NodeId, ObjectKey, ObjectName, Partition};
use holdfast_core::listing::{Effect, Keys, LaterRuns, ListMerge, Listing, Query, QuorumMap, Run};
use holdfast_core::partition_set::PartitionSet;
use holdfast_core::record::Record;
use holdfast_proto::v1;
use holdfast_proto::v1::peer_reply::Body as Reply;
use holdfast_proto::v1::peer_request::Body as Ask;
use node_cluster::{Cluster, ClusterView, no_layout};
use node_env::tasks;
use node_storage::name_of;
use node_storage::store::{ScanStart, Store};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout_at};

use crate::audit::Audit;
use crate::inventory::list_ballots;
use crate::local_listing;
use crate::quorum_reader::QuorumReader;
use crate::versions::ListedVersions;

/// A node that takes longer for a page is not waited for alone.
const SLOW_AFTER: Duration = Duration::from_millis(150);
/// A page that takes longer ends where it is, if it has come anywhere: the next one goes on from there, and what was
/// found is not lost at the deadline.
const PAGE_TIME: Duration = Duration::from_secs(1);
/// Pause before a listing that too few nodes answered is tried again.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

#[allow(clippy::large_enum_variant, reason = "each is looked at at once, and not kept")]
enum Event {
    /// A replica's answer: the page that was asked for, and any later runs.
    Answer(NodeId, Result<Vec<Run>, ()>),
    /// One of those runs, now that it is asked for.
    Later(NodeId, Run),
    Resolved(ObjectKey, Result<Option<Record>, Error>),
}

/// Merges listings from several nodes, and answers other nodes' requests for a page.
pub struct Lister {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) store: Store,
    pub(crate) reader: Arc<QuorumReader>,
    pub(crate) audit: Audit,
}

impl Lister {
    pub(crate) fn on_list(&self, list: &v1::ListLocal) -> Result<v1::ListLocalReply, Error> {
        if list.skip_deleted {
            let was_placed = self.is_placed(list.placement_id);
            let key = self.store.first_live(
                &BucketName::new(&list.bucket)?,
                &list.prefix,
                ScanStart::From(&list.from),
            )?;
            let live_from = key.unwrap_or_else(|| format!("{}{}", list.prefix, char::MAX));
            return (was_placed && self.is_placed(list.placement_id))
                .then(|| v1::ListLocalReply { live_from, ..Default::default() })
                .ok_or_else(moved);
        }
        self.list_here(list).map(local_listing::to_wire)
    }

    /// One page of a listing.
    pub async fn list(self: &Arc<Self>, query: Query, deadline: Instant) -> Result<Listing, Error> {
        self.list_with_versions(query, deadline).await.map(|(listing, _)| listing)
    }

    pub(crate) async fn list_with_versions(
        self: &Arc<Self>,
        query: Query,
        deadline: Instant,
    ) -> Result<(Listing, ListedVersions), Error> {
        loop {
            let view = self.cluster.view().ok_or_else(no_layout)?;
            // Skipping tombstones asks every node.
            let may_skip = query.keys() == Keys::Live && query.partition().is_none();
            if let Some(listing) = self.try_list(&view, &query, deadline, may_skip).await? {
                return Ok(listing);
            }
            if Instant::now() + RETRY_PAUSE >= deadline {
                return Err(Error::new(
                    Code::Unavailable,
                    "too few nodes answered to list every key: check the nodes with `holdfast \
                     cluster status`",
                ));
            }
            sleep(RETRY_PAUSE).await;
        }
    }

    /// The buckets that have a record, perhaps only a tombstone. Errors unless a majority of every partition answers.
    pub async fn buckets(&self, deadline: Instant) -> Result<BTreeSet<BucketName>, Error> {
        let view = self.cluster.view().ok_or_else(no_layout)?;
        let ask = |skip_deleted| {
            join_all(view.layout.nodes.keys().copied().map(move |node| async move {
                Some((node, timeout_at(deadline, self.buckets_on(node, skip_deleted)).await.ok()??))
            }))
        };
        // Tombstones can be left out only if every node answers: see `skip_deleted`.
        if view.layout.nodes.keys().all(|node| self.cluster.peers.links.is_healthy(*node))
            && let Some(all) = ask(true).await.into_iter().collect::<Option<Vec<_>>>()
        {
            return Ok(all.into_iter().flat_map(|(_, buckets)| buckets).collect());
        }
        let answers: BTreeMap<_, _> = ask(false).await.into_iter().flatten().collect();
        if !Partition::all()
            .all(|partition| view.quorum(partition).is_majority(|node| answers.contains_key(&node)))
        {
            return Err(Error::new(Code::Unavailable, "too few nodes answered to list every bucket"));
        }
        Ok(answers.into_values().flatten().collect())
    }

    /// Reads each bucket up to its first record, and skips the rest of it.
    async fn buckets_on(&self, node: NodeId, skip_deleted: bool) -> Option<BTreeSet<BucketName>> {
        let partitions = Bytes::copy_from_slice(Partition::all().collect::<PartitionSet>().as_bytes());
        let (mut buckets, mut after) = (BTreeSet::new(), Bytes::new());
        loop {
            let list = v1::ListBallots {
                partitions: partitions.clone(),
                after,
                skip_deleted,
                ..v1::ListBallots::default()
            };
            let page = if node == self.cluster.me {
                self.store.ask_aside(move |store| list_ballots(store, &list)).await.ok()?.ok()?
            } else {
                let Reply::ListBallots(page) =
                    self.cluster.peers.links.get(node)?.ask(Ask::ListBallots(list)).await.ok()?
                else {
                    return None;
                };
                page
            };
            let own = |key: &[u8]| name_of(key).filter(|name| !name.bucket.is_shadow());
            buckets.extend(page.entries.iter().filter_map(|entry| Some(own(&entry.key)?.bucket)));
            let Some(last) = own(&page.reached) else { return Some(buckets) };
            let is_known =
                buckets.contains(&last.bucket) || last.bucket.as_str() == holdfast_core::ids::SYSTEM_BUCKET;
            after = if is_known { format!("{}\u{1}", last.bucket).into() } else { page.reached };
        }
    }

    /// `None`: too few nodes answered, or a read of a doubtful key failed.
    async fn try_list(
        self: &Arc<Self>,
        view: &ClusterView,
        query: &Query,
        deadline: Instant,
        mut may_skip: bool,
    ) -> Result<Option<(Listing, ListedVersions)>, Error> {
        let mut answering = vec![self.cluster.me];
        answering.extend(
            view.layout
                .nodes
                .keys()
                .filter(|node| **node != self.cluster.me && self.cluster.peers.links.is_healthy(**node)),
        );
        let quorums = match query.partition() {
            Some(partition) => Arc::new(QuorumMap::of_partition(&view.layout, partition)),
            None => view.quorum_map(),
        };
        let (mut merge, mut effects) = ListMerge::begin_with(query.clone(), quorums, &answering);
        // Bounded by the merge itself: one page for each node and a few resolves at a time.
        let (sender, mut receiver) = mpsc::unbounded_channel();
        // When each asked node counts as slow (again).
        let mut waiting = BTreeMap::new();
        let mut later = BTreeMap::<NodeId, LaterRuns>::new();
        let begun = Instant::now();
        let enough_at = begun + PAGE_TIME.min(deadline.saturating_duration_since(begun) / 2);
        loop {
            for effect in effects {
                match effect {
                    Effect::AskPage { node, from, limit } => {
                        if merge.is_behind_tombstones()
                            && std::mem::take(&mut may_skip)
                            && let Some(after) = self.skip_deleted(view, query, &from, &answering).await
                        {
                            return Box::pin(self.try_list(view, &query.continued(after), deadline, false))
                                .await;
                        }
                        if let Some(run) = later.get_mut(&node).and_then(|runs| runs.take(&from)) {
                            drop(sender.send(Event::Later(node, run)));
                            continue;
                        }
                        waiting.insert(node, Instant::now() + SLOW_AFTER);
                        self.ask_page(view, query, node, from, limit, sender.clone());
                    }
                    Effect::Resolve(name) => {
                        self.resolve_for_list(name, query.keys(), deadline, sender.clone());
                    }
                    Effect::Done(listing) => {
                        self.audit.tell_listed(query, &listing);
                        return Ok(Some((listing, merge.into_versions())));
                    }
                    Effect::Unavailable(_) => return Ok(None),
                }
            }
            let now = Instant::now();
            if now >= enough_at
                && let Some(listing) = merge.stop()
            {
                self.audit.tell_listed(query, &listing);
                return Ok(Some((listing, merge.into_versions())));
            }
            if now >= deadline {
                return Ok(None);
            }
            let end = if now < enough_at { enough_at } else { deadline };
            let look_at = waiting.values().copied().min().unwrap_or(end).min(end);
            effects = match timeout_at(look_at, receiver.recv()).await {
                Err(_) => {
                    let now = Instant::now();
                    let slow = waiting.iter_mut().filter(|(_, slow_at)| **slow_at <= now);
                    slow.flat_map(|(node, slow_at)| {
                        *slow_at = now + SLOW_AFTER;
                        merge.on_node_slow(*node)
                    })
                    .collect()
                }
                Ok(None) => return Ok(None),
                Ok(Some(Event::Answer(node, runs))) => {
                    waiting.remove(&node);
                    let mut runs = runs.unwrap_or_default().into_iter();
                    let first = runs.next();
                    later.insert(node, LaterRuns::new(runs.collect()));
                    match first {
                        Some(run) => merge.on_split_page(node, run.entries, run.tombstones, run.complete),
                        None => merge.on_node_failed(node),
                    }
                }
                Ok(Some(Event::Later(node, run))) => {
                    merge.on_split_page(node, run.entries, run.tombstones, run.complete)
                }
                Ok(Some(Event::Resolved(_, Err(error)))) if error.code.retryable() => return Ok(None),
                Ok(Some(Event::Resolved(key, record))) => merge.on_resolved(&key, record?),
            };
        }
    }

    /// A key up to which no node has an object, from `from` on. A majority would not do: it may be a replica with a delete that
    /// is never chosen, and one that lacks the object.
    async fn skip_deleted(
        self: &Arc<Self>,
        view: &ClusterView,
        query: &Query,
        from: &[u8],
        answering: &[NodeId],
    ) -> Option<String> {
        view.layout.nodes.keys().all(|node| answering.contains(node)).then_some(())?;
        let ask = |node: NodeId| async move {
            let list = v1::ListLocal {
                bucket: query.bucket().to_string(),
                prefix: query.prefix().to_owned(),
                from: from.to_vec().into(),
                placement_id: view.placement_id(),
                skip_deleted: true,
                ..Default::default()
            };
            if node == self.cluster.me {
                let this = self.clone();
                return Some(self.store.ask_aside(move |_| this.on_list(&list)).await.ok()?.ok()?.live_from);
            }
            match self.cluster.peers.ask_by_machine(node, Ask::ListLocal(list)).await {
                Ok(Reply::ListLocal(reply)) => Some(reply.live_from),
                _ => None,
            }
        };
        let bounds = timeout_at(Instant::now() + PAGE_TIME / 2, join_all(answering.iter().copied().map(ask)))
            .await
            .ok()?;
        let mut after = bounds.into_iter().min()??;
        let before_last = ('\0'..after.pop()?).next_back()?;
        after.extend([before_last, char::MAX]);
        (after.as_bytes() > from && query.can_resume_after(&after)).then_some(after)
    }

    fn ask_page(
        self: &Arc<Self>,
        view: &ClusterView,
        query: &Query,
        node: NodeId,
        from: Vec<u8>,
        limit: usize,
        sender: mpsc::UnboundedSender<Event>,
    ) {
        let list = v1::ListLocal {
            bucket: query.bucket().as_str().to_owned(),
            prefix: query.prefix().to_owned(),
            from: from.into(),
            limit: u32::try_from(limit).unwrap_or(u32::MAX),
            placement_id: view.placement_id(),
            with_versions: query.keys() != Keys::Live,
            split: true,
            skip_deleted: false,
            // An object does not prove that its folder has deleted keys.
            delimiter: query
                .delimiter()
                .filter(|_| query.keys() != Keys::Deleted)
                .unwrap_or_default()
                .to_owned(),
            folders: u32::try_from(query.limit() + 1).unwrap_or(u32::MAX),
        };
        if node == self.cluster.me {
            let this = self.clone();
            self.store.aside(move |_| {
                let page =
                    this.list_here(&list).map_err(|error| tracing::warn!(%error, "cannot list local keys"));
                // The receiver lives as long as the listing.
                drop(sender.send(Event::Answer(node, page)));
            });
            return;
        }
        let this = self.clone();
        self.cluster.peers.send_by_machine(node, Ask::ListLocal(list), move |reply| {
            if matches!(reply, Ok(Reply::ConfigUnknown(_))) {
                // The registry may be slow to tell one of the two, or may not tell it at all.
                this.cluster.exchange_layouts(node);
            }
            let page = match reply {
                Ok(Reply::ListLocal(page)) => local_listing::from_wire(page).map_err(|_| ()),
                _ => Err(()),
            };
            drop(sender.send(Event::Answer(node, page)));
        });
    }

    fn resolve_for_list(
        self: &Arc<Self>,
        name: ObjectName,
        keys: Keys,
        deadline: Instant,
        sender: mpsc::UnboundedSender<Event>,
    ) {
        let this = self.clone();
        tasks::spawn(async move {
            // A read, not the leader at once: it mends what it meets that lags behind, so that later pages have less to
            // doubt.
            let record = match keys {
                Keys::Live => match this.reader.read(&name, true, 0, deadline).await {
                    Err(error) if error.code == Code::NotFound => Ok(None),
                    record => record.map(Some),
                },
                Keys::Versioned | Keys::Deleted => this.reader.inspect(&name, deadline).await,
            };
            drop(sender.send(Event::Resolved(name.key, record)));
        });
    }

    /// Whether the layout that is known here places everything like the asker's.
    pub(crate) fn is_placed(&self, placement_id: u64) -> bool {
        self.cluster.view().is_some_and(|view| view.placement_id() == placement_id)
    }

    /// What this node's replicas hold.
    fn list_here(&self, list: &v1::ListLocal) -> Result<Vec<Run>, Error> {
        if !self.is_placed(list.placement_id) {
            return Err(moved());
        }
        let runs = local_listing::read(&self.store, list)?;
        // What has moved away meanwhile may be gone already.
        match self.is_placed(list.placement_id) {
            true => Ok(runs),
            false => Err(moved()),
        }
    }
}

fn moved() -> Error {
    Error::new(Code::Unavailable, "the layout has changed: list again")
}
