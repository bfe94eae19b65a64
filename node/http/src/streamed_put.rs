//! A put whose body is one stream of any length, as plain HTTP and `Streams.Put` bring it.

use futures_util::stream::BoxStream;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use holdfast_core::error::Error;
use holdfast_core::hash_tree::Hash;
use holdfast_core::record::Record;
use node_objects::{NewBody, ObjectApi, RequestContext, StreamedPut, Trailer};

use super::pieces::Piece;

/// Stores all of the body or nothing: the new record's head. `expected` is asked for the body's BLAKE3 once the last
/// piece has come.
pub async fn store_pieces(
    api: &ObjectApi,
    context: &RequestContext,
    put: StreamedPut,
    mut first: Option<Piece>,
    rest: BoxStream<'_, Result<Piece, Error>>,
    expected: &(dyn Fn() -> Option<Hash> + Sync),
) -> Result<Record, Error> {
    api.check_headers(&put.head.headers)?;
    api.put_body(context, put, new_body(&mut first, rest), &|| Trailer {
        hash: expected(),
        ..Trailer::default()
    })
    .await
}

/// A body of one piece stays in `first`, which keeps its memory budget until it is stored.
pub fn new_body<'a>(first: &mut Option<Piece>, rest: BoxStream<'a, Result<Piece, Error>>) -> NewBody<'a> {
    match first.take_if(|piece| !piece.is_last) {
        Some(first) => {
            NewBody::Chunks(stream::iter([Ok(first)]).chain(rest).map_ok(Piece::into_bytes).boxed())
        }
        None => NewBody::Whole(first.as_ref().map(|piece| piece.bytes.clone()).unwrap_or_default()),
    }
}
