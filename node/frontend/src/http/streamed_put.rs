//! A put whose body is one stream of any length, as plain HTTP and `Streams.Put` bring it.

use futures_util::stream::BoxStream;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use holdfast_core::error::Error;
use holdfast_core::hash_tree::Hash;
use holdfast_core::record::Record;
use node_objects::{ObjectApi, Put, RequestContext, StreamedPut, new_object};

use super::pieces::Piece;

/// Stores all of the body or nothing: the new record's head. `expected` is asked for the body's BLAKE3 once the last
/// piece has come.
pub(super) async fn store_pieces(
    api: &ObjectApi,
    context: &RequestContext,
    put: StreamedPut,
    first: Option<Piece>,
    rest: BoxStream<'_, Result<Piece, Error>>,
    expected: &(dyn Fn() -> Option<Hash> + Sync),
) -> Result<Record, Error> {
    api.check_headers(&put.head.headers)?;
    match first {
        Some(first) if !first.is_last => {
            let pieces = stream::iter([Ok(first)]).chain(rest).map_ok(Piece::into_bytes);
            api.put_stream(context, put, pieces.boxed(), expected).await
        }
        // It keeps its room until it is stored.
        whole => {
            let StreamedPut { name, op, retry, condition, head } = put;
            let body = whole.as_ref().map(|piece| piece.bytes.clone()).unwrap_or_default();
            let object = new_object(head, body, expected().as_ref().map(Hash::as_slice))?;
            api.put(&context.renewed(), Put { name, op, retry, condition, object }).await
        }
    }
}
