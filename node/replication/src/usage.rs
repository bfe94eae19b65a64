//! The usage of a prefix and its unfinished uploads: asks all nodes, and answers other nodes for the own replicas.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use holdfast_core::error::{Code, Error};
use holdfast_core::ids::{BucketName, NodeId, ObjectName, Partition};
use holdfast_core::usage::{ByPartition, Total, Usage, add_to};
use holdfast_proto::v1;
use holdfast_proto::v1::count_usage_reply::Entry;
use holdfast_proto::v1::peer_reply::Body as Reply;
use holdfast_proto::v1::peer_request::Body as Ask;
use node_blobs::LocalBlobs;
use node_cluster::{Cluster, ClusterView, no_layout};
use node_storage::store::Store;
use tokio::time::{Instant, sleep, timeout_at};

/// The most entries of a listing of uploads.
pub const UPLOADS_LISTED_MAX: usize = 1000;
/// Nodes that take longer are not waited for, once a majority of every partition has answered.
const SLOW_AFTER: Duration = Duration::from_millis(150);
/// The pause before nodes are asked again. It doubles from the first to the second.
const RETRY_PAUSE: (Duration, Duration) = (Duration::from_millis(5), Duration::from_millis(200));

/// Reads the [usage counters](holdfast_core::usage) of the cluster. Needs feature level 3.
pub struct UsageReader {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) store: Store,
    pub(crate) blobs: Arc<LocalBlobs>,
}

impl UsageReader {
    /// The usage of a prefix, with every write that was acknowledged before the call, and the number of processes that take
    /// writes. Errors with `Unavailable` if the replicas are still counting at the deadline, or too few answer.
    pub async fn total(
        &self,
        bucket: &BucketName,
        prefix: &str,
        deadline: Instant,
    ) -> Result<(Total, usize), Error> {
        let mut pause = RETRY_PAUSE.0;
        loop {
            let view = self.cluster.view().ok_or_else(no_layout)?;
            let (bucket, prefix, placement_id) = (bucket.to_string(), prefix.to_owned(), view.placement_id());
            let ask = Ask::CountUsage(v1::CountUsage { bucket, prefix, placement_id });
            let (total, is_counting) = self.gather(&view, &ask, deadline).await;
            if total.unconfirmed == 0 || total.is_usable() && !is_counting {
                return Ok((total, self.cluster.peers.machines_among(view.known_nodes())));
            }
            if Instant::now() + pause >= deadline {
                let why = match is_counting {
                    true => "the replicas are still counting the usage of this prefix: retry",
                    false => "no quorum: too few nodes answered to tell the usage of this prefix",
                };
                return Err(Error::new(Code::Unavailable, why));
            }
            sleep(pause).await;
            pause = (2 * pause).min(RETRY_PAUSE.1);
        }
    }

    /// The largest unfinished uploads under a prefix. Errors unless a majority of every partition answers.
    pub async fn uploads(
        &self,
        request: v1::ListUploadsRequest,
        deadline: Instant,
    ) -> Result<v1::ListUploadsResponse, Error> {
        let (view, ask) = (self.cluster.view().ok_or_else(no_layout)?, Ask::ListUploads(request));
        let (mut replies, mut answers) = (self.ask_all(&view, &ask), BTreeMap::new());
        while let Ok(Some((node, reply))) = timeout_at(deadline, replies.next()).await {
            if let Some(Reply::ListUploads(answer)) = reply {
                answers.insert(node, answer);
            }
        }
        if !Partition::all().all(|at| view.quorum(at).is_majority(|node| answers.contains_key(&node))) {
            return Err(Error::new(Code::Unavailable, "too few nodes answered to list every upload"));
        }
        let mut by_id = BTreeMap::<_, Vec<_>>::new();
        for upload in answers.values().flat_map(|answer| &answer.uploads) {
            by_id.entry(&upload.id).or_default().push(upload);
        }
        // A single replica also has the objects that it is copying, and uploads whose end it has missed.
        let on_half = by_id.into_values().filter_map(|copies| {
            let name = ObjectName::new(&copies[0].bucket, &copies[0].key).ok()?;
            let replicas = view.layout.partition(name.partition()).replicas.iter();
            (2 * copies.len() >= replicas.filter(|node| answers.contains_key(node)).count()).then_some(())?;
            copies.into_iter().max_by_key(|copy| copy.bytes).cloned()
        });
        Ok(largest_uploads(on_half.collect(), answers.values().any(|answer| answer.truncated)))
    }

    /// Answers [`Ask::CountUsage`] and [`Ask::ListUploads`].
    pub(crate) async fn answer(&self, ask: &Ask) -> Reply {
        let answer = match ask {
            Ask::CountUsage(asked) => self.count_here(asked).await,
            Ask::ListUploads(asked) => self.uploads_here(asked).await,
            _ => Err(Error::new(Code::Invalid, "not a usage request")),
        };
        answer.unwrap_or_else(|error| Reply::Error((&error).into()))
    }

    /// One round. Also answers whether another one may bring more.
    async fn gather(&self, view: &ClusterView, ask: &Ask, deadline: Instant) -> (Total, bool) {
        let (mut replies, mut answers, mut is_counting) = (self.ask_all(view, ask), BTreeMap::new(), false);
        let mut until = deadline.min(Instant::now() + SLOW_AFTER);
        loop {
            match timeout_at(until, replies.next()).await {
                Ok(Some((node, Some(Reply::CountUsage(reply))))) => {
                    is_counting |= reply.counting;
                    answers.extend((!reply.counting).then(|| (node, by_partition(reply.entries))));
                }
                Ok(Some((node, Some(Reply::ConfigUnknown(_))))) => {
                    is_counting = true;
                    if node != self.cluster.me {
                        self.cluster.exchange_layouts(node);
                    }
                }
                Ok(Some(_)) => {}
                ended => {
                    let total = Total::of(&view.layout, &answers);
                    if ended.is_ok() || total.unconfirmed == 0 || until >= deadline {
                        return (total, is_counting);
                    }
                    until = deadline.min(until + SLOW_AFTER);
                }
            }
        }
    }

    /// The replies of the members that are not known to be down.
    fn ask_all<'a>(
        &'a self,
        view: &ClusterView,
        ask: &'a Ask,
    ) -> FuturesUnordered<impl Future<Output = (NodeId, Option<Reply>)> + use<'a>> {
        let (me, links) = (self.cluster.me, &self.cluster.peers.links);
        let reply = move |node| async move {
            if node == me {
                return (node, Some(self.answer(ask).await));
            }
            (node, self.cluster.peers.ask_by_machine(node, ask.clone()).await.ok())
        };
        view.layout
            .nodes
            .keys()
            .copied()
            .filter(|node| *node == me || links.is_healthy(*node))
            .map(reply)
            .collect()
    }

    async fn count_here(&self, asked: &v1::CountUsage) -> Result<Reply, Error> {
        let is_placed = || self.cluster.view().is_some_and(|view| view.placement_id() == asked.placement_id);
        let (bucket, was_placed) = (BucketName::new(&asked.bucket)?, is_placed());
        let own = self.store.usage(&bucket, &asked.prefix).await?;
        let Some((mut sums, copies)) = own.zip(self.store.usage(&bucket.shadow(), &asked.prefix).await?)
        else {
            return Ok(Reply::CountUsage(v1::CountUsageReply { counting: true, entries: Vec::new() }));
        };
        // What has moved away meanwhile may be gone already.
        if !was_placed || !is_placed() {
            return Ok(Reply::ConfigUnknown(v1::ConfigUnknown {}));
        }
        for (partition, usage) in copies {
            add_to(&mut sums, partition, Usage::of_copies(usage));
        }
        // A key's record deducts the bodies that its versions share, and this replica may lack their copies.
        for usage in
            sums.values_mut().filter(|usage| usage.padded_bytes.cast_signed() < usage.bytes.cast_signed())
        {
            usage.padded_bytes = usage.bytes;
        }
        for (_, upload, _) in self.blobs.unfinished(&bucket, &asked.prefix).await {
            add_to(&mut sums, upload.name.partition(), Usage::of_uploads(upload.bytes));
        }
        let entry = |(
            partition,
            Usage { objects, bytes, padded_bytes, upload_bytes, versions, version_bytes },
        ): (Partition, Usage)| Entry {
            partition: partition.number().into(),
            objects,
            bytes,
            padded_bytes,
            upload_bytes,
            versions,
            version_bytes,
        };
        Ok(Reply::CountUsage(v1::CountUsageReply {
            counting: false,
            entries: sums.into_iter().map(entry).collect(),
        }))
    }

    async fn uploads_here(&self, asked: &v1::ListUploadsRequest) -> Result<Reply, Error> {
        let uploads = self.blobs.unfinished(&BucketName::new(&asked.bucket)?, &asked.prefix).await;
        let uploads = uploads.into_iter().map(|(id, upload, idle)| v1::UnfinishedUpload {
            bucket: upload.name.bucket.to_string(),
            key: upload.name.key.to_string(),
            id: id.to_string(),
            bytes: upload.bytes,
            idle_ms: idle.as_millis() as u64,
            multipart: false,
        });
        Ok(Reply::ListUploads(largest_uploads(uploads.collect(), false)))
    }
}

/// The [`UPLOADS_LISTED_MAX`] largest. `truncated`: some are missing already.
pub fn largest_uploads(mut uploads: Vec<v1::UnfinishedUpload>, truncated: bool) -> v1::ListUploadsResponse {
    uploads.sort_by(|one, other| other.bytes.cmp(&one.bytes).then_with(|| one.id.cmp(&other.id)));
    let truncated = truncated || uploads.len() > UPLOADS_LISTED_MAX;
    uploads.truncate(UPLOADS_LISTED_MAX);
    v1::ListUploadsResponse { uploads, truncated }
}

fn by_partition(entries: Vec<Entry>) -> ByPartition {
    let read = |Entry { partition, objects, bytes, padded_bytes, upload_bytes, versions, version_bytes }| {
        Some((
            Partition::new(partition).ok()?,
            Usage { objects, bytes, padded_bytes, upload_bytes, versions, version_bytes },
        ))
    };
    entries.into_iter().filter_map(read).collect()
}
