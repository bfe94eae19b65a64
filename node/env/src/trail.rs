//! What one request has touched and waited for, collected for its log line and its trace.
//!
//! The front end makes a [`Trail`] and polls the request [`Trail::around`] it. The layers beneath add to the trail of
//! whichever request is being polled, so none of them passes it on. Outside of a request these functions do nothing.

use std::borrow::Cow;
use std::cell::RefCell;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use holdfast_core::ids::NodeId;
use parking_lot::{Mutex, MutexGuard};
use pin_project_lite::pin_project;
use tokio::time::Instant;

use crate::trace::{OpenSpan, SpanId, SpanKind, Tracer};

thread_local! {
    static CURRENT: RefCell<Option<Arc<Trail>>> = const { RefCell::new(None) };
}

/// One request's record.
pub struct Trail {
    /// The request's span, if it is sampled.
    parent: Option<(Tracer, SpanId)>,
    notes: Mutex<Notes>,
}

/// What is known of a request so far.
#[derive(Default)]
pub struct Notes {
    /// Who it is authenticated as; empty for nobody.
    pub caller: String,
    /// The name of its S3 call.
    pub operation: String,
    /// `BUCKET/KEY` of the first object or prefix that it named.
    pub key: String,
    /// The deletes that it asked for.
    pub deletes: u32,
    /// Its most severe error. A batch may have several.
    pub failure: Option<Failure>,
    /// The peer that took longest to answer, or to be given up.
    pub slowest_peer: Option<(NodeId, Duration)>,
    /// Its longest single wait.
    pub wait_max: Duration,
    /// How often it has waited.
    pub waits: u32,
    clocks: [Clock; Stage::ALL.len()],
    is_ended: bool,
}

/// An error as its caller is told.
pub struct Failure {
    /// Holdfast's or S3's name for it.
    pub code: Cow<'static, str>,
    /// Its HTTP status.
    pub status: u16,
    /// Never holds a token or signature.
    pub cause: Cow<'static, str>,
}

/// What a request waits for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Stage {
    /// Its turn under a rate limit or memory budget.
    Queue,
    /// The access settings, or an issuer's keys.
    Auth,
    /// Usage totals.
    Quota,
    /// Replicas and disks.
    Storage,
}

/// The time during which at least one wait of a stage was open.
#[derive(Clone, Copy, Default)]
struct Clock {
    open: u32,
    since: Option<Instant>,
    total: Duration,
}

impl Stage {
    /// In the order of their discriminants.
    pub const ALL: [Self; 4] = [Self::Queue, Self::Auth, Self::Quota, Self::Storage];
}

impl Notes {
    /// How long it has waited in a stage. Concurrent waits count once.
    pub fn waited(&self, stage: Stage) -> Duration {
        let clock = &self.clocks[stage as usize];
        clock.total + clock.since.map_or(Duration::ZERO, |since| since.elapsed())
    }
}

impl Trail {
    /// For a request with this span.
    pub fn new(span: Option<&OpenSpan>) -> Arc<Self> {
        Arc::new(Self { parent: span.map(|span| (span.tracer().clone(), span.id)), notes: Mutex::default() })
    }

    /// Locked.
    pub fn notes(&self) -> MutexGuard<'_, Notes> {
        self.notes.lock()
    }

    /// The request is over: peers' late answers begin no more spans in it.
    pub fn end(&self) {
        self.notes().is_ended = true;
    }

    /// Runs `work` as part of this request.
    pub fn within<T>(self: &Arc<Self>, work: impl FnOnce() -> T) -> T {
        /// Puts the outer trail back, also after a panic.
        struct Outer(Option<Arc<Trail>>);
        impl Drop for Outer {
            fn drop(&mut self) {
                CURRENT.set(self.0.take());
            }
        }
        let _outer = Outer(CURRENT.replace(Some(self.clone())));
        work()
    }

    /// Polls `future` as part of this request.
    pub fn around<F>(self: &Arc<Self>, future: F) -> Around<F> {
        Around { future, trail: Some(self.clone()) }
    }

    fn child(&self, name: &'static str, kind: SpanKind) -> Option<OpenSpan> {
        self.parent.as_ref().map(|(tracer, parent)| tracer.begin(*parent, name, kind))
    }
}

fn current() -> Option<Arc<Trail>> {
    CURRENT.with_borrow(Clone::clone)
}

/// Adds to the current request's notes.
pub fn note(add: impl FnOnce(&mut Notes)) {
    CURRENT.with_borrow(|trail| trail.as_ref().map(|trail| add(&mut trail.notes())));
}

/// Notes an error that the current request's caller is told. The first stays, unless a later one is the node's fault.
pub fn note_failure(status: u16, describe: impl FnOnce() -> (Cow<'static, str>, Cow<'static, str>)) {
    note(|notes| {
        if notes.failure.as_ref().is_none_or(|first| first.status < 500 && status >= 500) {
            let (code, cause) = describe();
            notes.failure = Some(Failure { code, status, cause });
        }
    });
}

/// For a log or a trace. A signed URL that was encoded twice has its query in the key, and so in the error.
pub fn without_credentials(text: &str) -> Cow<'_, str> {
    /// Shorter than any token or signature.
    const CREDENTIAL_BYTES_MIN: usize = 20;
    let starts =
        ["hfs_", "hfg_", "hfl_", "hfk_", "hfa_", "hfi_", "hft_", "token=", "Signature=", "Signature%"]
            .into_iter()
            .flat_map(|mark| text.match_indices(mark));
    let word = |at: usize| at..text[at..].find(' ').map_or(text.len(), |bytes| at + bytes);
    let words =
        starts.map(|(at, mark)| word(at + mark.len())).filter(|word| word.len() >= CREDENTIAL_BYTES_MIN);
    match words.min_by_key(|word| word.start) {
        Some(word) => format!("{}…{}", &text[..word.start], without_credentials(&text[word.end..])).into(),
        None => text.into(),
    }
}

/// Keeps a task that is about to be spawned part of the current request.
pub fn carried<F>(future: F) -> Around<F> {
    Around { future, trail: current() }
}

/// Counts the time that `future` is pending towards a stage. One that is ready at once costs nothing.
pub fn timed<F>(stage: Stage, name: &'static str, future: F) -> Timed<F> {
    Timed { future, stage, name, wait: None }
}

pin_project! {
    /// See [`Trail::around`].
    pub struct Around<F> {
        #[pin]
        future: F,
        trail: Option<Arc<Trail>>,
    }
}

impl<F: Future> Future for Around<F> {
    type Output = F::Output;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<F::Output> {
        let this = self.project();
        match this.trail {
            Some(trail) => trail.within(|| this.future.poll(cx)),
            None => this.future.poll(cx),
        }
    }
}

pin_project! {
    /// See [`timed`].
    pub struct Timed<F> {
        #[pin]
        future: F,
        stage: Stage,
        name: &'static str,
        wait: Option<Wait>,
    }
}

impl<F: Future> Future for Timed<F> {
    type Output = F::Output;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<F::Output> {
        let this = self.project();
        let polled = this.future.poll(cx);
        if polled.is_ready() {
            *this.wait = None;
        } else if this.wait.is_none() {
            *this.wait = current().map(|trail| Wait::begin(trail, *this.stage, this.name));
        }
        polled
    }
}

struct Wait {
    trail: Arc<Trail>,
    stage: Stage,
    began: Instant,
    _span: Option<OpenSpan>,
}

impl Wait {
    fn begin(trail: Arc<Trail>, stage: Stage, name: &'static str) -> Self {
        let began = Instant::now();
        {
            let mut notes = trail.notes();
            notes.waits = notes.waits.saturating_add(1);
            let clock = &mut notes.clocks[stage as usize];
            clock.open += 1;
            clock.since.get_or_insert(began);
        }
        Self { _span: trail.child(name, SpanKind::Internal), trail, stage, began }
    }
}

impl Drop for Wait {
    fn drop(&mut self) {
        let (now, mut notes) = (Instant::now(), self.trail.notes());
        notes.wait_max = notes.wait_max.max(now - self.began);
        let clock = &mut notes.clocks[self.stage as usize];
        clock.open -= 1;
        if let Some(since) = clock.since.take_if(|_| clock.open == 0) {
            clock.total += now - since;
        }
    }
}

/// A request to a peer on behalf of the current request.
pub struct PeerCall {
    trail: Arc<Trail>,
    peer: NodeId,
    began: Instant,
    span: Option<OpenSpan>,
}

impl PeerCall {
    /// `None` outside of a request.
    pub fn begin(peer: NodeId, name: &'static str) -> Option<Self> {
        let trail = current()?;
        let mut span = trail.child(name, SpanKind::Client);
        span.iter_mut().for_each(|span| span.attributes.push(("holdfast.peer", peer.to_string())));
        Some(Self { trail, peer, began: Instant::now(), span })
    }

    /// What the peer continues the trace from.
    pub fn span_id(&self) -> Option<SpanId> {
        self.span.as_ref().map(|span| span.id)
    }

    /// Ends the call, and runs what follows from its answer as part of the same request. On a busy key that may be the
    /// next request's step, so an ended request passes nothing on.
    pub fn end(self, is_answered: bool, then: impl FnOnce()) {
        let Self { trail, peer, began, span } = self;
        if let Some(mut span) = span {
            span.error = (!is_answered).then(|| "the peer did not answer".to_owned());
        }
        let mut notes = trail.notes();
        if notes.is_ended {
            drop(notes);
            return then();
        }
        let took = began.elapsed();
        if notes.slowest_peer.is_none_or(|(_, slowest)| took > slowest) {
            notes.slowest_peer = Some((peer, took));
        }
        drop(notes);
        trail.within(then);
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    #[test]
    fn credentials_are_cut_out_of_text() {
        let secret = "0123456789abcdefghij";
        for (text, shown) in [
            (
                format!("read b/k?token=hfs_{secret} or b/k&X-Amz-Signature={secret}"),
                "read b/k?token=… or b/k&X-Amz-Signature=…",
            ),
            (format!("k%3Ftoken%3Dhfs_{secret}"), "k%3Ftoken%3Dhfs_…"),
            ("?token= takes only a signed URL's token".to_owned(), "?token= takes only a signed URL's token"),
        ] {
            assert_eq!(without_credentials(&text), shown);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn waits_count_for_their_own_request_and_concurrent_ones_once() {
        let wait = |stage, s| timed(stage, "wait", sleep(Duration::from_secs(s)));
        let (trail, other) = (Trail::new(None), Trail::new(None));
        let request = async {
            wait(Stage::Queue, 1).await;
            tokio::join!(wait(Stage::Storage, 2), tokio::spawn(carried(wait(Stage::Storage, 3)))).1.unwrap();
        };
        tokio::join!(trail.around(request), other.around(wait(Stage::Auth, 5)), wait(Stage::Quota, 7));
        let seconds = |trail: &Trail| Stage::ALL.map(|stage| trail.notes().waited(stage).as_secs());
        assert_eq!([seconds(&trail), seconds(&other)], [[1, 0, 0, 3], [0, 5, 0, 0]]);
        assert_eq!(trail.notes().wait_max.as_secs(), 3);
    }
}
