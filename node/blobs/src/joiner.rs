//! A replica's joins of multipart uploads. Each runs to its end, whoever still waits for it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use holdfast_core::error::{Error, Invalid};
use holdfast_core::feature_level::FeatureLevel;
use holdfast_core::hash_tree::Hash;
use holdfast_core::ids::{ObjectName, UploadId};
use holdfast_core::limit::Limit;
use holdfast_proto::v1;
use node_env::tasks;
use node_storage::LargeBody;
use node_storage::uploads::{Part, UploadError};
use parking_lot::Mutex;
use tokio::sync::{Semaphore, watch};
use tokio::time::timeout;

use crate::SEALED_FOR;
use crate::sealer::Sealer;

/// A longer join answers with its progress.
const ANSWER_WITHIN_MS: Limit = Limit::new("milliseconds until a join reports", 2_000, 20);
/// Joins that read at a time. Each holds about 4 MiB.
const READING_MAX: usize = 8;

pub(crate) struct Joiner {
    sealer: Arc<Sealer>,
    running: Mutex<BTreeMap<UploadId, Outcome>>,
    turns: Semaphore,
    /// Of all joins, so that one which waits for its turn does not look stalled.
    steps: AtomicU64,
}

type Outcome = watch::Receiver<Option<Result<Hash, Error>>>;

impl Joiner {
    pub(crate) fn new(sealer: Arc<Sealer>) -> Self {
        Self {
            sealer,
            running: Mutex::default(),
            turns: Semaphore::new(READING_MAX),
            steps: AtomicU64::new(0),
        }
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
        Ok(v1::JoinReply { hash: hash.into(), steps: self.steps.load(Relaxed) })
    }

    async fn join(&self, name: &ObjectName, id: UploadId, parts: Vec<Part>) -> Result<Hash, UploadError> {
        let (blobs, on_step) = (&self.sealer.blobs, || {
            self.steps.fetch_add(1, Relaxed);
        });
        // A seal waits for this, and so does not fetch the chunks.
        let _claim = blobs.claim_of(id).write_owned().await;
        let is_there = blobs.files.footer(id).await.is_ok();
        if is_there && let Ok(Some(body)) = blobs.named(name, id).await {
            return Ok(body.hash);
        }
        if !is_there && self.sealer.store.is_full() {
            return Err(UploadError::DiskFull);
        }
        // This replica may have missed a part, or still be sealing it.
        for part in &parts {
            if let Part::Sealed(body) = part
                && !is_there
                && !blobs.is_named_by(&body.name, body).await
            {
                let _claim = blobs.claim_of(body.upload).write_owned().await;
                let held = self.sealer.hold(body, false).await;
                blobs.unnamed.lock().hurry(body.upload, SEALED_FOR);
                held?;
            }
            on_step();
        }
        let _turn = self.turns.acquire().await;
        let joined = blobs.files.join(name, id, parts, on_step).await;
        blobs.on_used(id, Some(name));
        Ok(joined?.hash)
    }
}

fn part_from_wire(part: v1::join::Part) -> Result<Part, Invalid> {
    let Some(it) = part.sealed else { return Ok(Part::Inline(part.inline)) };
    LargeBody::from_wire((&it.bucket, &it.key), &it.upload, it.size, &it.hash).map(Part::Sealed)
}
