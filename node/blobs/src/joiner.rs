//! A replica's joins of multipart uploads. Each runs to its end, whoever still waits for it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use holdfast_core::error::{Error, Invalid};
use holdfast_core::feature_level::FeatureLevel;
use holdfast_core::hash_tree::Hash;
use holdfast_core::ids::{ObjectName, UploadId};
use holdfast_core::limit::Limit;
use holdfast_core::sometimes;
use holdfast_core::versions::Versions;
use holdfast_proto::v1;
use node_env::tasks;
use node_storage::LargeBody;
use node_storage::uploads::{Part, UploadError};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::timeout;

use crate::SEALED_FOR;
use crate::repair::BlobRepair;
use crate::sealer::Sealer;

/// A longer join answers with its progress.
const ANSWER_WITHIN_MS: Limit = Limit::new("milliseconds until a join reports", 2_000, 20);

pub(crate) struct Joiner {
    sealer: Arc<Sealer>,
    repair: Arc<BlobRepair>,
    running: Mutex<BTreeMap<UploadId, Outcome>>,
}

type Outcome = watch::Receiver<Option<Result<Hash, Error>>>;

impl Joiner {
    pub(crate) fn new(sealer: Arc<Sealer>, repair: Arc<BlobRepair>) -> Self {
        Self { sealer, repair, running: Mutex::default() }
    }

    /// Begins the join unless it is under way, and waits a moment for its end.
    pub(crate) async fn on_join(self: &Arc<Self>, asked: v1::Join) -> Result<v1::JoinReply, Error> {
        let (name, id) = (ObjectName::new(&asked.bucket, &asked.key)?, UploadId::from_slice(&asked.upload)?);
        let parts = asked.parts.into_iter().map(part_from_wire).collect::<Result<_, _>>()?;
        // The folder's level keeps out the releases that cannot read a joined upload.
        self.sealer.cluster.peers.identity.gate.raise(FeatureLevel::PINS);
        let begin = || {
            let (this, (sender, outcome)) = (self.clone(), watch::channel(None));
            tasks::spawn(async move {
                let joined = this.join(&name, id, parts).await;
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

    async fn join(&self, name: &ObjectName, id: UploadId, parts: Vec<Part>) -> Result<Hash, UploadError> {
        let blobs = &self.sealer.blobs;
        // A seal waits for this, and so does not fetch the chunks.
        let _claim = blobs.claim_of(id).write_owned().await;
        let is_there = blobs.files.footer(id).await.is_ok();
        if is_there && let Ok(Some(body)) = blobs.named(name, id).await {
            return Ok(body.hash);
        }
        if !is_there && self.sealer.store.is_full() {
            return Err(UploadError::DiskFull);
        }
        if !is_there && self.replaces_sole_copy(name).await {
            for part in &parts {
                if let Part::Sealed(body) = part {
                    blobs.files.forget_part_hashes(body.upload);
                }
            }
        }
        let mut unnamed = Vec::new();
        let joined = async {
            // This replica may have missed a part, or still be sealing it.
            for part in &parts {
                if let Part::Sealed(body) = part
                    && !is_there
                    && !blobs.is_named_by(&body.name, body).await
                {
                    let _claim = blobs.claim_of(body.upload).write_owned().await;
                    unnamed.push(body.upload);
                    self.sealer.hold(body, false).await?;
                }
            }
            match blobs.files.join(name, id, parts.clone()).await {
                Err(UploadError::Damaged(_)) => {
                    // Fetching the whole object instead would drop chunks that may be intact only here.
                    self.repair_parts(&parts).await;
                    blobs.files.join(name, id, parts).await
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
