//! The bytes of large objects, behind [`Blobs`]. No other crate knows whether they are full copies or shards.
//!
//! Each module uses only those after it: `replicator` asks a quorum, `server` answers
//! as one replica, `repair` replaces damaged chunks, `salvage` copies bodies without their unrecoverable chunks,
//! `displaced` keeps small bodies for a lagging replica, `sealer` makes uploads durable, `fetcher` reads from peers,
//! `binner` moves named files out of the way, `finder` finds unnamed ones, and `local` knows which files are still needed.
//! `coding` adds what a coded partition needs to each of these.

mod aborted;
mod asking;
mod binner;
mod coding;
mod displaced;
mod fetcher;
mod finder;
mod joiner;
mod kept;
mod local;
mod outdated;
mod repair;
mod replicator;
mod salvage;
mod sealer;
mod server;
mod unnamed;

use std::io;
use std::sync::Arc;
use std::time::Duration;

use holdfast_core::coding::Arrival;
use holdfast_core::ids::ObjectName;
use holdfast_core::limit::Period;
use holdfast_core::record::Record;
use holdfast_core::term::Ballot;
use holdfast_proto::v1::peer_reply::Body as Reply;
use holdfast_proto::v1::peer_request::Body as Ask;
use node_cluster::peer::LinkError;
use node_cluster::{Cluster, CopyPacer};
use node_env::{Env, Workers};
use node_storage::LargeBody;
use node_storage::store::Store;
use node_storage::uploads::{UploadError, Uploads};
use prometheus_client::metrics::counter::Counter;
use tokio::sync::{OwnedRwLockWriteGuard, Semaphore, oneshot};

use crate::binner::Binner;
use crate::coding::deleter::Deleter;
use crate::coding::holder::{Files, Holder, Storing};
use crate::coding::polls::Polls;
use crate::fetcher::ChunkFetcher;
use crate::sealer::Sealer;
use crate::server::{Asker, BlobServer};

pub use coding::backlog::Unshrunk;
pub use coding::coder::{Coder, Lag};
pub use coding::deleter::Renew;
pub use displaced::DisplacedBodies;
pub use fetcher::NotFetched;
pub use kept::MissingVersions;
pub use local::LocalBlobs;
pub use repair::{BlobRepair, Damage};
pub use replicator::{BlobReplicator, NewChunk};

/// Pause before replicas are asked again.
pub(crate) const RETRY_PAUSE: Duration = Duration::from_millis(20);
/// It doubles each time, up to this.
pub(crate) const RETRY_PAUSE_MAX: Duration = Duration::from_millis(320);
/// A sealed upload that has ended stays so long after its last use: a record that names it may be on its way.
pub(crate) const SEALED_FOR: Duration = Duration::from_secs(120);
/// Where nobody else has it, it may be readable here later. A disk can be busy for a minute with a bad sector.
pub(crate) const LOOK_AGAIN: Period = Period::of_seconds("retry of a bad sector", 600, 5);
/// After this, a chunk that replicas were to copy locally is sent: one of them may have a bad sector.
const COPY_TIMEOUT: Duration = Duration::from_secs(5);

/// A replica's pending answer. Closed if it cannot be asked.
pub(crate) type Asked = oneshot::Receiver<Result<Reply, LinkError>>;

/// One node's part in large objects.
pub struct Blobs {
    /// Writes, seals and reads on a quorum.
    pub replicator: Arc<BlobReplicator>,
    /// The files of this replica.
    pub local: Arc<LocalBlobs>,
    /// Checks and repairs them.
    pub repair: Arc<BlobRepair>,
    /// Small bodies that wait for their next register.
    pub displaced: Arc<DisplacedBodies>,
    /// Shrinks and restores the files of coded partitions.
    pub coder: Arc<Coder>,
    /// Chunks that arrived with a wrong hash.
    pub wrong_chunks: Counter,
    server: Arc<BlobServer>,
    sealer: Arc<Sealer>,
    holder: Arc<Holder>,
}

/// Why a replica must hold a body.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Holding {
    /// For a proposal, which needs every byte.
    Proposal,
    /// For an earlier write that a leader completes after a loss. Unrecoverable chunks are left out.
    Completion,
    /// For a chosen record. Missing chunks come at the pace of rebalancing, and unrecoverable ones are left out.
    Copy,
}

/// A record that is about to be stored.
#[derive(Clone, Copy, Debug)]
pub struct Arriving<'a> {
    /// The key or side register.
    pub register: &'a ObjectName,
    /// Its ballot.
    pub ballot: Ballot,
    /// It names an upload.
    pub record: &'a Record,
    /// Why it comes.
    pub holding: Holding,
}

/// A body that is durable on this replica, and stays while its record is stored.
pub struct Held<'a> {
    local: &'a LocalBlobs,
    body: LargeBody,
    files: Files,
    _storing: Option<Storing<'a>>,
    _claim: OwnedRwLockWriteGuard<()>,
}

impl Blobs {
    /// `upload_expiry`: how long an abandoned upload is kept. Errors if the uploads folder cannot be made.
    pub fn open(
        env: &Env,
        cluster: &Arc<Cluster>,
        store: &Store,
        pacer: &Arc<CopyPacer>,
        repairs: &Arc<Semaphore>,
        upload_expiry: Duration,
    ) -> io::Result<Self> {
        let (cluster, store, wrong_chunks) = (|| cluster.clone(), || store.clone(), Counter::default());
        let blobs = Arc::new(LocalBlobs::new(Uploads::open(env)?, store(), env.clone(), upload_expiry));
        let fetcher = Arc::new(ChunkFetcher {
            cluster: cluster(),
            files: blobs.files.clone(),
            wrong_chunks: wrong_chunks.clone(),
        });
        let sealer = Arc::new(Sealer {
            cluster: cluster(),
            store: store(),
            blobs: blobs.clone(),
            fetcher: fetcher.clone(),
            pacer: pacer.clone(),
        });
        let polls = Arc::new(Polls { cluster: cluster(), blobs: blobs.clone() });
        let holder = Arc::new(Holder::new(sealer.clone(), polls));
        let repair = Arc::new(BlobRepair::new(
            env.disk.clone(),
            store(),
            blobs.clone(),
            holder.clone(),
            fetcher.clone(),
            repairs.clone(),
        ));
        let server = BlobServer::new(store(), blobs.clone(), holder.clone(), fetcher.clone(), repair.clone());
        let server = Arc::new(server);
        let displaced = Arc::new(DisplacedBodies { blobs: blobs.clone(), fetcher: fetcher.clone() });
        let replicator = Arc::new(BlobReplicator::new(cluster(), server.clone(), fetcher));
        let coder = Arc::new(Coder { holder: holder.clone(), repair: repair.clone() });
        cluster().observe(&coder, Coder::on_layout);
        Ok(Self { replicator, local: blobs, repair, displaced, coder, wrong_chunks, server, sealer, holder })
    }

    /// Starts the removal of unneeded files, repair and shrinking.
    pub fn start(&self, workers: &mut Workers, renew: Renew) {
        let deleter = Deleter { polls: self.holder.polls.clone(), renew };
        workers.start("upload-cleanup", self.local.clone().sweep(deleter));
        workers.start("shrinking", self.coder.clone().run());
        workers.spawn(self.local.clone().follow_unnamed());
        let binner = Arc::new(Binner { cluster: self.sealer.cluster.clone(), blobs: self.local.clone() });
        workers.start("file-binning", binner.clone().run());
        workers.spawn(binner.migrate());
        workers.start("chunk-repair", self.repair.clone().run());
    }

    /// Answers a peer's request about chunks.
    pub fn answer(&self, ask: Ask, reply: impl FnOnce(Reply) + Send + 'static) {
        self.server.on_bytes(Asker::Peer, ask, reply);
    }

    /// Makes the body of a record durable here.
    pub async fn hold(&self, arriving: Arriving<'_>) -> Option<Held<'_>> {
        let body = LargeBody::of(arriving.register, arriving.record.object()?)?;
        let _claim = self.local.claim_of(body.upload).write_owned().await;
        let storing = self.holder.begin(body.name.partition());
        let held = match self.provide(&body, arriving, storing.as_ref()).await {
            Err(error) if arriving.holding != Holding::Proposal => {
                let salvaged = if storing.is_some() { Files::Excess } else { Files::Minimal };
                Box::pin(self.repair.salvage(&body, error)).await.map(|()| salvaged)
            }
            held => held,
        };
        match held.map_err(|error| self.local.judged(error)) {
            Ok(files) => Some(Held { local: &self.local, body, files, _storing: storing, _claim }),
            Err(error) => {
                tracing::debug!(name = %body.name, %error, "a record waits for its bytes");
                if arriving.holding != Holding::Copy {
                    self.repair.on_missed(body.name.partition());
                }
                None
            }
        }
    }

    async fn provide(
        &self,
        body: &LargeBody,
        arriving: Arriving<'_>,
        storing: Option<&Storing<'_>>,
    ) -> Result<Files, UploadError> {
        let Arriving { register, ballot, record, holding } = arriving;
        let is_copy = holding == Holding::Copy;
        let Some(Storing { replica, .. }) = storing else {
            return self.sealer.hold(body, is_copy).await.map(|()| Files::Minimal);
        };
        let arrival = match holding {
            Holding::Copy => Arrival::Install,
            _ => self.holder.arrival_of(register, record, ballot.term.config).await,
        };
        Box::pin(self.holder.provide(replica, body, replica.need(arrival), is_copy)).await
    }
}

impl Held<'_> {
    /// A record of `register` names it, or did a moment ago.
    pub async fn on_named(self, register: &ObjectName) {
        self.local.on_named(&self.body, register).await;
        if self.files == Files::Excess {
            self.local.backlog.add(self.body.upload, &self.body.name, self.body.size);
        }
    }
}
