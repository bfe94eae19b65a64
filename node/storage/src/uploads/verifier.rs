//! Verifies a whole upload through one open file, for the scrub. It repairs nothing: after a mismatch the caller opens the
//! upload again, since it may have been replaced meanwhile.

use std::sync::Arc;

use holdfast_core::coding::Position;
use node_env::DiskFile;

use super::files::{self, Located};
use super::forms::{OpenShard, sole_shard};
use super::stored::read_proved;
use super::{Footer, Kind, LargeBody, Uploads, shard_file};

/// An open upload.
pub struct Verifier {
    uploads: Uploads,
    body: LargeBody,
    /// `None`: it could not be opened.
    file: Option<Arc<dyn DiskFile>>,
    is_joined: bool,
    /// Set if the file is a shard.
    position: Option<Position>,
}

impl Uploads {
    /// Opens a sealed upload for verification.
    pub async fn verifier(&self, body: &LargeBody) -> Verifier {
        let places = self.places.clone();
        let named = body.clone();
        let open = move || match sole_shard(&places, &named)? {
            Some(OpenShard { file, position, is_joined }) => Ok((file, is_joined, Some(position))),
            None => files::locate(&places, named.upload, Kind::Copy, false)
                .map(|Located { file, is_joined, .. }| (file, is_joined, None)),
        };
        let (file, is_joined, position) = match self.perform(open).await {
            Ok((file, is_joined, position)) => (Some(file.into()), is_joined, position),
            Err(_) => (None, false, None),
        };
        Verifier { uploads: self.clone(), body: body.clone(), file, is_joined, position }
    }
}

impl Verifier {
    /// Whether a chunk is intact on the device.
    pub async fn has_chunk(&self, index: u64) -> bool {
        let Some(file) = self.file.clone() else { return false };
        let body = self.body.clone();
        let position = self.position;
        let check = move || match position {
            Some(position) => shard_file::check(&*file, position, &body, index),
            None => read_proved(&*file, &body, index, None).map(drop),
        };
        self.uploads.perform(check).await.is_ok()
    }

    /// Whether the end of the file is known to be intact. A joined upload has more to check.
    pub async fn has_end(&self) -> bool {
        let Some(file) = self.file.clone().filter(|_| !self.is_joined) else { return false };
        let (begin, end) = end_of(&self.body, self.position);
        self.uploads.perform(move || Ok(file.read(begin, end.len()).is_ok_and(|there| there == end))).await
            == Ok(true)
    }
}

/// The offset and the bytes of a file's owner blocks, with the top of the hash tree. That proves no chunk, so no reader misses it.
pub(super) fn end_of(body: &LargeBody, position: Option<Position>) -> (u64, Vec<u8>) {
    let footer = Footer { owner: body.name.clone(), size: body.size };
    (footer.root_at(position), footer.encode_as(&[body.hash], position))
}
