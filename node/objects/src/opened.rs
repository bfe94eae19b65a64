//! The one reader of objects' bodies, whether they are in their record or in an upload.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::stream::{BoxStream, FuturesOrdered};
use futures_util::{Stream, StreamExt as _, TryStreamExt as _, stream};
use holdfast_core::error::{Code, Error};
use holdfast_core::ids::ObjectName;
use holdfast_core::record::{Object, Record};
use holdfast_core::versions::VersionId;
use holdfast_proto::v1;
use node_access::admission::Budget;
use node_access::context::RequestContext;
use node_access::info::info_for;
use node_backend::request::object_of;
use node_env::Workers;
use node_storage::{LargeBody, Proved};

use crate::object_api::ObjectApi;

/// A chunk of a large object is read while the one before is sent, unless all such answers hold more than this. So
/// many keep the disk busy as it is, and each that is taken slowly would hold twice the memory.
const READ_AHEAD_BYTES_MAX: usize = 32 << 20;
const HOLD_EVERY: Duration = Duration::from_secs(10);
/// One version of an object, from [`ObjectApi::open`]. Its ranges are chosen later, because conditions and suffixes need
/// the head.
#[derive(Clone)]
pub struct Opened {
    api: Arc<ObjectApi>,
    context: RequestContext,
    name: ObjectName,
    /// Never a tombstone.
    record: Record,
    /// It was asked for by its version id.
    is_by_id: bool,
}

impl Opened {
    pub(crate) fn new(
        api: Arc<ObjectApi>,
        context: RequestContext,
        name: ObjectName,
        record: Record,
    ) -> Result<Self, Error> {
        object_of(&record)?;
        Ok(Self { api, context, name, record, is_by_id: false })
    }

    /// The same, of a version that need not be current.
    pub(crate) fn by_id(self) -> Self {
        Self { is_by_id: true, ..self }
    }

    /// Its record.
    pub fn record(&self) -> &Record {
        &self.record
    }

    /// Its head.
    pub fn object(&self) -> &Object {
        self.record.object().expect("it was checked")
    }

    /// Its head as the caller sees it.
    pub fn info(&self) -> Result<v1::ObjectInfo, Error> {
        info_for(&self.context.principal, &self.name.key, &self.record)
    }

    /// These bytes, if they are in memory already. Errors unless they are within the object.
    pub fn at_hand(&self, bytes: Range<u64>) -> Result<Option<Bytes>, Error> {
        let object = self.object();
        object.body().upload().is_none().then(|| slice_body(object.body().inline(), bytes)).transpose()
    }

    /// These bytes, each piece verified before it is given.
    pub fn bytes(&self, bytes: Range<u64>) -> BoxStream<'static, Result<Bytes, Error>> {
        self.chunks(bytes).map_ok(|chunk| chunk.bytes).boxed()
    }

    /// The same with proofs. Only a whole chunk of a large object has one. Access is checked again for each chunk.
    pub fn chunks(&self, bytes: Range<u64>) -> BoxStream<'static, Result<Proved, Error>> {
        let body = match LargeBody::of(&self.name, self.object()) {
            _ if bytes.is_empty() => return stream::empty().boxed(),
            Some(body) => Arc::new(body),
            None => return stream::iter([unproved(self.object().body().inline(), bytes)]).boxed(),
        };
        let (api, context, shape) = (self.api.clone(), self.context.clone(), body.shape());
        let id = self.is_by_id.then(|| VersionId::of(self.object()));
        let holder = hold(&api, body.clone());
        let reads = shape.chunks_with(bytes.clone()).map(move |index| {
            let _ = &holder;
            let (api, context, body, bytes) = (api.clone(), context.clone(), body.clone(), bytes.clone());
            async move {
                let read = || async { api.read_opened_chunk(&context.renewed(), &body, id, index).await };
                let chunk = match read().await {
                    // A chunk that is read ahead is not polled while its client is slow, and its deadline runs all the same.
                    Err(error) if error.code.is_transient() => read().await?,
                    chunk => chunk?,
                };
                let place = shape.bytes_of(index);
                let wanted = bytes.start.max(place.start)..bytes.end.min(place.end);
                if wanted == place {
                    return Ok(chunk);
                }
                unproved(Some(&chunk.bytes), wanted.start - place.start..wanted.end - place.start)
            }
        });
        read_ahead(reads, self.api.budgets().large_reads.clone()).boxed()
    }
}

/// Keeps the body's file until the result is dropped. Socket buffers hold megabytes, so a slow client's reads are minutes apart.
fn hold(api: &ObjectApi, body: Arc<LargeBody>) -> Workers {
    let (backend, mut holder) = (api.backend.clone(), Workers::default());
    holder.spawn(async move {
        loop {
            tokio::time::sleep(HOLD_EVERY).await;
            backend.hold(&body);
        }
    });
    holder
}

fn unproved(body: Option<&Bytes>, span: Range<u64>) -> Result<Proved, Error> {
    Ok(Proved { bytes: slice_body(body, span)?, proof: Vec::new() })
}

/// A span of a body. Errors with `Internal` when the engine gave a head where a body was asked for.
fn slice_body(body: Option<&Bytes>, span: Range<u64>) -> Result<Bytes, Error> {
    const NO_BODY: Error =
        Error::new(Code::Internal, "internal error: the record has no body; please report this");
    let body = body.ok_or(NO_BODY)?;
    let start = usize::try_from(span.start).map_err(|_| NO_BODY)?;
    let end = usize::try_from(span.end).map_err(|_| NO_BODY)?;
    if start > end || end > body.len() {
        return Err(NO_BODY);
    }
    // A few bytes of a large body must not keep all of it in memory.
    let is_small = (end - start) * 2 < body.len();
    Ok(if is_small { Bytes::copy_from_slice(&body[start..end]) } else { body.slice(start..end) })
}

/// The results of `reads`, in order. See [`READ_AHEAD_BYTES_MAX`].
fn read_ahead<F: Future>(reads: impl Iterator<Item = F>, all: Budget) -> impl Stream<Item = F::Output> {
    stream::unfold((reads, FuturesOrdered::new()), move |(mut reads, mut under_way)| {
        let width = if all.held_bytes() <= READ_AHEAD_BYTES_MAX { 2 } else { 1 };
        // The one that was read ahead is the only one left.
        under_way.extend(reads.by_ref().take(width - under_way.len()));
        async move { Some((under_way.next().await?, (reads, under_way))) }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_chunk_is_read_ahead_only_while_little_is_held() {
        let (all, begun) = (Budget::new("test", 2 * READ_AHEAD_BYTES_MAX, false), std::cell::Cell::new(0));
        let reads = (0..9).inspect(|_| begun.set(begun.get() + 1)).map(std::future::ready);
        let mut chunks = Box::pin(read_ahead(reads, all.clone()));
        let mut next = async || (chunks.next().await.unwrap(), begun.get());
        assert_eq!([next().await, next().await], [(0, 2), (1, 3)]);
        let others = all.charge(&node_access::principal::Principal::default());
        others.add(READ_AHEAD_BYTES_MAX + 1).unwrap();
        assert_eq!([next().await, next().await], [(2, 3), (3, 4)]);
        drop(others);
        assert_eq!(next().await, (4, 6));
    }
}
