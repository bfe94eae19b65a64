//! CASPaxos with per-partition terms. The decisions are in
//! [`holdfast_core::register`]; the types here perform them on the store and the peer links.
//!
//! [`Replication::start`] builds each type from those before it, so none can call back into a later one.

mod acceptor;
mod audit;
mod changes;
mod copies;
mod events;
mod forward;
mod inventory;
mod lister;
mod local_listing;
mod mutation;
mod peer_service;
mod promise;
mod proposer;
mod quorum_reader;
mod read_repair;
mod router;
mod usage;
mod versions;

use std::io;
use std::sync::Arc;
use std::time::Duration;

use node_blobs::{Blobs, Renew};
use node_cluster::Cluster;
use node_env::{Env, Workers};
use node_storage::store::Store;
use prometheus_client::metrics::counter::Counter;
use tokio::sync::Semaphore;

use crate::audit::Audit;
use crate::copies::CopyReader;
use crate::read_repair::ReadRepair;
use crate::versions::reviser::Reviser;

pub use acceptor::{Acceptor, Tombstones};
pub use changes::{ChangeFeed, Subscription};
pub use copies::{Held, copy_of};
pub use events::EventStore;
pub use events::backlog::{Backlog, TAKEOVER_MS};
pub use events::lane::Lane;
pub use inventory::digest_of;
pub use lister::Lister;
pub use mutation::{Deleted, Mutation, NewObject, OutcomeAnswer, Write};
pub use node_blobs::{BlobRepair, Damage, DisplacedBodies, NotFetched};
pub use node_blobs::{BlobReplicator, NewChunk};
pub use node_blobs::{Coder, Lag, LocalBlobs, MissingVersions};
pub use node_cluster::{CopyPacer, CopyRates};
pub use node_cluster::{PeerReports, in_ms};
pub use peer_service::PeerService;
pub use promise::Promise;
pub use proposer::{Leadership, Proposer};
pub use quorum_reader::{Found, QuorumReader};
pub use router::Router;
pub use usage::{UPLOADS_LISTED_MAX, UsageReader, largest_uploads};
pub use versions::reviser::{locked, lost_version, no_such_version};
pub use versions::{ListedVersions, VersionStore};

/// Records and chunks under repair at a time.
const REPAIRS_MAX: usize = 64;

/// The parts that higher layers use. Dropping it stops their background tasks.
#[allow(missing_docs, reason = "each field's type says what it is")]
pub struct Replication {
    pub acceptor: Arc<Acceptor>,
    pub proposer: Arc<Proposer>,
    pub router: Arc<Router>,
    pub reader: Arc<QuorumReader>,
    pub lister: Arc<Lister>,
    pub usage: Arc<UsageReader>,
    pub versions: Arc<VersionStore>,
    pub events: Arc<EventStore>,
    pub replicator: Arc<BlobReplicator>,
    pub changes: Arc<ChangeFeed>,
    pub blobs: Arc<LocalBlobs>,
    pub blob_repair: Arc<BlobRepair>,
    pub displaced: Arc<DisplacedBodies>,
    pub coder: Arc<Coder>,
    pub pacer: Arc<CopyPacer>,
    pub reports: Arc<PeerReports>,
    pub peer_service: Arc<PeerService>,
    /// Chunks that arrived with a wrong hash.
    pub wrong_chunks: Counter,
    repairs: Arc<Semaphore>,
    _workers: Workers,
}

impl Replication {
    /// `upload_expiry`: how long an abandoned upload is kept. `changes` may be shared with the process's other nodes.
    /// Errors if the uploads folder cannot be made.
    pub fn start(
        env: &Env,
        cluster: &Arc<Cluster>,
        store: &Store,
        upload_expiry: Duration,
        rates: CopyRates,
        changes: Arc<ChangeFeed>,
    ) -> io::Result<Self> {
        let (cluster, store, audit) = (|| cluster.clone(), || store.clone(), || Audit(env.witness.clone()));
        let repairs = Arc::new(Semaphore::new(REPAIRS_MAX));
        let reports = Arc::new(PeerReports::new(cluster()));
        let pacer = Arc::new(CopyPacer::new(cluster(), reports.clone(), rates));

        let blobs = Arc::new(Blobs::open(env, &cluster(), &store(), &pacer, &repairs, upload_expiry)?);
        let backlog = Arc::new(Backlog::new(cluster().me, env.ambient.clone()));
        let acceptor = Arc::new(Acceptor {
            cluster: cluster(),
            store: store(),
            blobs: blobs.clone(),
            pacer: pacer.clone(),
            audit: audit(),
            hints: Arc::new(changes::hints::Hints::new(cluster())),
            backlog: backlog.clone(),
        });
        let proposer = Arc::new(Proposer::new(cluster(), store(), acceptor.clone(), audit()));
        let copies = Arc::new(CopyReader { cluster: cluster(), store: store() });
        let router = Arc::new(Router {
            cluster: cluster(),
            store: store(),
            reviser: Reviser::new(&blobs, backlog.clone()),
            proposer: proposer.clone(),
            copies: copies.clone(),
            audit: audit(),
        });
        let read_repair = Arc::new(ReadRepair {
            cluster: cluster(),
            store: store(),
            copies: copies.clone(),
            acceptor: acceptor.clone(),
            repairs: repairs.clone(),
        });
        let reader = Arc::new(QuorumReader {
            cluster: cluster(),
            store: store(),
            copies,
            router: router.clone(),
            read_repair,
            audit: audit(),
        });
        let lister =
            Arc::new(Lister { cluster: cluster(), store: store(), reader: reader.clone(), audit: audit() });
        let usage = Arc::new(UsageReader { cluster: cluster(), store: store(), blobs: blobs.local.clone() });
        let versions = Arc::new(VersionStore {
            cluster: cluster(),
            store: store(),
            ambient: env.ambient.clone(),
            router: router.clone(),
            reader: reader.clone(),
            lister: lister.clone(),
            hints: acceptor.hints.clone(),
        });
        let events =
            Arc::new(EventStore { cluster: cluster(), store: store(), router: router.clone(), backlog });
        let peer_service = Arc::new(PeerService {
            cluster: cluster(),
            store: store(),
            acceptor: acceptor.clone(),
            proposer: proposer.clone(),
            router: router.clone(),
            reader: reader.clone(),
            lister: lister.clone(),
            usage: usage.clone(),
            blobs: blobs.clone(),
        });

        cluster().observe(&proposer, Proposer::on_layout);
        cluster().observe(&pacer, CopyPacer::on_layout);
        let mut workers = Workers::on(&cluster().roster);
        workers.start("proposer", proposer.clone().run());
        workers
            .start("watch-polling", changes::poller::run(changes.clone(), cluster(), acceptor.hints.clone()));
        let renewer = router.clone();
        let renew: Renew = Box::new(move |name, deadline| {
            let router = renewer.clone();
            Box::pin(async move { router.renew(&name, deadline).await.is_ok() })
        });
        blobs.start(&mut workers, renew);
        Ok(Self {
            acceptor,
            proposer,
            router,
            reader,
            lister,
            usage,
            versions,
            events,
            replicator: blobs.replicator.clone(),
            changes,
            blobs: blobs.local.clone(),
            blob_repair: blobs.repair.clone(),
            displaced: blobs.displaced.clone(),
            coder: blobs.coder.clone(),
            pacer,
            reports,
            peer_service,
            wrong_chunks: blobs.wrong_chunks.clone(),
            repairs,
            _workers: workers,
        })
    }

    /// How many records and chunks are under repair.
    pub fn repairs(&self) -> usize {
        REPAIRS_MAX - self.repairs.available_permits()
    }
}
