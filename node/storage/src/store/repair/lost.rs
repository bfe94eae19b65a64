//! What damage has taken from this replica, written down in the data folder; and with it, which of redb's files are
//! valid.

use std::collections::BTreeSet;
use std::io;

use holdfast_core::ids::Partition;
use holdfast_core::partition_set::PartitionSet;
use holdfast_core::register::lost::{Gap, Lost};
use node_env::{Disk, checked_file};
use serde::{Deserialize, Serialize};

use crate::store::error::OpenError;
use crate::store::index::base_files::BaseFiles;

const LOST_FILE: &str = "lost.json";
const LOST_FILE_BYTES_MAX: u64 = 256 << 20;

#[derive(Serialize, Deserialize)]
struct Kept {
    /// After which key, and before which.
    gaps: Vec<(String, Option<String>)>,
    keys: BTreeSet<String>,
    partitions: Vec<u16>,
    /// Partitions whose promise is lost.
    promises: Vec<u16>,
    change: Change,
}

/// What is to become of redb's files, if that has not happened yet.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(in crate::store) enum Change {
    None,
    /// The damaged ones are set aside until everything is back.
    SetAside,
    /// Mended ones take their place.
    Replace,
}

/// Writes down what is lost, and that the mended files are the valid ones from now on. They are on the disk. Durable.
pub(in crate::store) fn decide(disk: &dyn Disk, lost: &Lost) -> io::Result<()> {
    // Their names, too, before anything else relies on them.
    disk.sync_dir("")?;
    keep(disk, lost, Change::SetAside)
}

/// Writes down what is lost. Durable.
pub(in crate::store) fn keep(disk: &dyn Disk, lost: &Lost, change: Change) -> io::Result<()> {
    let numbers = |partitions: &PartitionSet| partitions.iter().map(Partition::number).collect();
    let kept = Kept {
        gaps: lost.gaps().iter().map(|gap| (gap.after.clone(), gap.before.clone())).collect(),
        keys: lost.keys().clone(),
        partitions: numbers(&lost.partitions),
        promises: numbers(&lost.promises),
        change,
    };
    checked_file::write(disk, LOST_FILE, &serde_json::to_string(&kept).map_err(io::Error::other)?)
}

/// Removes the files that were set aside, if what is lost may not fit beside them. Enough others tell what was in them.
/// `garbage_bytes`: of the segments, which are kept as long as those files.
pub(in crate::store) fn make_room(disk: &dyn Disk, garbage_bytes: u64) -> io::Result<()> {
    let aside = BaseFiles::SET_ASIDE;
    let lacks_space = || {
        let index_bytes = disk.open(aside.base, false)?.len()?;
        io::Result::Ok(match disk.index_disk() {
            Some(index) => index.free()? < index_bytes || disk.free()? < garbage_bytes,
            None => disk.free()? < index_bytes + garbage_bytes,
        })
    };
    if aside.is_there(disk)? && lacks_space()? {
        tracing::warn!("removing the corrupt records file to free space for repair from other replicas");
        aside.remove(disk)?;
    }
    Ok(())
}

/// Nothing is missing any more.
pub(in crate::store) fn forget(disk: &dyn Disk) -> io::Result<()> {
    disk.remove(LOST_FILE)?;
    BaseFiles::SET_ASIDE.remove(disk)?;
    disk.sync_dir("")
}

/// What an earlier life has written down. Carries out the change of files that it had decided.
pub(in crate::store) fn read(disk: &dyn Disk) -> Result<Option<Lost>, OpenError> {
    let text = match checked_file::read(disk, LOST_FILE, LOST_FILE_BYTES_MAX) {
        Err(error) if error.kind() == io::ErrorKind::InvalidData => return Err(damaged(error)),
        other => other?,
    };
    let Some(text) = text else {
        // A crash came before anything was decided, or after everything was back.
        BaseFiles::MENDED.remove(disk)?;
        BaseFiles::SET_ASIDE.remove(disk)?;
        return Ok(None);
    };
    let kept: Kept = serde_json::from_str(&text).map_err(damaged)?;
    let partitions = |numbers: &[u16]| {
        let each = numbers.iter().map(|number| Partition::new(u32::from(*number)));
        each.collect::<Result<PartitionSet, _>>().map_err(damaged)
    };
    let gaps = kept.gaps.into_iter().map(|(after, before)| Gap { after, before }).collect();
    let mut lost = Lost::new(gaps, kept.keys);
    lost.partitions = partitions(&kept.partitions)?;
    lost.promises = partitions(&kept.promises)?;
    let (used, mended, aside) = (BaseFiles::IN_USE, BaseFiles::MENDED, BaseFiles::SET_ASIDE);
    if kept.change == Change::SetAside {
        // Those from before the first damage are worth most.
        if !aside.is_there(disk)? {
            used.replace(disk, aside)?;
            // Also if the index was missing: this file keeps the compactor from deleting the segments.
            disk.open(aside.base, true)?;
            disk.sync_dir("")?;
        }
        keep(disk, &lost, Change::Replace)?;
    }
    match kept.change {
        Change::None => mended.remove(disk)?,
        Change::SetAside | Change::Replace => {
            mended.replace(disk, used)?;
            keep(disk, &lost, Change::None)?;
        }
    }
    if lost.is_nothing() {
        forget(disk)?;
        return Ok(None);
    }
    Ok(Some(lost))
}

fn damaged(why: impl std::fmt::Display) -> OpenError {
    OpenError::Damaged(format!("{LOST_FILE}: {why}"))
}
