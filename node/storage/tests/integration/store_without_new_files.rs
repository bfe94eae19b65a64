//! No new file can be made, of inodes or of descriptors there are none left: the log does not grow for ever, and the
//! store goes on when there are some again.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicI32, Ordering};
use std::time::Duration;

use crate::crash_disk::{env, new_disk};
use crate::store_fixture::{accept, assert_holds, ballot, options, stored};
use futures_util::future::BoxFuture;
use node_env::{Blocking, Disk, DiskFile, Env};
use node_storage::store::{Store, StoreError};

const ENFILE: i32 = 23;
const EMFILE: i32 = 24;
const ENOSPC: i32 = 28;

/// Refuses to make files with this error, while it is not 0.
struct NoNewFiles(Arc<dyn Disk>, Arc<AtomicI32>);

impl Disk for NoNewFiles {
    fn open(&self, path: &str, create: bool) -> io::Result<Box<dyn DiskFile>> {
        match (self.0.open(path, false), self.1.load(Ordering::Relaxed)) {
            (Err(error), 0) if create && error.kind() == io::ErrorKind::NotFound => self.0.open(path, true),
            (Err(error), errno) if create && error.kind() == io::ErrorKind::NotFound => {
                Err(io::Error::from_raw_os_error(errno))
            }
            (opened, _) => opened,
        }
    }

    fn list(&self, folder: &str) -> io::Result<Vec<String>> {
        self.0.list(folder)
    }

    fn create_dir(&self, folder: &str) -> io::Result<()> {
        self.0.create_dir(folder)
    }

    fn remove(&self, path: &str) -> io::Result<()> {
        self.0.remove(path)
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.0.rename(from, to)
    }

    fn sync_dir(&self, folder: &str) -> io::Result<()> {
        self.0.sync_dir(folder)
    }

    fn free(&self) -> io::Result<u64> {
        self.0.free()
    }

    fn lock(&self) -> io::Result<Box<dyn Send + Sync>> {
        self.0.lock()
    }

    fn busy(&self) -> Option<BoxFuture<'static, ()>> {
        self.0.busy()
    }
}

#[tokio::test(start_paused = true)]
async fn the_log_stays_bounded_and_nothing_is_lost() {
    for errno in [ENOSPC, EMFILE, ENFILE] {
        let refused = Arc::new(AtomicI32::new(0));
        let env = env(&new_disk(1), 1, Blocking::InPlace);
        let disk: Arc<dyn Disk> = Arc::new(NoNewFiles(env.disk.clone(), refused.clone()));
        let options = options();
        let limit = 2 * options.checkpoint_log_bytes;
        let store = Store::open(&Env { disk, ..env }, options).await.unwrap();
        refused.store(errno, Ordering::Relaxed);
        let mut kept = Vec::new();
        for number in 0..400 {
            let key = format!("k{number}");
            match store.apply(accept(&key, ballot(1, 1))).await {
                Ok(_) => kept.push(key),
                Err(error) => assert_eq!(error, StoreError::DiskFull),
            }
            let pending = store.stats().pending_log_bytes;
            assert!(pending <= limit + (32 << 10), "{pending} bytes after {number} writes");
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        assert!((5..200).contains(&kept.len()), "{} writes", kept.len());

        refused.store(0, Ordering::Relaxed);
        tokio::time::sleep(Duration::from_secs(10)).await;
        stored(&store, accept("more", ballot(1, 1))).await;
        kept.iter().for_each(|key| assert_holds(&store, key, ballot(1, 1)));
    }
}
