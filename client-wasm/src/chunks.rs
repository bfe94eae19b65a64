//! Objects of more than 1 MiB: requests for their chunks, and the hashes that prove them.

use alloc::string::String;
use alloc::vec::Vec;

use holdfast_core::error::{Code, Error};
use holdfast_core::hash_tree::{CHUNK_BYTES, ChunkHasher, Hash, HashTree};
use holdfast_core::upload::OBJECT_BYTES_MAX;

use crate::fault::{Fault, malformed};
use crate::fields::{Stop, Writer, walk};
use crate::json::JsonObject;
use crate::request::named;

/// The number of the field `body` in WriteChunkRequest and ReadChunkResponse.
const BODY_FIELD: u32 = 15;

/// The hash of a chunk among others.
pub(crate) fn hash(index: u64, chunk: &[u8]) -> Result<Hash, Fault> {
    if index >= OBJECT_BYTES_MAX / CHUNK_BYTES || chunk.len() as u64 > CHUNK_BYTES {
        return Err(Error::new(Code::TooLarge(OBJECT_BYTES_MAX), "an object can be at most 100 GiB").into());
    }
    Ok(ChunkHasher::new(index).update(chunk).finish(false))
}

/// The hash of an object by those of its chunks, one behind the other.
pub(crate) fn root(size: u64, hashes: &[u8]) -> Result<Hash, Fault> {
    let shape = HashTree::new(size);
    let mut tree: Vec<Hash> = hashes.as_chunks().0.to_vec();
    if size <= CHUNK_BYTES || tree.len() as u64 != shape.chunks() {
        return Err(malformed());
    }
    shape.grow(&mut tree);
    tree.last().copied().ok_or_else(malformed)
}

/// The request that brings a chunk, but for its bytes.
pub(crate) fn write(
    bucket: &str,
    key: &str,
    upload: &[u8],
    index: u64,
    hash: &[u8],
    chunk_bytes: usize,
) -> Result<Vec<u8>, Fault> {
    let mut request = named(bucket, key)?;
    request.bytes(3, upload);
    request.number(4, index);
    request.bytes(5, hash);
    request.announce(BODY_FIELD, chunk_bytes);
    Ok(request.finish())
}

/// The question which chunks are there; also the word that an upload is given up.
pub(crate) fn about(bucket: &str, key: &str, upload: &[u8]) -> Result<Vec<u8>, Fault> {
    let mut request = named(bucket, key)?;
    request.bytes(3, upload);
    Ok(request.finish())
}

/// Makes of a put's request, which has no body, the one that completes an upload.
pub(crate) fn complete(mut put: Vec<u8>, upload: &[u8], size: u64) -> Vec<u8> {
    let mut rest = Writer::default();
    rest.bytes(11, upload);
    rest.number(12, size);
    put.extend_from_slice(&rest.finish());
    put
}

/// A large object, as a get answered it.
pub(crate) struct Large<'a> {
    pub(crate) upload: &'a [u8],
    pub(crate) size: u64,
    pub(crate) hash: &'a [u8],
}

impl Large<'_> {
    /// The request for one of its chunks.
    pub(crate) fn read(&self, bucket: &str, key: &str, index: u64) -> Result<Vec<u8>, Fault> {
        let mut request = named(bucket, key)?;
        request.bytes(3, self.upload);
        request.number(4, self.size);
        request.bytes(5, self.hash);
        request.number(6, index);
        Ok(request.finish())
    }

    /// Reads ReadChunkResponse, and compares the chunk with the object's hash. Where its bytes lie.
    pub(crate) fn chunk(&self, index: u64, message: &[u8]) -> Result<String, Fault> {
        let (mut proof, mut at, mut body) = (Vec::new(), message.len(), &[][..]);
        walk(message, |field| {
            match field.number {
                1 => {
                    proof = field.bytes()?.as_chunks().0.to_vec();
                }
                BODY_FIELD => (at, body) = (field.at, field.bytes()?),
                _ => {}
            }
            Ok::<(), Stop>(())
        })?;
        let is_it =
            self.hash.try_into().is_ok_and(|hash| HashTree::new(self.size).has(hash, index, body, &proof));
        if !is_it {
            let message = "a chunk was corrupted in transit";
            return Err(Error::new(Code::Integrity, message).into());
        }
        Ok(JsonObject::new().number("bodyAt", at as u64).number("bodyBytes", body.len() as u64).finish())
    }
}

/// Reads ListChunksResponse: `first` and `count` of each range, in turn.
pub(crate) fn listed(message: &[u8]) -> Result<Vec<f64>, Fault> {
    let mut ranges = Vec::new();
    walk(message, |range| {
        if range.number == 1 {
            let (mut first, mut count) = (0, 0);
            walk(range.bytes()?, |field| {
                match field.number {
                    1 => first = field.number()?,
                    2 => count = field.number()?,
                    _ => {}
                }
                Ok::<(), Stop>(())
            })?;
            ranges.extend([first as f64, count as f64]);
        }
        Ok::<(), Stop>(())
    })?;
    Ok(ranges)
}

#[cfg(test)]
mod tests {
    use holdfast_proto::v1;
    use prost::Message as _;

    use super::*;

    const UPLOAD: [u8; 16] = [7; 16];

    #[test]
    fn requests_are_what_the_proto_file_says() {
        let written = write("b", "k", &UPLOAD, 3, &[1; 32], 2).unwrap();
        let written = v1::WriteChunkRequest::decode(&[&written[..], b"ab"].concat()[..]).unwrap();
        let expected = v1::WriteChunkRequest {
            bucket: "b".to_owned(),
            key: "k".to_owned(),
            upload: UPLOAD.to_vec().into(),
            index: 3,
            hash: vec![1; 32].into(),
            body: b"ab".to_vec().into(),
        };
        assert_eq!(written, expected);
        let put =
            v1::PutRequest { bucket: "b".to_owned(), key: "k".to_owned(), retry: true, ..Default::default() };
        let completed =
            v1::CompleteRequest::decode(&complete(put.encode_to_vec(), &UPLOAD, 1 << 40)[..]).unwrap();
        assert!(completed.retry && completed.size == 1 << 40 && completed.upload[..] == UPLOAD);
        let list = v1::ListChunksRequest::decode(&about("b", "k", &UPLOAD).unwrap()[..]).unwrap();
        assert_eq!((list.key.as_str(), &list.upload[..]), ("k", &UPLOAD[..]));
        let range = |first, count| v1::list_chunks_response::Range { first, count };
        let answer = v1::ListChunksResponse { chunks: vec![range(0, 3), range(5, 1)] };
        assert_eq!(listed(&answer.encode_to_vec()).unwrap(), [0.0, 3.0, 5.0, 1.0]);
    }

    #[test]
    fn a_chunk_is_compared_with_the_objects_hash() {
        let bytes: Vec<u8> = (0..CHUNK_BYTES as usize * 2 + 5).map(|at| (at % 251) as u8).collect();
        let chunks: Vec<&[u8]> = bytes.chunks(CHUNK_BYTES as usize).collect();
        let mut tree: Vec<Hash> = (0..).zip(&chunks).map(|(at, chunk)| hash(at, chunk).unwrap()).collect();
        let whole = *blake3::hash(&bytes).as_bytes();
        assert_eq!(root(bytes.len() as u64, &tree.concat()).unwrap(), whole);
        assert!(root(bytes.len() as u64, &tree[..2].concat()).is_err());
        let shape = HashTree::new(bytes.len() as u64);
        shape.grow(&mut tree);
        let large = Large { upload: &UPLOAD, size: bytes.len() as u64, hash: &whole };
        for (index, chunk) in (0..).zip(&chunks) {
            let proof: Vec<u8> = shape.proof_of(index).flat_map(|at| tree[at as usize]).collect();
            let answer = v1::ReadChunkResponse {
                proof: proof.into(),
                body: chunk.to_vec().into(),
                ..Default::default()
            };
            let answer = answer.encode_to_vec();
            assert!(large.chunk(index, &answer).is_ok());
            assert!(large.chunk(index ^ 1, &answer).is_err());
            let mut damaged = answer.clone();
            *damaged.last_mut().unwrap() ^= 1;
            assert!(large.chunk(index, &damaged).is_err());
        }
        assert!(large.chunk(u64::MAX, &[]).is_err());
    }
}
