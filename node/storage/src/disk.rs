//! Disk errors and their remedies that the log and the upload files share.

use std::io;
use std::ops::Range;

use node_env::DiskFile;
use rustix::io::Errno;

/// Whether an error says that there is no room, rather than that the disk is broken.
pub fn is_disk_full(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}

/// Whether no file can be opened for now: the process, or the machine, has as many open as it may.
pub(crate) fn is_out_of_files(error: &io::Error) -> bool {
    [Errno::MFILE, Errno::NFILE].map(|errno| Some(errno.raw_os_error())).contains(&error.raw_os_error())
}

/// Writes some bytes of a file where they are.
pub(crate) fn write_again(file: &dyn DiskFile, bytes: Range<u64>) -> io::Result<()> {
    const PART_BYTES: u64 = 1 << 20;
    let mut at = bytes.start;
    while at < bytes.end {
        let len = usize::try_from(PART_BYTES.min(bytes.end - at)).expect("at most a part");
        let mut part = vec![0; len];
        file.read_at(at, &mut part)?;
        file.write_at(at, &part)?;
        at += len as u64;
    }
    Ok(())
}
