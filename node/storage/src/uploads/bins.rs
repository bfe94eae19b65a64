//! Moves the files of named uploads into their bins: link, sync the bin, and only then unlink. A crash at any step leaves
//! the old name, which hides the new one and is moved again.

use std::collections::BTreeSet;
use std::sync::Arc;

use holdfast_core::ids::UploadId;
use holdfast_core::sometimes;
use parking_lot::Mutex;

use super::files::{self, Joined, Located, if_found};
use super::places::{BINS_FOLDER, Place, Places};
use super::{Kind, UploadError, Uploads};
use crate::disk::{is_disk_full, is_out_of_files};

/// The state of the moves.
#[derive(Default)]
pub(super) struct Bins {
    /// The plain files that have both names. A removal takes its upload out: the id may be created again before the move ends.
    pub(super) linked: Mutex<BTreeSet<(UploadId, Kind)>>,
    /// The bins whose own names are known to be durable.
    durable: Mutex<BTreeSet<Place>>,
}

/// A plain file with a second name in its bin.
#[derive(Debug)]
pub struct Linked {
    id: UploadId,
    kind: Kind,
    source: Place,
}

/// The result of [`Uploads::link_into_bin`].
#[derive(Debug)]
pub enum Linking {
    /// The move goes on with [`Uploads::sync_bins`].
    Linked(Linked),
    /// The upload is in its bin, or is gone.
    Done,
    /// The upload stays, because it is open or corrupt, or the file system has no hard links.
    Stays,
}

impl Linked {
    /// The upload.
    pub fn id(&self) -> UploadId {
        self.id
    }
}

impl Uploads {
    /// Whether files move into bins.
    pub fn is_binned(&self) -> bool {
        self.places.is_binned()
    }

    /// Begins to use the bins if the data folder has recorded feature level 5.
    pub async fn follow_level(&self) {
        let places = self.places.clone();
        drop(
            self.perform(move || {
                places.follow_level();
                Ok(())
            })
            .await,
        );
    }

    /// Whether an upload has a file outside its bin.
    pub async fn is_outside_bin(&self, id: UploadId) -> Result<bool, UploadError> {
        let places = self.places.clone();
        self.perform(move || Ok(next_to_move(&places, id)?.1.place != places.bin_of(id))).await
    }

    /// Begins to move a plain file, or moves a joined upload entirely. Nobody else may change the upload meanwhile.
    pub async fn link_into_bin(&self, id: UploadId) -> Result<Linking, UploadError> {
        assert!(self.is_binned(), "older releases do not look into bins");
        self.folder.check()?;
        if self.is_coming(id) {
            return Ok(Linking::Stays);
        }
        let places = self.places.clone();
        let bins = self.bins.clone();
        self.perform(move || {
            let (kind, found) = match next_to_move(&places, id) {
                Err(UploadError::Absent) => return Ok(Linking::Done),
                Err(UploadError::Damaged(_)) => return Ok(Linking::Stays),
                found => found?,
            };
            let source = found.place;
            let bin = places.bin_of(id);
            if source == bin {
                return Ok(Linking::Done);
            }
            // A crash may have left an earlier attempt, or brought back an earlier file of this id.
            for hidden in places.of(id).filter(|place| *place > source) {
                files::remove_from(&places, hidden, id, kind)?;
            }
            places.disk.create_dir(&bin.folder())?;
            if found.is_joined {
                return bins.move_joined(&places, source, id, kind);
            }
            if !link(&places, &source.file(id, kind), &bin.file(id, kind))? {
                return Ok(Linking::Stays);
            }
            bins.linked.lock().insert((id, kind));
            Ok(Linking::Linked(Linked { id, kind, source }))
        })
        .await
    }

    /// Makes the new names durable. After all links, so that the file system commits them together.
    pub async fn sync_bins(&self, linked: &[Linked]) -> Result<(), UploadError> {
        let touched = BTreeSet::from_iter(linked.iter().map(|it| self.places.bin_of(it.id)));
        if touched.is_empty() {
            return Ok(());
        }
        let places = self.places.clone();
        let bins = self.bins.clone();
        self.perform(move || bins.sync(&places, &touched)).await
    }

    /// Ends a move, after [`Self::sync_bins`]. Nobody else may change the upload meanwhile.
    pub async fn unlink_source(&self, Linked { id, kind, source }: Linked) -> Result<(), UploadError> {
        if !self.bins.linked.lock().remove(&(id, kind)) {
            return Ok(());
        }
        sometimes!("a named file has moved into its bin");
        let places = self.places.clone();
        self.perform(move || files::remove_from(&places, source, id, kind)).await
    }

    /// Makes the ends of moves durable. An old name that came back would keep a deleted file as if it were an unfinished upload.
    pub async fn sync_sources(&self) -> Result<(), UploadError> {
        let places = self.places.clone();
        let sources =
            [Place::Incoming].into_iter().chain(places.has_legacy().then_some(Place::Legacy)).collect();
        self.perform(move || places.sync_all(&sources)).await
    }

    /// Makes the removal of these uploads from their bins durable. No start would find them there.
    pub async fn sync_removals(&self, removed: &[UploadId]) -> Result<(), UploadError> {
        if !self.is_binned() {
            return Ok(());
        }
        let touched = BTreeSet::from_iter(removed.iter().map(|id| self.places.bin_of(*id)));
        let places = self.places.clone();
        self.perform(move || places.sync_all(&touched)).await
    }
}

impl Bins {
    fn move_joined(
        &self,
        places: &Places,
        source: Place,
        id: UploadId,
        kind: Kind,
    ) -> Result<Linking, UploadError> {
        let bin = places.bin_of(id);
        let touched = BTreeSet::from([bin]);
        // The draft tells a removal of the links, if the move is interrupted.
        if !link(places, &source.manifest(id, kind), &bin.draft(id, kind))? {
            return Ok(Linking::Stays);
        }
        self.sync(places, &touched)?;
        for part in BTreeSet::from_iter(Joined::parts_at(places, source, id, kind)?) {
            if_found(places.disk.remove(&bin.link(part, id, kind)))?;
            // A missing link is missing afterwards too, and is repaired like any corrupt chunk.
            let is_there = if_found(places.disk.open(&source.link(part, id, kind), false))?.is_some();
            if is_there && !link(places, &source.link(part, id, kind), &bin.link(part, id, kind))? {
                return Ok(Linking::Stays);
            }
        }
        self.sync(places, &touched)?;
        places.disk.rename(&bin.draft(id, kind), &bin.manifest(id, kind))?;
        self.sync(places, &touched)?;
        sometimes!("a joined upload has moved into its bin");
        files::remove_from(places, source, id, kind).map(|()| Linking::Done)
    }

    fn sync(&self, places: &Places, touched: &BTreeSet<Place>) -> Result<(), UploadError> {
        places.sync_all(touched)?;
        if !touched.is_subset(&self.durable.lock()) {
            places.sync(BINS_FOLDER)?;
            places.sync("")?;
            self.durable.lock().extend(touched);
        }
        if places.has_legacy() {
            // A removed file that came back there would hide the one in the bin.
            places.sync(&Place::Legacy.folder())?;
        }
        Ok(())
    }
}

/// The shard if the full copy is absent or in its bin, and otherwise the copy. An upload has both only until one is removed, and is
/// then moved again.
fn next_to_move(places: &Arc<Places>, id: UploadId) -> Result<(Kind, Located), UploadError> {
    let copy = files::locate(places, id, Kind::Copy, false);
    let is_done = copy
        .as_ref()
        .map_or_else(|error| *error == UploadError::Absent, |copy| copy.place == places.bin_of(id));
    if is_done {
        match files::locate(places, id, Kind::Shard, false) {
            Err(UploadError::Absent) => {}
            shard => return Ok((Kind::Shard, shard?)),
        }
    }
    Ok((Kind::Copy, copy?))
}

/// Returns whether the link was made. Not every file system has hard links, so a refusal is no failure of the disk.
fn link(places: &Places, from: &str, to: &str) -> Result<bool, UploadError> {
    match places.disk.link(from, to) {
        Ok(()) => Ok(true),
        Err(error) if is_disk_full(&error) || is_out_of_files(&error) => Err(error.into()),
        Err(error) => {
            tracing::debug!(%error, from, "cannot hard-link a file into its bin");
            Ok(false)
        }
    }
}
