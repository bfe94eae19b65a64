//! The client: shared state, its options, and the clients of each node's services.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use holdfast_core::client::{OpClock, Policy, Router, Slot, Ticket, Topology, check_url};
use holdfast_core::headers::{AS_MIRROR, WITH_ATTRIBUTES_HEADER};
use holdfast_core::ids::{BucketName, OpId};
use holdfast_proto::v1;
use holdfast_proto::v1::chunks_client::ChunksClient;
use holdfast_proto::v1::cluster_client::ClusterClient;
use holdfast_proto::v1::objects_client::ObjectsClient;
use http::header::{AUTHORIZATION, HeaderValue};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::oneshot;
use tokio::time::Instant;
use tower::ServiceExt as _;

use crate::ambient::{Ambient, SystemAmbient};
use crate::coalesce::Backlog;
use crate::connect::{self, Connect, NodeChannel};
use crate::error::Error;
use crate::many::{GetItem, PutItem};
use crate::mirror::WriteEpoch;
use crate::progress::{Progress, watched};
use crate::queue::Timeout;
use crate::topology::spawn_refresh;
use crate::trust::Trust;

/// Largest answer that is read: what one `GetMany` may hold, and its heads.
pub(crate) const ANSWER_BYTES_MAX: usize = 32 << 20;
/// gRPC writes a deadline in eight digits: `Duration::MAX`, for "never", has none. Nodes answer within a minute anyway.
const TIMEOUT_MAX: Duration = Duration::from_secs(24 * 3600);

/// How a [`Client`] is made. Only `endpoints` has no default.
#[derive(Clone)]
pub struct ClientOptions {
    /// Addresses of nodes, such as `http://10.0.0.1:7070`. One is enough to learn the others.
    pub endpoints: Vec<String>,
    /// The deadline of calls that have none of their own, or [`Self::WHEN_STALLED`], the default.
    pub timeout: Duration,
    /// When to hedge and retry.
    pub policy: Policy,
    /// Opens connections. TCP.
    pub connect: Arc<dyn Connect>,
    /// Wall time and randomness. The system's.
    pub ambient: Arc<dyn Ambient>,
}

impl ClientOptions {
    /// As [`Self::timeout`]: a call fails after 10 s in which it neither moves nor waits behind calls that do. Once the
    /// cluster has answered, bodies of 128 KiB or more get 5 minutes. The odd nanosecond tells it from a deadline of 10 s.
    pub const WHEN_STALLED: Duration = Duration::new(10, 1);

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
            timeout: Self::WHEN_STALLED,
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
    /// See [`Self::with_object_headers`]. Never empty.
    pub(crate) object_headers: Option<Arc<BTreeMap<String, String>>>,
    /// See [`Self::with_public_url`].
    public_url: Option<Arc<str>>,
    /// The version that its gets read. Only set within [`Self::get_version`] and [`Self::read_version`].
    pub(crate) version_id: Option<Arc<str>>,
    /// Replaces `Bearer ` in its requests. See [`Self::through`].
    through: Option<Arc<str>>,
    /// See [`Self::as_mirror`].
    is_mirror: bool,
    /// See [`Self::with_write_epoch`].
    pub(crate) write_epoch: Option<Arc<dyn WriteEpoch>>,
    /// A batch has one token, so a view through a grant has its own.
    backlogs: Arc<(Backlog<PutItem>, Backlog<GetItem>)>,
}

struct Shared {
    state: Mutex<State>,

    connect: Arc<dyn Connect>,
    ambient: Arc<dyn Ambient>,
    timeout: Duration,
    refresh_timeout_ms: u64,
    /// The `authorization` header, read for each attempt.
    authorization: Arc<Mutex<Option<HeaderValue>>>,
    /// See [`Client::use_attributes`].
    with_attributes: Arc<OnceLock<&'static str>>,
    /// The first endpoint, which signed URLs start with.
    home: String,
    /// All endpoints are https, so no token may go to an advertised http address.
    needs_tls: bool,
    /// The decisions' clock counts milliseconds from here.
    start: Instant,
}

/// What all operations share.
pub(crate) struct State {
    pub(crate) router: Router,
    pub(crate) op_clock: OpClock,
    /// Wakes the calls that wait for their turn.
    pub(crate) queued: BTreeMap<Ticket, oneshot::Sender<()>>,
    trust: Trust,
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
            state: Mutex::new(State {
                router,
                op_clock: OpClock::new(),
                queued: BTreeMap::new(),
                trust: Trust::system(),
                nodes: Vec::new(),
            }),

            authorization: Arc::default(),
            with_attributes: Arc::default(),
            home: check_url(&options.endpoints[0])?,
            needs_tls: options
                .endpoints
                .iter()
                .all(|url| check_url(url).is_ok_and(|url| url.starts_with("https://"))),
            connect: options.connect,
            ambient: options.ambient,
            timeout: options.timeout,
            refresh_timeout_ms,
            start: Instant::now(),
        };
        Ok(Self {
            shared: Arc::new(shared),
            object_headers: None,
            public_url: None,
            version_id: None,
            through: None,
            is_mirror: false,
            write_epoch: None,
            backlogs: Arc::default(),
        })
    }

    /// From now on this client and its clones send this access key, JWT or signed URL's token. Call it again before a
    /// token expires: uploads in progress go on with the new one.
    pub fn set_token(&self, token: &str) -> Result<(), Error> {
        let is_token = !token.is_empty() && token.bytes().all(|byte| byte.is_ascii_graphic());
        let value = HeaderValue::try_from(format!("Bearer {token}")).ok().filter(|_| is_token);
        let mut value =
            value.ok_or_else(|| Error::invalid("a token must be visible ASCII without spaces".to_owned()))?;
        value.set_sensitive(true);
        *self.shared.authorization.lock() = Some(value);
        Ok(())
    }

    /// From now on this client and its clones accept `https` nodes by these roots, instead of the system's.
    pub fn set_trust(&self, trust: Trust) {
        let mut state = self.state();
        state.trust = trust;
        state.nodes.clear();
    }

    /// A clone that has the rights of a [grant](Self::received_grants) besides the user's own.
    pub fn through(&self, bucket: &str, grant_id: &str) -> Result<Self, Error> {
        if grant_id.is_empty() || !grant_id.bytes().all(|byte| byte.is_ascii_hexdigit()) {
            return Err(Error::invalid(format!("{grant_id:?} is not the id of a grant")));
        }
        let through = Some(format!("Bearer hfa_{}_{grant_id}_", BucketName::new(bucket)?).into());
        Ok(Self { through, backlogs: Arc::default(), ..self.clone() })
    }

    /// A clone whose requests are a mirror's, while this client's stay as they are.
    pub(crate) fn as_mirror(&self) -> Self {
        Self { is_mirror: true, backlogs: Arc::default(), ..self.clone() }
    }

    /// A clone for one write of a mirror.
    pub(crate) fn with_write_epoch(&self, epoch: Arc<dyn WriteEpoch>) -> Self {
        Self { write_epoch: Some(epoch), backlogs: Arc::default(), ..self.clone() }
    }

    pub(crate) fn with_attributes(&self) -> &OnceLock<&'static str> {
        &self.shared.with_attributes
    }

    /// A clone whose URLs and share links name this address, such as a load balancer's, in place of the first endpoint.
    pub fn with_public_url(&self, url: &str) -> Result<Self, Error> {
        Ok(Self { public_url: Some(check_url(url)?.into()), ..self.clone() })
    }

    pub(crate) fn public_url(&self) -> &str {
        self.public_url.as_deref().unwrap_or(&self.shared.home)
    }

    /// From now on this client and its clones contact only the given endpoints, not the addresses that nodes advertise.
    pub fn use_endpoints_only(&self) {
        self.state().router.use_endpoints_only();
    }

    /// A clone whose puts store these HTTP headers with their objects: `cache-control`, `content-disposition`,
    /// `content-encoding`, `content-language` or `expires`, 3072 bytes together. Only `content-disposition` may go beyond ASCII.
    ///
    /// ```no_run
    /// # async fn example(client: holdfast::Client) -> Result<(), holdfast::Error> {
    /// let cached = client.with_object_headers([("cache-control", "max-age=3600")]);
    /// cached.put("site", "app.css", "p {}", Default::default()).await?;
    /// # Ok(()) }
    /// ```
    #[must_use]
    pub fn with_object_headers(
        &self,
        headers: impl IntoIterator<Item = (impl AsRef<str>, impl Into<String>)>,
    ) -> Self {
        let headers: BTreeMap<_, _> = headers
            .into_iter()
            .map(|(name, value)| (name.as_ref().to_ascii_lowercase(), value.into()))
            .collect();
        Self { object_headers: (!headers.is_empty()).then(|| Arc::new(headers)), ..self.clone() }
    }

    pub(crate) fn headers_to_store(&self) -> BTreeMap<String, String> {
        self.object_headers.as_deref().cloned().unwrap_or_default()
    }

    pub(crate) fn backlogs(&self) -> &(Backlog<PutItem>, Backlog<GetItem>) {
        &self.backlogs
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
        let (now_ms, clock) = (self.ms(Instant::now()), &mut self.state().op_clock);
        let unix_ms = clock.steady(unix_ms, now_ms);
        clock.op_id(unix_ms, random, floor)
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.shared.state.lock()
    }

    pub(crate) fn ambient(&self) -> &dyn Ambient {
        &*self.shared.ambient
    }

    pub(crate) fn timeout_or(&self, timeout: Option<Duration>) -> Timeout {
        let time = timeout.unwrap_or(self.shared.timeout).min(TIMEOUT_MAX);
        Timeout { time, is_stall: time == ClientOptions::WHEN_STALLED }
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
        let node = self.shared_node(slot)?;
        if self.is_mirror {
            return Ok(node.with_header(WITH_ATTRIBUTES_HEADER, HeaderValue::from_static(AS_MIRROR)));
        }
        if let Some(write) = &self.write_epoch {
            let value = HeaderValue::try_from(write.epoch().to_header()).expect("it is plain text");
            return Ok(node.with_header(WITH_ATTRIBUTES_HEADER, value));
        }
        let Some((through, own)) = self
            .through
            .as_ref()
            .and_then(|through| Some((through, self.shared.authorization.lock().clone()?)))
        else {
            return Ok(node);
        };
        let value = [through.as_bytes(), &own.as_bytes()["Bearer ".len()..]].concat();
        let mut value = HeaderValue::try_from(value).expect("both parts were checked");
        value.set_sensitive(true);
        Ok(node.with_header("authorization", value))
    }

    fn shared_node(&self, slot: Slot) -> Result<NodeClients, Error> {
        let mut state = self.state();
        let State { router, nodes, trust, .. } = &mut *state;
        let url = router.url(slot);
        if self.shared.needs_tls && !url.starts_with("https://") {
            return Err(Error::invalid(format!("a node advertises {url}, but the endpoints are https")));
        }
        if let Some(Some(node)) = nodes.get(slot.index())
            && *node.url == *url
        {
            return Ok(node.clone());
        }
        let line = self.progress(0);
        let base = url.match_indices('/').nth(2).map_or("", |(at, _)| &url[at..]);
        let (authorization, with_attributes) =
            (self.shared.authorization.clone(), self.shared.with_attributes.clone());
        let channel = connect::open(url, &self.shared.connect, trust, line.clone())?.map_request(
            move |mut request: http::Request<_>| {
                if let Some(value) = authorization.lock().clone() {
                    request.headers_mut().entry(AUTHORIZATION).or_insert(value);
                }
                if let Some(value) = with_attributes.get() {
                    let value = HeaderValue::from_static(value);
                    request.headers_mut().entry(WITH_ATTRIBUTES_HEADER).or_insert(value);
                }
                request
            },
        );
        let channel = watched(NodeChannel::new(channel), line, base.into());
        let node = NodeClients::new(url.into(), channel);

        if nodes.len() <= slot.index() {
            nodes.resize(slot.index() + 1, None);
        }
        nodes[slot.index()] = Some(node.clone());
        Ok(node)
    }
}

impl NodeClients {
    /// The same services, with a header that takes the place of the client's own.
    fn with_header(self, name: &'static str, value: HeaderValue) -> Self {
        let channel = self.channel.map_request(move |mut request: http::Request<_>| {
            request.headers_mut().insert(name, value.clone());
            request
        });
        Self::new(self.url, NodeChannel::new(channel))
    }

    fn new(url: Arc<str>, channel: NodeChannel) -> Self {
        Self {
            url,
            objects: ObjectsClient::new(channel.clone()).max_decoding_message_size(ANSWER_BYTES_MAX),
            chunks: ChunksClient::new(channel.clone()).max_decoding_message_size(ANSWER_BYTES_MAX),
            cluster: ClusterClient::new(channel.clone()).max_decoding_message_size(ANSWER_BYTES_MAX),
            channel,
        }
    }

    /// `None`: it did not answer, or nothing that can be used.
    pub(crate) async fn topology(&self, timeout: Duration) -> Option<Arc<Topology>> {
        let mut request = tonic::Request::new(v1::TopologyRequest {});
        request.set_timeout(timeout);
        let answer = self.cluster.clone().topology(request).await.ok()?.into_inner();
        Topology::try_from(answer).ok().map(Arc::new)
    }
}
