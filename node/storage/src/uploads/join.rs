//! Joins the parts of a multipart upload into a sealed upload, without writing their bytes again.

use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use holdfast_core::coding::Position;
use holdfast_core::hash_tree::{CHUNK_BYTES, Hash};
use holdfast_core::ids::{ObjectName, UploadId};
use holdfast_core::part_hashes::PartHashes;
use holdfast_core::sometimes;
use holdfast_core::upload::{Chunk, OBJECT_BYTES_MAX};
use node_env::Disk;

use super::extents::{Extents, PARTS_MAX};
use super::files::{self, if_found};
use super::joined_shard::{ShardJoin, inline_frame};
use super::places::{Place, Places};
use super::shard_file::tree_at;
use super::{Contents, Footer, Kind, LargeBody, Syncs, Upload, UploadError, Uploads, unsynced};

/// One part of a multipart upload.
#[derive(Clone, Debug)]
pub enum Part {
    /// It must be durable here, as a plain file.
    Sealed(LargeBody),
    /// It has no file, and is written.
    Inline(Bytes),
}

/// The links of one join.
#[derive(Clone, Copy)]
pub(super) struct Links {
    place: Place,
    pub(super) id: UploadId,
    kind: Kind,
}

impl Links {
    pub(super) fn path(self, part: UploadId) -> String {
        self.place.link(part, self.id, self.kind)
    }
}

impl Part {
    /// Its length in bytes.
    pub fn size(&self) -> u64 {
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

    /// The hashes that have come for a part.
    pub fn part_hashes(&self, part: &LargeBody) -> Option<PartHashes> {
        self.part_hashes.lock().get(part)
    }

    /// Makes the sealed upload `id` of these parts, and verifies what it must read of them. `id` must follow from their contents: if it is sealed
    /// already, that is the answer.  Nobody else may change the upload meanwhile.
    pub async fn join(
        &self,
        name: &ObjectName,
        id: UploadId,
        parts: Vec<Part>,
    ) -> Result<LargeBody, UploadError> {
        self.join_as(name, id, parts, None).await
    }

    /// The result of an earlier join. Errors if the upload has a file of this kind that is not sealed as these parts.
    pub async fn find_joined(
        &self,
        name: &ObjectName,
        id: UploadId,
        parts: &[Part],
        kind: Kind,
    ) -> Result<Option<LargeBody>, UploadError> {
        let there = match self.coming_as(id, kind, false).await {
            Err(UploadError::Absent) => return Ok(None),
            there => there?,
        };
        let size: u64 = parts.iter().map(Part::size).sum();
        let body = there.sealed.get().or(there.found.as_ref());
        body.filter(|it| it.name == *name && it.size == size).cloned().map(Some).ok_or(UploadError::Taken)
    }

    /// As [`Self::join`], or for the shard if one is given.
    pub(super) async fn join_as(
        &self,
        name: &ObjectName,
        id: UploadId,
        parts: Vec<Part>,
        shard: Option<&ShardJoin>,
    ) -> Result<LargeBody, UploadError> {
        let position = shard.map(|shard| shard.position);
        let kind = Kind::of(position);
        let footer = Footer { owner: name.clone(), size: parts.iter().map(Part::size).sum() };
        if parts.len() > PARTS_MAX || !(CHUNK_BYTES + 1..=OBJECT_BYTES_MAX).contains(&footer.size) {
            return Err(UploadError::Beyond(0));
        }
        if let Some(body) = self.find_joined(name, id, &parts, kind).await? {
            return Ok(body);
        }

        let named = |(at, part): (u128, Part)| {
            (if let Part::Sealed(body) = &part { body.upload } else { UploadId(at) }, part)
        };
        let parts = Vec::from_iter((0..).zip(parts).map(named));
        let code = position.map(|position| position.code);
        let file_bytes = |part: &Part| code.map_or(part.size(), |code| tree_at(code, part.size()));
        let extents = Extents::new(parts.iter().map(|(id, part)| (*id, file_bytes(part))), code);
        let links = Links { place: self.places.for_new_files(), id, kind };
        // It lies among the links, so that a start removes it with them.
        let draft = links.place.draft(id, kind);
        let written = async {
            self.link_all(links, &parts, position).await?;
            sometimes!("a join has linked its parts");
            let (headers, tree) = match shard {
                Some(shard) => (self.joined_headers(links, &parts, shard).await?, shard.tree(footer.size)),
                None => (Vec::new(), self.joined_tree(links, &parts).await?),
            };
            let disk = self.places.disk.clone();
            let draft = draft.clone();
            let manifest = [extents.encode(), headers, footer.encode_as(&tree, position)].concat();
            self.perform(move || {
                write_durably(&*disk, &draft, &manifest)?;
                disk.sync_dir(&links.place.link_folder()).map_err(|error| unsynced(&error))?;
                Ok(disk.rename(&draft, &links.place.manifest(id, kind))?)
            })
            .await?;
            Ok(tree)
        };
        match written.await {
            Ok(tree) => self.on_joined(links, position, footer, tree).await,
            Err(error @ UploadError::Failed(_)) => Err(error),
            Err(error) => {
                let paths = Vec::from_iter(extents.parts().map(|part| links.path(part)).chain([draft]));
                let places = self.places.clone();
                self.perform(move || files::remove_links(&places, links.place, &paths)).await.and(Err(error))
            }
        }
    }

    async fn link_all(
        &self,
        links: Links,
        parts: &[(UploadId, Part)],
        position: Option<Position>,
    ) -> Result<(), UploadError> {
        if links.place == Place::Legacy {
            let disk = self.places.disk.clone();
            let create = move || {
                disk.create_dir(&links.place.link_folder())?;
                disk.sync_dir("").map_err(|error| unsynced(&error))
            };
            self.folder.links.get_or_try_init(|| self.perform(create)).await?;
        }
        for (part_id, part) in parts {
            let places = self.places.clone();
            let link = links.path(*part_id);
            let part = part.clone();
            self.perform(move || link_part(&places, &link, &part, position)).await?;
        }
        Ok(())
    }

    /// From here on it is an upload like any other that was sealed.
    async fn on_joined(
        &self,
        Links { place, id, kind }: Links,
        position: Option<Position>,
        Footer { owner: name, size }: Footer,
        tree: Vec<Hash>,
    ) -> Result<LargeBody, UploadError> {
        sometimes!("a join has written its manifest");
        let body = LargeBody { name, upload: id, size, hash: *tree.last().expect("a tree has a root") };
        let places = self.places.clone();
        let number = self.folder.number(place);
        self.sync_name(number).await?;
        let file = self.perform(move || files::locate(&places, id, kind, false)).await?.file.into();
        let chunk = |(index, hash)| (index, Chunk { hash, len: CHUNK_BYTES.min(size - index * CHUNK_BYTES) });
        let contents =
            Contents::whole(size, (0..body.shape().chunks()).zip(tree).map(chunk).collect()).into();
        let (sealed, syncs) = (body.clone().into(), Syncs::default());
        let upload = Arc::new(Upload {
            file,
            number,
            contents,
            position: position.map_or_else(OnceLock::new, OnceLock::from),
            found: None,
            found_bytes: 0,
            sealed,
            syncs,
        });
        let cell = self.coming.lock().entry((id, kind)).or_default().clone();
        cell.get_or_init(async || upload).await;
        Ok(body)
    }
}

fn link_part(
    places: &Places,
    link: &str,
    part: &Part,
    position: Option<Position>,
) -> Result<(), UploadError> {
    let disk = &*places.disk;
    if_found(disk.remove(link))?;
    let part = match (part, position) {
        (Part::Inline(bytes), None) => return write_durably(disk, link, bytes),
        (Part::Inline(bytes), Some(position)) => {
            places.mark_shards()?;
            return write_durably(disk, link, &inline_frame(position, bytes));
        }
        (Part::Sealed(body), _) => body.upload,
    };
    let kind = Kind::of(position);
    let linked =
        places.of(part).find_map(|place| if_found(disk.link(&place.file(part, kind), link)).transpose());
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
