//! Tells whether this replica may still need a file that none of its records names. A version moves between its key's registers, and
//! their records arrive in any order. The other replicas' copies of its body may be corrupt.

use std::time::Duration;

use futures_util::future::join_all;
use holdfast_core::ids::{NodeId, ObjectName, UploadId};
use holdfast_core::term::Ballot;
use holdfast_proto::v1;
use holdfast_proto::v1::peer_reply::Body as Reply;
use holdfast_proto::v1::peer_request::Body as Ask;
use node_cluster::Cluster;
use node_storage::store::StoreError;
use tokio::time::timeout;

use crate::coding::unless_suspected;
use crate::displaced::awaits_repair;
use crate::local::LocalBlobs;

const READ_TIMEOUT: Duration = Duration::from_secs(2);

/// Whether the unnamed file `id` may be the last intact copy of a version of `key`.
pub(crate) async fn may_be_needed(
    cluster: &Cluster,
    blobs: &LocalBlobs,
    id: UploadId,
    key: &ObjectName,
) -> Result<bool, StoreError> {
    Ok(may_lack_version(cluster, blobs, key).await? || awaits_repair(blobs, id, key).await?)
}

/// Whether the key may have a version of which this replica has no record.
async fn may_lack_version(
    cluster: &Cluster,
    blobs: &LocalBlobs,
    key: &ObjectName,
) -> Result<bool, StoreError> {
    let has_versions =
        blobs.store.read_aside(key, false).await?.is_some_and(|(_, record)| record.versions.is_some());
    if !has_versions && blobs.kept.next_side(key, u64::MAX).await?.is_none() {
        return Ok(false);
    }
    Ok(is_record_outdated(cluster, blobs, key).await? || blobs.kept.lacks_version(key).await?)
}

/// Whether a later record of the key may be chosen than the one here.
async fn is_record_outdated(
    cluster: &Cluster,
    blobs: &LocalBlobs,
    key: &ObjectName,
) -> Result<bool, StoreError> {
    let Some(view) = cluster.view() else { return Ok(true) };
    let quorum = view.quorum(key.partition());
    if !quorum.contains(cluster.me) {
        return Ok(false);
    }
    let others = quorum.voters().iter().copied().filter(|node| *node != cluster.me);
    let ballots = join_all(Vec::from_iter(others.map(|node| ballot_on(cluster, node, key)))).await;
    let own = blobs.store.read_aside(key, false).await?.map_or(Ballot::ZERO, |(ballot, _)| ballot);
    let is_not_ahead = |node| ballots.iter().flatten().any(|(of, ballot)| *of == node && *ballot <= own);
    Ok(!quorum.is_majority(|node| node == cluster.me || is_not_ahead(node)))
}

async fn ballot_on(cluster: &Cluster, node: NodeId, key: &ObjectName) -> Option<(NodeId, Ballot)> {
    let read = v1::Read {
        bucket: key.bucket.as_str().to_owned(),
        key: key.key.as_str().to_owned(),
        config: u64::MAX,
        term: None,
        with_body: false,
    };
    let link = cluster.peers.links.get(node)?;
    let reply = unless_suspected(cluster, node, timeout(READ_TIMEOUT, link.ask(Ask::Read(read)))).await?;
    let Ok(Ok(Reply::Read(reply))) = reply else { return None };
    Some((node, reply.accepted.map_or(Ok(Ballot::ZERO), Ballot::try_from).ok()?))
}
