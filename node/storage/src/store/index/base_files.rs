//! The names of redb's file and of its checksums, and how one pair takes the place of another.

use std::io;

use node_env::Disk;

use super::backend;
use super::sums::{self, Sums};
use crate::store::error::OpenError;

/// redb's file.
pub(in crate::store) const BASE_FILE: &str = "heads.redb";

/// redb's file and that of its checksums.
#[derive(Clone, Copy, Debug)]
pub(in crate::store) struct BaseFiles {
    pub(in crate::store) base: &'static str,
    pub(in crate::store) sums: &'static str,
}

impl BaseFiles {
    /// Those of a node's folder.
    pub(in crate::store) const IN_USE: Self = Self { base: BASE_FILE, sums: "heads.sums" };
    /// The same while a first start makes them.
    pub(in crate::store) const NEW: Self = Self { base: "heads.redb.new", sums: "heads.sums.new" };
    /// The same while they are made of what can be read of damaged ones.
    pub(in crate::store) const MENDED: Self = Self { base: "heads.redb.mended", sums: "heads.sums.mended" };
    /// Damaged ones of which nothing could be read.
    pub(in crate::store) const SET_ASIDE: Self =
        Self { base: "heads.redb.damaged", sums: "heads.sums.damaged" };

    /// Whether redb's file is there.
    pub(in crate::store) fn is_there(self, disk: &dyn Disk) -> io::Result<bool> {
        Ok(disk.list("")?.iter().any(|file| file == self.base))
    }

    /// Makes empty ones.
    pub(in crate::store) fn create(self, disk: &dyn Disk) -> io::Result<()> {
        drop(disk.open(self.base, true)?);
        drop(disk.open(self.sums, true)?);
        Ok(())
    }

    /// Removes what is there of them.
    pub(in crate::store) fn remove(self, disk: &dyn Disk) -> io::Result<()> {
        [self.base, self.sums].into_iter().try_for_each(|file| if_there(disk.remove(file)))
    }

    /// Puts them in the place of others, as far as that has not happened yet. Durable.
    pub(in crate::store) fn replace(self, disk: &dyn Disk, others: Self) -> io::Result<()> {
        if_there(disk.rename(self.sums, others.sums))?;
        if_there(disk.rename(self.base, others.base))?;
        disk.sync_dir("")
    }

    /// Bytes that they take on the disk, about. redb makes its file longer than what it has to write, up to twice: what
    /// was never written takes no room.
    pub(in crate::store) fn bytes(self, disk: &dyn Disk) -> io::Result<u64> {
        let len = disk.open(self.base, false)?.len()?;
        sums::written_bytes(&*disk.open(self.sums, false)?, len)
    }

    /// Sums a file that was written by a version that knew no sums.
    pub(in crate::store) fn add_sums(self, disk: &dyn Disk) -> Result<(), OpenError> {
        let base = disk.open(self.base, false).map_err(|error| self.missing(error))?;
        backend::settle(&*base)?;
        Sums::build(disk, self.sums, &*base).map_err(OpenError::Io)
    }

    pub(in crate::store) fn missing(self, error: io::Error) -> OpenError {
        match error.kind() {
            io::ErrorKind::NotFound => OpenError::Damaged(format!("{} is missing", self.base)),
            _ => OpenError::Io(error),
        }
    }
}

pub(in crate::store) fn if_there(done: io::Result<()>) -> io::Result<()> {
    match done {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use node_env::real::RealDisk;

    use super::*;

    #[test]
    fn what_was_never_written_takes_no_room() {
        let folder = tempfile::tempdir().unwrap();
        let disk = RealDisk::new(folder.path().to_owned()).unwrap();
        let files = BaseFiles::IN_USE;
        files.create(&disk).unwrap();
        assert_eq!(files.bytes(&disk).unwrap(), 0);
        disk.open(files.base, false).unwrap().set_len(100 * 4096).unwrap();
        let sums = disk.open(files.sums, false).unwrap();
        // Those of the blocks 3 and 7, and of one that was cut.
        for block in [3, 7, 100] {
            sums.write_at(512 + 8 * block, &[1; 8]).unwrap();
        }
        assert_eq!(files.bytes(&disk).unwrap(), 2 * 4096);
    }
}
