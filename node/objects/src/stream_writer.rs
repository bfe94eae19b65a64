//! Stores a body that arrives as one stream of unknown length.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{Either, ready};
use futures_util::stream::BoxStream;
use futures_util::{Stream, StreamExt as _, TryStreamExt as _};
use holdfast_core::condition::Condition;
use holdfast_core::error::{Code, Error, Reason};
use holdfast_core::hash_tree::{CHUNK_BYTES, ChunkHasher, Hash, HashTree};
use holdfast_core::ids::{ObjectName, OpId, UploadId};
use holdfast_core::record::Record;
use holdfast_core::sometimes;
use holdfast_core::upload::OBJECT_BYTES_MAX;
use node_backend::backend::Backend;
use node_backend::deadline::{DEADLINE_DEFAULT, DEADLINE_MAX};
use node_backend::request::{Head, Put, Uploaded, damaged_body, new_object, new_upload, object_too_large};
use node_env::tasks;
use node_replication::NewChunk;
use tokio::runtime::Handle;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, timeout};

use crate::permits::WritePermit;
use crate::usage::quota::{Growth, Step};

/// Chunks of one stream that are being written at a time.
const WRITES: usize = 4;
/// Chunks of all streams that are being written while their streams are read on. Beyond them a stream holds one chunk.
const WRITES_BEHIND: usize = 16;
/// A chunk of a stream has so long to be taken: the stream cannot be had again, and a replica that has just started
/// hashes what it has first. Browsers have as much patience.
const CHUNK_PATIENCE: Duration = Duration::from_secs(300);
/// Before a chunk that was refused at once is tried again.
const CHUNK_PAUSE: Duration = Duration::from_secs(1);
/// A refusal waits this long for the abort of its upload.
const ABORT_WAIT_MAX: Duration = Duration::from_secs(1);
/// A slow disk makes so many bytes durable in a millisecond: what the client library counts on too.
const SEALED_BYTES_PER_MS: u64 = 8 << 10;

/// A checked put without its body.
#[allow(missing_docs, reason = "the fields are those of `Put`")]
pub struct StreamedPut {
    pub name: ObjectName,
    pub op: Option<OpId>,
    pub retry: bool,
    pub condition: Condition,
    pub head: Head,
}

impl StreamedPut {
    /// With an op id of the node's own.
    pub fn new(name: ObjectName, condition: Condition, head: Head) -> Self {
        Self { name, op: None, retry: false, condition, head }
    }

    pub(crate) fn with_body(self, body: Bytes, trailer: Trailer) -> Result<Put, Error> {
        let Self { name, op, retry, condition, mut head } = self;
        head.headers.extend(trailer.attributes);
        let object = new_object(head, body, trailer.hash.as_ref().map(Hash::as_slice))?;
        Ok(Put { name, op, retry, condition, object })
    }
}

/// The body of a put.
pub enum NewBody<'a> {
    /// At most 1 MiB.
    Whole(Bytes),
    /// Several chunks. Each but the last is 1 MiB.
    Chunks(BoxStream<'a, Result<Bytes, Error>>),
}

/// What is known only after the last byte of a body.
#[derive(Default)]
pub struct Trailer {
    /// The BLAKE3 that the body must have.
    pub hash: Option<Hash>,
    /// Stored with the object. See [`holdfast_core::headers::ATTRIBUTE_PREFIX`].
    pub attributes: BTreeMap<String, String>,
}

/// The time for a put from an upload. A replica that has just started hashes the bytes before it syncs them.
pub(crate) fn seal_timeout(size: u64) -> Duration {
    DEADLINE_MAX.max(Duration::from_millis(2 * size / SEALED_BYTES_PER_MS))
}

/// Turns streams into uploads.
pub(crate) struct StreamWriter {
    backend: Arc<dyn Backend>,
    /// See [`WRITES_BEHIND`].
    behind: Semaphore,
}

impl StreamWriter {
    pub(crate) fn new(backend: Arc<dyn Backend>) -> Self {
        Self { backend, behind: Semaphore::new(WRITES_BEHIND) }
    }

    /// See [`crate::ObjectApi::put_body`]. `admit` judges each chunk and then the commit, given the size so far. What has
    /// come of a body that breaks off is given up.
    pub(crate) async fn put<A: Future<Output = Result<WritePermit, Error>> + Send>(
        &self,
        put: StreamedPut,
        pieces: impl Stream<Item = Result<Bytes, Error>> + Send,
        trailer: impl FnOnce() -> Trailer,
        admit: impl Fn(u64, Growth<'static>) -> A + Sync,
    ) -> Result<Record, Error> {
        let (backend, id) = (&self.backend, self.backend.fresh_upload_id());
        let mut upload = Unnamed { backend: backend.clone(), upload: Some((put.name.clone(), id)) };
        let outcome = self.put_upload(put, id, pieces, trailer, admit).await;
        let name = upload.upload.take().expect("it was set above").0;
        // Before the answer, so that the client's next write does not meet these bytes in its quota.
        if outcome.as_ref().is_err_and(|error| error.code != Code::OutcomeUnknown) {
            let backend = backend.clone();
            drop(
                timeout(ABORT_WAIT_MAX, tasks::spawn(async move { backend.give_up(&name, id).await })).await,
            );
        }
        outcome
    }

    async fn put_upload<A: Future<Output = Result<WritePermit, Error>> + Send>(
        &self,
        put: StreamedPut,
        upload: UploadId,
        pieces: impl Stream<Item = Result<Bytes, Error>> + Send,
        trailer: impl FnOnce() -> Trailer,
        admit: impl Fn(u64, Growth<'static>) -> A + Sync,
    ) -> Result<Record, Error> {
        let (StreamedPut { name, op, retry, mut head, .. }, backend) = (put, &self.backend);
        let admit_chunk = |index, bytes| {
            admit(
                index * CHUNK_BYTES + bytes,
                Growth { upload: Some(upload), ..Step::Chunk { index, bytes }.into() },
            )
        };

        let uploaded = match (self.write_chunks(&name, upload, pieces, &[], admit_chunk).await, op) {
            (Err(refusal), Some(op)) if retry && refusal.code == Code::DiskFull => {
                let record =
                    backend.settle(&name, Some(op), refusal, Instant::now() + DEADLINE_DEFAULT).await?;
                backend.give_up_if_spare(&name, upload, &record).await;
                return Ok(record);
            }
            (uploaded, _) => uploaded?,
        };
        let trailer = trailer();
        head.headers.extend(trailer.attributes);
        if trailer.hash.is_some_and(|expected| expected != uploaded.hash) {
            return Err(damaged_body());
        }
        sometimes!("a streamed put has written its chunks");
        let permit = admit(uploaded.size, Step::Commit.into()).await?;
        let put = Put { name, op, retry, condition: permit.condition, object: new_upload(head, uploaded) };
        permit.put(backend, put, Instant::now() + seal_timeout(uploaded.size)).await
    }

    /// Writes the chunks of an upload. Each piece is 1 MiB, but for the last. Those that are `present` are only hashed;
    /// `admit` judges the others by their index and length.
    pub(crate) async fn write_chunks<A: Future<Output = Result<WritePermit, Error>> + Send>(
        &self,
        name: &ObjectName,
        upload: UploadId,
        pieces: impl Stream<Item = Result<Bytes, Error>> + Send,
        present: &[std::ops::Range<u64>],
        admit: impl Fn(u64, u64) -> A + Sync,
    ) -> Result<Uploaded, Error> {
        let admit = &admit;
        let write = |(index, piece): (u64, Result<Bytes, Error>)| async move {
            let bytes = piece?;
            if index >= OBJECT_BYTES_MAX / CHUNK_BYTES {
                return Err(object_too_large());
            }
            let len = bytes.len() as u64;
            if present.iter().any(|range| range.contains(&index)) {
                return Ok((len, ChunkHasher::new(index).update(&bytes).finish(false)));
            }
            let chunk = NewChunk { index, bytes, hash: None };
            let write = || async {
                let _permit = admit(index, len).await?;
                let deadline = Instant::now() + DEADLINE_MAX;
                self.backend.write_chunk(name.clone(), upload, chunk.clone(), deadline).await
            };
            Ok((len, with_retries(write).await?))
        };
        let numbered = pieces.enumerate().map(|(index, piece)| (index as u64, piece));
        let written = write_behind(numbered.map(write), &self.behind).try_collect().await;
        let chunks: Vec<(u64, Hash)> = written?;
        let size = chunks.iter().map(|(len, _)| len).sum();
        let mut tree = chunks.into_iter().map(|(_, hash)| hash).collect();
        HashTree::new(size).grow(&mut tree);
        let hash = *tree.last().expect("a tree has a root");
        Ok(Uploaded { upload, size, hash })
    }
}

/// Again and again, while only time is wanting.
async fn with_retries<F: Future<Output = Result<Hash, Error>>>(write: impl Fn() -> F) -> Result<Hash, Error> {
    let until = Instant::now() + CHUNK_PATIENCE;
    loop {
        match write().await {
            Err(error) if error.reason == Some(Reason::Changed) => return Err(error),
            Err(error) if error.code.is_transient() && Instant::now() + CHUNK_PAUSE < until => {}
            written => return written,
        }
        sleep(CHUNK_PAUSE).await;
    }
}

/// An upload that is given up when this is dropped: also where the client goes, and nobody goes on with its request.
struct Unnamed {
    backend: Arc<dyn Backend>,
    upload: Option<(ObjectName, UploadId)>,
}

impl Drop for Unnamed {
    fn drop(&mut self) {
        if let Some((name, upload)) = self.upload.take()
            && Handle::try_current().is_ok()
        {
            let backend = self.backend.clone();
            tasks::spawn(async move { backend.give_up(&name, upload).await });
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
