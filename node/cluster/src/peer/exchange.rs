//! The answering end of a peer's stream: one task, replies gathered into frames.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use holdfast_core::error::{Code, Error};
use holdfast_core::ids::NodeId;
use holdfast_core::sometimes;
use holdfast_proto::v1::peer_reply::Body as Reply;
use holdfast_proto::v1::peer_request::Body as Request;
use holdfast_proto::v1::{self, PeerReply, PeerRequest, PeerRequests};
use node_env::buggify::{self, Mishap};
use node_env::tasks;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::Identity;
use super::dial::HANDSHAKE_TIMEOUT_MAX;
use super::frames::Frames;
use super::gate::{Pass, REFUSED};
use super::link::{IDLE_PROBE_EVERY, OUTSTANDING_MAX};
use super::outbox::{Outbox, outbox};
use node_env::BoxIo;
use node_env::trace::{SpanId, SpanKind, Tracer};
use node_env::trail::Trail;

/// A peer asks for a sign of life more often: one that is silent for so long has gone without a word.
const SILENT_MAX: Duration = Duration::from_secs(30);
// An asker looks at its links this often when nothing happens, and so may find one a moment too young.
const _: () = assert!(SILENT_MAX.as_millis() > 2 * IDLE_PROBE_EVERY.as_millis());
/// Requests of one stream under way at most. Twice what an asker has outstanding: it forgets what it gave up.
const UNDER_WAY_MAX: usize = 2 * OUTSTANDING_MAX;

/// Carries out what peers ask.
pub trait PeerHandler: Send + Sync + 'static {
    /// One request. `reply` is called exactly once, possibly before this returns.
    fn handle(&self, request: Request, reply: Box<dyn FnOnce(Reply) + Send>);

    /// A peer said that it is stopping, in this life of it; 0: it does not say.
    fn on_leaving(&self, peer: NodeId, life: u64);

    /// This node's wall clock, which its peers compare with theirs. 0: it does not tell.
    fn unix_ms(&self) -> u64 {
        0
    }

    /// See [`super::PeerLink::machine`]. A handler with a number answers relays.
    fn machine(&self) -> u64 {
        0
    }

    /// Continues the traces that requests are part of.
    fn tracer(&self) -> Option<&Tracer> {
        None
    }
}

/// One peer's stream.
pub(super) struct Exchange {
    me: Identity,
    handler: Arc<dyn PeerHandler>,
    under_way: Arc<UnderWay>,
}

/// How many requests of the stream are not answered yet.
#[derive(Default)]
struct UnderWay {
    count: AtomicUsize,
    none: Notify,
}

/// One of them. It ends when this is dropped: also when nobody answers, because that panicked. Then the asker is told:
/// it would wait for ever.
struct Asked {
    id: u64,
    outbox: Outbox<PeerReply>,
    under_way: Arc<UnderWay>,
    answered: bool,
}

impl Asked {
    fn answer(mut self, body: Reply) {
        self.answered = true;
        self.outbox.push(PeerReply { id: self.id, body: Some(body) });
    }

    /// What is asked so that an answer comes.
    fn live(mut self, pong: Reply) {
        self.answered = true;
        self.outbox.push_first(PeerReply { id: self.id, body: Some(pong) });
    }
}

/// Handles a request that a simulation has chosen for a fault.
async fn disturbed(handler: Arc<dyn PeerHandler>, body: Request, asked: Asked, mishap: Mishap) {
    match mishap {
        Mishap::Fail => {
            return asked.answer(Reply::Error((&Error::new(Code::Unavailable, "a simulated fault")).into()));
        }
        Mishap::Delay(time) => sleep(time).await,
        Mishap::DelayAnswer(_) | Mishap::LoseAnswer => {}
    }
    let (reply, replied) = tokio::sync::oneshot::channel();
    handler.handle(body, Box::new(move |body| drop(reply.send(body))));
    let Ok(body) = replied.await else { return };
    match mishap {
        Mishap::DelayAnswer(time) => sleep(time).await,
        // A connection that lives loses nothing, so it comes after its asker's deadline.
        Mishap::LoseAnswer => sleep(SILENT_MAX).await,
        Mishap::Fail | Mishap::Delay(_) => {}
    }
    asked.answer(body);
}

impl Drop for Asked {
    fn drop(&mut self) {
        if !self.answered {
            let error = Error::new(Code::Internal, "internal error: see the node's log");
            self.outbox.push(PeerReply { id: self.id, body: Some(Reply::Error((&error).into())) });
        }
        if self.under_way.count.fetch_sub(1, Ordering::AcqRel) == 1 {
            self.under_way.none.notify_one();
            self.outbox.send_now();
        } else {
            self.outbox.send_soon();
        }
    }
}

impl Exchange {
    pub(super) fn new(me: Identity, handler: Arc<dyn PeerHandler>) -> Self {
        Self { me, handler, under_way: Arc::default() }
    }

    /// Until the asker goes away, or until `stop` and what is under way was answered.
    pub(super) async fn run(self, io: BoxIo, from: String, stop: CancellationToken) {
        let (reads, writes) = tokio::io::split(io);
        let mut frames = Frames::new(reads);
        let (outbox, mut writer) = outbox(writes);
        let greeting = tokio::select! {
            () = stop.cancelled() => return,
            greeting = timeout(HANDSHAKE_TIMEOUT_MAX, self.greet(&mut frames, &outbox)) => greeting,
        };
        let (asker, pass) = match greeting {
            Ok(Ok(pass)) => (pass.node, pass),
            Ok(Err(reason)) => {
                tracing::warn!(from, reason, "a connection to the peer port was refused");
                // Best effort: the reason, for the other end's log.
                outbox.close();
                return drop(timeout(HANDSHAKE_TIMEOUT_MAX, writer.write()).await);
            }
            Err(_) => {
                return tracing::warn!(from, "closed a connection to the peer port: handshake timed out");
            }
        };
        // Set anew only when it rings: not for every frame.
        let mut silence = pin!(sleep(SILENT_MAX));
        let mut heard = Instant::now();
        loop {
            // One that does not take its answers is not asked for more.
            if outbox.is_full() && writer.room().await.is_err() {
                return;
            }
            let frame = tokio::select! {
                // Writing first: a stream of requests must not hold up the replies.
                biased;
                _ = writer.write() => return,
                () = stop.cancelled() => break,
                frame = frames.next::<PeerRequests>() => frame,
                () = &mut silence => {
                    if heard.elapsed() >= SILENT_MAX {
                        return tracing::warn!(peer = %asker, "closed a peer stream: idle timeout");
                    }
                    silence.as_mut().reset(heard + SILENT_MAX);
                    continue;
                }
            };
            match frame {
                Ok(Some(_)) if !self.me.gate.is_valid(&pass) => return,
                Ok(Some(frame)) => {
                    heard = Instant::now();
                    let under_way = self.under_way.count.fetch_add(frame.requests.len(), Ordering::AcqRel);
                    if under_way > UNDER_WAY_MAX {
                        return tracing::error!(peer = %asker, under_way, "closed a peer stream: too many requests in flight");
                    }
                    for request in frame.requests {
                        self.on_request(asker, request, &outbox);
                    }
                }
                Ok(None) => return,
                Err(error) => return tracing::warn!(peer = %asker, %error, "peer stream failed"),
            }
        }
        sometimes!(
            self.under_way.count.load(Ordering::Acquire) > 0,
            "a node stops while it owes a peer answers"
        );
        let idle = async {
            while self.under_way.count.load(Ordering::Acquire) > 0 {
                self.under_way.none.notified().await;
            }
            outbox.close();
            std::future::pending::<()>().await;
        };
        tokio::select! {
            _ = writer.write() => {}
            () = idle => {}
        }
    }

    /// The first frame says who asks, and of which cluster. Answers, and gives the asker; or the reason for a refusal.
    async fn greet(&self, frames: &mut Frames, outbox: &Outbox<PeerReply>) -> Result<Pass, String> {
        let first = frames.next::<PeerRequests>().await.map_err(|error| error.to_string())?;
        let first = first.and_then(|frame| frame.requests.into_iter().next());
        let Some(PeerRequest { id, body: Some(Request::Ping(ping)), .. }) = first else {
            return Err("the first message was not a handshake".to_owned());
        };
        let asker = NodeId::from_slice(&ping.node).map_err(|invalid| invalid.to_string());
        let asker = asker.and_then(|asker| {
            if ping.cluster == self.me.cluster {
                Ok(asker)
            } else {
                Err(another_cluster(&self.me.cluster, &ping.cluster))
            }
        });
        let (standing, unix_ms) = (Some(self.me.gate.standing()), self.handler.unix_ms());
        let pong =
            Reply::Pong(v1::Pong { standing, unix_ms, machine: self.handler.machine(), ..self.me.pong() });
        let refusal = |code: &str, message: String| {
            let detail = v1::ErrorDetail {
                code: code.to_owned(),
                message: message.clone(),
                ..v1::ErrorDetail::default()
            };
            (Reply::Error(detail), Err(message))
        };
        let (answer, pass) = match asker {
            // The answer tells it that its id is taken.
            Ok(asker) if asker == self.me.node => {
                (pong, Err("it was started on a copy of this node's data directory, or is this node calling the one that it replaces".to_owned()))
            }
            Ok(asker) => match self.me.gate.admit(asker, ping.standing) {
                Ok(pass) => (pong, Ok(pass)),
                Err(reason) => refusal(REFUSED, reason),
            },
            Err(reason) => refusal("invalid", reason),
        };
        outbox.push(PeerReply { id, body: Some(answer) });
        pass
    }

    fn on_request(
        &self,
        asker: NodeId,
        PeerRequest { id, body, trace }: PeerRequest,
        outbox: &Outbox<PeerReply>,
    ) {
        let (outbox, under_way) = (outbox.clone(), self.under_way.clone());
        let asked = Asked { id, outbox, under_way, answered: false };
        match body {
            Some(Request::Ping(_)) => asked.live(self.pong()),
            Some(Request::Leaving(leaving)) => {
                self.handler.on_leaving(asker, leaving.life);
                asked.answer(self.pong());
            }
            Some(body) if let Some(mishap) = buggify::mishap(super::span_name(&body)) => {
                tasks::spawn(disturbed(self.handler.clone(), body, asked, mishap));
            }
            Some(body)
                if let Some((parent, tracer)) = SpanId::from_bytes(&trace).zip(self.handler.tracer()) =>
            {
                let span = tracer.begin(parent, super::span_name(&body), SpanKind::Server);
                let trail = Trail::new(Some(&span));
                let ended = trail.clone();
                let reply = move |body| {
                    ended.end();
                    drop(span);
                    asked.answer(body);
                };
                trail.within(|| self.handler.handle(body, Box::new(reply)));
            }
            Some(body) => self.handler.handle(body, Box::new(move |body| asked.answer(body))),
            None => asked.answer(Reply::Error(v1::ErrorDetail {
                code: "invalid".to_owned(),
                message: "unsupported request: this node runs an older version".to_owned(),
                ..v1::ErrorDetail::default()
            })),
        }
    }

    fn pong(&self) -> Reply {
        Reply::Pong(v1::Pong { unix_ms: self.handler.unix_ms(), ..self.me.pong() })
    }
}

fn another_cluster(mine: &str, theirs: &str) -> String {
    format!("this node belongs to cluster {mine:?}, not {theirs:?}: check --cluster and the addresses")
}
