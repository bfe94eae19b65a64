//! The client: shared state, its options, and the clients of each node's services.

use std::sync::Arc;
use std::time::Duration;

use holdfast_core::client::{OpClock, Policy, Router, Slot, Topology};
use holdfast_core::ids::OpId;
use holdfast_proto::v1;
use holdfast_proto::v1::chunks_client::ChunksClient;
use holdfast_proto::v1::cluster_client::ClusterClient;
use holdfast_proto::v1::objects_client::ObjectsClient;
use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;

use crate::ambient::{Ambient, SystemAmbient};
use crate::connect::{self, Connect, NodeChannel};
use crate::drive::spawn_refresh;
use crate::error::Error;
use crate::progress::{Progress, watched};

/// Largest answer that is read: what one `GetMany` may hold, and its heads.
const ANSWER_BYTES_MAX: usize = 32 << 20;
/// What a call without a deadline of its own gets.
const TIMEOUT_DEFAULT: Duration = Duration::from_secs(10);
/// gRPC writes a deadline in eight digits: `Duration::MAX`, for "never", has none. Nodes answer within a minute anyway.
const TIMEOUT_MAX: Duration = Duration::from_secs(24 * 3600);

/// How a [`Client`] is made. Only `endpoints` has no default.
#[derive(Clone)]
pub struct ClientOptions {
    /// Addresses of nodes, such as `http://10.0.0.1:7070`. One is enough to learn the others.
    pub endpoints: Vec<String>,
    /// How long a call may take that does not say it itself. 10 s.
    pub timeout: Duration,
    /// When to hedge and retry.
    pub policy: Policy,
    /// Opens connections. TCP.
    pub connect: Arc<dyn Connect>,
    /// Wall time and randomness. The system's.
    pub ambient: Arc<dyn Ambient>,
}

impl ClientOptions {
    /// With the usual defaults.
    #[cfg(feature = "tcp")]
    pub fn new(endpoints: impl IntoIterator<Item = impl Into<String>>) -> Self {
        Self::with_connect(endpoints, Arc::new(crate::Tcp))
    }

    /// With the usual defaults, over another network.
    pub fn with_connect(
        endpoints: impl IntoIterator<Item = impl Into<String>>,
        connect: Arc<dyn Connect>,
    ) -> Self {
        Self {
            endpoints: endpoints.into_iter().map(Into::into).collect(),
            timeout: TIMEOUT_DEFAULT,
            policy: Policy::NEAR,
            connect,
            ambient: Arc::new(SystemAmbient),
        }
    }
}

/// A client of one cluster. Cheap to clone: clones share connections and what is known of the nodes. Needs a tokio
/// runtime.
#[derive(Clone)]
pub struct Client {
    shared: Arc<Shared>,
}

struct Shared {
    state: Mutex<State>,
    connect: Arc<dyn Connect>,
    ambient: Arc<dyn Ambient>,
    timeout: Duration,
    refresh_timeout_ms: u64,
    /// The decisions' clock counts milliseconds from here.
    start: Instant,
}

/// What all operations share.
pub(crate) struct State {
    pub(crate) router: Router,
    pub(crate) op_clock: OpClock,
    /// By slot.
    nodes: Vec<Option<NodeClients>>,
}

impl State {
    /// The next request to a node makes another connection; who uses the old one keeps it. It may have died without a
    /// word. HTTP/2's signs of life take seconds to notice that, and where it took no more bytes either they were seen
    /// to fail.
    pub(crate) fn forget_connection(&mut self, slot: Slot) {
        if let Some(node) = self.nodes.get_mut(slot.index()) {
            *node = None;
        }
    }
}

/// One node's services, over one connection.
#[derive(Clone)]
pub(crate) struct NodeClients {
    url: Arc<str>,
    pub(crate) objects: ObjectsClient<NodeChannel>,
    pub(crate) chunks: ChunksClient<NodeChannel>,
    pub(crate) cluster: ClusterClient<NodeChannel>,
    /// What they all go over.
    pub(crate) channel: NodeChannel,
}

impl Client {
    /// A client of the cluster that the nodes at these addresses belong to. Opens no connection yet.
    ///
    /// Errors when there is no address, or one that is none. Must be called within a tokio runtime.
    #[cfg(feature = "tcp")]
    pub fn connect(endpoints: impl IntoIterator<Item = impl Into<String>>) -> Result<Self, Error> {
        Self::new(ClientOptions::new(endpoints))
    }

    /// The same with all options.
    pub fn new(options: ClientOptions) -> Result<Self, Error> {
        let refresh_timeout_ms = options.policy.refresh_timeout_ms.into();
        let router = Router::new(options.endpoints.iter().map(String::as_str), options.policy)?;
        let shared = Shared {
            state: Mutex::new(State { router, op_clock: OpClock::new(), nodes: Vec::new() }),
            connect: options.connect,
            ambient: options.ambient,
            timeout: options.timeout,
            refresh_timeout_ms,
            start: Instant::now(),
        };
        Ok(Self { shared: Arc::new(shared) })
    }

    /// A fresh op id, for a caller that wants to note it before it mutates.
    pub fn fresh_op_id(&self) -> OpId {
        self.op_id_above(OpId::default())
    }

    /// A fresh op id, larger than `floor`, even when this clock is behind.
    pub(crate) fn op_id_above(&self, floor: OpId) -> OpId {
        let mut random = [0; 10];
        self.ambient().random(&mut random);
        let unix_ms = self.ambient().unix_ms();
        self.state().op_clock.op_id(unix_ms, random, floor)
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.shared.state.lock()
    }

    pub(crate) fn ambient(&self) -> &dyn Ambient {
        &*self.shared.ambient
    }

    pub(crate) fn timeout_or(&self, timeout: Option<Duration>) -> Duration {
        timeout.unwrap_or(self.shared.timeout).min(TIMEOUT_MAX)
    }

    /// For one attempt, which sends so many bytes.
    pub(crate) fn progress(&self, bytes: usize) -> Progress {
        Progress::new(self.shared.start, bytes)
    }

    pub(crate) fn refresh_timeout_ms(&self) -> u64 {
        self.shared.refresh_timeout_ms
    }

    pub(crate) fn ms(&self, at: Instant) -> u64 {
        u64::try_from(at.saturating_duration_since(self.shared.start).as_millis()).unwrap_or(u64::MAX)
    }

    /// Never before `ms` by [`Self::ms`], or in a year.
    pub(crate) fn instant(&self, ms: u64) -> Instant {
        let far = self.shared.start.elapsed() + Duration::from_secs(365 * 24 * 3600);
        self.shared.start + Duration::from_millis(ms).min(far)
    }

    /// Learns the topology beside the operations, when it is time.
    pub(crate) fn refresh_if_due(&self, now_ms: u64, random: u64) {
        let due = self.state().router.refresh_due(now_ms, random);
        if let Some(slot) = due {
            spawn_refresh(self, slot);
        }
    }

    /// The services of a slot's node, at its address of now.
    pub(crate) fn node(&self, slot: Slot) -> Result<NodeClients, Error> {
        let mut state = self.state();
        let State { router, nodes, .. } = &mut *state;
        let url = router.url(slot);
        if let Some(Some(node)) = nodes.get(slot.index())
            && *node.url == *url
        {
            return Ok(node.clone());
        }
        let line = self.progress(0);
        let channel = watched(connect::open(url, &self.shared.connect, line.clone())?, line);
        let node = NodeClients {
            url: url.into(),
            objects: ObjectsClient::new(channel.clone()).max_decoding_message_size(ANSWER_BYTES_MAX),
            chunks: ChunksClient::new(channel.clone()).max_decoding_message_size(ANSWER_BYTES_MAX),
            cluster: ClusterClient::new(channel.clone()).max_decoding_message_size(ANSWER_BYTES_MAX),
            channel,
        };
        if nodes.len() <= slot.index() {
            nodes.resize(slot.index() + 1, None);
        }
        nodes[slot.index()] = Some(node.clone());
        Ok(node)
    }
}

impl NodeClients {
    /// `None`: it did not answer, or nothing that can be used.
    pub(crate) async fn topology(&self, timeout: Duration) -> Option<Arc<Topology>> {
        let mut request = tonic::Request::new(v1::TopologyRequest {});
        request.set_timeout(timeout);
        let answer = self.cluster.clone().topology(request).await.ok()?.into_inner();
        Topology::try_from(answer).ok().map(Arc::new)
    }
}
