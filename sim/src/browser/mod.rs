//! A browser on a simulated host: the npm package's own core, whose effects this performs as its TypeScript does.
//!
//! It speaks grpc-web over HTTP/1.1 to the nodes' client ports ([`web`]). What it cannot do, the TypeScript cannot
//! either.

mod call;
pub(crate) mod many;
pub(crate) mod web;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use holdfast::{Condition, Error, OpId, Outcome, Version};
use holdfast_core::error::{Code, Error as CoreError};
use holdfast_proto::v1;
use holdfast_wasm::{Core, Method};
use parking_lot::Mutex;
use prost::Message;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout};

use crate::client::BUCKET;
use crate::net::SimNet;
use crate::random::Random;
use call::Call;
use web::{Doubled, Reply, Web};

/// As in the TypeScript.
const REFRESH_TIMEOUT_MS: u64 = 3_000;
const READY_INTERVAL: Duration = Duration::from_millis(50);
/// How often the timers of a hidden page come.
const HIDDEN_TIMERS_MS: u64 = 1_000;
/// Bits of JavaScript's random numbers.
const RANDOM_BITS: u64 = 1 << 53;

/// One page's client.
pub(crate) struct Browser {
    core: Mutex<Core>,
    /// The tickets of the calls that may run.
    admitted: tokio::sync::watch::Sender<std::collections::BTreeSet<u32>>,
    web: Web,
    random: Mutex<Random>,
    ambient: Arc<dyn holdfast::Ambient>,
    timeout: Duration,
    start: Instant,
    /// A topology request has ended.
    refreshed: Notify,
    /// Whom a batch is sent to whose leader nobody knows.
    endpoint: String,
    /// Another tab is looked at: its timers come late.
    hidden: AtomicBool,
}

/// What the core says must be done.
#[derive(Deserialize)]
#[serde(tag = "do", rename_all = "lowercase")]
enum Effect {
    Send {
        attempt: usize,
        url: String,
        retry: bool,
        #[serde(rename = "timeoutMs")]
        timeout_ms: u64,
    },
    Cancel {
        attempt: usize,
    },
    Wake {
        at: u64,
    },
    Fresh {
        floor: String,
    },
    Answer {
        attempt: usize,
    },
    Failed {
        error: Fault,
    },
}

/// An error as the core writes it.
#[derive(Deserialize)]
struct Fault {
    code: String,
    message: String,
}

impl Fault {
    fn error(&self) -> CoreError {
        let code = match self.code.as_str() {
            "unavailable" => Code::Unavailable,
            "timeout" => Code::Timeout,
            "outcome-unknown" => Code::OutcomeUnknown,
            "integrity" => Code::Integrity,
            "invalid" => Code::Invalid,
            other => panic!("the browser's core ends an operation with {other}: {}", self.message),
        };
        CoreError::owned(code, self.message.clone())
    }
}

#[derive(Deserialize)]
struct RefreshDue {
    node: usize,
    url: String,
}

#[derive(Deserialize)]
struct Begun {
    call: usize,
    effects: Vec<Effect>,
}

/// Makes the request, but for the body's bytes, under an op id; whether it is a retry, whom it is for, and the
/// attempt's number.
type Encode<'a> = dyn Fn(&Core, OpId, bool, &str, u32) -> Result<Vec<u8>, String> + Send + Sync + 'a;

/// What a put writes.
pub(crate) struct PutParts<'a> {
    pub(crate) key: &'a str,
    pub(crate) body: Bytes,
    pub(crate) metadata: Vec<String>,
    pub(crate) condition: Condition,
}

/// An operation, as the TypeScript describes it.
struct Operation<'a> {
    path: &'static str,
    method: Method,
    key: &'a str,
    op: Option<OpId>,
    /// It was sent before and may have happened.
    doubtful: bool,
    /// What is uploaded behind the request's head.
    body: Bytes,
    encode: &'a Encode<'a>,
}

struct Attempt {
    request: Option<BoxFuture<'static, Option<Reply>>>,
    result: Option<Result<Bytes, CoreError>>,
}

impl Browser {
    pub(crate) fn new(
        net: SimNet,
        endpoints: Vec<String>,
        ambient: Arc<dyn holdfast::Ambient>,
        random: Random,
        timeout: Duration,
        doubled: Doubled,
    ) -> Self {
        let web = Web::new(net, random.fork("doubled"), doubled);
        let endpoint = endpoints.first().cloned().unwrap_or_default();
        let core = Core::new(endpoints).expect("the endpoints are of simulated nodes");
        let (core, random) = (Mutex::new(core), Mutex::new(random));
        let (start, refreshed) = (Instant::now(), Notify::new());
        let hidden = AtomicBool::new(false);
        Self {
            core,
            web,
            random,
            ambient,
            timeout,
            start,
            refreshed,
            endpoint,
            hidden,
            admitted: Default::default(),
        }
    }

    pub(crate) fn with_token(self, token: Option<&str>) -> Self {
        Self { web: self.web.with_token(token), ..self }
    }

    /// From now on nobody looks at the page.
    pub(crate) fn hide(&self) {
        self.hidden.store(true, Ordering::Relaxed);
    }

    /// When a timer comes that is set for this time, both in milliseconds since the page was opened.
    fn timer(&self, at: u64) -> u64 {
        if self.hidden.load(Ordering::Relaxed) { at.next_multiple_of(HIDDEN_TIMERS_MS) } else { at }
    }

    /// Writes an object. Gives its version.
    pub(crate) async fn put(self: &Arc<Self>, parts: PutParts<'_>) -> Result<Version, Error> {
        self.put_as(parts, self.fresh_op_id(""), false, self.deadline()).await
    }

    fn hash(&self, body: &[u8]) -> Vec<u8> {
        let mut core = self.core.lock();
        core.scratch()[..body.len()].copy_from_slice(body);
        core.hash(body.len()).expect("it fits")
    }

    /// The same under an op id, which may have been sent before (`doubtful`).
    async fn put_as(
        self: &Arc<Self>,
        PutParts { key, body, metadata, condition }: PutParts<'_>,
        op: OpId,
        doubtful: bool,
        deadline: u64,
    ) -> Result<Version, Error> {
        let hash = self.hash(&body);
        let condition = condition_text(condition);
        let bytes = body.len();
        let encode = move |core: &Core, op: OpId, retry: bool, url: &str, attempt: u32| {
            let (op, metadata) = (op.to_bytes(), metadata.clone());
            core.put_request(
                BUCKET,
                key,
                &op,
                &condition,
                retry,
                url,
                attempt,
                "",
                metadata,
                &hash,
                bytes,
                false,
                Vec::new(),
            )
        };
        let (path, op) = ("holdfast.v1.Objects/Put", Some(op));
        let operation = Operation { path, method: Method::Put, key, op, doubtful, body, encode: &encode };
        let message = self.run(operation, deadline).await?;
        let info = decode::<v1::PutResponse>(message).info.unwrap_or_default();
        Ok(version(&info.version).expect("the core has read it"))
    }

    /// Deletes. Whether there was something, and the tombstone's version.
    pub(crate) async fn delete(
        self: &Arc<Self>,
        key: &str,
        condition: Condition,
    ) -> Result<(bool, Option<Version>), Error> {
        let condition = condition_text(condition);
        let encode = move |core: &Core, op: OpId, retry: bool, url: &str, attempt: u32| {
            core.delete_request(BUCKET, key, &op.to_bytes(), &condition, retry, url, attempt)
        };
        let (path, op) = ("holdfast.v1.Objects/Delete", Some(self.fresh_op_id("")));
        let (method, body) = (Method::Delete, Bytes::new());
        let operation = Operation { path, method, key, op, doubtful: false, body, encode: &encode };
        let answer = decode::<v1::DeleteResponse>(self.run(operation, self.deadline()).await?);
        Ok((answer.deleted, version(&answer.version)))
    }

    /// Reads an object: version and body.
    pub(crate) async fn get(self: &Arc<Self>, key: &str) -> Result<(Version, Bytes), Error> {
        let encode = move |core: &Core, _: OpId, _: bool, _: &str, _: u32| {
            core.get_request(BUCKET, key, "", "", false)
        };
        let answer =
            decode::<v1::GetResponse>(self.read("holdfast.v1.Objects/Get", Method::Get, key, &encode).await?);
        let info = answer.info.unwrap_or_default();
        Ok((version(&info.version).expect("the core has read it"), answer.body))
    }

    /// Reads a head.
    pub(crate) async fn head(self: &Arc<Self>, key: &str) -> Result<v1::ObjectInfo, Error> {
        let encode = move |core: &Core, _: OpId, _: bool, _: &str, _: u32| core.head_request(BUCKET, key);
        let message = self.read("holdfast.v1.Objects/Head", Method::Head, key, &encode).await?;
        Ok(decode::<v1::HeadResponse>(message).info.unwrap_or_default())
    }

    /// One page of a listing, and the token of the next.
    pub(crate) async fn list(
        self: &Arc<Self>,
        prefix: &str,
        token: &str,
        page_size: u32,
    ) -> Result<(Vec<v1::ObjectInfo>, String), Error> {
        let encode = move |core: &Core, _: OpId, _: bool, _: &str, _: u32| {
            core.list_request(BUCKET, prefix, "", token, page_size)
        };
        let message = self.read("holdfast.v1.Objects/List", Method::List, "", &encode).await?;
        let page = decode::<v1::ListResponse>(message);
        Ok((page.objects, page.next_page_token))
    }

    /// Settles what became of a mutation.
    pub(crate) async fn outcome(self: &Arc<Self>, key: &str, op: OpId) -> Result<Outcome, Error> {
        let encode = move |core: &Core, _: OpId, _: bool, _: &str, _: u32| {
            core.outcome_request(BUCKET, key, &op.to_bytes())
        };
        let message = self.read("holdfast.v1.Objects/Outcome", Method::Outcome, key, &encode).await?;
        let answer = decode::<v1::OutcomeResponse>(message);
        Ok(match answer.kind() {
            v1::outcome_response::Kind::Committed => {
                Outcome::Committed(version(&answer.version).expect("what was committed has a version"))
            }
            v1::outcome_response::Kind::Fenced => Outcome::Fenced,
            _ => Outcome::Unknown,
        })
    }

    async fn read(
        self: &Arc<Self>,
        path: &'static str,
        method: Method,
        key: &str,
        encode: &Encode<'_>,
    ) -> Result<Bytes, Error> {
        let operation =
            Operation { path, method, key, op: None, doubtful: false, body: Bytes::new(), encode };
        self.run(operation, self.deadline()).await
    }

    fn now(&self) -> u64 {
        u64::try_from(self.start.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    /// Of an operation that begins now.
    fn deadline(&self) -> u64 {
        self.now() + u64::try_from(self.timeout.as_millis()).unwrap_or(u64::MAX)
    }

    /// As the core takes it: 0 for a page that gives a timeout.
    fn stall_ms(&self) -> f64 {
        if self.timeout == holdfast::ClientOptions::WHEN_STALLED {
            self.timeout.as_millis() as f64
        } else {
            0.0
        }
    }

    /// Lets the queued calls start for which the link has room.
    fn admit(&self) {
        let tickets = self.core.lock().admitted(self.now() as f64);
        if !tickets.is_empty() {
            self.admitted.send_modify(|admitted| admitted.extend(tickets));
        }
    }

    fn number(&self) -> f64 {
        self.random.lock().below(RANDOM_BITS) as f64
    }

    fn fresh_op_id(&self, floor: &str) -> OpId {
        let mut random = [0; 10];
        self.random.lock().fill(&mut random);
        let floor = if floor.is_empty() {
            Vec::new()
        } else {
            floor.parse::<OpId>().expect("the core writes op ids").to_bytes().to_vec()
        };
        let id = self.core.lock().op_id(self.ambient.unix_ms() as f64, &random, &floor, self.now() as f64);
        OpId::from_slice(&id.expect("the floor is an op id")).expect("it is one")
    }

    /// Carries an operation out: the answer's message.
    async fn run(self: &Arc<Self>, operation: Operation<'_>, deadline: u64) -> Result<Bytes, Error> {
        if operation.op.is_some() {
            self.ready(deadline).await?;
        }
        self.refresh();
        Call::new(self, operation, deadline).run().await
    }

    /// Waits until some node has named the others.
    async fn ready(self: &Arc<Self>, deadline: u64) -> Result<(), Error> {
        while !self.core.lock().knows_topology() {
            if self.now() >= deadline {
                return Err(CoreError::new(Code::Unavailable, "no node could be reached").into());
            }
            let ended = self.refreshed.notified();
            self.refresh();
            let _ = timeout(READY_INTERVAL, ended).await;
        }
        Ok(())
    }

    /// Asks for the topology if that is due. It goes on whatever becomes of the call.
    fn refresh(self: &Arc<Self>) {
        let (now, random) = (self.now() as f64, self.number());
        let due = parse::<Option<RefreshDue>>(&self.core.lock().refresh_due(now, random));
        if let Some(RefreshDue { node, url }) = due {
            let page = Arc::clone(self);
            holdfast::tasks::spawn(async move { page.ask_topology(node, &url).await });
        }
    }

    async fn ask_topology(&self, node: usize, url: &str) {
        let asked = self.web.post(url, "holdfast.v1.Cluster/Topology", &[], REFRESH_TIMEOUT_MS);
        let message = match timeout(Duration::from_millis(REFRESH_TIMEOUT_MS), asked).await {
            Ok(Some(Reply::Message(message))) => message,
            _ => Bytes::new(),
        };
        let now = self.now() as f64;
        {
            let mut core = self.core.lock();
            let length = fill(&mut core, &message).unwrap_or(0);
            // The core has noted that an answer was of no use.
            let _ = core.on_refresh(node, length, now, self.ambient.unix_ms() as f64);
        }
        self.refreshed.notify_waiters();
    }
}

impl Browser {
    /// What to tell the core of an attempt's reply, and what is kept of it.
    fn judge(&self, method: Method, reply: Option<Reply>) -> (String, Option<Result<Bytes, CoreError>>) {
        let lost = || ("lost".to_owned(), None);
        match reply {
            None => lost(),
            Some(Reply::Status(status)) => match holdfast::node_error(&status) {
                None => lost(),
                Some(error) => {
                    let text = match &error.code {
                        Code::StaleOpId(floor) => format!("stale-op-id:{floor}"),
                        code => code.name().to_owned(),
                    };
                    (text, Some(Err(error)))
                }
            },
            Some(Reply::Message(message)) => {
                let mut core = self.core.lock();
                let Some(length) = fill(&mut core, &message) else { return lost() };
                match core.read(method, length, false) {
                    Ok(json) => {
                        let unchanged = method == Method::Delete && json.contains("\"deleted\":false");
                        (if unchanged { "unchanged" } else { "ok" }.to_owned(), Some(Ok(message)))
                    }
                    Err(fault) if parse::<Fault>(&fault).code == "integrity" => ("damaged".to_owned(), None),
                    Err(_) => lost(),
                }
            }
        }
    }
}

fn fill(core: &mut Core, message: &[u8]) -> Option<usize> {
    core.scratch().get_mut(..message.len())?.copy_from_slice(message);
    Some(message.len())
}

fn parse<T: DeserializeOwned>(json: &str) -> T {
    serde_json::from_str(json).unwrap_or_else(|error| panic!("the core writes {json}: {error}"))
}

fn decode<M: Message + Default>(message: Bytes) -> M {
    M::decode(message).expect("the core has read it")
}

fn version(text: &str) -> Option<Version> {
    (!text.is_empty()).then(|| text.parse().expect("the core has read it"))
}

fn condition_text(condition: Condition) -> String {
    match condition {
        Condition::Always => String::new(),
        Condition::IfAbsent => "absent".to_owned(),
        Condition::IfPresent => "present".to_owned(),
        Condition::IfVersion(version) => version.to_text(),
    }
}
