//! Copies the index to a new file while the store runs, since redb cannot shrink a file that is being read.
//!
//! The checkpointer copies some keys at a time, and applies each checkpoint to the copied keys too. The checksum file is
//! created first and renamed first, so a new index file without its checksum file means that the switch has begun.

use std::io;
use std::ops::Bound;

use bytes::Bytes;
use node_env::Disk;

use super::base::{Base, CommitError, Upkeep};
use super::base_files::{BaseFiles, if_there};
use super::memtable::Generation;
use super::released::Row;
use super::snapshot::Snapshot;
use crate::store::shared::Shared;

const NEW: BaseFiles = BaseFiles { base: "heads.redb.rebuilt", sums: "heads.sums.rebuilt" };

/// A copy in progress.
pub(in crate::store) struct Rebuild {
    to: Base,
    /// `to` equals the index up to and including this key. Empty: no key yet.
    reached: Bytes,
}

impl Rebuild {
    pub(in crate::store) fn begin(disk: &dyn Disk, from: &Base) -> Result<Self, CommitError> {
        remove_files(disk)?;
        for file in [NEW.sums, NEW.base] {
            disk.open(file, true)?;
            disk.sync_dir("")?;
        }
        let (meta, to) = (from.sound_meta()?, from.open_beside(NEW)?);
        to.initialise(meta.node, meta.wal_first)?;
        Ok(Self { to, reached: Bytes::new() })
    }

    /// Copies the next keys. Returns whether the copy is complete and durable.
    pub(in crate::store) fn advance(&mut self, from: &Base, shared: &Shared) -> Result<bool, CommitError> {
        let entries = shared
            .read_base(&shared.base(), |base| base.entries_after(&self.reached, from.rebuild_records()))?;
        let Some((last, _)) = entries.last() else {
            let meta = from.sound_meta()?;
            let released = shared.read_base(&shared.base(), Snapshot::released)?;
            let rest = Generation {
                released: released.into_iter().map(|id| (id, Row::Add)).collect(),
                promises: meta.promised.into_iter().collect(),
                purges: meta.purged.into_iter().collect(),
                ..Generation::default()
            };
            return self.write(&rest, Some(meta.wal_first)).map(|()| true);
        };
        self.reached = last.clone();
        let records = entries.into_iter().map(|(key, entry)| (key, Some(entry))).collect();
        self.write(&Generation { records, ..Generation::default() }, None).map(|()| false)
    }

    pub(in crate::store) fn on_checkpoint(&self, generation: &Generation) -> Result<(), CommitError> {
        let copied =
            generation.records.range::<[u8], _>((Bound::Unbounded, Bound::Included(&self.reached[..])));
        let records = copied.map(|(key, held)| (key.clone(), held.clone())).collect();
        self.write(&Generation { records, ..Generation::default() }, None)
    }

    /// Makes the complete copy the index. After an error only [`recover`] can tell which file is valid.
    pub(in crate::store) fn switch(self, disk: &dyn Disk) -> io::Result<Base> {
        disk.rename(NEW.sums, BaseFiles::IN_USE.sums)?;
        finish_switch(disk)?;
        Ok(self.to.renamed(BaseFiles::IN_USE))
    }

    fn write(&self, some: &Generation, wal_first: Option<u64>) -> Result<(), CommitError> {
        self.to.commit(some, wal_first, 0, Upkeep::Now, drop).map(drop)
    }
}

/// At startup: completes a switch that has begun, or removes an unfinished copy.
pub(in crate::store) fn recover(disk: &dyn Disk) -> io::Result<()> {
    let files = disk.list("")?;
    match [NEW.sums, NEW.base].map(|name| files.iter().any(|file| file == name)) {
        [true, _] => remove_files(disk),
        [false, true] => finish_switch(disk),
        [false, false] => Ok(()),
    }
}

/// Removes a copy whose switch has not begun.
pub(in crate::store) fn remove_files(disk: &dyn Disk) -> io::Result<()> {
    if_there(disk.remove(NEW.base))?;
    disk.sync_dir("")?;
    if_there(disk.remove(NEW.sums))
}

fn finish_switch(disk: &dyn Disk) -> io::Result<()> {
    disk.sync_dir("")?;
    disk.rename(NEW.base, BaseFiles::IN_USE.base)?;
    disk.sync_dir("")
}
