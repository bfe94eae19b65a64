//! The asking end of a stream to one peer.
//!
//! A peer is *suspected* when it has been silent for [`SUSPECT_AFTER`] while something was asked of it, or cannot be
//! reached. Suspicion only steers: whom to ask first, when to take over. Safety never hangs on it.
//!
//! A link has no timer. [`Links::look`](super::Links::look) is called while peers owe answers ([`Pulse`]), and rarely
//! otherwise.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use holdfast_core::ids::{NodeId, Partition};
use holdfast_core::sometimes;
use holdfast_core::term::Ballot;
use holdfast_proto::v1::peer_reply::Body as Reply;
use holdfast_proto::v1::peer_request::Body as Request;
use holdfast_proto::v1::{self, PeerReplies, PeerRequest};
use node_env::counted::Moved;
use node_env::pulse::Pulse;
use node_env::trail::PeerCall;
use node_env::{Env, tasks};
use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};

use super::Identity;
use super::dial::{Connection, Dialer};
use super::gate::Pass;
use super::outbox::Outbox;

/// Silence that makes a peer suspected. Far above a loopback or data-centre round trip and a scheduler's hiccup, and
/// small enough that a hung node costs clients less than half a second.
pub const SUSPECT_AFTER: Duration = Duration::from_millis(200);
/// How often `Links::look` is to be called while peers owe answers. Each time they are asked for a sign of life, so
/// that one that is slow with an answer, and only that, is not suspected.
pub const PROBE_EVERY: Duration = Duration::from_millis(50);
/// How often an idle peer is asked for a sign of life, and `Links::look` to be called when nobody owes anything.
/// Nothing hangs on it but when a machine that went away without a word is noticed by one that asks nothing of it:
/// whoever asks something notices after [`SUSPECT_AFTER`], and a connection's end is noticed at once.
pub const IDLE_PROBE_EVERY: Duration = Duration::from_secs(10);
/// Silence after which the connection is given up and made anew.
const DROP_AFTER: Duration = Duration::from_secs(3);
/// Pause between attempts to connect: doubles from the first to the second.
const RECONNECT_PAUSE: (Duration, Duration) = (Duration::from_millis(20), Duration::from_millis(500));
/// How long a peer that said it is stopping is left alone.
const LEAVING_FOR: Duration = Duration::from_secs(5);
/// Requests outstanding to one peer at most, in number and in bytes; beyond them it counts as lost at once.
pub(super) const OUTSTANDING_MAX: usize = 16_384;
const OUTSTANDING_BYTES_MAX: usize = 64 << 20;

/// The id under which a sign of life is owed by a peer of which nothing else is awaited any more. Requests count from 1.
const SILENCE: u64 = 0;

/// Why there is no answer. The request may or may not have been carried out.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("the peer did not answer")]
pub struct LinkError;

pub(crate) type Callback = Box<dyn FnOnce(Result<Reply, LinkError>) + Send>;

/// What a leader asks under one number, of a question or a proposal: no number is used twice in a partition.
pub type Step = (Partition, Ballot);

struct Pending {
    callback: Callback,
    bytes: usize,
    step: Option<Step>,
    /// It stays on its way when its peer is suspected.
    stays: bool,
    call: Option<PeerCall>,
}

impl Pending {
    fn finish(self, reply: Result<Reply, LinkError>) {
        match self.call {
            Some(call) => call.end(reply.is_ok(), || (self.callback)(reply)),
            None => (self.callback)(reply),
        }
    }
}

/// What has gone over a connection by the last look.
#[derive(Default)]
struct Line {
    moved: Arc<Moved>,
    received: usize,
    sent: usize,
    was_blocked: bool,
}

impl Line {
    /// Whether a part of a message has crossed it since. What a socket takes at once says nothing: its peer may hang.
    fn flows(&mut self) -> bool {
        let (received, sent) =
            (self.moved.received.load(Ordering::Relaxed), self.moved.sent.load(Ordering::Relaxed));
        let goes_on = self.was_blocked && sent != self.sent;
        sometimes!(goes_on, "a peer takes a large message piece by piece");
        let flows = goes_on || received != self.received;
        (self.received, self.sent) = (received, sent);
        self.was_blocked = self.moved.is_blocked.load(Ordering::Relaxed);
        flows
    }
}

struct State {
    /// Present while connected, and until the connection is given up.
    outbox: Option<Outbox<PeerRequest>>,
    pending: BTreeMap<u64, Pending>,
    pending_bytes: usize,
    /// Of those that are pending.
    steps: BTreeSet<Step>,
    next_id: u64,
    /// When it last said anything, or when it first began to owe an answer after owing none.
    owing_since: Instant,
    /// Looks since then that found it owing. A node that itself stood still for a while looks once, late: its peers'
    /// answers have come meanwhile and are not read yet.
    quiet_looks: u32,
    last_heard: Option<Instant>,
    leaving_until: Option<Instant>,
    /// The peer's, by its greeting; 0: none yet, or it does not say.
    life: u64,
    /// See [`PeerLink::machine`].
    machine: u64,
    /// Its wall clock by its last pong, and when that came.
    clock: Option<(u64, Instant)>,
    line: Line,
}

impl State {
    fn on_pong(&mut self, pong: &v1::Pong, now: Instant) {
        self.clock = Some((pong.unix_ms, now));
    }

    /// None of it is waited for any longer.
    fn take_pending(&mut self) -> BTreeMap<u64, Pending> {
        self.pending_bytes = 0;
        self.steps.clear();
        std::mem::take(&mut self.pending)
    }

    /// The same, but for leaders' steps and what makes large objects: it is still on its way, and nobody is held up by
    /// it. A slow line or disk may take longer for it than a peer may be silent; given up, it would be sent again and
    /// again.
    fn take_questions(&mut self) -> BTreeMap<u64, Pending> {
        let (steps, questions): (BTreeMap<_, _>, _) =
            std::mem::take(&mut self.pending).into_iter().partition(|(_, pending)| pending.stays);
        self.pending_bytes = steps.values().map(|pending| pending.bytes).sum();
        self.pending = steps;
        questions
    }
}

/// What links tell those who wait.
#[derive(Clone, Debug)]
pub struct LinkSignals {
    /// Started while a peer owes an answer: `Links::look` is to be called with its ticks.
    pub unanswered: Arc<Pulse>,
    /// A peer that was not reached, or was suspected, answers.
    pub recovered: Arc<Notify>,
}

/// A link as those see it who ask, those who look, and its task.
struct Shared {
    node: NodeId,
    state: Mutex<State>,
    /// Changed under the lock of `state`.
    suspected: AtomicBool,
    signals: LinkSignals,
}

/// The asking end of the stream to one peer.
pub struct PeerLink {
    shared: Arc<Shared>,
    task: JoinHandle<()>,
}

impl Drop for PeerLink {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl PeerLink {
    pub(super) fn open(
        env: Env,
        me: Identity,
        node: NodeId,
        address: String,
        signals: LinkSignals,
        dialer: Dialer,
    ) -> Self {
        let state = Mutex::new(State {
            outbox: None,
            pending: BTreeMap::new(),
            pending_bytes: 0,
            steps: BTreeSet::new(),
            next_id: 1,
            owing_since: Instant::now(),
            quiet_looks: 0,
            last_heard: None,
            leaving_until: None,
            life: 0,
            machine: 0,
            clock: None,
            line: Line::default(),
        });
        let shared = Arc::new(Shared { node, state, suspected: AtomicBool::new(true), signals });
        let runner = Runner { env, me, address, shared: shared.clone() };
        Self { shared, task: tasks::spawn(runner.run(dialer)) }
    }

    /// A look at the clock: silence is noticed, and signs of life are asked for.
    pub(super) fn look(&self, now: Instant) {
        self.shared.look(now);
    }

    /// The peer.
    pub fn node(&self) -> NodeId {
        self.shared.node
    }

    /// Whether others should be asked first.
    pub fn is_suspected(&self) -> bool {
        self.shared.suspected.load(Ordering::Relaxed)
    }

    /// When it was last heard.
    pub fn last_heard(&self) -> Option<Instant> {
        self.shared.state.lock().last_heard
    }

    /// Its process's number, by its last greeting; 0: none yet.
    pub fn life(&self) -> u64 {
        self.shared.state.lock().life
    }

    /// The number that the nodes of its process share, by its last greeting. 0: it is the only one, or does not say.
    pub fn machine(&self) -> u64 {
        self.shared.state.lock().machine
    }

    /// Its wall clock now, from its last pong. The time that the pong took to come is missing.
    pub fn unix_ms(&self, now: Instant) -> Option<u64> {
        let (unix_ms, at) = self.shared.state.lock().clock.filter(|(unix_ms, _)| *unix_ms > 0)?;
        Some(unix_ms.saturating_add(now.saturating_duration_since(at).as_millis() as u64))
    }

    /// It said that it is stopping, in this life of it: others are asked first for a while.
    pub fn on_leaving(&self, life: u64) {
        let mut state = self.shared.state.lock();
        if life != state.life && life != 0 && state.life != 0 {
            // Of a connection that lost packets for long.
            sometimes!("the word of a peer that it is stopping comes when it has started again");
            return;
        }
        sometimes!("a peer says that it is stopping");
        state.leaving_until = Some(Instant::now() + LEAVING_FOR);
        self.shared.suspected.store(true, Ordering::Relaxed);
        drop(state);
        // It may stay after all.
        self.shared.signals.unanswered.start();
    }

    /// Asks; `callback` runs once, on the answer or when there will be none. It must be quick.
    pub fn send(&self, request: Request, callback: impl FnOnce(Result<Reply, LinkError>) + Send + 'static) {
        self.shared.send(request, None, Box::new(callback));
    }

    /// The same for a step of a leader's. Where it is on its way already nothing is done, nor `callback` run: the
    /// stream loses nothing while it lasts, and when it ends the step is not on its way any more. Large ones, sent
    /// again and again, would block the stream.
    pub fn send_step(
        &self,
        step: Step,
        request: Request,
        callback: impl FnOnce(Result<Reply, LinkError>) + Send + 'static,
    ) {
        if self.shared.state.lock().steps.contains(&step) {
            sometimes!("what a leader would send again is still on its way");
            return;
        }
        self.shared.send(request, Some(step), Box::new(callback));
    }

    /// Asks and waits.
    pub async fn ask(&self, request: Request) -> Result<Reply, LinkError> {
        let (sender, receiver) = oneshot::channel();
        self.send(request, move |reply| drop(sender.send(reply)));
        receiver.await.unwrap_or(Err(LinkError))
    }
}

impl Shared {
    fn send(&self, request: Request, step: Option<Step>, callback: Callback) {
        let mut state = self.state.lock();
        // Under the lock: whoever suspects the peer fails what it owes, and looks at nothing that comes later.
        let is_avoided = self.suspected.load(Ordering::Relaxed) && !matches!(request, Request::Ping(_));
        sometimes!(is_avoided, "a request for a suspected peer is not sent");
        let bytes = request_bytes(&request);
        let full =
            state.pending.len() >= OUTSTANDING_MAX || state.pending_bytes + bytes > OUTSTANDING_BYTES_MAX;
        let Some(outbox) = state.outbox.clone().filter(|_| !full && !is_avoided) else {
            drop(state);
            return callback(Err(LinkError));
        };
        // Alone, it goes out from here; with others, together with what else comes until the link's task runs.
        let alone = state.pending.is_empty();
        if alone {
            state.owing_since = Instant::now();
            state.quiet_looks = 0;
        }
        let id = state.next_id;
        state.next_id += 1;
        state.pending_bytes += bytes;
        state.steps.extend(step);
        let stays = step.is_some()
            || matches!(
                request,
                Request::WriteChunk(_)
                    | Request::WritePiece(_)
                    | Request::CopyChunk(_)
                    | Request::Join(_)
                    | Request::Seal(_)
            );
        let call = PeerCall::begin(self.node, super::span_name(&request));
        let trace =
            call.as_ref().and_then(PeerCall::span_id).map(|id| id.to_bytes().into()).unwrap_or_default();
        state.pending.insert(id, Pending { callback, bytes, step, stays, call });
        // Pushed under the lock, so that a stream that ends meanwhile fails this request too.
        let push = match request {
            Request::Ping(_) => Outbox::push_first,
            // A chunk that comes after its upload was given up would stay.
            Request::WriteChunk(_)
            | Request::WritePiece(_)
            | Request::CopyChunk(_)
            | Request::Join(_)
            | Request::Seal(_)
            | Request::Abort(_) => Outbox::push_behind,
            _ => Outbox::push,
        };
        push(&outbox, PeerRequest { id, body: Some(request), trace });
        drop(state);
        if alone {
            outbox.send_now();
            self.signals.unanswered.start();
        } else {
            outbox.send_soon();
        }
    }

    fn ping(&self) {
        self.send(sign_of_life(), None, Box::new(|_| {}));
    }

    /// A look at the clock: notices silence, and asks for a sign of life where an answer is owed or nothing was heard
    /// for long.
    fn look(&self, now: Instant) {
        {
            let mut state = self.state.lock();
            if state.line.flows() {
                state.owing_since = now;
                state.quiet_looks = 0;
            }
            state.quiet_looks += u32::from(!state.pending.is_empty());
        }
        self.judge(now);
        let (owes, leaving, idle) = {
            let state = self.state.lock();
            if state.outbox.is_none() {
                return;
            }
            // Only a pong tells its clock, however much else it says.
            let heard = state.clock.map(|(_, at)| at).or(state.last_heard);
            let idle = heard.is_none_or(|at| now - at >= IDLE_PROBE_EVERY);
            (!state.pending.is_empty(), state.leaving_until.is_some(), idle)
        };
        if owes || leaving {
            self.signals.unanswered.start();
        }
        // A peer that was stopping may have been started again on a machine that does not know this connection.
        if owes || leaving || idle {
            self.ping();
        }
    }

    fn on_connected(&self, outbox: Outbox<PeerRequest>, pong: &v1::Pong, moved: Arc<Moved>) {
        let now = Instant::now();
        {
            let mut state = self.state.lock();
            state.outbox = Some(outbox);
            state.life = pong.life;
            state.machine = pong.machine;
            state.on_pong(pong, now);
            state.line = Line { moved, ..Line::default() };
            state.owing_since = now;
            state.quiet_looks = 0;
            state.last_heard = Some(now);
            // What was leaving is back.
            state.leaving_until = None;
        }
        self.judge(now);
    }

    fn on_frame(&self, frame: PeerReplies) {
        let now = Instant::now();
        let mut ready = Vec::with_capacity(frame.replies.len());
        {
            let mut state = self.state.lock();
            state.owing_since = now;
            state.quiet_looks = 0;
            state.last_heard = Some(now);
            // What stood for the sign of life that was awaited.
            state.pending.remove(&SILENCE);
            for reply in frame.replies {
                if let Some(Reply::Pong(pong)) = &reply.body {
                    state.on_pong(pong, now);
                }
                let Some(pending) = state.pending.remove(&reply.id) else { continue };
                state.pending_bytes -= pending.bytes;
                if let Some(step) = pending.step {
                    state.steps.remove(&step);
                }
                if let Some(body) = reply.body {
                    ready.push((pending, body));
                }
            }
        }
        if self.suspected.load(Ordering::Relaxed) {
            sometimes!("a suspected peer answers again");
            self.judge(now);
        }
        for (pending, body) in ready {
            pending.finish(Ok(body));
        }
    }

    /// Updates the suspicion; answers of a peer that has just become suspected are not waited for any longer. A
    /// connection that is beyond hope is ended: the link's task makes a new one.
    fn judge(&self, now: Instant) {
        let lost = {
            let mut state = self.state.lock();
            let Some(outbox) = &state.outbox else { return };
            let silent = if state.pending.is_empty() {
                Duration::ZERO
            } else {
                (now - state.owing_since).min(PROBE_EVERY * (state.quiet_looks + 1))
            };
            if silent >= DROP_AFTER {
                sometimes!("a peer is silent for so long that its connection is given up");
                outbox.abort();
                state.outbox = None;
                return;
            }
            state.leaving_until = state.leaving_until.filter(|until| now < *until);
            let leaving = state.leaving_until.is_some();
            let suspected = silent >= SUSPECT_AFTER || leaving;
            let was = self.suspected.swap(suspected, Ordering::Relaxed);
            if was && !suspected {
                self.signals.recovered.notify_one();
            }
            if !suspected || was || leaving {
                return;
            }
            sometimes!("a peer that owes answers becomes suspected");
            tracing::warn!(peer = %self.node, silent_ms = silent.as_millis(), "peer suspected: responses are overdue");
            // Something stays pending, so that the silence goes on being measured.
            let lost = state.take_questions();
            state.pending.insert(
                SILENCE,
                Pending { callback: Box::new(|_| {}), bytes: 0, step: None, stays: false, call: None },
            );
            lost
        };
        for pending in lost.into_values() {
            pending.finish(Err(LinkError));
        }
    }

    fn on_disconnected(&self) {
        let lost = {
            let mut state = self.state.lock();
            self.suspected.store(true, Ordering::Relaxed);
            state.outbox = None;
            state.take_pending()
        };
        for pending in lost.into_values() {
            pending.finish(Err(LinkError));
        }
    }
}

pub(super) fn sign_of_life() -> Request {
    Request::Ping(v1::Ping::default())
}

/// What counts against the bytes outstanding: bodies; the rest is small.
fn request_bytes(request: &Request) -> usize {
    let record = match request {
        Request::Accept(accept) => &accept.record,
        Request::Install(install) => &install.record,
        Request::WriteChunk(chunk) => return chunk.body.len() + 256,
        Request::WritePiece(write) => return write.piece.as_ref().map_or(0, |piece| piece.body.len()) + 256,
        Request::Join(join) => return join.parts.iter().map(|part| part.inline.len() + 256).sum(),
        Request::Forward(v1::Forward { operation: Some(v1::forward::Operation::Put(put)), .. }) => {
            return put.body.len() + 256;
        }
        Request::Forward(v1::Forward { operation: Some(v1::forward::Operation::Change(change)), .. }) => {
            return change
                .object
                .as_ref()
                .and_then(|it| it.inline_body.as_ref())
                .map_or(0, bytes::Bytes::len)
                + 256;
        }
        _ => return 256,
    };
    let body = record.as_ref().and_then(|record| match &record.state {
        Some(v1::record::State::Object(object)) => object.inline_body.as_ref().map(bytes::Bytes::len),
        _ => None,
    });
    body.unwrap_or(0) + 256
}

struct Runner {
    env: Env,
    me: Identity,
    address: String,
    shared: Arc<Shared>,
}

impl Runner {
    async fn run(self, mut dialer: Dialer) {
        let mut pause = RECONNECT_PAUSE.0;
        let mut told = false;
        let peer = self.shared.node;
        loop {
            match self.connect(&mut dialer).await {
                Ok((connection, pass)) => {
                    tracing::info!(%peer, address = %self.address, "peer connected");
                    (pause, told) = (RECONNECT_PAUSE.0, false);
                    self.serve(connection, &pass).await;
                    sometimes!("the connection to a peer ends and is made again");
                    tracing::info!(%peer, "peer lost");
                }
                Err(reason) if !told => {
                    tracing::info!(%peer, address = %self.address, %reason, "peer unreachable; retrying");
                    told = true;
                }
                Err(_) => {}
            }
            self.shared.on_disconnected();
            sleep(pause).await;
            pause = (pause * 2).min(RECONNECT_PAUSE.1);
        }
    }

    async fn connect(&self, dialer: &mut Dialer) -> Result<(Connection, Pass), String> {
        let dialed = dialer.dial(&self.env, &self.me, self.shared.node, &self.address).await;
        let mut connection = dialed.map_err(|error| error.to_string())?;
        let pass = self.me.gate.admit(self.shared.node, connection.pong.standing.take())?;
        Ok((connection, pass))
    }

    async fn serve(
        &self,
        Connection { outbox, mut writer, mut frames, pong, moved }: Connection,
        pass: &Pass,
    ) {
        self.shared.on_connected(outbox, &pong, moved);
        loop {
            tokio::select! {
                biased;
                _ = writer.write() => return,
                frame = frames.next::<PeerReplies>() => match frame {
                    Ok(Some(frame)) if self.me.gate.is_valid(pass) => self.shared.on_frame(frame),
                    Ok(_) => return,
                    Err(error) => {
                        tracing::debug!(peer = %self.shared.node, %error, "peer stream failed");
                        return;
                    }
                },
            }
        }
    }
}

#[cfg(test)]
#[path = "link_tests.rs"]
mod tests;
