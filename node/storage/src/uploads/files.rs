//! The files of one upload, as one [`DiskFile`]. All of it blocks.
//!
//! A plain upload is the file `ID` in one of its [`Places`]. A joined one has its bytes in hard links to its parts, `PART.ID`, and
//! the rest in its manifest `ID.joined`, after the [`Extents`]. A manifest exists only while its links are durable.
//! A shard has the same names, with `-shard` before any dot.

use std::io::{self, ErrorKind};
use std::ops::Range;
use std::sync::Arc;

use holdfast_core::ids::UploadId;
use node_env::DiskFile;

use super::extents::{Extents, Run};
use super::places::{Place, Places, owner_of_link};
use super::{Kind, UploadError, unsynced};
use crate::disk::is_disk_full;

/// An open upload, and where it was found.
pub(super) struct Located {
    pub(super) file: Box<dyn DiskFile>,
    pub(super) place: Place,
    pub(super) is_joined: bool,
}

/// Finds one of an upload's two files. `create` makes a plain one, if there is none.
pub(super) fn locate(
    places: &Arc<Places>,
    id: UploadId,
    kind: Kind,
    create: bool,
) -> Result<Located, UploadError> {
    for place in places.of(id).filter(|_| kind == Kind::Copy || places.has_shards()) {
        if let Some(file) = if_found(places.disk.open(&place.file(id, kind), false))? {
            return Ok(Located { file, place, is_joined: false });
        }
        if let Some(joined) = Joined::open(places, place, id, kind)? {
            return Ok(Located { file: Box::new(joined), place, is_joined: true });
        }
    }
    if !create {
        return Err(UploadError::Absent);
    }
    if kind == Kind::Shard {
        places.mark_shards()?;
    }
    let place = places.for_new_files();
    Ok(Located { file: places.disk.open(&place.file(id, kind), true)?, place, is_joined: false })
}

/// Opens a full copy that exists.
pub(super) fn open(places: &Arc<Places>, id: UploadId) -> Result<Box<dyn DiskFile>, UploadError> {
    Ok(locate(places, id, Kind::Copy, false)?.file)
}

/// Opens the manifest of a joined upload, whatever it contains.
pub(super) fn open_manifest(places: &Places, id: UploadId, kind: Kind) -> Option<Box<dyn DiskFile>> {
    places.of(id).find_map(|place| places.disk.open(&place.manifest(id, kind), false).ok())
}

pub(super) fn remove(places: &Places, id: UploadId, kind: Kind) -> Result<(), UploadError> {
    // The hidden names first, so that none of them comes to light.
    places.of(id).rev().try_for_each(|place| remove_from(places, place, id, kind))
}

/// Removes one of the two files from one place. A manifest is renamed first and removed last, so that an interrupted removal
/// can be repeated without listing a bin.
pub(super) fn remove_from(
    places: &Places,
    place: Place,
    id: UploadId,
    kind: Kind,
) -> Result<(), UploadError> {
    let disk = &*places.disk;
    if_found(disk.remove(&place.file(id, kind)))?;
    let manifest = place.manifest(id, kind);
    let draft = place.draft(id, kind);
    let file = match if_found(disk.open(&manifest, false))? {
        Some(file) => {
            // A full disk may have no space for the new name.
            disk.rename(&manifest, &draft).or_else(|_| disk.remove(&manifest))?;
            file
        }
        None => match if_found(disk.open(&draft, false))? {
            Some(file) => file,
            None => return Ok(()),
        },
    };
    let mut links = match Extents::read(&*file) {
        Some(extents) => extents.parts().map(|part| place.link(part, id, kind)).collect(),
        None => list_links(places, place, id, kind)?,
    };
    links.retain(|link| *link != draft);
    remove_links(places, place, &links)?;
    places.sync(&place.link_folder())?;
    Ok(if_found(disk.remove(&draft)).map(drop)?)
}

/// Rewrites the extents of a joined upload if one copy is corrupt. Whether it was.
pub(super) fn repair_extents(places: &Arc<Places>, id: UploadId, kind: Kind) -> Result<bool, UploadError> {
    let place = locate(places, id, kind, false)?.place;
    let Some(Joined { manifest, extents, .. }) = Joined::open(places, place, id, kind)? else {
        return Ok(false);
    };
    let (both, mut was_corrupt) = (extents.encode(), false);
    let copy = &both[..both.len() / 2];
    for at in [0, copy.len() as u64] {
        if !manifest.read(at, copy.len()).is_ok_and(|stored| stored == copy) {
            manifest.write_at(at, copy)?;
            manifest.sync_data().map_err(|error| unsynced(&error))?;
            was_corrupt = true;
        }
    }
    Ok(was_corrupt)
}

pub(super) fn remove_links(places: &Places, place: Place, links: &[String]) -> Result<(), UploadError> {
    if !links.is_empty() {
        // Or a power loss could bring the manifest back without them.
        places.sync(&place.folder())?;
    }
    Ok(links.iter().try_for_each(|link| if_found(places.disk.remove(link)).map(drop))?)
}

fn list_links(places: &Places, place: Place, id: UploadId, kind: Kind) -> io::Result<Vec<String>> {
    let folder = place.link_folder();
    let mut links = Vec::new();
    for name in places.disk.entries(&folder)? {
        let name = name?;
        if owner_of_link(&name) == Some((id, kind)) {
            links.push(format!("{folder}/{name}"));
        }
    }
    Ok(links)
}

pub(super) fn if_found<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

/// Looks like the plain file. It opens a link for each access, so it holds one descriptor however many parts it has.
pub(super) struct Joined {
    places: Arc<Places>,
    place: Place,
    id: UploadId,
    kind: Kind,
    manifest: Box<dyn DiskFile>,
    extents: Arc<Extents>,
}

impl Joined {
    fn open(
        places: &Arc<Places>,
        place: Place,
        id: UploadId,
        kind: Kind,
    ) -> Result<Option<Self>, UploadError> {
        let Some(manifest) = if_found(places.disk.open(&place.manifest(id, kind), false))? else {
            return Ok(None);
        };
        let extents = places.extents.read(&*manifest).ok_or(UploadError::Damaged(0))?;
        Ok(Some(Self { places: places.clone(), place, id, kind, manifest, extents }))
    }

    /// The parts that the manifest in this place lists.
    pub(super) fn parts_at(
        places: &Places,
        place: Place,
        id: UploadId,
        kind: Kind,
    ) -> Result<Vec<UploadId>, UploadError> {
        let manifest = places.disk.open(&place.manifest(id, kind), false)?;
        Ok(Extents::read(&*manifest).ok_or(UploadError::Damaged(0))?.parts().collect())
    }

    /// A reader follows an upload that has moved into its bin since it was opened. No upload moves while it is written.
    fn open_link(&self, part: UploadId, writes: bool) -> io::Result<Box<dyn DiskFile>> {
        let open = |place: Place| self.places.disk.open(&place.link(part, self.id, self.kind), writes);
        match if_found(open(self.place))? {
            Some(link) => Ok(link),
            None => open(self.places.bin_of(self.id)),
        }
    }

    /// Calls `visit` for each file with some of these bytes, with its offset and which of them it has. A write restores a
    /// missing link as a file of its own.
    fn each(
        &self,
        offset: u64,
        bytes: usize,
        writes: bool,
        mut visit: impl FnMut(&dyn DiskFile, u64, Range<usize>) -> io::Result<()>,
    ) -> io::Result<()> {
        let mut done = 0;
        while done < bytes {
            let Run { part, bytes: rest } = self.extents.find(offset + done as u64);
            let some = done..done + (rest.end - rest.start).min((bytes - done) as u64) as usize;
            done = some.end;
            let Some(part) = part else {
                visit(&*self.manifest, rest.start, some)?;
                continue;
            };
            let link = self.open_link(part, writes)?;
            visit(&*link, rest.start, some)?;
            if writes {
                // A failed sync is fatal, also one that says "no space".
                let synced =
                    link.sync_data().and_then(|()| self.places.disk.sync_dir(&self.place.link_folder()));
                synced.map_err(|error| if is_disk_full(&error) { io::Error::other(error) } else { error })?;
            }
        }
        Ok(())
    }
}

impl DiskFile for Joined {
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.each(offset, buffer.len(), false, |file, at, some| file.read_at(at, &mut buffer[some]))
    }

    fn read(&self, offset: u64, bytes: usize) -> io::Result<Vec<u8>> {
        let mut all = Vec::new();
        self.each(offset, bytes, false, |file, at, some| {
            let read = file.read(at, some.len())?;
            if all.is_empty() {
                all = read;
            } else {
                all.reserve_exact(bytes - all.len());
                all.extend(read);
            }
            Ok(())
        })?;
        Ok(all)
    }

    fn write_at(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        self.each(offset, data.len(), true, |file, at, some| file.write_at(at, &data[some]))
    }

    fn len(&self) -> io::Result<u64> {
        Ok(self.extents.size() + self.manifest.len()?.saturating_sub(self.extents.trailer_at()))
    }

    fn written_unix_ms(&self) -> Option<u64> {
        self.manifest.written_unix_ms()
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        let trailer_bytes = len.checked_sub(self.extents.size()).ok_or(ErrorKind::NotFound)?;
        self.manifest.set_len(self.extents.trailer_at() + trailer_bytes)
    }

    fn let_go(&self, offset: u64, bytes: u64) {
        if bytes == 0 {
            self.manifest.let_go(0, 0);
        }
        drop(self.each(offset, bytes as usize, false, |file, at, some| {
            file.let_go(at, some.len() as u64);
            Ok(())
        }));
    }

    fn sync_data(&self) -> io::Result<()> {
        self.manifest.sync_data()
    }
}
