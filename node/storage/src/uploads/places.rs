//! The directories in which an upload's files can be, and the order in which they pass through them.
//!
//! A file is created in one flat directory, where new files share a directory sync. Once a record names it, it moves to one of
//! the bins, which no start reads. A cluster below feature level 5 creates files where its older releases look for them.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use holdfast_core::feature_level::FeatureLevel;
use holdfast_core::ids::{NodeId, UploadId};
use node_env::Disk;
use parking_lot::Mutex;

use super::extents::ExtentsCache;
use super::files::if_found;
use super::{Kind, UploadError, unsynced};
use crate::store::stored_node;

/// ext4 refuses new names in a directory from about ten million on. A bin of a full 16 TB disk has eight thousand.
pub(super) const BINS: u16 = 1024;
pub(super) const BINS_FOLDER: &str = "bodies";
/// On a busy disk each directory's sync is a journal commit of its own, so this many cost more than one sync of everything.
const SYNC_DEVICE_FROM: usize = 32;
pub(super) const MANIFEST_SUFFIX: &str = ".joined";
/// It has no dot, so an encrypted shard has another key than the full copy.
pub(super) const SHARD_SUFFIX: &str = "-shard";
/// This file exists before the first shard does. A folder without it spends no time on looking for shards.
const SHARDS_MARKER: &str = "has-shards";

/// A directory for the files of uploads. A file under an earlier place hides those under later ones.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Place {
    Incoming,
    /// Releases up to 0.3.0 keep all files here.
    Legacy,
    Bin(u16),
}

impl Place {
    /// The directory of plain files and manifests.
    pub(super) fn folder(self) -> String {
        match self {
            Self::Incoming => "incoming".to_owned(),
            Self::Legacy => "uploads".to_owned(),
            Self::Bin(number) => format!("{BINS_FOLDER}/{number:03x}"),
        }
    }

    /// The directory of the links to the parts of joined uploads.
    pub(super) fn link_folder(self) -> String {
        if self == Self::Legacy { "joined".to_owned() } else { self.folder() }
    }

    pub(super) fn file(self, id: UploadId, kind: Kind) -> String {
        format!("{}/{id}{}", self.folder(), suffix_of(kind))
    }

    pub(super) fn manifest(self, id: UploadId, kind: Kind) -> String {
        self.file(id, kind) + MANIFEST_SUFFIX
    }

    /// It begins with the whole name of the part's file, and so has the same encryption key.
    pub(super) fn link(self, part: UploadId, id: UploadId, kind: Kind) -> String {
        format!("{}/{part}{}.{id}", self.link_folder(), suffix_of(kind))
    }

    /// The name of a manifest whose links are being made or removed.
    pub(super) fn draft(self, id: UploadId, kind: Kind) -> String {
        self.link(id, id, kind)
    }
}

/// The joined file that a file of this name is a link of.
pub(super) fn owner_of_link(name: &str) -> Option<(UploadId, Kind)> {
    let (part, id) = name.split_once('.')?;
    let kind = if part.ends_with(SHARD_SUFFIX) { Kind::Shard } else { Kind::Copy };
    Some((id.parse().ok()?, kind))
}

fn suffix_of(kind: Kind) -> &'static str {
    match kind {
        Kind::Copy => "",
        Kind::Shard => SHARD_SUFFIX,
    }
}

/// The places of one data folder.
pub(super) struct Places {
    pub(super) disk: Arc<dyn Disk>,
    /// Keys the choice of a bin, so that ids which a client has chosen to collide on one disk do not collide on the others.
    node: NodeId,
    has_legacy: bool,
    is_binned: AtomicBool,
    has_shards: AtomicBool,
    /// Whether this process has made the marker of shards durable.
    is_marked: Mutex<bool>,
    pub(super) extents: ExtentsCache,
}

impl Places {
    /// Creates the flat directories, and removes the legacy ones once they are empty: they keep their size, and listing them
    /// would take as long as it did when they were full.
    pub(super) fn open(disk: Arc<dyn Disk>) -> io::Result<Self> {
        let (node, level) = stored_node(&*disk)?.unwrap_or((NodeId(0), FeatureLevel::FIRST));
        let is_binned = level >= FeatureLevel::MERGE;
        disk.create_dir(&Place::Incoming.folder())?;
        let mut has_legacy = !is_binned;
        if is_binned {
            for folder in [Place::Legacy.folder(), Place::Legacy.link_folder()] {
                // A power loss must not bring back a file that this process does not look for.
                if_found(disk.sync_dir(&folder))?;
                has_legacy |= if_found(disk.remove_dir(&folder)).is_err();
            }
        } else {
            disk.create_dir(&Place::Legacy.folder())?;
        }
        disk.sync_dir("")?;
        let has_shards = if_found(disk.open(SHARDS_MARKER, false))?.is_some();
        Ok(Self {
            disk,
            node,
            has_legacy,
            has_shards: has_shards.into(),
            is_marked: has_shards.into(),
            is_binned: is_binned.into(),
            extents: ExtentsCache::new(),
        })
    }

    pub(super) fn is_binned(&self) -> bool {
        self.is_binned.load(Ordering::Acquire)
    }

    /// Begins to use the bins if the folder's identity keeps out the releases that do not know them. Blocks.
    pub(super) fn follow_level(&self) {
        if let Ok(Some((_, level))) = stored_node(&*self.disk) {
            self.is_binned.fetch_or(level >= FeatureLevel::MERGE, Ordering::AcqRel);
        }
    }

    pub(super) fn has_shards(&self) -> bool {
        self.has_shards.load(Ordering::Acquire)
    }

    pub(super) fn expect_shards(&self) {
        self.has_shards.store(true, Ordering::Release);
    }

    /// Precedes the creation of a shard. Blocks.
    pub(super) fn mark_shards(&self) -> Result<(), UploadError> {
        let mut is_marked = self.is_marked.lock();
        if !*is_marked {
            self.expect_shards();
            self.disk.open(SHARDS_MARKER, true)?;
            self.sync("")?;
            *is_marked = true;
        }
        Ok(())
    }

    pub(super) fn has_legacy(&self) -> bool {
        self.has_legacy
    }

    pub(super) fn for_new_files(&self) -> Place {
        if self.is_binned() { Place::Incoming } else { Place::Legacy }
    }

    pub(super) fn bin_of(&self, id: UploadId) -> Place {
        let hash = blake3::Hasher::new().update(&self.node.to_bytes()).update(&id.0.to_be_bytes()).finalize();
        let [high, low, ..] = *hash.as_bytes();
        Place::Bin(u16::from_be_bytes([high, low]) % BINS)
    }

    /// Where an upload may be. A move links the new name before it removes the old one, so a search in this order misses nothing.
    pub(super) fn of(&self, id: UploadId) -> impl DoubleEndedIterator<Item = Place> + use<> {
        let legacy = self.has_legacy.then_some(Place::Legacy);
        [Some(Place::Incoming), legacy, Some(self.bin_of(id))].into_iter().flatten()
    }

    /// Syncs those of these places that exist. Blocks.
    pub(super) fn sync_all(&self, places: &BTreeSet<Place>) -> Result<(), UploadError> {
        if places.len() >= SYNC_DEVICE_FROM && self.disk.sync_device().map_err(|error| unsynced(&error))? {
            return Ok(());
        }
        places.iter().try_for_each(|place| self.sync(&place.folder()))
    }

    /// Syncs a directory, if it exists. Blocks.
    pub(super) fn sync(&self, folder: &str) -> Result<(), UploadError> {
        if_found(self.disk.sync_dir(folder)).map(drop).map_err(|error| unsynced(&error))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn places_of(node: u128) -> Places {
        let folder = tempfile::tempdir().unwrap();
        let disk = node_env::real::env(folder.path().to_owned()).unwrap().disk;
        Places {
            disk,
            node: NodeId(node),
            has_legacy: false,
            is_binned: true.into(),
            has_shards: false.into(),
            is_marked: false.into(),
            extents: ExtentsCache::new(),
        }
    }

    #[test]
    fn the_bin_of_an_upload_stays() {
        let id = UploadId(2);
        assert_eq!(
            places_of(1).bin_of(id).file(id, Kind::Copy),
            "bodies/365/00000000000000000000000000000002"
        );
    }

    #[test]
    fn ids_that_collide_on_one_disk_spread_on_another() {
        let one = places_of(1);
        let other = places_of(2);
        let colliding = (0..).map(UploadId).filter(|id| one.bin_of(*id) == Place::Bin(0)).take(20);
        assert!(BTreeSet::from_iter(colliding.map(|id| other.bin_of(id))).len() > 17);
    }
}
