//! Joins the parts of a multipart upload into a sealed upload, without writing their bytes again.

use std::sync::Arc;

use bytes::Bytes;
use holdfast_core::hash_tree::{CHUNK_BYTES, Hash};
use holdfast_core::ids::{ObjectName, UploadId};
use holdfast_core::sometimes;
use holdfast_core::upload::{Chunk, OBJECT_BYTES_MAX};
use node_env::Disk;

use super::extents::{Extents, PARTS_MAX};
use super::files::{self, if_found};
use super::places::{Place, Places};
use super::{Contents, Footer, Kind, LargeBody, Syncs, Upload, UploadError, Uploads, unsynced};

/// One part of a multipart upload.
#[derive(Clone, Debug)]
pub enum Part {
    /// It must be durable here, as a plain file.
    Sealed(LargeBody),
    /// It has no file, and is written.
    Inline(Bytes),
}

impl Part {
    pub(super) fn size(&self) -> u64 {
        match self {
            Self::Sealed(body) => body.size,
            Self::Inline(bytes) => bytes.len() as u64,
        }
    }
}

impl Uploads {
    /// Makes a join read and verify this part.
    pub fn forget_part_hashes(&self, part: UploadId) {
        self.part_hashes.lock().remove(part);
    }

    /// Remembers a part's [encoded hashes](holdfast_core::part_hashes::PartHashes::encode) until its file is removed.
    pub fn keep_part_hashes(&self, part: UploadId, encoded: &[u8]) {
        self.part_hashes.lock().insert(part, encoded);
    }

    /// Makes the sealed upload `id` of these parts, and verifies what it must read of them. `id` must follow from their contents: if it is sealed
    /// already, that is the answer.  Nobody else may change the upload meanwhile.
    pub async fn join(
        &self,
        name: &ObjectName,
        id: UploadId,
        parts: Vec<Part>,
    ) -> Result<LargeBody, UploadError> {
        let named = |(at, part): (u128, Part)| {
            (if let Part::Sealed(body) = &part { body.upload } else { UploadId(at) }, part)
        };
        let parts = Vec::from_iter((0..).zip(parts).map(named));
        let extents = Extents::new(parts.iter().map(|(id, part)| (*id, part.size())));
        let footer = Footer { owner: name.clone(), size: extents.size() };
        if parts.len() > PARTS_MAX || !(CHUNK_BYTES + 1..=OBJECT_BYTES_MAX).contains(&footer.size) {
            return Err(UploadError::Beyond(0));
        }
        match self.coming(id, false).await {
            Err(UploadError::Absent) => {}
            there => {
                let there = there?;
                let body = there.sealed.get().or(there.found.as_ref());
                return body
                    .filter(|it| it.name == *name && it.size == footer.size)
                    .cloned()
                    .ok_or(UploadError::Taken);
            }
        }

        // It lies among the links, so that a start removes it with them.
        let place = self.places.for_new_files();
        let draft = place.draft(id);
        let written = async {
            self.link_all(place, id, &parts).await?;
            sometimes!("a join has linked its parts");
            let tree = self.joined_tree(place, id, &parts).await?;
            let (disk, draft, manifest) =
                (self.places.disk.clone(), draft.clone(), [extents.encode(), footer.encode(&tree)].concat());
            self.perform(move || {
                write_durably(&*disk, &draft, &manifest)?;
                disk.sync_dir(&place.link_folder()).map_err(|error| unsynced(&error))?;
                Ok(disk.rename(&draft, &place.manifest(id))?)
            })
            .await?;
            Ok(tree)
        };
        match written.await {
            Ok(tree) => self.on_joined(place, id, footer, tree).await,
            Err(error @ UploadError::Failed(_)) => Err(error),
            Err(error) => {
                let links = Vec::from_iter(extents.parts().map(|part| place.link(part, id)).chain([draft]));
                let places = self.places.clone();
                self.perform(move || files::remove_links(&places, place, &links)).await.and(Err(error))
            }
        }
    }

    async fn link_all(
        &self,
        place: Place,
        id: UploadId,
        parts: &[(UploadId, Part)],
    ) -> Result<(), UploadError> {
        if place == Place::Legacy {
            let disk = self.places.disk.clone();
            let create = move || {
                disk.create_dir(&place.link_folder())?;
                disk.sync_dir("").map_err(|error| unsynced(&error))
            };
            self.folder.links.get_or_try_init(|| self.perform(create)).await?;
        }
        for (part_id, part) in parts {
            let places = self.places.clone();
            let link = place.link(*part_id, id);
            let part = part.clone();
            self.perform(move || link_part(&places, &link, &part)).await?;
        }
        Ok(())
    }

    /// From here on it is an upload like any other that was sealed.
    async fn on_joined(
        &self,
        place: Place,
        id: UploadId,
        Footer { owner: name, size }: Footer,
        tree: Vec<Hash>,
    ) -> Result<LargeBody, UploadError> {
        sometimes!("a join has written its manifest");
        let body = LargeBody { name, upload: id, size, hash: *tree.last().expect("a tree has a root") };
        let places = self.places.clone();
        let number = self.folder.number(place);
        self.sync_name(number).await?;
        let file = self.perform(move || files::open(&places, id)).await?.into();
        let chunk = |(index, hash)| (index, Chunk { hash, len: CHUNK_BYTES.min(size - index * CHUNK_BYTES) });
        let contents =
            Contents::whole(size, (0..body.shape().chunks()).zip(tree).map(chunk).collect()).into();
        let (sealed, syncs) = (body.clone().into(), Syncs::default());
        let upload = Arc::new(Upload {
            file,
            number,
            contents,
            position: Default::default(),
            found: None,
            found_bytes: 0,
            sealed,
            syncs,
        });
        let cell = self.coming.lock().entry((id, Kind::Copy)).or_default().clone();
        cell.get_or_init(async || upload).await;
        Ok(body)
    }
}

fn link_part(places: &Places, link: &str, part: &Part) -> Result<(), UploadError> {
    let disk = &*places.disk;
    if_found(disk.remove(link))?;
    let part = match part {
        Part::Inline(bytes) => return write_durably(disk, link, bytes),
        Part::Sealed(body) => body.upload,
    };
    let linked = places.of(part).find_map(|place| if_found(disk.link(&place.file(part), link)).transpose());
    // Not every file system has hard links, so this is no failure of the disk.
    linked.unwrap_or_else(|| Err(std::io::ErrorKind::NotFound.into())).map_err(|error| {
        tracing::warn!(%error, "cannot hard-link a part of a multipart upload; its bytes are copied");
        UploadError::Absent
    })
}

fn write_durably(disk: &dyn Disk, path: &str, bytes: &[u8]) -> Result<(), UploadError> {
    let file = disk.open(path, true)?;
    file.set_len(0)?;
    file.write_at(0, bytes)?;
    file.sync_data().map_err(|error| unsynced(&error))
}
