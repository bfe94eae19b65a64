//! Keeps a small body that [is displaced](holdfast_core::versions::Displacement) on this replica, until the register that needs it
//! has arrived. The body becomes an unnamed file, as a replaced large body is, and [`LocalBlobs`] removes both by the same rule.

use std::sync::Arc;

use bytes::Bytes;
use holdfast_core::error::Code;
use holdfast_core::hash_tree::Hash;
use holdfast_core::ids::{NodeId, ObjectName, UploadId};
use holdfast_core::record::{Object, Record};
use holdfast_core::sometimes;
use holdfast_core::term::Ballot;
use holdfast_core::versions::{Displacement, displaced_copy, displacements};
use node_storage::LargeBody;
use node_storage::store::{BODY_INSIDE_BYTES_MAX, StoreError};
use node_storage::uploads::{Kind, UploadError};

use crate::fetcher::ChunkFetcher;
use crate::local::LocalBlobs;

/// Stores and finds displaced bodies.
pub struct DisplacedBodies {
    pub(crate) blobs: Arc<LocalBlobs>,
    pub(crate) fetcher: Arc<ChunkFetcher>,
}

impl DisplacedBodies {
    /// Precedes the write of `new` to `register`. It never refuses that write: a delete must work on a full disk.
    pub async fn set_aside(&self, register: &ObjectName, ballot: Ballot, new: &Record) {
        let store = &self.blobs.store;
        if self.displaced_registers(register, ballot, new).await.is_empty() {
            return;
        }
        // On a slow replica the other register's write is usually just waiting for its commit.
        store.apply_all(Vec::new()).await;
        for from in self.displaced_registers(register, ballot, new).await {
            if store.has_room_for_files()
                && let Ok(Some((_, record))) = store.read_aside(&from, true).await
                && let Some(object) = record.object()
                && let Some(bytes) = object.body().inline()
                && let Err(error) = self.write(&file_of(&from, object), bytes.clone()).await
            {
                let error = self.blobs.judged(error);
                tracing::debug!(register = %from, %error, "cannot set a displaced body aside");
            }
        }
    }

    /// The body of `object`, if `node` has set it aside. Errors if that node does not tell.
    pub async fn read_from(
        &self,
        node: NodeId,
        register: &ObjectName,
        object: &Object,
    ) -> Result<Option<Bytes>, Code> {
        let file = file_of(register, object);
        let chunk = if node == self.fetcher.cluster.me {
            self.blobs.files.read(&file, 0).await.map_err(|error| Some(self.blobs.judged(error).code))
        } else {
            self.fetcher.chunk_of_peer(node, &file, 0).await
        };
        match chunk {
            Ok(chunk) => Ok(file.is_proved(0, &chunk).then_some(chunk.bytes)),
            Err(Some(Code::NotFound | Code::Integrity)) => Ok(None),
            Err(code) => Err(code.unwrap_or(Code::Unavailable)),
        }
    }

    /// The body of `object`, from any of this replica's side registers of its key. The key's own record may be too old to tell which.
    pub async fn find_in_copies(&self, register: &ObjectName, object: &Object) -> Option<Bytes> {
        let key = key_of(register);
        let mut below = u64::MAX;
        loop {
            below = self.blobs.kept.next_side(&key, below).await.ok()??;
            if let Some(body) = self.intact_body_in(&key.side(below), &object.hash).await {
                return Some(body);
            }
        }
    }

    /// The registers whose small bodies `new` displaces.
    async fn displaced_registers(
        &self,
        register: &ObjectName,
        ballot: Ballot,
        new: &Record,
    ) -> Vec<ObjectName> {
        let mut registers = Vec::new();
        let Some((_, own)) = self.head_of(register).await.filter(|(held, _)| *held < ballot) else {
            return registers;
        };
        let displaced = match (register.origin(), own.object()) {
            (Some((key, _)), Some(copy)) => {
                let key = self.head_of(&key).await.map(|(_, record)| record);
                Vec::from_iter(displaced_copy(register, copy, key.as_ref(), new))
            }
            (Some(_), None) => Vec::new(),
            (None, _) => displacements(register, &own, new),
        };
        for Displacement { from, to } in displaced {
            let Some(hash) = self.small_body_in(&from).await else { continue };
            let has_arrived = match &to {
                Some(to) => self.intact_body_in(to, &hash).await.is_some(),
                None => false,
            };
            registers.extend((!has_arrived).then_some(from));
        }
        registers
    }

    /// A head does not show that: a record whose body was unrecoverable is stored with zeros.
    async fn intact_body_in(&self, register: &ObjectName, hash: &Hash) -> Option<Bytes> {
        self.small_body_in(register).await.filter(|held| held == hash)?;
        let (_, record) = self.blobs.store.read_aside(register, true).await.ok()??;
        record.object().filter(|object| object.hash == *hash)?.body().inline().cloned()
    }

    /// The hash of a body that lies beside its head. A shorter one is a part of the head, and so is never corrupt alone.
    async fn small_body_in(&self, register: &ObjectName) -> Option<Hash> {
        let (_, head) = self.head_of(register).await?;
        let object = head.object()?;
        (object.body().upload().is_none() && object.size > BODY_INSIDE_BYTES_MAX as u64)
            .then_some(object.hash)
    }

    async fn head_of(&self, register: &ObjectName) -> Option<(Ballot, Record)> {
        self.blobs.store.read_aside(register, false).await.ok()?
    }

    async fn write(&self, file: &LargeBody, bytes: Bytes) -> Result<(), UploadError> {
        let files = &self.blobs.files;
        let _claim = self.blobs.claim_of(file.upload).write_owned().await;
        self.blobs.on_unnamed(vec![file.upload]);
        if files.read(file, 0).await.is_ok() {
            return Ok(());
        }
        // A crash may have left a part of it.
        files.remove_file(file.upload, Kind::Copy).await?;
        files.write(file.upload, 0, bytes, None).await?;
        let sealed = files.seal(file).await;
        files.close(file.upload);
        sometimes!(sealed.is_ok(), "a lagging replica sets a displaced body aside");
        sealed
    }
}

/// Whether this file of `owner` is a displaced body, and so no unfinished upload.
pub(crate) fn is_displaced(id: UploadId, owner: &ObjectName) -> bool {
    id.0 >> 64 == u128::from(tag_of(owner))
}

/// Whether this file is a displaced body that a register of `owner` has too, but not intact.
pub(crate) async fn awaits_repair(
    blobs: &LocalBlobs,
    id: UploadId,
    owner: &ObjectName,
) -> Result<bool, StoreError> {
    let mut next = is_displaced(id, owner).then(|| (owner.clone(), u64::MAX));
    while let Some((register, number)) = next {
        let head = blobs.store.read_aside(&register, false).await?;
        let object = head.as_ref().and_then(|(_, record)| record.object());
        if object.is_some_and(|object| file_of(owner, object).upload == id)
            && blobs.store.read_aside(&register, true).await.is_err()
        {
            return Ok(true);
        }
        next = blobs.kept.next_side(owner, number).await?.map(|below| (owner.side(below), below));
    }
    Ok(false)
}

/// Every replica derives the same file from the key and the hash, so they can ask each other for it.
fn file_of(register: &ObjectName, object: &Object) -> LargeBody {
    let name = key_of(register);
    let upload = UploadId(u128::from(tag_of(&name)) << 64 | u128::from(first_bits(&object.hash)));
    LargeBody { name, upload, size: object.size, hash: object.hash }
}

fn tag_of(key: &ObjectName) -> u64 {
    first_bits(&blake3::derive_key("holdfast displaced body", key.to_string().as_bytes()))
}

fn first_bits(hash: &Hash) -> u64 {
    u64::from_be_bytes(*hash.first_chunk().expect("a hash has 32 bytes"))
}

fn key_of(register: &ObjectName) -> ObjectName {
    register.origin().map_or_else(|| register.clone(), |(key, _)| key)
}
