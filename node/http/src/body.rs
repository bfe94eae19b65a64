//! Request bodies: how large, how slow, and what happens to the rest of one that is refused.

use std::error::Error as StdError;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use holdfast_core::error::{Code, Error};
use holdfast_core::record::BODY_BYTES_MAX;
use http_body::{Body, Frame, SizeHint};
use http_body_util::BodyExt as _;
use node_env::tasks;
use node_objects::Charge;
use tokio::runtime::Handle;
use tokio::time::{Instant, Sleep, sleep_until, timeout_at};

use crate::status::to_status;

/// Most bytes of all bodies of one request or answer together.
pub const MANY_BODY_BYTES_MAX: usize = 16 << 20;
/// Largest message with one body: the body, and room for names, metadata and framing.
pub const MESSAGE_BYTES_MAX: usize = BODY_BYTES_MAX + (64 << 10);
/// Largest message with many bodies.
pub const MANY_MESSAGE_BYTES_MAX: usize = MANY_BODY_BYTES_MAX + (4 << 20);
/// Of a request that is refused for its size, so much is read and thrown away before the answer: a browser that is
/// still sending when the connection closes reports a network error instead of the answer.
pub const DRAIN_BYTES_MAX: u64 = 64 << 20;
/// Time for that.
const DRAIN_TIME_MAX: Duration = Duration::from_secs(60);
/// A request body that is so much behind `BYTES_PER_S_MIN` is given up.
pub const BEHIND_MAX: Duration = Duration::from_secs(30);
/// Slower than any line that somebody would use it over: who sends less holds memory that others need.
const BYTES_PER_S_MIN: u64 = 4 << 10;
/// What a piece of a body takes beside its bytes: bodies may come byte by byte.
pub const PIECE_BYTES: usize = 64;
/// A body that is discarded in the background takes this much of its caller's part of the queue.
const DRAIN_STATE_BYTES: usize = 8 << 10;

/// Any error of a body.
pub(crate) type BodyError = Box<dyn StdError + Send + Sync>;

/// A body that is given up when it arrives too slowly. No timer is made while bytes are at hand.
///
/// When it is dropped before its end (the request was refused early), the rest is read in the background and thrown
/// away: a client that is still sending gets to see the answer instead of a reset.
pub struct Guarded<B>
where
    B: Body<Data = Bytes> + Unpin + Send + 'static,
{
    /// `None` once it has ended.
    inner: Option<B>,
    began: Instant,
    received: u64,
    /// What its connection had received when it began.
    line_received: usize,
    /// Since when nothing is at hand, and the timer for that.
    slow: Option<(Instant, Pin<Box<Sleep>>)>,
    /// Its request's. `None` for the decoded form of a body that has its own guard: that is neither timed nor drained.
    charge: Option<Arc<Charge>>,
    /// The most that it may have, all of which counts towards the charge. `None`: its reader has set memory aside.
    limit: Option<usize>,
}

impl<B> Guarded<B>
where
    B: Body<Data = Bytes> + Unpin + Send + 'static,
{
    /// Counts towards `charge`, and errors beyond `limit` bytes.
    pub(crate) fn new(inner: B, limit: usize, charge: &Arc<Charge>) -> Self {
        let mut body = Self::uncounted(inner, charge);
        body.limit = Some(limit);
        body
    }

    /// For one who has set memory aside for what it reads.
    pub fn uncounted(inner: B, charge: &Arc<Charge>) -> Self {
        let mut body = Self::untimed(inner);
        body.charge = Some(charge.clone());
        body.line_received = body.received_on_line().unwrap_or(0);
        body
    }

    /// Neither timed nor drained.
    pub fn untimed(inner: B) -> Self {
        Self {
            inner: Some(inner),
            began: Instant::now(),
            received: 0,
            line_received: 0,
            slow: None,
            charge: None,
            limit: None,
        }
    }

    /// Drops the rest without reading it.
    pub fn abandon(&mut self) {
        self.inner = None;
    }

    /// Nobody has read it for so long: that was not the client's doing.
    pub(crate) fn on_rest(&mut self, rested: Duration) {
        self.began += rested;
    }

    /// Since it began. `None`: it has the connection to itself.
    fn received_on_line(&self) -> Option<usize> {
        let line = self.charge.as_ref()?.transit().line.as_ref()?;
        Some(line.received.load(Ordering::Relaxed).wrapping_sub(self.line_received))
    }

    /// When it is given up, if nothing more comes. The requests of one connection share its rate.
    fn limit_at(&self, silent_since: Instant) -> Instant {
        let received = self.received.max(self.received_on_line().unwrap_or(0) as u64);
        (self.began + Duration::from_secs(received / BYTES_PER_S_MIN)).min(silent_since) + BEHIND_MAX
    }

    fn count(&mut self, bytes: usize) -> Result<(), Error> {
        self.received += bytes as u64;
        match self.limit.zip(self.charge.as_ref()) {
            Some((limit, _)) if self.received > limit as u64 => Err(too_large(limit)),
            Some((_, charge)) => charge.add(bytes + PIECE_BYTES),
            None => Ok(()),
        }
    }
}

impl<B> Drop for Guarded<B>
where
    B: Body<Data = Bytes> + Unpin + Send + 'static,
{
    fn drop(&mut self) {
        let Some(rest) = self.inner.take().filter(|inner| !inner.is_end_stream()) else { return };
        // Without a place its stream is reset.
        if let Some(Ok(place)) = self.charge.as_ref().map(|charge| charge.place(DRAIN_STATE_BYTES))
            && Handle::try_current().is_ok()
        {
            tasks::spawn(async move {
                drain(rest, 0).await;
                drop(place);
            });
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
                    if let Err(error) = this.count(frame.data_ref().map_or(0, Bytes::len)) {
                        return Poll::Ready(Some(Err(Refused::boxed(error))));
                    }
                }
                _ => this.inner = None,
            }
            return Poll::Ready(frame.map(|frame| frame.map_err(Into::into)));
        }
        if this.charge.is_none() {
            return Poll::Pending;
        }
        loop {
            let since = this.slow.as_ref().map_or_else(Instant::now, |(since, _)| *since);
            let limit = this.limit_at(since);
            let (_, slow) = this.slow.get_or_insert_with(|| (since, Box::pin(sleep_until(limit))));
            ready!(slow.as_mut().poll(cx));
            if limit <= slow.deadline() {
                break;
            }
            slow.as_mut().reset(limit);
        }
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
pub struct Refused {
    error: Error,
    /// What tonic looks for along the sources, and answers with.
    #[source]
    status: tonic::Status,
}

impl Refused {
    pub fn boxed(error: Error) -> BodyError {
        let status = to_status(&error);
        Box::new(Self { error, status })
    }
}

pub fn too_large(limit: usize) -> Error {
    Error::owned(
        Code::TooLarge(limit as u64),
        format!("the request is over the limit of {limit} bytes: send less at once"),
    )
}

pub fn stalled() -> Error {
    Error::new(
        Code::Timeout,
        "the request body arrives too slowly: idle for 30 s, or 30 s behind a rate of 4 KiB/s",
    )
}

/// Why a body could not be read.
pub(crate) enum Unread {
    /// Over the limit; read to its end all the same.
    TooLarge,
    /// Over the limit, and too long to be read to its end: the connection must be closed after the answer.
    TooLargeToDrain,
    /// It stalled, or the connection broke.
    Broken(Error),
}

/// Reads a whole body, as the pieces that it came in. One over `limit` is read to its end and thrown away.
pub(crate) async fn read_pieces<B>(body: B, limit: usize, charge: &Arc<Charge>) -> Result<Vec<Bytes>, Unread>
where
    B: Body<Data = Bytes> + Unpin + Send + 'static,
    B::Error: Into<BodyError>,
{
    if body.size_hint().lower() > DRAIN_BYTES_MAX {
        return Err(Unread::TooLargeToDrain);
    }
    let mut body = Guarded::uncounted(body, charge);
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
            charge.add(data.len() + PIECE_BYTES).map_err(Unread::Broken)?;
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
pub fn until_sent(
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
pub fn broken(error: &BodyError) -> Error {
    match error.downcast_ref::<Refused>() {
        Some(refused) => refused.error.clone(),
        None => Error::owned(Code::Invalid, format!("the request body was interrupted: {error}")),
    }
}

/// A request's body over HTTP/2. hyper takes some resets of a stream for its end: here they are errors, so that half an
/// object is not stored as a whole one.
pub struct ToItsEnd<B>(pub B);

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
    use futures_util::{StreamExt as _, stream};
    use http_body_util::{Full, StreamBody};
    use node_objects::{Budget, Principal};

    use super::*;

    const BUDGET_BYTES: usize = 64 << 20;

    fn budget() -> Budget {
        Budget::new("test", BUDGET_BYTES, false)
    }

    fn charge(budget: &Budget) -> Arc<Charge> {
        budget.charge(&Principal::default())
    }

    #[tokio::test]
    async fn over_the_limit_is_drained() {
        let body = Full::new(Bytes::from(vec![1; 100]));
        let charge = charge(&budget());
        assert_eq!(
            read_pieces(body.clone(), 100, &charge).await.ok().map(|pieces| pieces.concat().len()),
            Some(100)
        );
        assert!(matches!(read_pieces(body, 99, &charge).await, Err(Unread::TooLarge)));
    }

    #[tokio::test]
    async fn a_stream_of_messages_ends_at_the_limit_of_one() {
        let endless = stream::repeat_with(|| Ok::<_, BodyError>(Frame::data(Bytes::from(vec![1; 100]))));
        let budget = budget();
        let mut body = Guarded::new(StreamBody::new(endless), 250, &charge(&budget));
        assert!(body.frame().await.unwrap().is_ok() && body.frame().await.unwrap().is_ok());
        assert_eq!(broken(&body.frame().await.unwrap().unwrap_err()).code, Code::TooLarge(250));
        body.abandon();
    }

    #[tokio::test(start_paused = true)]
    async fn bodies_on_one_slow_connection_share_its_rate() {
        let line = Arc::new(node_env::counted::Moved::default());
        let transit = node_objects::Transit { line: Some(line.clone()), ..Default::default() };
        let drops = stream::iter(0..100).then(move |_| {
            let line = line.clone();
            async move {
                tokio::time::sleep(Duration::from_secs(10)).await;
                line.received.fetch_add(100_000, Ordering::Relaxed);
                Ok::<_, BodyError>(Frame::data(Bytes::from(vec![1; 1000])))
            }
        });
        let charge = budget().charge(&Principal::default().in_transit(transit));
        let read = read_pieces(StreamBody::new(Box::pin(drops)), 100_000, &charge).await;
        assert_eq!(read.ok().map(|pieces| pieces.len()), Some(100));
    }

    #[tokio::test]
    async fn all_requests_together_are_bounded() {
        let budget = budget();
        let others = charge(&budget);
        others.add(BUDGET_BYTES - 50).unwrap();
        let body = Full::new(Bytes::from(vec![1; 100]));
        let Err(Unread::Broken(error)) = read_pieces(body.clone(), 100, &charge(&budget)).await else {
            panic!("it must be refused");
        };
        assert_eq!(error.code, Code::Overloaded);
        drop(others);
        assert!(read_pieces(body, 100, &charge(&budget)).await.is_ok());
        assert_eq!(budget.held_bytes(), 0);
    }

    #[tokio::test(start_paused = true)]
    async fn a_stalled_body_is_given_up() {
        let never = stream::pending::<Result<Frame<Bytes>, BodyError>>();
        let Err(Unread::Broken(error)) = read_pieces(StreamBody::new(never), 10, &charge(&budget())).await
        else {
            panic!("it must be given up");
        };
        assert_eq!(error.code, Code::Timeout);
    }

    #[tokio::test(start_paused = true)]
    async fn so_is_one_that_stalls_after_much_has_come() {
        let much = stream::iter([Ok::<_, BodyError>(Frame::data(Bytes::from(vec![1; 1 << 20])))]);
        let stalls = much.chain(stream::pending());
        let (budget, began) = (budget(), Instant::now());
        let read = read_pieces(StreamBody::new(stalls), 2 << 20, &charge(&budget)).await;
        assert!(matches!(read, Err(Unread::Broken(_))) && began.elapsed() < Duration::from_secs(60));
    }

    #[tokio::test(start_paused = true)]
    async fn so_is_one_that_comes_byte_by_byte() {
        let drops = stream::unfold((), |()| async {
            tokio::time::sleep(Duration::from_secs(29)).await;
            Some((Ok::<_, BodyError>(Frame::data(Bytes::from_static(b"x"))), ()))
        });
        let (budget, began) = (budget(), Instant::now());
        let body = StreamBody::new(Box::pin(drops));
        assert!(matches!(read_pieces(body, 100, &charge(&budget)).await, Err(Unread::Broken(_))));
        assert!(began.elapsed() < Duration::from_secs(60));
    }

    #[tokio::test]
    async fn small_pieces_count_as_what_they_take() {
        let pieces =
            stream::iter((0..100).map(|_| Ok::<_, BodyError>(Frame::data(Bytes::from_static(b"x")))));
        let budget = budget();
        let charge = charge(&budget);
        let read = read_pieces(StreamBody::new(pieces), 100, &charge).await;
        assert_eq!(read.ok().map(|pieces| pieces.len()), Some(100));
        assert_eq!(budget.held_bytes(), 100 * (1 + PIECE_BYTES));
    }
}
