//! Request bodies: how large, how slow, and what happens to the rest of one that is refused.

use std::error::Error as StdError;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use holdfast_core::error::{Code, Error};
use holdfast_core::record::BODY_BYTES_MAX;
use http_body::{Body, Frame, SizeHint};
use http_body_util::BodyExt as _;
use tokio::runtime::Handle;
use tokio::time::{Instant, Sleep, sleep_until, timeout_at};

use crate::service::{MANY_BODY_BYTES_MAX, to_status};
use node_env::tasks;

/// Largest message with one body: the body, and room for names, metadata and framing.
pub const MESSAGE_BYTES_MAX: usize = BODY_BYTES_MAX + (64 << 10);
/// Largest message with many bodies.
pub const MANY_MESSAGE_BYTES_MAX: usize = MANY_BODY_BYTES_MAX + (4 << 20);
/// Of a request that is refused for its size, so much is read and thrown away before the answer: a browser that is
/// still sending when the connection closes reports a network error instead of the answer.
pub const DRAIN_BYTES_MAX: u64 = 64 << 20;
/// Time for that.
const DRAIN_TIME_MAX: Duration = Duration::from_secs(60);
/// A request body that is so much behind [`BYTES_PER_S_MIN`] is given up.
pub(super) const BEHIND_MAX: Duration = Duration::from_secs(30);
/// Slower than any line that somebody would use it over: who sends less holds memory that others need.
const BYTES_PER_S_MIN: u64 = 4 << 10;
/// What a piece of a body takes beside its bytes: bodies may come byte by byte.
const PIECE_BYTES: usize = 64;

/// Bytes that the port holds at a time, over all connections: so many of reads and their answers, as many of large
/// objects' chunks on their way out, and of all other requests. Beyond it requests of that sort are refused as
/// overload: without a bound, many clients could take all memory, each within its own limits. Who reads slowly does not
/// keep others from writing, and who watches films does not keep them from reading what is small.
const HELD_BYTES_MAX: usize = 512 << 20;

/// Counts the bytes that all requests of a sort hold.
#[derive(Clone, Default)]
pub(super) struct Budget(Arc<AtomicUsize>);

impl Budget {
    /// For one request, which must keep it until its answer has left.
    pub(super) fn charge(&self) -> Arc<Charge> {
        Arc::new(Charge { all: self.0.clone(), own: AtomicUsize::new(0) })
    }

    /// What all hold now.
    pub(super) fn held_bytes(&self) -> usize {
        self.0.load(Ordering::Relaxed)
    }
}

/// What one request holds; given back when dropped.
pub(super) struct Charge {
    all: Arc<AtomicUsize>,
    own: AtomicUsize,
}

impl Charge {
    /// Refuses a request that brings nothing, when there is no room for its answer.
    pub(super) fn admit(&self) -> Result<(), Error> {
        self.add(0)
    }

    /// Counts so much as long as the request lasts. Refused where there is no room for it.
    pub(super) fn add(&self, bytes: usize) -> Result<(), Error> {
        self.own.fetch_add(bytes, Ordering::Relaxed);
        let before = self.all.fetch_add(bytes, Ordering::Relaxed);
        if before.saturating_add(bytes) > HELD_BYTES_MAX {
            return Err(Error::new(
                Code::Overloaded,
                "the node's memory budget for requests and responses is exhausted: retry later",
            ));
        }
        Ok(())
    }

    /// Counts a part of an answer as long as anybody has it: one answer may bring more than all may hold at a time. It
    /// is not refused any more; the next request is.
    pub(super) fn hold(self: &Arc<Self>, bytes: Bytes) -> Bytes {
        self.own.fetch_add(bytes.len(), Ordering::Relaxed);
        self.all.fetch_add(bytes.len(), Ordering::Relaxed);
        Bytes::from_owner(Held { counted: bytes.len(), bytes, charge: self.clone() })
    }

    /// Counts a piece of a request as long as anybody has it. Also returns all that the request holds.
    pub(super) fn take_piece(self: &Arc<Self>, bytes: Bytes) -> Result<(Bytes, usize), Error> {
        let held = Held { counted: bytes.len() + PIECE_BYTES, bytes, charge: self.clone() };
        self.add(held.counted)?;
        Ok((Bytes::from_owner(held), self.own.load(Ordering::Relaxed)))
    }

    /// Counts the body of an answer that is being made. Refused where there is no room for it: many requests may have
    /// been let in before any of them had brought anything.
    pub(super) fn take_in(self: &Arc<Self>, body: Bytes) -> Result<Bytes, Error> {
        let body = self.hold(body);
        self.admit().map(|()| body)
    }
}

/// A part of an answer.
struct Held {
    counted: usize,
    bytes: Bytes,
    charge: Arc<Charge>,
}

impl AsRef<[u8]> for Held {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        self.charge.own.fetch_sub(self.counted, Ordering::Relaxed);
        self.charge.all.fetch_sub(self.counted, Ordering::Relaxed);
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.all.fetch_sub(*self.own.get_mut(), Ordering::Relaxed);
    }
}

/// Any error of a body.
pub(super) type BodyError = Box<dyn StdError + Send + Sync>;

/// A body that is given up when it arrives too slowly. No timer is made while bytes are at hand.
///
/// When it is dropped before its end (the request was refused early), the rest is read in the background and thrown
/// away: a client that is still sending gets to see the answer instead of a reset.
pub(super) struct Guarded<B>
where
    B: Body<Data = Bytes> + Unpin + Send + 'static,
{
    /// `None` once it has ended.
    inner: Option<B>,
    began: Instant,
    received: u64,
    /// False for the decoded form of a body that has its own guard.
    is_timed: bool,
    slow: Option<Pin<Box<Sleep>>>,
    /// `None`: whoever reads it has set memory aside.
    charge: Option<Arc<Charge>>,
}

impl<B> Guarded<B>
where
    B: Body<Data = Bytes> + Unpin + Send + 'static,
{
    pub(super) fn new(inner: B, charge: &Arc<Charge>) -> Self {
        Self {
            charge: Some(charge.clone()),
            inner: Some(inner),
            began: Instant::now(),
            received: 0,
            is_timed: true,
            slow: None,
        }
    }

    /// For one who has set memory aside for what it reads.
    pub(super) fn uncounted(inner: B) -> Self {
        Self {
            charge: None,
            inner: Some(inner),
            began: Instant::now(),
            received: 0,
            is_timed: true,
            slow: None,
        }
    }

    /// Neither timed nor drained.
    pub(super) fn untimed(inner: B) -> Self {
        let mut body = Self::uncounted(inner);
        body.is_timed = false;
        body
    }

    /// Drops the rest without reading it.
    pub(super) fn abandon(&mut self) {
        self.inner = None;
    }

    /// Nobody has read it for so long: that was not the client's doing.
    pub(super) fn on_rest(&mut self, rested: Duration) {
        self.began += rested;
    }
}

impl<B> Drop for Guarded<B>
where
    B: Body<Data = Bytes> + Unpin + Send + 'static,
{
    fn drop(&mut self) {
        let Some(rest) = self.inner.take().filter(|inner| !inner.is_end_stream()) else { return };
        if self.is_timed && Handle::try_current().is_ok() {
            tasks::spawn(drain(rest, 0));
        }
    }
}

impl<B> Body for Guarded<B>
where
    B: Body<Data = Bytes> + Unpin + Send + 'static,
    B::Error: Into<BodyError>,
{
    type Data = Bytes;
    type Error = BodyError;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, BodyError>>> {
        let this = &mut *self;
        let Some(inner) = &mut this.inner else { return Poll::Ready(None) };
        if let Poll::Ready(frame) = Pin::new(inner).poll_frame(cx) {
            this.slow = None;
            match &frame {
                Some(Ok(frame)) => {
                    let bytes = frame.data_ref().map_or(0, Bytes::len);
                    this.received += bytes as u64;
                    if let Some(charge) = &this.charge
                        && let Err(error) = charge.add(bytes + PIECE_BYTES)
                    {
                        return Poll::Ready(Some(Err(Refused::boxed(error))));
                    }
                }
                _ => this.inner = None,
            }
            return Poll::Ready(frame.map(|frame| frame.map_err(Into::into)));
        }
        if !this.is_timed {
            return Poll::Pending;
        }
        let until = || this.began + BEHIND_MAX + Duration::from_secs(this.received / BYTES_PER_S_MIN);
        // Made when nothing is at hand: so long a silence is too long, however much came before.
        let limit = || until().min(Instant::now() + BEHIND_MAX);
        let slow = this.slow.get_or_insert_with(|| Box::pin(sleep_until(limit())));
        ready!(slow.as_mut().poll(cx));
        this.inner = None;
        Poll::Ready(Some(Err(Refused::boxed(stalled()))))
    }

    fn is_end_stream(&self) -> bool {
        self.inner.as_ref().is_none_or(Body::is_end_stream)
    }

    fn size_hint(&self) -> SizeHint {
        self.inner.as_ref().map_or(SizeHint::with_exact(0), Body::size_hint)
    }
}

/// An error of ours on its way through other code's bodies.
#[derive(Debug, thiserror::Error)]
#[error("{error}")]
pub(super) struct Refused {
    error: Error,
    /// What tonic looks for along the sources, and answers with.
    #[source]
    status: tonic::Status,
}

impl Refused {
    pub(super) fn boxed(error: Error) -> BodyError {
        let status = to_status(&error);
        Box::new(Self { error, status })
    }
}

pub(super) fn stalled() -> Error {
    Error::new(
        Code::Timeout,
        "the request body arrives too slowly: idle for 30 s, or 30 s behind a rate of 4 KiB/s",
    )
}

/// Why a body could not be read.
pub(super) enum Unread {
    /// Over the limit; read to its end all the same.
    TooLarge,
    /// Over the limit, and too long to be read to its end: the connection must be closed after the answer.
    TooLargeToDrain,
    /// It stalled, or the connection broke.
    Broken(Error),
}

/// Reads a whole body, as the pieces that it came in. One over `limit` is read to its end and thrown away.
pub(super) async fn read_pieces<B>(body: B, limit: usize, charge: &Arc<Charge>) -> Result<Vec<Bytes>, Unread>
where
    B: Body<Data = Bytes> + Unpin + Send + 'static,
    B::Error: Into<BodyError>,
{
    if body.size_hint().lower() > DRAIN_BYTES_MAX {
        return Err(Unread::TooLargeToDrain);
    }
    let mut body = Guarded::new(body, charge);
    let mut pieces = Vec::new();
    let mut left = limit;
    while let Some(frame) = body.frame().await {
        let frame = frame.map_err(|error| Unread::Broken(broken(&error)))?;
        let Ok(data) = frame.into_data() else { continue };
        match left.checked_sub(data.len()) {
            Some(rest) => left = rest,
            None => {
                drop(pieces);
                let Some(rest) = body.inner.take() else { return Err(Unread::TooLarge) };
                return Err(drain(rest, (limit + data.len()) as u64).await);
            }
        }
        if !data.is_empty() {
            pieces.push(data);
        }
    }
    Ok(pieces)
}

/// Reads and throws away what is left, after `seen` bytes.
async fn drain<B>(mut body: B, mut seen: u64) -> Unread
where
    B: Body<Data = Bytes> + Unpin,
{
    let until = Instant::now() + DRAIN_TIME_MAX;
    loop {
        match timeout_at(until, body.frame()).await {
            Ok(None) => return Unread::TooLarge,
            Ok(Some(Ok(frame))) => seen += frame.data_ref().map_or(0, Bytes::len) as u64,
            Ok(Some(Err(_))) | Err(_) => return Unread::TooLargeToDrain,
        }
        if seen > DRAIN_BYTES_MAX {
            return Unread::TooLargeToDrain;
        }
    }
}

/// Keeps a request in flight, for its caller's limit, until its response has been sent.
pub(super) fn until_sent(
    response: http::Response<tonic::body::Body>,
    admission: node_objects::Admission,
) -> http::Response<tonic::body::Body> {
    if admission.is_none() || response.body().is_end_stream() {
        return response;
    }
    response.map(|body| {
        tonic::body::Body::new(body.map_err(move |error| {
            let _held = &admission;
            error
        }))
    })
}

/// Why a body ended early, for its client.
pub(super) fn broken(error: &BodyError) -> Error {
    match error.downcast_ref::<Refused>() {
        Some(refused) => refused.error.clone(),
        None => Error::owned(Code::Invalid, format!("the request body was interrupted: {error}")),
    }
}

/// A request's body over HTTP/2. hyper takes some resets of a stream for its end: here they are errors, so that half an
/// object is not stored as a whole one.
pub(super) struct ToItsEnd<B>(pub(super) B);

impl<B: Body<Data = Bytes, Error: Into<BodyError>> + Unpin> Body for ToItsEnd<B> {
    type Data = Bytes;
    type Error = BodyError;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, BodyError>>> {
        let frame = ready!(Pin::new(&mut self.0).poll_frame(cx));
        if frame.is_none() && !self.0.is_end_stream() {
            return Poll::Ready(Some(Err("it was cancelled before its end".into())));
        }
        Poll::Ready(frame.map(|frame| frame.map_err(Into::into)))
    }

    fn is_end_stream(&self) -> bool {
        self.0.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.0.size_hint()
    }
}

#[cfg(test)]
mod tests {
    use futures_util::stream;
    use http_body_util::{Full, StreamBody};

    use super::*;

    #[tokio::test]
    async fn over_the_limit_is_drained() {
        let body = Full::new(Bytes::from(vec![1; 100]));
        let charge = Budget::default().charge();
        assert_eq!(
            read_pieces(body.clone(), 100, &charge).await.ok().map(|pieces| pieces.concat().len()),
            Some(100)
        );
        assert!(matches!(read_pieces(body, 99, &charge).await, Err(Unread::TooLarge)));
    }

    /// Many may have been let in before any of them had brought anything.
    #[test]
    fn answers_beyond_what_all_may_hold_are_refused() {
        let (budget, body) = (Budget::default(), Bytes::from(vec![0; HELD_BYTES_MAX / 4]));
        let charges: Vec<_> = (0..5).map(|_| budget.charge()).collect();
        charges.iter().for_each(|charge| charge.admit().unwrap());
        let take_in = |at: usize| charges[at].take_in(body.clone());
        let held: Vec<_> = (0..4).map(|at| take_in(at).unwrap()).collect();
        assert_eq!(take_in(4).unwrap_err().code, Code::Overloaded);
        drop(held);
        assert_eq!(take_in(4).unwrap(), body);
    }

    #[tokio::test]
    async fn all_requests_together_are_bounded() {
        let budget = Budget::default();
        let others = budget.charge();
        others.add(HELD_BYTES_MAX - 50).unwrap();
        let body = Full::new(Bytes::from(vec![1; 100]));
        let Err(Unread::Broken(error)) = read_pieces(body.clone(), 100, &budget.charge()).await else {
            panic!("it must be refused");
        };
        assert_eq!(error.code, Code::Overloaded);
        drop(others);
        assert!(read_pieces(body, 100, &budget.charge()).await.is_ok());
        assert_eq!(budget.0.load(Ordering::Relaxed), 0);
    }

    #[tokio::test(start_paused = true)]
    async fn a_stalled_body_is_given_up() {
        let never = stream::pending::<Result<Frame<Bytes>, BodyError>>();
        let Err(Unread::Broken(error)) =
            read_pieces(StreamBody::new(never), 10, &Budget::default().charge()).await
        else {
            panic!("it must be given up");
        };
        assert_eq!(error.code, Code::Timeout);
    }

    #[tokio::test(start_paused = true)]
    async fn so_is_one_that_stalls_after_much_has_come() {
        let much = stream::iter([Ok::<_, BodyError>(Frame::data(Bytes::from(vec![1; 1 << 20])))]);
        let stalls = futures_util::StreamExt::chain(much, stream::pending());
        let (budget, began) = (Budget::default(), Instant::now());
        let read = read_pieces(StreamBody::new(stalls), 2 << 20, &budget.charge()).await;
        assert!(matches!(read, Err(Unread::Broken(_))) && began.elapsed() < Duration::from_secs(60));
    }

    #[tokio::test(start_paused = true)]
    async fn so_is_one_that_comes_byte_by_byte() {
        let drops = stream::unfold((), |()| async {
            tokio::time::sleep(Duration::from_secs(29)).await;
            Some((Ok::<_, BodyError>(Frame::data(Bytes::from_static(b"x"))), ()))
        });
        let (budget, began) = (Budget::default(), Instant::now());
        let body = StreamBody::new(Box::pin(drops));
        assert!(matches!(read_pieces(body, 100, &budget.charge()).await, Err(Unread::Broken(_))));
        assert!(began.elapsed() < Duration::from_secs(60));
    }

    #[tokio::test]
    async fn small_pieces_count_as_what_they_take() {
        let pieces =
            stream::iter((0..100).map(|_| Ok::<_, BodyError>(Frame::data(Bytes::from_static(b"x")))));
        let budget = Budget::default();
        let charge = budget.charge();
        let read = read_pieces(StreamBody::new(pieces), 100, &charge).await;
        assert_eq!(read.ok().map(|pieces| pieces.len()), Some(100));
        assert_eq!(budget.0.load(Ordering::Relaxed), 100 * (1 + PIECE_BYTES));
    }
}
