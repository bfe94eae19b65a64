//! The `Chunks` service: large objects, and what a stream of unknown length becomes.

use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{Either, ready};
use futures_util::{Stream, StreamExt as _, TryStreamExt as _};
use holdfast_core::condition::Condition;
use holdfast_core::error::{Code, Error, Invalid};
use holdfast_core::hash_tree::{CHUNK_BYTES, Hash, HashTree};
use holdfast_core::ids::{ObjectName, UploadId};
use holdfast_core::record::Record;
use holdfast_core::upload::OBJECT_BYTES_MAX;
use holdfast_proto::convert::{condition_from_wire, hash_from_slice};
use holdfast_proto::v1;
use tokio::runtime::Handle;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep};
use tonic::{Request, Response, Status};

use super::chunk_body::ChunkBody;
use super::objects::{answer, open};
use super::request::{Head, Put, check_head, object_info, object_of, op_id};
use super::{AnswerRoom, DEADLINE_DEFAULT, DEADLINE_MAX, ObjectsService, Operations, Writer, to_status};
use crate::engine::{NewChunk, NewObject};
use crate::env::tasks;
use crate::uploads::LargeBody;

/// Chunks of one stream that are being written at a time.
const WRITES: usize = 4;
/// Chunks of all streams that are being written while their streams are read on. Beyond them a stream holds one chunk.
pub(super) const WRITES_BEHIND: usize = 16;
/// A chunk of a stream has so long to be taken: the stream cannot be had again, and a replica that has just started
/// hashes what it has first. Browsers have as much patience.
const CHUNK_PATIENCE: Duration = Duration::from_secs(300);
/// Before a chunk that was refused at once is tried again.
const CHUNK_PAUSE: Duration = Duration::from_secs(1);

/// A body that has come in and is no object yet.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Uploaded {
    pub(crate) upload: UploadId,
    pub(crate) size: u64,
    pub(crate) hash: Hash,
}

/// An upload that is given up when this is dropped: also where the client goes, and nobody goes on with its request.
pub(crate) struct Unnamed<O: Operations> {
    writer: Writer<O>,
    upload: Option<(ObjectName, UploadId)>,
}

impl<O: Operations> Unnamed<O> {
    /// It has become an object, perhaps.
    pub(crate) fn keep(mut self) {
        self.upload = None;
    }
}

impl<O: Operations> Drop for Unnamed<O> {
    fn drop(&mut self) {
        if let Some((name, upload)) = self.upload.take()
            && Handle::try_current().is_ok()
        {
            let writer = self.writer.clone();
            tasks::spawn(async move { writer.give_up(&name, upload).await });
        }
    }
}

/// The results of `writes`, in order. The next one is fetched beside one that is under way only while that has one of
/// the `turns`. Nobody waits for a turn: it may be held for replicas that are away.
#[allow(clippy::async_yields_async, reason = "a write that has a turn is handed on unfinished")]
fn write_behind<F: Future<Output: Send> + Send>(
    writes: impl Stream<Item = F> + Send,
    turns: &Semaphore,
) -> impl Stream<Item = F::Output> + Send {
    let begin = move |write: F| async move {
        match turns.try_acquire() {
            Ok(turn) => Either::Left(async move {
                let _turn = turn;
                write.await
            }),
            Err(_) => Either::Right(ready(write.await)),
        }
    };
    writes.then(begin).buffered(WRITES)
}

impl<O: Operations> Writer<O> {
    /// Takes in a body of more than one chunk. Each piece is 1 MiB, but for the last. What has come of one that breaks
    /// off is given up.
    pub(crate) async fn upload(
        &self,
        name: &ObjectName,
        pieces: impl Stream<Item = Result<Bytes, Error>> + Send,
    ) -> Result<(Uploaded, Unnamed<O>), Error> {
        let upload = self.fresh_upload_id();
        let unnamed = Unnamed { writer: self.clone(), upload: Some((name.clone(), upload)) };
        let write = |(index, bytes): (u64, Result<Bytes, Error>)| async move {
            let bytes = bytes?;
            if index >= OBJECT_BYTES_MAX / CHUNK_BYTES {
                return Err(object_too_large());
            }
            let len = bytes.len() as u64;
            let chunk = NewChunk { index, bytes, hash: None };
            Ok((len, self.write_chunk(name, upload, chunk).await?))
        };
        let numbered = pieces.enumerate().map(|(index, bytes)| (index as u64, bytes));
        let written = write_behind(numbered.map(write), &self.behind).try_collect().await;
        let chunks: Vec<(u64, Hash)> = written?;
        let size = chunks.iter().map(|(len, _)| len).sum();
        let mut tree = chunks.into_iter().map(|(_, hash)| hash).collect();
        HashTree::new(size).grow(&mut tree);
        let hash = *tree.last().expect("a tree has a root");
        Ok((Uploaded { upload, size, hash }, unnamed))
    }

    fn fresh_upload_id(&self) -> UploadId {
        let mut random = [0; 16];
        self.ambient.random(&mut random);
        UploadId(u128::from_be_bytes(random))
    }

    /// Refuses before any byte is moved what would be refused after all of them. What decides is the look at the end.
    pub(crate) async fn check_condition(
        &self,
        name: &ObjectName,
        condition: Condition,
        deadline: Instant,
    ) -> Result<(), Error> {
        if condition == Condition::Always {
            return Ok(());
        }
        let (current, tombstone) = match self.operations.head(name.clone(), deadline).await {
            Ok(record) => (Some(record.version), None),
            Err(error) if error.code == Code::NotFound => (None, error.tombstone.map(|version| *version)),
            Err(error) => return Err(error),
        };
        if condition.holds(current) {
            return Ok(());
        }
        // A copy has two keys.
        let message = format!("the condition on {} does not hold: nothing was stored", name.key.as_str());
        Err(Error::owned(Code::ConditionFailed(current), message).with_tombstone(tombstone))
    }

    /// Again and again, while only time is wanting.
    async fn write_chunk(&self, name: &ObjectName, upload: UploadId, chunk: NewChunk) -> Result<Hash, Error> {
        let until = Instant::now() + CHUNK_PATIENCE;
        loop {
            let deadline = until.min(Instant::now() + DEADLINE_MAX);
            match self.operations.write_chunk(name.clone(), upload, chunk.clone(), deadline).await {
                Err(error) if error.code.is_transient() && Instant::now() + CHUNK_PAUSE < until => {}
                written => return written,
            }
            sleep(CHUNK_PAUSE).await;
        }
    }

    /// Makes an upload an object. An attempt before this one may have done so with an upload of its own: then this one
    /// is given up, and nobody waits for that.
    pub(crate) async fn put_uploaded(&self, put: Put, deadline: Instant) -> Result<Record, Error> {
        let repeated = put.object.upload.filter(|_| put.retry).map(|(upload, _)| (put.name.clone(), upload));
        let record = self.put(put, deadline).await?;
        if let Some((name, upload)) = repeated {
            let (writer, version) = (self.clone(), record.version);
            tasks::spawn(async move {
                if let Ok(written) = writer.written(&name, version, Instant::now() + DEADLINE_DEFAULT).await {
                    writer.give_up_if_spare(&name, upload, &written).await;
                }
            });
        }
        Ok(record)
    }

    /// Gives an upload up if the record that its operation has written names another.
    pub(super) async fn give_up_if_spare(&self, name: &ObjectName, upload: UploadId, written: &Record) {
        if written.object().is_some_and(|object| object.upload != Some(upload)) {
            self.give_up(name, upload).await;
        }
    }

    /// Best effort: what stays goes by itself, later.
    pub(crate) async fn give_up(&self, name: &ObjectName, upload: UploadId) {
        drop(self.operations.abort(name.clone(), upload, Instant::now() + DEADLINE_DEFAULT).await);
    }
}

/// The refusal of an object over the limit.
pub(crate) fn object_too_large() -> Error {
    Error::new(Code::TooLarge(OBJECT_BYTES_MAX), "an object has 100 GiB at most")
}

/// Which upload of an object is meant.
fn upload_of(name: &ObjectName, id: &[u8]) -> Result<UploadId, Invalid> {
    Ok(UploadId::from_slice(id)?.of_object(name))
}

impl<O: Operations> ObjectsService<O> {
    async fn complete(
        &self,
        request: v1::CompleteRequest,
        deadline: Instant,
    ) -> Result<v1::PutResponse, Error> {
        let arrival = self.note(&request.op_id, request.to_life, request.attempt, request.retry);
        arrival.check()?;
        let retry = request.retry || arrival.may_be_copy();
        let carried_out = async {
            let put = put_of_upload(request, retry)?;
            let key = put.name.key.clone();
            let record = self.writer.put_uploaded(put, deadline).await?;
            Ok(v1::PutResponse { info: Some(object_info(&key, record.version, object_of(&record)?)) })
        };
        arrival.settle(carried_out.await, |_| false)
    }
}

/// The put that makes an upload an object, checked.
fn put_of_upload(request: v1::CompleteRequest, retry: bool) -> Result<Put, Error> {
    let name = ObjectName::new(&request.bucket, &request.key)?;
    let upload = upload_of(&name, &request.upload)?;
    match request.size {
        0 => return Err(Invalid::new("an empty object needs no upload: put it").into()),
        1..=OBJECT_BYTES_MAX => {}
        _ => return Err(object_too_large()),
    }
    let object = new_upload(
        check_head(&name, request.content_type, request.metadata, request.headers)?,
        Uploaded { upload, size: request.size, hash: hash_from_slice(&request.hash)? },
    );
    let condition = condition_from_wire(request.condition.as_ref())?;
    Ok(Put { name, op: op_id(&request.op_id)?, retry, condition, object })
}

/// An object whose body an upload has brought.
pub(crate) fn new_upload(Head { content_type, metadata, headers }: Head, uploaded: Uploaded) -> NewObject {
    let Uploaded { upload, size, hash } = uploaded;
    NewObject { content_type, metadata, headers, body: Bytes::new(), upload: Some((upload, size)), hash }
}

#[tonic::async_trait]
impl<O: Operations> v1::chunks_server::Chunks for ObjectsService<O> {
    async fn begin(&self, request: Request<v1::BeginRequest>) -> Result<Response<v1::BeginResponse>, Status> {
        let (request, deadline) = open(request)?;
        answer(
            async {
                let name = ObjectName::new(&request.bucket, &request.key)?;
                if request.size > OBJECT_BYTES_MAX {
                    return Err(object_too_large());
                }
                let head = check_head(&name, request.content_type, request.metadata, request.headers)?;
                self.operations().check_headers(&head.headers)?;
                let condition = condition_from_wire(request.condition.as_ref())?;
                self.writer.check_condition(&name, condition, deadline).await?;
                Ok(v1::BeginResponse { upload: self.writer.fresh_upload_id().to_bytes().to_vec().into() })
            }
            .await,
        )
    }

    async fn write(
        &self,
        request: Request<v1::WriteChunkRequest>,
    ) -> Result<Response<v1::WriteChunkResponse>, Status> {
        let (request, deadline) = open(request)?;
        answer(
            async {
                self.metrics.count_bytes_in(request.body.len());
                let name = ObjectName::new(&request.bucket, &request.key)?;
                let upload = upload_of(&name, &request.upload)?;
                if !(1..=CHUNK_BYTES).contains(&(request.body.len() as u64)) {
                    return Err(Invalid::new("a chunk has 1 byte to 1 MiB").into());
                }
                if request.index >= OBJECT_BYTES_MAX / CHUNK_BYTES {
                    return Err(object_too_large());
                }
                let hash = (!request.hash.is_empty()).then(|| hash_from_slice(&request.hash)).transpose()?;
                let chunk = NewChunk { index: request.index, bytes: request.body, hash };
                let hash = self.operations().write_chunk(name, upload, chunk, deadline).await?;
                Ok(v1::WriteChunkResponse { hash: hash.to_vec().into() })
            }
            .await,
        )
    }

    async fn list(
        &self,
        request: Request<v1::ListChunksRequest>,
    ) -> Result<Response<v1::ListChunksResponse>, Status> {
        let (request, deadline) = open(request)?;
        answer(
            async {
                let name = ObjectName::new(&request.bucket, &request.key)?;
                let upload = upload_of(&name, &request.upload)?;
                let chunks = self.operations().uploaded(name, upload, deadline).await?;
                let range = |range: std::ops::Range<u64>| v1::list_chunks_response::Range {
                    first: range.start,
                    count: range.end - range.start,
                };
                Ok(v1::ListChunksResponse { chunks: chunks.into_iter().map(range).collect() })
            }
            .await,
        )
    }

    async fn complete(
        &self,
        request: Request<v1::CompleteRequest>,
    ) -> Result<Response<v1::PutResponse>, Status> {
        let (request, deadline) = open(request)?;
        answer(Self::complete(self, request, deadline).await)
    }

    async fn abort(&self, request: Request<v1::AbortRequest>) -> Result<Response<v1::AbortResponse>, Status> {
        let (request, deadline) = open(request)?;
        answer(
            async {
                let name = ObjectName::new(&request.bucket, &request.key)?;
                let upload = upload_of(&name, &request.upload)?;
                self.operations().abort(name, upload, deadline).await?;
                Ok(v1::AbortResponse {})
            }
            .await,
        )
    }

    async fn read(
        &self,
        request: Request<v1::ReadChunkRequest>,
    ) -> Result<Response<v1::ReadChunkResponse>, Status> {
        let room = AnswerRoom::of(&request);
        let (request, deadline) = open(request)?;
        let read = async {
            let name = (&*request.bucket, &*request.key);
            let body = LargeBody::from_wire(name, &request.upload, request.size, &request.hash)?;
            let chunk = self.operations().read_chunk(&body, request.index, deadline).await?;
            let (bytes, body) = (chunk.bytes.len(), ChunkBody::new(chunk.bytes, &room)?);
            self.metrics.count_bytes_out(bytes);
            let proof = chunk.proof.concat().into();
            let mut response =
                Response::new(v1::ReadChunkResponse { proof, ..v1::ReadChunkResponse::default() });
            response.extensions_mut().insert(body);
            Ok(response)
        };
        read.await.map_err(|error| to_status(&error))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

    use futures_util::future::join_all;
    use futures_util::stream;

    use super::*;

    /// The most chunks that so many streams hold at a time.
    async fn held_by(streams: usize, turns: usize) -> usize {
        let (turns, held, most) = (Semaphore::new(turns), &AtomicUsize::new(0), AtomicUsize::new(0));
        let write = |index: u64| {
            most.fetch_max(held.fetch_add(1, Relaxed) + 1, Relaxed);
            async move {
                sleep(Duration::from_millis(10 - index % 3)).await;
                held.fetch_sub(1, Relaxed);
                index
            }
        };
        let put = |_| write_behind(stream::iter(0..20).map(write), &turns).collect::<Vec<_>>();
        for written in join_all((0..streams).map(put)).await {
            assert!(written.into_iter().eq(0..20));
        }
        most.into_inner()
    }

    #[tokio::test(start_paused = true)]
    async fn many_streams_hold_one_chunk_each_and_share_a_few_more() {
        assert_eq!(held_by(1, WRITES_BEHIND).await, WRITES);
        assert!(held_by(64, WRITES_BEHIND).await <= 64 + WRITES_BEHIND);
        assert_eq!(held_by(3, 0).await, 3);
    }
}
