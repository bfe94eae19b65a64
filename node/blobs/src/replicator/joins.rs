//! Has a key's replicas join the parts of a multipart upload, and compares their hashes.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::future::{join, join_all, ready};
use futures_util::stream::FuturesUnordered;
use holdfast_core::coding::Coding;
use holdfast_core::error::{Code, Error};
use holdfast_core::feature_level::FeatureLevel;
use holdfast_core::hash_tree::Hash;
use holdfast_core::ids::{NodeId, ObjectName, UploadId};
use holdfast_core::part_hashes::PartHashes;
use holdfast_core::register::Quorum;
use holdfast_core::sometimes;
use holdfast_proto::convert::hash_from_slice;
use holdfast_proto::v1;
use holdfast_proto::v1::peer_reply::Body as Reply;
use holdfast_proto::v1::peer_request::Body as Ask;
use node_cluster::peer::LinkError;
use node_storage::LargeBody;
use node_storage::uploads::{Part, ShardJoin};
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::{BlobReplicator, seal_request, write_request};
use crate::coding::unless_suspected;
use crate::coding::writer::ShardWriter;
use crate::server::Asker;
use crate::{RETRY_PAUSE, RETRY_PAUSE_MAX};

/// Once a majority has joined an upload, the others have this long. One that meets the record first fetches every byte.
const JOIN_GRACE: Duration = Duration::from_secs(1);
/// A replica whose join makes no step for this long is given up.
const JOIN_STALL_MAX: Duration = Duration::from_secs(30);

/// How one replica's join has ended.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Joined {
    Hash(Hash),
    /// It has read a corrupt part, and could not repair that. The others may only not have read theirs.
    Corrupt,
    Failed,
}

impl BlobReplicator {
    /// Sends a part's hashes to its replicas, for their joins. A replica that misses them reads the part, so no answer is awaited.
    pub fn send_part_hashes(&self, part: &LargeBody, hashes: &PartHashes) {
        let Some(view) = self.cluster.view() else { return };
        if self.cluster.peers.identity.gate.level() < FeatureLevel::MERGE {
            return;
        }
        let ask = Ask::KeepPartHashes(v1::KeepPartHashes {
            upload: part.upload.to_bytes().to_vec().into(),
            hashes: hashes.encode(&part.hash).into(),
        });
        for node in view.quorum(part.name.partition()).voters() {
            node_env::tasks::spawn(self.ask_replica(Asker::Me, *node, ask.clone()));
        }
    }

    /// Has each replica of `name` make a sealed upload of these parts, which must be of its partition. Answers the hash that a
    /// majority agrees on. `None`: the caller must copy the bytes, which also reports any error.
    pub async fn join(&self, name: &ObjectName, upload: UploadId, parts: &[Part]) -> Option<Hash> {
        let part = |part: &Part| match part {
            Part::Sealed(body) => v1::join::Part { sealed: Some(seal_request(body)), ..Default::default() },
            Part::Inline(bytes) => v1::join::Part { sealed: None, inline: bytes.clone() },
        };
        let v1::WriteChunkRequest { bucket, key, upload, .. } = write_request(name, upload, 0);
        let view = self.cluster.view()?;
        let quorum = view.quorum(name.partition()).clone();
        let as_shard = view.layout.partition(name.partition()).coding != Coding::Off;
        let ask =
            Ask::Join(v1::Join { bucket, key, upload, parts: parts.iter().map(part).collect(), as_shard });
        if as_shard {
            let ask_replica = |node, ask| self.ask_replica(Asker::Me, node, ask);
            let can_join =
                ShardJoin::suits(parts) && ShardWriter::of(&self.cluster, name, &ask_replica).is_some();
            return if can_join { self.join_shards(&quorum, &ask).await } else { None };
        }
        self.join_copies(&quorum, &ask).await
    }

    async fn join_copies(&self, quorum: &Quorum, ask: &Ask) -> Option<Hash> {
        let ask = |node: &NodeId| join(ready(*node), self.join_on(*node, ask));
        let mut asked = FuturesUnordered::from_iter(quorum.voters().iter().map(ask));
        let mut answers = BTreeMap::new();
        while let Some((node, joined)) = asked.next().await {
            answers.insert(node, joined);
            let hash = match joined {
                Joined::Hash(hash) => hash,
                Joined::Corrupt => return None,
                Joined::Failed => continue,
            };
            if quorum.is_majority(|node| answers.get(&node) == Some(&joined)) {
                sometimes!("a majority has joined the parts of an upload");
                let is_awaited =
                    |node: &NodeId| !answers.contains_key(node) && self.cluster.peers.links.is_healthy(*node);
                let is_any_corrupt = asked.any(|(_, joined)| ready(joined == Joined::Corrupt));
                let is_refuted = quorum.voters().iter().any(is_awaited)
                    && timeout(JOIN_GRACE, is_any_corrupt).await == Ok(true);
                return (!is_refuted).then_some(hash);
            }
        }
        None
    }

    /// Waits for every voter that runs, since the seal needs them all. One that has failed rebuilds its shard then.
    async fn join_shards(&self, quorum: &Quorum, ask: &Ask) -> Option<Hash> {
        let join_on = |node: &NodeId| {
            join(ready(*node), unless_suspected(&self.cluster, *node, self.join_on(*node, ask)))
        };
        let mut hashes = BTreeMap::new();
        for (node, joined) in join_all(quorum.voters().iter().map(join_on)).await {
            match joined {
                Some(Joined::Hash(hash)) => drop(hashes.insert(node, hash)),
                Some(Joined::Corrupt) => return None,
                Some(Joined::Failed) | None => {}
            }
        }
        let hash = *hashes.values().next()?;
        // Each has checked another sample of the parts' hashes, so a single one may be right.
        let is_agreed = hashes.values().all(|other| *other == hash);
        let is_joined = is_agreed && quorum.is_majority(|node| hashes.contains_key(&node));
        sometimes!(is_joined, "the voters have joined the shards of an upload's parts");
        is_joined.then_some(hash)
    }

    async fn join_on(&self, node: NodeId, ask: &Ask) -> Joined {
        let mut steps = 0;
        let mut until = Instant::now() + JOIN_STALL_MAX;
        let mut pause = RETRY_PAUSE;
        loop {
            let asked = self.ask_replica(Asker::Me, node, ask.clone());
            let Ok(Ok(reply)) = timeout_at(until, asked).await else { return Joined::Failed };
            match reply {
                Ok(Reply::Join(reply)) if !reply.hash.is_empty() => {
                    return hash_from_slice(&reply.hash).map_or(Joined::Failed, Joined::Hash);
                }
                Ok(Reply::Join(reply)) if reply.steps == steps => {}
                Ok(Reply::Join(reply)) => {
                    steps = reply.steps;
                    until = Instant::now() + JOIN_STALL_MAX;
                    pause = RETRY_PAUSE;
                }
                Ok(Reply::Error(detail)) => {
                    let is_corrupt = Error::try_from(detail).is_ok_and(|error| error.code == Code::Integrity);
                    return if is_corrupt { Joined::Corrupt } else { Joined::Failed };
                }
                // The link for bytes connects at its first use, and a busy peer may be suspected for a moment.
                Err(LinkError) if pause <= 2 * RETRY_PAUSE_MAX => {
                    sleep(pause).await;
                    pause *= 2;
                }
                _ => return Joined::Failed,
            }
        }
    }
}
