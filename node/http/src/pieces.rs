//! The bodies of plain PUTs and of `Streams.Put`: of any length, read in pieces of one size, in memory that all of them share.
//!
//! Room for a piece is set aside before it is read, and is free again once nobody has the piece any more. Who finds
//! none waits: a body that is refused in the middle has to come again from its start. Nobody waits with a piece that is
//! not on its way to the disks already, so the others' waiting ends.

use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures_util::{Stream, stream};
use holdfast_core::error::Error;
use http_body::Body;
use http_body_util::BodyExt as _;
use node_objects::{Budget, Charge, ObjectApi, Principal};
use tokio::time::Instant;

use super::body::{BodyError, Guarded, broken};

/// About the most that a connection hands over at a time: by so much the reading goes beyond a piece.
pub const FRAME_BYTES: usize = 64 << 10;
/// A body that has begun waits for room as long as its pieces may take to be written, which is what the others wait for.
const GO_ON_WITHIN: Duration = Duration::from_secs(300);

/// The memory for the pieces of one request. Cheap to clone.
#[derive(Clone)]
pub struct Room {
    all: Budget,
    /// For bodies that announce one piece at most: large and silent ones do not keep them out.
    small: Budget,
    principal: Principal,
}

impl Room {
    pub fn of(api: &ObjectApi, principal: &Principal) -> Self {
        let budgets = api.budgets();
        Self {
            all: budgets.uploads.clone(),
            small: budgets.small_uploads.clone(),
            principal: principal.clone(),
        }
    }

    async fn take(&self, bytes: usize, is_small: bool, has_begun: bool) -> Result<Arc<Charge>, Error> {
        let mut taken = self.all.charge(&self.principal);
        if !taken.try_reserve(bytes) {
            if is_small {
                taken = self.small.charge(&self.principal);
            }
            if has_begun {
                taken.reserve_within(bytes, GO_ON_WITHIN).await?;
            } else {
                taken.reserve(bytes).await?;
            }
        }
        Ok(taken)
    }
}

/// A part of a body. Its room is taken as long as it lives.
#[derive(Clone)]
pub struct Piece {
    pub bytes: Bytes,
    pub is_last: bool,
    _room: Arc<Charge>,
}

impl Piece {
    /// The same for those who know nothing of room: it is taken until the last of them has dropped the bytes.
    pub(crate) fn into_bytes(self) -> Bytes {
        Bytes::from_owner(self)
    }
}

impl AsRef<[u8]> for Piece {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

/// Reads a body in pieces of `size` bytes. The last may be shorter; an empty body has none.
pub fn in_pieces<B>(body: B, size: usize, room: &Room) -> impl Stream<Item = Result<Piece, Error>> + use<B>
where
    B: Body<Data = Bytes> + Unpin + Send + 'static,
    B::Error: Into<BodyError>,
{
    pieces_of(Guarded::uncounted(body, &room.all.charge(&room.principal)), size, room)
}

/// As [`in_pieces`], of a body that is guarded already.
pub fn pieces_of<B>(
    body: Guarded<B>,
    size: usize,
    room: &Room,
) -> impl Stream<Item = Result<Piece, Error>> + use<B>
where
    B: Body<Data = Bytes> + Unpin + Send + 'static,
    B::Error: Into<BodyError>,
{
    let is_small = body.size_hint().upper().is_some_and(|bytes| bytes <= size as u64);
    let state = (body, BytesMut::new(), room.clone(), false, Instant::now());
    stream::try_unfold(Some(state), move |state| async move {
        let Some((mut body, mut rest, room, has_begun, left_at)) = state else { return Ok(None) };
        let to_come = body.size_hint().upper().and_then(|bytes| usize::try_from(bytes).ok());
        let wanted = to_come.map_or(size, |bytes| size.min(rest.len() + bytes));
        let taken = room.take(wanted, is_small, has_begun).await?;
        body.on_rest(left_at.elapsed());
        // At once: a buffer that doubles ends twice as large as its room, and leaves as much again to the allocator.
        // A body of unknown length may be a few bytes, unless it has filled a piece before.
        let to_come = to_come.unwrap_or(if rest.is_empty() { 0 } else { usize::MAX });
        rest.reserve(to_come.min((size + FRAME_BYTES).saturating_sub(rest.len())));
        // A little more than a piece: whether it is the last one.
        while rest.len() <= size {
            let Some(frame) = body.frame().await else {
                let last = Piece { bytes: rest.freeze(), is_last: true, _room: taken };
                return Ok((!last.bytes.is_empty()).then_some((last, None)));
            };
            if let Ok(data) = frame.map_err(|error| broken(&error))?.into_data() {
                rest.extend_from_slice(&data);
            }
        }
        // Copied: a part of the piece's memory would keep all of it when its room is free again.
        let tail = BytesMut::from(&rest[size..]);
        rest.truncate(size);
        let piece = Piece { bytes: rest.freeze(), is_last: false, _room: taken };
        Ok(Some((piece, Some((body, tail, room, true, Instant::now())))))
    })
}

#[cfg(test)]
mod tests {
    use futures_util::{StreamExt as _, TryStreamExt as _, future};
    use holdfast_core::error::Code;
    use http_body::Frame;
    use http_body_util::{Full, StreamBody};
    use tokio::time::sleep;

    use super::*;

    impl Room {
        fn new(all: usize, small: usize) -> Self {
            let transit = node_objects::Transit { wait_max: Duration::from_secs(10), ..Default::default() };
            let [all, small] = [all, small].map(|bytes| Budget::new("test", bytes, false));
            Self { all, small, principal: Principal::default().in_transit(transit) }
        }
    }

    #[tokio::test]
    async fn a_body_of_any_length_comes_in_pieces_of_one_size() {
        let room = Room::new(100, 0);
        for (len, expected) in [(0, vec![]), (3, vec![3]), (8, vec![4, 4]), (9, vec![4, 4, 1])] {
            let drops =
                stream::iter((0..len).map(|byte| Ok::<_, BodyError>(Frame::data(Bytes::from(vec![byte])))));
            let pieces: Vec<Piece> = in_pieces(StreamBody::new(drops), 4, &room).try_collect().await.unwrap();
            assert_eq!(pieces.iter().map(|piece| piece.bytes.len()).collect::<Vec<_>>(), expected);
            assert!(pieces.iter().rev().map(|piece| piece.is_last).eq((0..expected.len()).map(|at| at == 0)));
            assert!(pieces.iter().flat_map(|piece| &piece.bytes).copied().eq(0..len));
        }
        assert_eq!(room.all.held_bytes(), 0);
    }

    #[tokio::test]
    async fn what_comes_after_a_piece_does_not_keep_its_memory() {
        let body = Full::new(Bytes::from(vec![1; 25]));
        let mut pieces = Box::pin(in_pieces(body, 10, &Room::new(100, 0)));
        while let Some(piece) = pieces.try_next().await.unwrap() {
            assert!(piece.bytes.is_unique());
        }
    }

    /// Many at a time, each with several pieces on their way to slow disks, and room for a few pieces only.
    #[tokio::test(start_paused = true)]
    async fn bodies_that_have_begun_wait_for_each_other() {
        let (room, pieces) = (Room::new(70, 0), 20);
        let put = || async {
            let write = |piece: Result<Piece, Error>| async {
                let bytes = piece?.into_bytes();
                sleep(Duration::from_millis(500)).await;
                Ok::<_, Error>(bytes.len())
            };
            let body = Full::new(Bytes::from(vec![1; pieces * 10]));
            in_pieces(body, 10, &room).map(write).buffered(4).try_collect::<Vec<_>>().await
        };
        let written = future::join_all((0..50).map(|_| put())).await;
        assert!(written.into_iter().all(|lens| lens.is_ok_and(|lens| lens == vec![10; pieces])));
        assert_eq!(room.all.held_bytes(), 0);
    }

    #[tokio::test(start_paused = true)]
    async fn one_that_finds_no_room_is_refused_before_it_begins() {
        let (room, body) = (Room::new(11, 0), Full::new(Bytes::from_static(b"much more")));
        let others = room.take(8, false, false).await.unwrap();
        let refused = in_pieces(body.clone(), 8, &room).try_collect::<Vec<_>>().await;
        assert_eq!(refused.err().map(|error| error.code), Some(Code::Overloaded));
        drop(others);
        assert_eq!(
            in_pieces(body, 8, &room).map_ok(|piece| piece.bytes.len()).try_collect().await,
            Ok(vec![8, 1])
        );
    }

    #[tokio::test(start_paused = true)]
    async fn small_ones_do_not_wait_for_large_ones() {
        let (room, body) = (Room::new(10, 4), Full::new(Bytes::from_static(b"four")));
        let _large = room.take(10, false, false).await.unwrap();
        let began = Instant::now();
        let first = in_pieces(body.clone(), 10, &room).try_collect::<Vec<_>>().await.unwrap();
        assert_eq!((first.len(), began.elapsed()), (1, Duration::ZERO));
        let second = in_pieces(body, 10, &room).try_collect::<Vec<_>>().await;
        assert_eq!(second.err().map(|error| error.code), Some(Code::Overloaded));
    }

    /// Only the client's own time counts against it.
    #[tokio::test(start_paused = true)]
    async fn a_body_that_had_to_wait_is_not_called_slow() {
        let late = |byte: u8| async move {
            sleep(Duration::from_secs(5)).await;
            Ok::<_, BodyError>(Frame::data(Bytes::from(vec![byte; 10])))
        };
        let body = StreamBody::new(Box::pin(stream::iter(0..5).then(late)));
        let mut pieces = Box::pin(in_pieces(body, 10, &Room::new(40, 0)));
        let mut got = 0;
        while let Some(piece) = pieces.try_next().await.unwrap() {
            got += piece.bytes.len();
            sleep(Duration::from_secs(200)).await;
        }
        assert_eq!(got, 50);
    }
}
