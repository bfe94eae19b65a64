//! Verifies a whole upload through one open file, for the scrub. It repairs nothing: after a mismatch the caller opens the
//! upload again, since it may have been replaced meanwhile.

use std::sync::Arc;

use node_env::DiskFile;

use super::files::{self, Located};
use super::stored::read_proved;
use super::{Footer, LargeBody, Uploads};

/// An open upload.
pub struct Verifier {
    uploads: Uploads,
    body: LargeBody,
    /// `None`: it could not be opened.
    file: Option<Arc<dyn DiskFile>>,
    is_joined: bool,
}

impl Uploads {
    /// Opens a sealed upload for verification.
    pub async fn verifier(&self, body: &LargeBody) -> Verifier {
        let places = self.places.clone();
        let id = body.upload;
        let (file, is_joined) = match self.perform(move || files::locate(&places, id, false)).await {
            Ok(Located { file, is_joined, .. }) => (Some(file.into()), is_joined),
            Err(_) => (None, false),
        };
        Verifier { uploads: self.clone(), body: body.clone(), file, is_joined }
    }
}

impl Verifier {
    /// Whether a chunk is intact on the device.
    pub async fn has_chunk(&self, index: u64) -> bool {
        let Some(file) = self.file.clone() else { return false };
        let body = self.body.clone();
        self.uploads.perform(move || read_proved(&*file, &body, index, None)).await.is_ok()
    }

    /// Whether the end of the file is known to be intact. A joined upload has more to check.
    pub async fn has_end(&self) -> bool {
        let Some(file) = self.file.clone().filter(|_| !self.is_joined) else { return false };
        let (begin, end) = end_of(&self.body);
        self.uploads.perform(move || Ok(file.read(begin, end.len()).is_ok_and(|there| there == end))).await
            == Ok(true)
    }
}

/// The offset and the bytes of a file's owner blocks, with the top of the hash tree. That proves no chunk, so no reader misses it.
pub(super) fn end_of(body: &LargeBody) -> (u64, Vec<u8>) {
    let footer = Footer { owner: body.name.clone(), size: body.size };
    (body.size + 32 * (body.shape().hashes() - 1), footer.encode(&[body.hash]))
}
