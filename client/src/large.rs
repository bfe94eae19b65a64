//! Objects of any size: their bytes go and come in chunks of 1 MiB, several at a time, each verified by itself.

use std::collections::BTreeSet;
use std::ops;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures_util::stream::BoxStream;
use futures_util::{Stream, StreamExt as _, TryStreamExt as _, stream};
use holdfast_core::client::{Answer, Kind, Transfer};
use holdfast_core::error::{Code, Error as CoreError};
use holdfast_core::hash_tree::{CHUNK_BYTES, ChunkHasher, Hash, HashTree};
use holdfast_core::ids::{ObjectName, UploadId};
use holdfast_core::record::{BODY_BYTES_MAX, check_content_type, check_metadata};
use holdfast_core::upload::OBJECT_BYTES_MAX;
use holdfast_proto::convert::{condition_to_wire, hash_from_slice};
use holdfast_proto::v1;
use tokio::io::{AsyncRead, AsyncReadExt as _};
use tokio::runtime::Handle;
use tokio::time::Instant;

use crate::client::Client;
use crate::drive::{Attempt, Attempted, Call, TRANSFER_TIMEOUT, drive};
use crate::error::Error;
use crate::get::{GetOptions, Got};
use crate::object::ObjectInfo;
use crate::put::{self, PutOp, PutOptions};
use crate::queue::Timeout;
use crate::{chunk_answer, tasks, wire};

/// A slow disk makes so many bytes durable in a millisecond.
const SEALED_BYTES_PER_MS: u64 = 8 << 10;
/// No node works longer on one request; the next one goes on with what it has begun.
const REQUEST_MS_MAX: u64 = 60_000;
/// Nodes may have to hash what an earlier try has brought before they say what is there.
const LIST_TIMEOUT: Duration = Duration::from_secs(300);
/// It takes long to make a large object durable, and each chunk may have to wait for a busy disk.
const TIMEOUT_MIN: Duration = Duration::from_secs(60);
/// A replaced object's file stays for 30 s after each read. While a chunk takes longer, a read beyond the end renews that.
const RENEW_EVERY: Duration = Duration::from_secs(10);
/// Chunks of one object that are queued or in flight: enough for 1 Gbit/s at a round trip of 50 ms.
const PARALLEL_MAX: usize = 8;

/// A large object as a get answers it: without its bytes.
#[derive(Clone, Debug)]
pub(crate) struct Large {
    pub(crate) info: ObjectInfo,
    pub(crate) upload: Bytes,
}

/// An object whose bytes come piece by piece, each verified before it is given out.
pub struct Reading {
    /// The object's head.
    pub info: ObjectInfo,
    /// [`GetOptions::if_none_match`] is still its version: nothing comes.
    pub not_modified: bool,
    /// Which bytes of the object come.
    pub range: ops::Range<u64>,
    pieces: BoxStream<'static, Result<Bytes, Error>>,
}

impl Reading {
    /// The next bytes, in order: at most 1 MiB. `None`: that was all.
    pub async fn next(&mut self) -> Option<Result<Bytes, Error>> {
        self.pieces.next().await
    }

    /// The same as a stream.
    pub fn into_stream(self) -> impl Stream<Item = Result<Bytes, Error>> + Send + Unpin {
        self.pieces
    }
}

impl std::fmt::Debug for Reading {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Reading")
            .field("info", &self.info)
            .field("range", &self.range)
            .finish_non_exhaustive()
    }
}

impl Client {
    /// Writes an object of any size, up to 100 GiB, as its bytes come: all of it or nothing. Holds 8 MiB of them at
    /// most.
    ///
    /// [`PutOptions::timeout`] is for each step of it, and a minute at least; without one, each MiB has five minutes.
    /// Errors as [`Client::put`], and `Invalid` when `source` cannot be read.
    pub async fn put_from(
        &self,
        bucket: &str,
        key: &str,
        source: impl AsyncRead + Send + Unpin,
        options: PutOptions,
    ) -> Result<ObjectInfo, Error> {
        self.put_sized(bucket, key, source, 0, options).await
    }

    /// As [`Client::put_from`], for a source that is expected to have `size` bytes. One that is too large for its rule or
    /// quota is refused before any of it is sent.
    pub async fn put_sized(
        &self,
        bucket: &str,
        key: &str,
        source: impl AsyncRead + Send + Unpin,
        size: u64,
        options: PutOptions,
    ) -> Result<ObjectInfo, Error> {
        let name = ObjectName::new(bucket, key)?;
        let mut rest = Box::pin(chunks_of(source));
        let first = rest.try_next().await?.unwrap_or_default();
        let Some(second) = rest.try_next().await? else {
            return self.put(bucket, key, first, options).await;
        };
        self.check_object_headers(options.timeout)
            .await
            .map_err(|error| put::unsent(error, options.op_id))?;
        let begun = stream::iter([Ok(first), Ok(second)]);
        self.put_chunks(&name, begun.chain(rest), size, options, None).await
    }

    /// Reads an object of any size, or a part of it, piece by piece. Where a node dies or sends a wrong byte, another
    /// one goes on.
    ///
    /// [`GetOptions::timeout`] is for each piece from when it is asked for, and a minute at least. Errors as
    /// [`Client::get`]. A piece that fails with `NotFound` says that the object was replaced or deleted meanwhile.
    pub async fn read(&self, bucket: &str, key: &str, options: GetOptions) -> Result<Reading, Error> {
        let name = ObjectName::new(bucket, key)?;
        let got = match self.get_or_large(bucket, key, &options).await? {
            Got::Whole(object) => {
                let range = object.offset..object.offset + object.body.len() as u64;
                let pieces = stream::iter((!object.body.is_empty()).then_some(Ok(object.body))).boxed();
                return Ok(Reading { info: object.info, not_modified: object.not_modified, range, pieces });
            }
            Got::Large(large) => large,
        };
        let range = options.bytes_of(&got.info)?;
        let pieces = self.clone().pieces(name, got.clone(), range.clone(), options.timeout).boxed();
        Ok(Reading { info: got.info, not_modified: false, range, pieces })
    }

    /// Some bytes of a large object, chunk by chunk.
    pub(crate) fn pieces(
        self,
        name: ObjectName,
        large: Large,
        range: ops::Range<u64>,
        timeout: Option<Duration>,
    ) -> impl Stream<Item = Result<Bytes, Error>> + Send + 'static {
        let shape = HashTree::new(large.info.size);
        let chunks = shape.chunks_with(range.clone());
        let timeout = self.timeout_or(timeout).max(TIMEOUT_MIN);
        let asked = Arc::new((self, name, large));
        let read = move |index, timeout| {
            let (asked, range) = (asked.clone(), range.clone());
            async move {
                let (client, name, large) = &*asked;
                let chunk = client.read_large(name, large, index, timeout).await?;
                let place = shape.bytes_of(index);
                let (start, end) = (range.start.max(place.start), range.end.min(place.end));
                Ok::<_, Error>(chunk.slice((start - place.start) as usize..(end - place.start) as usize))
            }
        };
        let again = read.clone();
        let ahead = stream::iter(chunks).map(move |index| {
            let piece = read(index, timeout);
            async move { (index, piece.await) }
        });
        let ahead = Box::pin(ahead.buffered(PARALLEL_MAX));
        stream::unfold((ahead, again), move |(mut ahead, again)| async move {
            let until = Instant::now() + timeout.time;
            let piece = match ahead.next().await? {
                // A piece that was read ahead may have used up its time before the caller asked for it.
                (index, Err(error)) if error.code().is_transient() && Instant::now() < until => {
                    again(index, Timeout { time: until - Instant::now(), ..timeout }).await
                }
                (_, piece) => piece,
            };
            Some((piece, (ahead, again)))
        })
        .fuse()
    }

    async fn read_large(
        &self,
        name: &ObjectName,
        large: &Large,
        index: u64,
        timeout: Timeout,
    ) -> Result<Bytes, Error> {
        let message = v1::ReadChunkRequest {
            version_id: self.version_id.as_deref().unwrap_or_default().to_owned(),
            bucket: name.bucket.as_str().to_owned(),
            key: name.key.as_str().to_owned(),
            upload: large.upload.clone(),
            size: large.info.size,
            hash: Bytes::copy_from_slice(&large.info.hash),
            index,
            hold: false,
        };
        let (size, hash) = (large.info.size, large.info.hash);
        let call = Call {
            chunk: Some(index),
            transfer: Transfer::Down(CHUNK_BYTES),
            ..Call::read(Some(name.partition()), timeout)
        };
        let send = move |attempt: Attempt| {
            let request = attempt.request(message.clone());
            let renewal = v1::ReadChunkRequest { index: HashTree::new(size).chunks(), ..message.clone() };
            async move {
                let mut answer = std::pin::pin!(chunk_answer::read_chunk(attempt.node.channel, request));
                let answer = loop {
                    if let Ok(answer) = tokio::time::timeout(RENEW_EVERY, &mut answer).await {
                        break answer;
                    }
                    let (mut node, renewal) = (attempt.node.chunks.clone(), renewal.clone());
                    tasks::spawn(async move { tokio::time::timeout(RENEW_EVERY, node.read(renewal)).await });
                };
                match answer {
                    Ok(answer) => proved(size, &hash, index, answer),
                    Err(status) => wire::failed(&status),
                }
            }
        };
        drive(self, call, send).await.result
    }

    /// Writes a large object. Chunks that an earlier try has brought are only hashed. `size`: 0 if it is not known.
    pub(crate) async fn put_chunks(
        &self,
        name: &ObjectName,
        chunks: impl Stream<Item = Result<Bytes, Error>>,
        size: u64,
        options: PutOptions,
        op: Option<PutOp>,
    ) -> Result<ObjectInfo, Error> {
        // Nodes would say so only when all is sent.
        check_content_type(&options.content_type)?;
        check_metadata(&options.metadata)?;
        let given = options.op_id;
        let op = op.unwrap_or_else(|| PutOp {
            op_id: given.unwrap_or_else(|| self.fresh_op_id()),
            doubtful: given.is_some(),
            pinned: given.is_some(),
        });
        let timeout = self.timeout_or(options.timeout).max(TIMEOUT_MIN);

        let chunk_timeout = if options.timeout.is_some() { timeout } else { timeout.max(TRANSFER_TIMEOUT) };
        // That nothing happens now does not settle what an earlier try did.
        let judged = |error: Error| match op.doubtful {
            true => error.in_doubt().with_op_id(Some(op.op_id)),
            false => error,
        };
        let (upload, there) = match options.upload_id {
            Some(upload) => (upload, self.uploaded(name, upload).await.map_err(judged)?),
            None => {
                let mut random = [0; 16];
                self.ambient().random(&mut random);
                (UploadId(u128::from_be_bytes(random)), BTreeSet::new())
            }
        };
        if !op.doubtful {
            // What an earlier try has brought counts towards the quota already.
            self.check_first(name, &options, if there.is_empty() { size } else { 0 }, timeout).await?;
        }
        let mut unnamed = Unnamed {
            client: self.clone(),
            upload: options.upload_id.is_none().then(|| (name.clone(), upload)),
        };
        let there = &there;
        let write = |(index, chunk): (usize, Result<Bytes, Error>)| async move {
            let (index, chunk) = (index as u64, chunk?);
            if index >= OBJECT_BYTES_MAX / CHUNK_BYTES {
                let limit = Code::TooLarge(OBJECT_BYTES_MAX);
                return Err(CoreError::new(limit, "an object can be at most 100 GiB").into());
            }
            let hash = ChunkHasher::new(index).update(&chunk).finish(false);
            let len = chunk.len() as u64;
            if !there.contains(&index) {
                self.write_chunk(name, upload, index, hash, chunk, chunk_timeout).await?;
            }
            Ok::<_, Error>((len, hash))
        };
        let written = chunks.enumerate().map(write).buffered(PARALLEL_MAX).try_collect::<Vec<_>>().await;
        let all_came = written.is_ok();
        let stored = match written {
            Ok(chunks) => self.complete(name, upload, chunks, options.clone(), op, timeout).await,
            Err(error) => Err(judged(error)),
        };
        unnamed.upload = None;
        // What may have happened keeps its bytes, and what is to be gone on with. But what fills the disks or a quota does not
        // stay there, and of a file that was changed since, what came before would be refused for ever.
        if let Err(error) = &stored
            && *error.code() != Code::OutcomeUnknown
            && (options.upload_id.is_none()
                || matches!(error.code(), Code::DiskFull | Code::QuotaExceeded | Code::TooLarge(_))
                || all_came && !error.code().retryable())
        {
            self.abort(name, upload).await;
        }
        stored
    }

    /// A condition, type, size or quota that refuses the put now is told before gigabytes are sent. What decides is the
    /// check at the end.
    async fn check_first(
        &self,
        name: &ObjectName,
        options: &PutOptions,
        size: u64,
        timeout: Timeout,
    ) -> Result<(), Error> {
        let message = v1::BeginRequest {
            bucket: name.bucket.as_str().to_owned(),
            key: name.key.as_str().to_owned(),
            condition: condition_to_wire(options.condition),
            content_type: options.content_type.clone(),
            size,
            ..v1::BeginRequest::default()
        };
        let send = move |mut attempt: Attempt| {
            let message = message.clone();
            async move {
                match attempt.node.chunks.begin(attempt.request(message)).await {
                    Ok(_) => wire::answered(Answer::Ok, ()),
                    Err(status) => wire::failed(&status),
                }
            }
        };
        drive(self, Call::read(Some(name.partition()), timeout), send).await.result
    }

    async fn write_chunk(
        &self,
        name: &ObjectName,
        upload: UploadId,
        index: u64,
        hash: Hash,
        body: Bytes,
        timeout: Timeout,
    ) -> Result<(), Error> {
        let call = Call {
            chunk: Some(index),
            transfer: Transfer::Up(body.len() as u64),
            ..Call::read(Some(name.partition()), timeout)
        };
        let message = v1::WriteChunkRequest {
            bucket: name.bucket.as_str().to_owned(),
            key: name.key.as_str().to_owned(),
            upload: Bytes::copy_from_slice(&upload.to_bytes()),
            index,
            hash: Bytes::copy_from_slice(&hash),
            body,
        };
        let send = move |mut attempt: Attempt| {
            let message = message.clone();
            async move {
                match attempt.node.chunks.write(attempt.request(message)).await {
                    Ok(_) => wire::answered(Answer::Ok, ()),
                    Err(status) => wire::failed(&status),
                }
            }
        };
        drive(self, call, send).await.result
    }

    /// The chunks of an upload that need not be sent again.
    async fn uploaded(&self, name: &ObjectName, upload: UploadId) -> Result<BTreeSet<u64>, Error> {
        let message = v1::ListChunksRequest {
            bucket: name.bucket.as_str().to_owned(),
            key: name.key.as_str().to_owned(),
            upload: Bytes::copy_from_slice(&upload.to_bytes()),
        };
        let send = move |mut attempt: Attempt| {
            let message = message.clone();
            async move {
                match attempt.node.chunks.list(attempt.request(message)).await {
                    Ok(answer) => wire::answered(Answer::Ok, answer.into_inner().chunks),
                    Err(status) => wire::failed(&status),
                }
            }
        };
        let ranges =
            drive(self, Call::read(Some(name.partition()), self.timeout_or(None).max(LIST_TIMEOUT)), send)
                .await
                .result?;
        let limit = OBJECT_BYTES_MAX / CHUNK_BYTES;
        Ok(ranges
            .iter()
            .flat_map(|range| range.first.min(limit)..range.first.saturating_add(range.count).min(limit))
            .collect())
    }

    async fn complete(
        &self,
        name: &ObjectName,
        upload: UploadId,
        chunks: Vec<(u64, Hash)>,
        options: PutOptions,
        op: PutOp,
        timeout: Timeout,
    ) -> Result<ObjectInfo, Error> {
        let size = chunks.iter().map(|(len, _)| len).sum();
        let mut tree = chunks.into_iter().map(|(_, hash)| hash).collect();
        HashTree::new(size).grow(&mut tree);
        let message = v1::CompleteRequest {
            bucket: name.bucket.as_str().to_owned(),
            key: name.key.as_str().to_owned(),
            condition: condition_to_wire(options.condition),
            content_type: options.content_type,
            metadata: options.metadata,
            headers: self.headers_to_store(),
            hash: Bytes::copy_from_slice(tree.last().expect("a tree has a root")),
            upload: Bytes::copy_from_slice(&upload.to_bytes()),
            size,
            ..v1::CompleteRequest::default()
        };
        let work_ms = size / SEALED_BYTES_PER_MS;
        let call = Call {
            kind: Kind::Mutation,
            partition: Some(name.partition()),
            chunk: None,
            transfer: Transfer::Up(0),
            work_ms: work_ms.min(REQUEST_MS_MAX),
            timeout: timeout.max(Duration::from_millis(2 * work_ms)),
            op_id: Some(op.op_id),
            doubtful: op.doubtful,
            pinned: op.pinned,
        };
        let send = move |mut attempt: Attempt| {
            let mut message = message.clone();
            async move {
                message.op_id = Bytes::copy_from_slice(&attempt.op_id.to_bytes());
                message.retry = attempt.retry;
                put::written(attempt.node.chunks.complete(attempt.request(message)).await)
            }
        };
        drive(self, call, send).await.result
    }

    /// Best effort: what stays goes by itself after a day.
    async fn abort(&self, name: &ObjectName, upload: UploadId) {
        let message = v1::AbortRequest {
            bucket: name.bucket.as_str().to_owned(),
            key: name.key.as_str().to_owned(),
            upload: Bytes::copy_from_slice(&upload.to_bytes()),
        };
        let call = Call::read(Some(name.partition()), self.timeout_or(None));
        let send = move |mut attempt: Attempt| {
            let message = message.clone();
            async move {
                match attempt.node.chunks.abort(attempt.request(message)).await {
                    Ok(_) => wire::answered(Answer::Ok, ()),
                    Err(status) => wire::failed(&status),
                }
            }
        };
        drop(drive(self, call, send).await.result);
    }
}

/// An upload that nobody can go on with once its put is dropped: then it is given up.
struct Unnamed {
    client: Client,
    upload: Option<(ObjectName, UploadId)>,
}

impl Drop for Unnamed {
    fn drop(&mut self) {
        if let Some((name, upload)) = self.upload.take()
            && Handle::try_current().is_ok()
        {
            let client = self.client.clone();
            tasks::spawn(async move { client.abort(&name, upload).await });
        }
    }
}

/// Compares a chunk with the object's hash.
fn proved(size: u64, hash: &Hash, index: u64, answer: v1::ReadChunkResponse) -> Attempted<Bytes> {
    let proof: Result<Vec<Hash>, _> = answer.proof.chunks(32).map(hash_from_slice).collect();
    if proof.is_ok_and(|proof| HashTree::new(size).has(hash, index, &answer.body, &proof)) {
        return wire::answered(Answer::Ok, answer.body);
    }
    let error = CoreError::new(Code::Integrity, "a received chunk does not match the object's hash");
    Attempted { answer: Answer::Damaged, result: Err(error.into()) }
}

/// All that comes up to the first end: what a file grows by after that is not a part of it.
fn chunks_of(source: impl AsyncRead + Unpin) -> impl Stream<Item = Result<Bytes, Error>> {
    stream::try_unfold(Some(source), |source| async move {
        let Some(mut source) = source else { return Ok(None) };
        let chunk = read_chunk(&mut source).await?;
        let rest = (chunk.len() == BODY_BYTES_MAX).then_some(source);
        Ok((!chunk.is_empty()).then_some((chunk, rest)))
    })
}

/// 1 MiB, or what is left.
async fn read_chunk(source: &mut (impl AsyncRead + Unpin)) -> Result<Bytes, Error> {
    let mut chunk = BytesMut::with_capacity(BODY_BYTES_MAX);
    while chunk.len() < BODY_BYTES_MAX {
        let left = (BODY_BYTES_MAX - chunk.len()) as u64;
        let read = (&mut *source).take(left).read_buf(&mut chunk).await;
        if read.map_err(|error| Error::invalid(format!("cannot read the upload's source: {error}")))? == 0 {
            break;
        }
    }
    Ok(chunk.freeze())
}

#[cfg(test)]
mod tests {
    use std::pin::Pin;
    use std::task::{Context, Poll};

    use tokio::io::ReadBuf;

    use super::*;

    /// A file that somebody writes to: each of these lengths, and an end after it.
    struct Growing(Vec<usize>);

    impl AsyncRead for Growing {
        fn poll_read(
            mut self: Pin<&mut Self>,
            _: &mut Context<'_>,
            to: &mut ReadBuf<'_>,
        ) -> Poll<std::io::Result<()>> {
            match self.0.first_mut() {
                Some(0) => drop(self.0.remove(0)),
                Some(left) => {
                    let some = to.remaining().min(*left);
                    to.put_slice(&vec![1; some]);
                    *left -= some;
                }
                None => {}
            }
            Poll::Ready(Ok(()))
        }
    }

    #[tokio::test]
    async fn a_file_that_grows_ends_where_its_end_was_met() {
        for (grows, expected) in [
            (vec![0, 5], vec![]),
            (vec![7, 5], vec![7]),
            (vec![BODY_BYTES_MAX + 10, 5, 5], vec![BODY_BYTES_MAX, 10]),
            (vec![BODY_BYTES_MAX, 5], vec![BODY_BYTES_MAX]),
        ] {
            let chunks: Vec<Bytes> = chunks_of(Growing(grows)).try_collect().await.unwrap();
            assert_eq!(chunks.iter().map(Bytes::len).collect::<Vec<_>>(), expected);
        }
    }
}
