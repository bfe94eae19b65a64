//! The preallocated part of the reserve. Another program can take a disk's last byte or inode, and even a delete needs
//! both, for its log entry and its checkpoint.
//!
//! [`Ballast`] wraps the store's disk. An operation that finds no space deletes one of its files and is repeated: one at
//! a time, because the other program may take whatever is left over. Without `fallocate` there is no ballast.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use futures_util::future::BoxFuture;
use holdfast_core::sometimes;
use node_env::{Disk, DiskFile};
use parking_lot::Mutex;

use super::StoreOptions;
use crate::disk::is_disk_full;

const FOLDER: &str = "ballast";
/// Each is 1/128 of the reserve. Together they stay below the eighth from which [`Room`](super::Room) may take objects.
const PIECES: u64 = 15;
const PIECES_PER_RESERVE: u64 = 128;
/// All pieces then hold a round of compaction and its checkpoint. A larger reserve needs no more.
const PIECE_BYTES_MAX: u64 = 4 << 20;

/// A disk whose free space includes its ballast.
#[derive(Clone)]
pub(super) struct Ballast(Arc<Pieces>);

struct Pieces {
    disk: Arc<dyn Disk>,
    piece_bytes: u64,
    /// The files numbered below this exist. Changed under the lock of `state`.
    held: AtomicU64,
    state: Mutex<State>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    /// The files of an earlier start may have no blocks, as in a copied folder.
    Found,
    Allocated,
    Unsupported,
}

impl Ballast {
    /// Changes nothing: the folder may turn out to be another node's.
    pub(super) fn new(disk: Arc<dyn Disk>, options: &StoreOptions) -> Self {
        let piece_bytes = (options.reserve_bytes / PIECES_PER_RESERVE)
            .min(PIECE_BYTES_MAX.max(options.checkpoint_log_bytes / 4));
        let found = disk.list(FOLDER).unwrap_or_default();
        let held =
            (0..PIECES).take_while(|number| found.contains(&name(piece_bytes, *number))).count() as u64;
        Self(Arc::new(Pieces { disk, piece_bytes, held: held.into(), state: Mutex::new(State::Found) }))
    }

    /// Allocates the missing pieces, as far as there is space. Errors are left to the store's own files to report.
    pub(super) fn refill(&self) {
        let Pieces { disk, piece_bytes, held, state } = &*self.0;
        let mut state = state.lock();
        if *state == State::Found {
            *state = if *piece_bytes == 0 { State::Unsupported } else { State::Allocated };
            let kept = (0..held.load(Ordering::Relaxed)).take_while(|number| self.allocate(*number).is_ok());
            let kept: Vec<_> = kept.map(|number| name(*piece_bytes, number)).collect();
            held.store(kept.len() as u64, Ordering::Relaxed);
            for other in disk.list(FOLDER).unwrap_or_default().iter().filter(|file| !kept.contains(file)) {
                drop(disk.remove(&format!("{FOLDER}/{other}")));
            }
        }
        while *state == State::Allocated
            && let number @ ..PIECES = held.load(Ordering::Relaxed)
            && disk.free().is_ok_and(|free| free >= 2 * piece_bytes)
        {
            if let Err(error) = disk.create_dir(FOLDER).and_then(|()| self.allocate(number)) {
                drop(disk.remove(&self.path(number)));
                if error.kind() == io::ErrorKind::Unsupported {
                    *state = State::Unsupported;
                }
                return;
            }
            held.store(number + 1, Ordering::Relaxed);
        }
    }

    fn allocate(&self, number: u64) -> io::Result<()> {
        self.0.disk.open(&self.path(number), true)?.allocate(self.0.piece_bytes)
    }

    fn path(&self, number: u64) -> String {
        format!("{FOLDER}/{}", name(self.0.piece_bytes, number))
    }

    fn with_space<T>(&self, operation: impl Fn() -> io::Result<T>) -> io::Result<T> {
        loop {
            match operation() {
                Err(error) if is_disk_full(&error) && self.release() => {}
                done => return done,
            }
        }
    }

    /// Returns whether there was a piece.
    fn release(&self) -> bool {
        let _changing = self.0.state.lock();
        let Some(number) = self.0.held.load(Ordering::Relaxed).checked_sub(1) else { return false };
        sometimes!("a disk that is full to the last byte gives up ballast");
        if number + 1 == PIECES {
            tracing::warn!(
                "the disk has no free bytes or inodes: using preallocated space, so that deletes work"
            );
        }
        self.0.held.store(number, Ordering::Relaxed);
        drop(self.0.disk.remove(&self.path(number)).and_then(|()| self.0.disk.sync_dir(FOLDER)));
        true
    }
}

fn name(piece_bytes: u64, number: u64) -> String {
    format!("{piece_bytes}-{number}")
}

impl Disk for Ballast {
    fn open(&self, path: &str, create: bool) -> io::Result<Box<dyn DiskFile>> {
        let file = self.with_space(|| self.0.disk.open(path, create))?;
        Ok(Box::new(File { file, ballast: self.clone() }))
    }

    fn list(&self, folder: &str) -> io::Result<Vec<String>> {
        self.0.disk.list(folder)
    }

    fn entries(&self, folder: &str) -> io::Result<node_env::Entries> {
        self.0.disk.entries(folder)
    }

    fn remove_dir(&self, folder: &str) -> io::Result<()> {
        self.0.disk.remove_dir(folder)
    }

    fn create_dir(&self, folder: &str) -> io::Result<()> {
        self.0.disk.create_dir(folder)
    }

    fn remove(&self, path: &str) -> io::Result<()> {
        self.0.disk.remove(path)
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.with_space(|| self.0.disk.rename(from, to))
    }

    fn sync_dir(&self, folder: &str) -> io::Result<()> {
        self.0.disk.sync_dir(folder)
    }

    fn lock(&self) -> io::Result<Box<dyn Send + Sync>> {
        self.0.disk.lock()
    }

    fn free(&self) -> io::Result<u64> {
        Ok(self.0.disk.free()?.saturating_add(self.0.held.load(Ordering::Relaxed) * self.0.piece_bytes))
    }

    fn with_same_key(&self, other: Arc<dyn Disk>) -> Arc<dyn Disk> {
        self.0.disk.with_same_key(other)
    }

    fn is_encrypted(&self) -> bool {
        self.0.disk.is_encrypted()
    }

    fn busy(&self) -> Option<BoxFuture<'static, ()>> {
        self.0.disk.busy()
    }
}

struct File {
    file: Box<dyn DiskFile>,
    ballast: Ballast,
}

impl DiskFile for File {
    fn write_at(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        self.ballast.with_space(|| self.file.write_at(offset, data))
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.ballast.with_space(|| self.file.set_len(len))
    }

    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.file.read_at(offset, buffer)
    }

    fn read(&self, offset: u64, bytes: usize) -> io::Result<Vec<u8>> {
        self.file.read(offset, bytes)
    }

    fn read_cached(&self, offset: u64, bytes: usize) -> Option<Vec<u8>> {
        self.file.read_cached(offset, bytes)
    }

    fn read_at_once(&self, offset: u64, buffer: &mut [u8]) -> bool {
        self.file.read_at_once(offset, buffer)
    }

    fn next_data(&self, offset: u64) -> Option<u64> {
        self.file.next_data(offset)
    }

    fn len(&self) -> io::Result<u64> {
        self.file.len()
    }

    fn written_unix_ms(&self) -> Option<u64> {
        self.file.written_unix_ms()
    }

    fn let_go(&self, offset: u64, bytes: u64) {
        self.file.let_go(offset, bytes);
    }

    fn write_back(&self) {
        self.file.write_back();
    }

    fn punch_hole(&self, offset: u64, bytes: u64) -> io::Result<()> {
        self.file.punch_hole(offset, bytes)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.file.sync_data()
    }
}
