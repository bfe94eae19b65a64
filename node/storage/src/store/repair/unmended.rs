//! A note in the data folder that damaged records were met and not mended yet: the next start does, also where the
//! process ends before it is time.

use std::io;

use node_env::Disk;

const FILE: &str = "unmended";

pub(in crate::store) fn note(disk: &dyn Disk) -> io::Result<()> {
    drop(disk.open(FILE, true)?);
    disk.sync_dir("")
}

pub(in crate::store) fn is_noted(disk: &dyn Disk) -> io::Result<bool> {
    Ok(disk.list("")?.iter().any(|file| file == FILE))
}

/// Where it is there.
pub(in crate::store) fn forget(disk: &dyn Disk) -> io::Result<()> {
    match disk.remove(FILE) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}
