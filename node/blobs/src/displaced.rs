//! Keeps a small body that [is displaced](holdfast_core::versions::is_displaced) on this replica, until the register that needs it
//! has arrived. The body becomes an unnamed file, as a replaced large body is, and [`LocalBlobs`] removes both by the same rule.

use std::sync::Arc;

use bytes::Bytes;
use holdfast_core::error::Code;
use holdfast_core::ids::{NodeId, ObjectName, UploadId};
use holdfast_core::record::{Object, Record};
use holdfast_core::sometimes;
use holdfast_core::term::Ballot;
use holdfast_core::versions::{counterpart, is_displaced};
use node_storage::LargeBody;
use node_storage::store::BODY_INSIDE_BYTES_MAX;
use node_storage::uploads::UploadError;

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
        if self.displaced_record(register, ballot, new).await.is_none() {
            return;
        }
        // On a slow replica the other register's write is usually just waiting for its commit.
        store.apply_all(Vec::new()).await;
        if self.displaced_record(register, ballot, new).await.is_none() || !store.has_room_for_files() {
            return;
        }
        let Ok(Some((_, old))) = store.read_aside(register, true).await else { return };
        let Some(object) = old.object() else { return };
        let Some(bytes) = object.body().inline().cloned() else { return };
        if let Err(error) = self.write(&file_of(register, object), bytes).await {
            let error = self.blobs.judged(error);
            tracing::debug!(%register, %error, "cannot set a displaced body aside");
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

    /// The head of the record whose small body `new` displaces.
    async fn displaced_record(&self, register: &ObjectName, ballot: Ballot, new: &Record) -> Option<Record> {
        let store = &self.blobs.store;
        let (held, old) = store.read_aside(register, false).await.ok()??;
        let object = old.object()?;
        // A shorter body is a part of its head, and so is never corrupt alone.
        let is_beside_head = object.body().upload().is_none() && object.size > BODY_INSIDE_BYTES_MAX as u64;
        if held >= ballot || !is_beside_head {
            return None;
        }
        let other = store.read_aside(&counterpart(register, &old)?, false).await.ok().flatten();
        is_displaced(register, &old, new, other.as_ref().map(|(_, other)| other)).then_some(old)
    }

    async fn write(&self, file: &LargeBody, bytes: Bytes) -> Result<(), UploadError> {
        let files = &self.blobs.files;
        let _claim = self.blobs.claim_of(file.upload).write_owned().await;
        self.blobs.on_unnamed(vec![file.upload]);
        if files.read(file, 0).await.is_ok() {
            return Ok(());
        }
        // A crash may have left a part of it.
        files.remove(file.upload).await?;
        files.write(file.upload, 0, bytes, None).await?;
        let sealed = files.seal(file).await;
        files.close(file.upload);
        sometimes!(sealed.is_ok(), "a lagging replica sets a displaced body aside");
        sealed
    }
}

/// Every replica derives the same file from the key and the hash, so they can ask each other for it.
fn file_of(register: &ObjectName, object: &Object) -> LargeBody {
    let name = register.origin().map_or_else(|| register.clone(), |(key, _)| key);
    let mut id = [0; 16];
    blake3::Hasher::new_derive_key("holdfast displaced body")
        .update(&object.hash)
        .update(name.to_string().as_bytes())
        .finalize_xof()
        .fill(&mut id);
    LargeBody { name, upload: UploadId(u128::from_be_bytes(id)), size: object.size, hash: object.hash }
}
