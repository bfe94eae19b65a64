//! Where in the order of keys this replica differs from others, by the digests of their ranges.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{join_all, try_join};
use holdfast_core::ids::NodeId;
use holdfast_core::partition_set::PartitionSet;
use holdfast_core::register::ranges::{KeyRange, ShortDigest, Summary, differing, joined};
use holdfast_core::sometimes;
use holdfast_proto::v1;
use holdfast_proto::v1::peer_reply::Body as Reply;
use holdfast_proto::v1::peer_request::Body as Ask;
use node_cluster::peer::LinkError;
use node_cluster::{Cluster, ClusterView};
use node_storage::store::{RangePage, Store};
use tokio::sync::oneshot;
use tokio::time::timeout;

use crate::record_copier::{Sources, asked_of, without_silent};

/// How long a replica may take for a page.
const PATIENCE: Duration = Duration::from_secs(5);
/// Of one replica: enough for some thousand million keys.
const PAGES_MAX: usize = 256;

/// Compares range digests with other replicas.
pub(crate) struct RangeDiff {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) store: Store,
}

impl RangeDiff {
    /// Outside of these, every source has held the same as this node, at some moment of the call. All keys, where one
    /// cannot tell. One that is not reached is no source any more: a link for bytes is opened when it is first needed,
    /// and refuses that request.
    pub(crate) async fn differing_ranges(&self, view: &ClusterView, sources: &mut Sources) -> Vec<KeyRange> {
        let with_each = asked_of(sources, self.cluster.me).into_iter().map(async |(node, partitions)| {
            let both =
                try_join(self.ranges_of(node, &partitions), self.ranges_of(self.cluster.me, &partitions));
            (node, both.await.ok().map(|(theirs, own)| differing(&own, &theirs)))
        });
        let answers = without_silent(sources, view, join_all(with_each).await);
        let ranges = joined(answers.into_iter().flat_map(|(_, ranges)| ranges).collect());
        sometimes!(ranges == [KeyRange::default()], "the digests of ranges leave all keys to be compared");
        sometimes!(
            ranges.iter().any(|range| *range != KeyRange::default()),
            "the digests of ranges tell where replicas differ"
        );
        ranges
    }

    /// All that a replica has. None where it does not tell, as with damage, a slow disk or an older version.
    async fn ranges_of(&self, node: NodeId, partitions: &PartitionSet) -> Result<Vec<Summary>, LinkError> {
        let (mut all, mut from) = (Vec::new(), Bytes::new());
        for _ in 0..PAGES_MAX {
            let Some(page) = self.range_page(node, partitions.clone(), from).await? else { break };
            all.extend(page.ranges);
            let Some(next) = page.next else { return Ok(all) };
            from = next;
        }
        Ok(Vec::new())
    }

    async fn range_page(
        &self,
        node: NodeId,
        partitions: PartitionSet,
        from: Bytes,
    ) -> Result<Option<RangePage>, LinkError> {
        if node == self.cluster.me {
            let (sender, receiver) = oneshot::channel();
            // Whoever asked may have gone.
            self.store.aside_for_long(move |store| drop(sender.send(store.ranges(&partitions, &from))));
            return Ok(receiver.await.ok().and_then(Result::ok));
        }
        let list = v1::ListRanges { partitions: Bytes::copy_from_slice(partitions.as_bytes()), from };
        let link = self.cluster.peers.byte_links.get(node).ok_or(LinkError)?;
        let reply = timeout(PATIENCE, link.ask(Ask::ListRanges(list))).await.ok().transpose()?;
        let Some(Reply::ListRanges(reply)) = reply else { return Ok(None) };
        let summary = |range: v1::list_ranges_reply::Range| Summary {
            after: range.after,
            digest: range.digest.map(ShortDigest::new),
        };
        let next = (!reply.next.is_empty()).then_some(reply.next);
        Ok(Some(RangePage { ranges: reply.ranges.into_iter().map(summary).collect(), next }))
    }
}
