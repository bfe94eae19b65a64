//! Wires a node's cluster view, replication and maintenance workers together, and admits operations to them.

mod backend;
mod readiness;
mod released;
mod write;

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use holdfast_core::error::{Code, Error};
use holdfast_core::hash_tree::Hash;
use holdfast_core::headers::check_stored;
use holdfast_core::ids::{NodeId, ObjectName, OpId, UploadId};
use holdfast_core::listing::{Listing, Query};
use holdfast_core::record::Record;
use holdfast_core::term::Term;
use holdfast_proto::v1;
use holdfast_proto::v1::peer_reply::Body as Reply;
use holdfast_proto::v1::peer_request::Body as Ask;
use node_cluster::Cluster;
use node_cluster::peer::{Gate, Identity, PeerHandler, Siblings};
use node_cluster::registry::Registry;
use node_env::trace::Tracer;
use node_env::{Ambient, Env, Roster, Workers, tasks};
use node_maintenance::{Maintenance, MaintenanceOptions};
use node_objects::{LargeBody, Proved};
use node_replication::{ChangeFeed, CopyPacer, CopyRates, Replication, Write};
use node_storage::store::Store;
use prometheus_client::metrics::counter::Counter;
use tokio::sync::{Semaphore, SemaphorePermit, watch};
use tokio::time::Instant;

use crate::engine::readiness::Readiness;

pub use node_cluster::ClusterView;
pub use node_maintenance::Patience;
pub use node_replication::{Deleted, Mutation, NewChunk, NewObject, OutcomeAnswer};

/// Operations of clients under way on one node at most; beyond it they are refused as overload.
const OPERATIONS_MAX: usize = 8192;

/// What an engine is made of.
pub struct EngineParts {
    /// The world.
    pub env: Env,
    /// The cluster's name.
    pub cluster: String,
    /// The opened store.
    pub store: Store,
    /// The registry, started.
    pub registry: Registry,
    /// The first layout is made when so many nodes are registered.
    pub bootstrap_nodes: usize,
    /// With so many replicas.
    pub replication: u8,
    /// How long an upload is kept that nobody goes on with.
    pub upload_expiry: Duration,
    /// At most so many bytes a second come here for partitions that move and replicas that lack something.
    pub copy_rate: Option<u64>,
    /// How long a deleted key is remembered.
    pub tombstone_expiry: Duration,
    /// How often everything on the disk is read again.
    pub scrub_every: Duration,
    /// Whether what damage has taken is given up where too few others can tell what it was. Not any more once
    /// something was lost and is back or given up: that was for this damage, not for the next.
    pub accept_loss: Arc<AtomicBool>,
    /// How patient the planning of layouts is.
    pub patience: Patience,
}

/// The settings that [`EngineParts`] lacks. That struct is released, and cannot gain fields.
#[derive(Default)]
pub(crate) struct EngineOptions {
    /// The first layout waits for a zone for each replica.
    pub(crate) waits_for_zones: bool,
    /// The first layout's erasure code.
    pub(crate) code: Option<holdfast_core::coding::Code>,
    pub(crate) repair: crate::config::RepairSettings,
    /// The feed of the process's watchers.
    pub(crate) changes: Arc<ChangeFeed>,
}

/// Carries out operations, for any caller: access is decided above it. Cheap to clone; dropping the last clone stops
/// the background workers.
#[derive(Clone)]
pub struct Engine {
    cluster: Arc<Cluster>,
    replication: Arc<Replication>,
    maintenance: Arc<Maintenance>,
    readiness: Arc<Readiness>,
    ambient: Arc<dyn Ambient>,
    operations: Arc<Semaphore>,
    listed_pages: Counter,
    tombstone_expiry: Duration,
    tracer: Option<Tracer>,
    _connected: Arc<Connected>,
}

/// Closes the peer links when dropped: the callbacks of unanswered requests would keep the parts alive.
struct Connected {
    cluster: Arc<Cluster>,
    _workers: Workers,
}

impl Drop for Connected {
    fn drop(&mut self) {
        self.cluster.peers.set_addresses(&BTreeMap::new());
    }
}

impl Engine {
    /// Starts serving the cluster from an opened store. Reads the stored layout, so that a node which comes back while
    /// the registry is away serves at once. Errors when that cannot be read.
    pub fn start(parts: EngineParts) -> io::Result<Self> {
        Self::start_behind(parts, Arc::default(), None, EngineOptions::default())
    }

    /// The same, with the gate that knows this process's incarnation, and what continues peers' traces.
    pub(crate) fn start_behind(
        parts: EngineParts,
        gate: Arc<Gate>,
        tracer: Option<Tracer>,
        options: EngineOptions,
    ) -> io::Result<Self> {
        let EngineParts { env, store, .. } = parts;
        let mut life = [0; 8];
        env.ambient.random(&mut life);
        let identity =
            Identity { cluster: parts.cluster, node: store.node_id(), life: u64::from_be_bytes(life), gate };
        let votes = store.clone();
        let has_voted = Box::new(move |partition| votes.promised(partition) != Term::ZERO);
        let cluster = Cluster::open(env.clone(), identity, parts.registry, has_voted)?;
        let rates = CopyRates { copy_max: parts.copy_rate, repair_min: options.repair.rate };
        let replication = Arc::new(Replication::start(
            &env,
            &cluster,
            &store,
            parts.upload_expiry,
            rates,
            options.changes,
        )?);
        let options = MaintenanceOptions {
            waits_for_zones: options.waits_for_zones,
            direct_repair_max: options.repair.direct_max,
            bootstrap_nodes: parts.bootstrap_nodes,
            replication: parts.replication,
            code: options.code,
            tombstone_expiry: parts.tombstone_expiry,
            scrub_every: parts.scrub_every,
            accept_loss: parts.accept_loss,
            patience: parts.patience,
        };
        let maintenance = Arc::new(Maintenance::start(&env, &cluster, &store, &replication, options));
        let readiness = Readiness::new(cluster.clone(), store);
        let mut workers = Workers::on(&cluster.roster);
        workers.start("layout", cluster.clone().run());
        workers.start("clock", cluster.clone().watch_clock());
        workers.spawn(readiness.clone().run());
        Ok(Self {
            _connected: Arc::new(Connected { cluster: cluster.clone(), _workers: workers }),
            cluster,
            replication,
            maintenance,
            readiness,
            ambient: env.ambient,
            listed_pages: Counter::default(),
            tombstone_expiry: parts.tombstone_expiry,
            tracer,
            operations: Arc::new(Semaphore::new(OPERATIONS_MAX)),
        })
    }

    /// What it tells peers of itself.
    pub fn identity(&self) -> Identity {
        self.cluster.peers.identity.clone()
    }

    /// This node.
    pub fn node_id(&self) -> NodeId {
        self.cluster.me
    }

    /// Writes an object. Retrying with the same op id never applies twice. Answers the head of what was written.
    pub async fn put(
        &self,
        name: ObjectName,
        mutation: Mutation,
        object: NewObject,
        deadline: Instant,
    ) -> Result<Record, Error> {
        let changed = self.write(&name, Write::put(mutation, &object), deadline).await?;
        Ok(object.to_written(&changed, self.ambient.unix_ms()))
    }

    /// Errors unless every node would keep these headers.
    pub fn check_headers(&self, headers: &BTreeMap<String, String>) -> Result<(), Error> {
        // The level rises at a slightly different time on each node, so another attempt may succeed elsewhere.
        check_stored(headers, self.cluster.peers.identity.gate.level())
            .map_err(|invalid| Error::owned(Code::Unavailable, invalid.to_string()))
    }

    /// Deletes.
    pub async fn delete(
        &self,
        name: ObjectName,
        mutation: Mutation,
        deadline: Instant,
    ) -> Result<Deleted, Error> {
        Deleted::of(self.write(&name, Write::delete(mutation), deadline).await)
    }

    /// The whole object, linearizable. `NotFound` when there is none.
    pub async fn get(&self, name: ObjectName, deadline: Instant) -> Result<Record, Error> {
        let _admitted = self.admit()?;
        let _timed = self.timed();
        self.replication.reader.read(&name, false, 0, deadline).await
    }

    /// As `get`, without the body.
    pub async fn head(&self, name: ObjectName, deadline: Instant) -> Result<Record, Error> {
        let _admitted = self.admit()?;
        let _timed = self.timed();
        self.replication.reader.read(&name, true, 0, deadline).await
    }

    /// One page of a listing.
    pub async fn list(&self, query: Query, deadline: Instant) -> Result<Listing, Error> {
        let _admitted = self.admit()?;
        self.listed_pages.inc();
        self.replication.lister.list(query, deadline).await
    }

    /// Settles what became of `op`.
    pub async fn outcome(
        &self,
        name: ObjectName,
        op: OpId,
        deadline: Instant,
    ) -> Result<OutcomeAnswer, Error> {
        let _admitted = self.admit()?;
        self.replication.router.outcome(&name, op, deadline).await
    }

    /// Takes in one chunk of an upload: a majority of the key's replicas has it then, not yet durably. Its hash.
    pub async fn write_chunk(
        &self,
        name: ObjectName,
        upload: UploadId,
        chunk: NewChunk,
        deadline: Instant,
    ) -> Result<Hash, Error> {
        let _admitted = self.admit()?;
        self.replication.replicator.write_chunk(name, upload, chunk, deadline).await
    }

    /// The chunks of an upload that a majority has.
    pub async fn uploaded(
        &self,
        name: ObjectName,
        upload: UploadId,
        deadline: Instant,
    ) -> Result<Vec<Range<u64>>, Error> {
        let _admitted = self.admit()?;
        self.replication.replicator.uploaded(name, upload, deadline).await
    }

    /// Gives an upload's space back, unless it has become an object.
    pub async fn abort(&self, name: ObjectName, upload: UploadId, deadline: Instant) -> Result<(), Error> {
        let _admitted = self.admit()?;
        self.replication.replicator.abort(name, upload, deadline).await
    }

    /// One chunk of a large object, verified, from whichever replica has it.
    pub async fn read_chunk(&self, body: &LargeBody, index: u64, deadline: Instant) -> Result<Proved, Error> {
        let _admitted = self.admit()?;
        self.replication.replicator.read_chunk(body, index, deadline).await
    }

    /// Counts the chunks that arrived with a wrong hash, from clients and from other nodes.
    pub fn wrong_chunks(&self) -> Counter {
        self.replication.wrong_chunks.clone()
    }

    /// Counts the pages of listings, for clients and for the node's own work.
    pub fn listed_pages(&self) -> Counter {
        self.listed_pages.clone()
    }

    /// The replicas of a name's partition, preferred leader first.
    pub fn replicas(&self, name: &ObjectName) -> Vec<NodeId> {
        self.cluster
            .view()
            .map_or_else(Vec::new, |view| view.layout.partition(name.partition()).replicas.clone())
    }

    /// What `Cluster.ChangeLayout` answers. Errors: unknown nodes, a change that cannot be, a plan for an older layout;
    /// and when the registry is away.
    pub async fn change_layout(
        &self,
        change: v1::ChangeLayoutRequest,
    ) -> Result<v1::ChangeLayoutResponse, Error> {
        self.maintenance.editor.change_layout(&change).await
    }

    /// See [`node_maintenance::Status::topology`].
    pub fn topology(&self) -> Option<v1::TopologyResponse> {
        self.maintenance.status.topology()
    }

    /// See [`node_maintenance::Status::status`].
    pub async fn status(&self, with_places: bool) -> v1::StatusResponse {
        let status = self.maintenance.status.status(with_places).await;
        let operations = (OPERATIONS_MAX - self.operations.available_permits()) as u32;
        let workers = crate::worker_status::to_wire(self.roster());
        v1::StatusResponse { workers, operations, repairs: self.replication.repairs() as u32, ..status }
    }

    /// See [`node_maintenance::Status::scrub`].
    pub async fn scrub(&self, request: u64) -> Result<v1::ScrubResponse, Error> {
        self.maintenance.status.scrub(request).await
    }

    /// Whether this node can serve: it has a layout and its store works.
    pub fn ready(&self) -> Result<(), Error> {
        self.readiness.check()
    }

    /// Whether [`Self::ready`] is without error, now and whenever that changes.
    pub fn readiness(&self) -> watch::Receiver<bool> {
        self.readiness.subscribe()
    }

    /// Returns if the registry turns out to hold another cluster than the data folder, soon after the start.
    pub async fn until_astray(&self) {
        self.cluster.until_astray().await;
    }

    /// Stops leading: requests go to other nodes from now on, and peers are told to ask others first.
    pub fn leave(&self) {
        self.cluster.peers.leave();
        self.readiness.update();
        self.replication.proposer.step_down();
    }

    pub(crate) fn describe_with(&self, describe: Box<dyn Fn() -> v1::NodeDetails + Send + Sync>) {
        assert!(self.cluster.describe.set(describe).is_ok(), "a node is described once");
    }

    /// Makes this node one of a process's several, while the returned future runs.
    pub(crate) fn join(&self, siblings: &Arc<Siblings>) -> impl Future<Output = ()> + use<> {
        self.cluster.peers.join(siblings, Arc::new(self.clone()))
    }

    pub(crate) fn view(&self) -> Option<Arc<ClusterView>> {
        self.cluster.view()
    }

    pub(crate) fn roster(&self) -> &Roster {
        &self.cluster.roster
    }

    fn timed(&self) -> Timed<'_> {
        Timed(&self.replication.pacer, Instant::now())
    }

    fn admit(&self) -> Result<SemaphorePermit<'_>, Error> {
        self.operations.try_acquire().map_err(|_| {
            Error::new(Code::Overloaded, "too many operations are in flight on this node: retry later")
        })
    }
}

impl PeerHandler for Engine {
    fn handle(&self, request: Ask, reply: Box<dyn FnOnce(Reply) + Send>) {
        match request {
            Ask::Census(asked) => reply(Reply::Census(self.maintenance.on_census(&asked))),
            Ask::Report(asked) => reply(Reply::Report(self.maintenance.on_report(asked))),
            Ask::Relay(relay) if let Some(siblings) = self.cluster.peers.siblings().cloned() => {
                tasks::spawn(async move { reply(Reply::Relay(siblings.answer(relay).await)) });
            }
            request => self.replication.peer_service.handle(request, reply),
        }
    }

    fn unix_ms(&self) -> u64 {
        self.cluster.own_clock.read().unwrap_or(0)
    }

    fn machine(&self) -> u64 {
        self.cluster.peers.machine_of(self.cluster.me).unwrap_or(0)
    }

    fn tracer(&self) -> Option<&Tracer> {
        self.tracer.as_ref()
    }

    fn on_leaving(&self, peer: NodeId, life: u64) {
        if let Some(link) = self.cluster.peers.links.get(peer) {
            tracing::info!(%peer, "a peer is stopping");
            link.on_leaving(life);
        }
    }
}

/// Measures a client's operation until it is dropped: background copying yields when these become slow.
struct Timed<'a>(&'a CopyPacer, Instant);

impl Drop for Timed<'_> {
    fn drop(&mut self) {
        self.0.on_operation(self.1);
    }
}
