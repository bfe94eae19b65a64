//! A data folder on the machine's file system.

use std::fs::{self, File, OpenOptions, TryLockError};
use std::io;
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::{Component, Path, PathBuf};
use std::time::UNIX_EPOCH;

use rustix::buffer::spare_capacity;
use rustix::fs::{Mode, OFlags, SeekFrom};
use rustix::io::Errno;

use crate::{Disk, DiskFile, Entries};

/// What claims the folder. Left behind on purpose: the operating system's lock counts, not the file.
const LOCK_FILE: &str = "lock";
/// With fewer free inodes a disk counts as full. More than the store gives back from its ballast.
const INODES_MIN: u64 = 32;

/// A data folder on the machine's file system.
#[derive(Debug)]
pub struct RealDisk {
    root: PathBuf,
    location: (u64, u64),
    pin: Option<File>,
}

impl RealDisk {
    /// A disk whose data folder is `root`, made with its parents when it is not there.
    pub fn new(root: PathBuf) -> io::Result<Self> {
        create_dir_durably(&root)?;
        // Containers share it with their host, unlike a name or an address.
        let boot_id =
            fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap_or_default().replace('-', "");
        let machine = u128::from_str_radix(boot_id.trim(), 16).unwrap_or(0) as u64;
        Ok(Self { location: (machine, fs::metadata(&root)?.dev()), root, pin: None })
    }

    /// The same folder, also after another disk is mounted over its path: a write that hung must not resume on the new one.
    pub fn pinned(self) -> io::Result<Self> {
        let pin = File::open(&self.root)?;
        let root = PathBuf::from(format!("/proc/self/fd/{}", std::os::fd::AsRawFd::as_raw_fd(&pin)));
        Ok(if root.exists() { Self { root, pin: Some(pin), ..self } } else { self })
    }

    /// The place of a relative path; refuses one that would leave the folder.
    fn place(&self, path: &str) -> io::Result<PathBuf> {
        let relative = Path::new(path);
        if relative.components().any(|part| !matches!(part, Component::Normal(_))) {
            return Err(io::Error::new(
                io::ErrorKind::InvalidInput,
                format!("{path:?} is not a path below the data directory"),
            ));
        }
        Ok(self.root.join(relative))
    }
}

impl Disk for RealDisk {
    fn open(&self, path: &str, create: bool) -> io::Result<Box<dyn DiskFile>> {
        let place = self.place(path)?;
        let flags = OFlags::RDWR | OFlags::CLOEXEC | if create { OFlags::CREATE } else { OFlags::empty() };
        let mode = Mode::from_raw_mode(0o666);
        let open = || match &self.pin {
            // The way through /proc takes longer than the rest of a lookup.
            Some(pin) => rustix::fs::openat(pin, path, flags, mode),
            None => rustix::fs::open(&place, flags, mode),
        };
        Ok(Box::new(RealFile(rustix::io::retry_on_intr(open)?.into())))
    }

    fn list(&self, folder: &str) -> io::Result<Vec<String>> {
        let mut names = self.entries(folder)?.collect::<io::Result<Vec<_>>>()?;
        names.sort_unstable();
        Ok(names)
    }

    fn entries(&self, folder: &str) -> io::Result<Entries> {
        let entries = match fs::read_dir(self.place(folder)?) {
            Ok(entries) => entries,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Box::new(std::iter::empty())),
            Err(error) => return Err(error),
        };
        let file_name = |entry: io::Result<fs::DirEntry>| {
            let entry = entry?;
            // Whatever is not UTF-8 is none of ours.
            Ok(entry.file_type()?.is_file().then(|| entry.file_name().into_string().ok()).flatten())
        };
        Ok(Box::new(entries.map(file_name).filter_map(Result::transpose)))
    }

    fn remove_dir(&self, folder: &str) -> io::Result<()> {
        fs::remove_dir(self.place(folder)?)
    }

    fn create_dir(&self, folder: &str) -> io::Result<()> {
        fs::create_dir_all(self.place(folder)?)
    }

    fn remove(&self, path: &str) -> io::Result<()> {
        fs::remove_file(self.place(path)?)
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        fs::rename(self.place(from)?, self.place(to)?)
    }

    fn link(&self, from: &str, to: &str) -> io::Result<()> {
        fs::hard_link(self.place(from)?, self.place(to)?)
    }

    fn sync_dir(&self, folder: &str) -> io::Result<()> {
        File::open(self.place(folder)?)?.sync_all()
    }

    #[cfg(target_os = "linux")]
    fn sync_device(&self) -> io::Result<bool> {
        /// The magic numbers of ext4 and XFS. Others, such as FUSE, may ignore the call.
        const JOURNALED: [u64; 2] = [0xEF53, 0x5846_5342];
        let root = File::open(&self.root)?;
        let is_journaled =
            u64::try_from(rustix::fs::fstatfs(&root)?.f_type).is_ok_and(|kind| JOURNALED.contains(&kind));
        if is_journaled {
            rustix::fs::syncfs(&root)?;
        }
        Ok(is_journaled)
    }

    fn free(&self) -> io::Result<u64> {
        let told = rustix::fs::statvfs(&self.root)?;
        // File systems that allocate inodes as needed report none at all.
        let lacks_inodes = told.f_files > 0 && told.f_favail < INODES_MIN;
        Ok(if lacks_inodes { 0 } else { told.f_bavail.saturating_mul(told.f_frsize) })
    }

    fn location(&self) -> (u64, u64) {
        self.location
    }

    fn lock(&self) -> io::Result<Box<dyn Send + Sync>> {
        let file = OpenOptions::new()
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .open(self.root.join(LOCK_FILE))?;
        match file.try_lock() {
            Ok(()) => Ok(Box::new(file)),
            Err(TryLockError::WouldBlock) => Err(io::ErrorKind::WouldBlock.into()),
            Err(TryLockError::Error(error)) => Err(error),
        }
    }
}

/// Makes a folder and its missing parents so that they survive a power loss.
pub fn create_dir_durably(folder: &Path) -> io::Result<()> {
    let folder = std::path::absolute(Path::new(".").join(folder))?;
    let missing = folder.ancestors().take_while(|ancestor| !ancestor.exists()).count();
    fs::create_dir_all(&folder)?;
    folder.ancestors().skip(1).take(missing).try_for_each(|parent| File::open(parent)?.sync_all())
}

/// Errors, naming the path, if this user cannot write to a data folder or to these entries of it.
pub fn check_writable(root: &Path, entries: &[&str]) -> Result<(), String> {
    use rustix::fs::{Access, AtFlags, CWD, accessat};
    let mut own = ["", LOCK_FILE].iter().chain(entries).map(|name| root.join(name));
    own.try_for_each(|path| match accessat(CWD, &path, Access::READ_OK | Access::WRITE_OK, AtFlags::EACCESS) {
        Err(error @ (Errno::ACCESS | Errno::ROFS)) => Err(format!(
            "{} is not writable by this user (uid {}): {error}. Give the whole data directory to the node's user with chown -R",
            path.display(),
            rustix::process::geteuid().as_raw()
        )),
        _ => Ok(()),
    })
}

/// Whether Linux reports that the folder's device is a hard disk.
pub fn is_rotating(folder: &Path) -> bool {
    let Ok(status) = rustix::fs::stat(folder) else { return false };
    let major = rustix::fs::major(status.st_dev);
    let minor = rustix::fs::minor(status.st_dev);
    // A partition has no queue of its own.
    let read = |queue| fs::read_to_string(format!("/sys/dev/block/{major}:{minor}/{queue}/rotational"));
    read("queue").or_else(|_| read("../queue")).is_ok_and(|text| text.trim() == "1")
}

/// From now on this process creates folders with mode 700 and files with 600.
pub fn create_private_files() {
    rustix::process::umask(Mode::RWXG | Mode::RWXO);
}

/// A warning if every local user can enter a folder that holds objects.
pub fn open_folder_warning(folder: &Path) -> Option<String> {
    let mode = rustix::fs::stat(folder).ok()?.st_mode & 0o777;
    (mode & 0o007 != 0).then(|| {
        format!("other users can enter {0}, which has mode {mode:o}: run chmod 700 {0}", folder.display())
    })
}

struct RealFile(File);

impl DiskFile for RealFile {
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.0.read_exact_at(buffer, offset)
    }

    /// Into memory that is not filled with zeros first.
    fn read(&self, mut offset: u64, bytes: usize) -> io::Result<Vec<u8>> {
        let mut buffer = Vec::with_capacity(bytes);
        while buffer.len() < bytes {
            match rustix::io::pread(&self.0, spare_capacity(&mut buffer), offset) {
                Ok(0) => return Err(io::ErrorKind::UnexpectedEof.into()),
                Ok(read) => offset += read as u64,
                Err(Errno::INTR) => {}
                Err(error) => return Err(error.into()),
            }
        }
        // There may have been room for more.
        buffer.truncate(bytes);
        Ok(buffer)
    }

    /// Not every file system can, and since Linux 6.12 the read of what is missing begins with this.
    #[cfg(target_os = "linux")]
    fn read_at_once(&self, offset: u64, buffer: &mut [u8]) -> bool {
        let (bytes, flags) = (buffer.len(), rustix::io::ReadWriteFlags::NOWAIT);
        rustix::io::preadv2(&self.0, &mut [io::IoSliceMut::new(buffer)], offset, flags) == Ok(bytes)
    }

    #[cfg(all(target_os = "linux", target_pointer_width = "64"))]
    #[allow(unsafe_code, reason = "rustix has preadv2 only for initialized memory")]
    fn read_cached(&self, offset: u64, bytes: usize) -> Option<Vec<u8>> {
        use std::os::fd::AsRawFd as _;

        let mut buffer = Vec::<u8>::with_capacity(bytes);
        let target = libc::iovec { iov_base: buffer.as_mut_ptr().cast(), iov_len: bytes };
        let file = libc::c_long::from(self.0.as_raw_fd());
        let flags = libc::c_long::from(libc::RWF_NOWAIT);
        // SAFETY: the kernel writes at most `bytes` bytes, which the buffer has room for. The offset's high word is unused.
        let read =
            unsafe { libc::syscall(libc::SYS_preadv2, file, &raw const target, 1_i64, offset, 0_i64, flags) };
        if usize::try_from(read) != Ok(bytes) {
            return None;
        }
        // SAFETY: the kernel has written all of them.
        unsafe { buffer.set_len(bytes) };
        Some(buffer)
    }

    fn write_at(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        self.0.write_all_at(data, offset)
    }

    fn next_data(&self, offset: u64) -> Option<u64> {
        match rustix::fs::seek(&self.0, SeekFrom::Data(offset)) {
            Ok(next) => Some(next),
            Err(Errno::NXIO) => None,
            // Not every file system knows.
            Err(_) => Some(offset),
        }
    }

    fn len(&self) -> io::Result<u64> {
        Ok(self.0.metadata()?.len())
    }

    fn written_unix_ms(&self) -> Option<u64> {
        let written = self.0.metadata().ok()?.modified().ok()?;
        written.duration_since(UNIX_EPOCH).ok()?.as_millis().try_into().ok()
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.0.set_len(len)
    }

    #[cfg(target_os = "linux")]
    fn let_go(&self, offset: u64, bytes: u64) {
        // What is not on the disk yet cannot be forgotten: Linux writes it then, and does not wait for that.
        let _ = rustix::fs::fadvise(&self.0, offset, bytes.try_into().ok(), rustix::fs::Advice::DontNeed);
    }

    #[cfg(target_os = "linux")]
    fn punch_hole(&self, offset: u64, bytes: u64) -> io::Result<()> {
        use rustix::fs::{FallocateFlags, fallocate};
        Ok(fallocate(&self.0, FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE, offset, bytes)?)
    }

    /// The file stays empty, so that an archive of the folder does not grow.
    #[cfg(target_os = "linux")]
    fn allocate(&self, bytes: u64) -> io::Result<()> {
        Ok(rustix::fs::fallocate(&self.0, rustix::fs::FallocateFlags::KEEP_SIZE, 0, bytes)?)
    }

    /// Without the flags that wait: with those the system would tell of a failure here, and not again.
    #[cfg(target_os = "linux")]
    #[allow(unsafe_code, reason = "neither rustix nor nix has this call")]
    fn write_back(&self) {
        use std::os::fd::AsRawFd as _;

        // SAFETY: it is given no memory, and the file is open. A length of 0 means up to the end.
        unsafe { libc::sync_file_range(self.0.as_raw_fd(), 0, 0, libc::SYNC_FILE_RANGE_WRITE) };
    }

    /// On macOS the standard library issues `F_FULLFSYNC` for this and for `sync_all`. Plain `fsync`, as in rustix and
    /// libc, would leave the data in the drive's cache.
    fn sync_data(&self) -> io::Result<()> {
        self.0.sync_data()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn disk() -> (tempfile::TempDir, RealDisk) {
        let folder = tempfile::tempdir().unwrap();
        let disk = RealDisk::new(folder.path().join("data")).unwrap();
        (folder, disk)
    }

    #[test]
    fn writes_are_read_back_at_their_place() {
        let (_folder, disk) = disk();
        disk.create_dir("a/b").unwrap();
        assert_eq!(disk.open("a/b/f", false).err().unwrap().kind(), io::ErrorKind::NotFound);
        let file = disk.open("a/b/f", true).unwrap();
        file.write_at(3, b"xyz").unwrap();
        file.sync_data().unwrap();
        disk.sync_dir("a/b").unwrap();
        let mut read = [9; 6];
        file.read_at(0, &mut read).unwrap();
        assert_eq!(&read, b"\0\0\0xyz");
        assert_eq!(file.read_at(1, &mut read).unwrap_err().kind(), io::ErrorKind::UnexpectedEof);
        assert_eq!(file.read(2, 3).unwrap(), b"\0xy");
        assert_eq!(file.read(2, 5).unwrap_err().kind(), io::ErrorKind::UnexpectedEof);
        file.set_len(4).unwrap();
        assert_eq!(file.len().unwrap(), 4);
        disk.rename("a/b/f", "a/b/e").unwrap();
        disk.open("a/b/z", true).unwrap();
        assert_eq!(disk.list("a/b").unwrap(), ["e", "z"]);
        disk.remove("a/b/e").unwrap();
        assert_eq!(disk.remove("a/b/e").unwrap_err().kind(), io::ErrorKind::NotFound);
        assert_eq!(disk.list("no/such").unwrap(), [""; 0]);
    }

    #[test]
    fn a_read_at_once_gives_all_or_says_no() {
        let (_folder, disk) = disk();
        let file = disk.open("f", true).unwrap();
        file.write_at(0, b"abcdef").unwrap();
        file.write_back();
        let mut read = [0; 4];
        // Whether it can depends on the file system.
        assert!(!file.read_at_once(2, &mut read) || &read == b"cdef");
        assert!(!file.read_at_once(3, &mut read));
        let expected = file.read_at_once(2, &mut read).then_some(read.to_vec());
        assert_eq!(file.read_cached(2, 4), expected);
        assert_eq!(file.read_cached(3, 4), None);
    }

    #[test]
    fn a_path_cannot_leave_the_folder() {
        let (_folder, disk) = disk();
        for path in ["../x", "/etc/passwd", "a/../../x"] {
            assert_eq!(disk.open(path, true).err().unwrap().kind(), io::ErrorKind::InvalidInput, "{path}");
        }
    }

    #[test]
    fn a_folder_is_claimed_once() {
        let (_folder, disk) = disk();
        let guard = disk.lock().unwrap();
        assert_eq!(disk.lock().err().unwrap().kind(), io::ErrorKind::WouldBlock);
        drop(guard);
        disk.lock().unwrap();
    }
}
