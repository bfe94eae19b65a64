//! What the services call. Names and limits are checked before; here begin routing and the register protocol.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join;
use holdfast_core::condition::Condition;
use holdfast_core::error::{Code, Error};
use holdfast_core::headers::check_headers;
use holdfast_core::ids::{NodeId, ObjectName, OpId, Partition, UploadId};
use holdfast_core::listing::{Listing, Query};
use holdfast_core::record::Record;
use holdfast_core::sometimes;
use holdfast_core::term::Version;
use holdfast_proto::v1;
use parking_lot::{Mutex, RwLock};
use tokio::sync::{Notify, Semaphore, SemaphorePermit, SetOnce, watch};
use tokio::time::Instant;

use super::copying::Copying;
use super::kept_view::KeptView;
use super::lead::PartitionCell;
use super::scrub::Scrub;
use super::uploads::Bodies;
use super::write::{Done, Operation, no_layout};
use super::{Engine, EngineParts, Inner, OPERATIONS_MAX, REPAIRS_MAX};
use crate::peer::link::PROBE_EVERY;
use crate::peer::{Gate, Identity, LinkSignals, Links, Opened};
use crate::pulse::Pulse;
use crate::uploads::{LargeBody, Uploads};

/// However often the status is asked for, peers are asked for their reports once in this time.
const REPORTS_FRESH_FOR: Duration = Duration::from_millis(500);

/// An object to be put, as it came from the client.
#[derive(Clone, Debug)]
pub struct NewObject {
    /// Checked media type, not empty.
    pub content_type: String,
    /// Checked.
    pub metadata: BTreeMap<String, String>,
    /// Stored HTTP headers, checked.
    pub headers: BTreeMap<String, String>,
    /// At most `BODY_BYTES_MAX`; empty where an upload has brought it.
    pub body: Bytes,
    /// The upload that has brought a larger body, and its size.
    pub upload: Option<(UploadId, u64)>,
    /// BLAKE3 of the body: of `body` computed (and compared with the client's, if that sent one) by the service, of an
    /// upload as the client says, and compared by each replica.
    pub hash: [u8; 32],
}

/// What became of an operation.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum OutcomeAnswer {
    /// It took effect and wrote this version.
    Committed(Version),
    /// It never took effect and never will.
    Fenced,
    /// Forgotten.
    Unknown,
}

impl OutcomeAnswer {
    /// Of an operation of which a later attempt met this refusal, before it could fence those before it: the version
    /// that it wrote. Else the refusal, which is certain then, unless the key has forgotten.
    pub(crate) fn or(self, refusal: Error) -> Result<Version, Error> {
        match self {
            Self::Committed(version) => Ok(version),
            Self::Fenced => Err(refusal),
            Self::Unknown => {
                let why = refusal.message;
                let message =
                    format!("{why}; an earlier attempt may have taken effect: the key has forgotten");
                Err(Error::owned(Code::OutcomeUnknown, message))
            }
        }
    }
}

/// What a delete did.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Deleted {
    /// Whether there was something to delete.
    pub found: bool,
    /// The tombstone: the one that it wrote, or the one that was there (`None`: there is none).
    pub version: Option<Version>,
}

impl Deleted {
    pub(crate) fn to_wire(self) -> v1::DeleteResponse {
        let version = self.version.map(|version| version.to_text()).unwrap_or_default();
        v1::DeleteResponse { deleted: self.found, version }
    }
}

/// A mutation's identity and condition.
#[derive(Clone, Copy, Debug)]
pub struct Mutation {
    /// The same for every try.
    pub op: OpId,
    /// What must hold.
    pub condition: Condition,
    /// An earlier try may still be on its way: a refusal fences it.
    pub retry: bool,
}

impl Engine {
    /// Starts serving the cluster from an opened store. Reads the stored layout, so that a node which comes back while
    /// the registry is away serves at once. Errors when that cannot be read.
    pub fn start(parts: EngineParts) -> io::Result<Self> {
        Self::start_behind(parts, Arc::default())
    }

    /// The same, with the gate that knows this process's incarnation.
    pub(crate) fn start_behind(parts: EngineParts, gate: Arc<Gate>) -> io::Result<Self> {
        let EngineParts {
            env,
            cluster,
            store,
            registry,
            bootstrap_nodes,
            replication,
            upload_expiry,
            copy_rate,
            tombstone_expiry,
            scrub_every,
            accept_loss,
            patience,
        } = parts;
        let bodies = Bodies::new(Uploads::open(&env)?, upload_expiry);
        let me = store.node_id();
        let kept = KeptView::default();
        let stored = kept.load(&*env.disk)?;
        let unanswered = Arc::new(Pulse::new(PROBE_EVERY));
        let leaderships = Arc::new(Notify::new());
        let signals = LinkSignals { unanswered: unanswered.clone(), recovered: leaderships.clone() };
        let mut life = [0; 8];
        env.ambient.random(&mut life);
        let identity = Identity { cluster: cluster.clone(), node: me, life: u64::from_be_bytes(life), gate };
        let links = Links::new(env.clone(), identity.clone(), signals.clone(), Opened::AtOnce);
        let byte_links = Links::new(env.clone(), identity.clone(), signals, Opened::WhenNeeded);
        let inner = Arc::new(Inner {
            me,
            identity,
            env,
            cluster,
            store,
            registry,
            bootstrap_nodes,
            replication,
            accept_loss,
            links,
            byte_links,
            bodies,
            view: RwLock::new(None),
            kept,
            changing: tokio::sync::Mutex::default(),
            exchanged: Mutex::default(),
            partitions: Partition::all().map(|_| PartitionCell::new()).collect(),
            unanswered,
            waiting: Mutex::default(),
            leaderships,
            in_force: Arc::default(),
            moving: Arc::default(),
            progress: Mutex::default(),
            caught_up: Mutex::default(),
            census: Mutex::default(),
            comparing: Arc::default(),
            readiness: watch::Sender::new(false),
            tokens: AtomicU64::new(1),
            operations: Semaphore::new(OPERATIONS_MAX),
            repairs: Arc::new(Semaphore::new(REPAIRS_MAX)),
            copying: Copying::new(copy_rate),
            wave: patience.wave,
            latencies: Mutex::default(),
            reports: Mutex::default(),
            scrub: Scrub::new(scrub_every),
            turn: AtomicUsize::new(0),
            leaving: AtomicBool::new(false),
            is_astray: SetOnce::new(),
            unable_at: Mutex::new(None),
            started: Instant::now(),
            tasks: Mutex::new(Vec::new()),
        });
        if let Some(view) = stored {
            tracing::info!(
                layout = view.layout.version,
                "serving with the stored layout until the registry answers"
            );
            inner.set_view(view);
        }
        inner.start_duties(tombstone_expiry, patience);
        Ok(Self { inner })
    }

    /// What it tells peers of itself.
    pub fn identity(&self) -> Identity {
        self.inner.identity.clone()
    }

    /// This node.
    pub fn node_id(&self) -> NodeId {
        self.inner.me
    }

    /// Writes an object. Retrying with the same op id never applies twice. Answers the head of what was written.
    pub async fn put(
        &self,
        name: ObjectName,
        mutation: Mutation,
        object: NewObject,
        deadline: Instant,
    ) -> Result<Record, Error> {
        let _admitted = self.admit()?;
        let Mutation { op, condition, retry } = mutation;
        self.check_headers(&object.headers)?;
        if let Some((upload, size)) = object.upload {
            let body = LargeBody { name: name.clone(), upload, size, hash: object.hash };
            if let Err(refusal) = self.inner.seal_everywhere(&body, deadline).await {
                if !retry || refusal.code.is_transient() {
                    return Err(refusal);
                }
                // Bytes that are gone, or have no room now, may have been an object's: then an earlier attempt took
                // effect.
                let version = self.outcome(name, op, deadline).await?.or(refusal)?;
                sometimes!("a large object was replaced before the retry of its put");
                return Ok(object.to_head(version, self.inner.env.ambient.unix_ms()));
            }
        }
        let operation = Operation::Put { op, condition, retry, object };
        let _timed = Timed::begin(&self.inner);
        match self.inner.route(&name, &operation, 0, deadline).await? {
            Done::Record(record) => Ok(record),
            _ => Err(unexpected()),
        }
    }

    /// Errors unless every node would keep these headers.
    pub fn check_headers(&self, headers: &BTreeMap<String, String>) -> Result<(), Error> {
        // The level rises at a slightly different time on each node, so another attempt may succeed elsewhere.
        check_headers(headers, self.inner.identity.gate.level())
            .map_err(|invalid| Error::owned(Code::Unavailable, invalid.to_string()))
    }

    /// Deletes.
    pub async fn delete(
        &self,
        name: ObjectName,
        mutation: Mutation,
        deadline: Instant,
    ) -> Result<Deleted, Error> {
        let _admitted = self.admit()?;
        let Mutation { op, condition, retry } = mutation;
        let operation = Operation::Delete { op, condition, retry };
        let _timed = Timed::begin(&self.inner);
        match self.inner.route(&name, &operation, 0, deadline).await? {
            Done::Deleted(deleted) => Ok(deleted),
            _ => Err(unexpected()),
        }
    }

    /// The whole object, linearizable. `NotFound` when there is none.
    pub async fn get(&self, name: ObjectName, deadline: Instant) -> Result<Record, Error> {
        let _admitted = self.admit()?;
        let _timed = Timed::begin(&self.inner);
        self.inner.read(&name, false, 0, deadline).await
    }

    /// As `get`, without the body.
    pub async fn head(&self, name: ObjectName, deadline: Instant) -> Result<Record, Error> {
        let _admitted = self.admit()?;
        let _timed = Timed::begin(&self.inner);
        self.inner.read(&name, true, 0, deadline).await
    }

    /// One page of a listing.
    pub async fn list(&self, query: Query, deadline: Instant) -> Result<Listing, Error> {
        let _admitted = self.admit()?;
        self.inner.list(query, deadline).await
    }

    /// Settles what became of `op`.
    pub async fn outcome(
        &self,
        name: ObjectName,
        op: OpId,
        deadline: Instant,
    ) -> Result<OutcomeAnswer, Error> {
        let _admitted = self.admit()?;
        match self.inner.route(&name, &Operation::Outcome { op }, 0, deadline).await? {
            Done::Outcome(outcome) => Ok(outcome),
            _ => Err(unexpected()),
        }
    }

    /// The replicas of a name's partition, preferred leader first.
    pub fn replicas(&self, name: &ObjectName) -> Vec<NodeId> {
        self.inner
            .view()
            .map_or_else(Vec::new, |view| view.layout.partition(name.partition()).replicas.clone())
    }

    /// What `Cluster.Topology` answers; `None` until there is a layout. Does not wait for peers that were not heard of
    /// late: they are asked, so that the next answer is up to date.
    pub fn topology(&self) -> Option<v1::TopologyResponse> {
        drop(self.inner.ask_silent());
        self.inner.topology_now()
    }

    /// What `Cluster.Status` answers. Peers that were not heard of late are asked first, which takes some 200 ms when
    /// one of them hangs.
    pub async fn status(&self, with_places: bool) -> v1::StatusResponse {
        join(self.inner.ask_silent(), self.inner.refresh_reports(REPORTS_FRESH_FOR, v1::Report::default()))
            .await;
        self.inner.status_now(with_places)
    }

    /// What `Cluster.Scrub` answers. Errors: a request without an id; and until there is a layout.
    pub async fn scrub(&self, request: u64) -> Result<v1::ScrubResponse, Error> {
        if request == 0 {
            return Err(Error::new(Code::Invalid, "a scrub needs an id: draw one at random, and keep it"));
        }
        let ((), told) = join(self.inner.ask_silent(), self.inner.ask_scrubs(request)).await;
        self.inner.scrub_now(&told).ok_or_else(no_layout)
    }

    /// What `Cluster.ChangeLayout` answers. Errors: unknown nodes, a change that cannot be, a plan for an older layout;
    /// and when the registry is away.
    pub async fn change_layout(
        &self,
        change: v1::ChangeLayoutRequest,
    ) -> Result<v1::ChangeLayoutResponse, Error> {
        self.inner.change_layout(&change).await
    }

    /// Whether this node can serve: it has a layout and its store works.
    pub fn ready(&self) -> Result<(), Error> {
        self.inner.ready()
    }

    /// Whether [`Self::ready`] is without error, now and whenever that changes.
    pub fn readiness(&self) -> watch::Receiver<bool> {
        self.inner.readiness.subscribe()
    }

    /// Returns if the registry turns out to hold another cluster than the data folder, soon after the start.
    pub async fn until_astray(&self) {
        self.inner.is_astray.wait().await;
    }

    /// Stops leading: requests go to other nodes from now on, and peers are refused what only a leader may do. They are
    /// told, so that they ask others first.
    pub fn leave(&self) {
        self.inner.leaving.store(true, Ordering::Relaxed);
        self.inner.note_readiness();
        self.inner.links.tell_leaving();
        self.inner.step_down();
    }

    pub(super) fn admit(&self) -> Result<SemaphorePermit<'_>, Error> {
        self.inner.operations.try_acquire().map_err(|_| {
            Error::new(Code::Overloaded, "too many operations are under way on this node: wait and try again")
        })
    }
}

impl Inner {
    fn ready(&self) -> Result<(), Error> {
        if let Some(failure) = self.store.failed() {
            return Err(Error::owned(Code::Unavailable, format!("the store has failed: {failure}")));
        }
        if self.leaving.load(Ordering::Relaxed) {
            return Err(Error::new(Code::Unavailable, "this node is stopping"));
        }
        self.view().map(|_| ()).ok_or_else(no_layout)
    }

    /// To be called whenever [`Self::ready`] may have changed.
    pub(super) fn note_readiness(&self) {
        self.readiness.send_if_modified(|told| {
            // Under the channel's lock: of two callers the later one tells what holds then.
            let ready = self.ready().is_ok();
            std::mem::replace(told, ready) != ready
        });
    }
}

fn unexpected() -> Error {
    Error::new(Code::Internal, "the leader answered something else than was asked")
}

/// A client's operation on one key, from here until it is dropped: copying gives way where these become slow.
struct Timed<'a> {
    inner: &'a Inner,
    began: Instant,
}

impl<'a> Timed<'a> {
    fn begin(inner: &'a Inner) -> Self {
        Self { inner, began: Instant::now() }
    }
}

impl Drop for Timed<'_> {
    fn drop(&mut self) {
        self.inner.latencies.lock().on_operation(self.began);
    }
}
