//! The engine: a client's operations carried out on the cluster, whichever node they arrive at.
//!
//! * `api`: what the services call.
//! * `lead`: drives the partitions' leaders ([`holdfast_core::register::Leader`]): performs their effects.
//! * `write`: finds the leader of a key, here or on a peer, and takes over when there is none.
//! * `forward`: operations passed on between nodes, as messages.
//! * `read`: quorum reads, which any replica coordinates. `read_repair`: for replicas that they find to lag behind.
//! * `list`: listings, merged from several nodes.
//! * `chunks`, `uploads`: the bytes of large objects, as any node is asked for them, and as a replica keeps them.
//! * `peers`: what other nodes ask.
//! * `view`: the cluster as this node knows it, also when the registry is away.
//! * `layouts`: layouts as nodes hear of them: from the registry, and from one another.
//! * `controller`, `presence`: plan layouts, where this node is the one to do it. `operator`: what people want of them.
//! * `catch_up`, `left_behind`: copy partitions that move here, and give up those that have moved away.
//! * `census`, `ranges`: compare what replicas hold. `fetch`: gets what this one lacks.
//! * `scrub`: reads again what this one holds, from time to time and when it is asked to.
//! * `copying`: has what is copied give way to clients. `reports`: what nodes tell of themselves.
//! * `witnessed`: what a witness is told of it.
//! * `duties`: what a node does by itself: first layout, taking its share of leaderships, ticks.

mod api;
mod catch_up;
mod census;
mod chunks;
mod controller;
mod copying;
mod duties;
mod fetch;
mod forward;
mod kept_view;
mod layouts;
mod lead;
mod left_behind;
mod list;
mod members;
mod operator;
mod peers;
mod presence;
mod progress;
mod purge;
mod ranges;
mod read;
mod read_repair;
mod refill;
mod reports;
mod scrub;
mod status;
mod uploads;
mod view;
mod witnessed;
mod write;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize};
use std::time::Duration;

use holdfast_core::ids::{NodeId, ObjectName, Partition};
use holdfast_core::term::{ConfigVersion, Term};
use parking_lot::{Mutex, RwLock};
use tokio::sync::{Notify, Semaphore, SetOnce, watch};
use tokio::task::JoinHandle;
use tokio::time::Instant;

pub use api::{Deleted, Mutation, NewObject, OutcomeAnswer};
pub use chunks::NewChunk;
pub use controller::Patience;
use kept_view::KeptView;
pub use view::ClusterView;

use crate::env::Env;
use crate::peer::{Identity, Links};
use crate::pulse::Pulse;
use crate::registry::Registry;
use crate::store::{ReplicaAnswer, ReplicaOp, Store, StoreError};
use lead::PartitionCell;
use progress::Progress;
use uploads::Bodies;

/// Operations of clients under way on one node at most; beyond it they are refused as overload.
const OPERATIONS_MAX: usize = 8192;
/// Lagging copies being repaired at the same time.
const REPAIRS_MAX: usize = 64;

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

/// Carries out operations. Cheap to clone.
#[derive(Clone)]
pub struct Engine {
    inner: Arc<Inner>,
}

pub(super) struct Inner {
    me: NodeId,
    identity: Identity,
    env: Env,
    cluster: String,
    store: Store,
    registry: Registry,
    bootstrap_nodes: usize,
    replication: u8,
    accept_loss: Arc<AtomicBool>,
    links: Links,
    /// For chunks, which nothing else shall wait behind.
    byte_links: Links,
    bodies: Bodies,
    /// `None` until there is a layout.
    view: RwLock<Option<Arc<ClusterView>>>,
    /// The same on the disk.
    kept: KeptView,
    /// Held by whoever puts another layout in force, from the look at the one before to the end.
    changing: tokio::sync::Mutex<()>,
    /// When layouts were exchanged with a peer last.
    exchanged: Mutex<BTreeMap<NodeId, Instant>>,
    partitions: Vec<PartitionCell>,
    /// Ticks while a peer owes an answer or a leader waits for one.
    unanswered: Arc<Pulse>,
    /// The partitions whose leaders wait, each once.
    waiting: Mutex<Vec<Partition>>,
    /// Leaderships may be due: there is another layout, a leadership was lost, or a peer answers (again).
    leaderships: Arc<Notify>,
    /// There is another layout: the registry may lack it.
    in_force: Arc<Notify>,
    /// There is another layout: partitions may move here.
    moving: Arc<Notify>,
    /// How far they have come.
    progress: Mutex<Progress>,
    /// The configs in which this node holds everything of partitions that move here.
    caught_up: Mutex<BTreeMap<Partition, ConfigVersion>>,
    /// Who holds everything.
    census: Mutex<census::Census>,
    /// Replicas are to be compared soon: a peer answers (again), or there is another layout.
    comparing: Arc<Notify>,
    /// What [`Engine::ready`] answers, without the reason.
    readiness: watch::Sender<bool>,
    tokens: AtomicU64,
    operations: Semaphore,
    repairs: Arc<Semaphore>,
    /// Of what is copied here from other replicas.
    copying: copying::Copying,
    /// See [`Patience::wave`].
    wave: u16,
    /// How long clients wait here.
    latencies: Mutex<copying::Latencies>,
    /// What the nodes have told of themselves.
    reports: Mutex<reports::Reports>,
    scrub: scrub::Scrub,
    /// Spreads reads over the replicas.
    turn: AtomicUsize,
    leaving: AtomicBool,
    /// The registry holds another cluster.
    is_astray: SetOnce<()>,
    /// When the own disk did not take a promise, last: it had no room, or hung.
    unable_at: Mutex<Option<Instant>>,
    started: Instant,
    tasks: Mutex<Vec<JoinHandle<()>>>,
}

impl Drop for Inner {
    fn drop(&mut self) {
        for task in self.tasks.lock().drain(..) {
            task.abort();
        }
    }
}

impl Inner {
    /// The cluster as known now.
    fn view(&self) -> Option<Arc<ClusterView>> {
        self.view.read().clone()
    }

    /// What the own replica holds of a key, in a term: at once where that term is promised already (durably, so that
    /// nothing of an older term can be accepted any more), by the store's writer where it must be promised first.
    fn learn(
        self: &Arc<Self>,
        name: ObjectName,
        term: Term,
        with_body: bool,
        on_done: impl FnOnce(Result<ReplicaAnswer, StoreError>) + Send + 'static,
    ) {
        if !self.has_promised(&name, term) {
            return self.submit(ReplicaOp::Learn { name, term, with_body }, on_done);
        }
        let inner = self.clone();
        self.store.read_then(name.clone(), with_body, move |holds| {
            // Still: what was read is of no later term. What is lost, the store may be able to say so.
            if !inner.has_promised(&name, term) || matches!(holds, Err(StoreError::Lost)) {
                return inner.submit(ReplicaOp::Learn { name, term, with_body }, on_done);
            }
            if holds.is_ok() {
                inner.tell_stood_by(&name, term);
            }
            on_done(holds.map(|holds| {
                ReplicaAnswer::Learned(holds.map(|(ballot, record)| (ballot, Arc::new(record))))
            }));
        });
    }

    /// Whether the own replica stands by this term: durably, and by no later one.
    fn has_promised(&self, name: &ObjectName, term: Term) -> bool {
        self.store.promised(name.partition()) == term
    }

    /// One operation for the own replica. A full queue answers as overloaded: whoever needs it asks again.
    fn submit(
        &self,
        op: ReplicaOp,
        on_done: impl FnOnce(Result<ReplicaAnswer, StoreError>) + Send + 'static,
    ) {
        self.store.try_submit(vec![op], move |mut answers| {
            on_done(answers.pop().unwrap_or(Err(StoreError::Closed)));
        });
    }
}
