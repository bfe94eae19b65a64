//! The files of one upload, as one [`DiskFile`]. All of it blocks.
//!
//! A plain upload is `uploads/ID`. A joined one has its bytes in hard links to its parts, `joined/PART.ID`, and the rest in its
//! manifest `uploads/ID.joined`, after the [`Extents`]. A manifest exists only while its links are durable.

use std::collections::BTreeSet;
use std::io::{self, ErrorKind};
use std::ops::Range;
use std::sync::Arc;

use holdfast_core::ids::UploadId;
use node_env::{Disk, DiskFile};

use super::extents::Extents;
use super::{FOLDER, UploadError, path, unsynced};
use crate::disk::is_disk_full;

pub(super) const LINKS: &str = "joined";
pub(super) const MANIFEST_SUFFIX: &str = ".joined";

pub(super) fn manifest_path(id: UploadId) -> String {
    path(id) + MANIFEST_SUFFIX
}

pub(super) fn link_path(part: UploadId, id: UploadId) -> String {
    format!("{LINKS}/{part}.{id}")
}

/// `create` makes a plain file, if there is none of either kind.
pub(super) fn open(
    disk: &Arc<dyn Disk>,
    id: UploadId,
    create: bool,
) -> Result<Box<dyn DiskFile>, UploadError> {
    if let Some(plain) = if_found(disk.open(&path(id), false))? {
        return Ok(plain);
    }
    match Joined::open(disk, id)? {
        Some(joined) => Ok(Box::new(joined)),
        None if create => Ok(disk.open(&path(id), true)?),
        None => Err(UploadError::Absent),
    }
}

pub(super) fn remove(disk: &Arc<dyn Disk>, id: UploadId) -> Result<(), UploadError> {
    if_found(disk.remove(&path(id)))?;
    let links = match Joined::open(disk, id) {
        Ok(None) => return Ok(()),
        Ok(Some(joined)) => joined.extents.parts().map(|part| link_path(part, id)).collect(),
        Err(UploadError::Damaged(_)) => links_of(&**disk, |upload| upload == id)?,
        Err(error) => return Err(error),
    };
    disk.remove(&manifest_path(id))?;
    remove_links(&**disk, &links)
}

/// Removes the links that a crash has left without a manifest. No join may be under way.
pub(super) fn remove_stray_links(disk: &dyn Disk) -> Result<(), UploadError> {
    let names = disk.list(FOLDER)?;
    let joined: BTreeSet<UploadId> =
        names.iter().filter_map(|name| name.strip_suffix(MANIFEST_SUFFIX)?.parse().ok()).collect();
    remove_links(disk, &links_of(disk, |upload| !joined.contains(&upload))?)
}

/// Rewrites the extents of a joined upload if one copy is corrupt. Whether it was.
pub(super) fn repair_extents(disk: &Arc<dyn Disk>, id: UploadId) -> Result<bool, UploadError> {
    let Some(Joined { manifest, extents, .. }) = Joined::open(disk, id)? else { return Ok(false) };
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

pub(super) fn remove_links(disk: &dyn Disk, links: &[String]) -> Result<(), UploadError> {
    if !links.is_empty() {
        // Or a power loss could bring the manifest back without them.
        disk.sync_dir(FOLDER).map_err(|error| unsynced(&error))?;
    }
    Ok(links.iter().try_for_each(|link| if_found(disk.remove(link)).map(drop))?)
}

fn links_of(disk: &dyn Disk, is_wanted: impl Fn(UploadId) -> bool) -> io::Result<Vec<String>> {
    let upload_of = |name: &str| name.split_once('.')?.1.parse().ok();
    let names = disk.list(LINKS)?.into_iter().filter(|name| upload_of(name).is_some_and(&is_wanted));
    Ok(names.map(|name| format!("{LINKS}/{name}")).collect())
}

pub(super) fn if_found<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

/// Looks like the plain file. It opens a link for each access, so it holds one descriptor however many parts it has.
struct Joined {
    disk: Arc<dyn Disk>,
    id: UploadId,
    manifest: Box<dyn DiskFile>,
    extents: Extents,
}

impl Joined {
    fn open(disk: &Arc<dyn Disk>, id: UploadId) -> Result<Option<Self>, UploadError> {
        let Some(manifest) = if_found(disk.open(&manifest_path(id), false))? else { return Ok(None) };
        let extents = Extents::read(&*manifest).ok_or(UploadError::Damaged(0))?;
        Ok(Some(Self { disk: disk.clone(), id, manifest, extents }))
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
            let Some((part, rest)) = self.extents.find(offset + done as u64) else {
                return visit(&*self.manifest, self.in_manifest(offset + done as u64)?, done..bytes);
            };
            let end = done + (rest.end - rest.start).min((bytes - done) as u64) as usize;
            let link = self.disk.open(&link_path(part, self.id), writes)?;
            visit(&*link, rest.start, done..end)?;
            if writes {
                // A failed sync is fatal, also one that says "no space".
                let synced = link.sync_data().and_then(|()| self.disk.sync_dir(LINKS));
                synced.map_err(|error| if is_disk_full(&error) { io::Error::other(error) } else { error })?;
            }
            done = end;
        }
        Ok(())
    }

    fn in_manifest(&self, offset: u64) -> io::Result<u64> {
        Ok(self.extents.encoded_bytes()
            + offset.checked_sub(self.extents.size()).ok_or(ErrorKind::NotFound)?)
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
        Ok(self.extents.size() + self.manifest.len()?.saturating_sub(self.extents.encoded_bytes()))
    }

    fn written_unix_ms(&self) -> Option<u64> {
        self.manifest.written_unix_ms()
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.manifest.set_len(self.in_manifest(len)?)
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
