//! A disk that takes its time for reads.

#![allow(unreachable_pub, reason = "a test binary has no users")]

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::thread::{self, ThreadId};
use std::time::Duration;

use node_env::{Disk, DiskFile};
use parking_lot::{Mutex, RwLock};

/// Of redb's file and its sums each read takes 5 ms, while it is slow. Counts those on one thread.
pub struct Slow {
    pub disk: Arc<dyn Disk>,
    pub reads: Arc<Reads>,
}

pub struct Reads {
    pub slow: AtomicBool,
    /// The system has what lies below this offset in memory.
    pub cached_below: AtomicU64,
    /// Slow reads wait while this is locked.
    pub hang: RwLock<()>,
    thread: ThreadId,
    pub here: AtomicUsize,
    pub elsewhere: AtomicUsize,
    /// Where whole pages were written, in order; `None`: all before was sent on its way to the disk.
    pub written: Mutex<Vec<Option<u64>>>,
}

impl Reads {
    /// Quick ones. This thread is where those are counted that are made in place.
    pub fn quick() -> Arc<Self> {
        let (here, elsewhere) = (AtomicUsize::new(0), AtomicUsize::new(0));
        let (slow, cached_below) = (AtomicBool::new(false), AtomicU64::new(0));
        let (hang, written) = Default::default();
        Arc::new(Self { slow, cached_below, hang, thread: thread::current().id(), here, elsewhere, written })
    }
}

struct SlowFile(Box<dyn DiskFile>, Arc<Reads>);

impl DiskFile for SlowFile {
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        if self.1.slow.load(Ordering::Relaxed) {
            let here = thread::current().id() == self.1.thread;
            let count = if here { &self.1.here } else { &self.1.elsewhere };
            count.fetch_add(1, Ordering::Relaxed);
            drop(self.1.hang.read());
            thread::sleep(Duration::from_millis(5));
        }
        self.0.read_at(offset, buffer)
    }

    fn read_at_once(&self, offset: u64, buffer: &mut [u8]) -> bool {
        offset < self.1.cached_below.load(Ordering::Relaxed) && self.0.read_at(offset, buffer).is_ok()
    }

    fn write_at(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        if data.len() == 4096 {
            self.1.written.lock().push(Some(offset));
        }
        self.0.write_at(offset, data)
    }

    fn write_back(&self) {
        self.1.written.lock().push(None);
    }

    fn len(&self) -> io::Result<u64> {
        self.0.len()
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.0.set_len(len)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.0.sync_data()
    }
}

impl Disk for Slow {
    fn open(&self, path: &str, create: bool) -> io::Result<Box<dyn DiskFile>> {
        let file = self.disk.open(path, create)?;
        Ok(if path.starts_with("heads.") || path.ends_with(".bodies") {
            Box::new(SlowFile(file, self.reads.clone()))
        } else {
            file
        })
    }

    fn list(&self, folder: &str) -> io::Result<Vec<String>> {
        self.disk.list(folder)
    }

    fn create_dir(&self, folder: &str) -> io::Result<()> {
        self.disk.create_dir(folder)
    }

    fn remove(&self, path: &str) -> io::Result<()> {
        self.disk.remove(path)
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.disk.rename(from, to)
    }

    fn sync_dir(&self, folder: &str) -> io::Result<()> {
        self.disk.sync_dir(folder)
    }

    fn free(&self) -> io::Result<u64> {
        self.disk.free()
    }

    fn lock(&self) -> io::Result<Box<dyn Send + Sync>> {
        self.disk.lock()
    }
}
