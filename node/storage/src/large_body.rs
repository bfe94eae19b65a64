//! How a record names the bytes of a large object.

use bytes::Bytes;
use holdfast_core::error::Invalid;
use holdfast_core::hash_tree::{Hash, HashTree};
use holdfast_core::ids::{ObjectName, UploadId};
use holdfast_core::record::Object;
use holdfast_core::upload::OBJECT_BYTES_MAX;
use holdfast_proto::convert::hash_from_slice;

/// The bytes of a large object, as its record names them.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LargeBody {
    /// Whose they are: never a side register, but its key.
    pub name: ObjectName,
    /// The upload that brought them.
    pub upload: UploadId,
    /// How many.
    pub size: u64,
    /// The object's BLAKE3.
    pub hash: Hash,
}

impl LargeBody {
    /// That of an object; `None`: its body is in the record.
    pub fn of(name: &ObjectName, object: &Object) -> Option<Self> {
        let upload = object.body().upload()?;
        Some(Self {
            name: name.origin().map_or_else(|| name.clone(), |(key, _)| key),
            upload,
            size: object.size,
            hash: object.hash,
        })
    }

    /// As a request names it. Errors where no object can be so.
    pub fn from_wire(
        (bucket, key): (&str, &str),
        upload: &[u8],
        size: u64,
        hash: &[u8],
    ) -> Result<Self, Invalid> {
        if size > OBJECT_BYTES_MAX {
            return Err(Invalid::new("an object can be at most 100 GiB"));
        }
        let (name, upload) = (ObjectName::new(bucket, key)?, UploadId::from_slice(upload)?);
        Ok(Self { name, upload, size, hash: hash_from_slice(hash)? })
    }

    /// The shape of its hash tree.
    pub fn shape(&self) -> HashTree {
        HashTree::new(self.size)
    }

    /// Whether these are the bytes of one of its chunks.
    pub fn is_proved(&self, index: u64, chunk: &Proved) -> bool {
        self.shape().has(&self.hash, index, &chunk.bytes, &chunk.proof)
    }
}

/// A chunk with what proves it ([`HashTree::prove`]).
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Proved {
    /// The chunk.
    pub bytes: Bytes,
    /// The hashes beside its way up, from the bottom.
    pub proof: Vec<Hash>,
}
