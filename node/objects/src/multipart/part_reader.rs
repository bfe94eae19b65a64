//! Turns the chosen parts of an upload into the chunks of its object.

use bytes::{Bytes, BytesMut};
use futures_util::stream::BoxStream;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use holdfast_core::error::{Code, Error};
use holdfast_core::hash_tree::{CHUNK_BYTES, Hash, HashTree};
use holdfast_core::record::{BODY_BYTES_MAX, Object};
use node_backend::backend::Backend;
use node_backend::deadline::soon;
use node_backend::request::{invalid, object_of};
use node_storage::LargeBody;
use node_storage::uploads::Part;

use super::Parts;
use crate::multipart::ledger::MultipartUpload;

/// Chunks of parts that are read at a time.
const READS: usize = 4;

/// For one completion.
pub(super) struct PartReader<'a> {
    pub(super) backend: &'a dyn Backend,
    pub(super) upload: &'a MultipartUpload,
    pub(super) parts: &'a Parts,
}

impl PartReader<'_> {
    /// Of an object that fits into its record.
    pub(super) async fn whole(&self) -> Result<Bytes, Error> {
        Ok(self.read().try_next().await?.unwrap_or_default())
    }

    /// The parts as replicas join them. `None`: they must be copied.
    pub(super) async fn joinable(&self) -> Result<Option<Vec<Part>>, Error> {
        // These travel in the request. S3 allows only one so small.
        let inline = self.parts.values().filter(|part| part.body().upload().is_none());
        if !self.upload.stored.colocated || inline.map(|part| part.size).sum::<u64>() > CHUNK_BYTES {
            return Ok(None);
        }
        let mut parts = Vec::new();
        for (&number, part) in self.parts {
            parts.push(match LargeBody::of(&self.upload.part(number), part) {
                Some(body) => Part::Sealed(body),
                None => Part::Inline(self.read_chunk(number, part, 0).await?),
            });
        }
        Ok(Some(parts))
    }

    /// Each chunk of each part, as the part's number and the chunk's index in it.
    fn chunks(&self) -> impl Iterator<Item = (u32, u64)> + Send {
        self.parts.iter().flat_map(|(&number, part)| {
            (0..HashTree::new(part.size).chunks()).map(move |index| (number, index))
        })
    }

    /// The object's chunks.
    pub(super) fn read(&self) -> BoxStream<'_, Result<Bytes, Error>> {
        let reads = self.chunks().map(|(number, index)| self.read_chunk(number, &self.parts[&number], index));
        in_chunks(stream::iter(reads).buffered(READS).boxed())
    }

    async fn read_chunk(&self, number: u32, part: &Object, index: u64) -> Result<Bytes, Error> {
        let backend = self.backend;
        if let Some(body) = LargeBody::of(&self.upload.part(number), part)
            && let Ok(chunk) = backend.read_chunk(&body, index, soon()).await
        {
            return Ok(chunk.bytes);
        }
        self.read_current(number, part.hash, index).await.map_err(|error| match error.code {
            Code::NotFound => invalid(format!("part {number} was replaced during the completion")),
            Code::Integrity => invalid(format!("part {number} is corrupt on every replica: upload it again")),
            _ => error,
        })
    }

    /// A late retry of a part replaces it with the same bytes, which serve as well.
    async fn read_current(&self, number: u32, hash: Hash, index: u64) -> Result<Bytes, Error> {
        let (backend, name) = (self.backend, self.upload.part(number));
        let record = backend.get(name.clone(), soon()).await?;
        let part =
            Some(object_of(&record)?).filter(|part| part.hash == hash).ok_or(Error::not_found(None))?;
        match LargeBody::of(&name, part) {
            Some(body) => Ok(backend.read_chunk(&body, index, soon()).await?.bytes),
            None => Ok(part.body().inline_or_empty()),
        }
    }
}

/// Cuts pieces of at most one chunk into whole chunks. Aligned ones pass without a copy.
fn in_chunks(pieces: BoxStream<'_, Result<Bytes, Error>>) -> BoxStream<'_, Result<Bytes, Error>> {
    stream::try_unfold((pieces.fuse(), BytesMut::new()), async |(mut pieces, mut rest)| {
        while rest.len() < BODY_BYTES_MAX
            && let Some(piece) = pieces.try_next().await?
        {
            if rest.is_empty() && piece.len() == BODY_BYTES_MAX {
                return Ok(Some((piece, (pieces, rest))));
            }
            rest.extend_from_slice(&piece);
        }
        let chunk = rest.split_to(rest.len().min(BODY_BYTES_MAX)).freeze();
        Ok((!chunk.is_empty()).then_some((chunk, (pieces, rest))))
    })
    .boxed()
}
