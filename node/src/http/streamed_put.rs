//! A put whose body is one stream of any length, as plain HTTP and `Streams.Put` bring it.

use std::time::Duration;

use futures_util::{Stream, StreamExt as _, TryStreamExt as _, stream};
use holdfast_core::condition::Condition;
use holdfast_core::error::{Code, Error};
use holdfast_core::hash_tree::Hash;
use holdfast_core::ids::{ObjectName, OpId};
use holdfast_core::record::Record;
use tokio::time::Instant;

use super::pieces::Piece;
use crate::service::{
    DEADLINE_DEFAULT, DEADLINE_MAX, Head, Operations, Put, Writer, damaged_body, new_object, new_upload,
};

/// A slow disk makes so many bytes durable in a millisecond: what the client library counts on too.
const SEALED_BYTES_PER_MS: u64 = 8 << 10;

/// All of it but the body, checked. The fields are as in [`Put`].
pub(super) struct StreamedPut {
    pub(super) name: ObjectName,
    pub(super) op: Option<OpId>,
    pub(super) retry: bool,
    pub(super) condition: Condition,
    pub(super) head: Head,
}

impl StreamedPut {
    /// Stores all of the body or nothing: the new record's head. `expected` is asked for the body's BLAKE3 once the last
    /// piece has come.
    pub(super) async fn store<O: Operations>(
        self,
        writer: &Writer<O>,
        first: Option<Piece>,
        rest: impl Stream<Item = Result<Piece, Error>> + Send,
        expected: impl FnOnce() -> Option<Hash>,
    ) -> Result<Record, Error> {
        let Self { name, op, retry, condition, head } = self;
        writer.operations.check_headers(&head.headers)?;
        let put = |object| Put { name: name.clone(), op, retry, condition, object };
        let first = match first {
            Some(first) if !first.is_last => first,
            // It keeps its room until it is stored.
            whole => {
                let body = whole.as_ref().map(|piece| piece.bytes.clone()).unwrap_or_default();
                let object = new_object(head, body, expected().as_ref().map(Hash::as_slice))?;
                return writer.put(put(object), Instant::now() + DEADLINE_DEFAULT).await;
            }
        };
        let pieces = stream::iter([Ok(first)]).chain(rest).map_ok(Piece::into_bytes);
        let (uploaded, upload) = match (writer.upload(&name, pieces).await, op) {
            (Err(refusal), Some(op)) if retry && refusal.code == Code::DiskFull => {
                return writer.written_before(&name, op, refusal, Instant::now() + DEADLINE_DEFAULT).await;
            }
            (uploaded, _) => uploaded?,
        };
        if expected().is_some_and(|expected| expected != uploaded.hash) {
            return Err(damaged_body());
        }
        let object = new_upload(head, uploaded);
        // It takes long to make much durable, and twice as long where a replica has to hash it first, after a start.
        let time = DEADLINE_MAX.max(Duration::from_millis(2 * uploaded.size / SEALED_BYTES_PER_MS));
        let outcome = writer.put_uploaded(put(object), Instant::now() + time).await;
        if outcome.as_ref().err().is_none_or(|error| error.code == Code::OutcomeUnknown) {
            upload.keep();
        }
        outcome
    }
}
