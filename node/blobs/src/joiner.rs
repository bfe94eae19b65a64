//! A replica's joins of multipart uploads. Each runs to its end, whoever still waits for it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use holdfast_core::coding::Position;
use holdfast_core::error::{Code, Error, Invalid};
use holdfast_core::feature_level::FeatureLevel;
use holdfast_core::hash_tree::Hash;
use holdfast_core::ids::{ObjectName, UploadId};
use holdfast_core::limit::Limit;
use holdfast_core::sometimes;
use holdfast_core::versions::Versions;
use holdfast_proto::v1;
use node_env::tasks;
use node_storage::LargeBody;
use node_storage::uploads::{Kind, Part, ShardJoin, UploadError};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::timeout;

use crate::SEALED_FOR;
use crate::coding::holder::Holder;
use crate::coding::leaves::leaves_of;
use crate::coding::replica_of;
use crate::repair::BlobRepair;
use crate::sealer::Sealer;

/// A longer join answers with its progress.
const ANSWER_WITHIN_MS: Limit = Limit::new("milliseconds until a join reports", 2_000, 20);

pub(crate) struct Joiner {
    sealer: Arc<Sealer>,
    holder: Arc<Holder>,
    repair: Arc<BlobRepair>,
    running: Mutex<BTreeMap<UploadId, Outcome>>,
}

type Outcome = watch::Receiver<Option<Result<Hash, Error>>>;

impl Joiner {
    pub(crate) fn new(holder: Arc<Holder>, repair: Arc<BlobRepair>) -> Self {
        Self { sealer: holder.sealer.clone(), holder, repair, running: Mutex::default() }
    }

    /// Begins the join unless it is under way, and waits a moment for its end.
    pub(crate) async fn on_join(self: &Arc<Self>, asked: v1::Join) -> Result<v1::JoinReply, Error> {
        let (name, id) = (ObjectName::new(&asked.bucket, &asked.key)?, UploadId::from_slice(&asked.upload)?);
        let parts = asked.parts.into_iter().map(part_from_wire).collect::<Result<Vec<_>, _>>()?;
        let position = asked.as_shard.then(|| self.position_for(&name, &parts)).transpose()?;
        // The folder's level keeps out the releases that cannot read a joined upload.
        self.sealer.cluster.peers.identity.gate.raise(FeatureLevel::PINS);
        let begin = || {
            let (this, (sender, outcome)) = (self.clone(), watch::channel(None));
            tasks::spawn(async move {
                let joined = this.join(&name, id, parts, position).await;
                this.running.lock().remove(&id);
                sender.send_replace(Some(joined.map_err(|error| this.sealer.blobs.judged(error))));
            });
            outcome
        };
        let mut outcome = self.running.lock().entry(id).or_insert_with(begin).clone();
        drop(timeout(Duration::from_millis(ANSWER_WITHIN_MS.get() as u64), outcome.changed()).await);
        let hash = outcome.borrow().clone().transpose()?.map_or_else(Vec::new, Vec::from);
        // Of all uploads, so that a join which fetches a part or waits for its turn does not look stalled.
        Ok(v1::JoinReply { hash: hash.into(), steps: self.sealer.blobs.files.steps() })
    }

    fn position_for(&self, name: &ObjectName, parts: &[Part]) -> Result<Position, Error> {
        if !ShardJoin::suits(parts) {
            return Err(Invalid::new("only parts of whole chunks can be joined as shards").into());
        }
        let position =
            replica_of(&self.sealer.cluster, name.partition()).and_then(|replica| replica.position());
        position.ok_or(Error::new(Code::Unavailable, "this node has no slot in the key's partition"))
    }

    /// Makes the shard at `position`, or else the full copy.
    async fn join(
        &self,
        name: &ObjectName,
        id: UploadId,
        parts: Vec<Part>,
        position: Option<Position>,
    ) -> Result<Hash, UploadError> {
        let blobs = &self.sealer.blobs;
        // A seal waits for this, and so does not fetch the chunks.
        let _claim = blobs.claim_of(id).write_owned().await;
        if blobs.files.footer(id).await.is_ok()
            && let Ok(Some(body)) = blobs.named(name, id).await
        {
            return Ok(body.hash);
        }
        let mut unnamed = Vec::new();
        let joined = async {
            if let Some(body) = blobs.files.find_joined(name, id, &parts, Kind::of(position)).await? {
                return Ok(body);
            }
            if self.sealer.store.is_full() {
                return Err(UploadError::DiskFull);
            }
            if self.replaces_sole_copy(name).await {
                for part in &parts {
                    if let Part::Sealed(body) = part {
                        blobs.files.forget_part_hashes(body.upload);
                    }
                }
            }
            // This replica may have missed a part, or still be sealing it.
            for part in &parts {
                let Part::Sealed(body) = part else { continue };
                let is_named = blobs.is_named_by(&body.name, body).await;
                if is_named && position.is_none() {
                    continue;
                }
                let _claim = blobs.claim_of(body.upload).write_owned().await;
                unnamed.extend((!is_named).then_some(body.upload));
                match position {
                    Some(position) => Box::pin(self.holder.provide_shard(body, position)).await?,
                    None => self.sealer.hold(body, false).await?,
                }
            }
            let shard = match position {
                Some(position) => Some(ShardJoin {
                    position,
                    leaves: Box::pin(leaves_of(&self.sealer.fetcher, &parts)).await?,
                }),
                None => None,
            };
            match self.link(name, id, &parts, shard.as_ref()).await {
                Err(UploadError::Damaged(_)) => {
                    // Fetching the whole object instead would drop chunks that may be intact only here.
                    self.repair_parts(&parts).await;
                    self.link(name, id, &parts, shard.as_ref()).await
                }
                joined => joined,
            }
        };
        let joined = joined.await;
        for part in unnamed {
            blobs.unnamed.lock().hurry(part, SEALED_FOR);
        }
        blobs.on_used(id, Some(name));
        Ok(joined?.hash)
    }

    async fn link(
        &self,
        name: &ObjectName,
        id: UploadId,
        parts: &[Part],
        shard: Option<&ShardJoin>,
    ) -> Result<LargeBody, UploadError> {
        let files = &self.sealer.blobs.files;
        match shard {
            Some(shard) => files.join_shard(name, id, parts.to_vec(), shard).await,
            None => files.join(name, id, parts.to_vec()).await,
        }
    }

    /// Reads every chunk of the parts, and replaces the corrupt ones with those of other replicas.
    async fn repair_parts(&self, parts: &[Part]) {
        sometimes!("a join meets a corrupt part");
        for part in parts {
            let Part::Sealed(body) = part else { continue };
            for index in 0..body.shape().chunks() {
                // The next join reads whatever is still corrupt, and reports it.
                drop(self.repair.check_chunk(body, index).await);
            }
        }
    }

    /// Whether a part that has become corrupt would take the place of an intact object, with no replica to repair it from.
    /// Such a join reads and verifies every part.
    async fn replaces_sole_copy(&self, name: &ObjectName) -> bool {
        let view = self.sealer.cluster.view();
        if view.is_some_and(|view| view.quorum(name.partition()).voters().len() > 1) {
            return false;
        }
        let held = self.sealer.store.read_aside(name, false).await;
        // Behind a delete marker, the version `null` may be replaced too.
        !held.is_ok_and(|held| held.is_none_or(|(_, record)| Versions::of(&record).is_none()))
    }
}

fn part_from_wire(part: v1::join::Part) -> Result<Part, Invalid> {
    let Some(it) = part.sealed else { return Ok(Part::Inline(part.inline)) };
    LargeBody::from_wire((&it.bucket, &it.key), &it.upload, it.size, &it.hash).map(Part::Sealed)
}
