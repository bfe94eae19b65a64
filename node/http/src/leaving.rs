//! Answers on their way out: what they hold is counted, and a client that takes nothing is noticed.
//!
//! hyper asks a body for more when there is room for it. A client that reads nothing, or opens no window, would keep
//! its answers in memory, and its connection, for ever.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use http_body::{Frame, SizeHint};
use node_objects::Charge;
use tokio::time::Instant;
use tonic::Status;
use tonic::body::Body;

use super::line_speed::{LineSpeed, PIECE_BYTES};

/// How many answers of a connection wait for their client, by the look at which they began to (see [`Self::look`]).
#[derive(Clone, Default)]
pub(crate) struct Waiting(Arc<Looks>);

#[derive(Default)]
struct Looks {
    count: AtomicUsize,
    /// By the number of the look before which they began.
    began: [AtomicUsize; 3],
    speed: LineSpeed,
}

impl Waiting {
    /// Whether an answer has waited since before the last look, with nothing taken of it.
    pub(crate) fn look(&self) -> bool {
        let count = self.0.count.fetch_add(1, Ordering::Relaxed);
        self.0
            .began
            .iter()
            .enumerate()
            .any(|(at, began)| at != count % 3 && began.load(Ordering::Relaxed) > 0)
    }

    fn begin(&self) -> Arc<Wait> {
        let began = self.0.count.load(Ordering::Relaxed) % 3;
        self.0.began[began].fetch_add(1, Ordering::Relaxed);
        Arc::new(Wait { looks: self.0.clone(), began })
    }
}

/// A piece is on its way until the last one has dropped this.
struct Wait {
    looks: Arc<Looks>,
    began: usize,
}

impl Drop for Wait {
    fn drop(&mut self) {
        self.looks.began[self.began].fetch_sub(1, Ordering::Relaxed);
    }
}

/// HTTP/2 keeps a piece until the client has room for all of it, also when the answer has ended.
struct Piece {
    bytes: Bytes,
    wait: Arc<Wait>,
    /// `None`: a small one, which is not worth a look at the clock.
    given_at: Option<Instant>,
}

impl Drop for Piece {
    fn drop(&mut self) {
        if let Some(given_at) = self.given_at {
            self.wait.looks.speed.on_left(self.bytes.len(), given_at);
        }
    }
}

impl AsRef<[u8]> for Piece {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

/// An answer's body. hyper is given a piece at a time: what it has not taken yet stays here, and counts. Of each answer
/// it keeps the last piece.
pub(crate) struct Leaving {
    inner: Body,
    /// Of a piece that was too large to go at once.
    rest: Bytes,
    /// A piece was given, and nobody has come for the next: since when.
    waits: Option<Arc<Wait>>,
    waiting: Waiting,
    charge: Option<Arc<Charge>>,
}

impl Leaving {
    pub(crate) fn new(inner: Body, waiting: &Waiting, charge: Option<Arc<Charge>>) -> Self {
        Self { inner, rest: Bytes::new(), waits: None, waiting: waiting.clone(), charge }
    }
}

impl http_body::Body for Leaving {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let this = &mut *self;
        this.waits = None;
        if this.rest.is_empty() {
            let frame = ready!(Pin::new(&mut this.inner).poll_frame(cx));
            match frame.map(|frame| frame.map(Frame::into_data)) {
                Some(Ok(Ok(data))) => {
                    this.rest = match &this.charge {
                        Some(charge) => charge.hold(data),
                        None => data,
                    };
                }
                Some(Ok(Err(other))) => return Poll::Ready(Some(Ok(other))),
                Some(Err(error)) => return Poll::Ready(Some(Err(error))),
                None => return Poll::Ready(None),
            }
        }
        let most =
            if this.rest.len() > PIECE_BYTES { this.waiting.0.speed.piece_bytes() } else { PIECE_BYTES };
        let bytes = this.rest.split_to(this.rest.len().min(most));
        let wait = this.waits.insert(this.waiting.begin()).clone();
        let given_at = (bytes.len() >= PIECE_BYTES).then(Instant::now);
        Poll::Ready(Some(Ok(Frame::data(Bytes::from_owner(Piece { bytes, wait, given_at })))))
    }

    fn is_end_stream(&self) -> bool {
        self.rest.is_empty() && self.inner.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        let (inner, rest) = (self.inner.size_hint(), self.rest.len() as u64);
        let mut hint = SizeHint::new();
        hint.set_lower(inner.lower() + rest);
        if let Some(upper) = inner.upper() {
            hint.set_upper(upper + rest);
        }
        hint
    }
}

#[cfg(test)]
mod tests {
    use futures_util::stream;
    use http_body_util::{BodyExt as _, StreamBody};
    use node_objects::{Budget, Principal};

    use super::*;

    /// One `GET` of a large object had all other reads refused until it had ended.
    #[tokio::test]
    async fn of_a_long_answer_only_what_has_not_left_counts() {
        let piece = Bytes::from(vec![7; 1 << 20]);
        let pieces = stream::iter((0..1_000).map(move |_| Ok::<_, Status>(Frame::data(piece.clone()))));
        let budget = Budget::new("test", 8 << 20, false);
        let body = Body::new(StreamBody::new(pieces));
        let mut answer = Leaving::new(body, &Waiting::default(), Some(budget.charge(&Principal::default())));
        let mut left = 0;
        while let Some(frame) = answer.frame().await {
            left += frame.unwrap().into_data().unwrap().len();
        }
        assert_eq!(left, 1_000 << 20);
        assert_eq!(budget.held_bytes(), 0, "its request has not ended, and holds nothing");
    }
}
