//! A disk that takes its time for reads keeps nobody waiting who has other things to do.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use crate::crash_disk::{SimDisk, env, new_disk};
use crate::slow_disk::{Reads, Slow};
use crate::store_fixture::{accept, ballot, name, object, options, record, stored};
use node_env::{Blocking, Env};
use node_storage::store::{Holds, ReplicaOp, Store, StoreError, StoreOptions};
use tokio::sync::mpsc;

const KEYS: usize = 200;

type OnDone = Box<dyn FnOnce(Holds) + Send>;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn of_work_that_reads_much_only_the_first_slow_one_is_waited_for() {
    let (here, elsewhere) = Bed::new().await.read_all(read_much).await;
    assert!(here > 0 && here < 20 && elsewhere > here, "{here} reads here, {elsewhere} elsewhere");
}

/// The disk may hang, and the node with it.
#[tokio::test]
async fn the_only_thread_never_waits_for_the_disk() {
    assert_eq!(Bed::new().await.read_all(read_much).await.0, 0);
    assert_eq!(Bed::new().await.read_all(read_one).await.0, 0);
}

#[tokio::test]
async fn what_the_system_has_in_memory_takes_no_other_thread() {
    let bed = Bed::new().await;
    bed.reads.cached_below.store(u64::MAX, Ordering::Relaxed);
    assert_eq!(bed.read_all(read_one).await, (0, 0));
}

/// Wherever on its way through redb's pages that is.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_read_that_is_given_up_leaves_nothing_behind() {
    for blocks in [1, 4, 8, 16, 32, 64] {
        let bed = Bed::new().await;
        bed.reads.cached_below.store(blocks * 4096, Ordering::Relaxed);
        assert_eq!(bed.read_all(read_one).await.0, 0);
        assert_eq!(bed.store.stats().integrity_errors, 0);
    }
}

#[tokio::test]
async fn what_is_read_at_once_is_compared_with_its_sum() {
    let bed = Bed::new().await;
    bed.reads.cached_below.store(u64::MAX, Ordering::Relaxed);
    // Wherever a key stands: it would not be found.
    bed.disk.edit("heads.redb", |bytes| {
        for block in bytes.chunks_mut(4096) {
            if let Some(at) = block.windows(4).position(|found| found == b"k123") {
                block[at] ^= 1;
            }
        }
    });
    let (here, elsewhere) = bed.read_all(read_one).await;
    assert!(here == 0 && elsewhere > 0, "{here} reads here, {elsewhere} elsewhere");
    assert!(bed.store.stats().integrity_errors > 0);
}

#[tokio::test]
async fn a_disk_that_hangs_keeps_only_so_many_reads_waiting() {
    const READS: usize = 40_000;
    let bed = Bed::new().await;
    let (sender, mut receiver) = mpsc::unbounded_channel();
    let refused = {
        let _hang = bed.reads.hang.write();
        for key in keys().cycle().take(READS) {
            let sender = sender.clone();
            read_one(&bed.store, &key, Box::new(move |holds| sender.send(holds.err()).unwrap()));
        }
        let answers: Vec<_> = std::iter::from_fn(|| receiver.try_recv().ok()).collect();
        assert!(answers.iter().all(|error| *error == Some(StoreError::Overloaded)));
        bed.reads.slow.store(false, Ordering::Relaxed);
        answers.len()
    };
    assert!((7_000..8_000).contains(&refused), "{refused}");
    for _ in refused..READS {
        assert_eq!(receiver.recv().await, Some(None));
    }
}

/// In one transaction redb wrote each of them twice, and the disk got all of them with the sync.
#[tokio::test]
async fn a_checkpoint_of_scattered_keys_writes_each_page_once_and_sends_it_on_its_way() {
    let (env, _, reads) = slow_env();
    let options = StoreOptions { checkpoint_log_bytes: 1 << 30, cache_bytes: 4 << 20, ..options() };
    let options = StoreOptions { checkpoint_quiet: Duration::from_secs(600), ..options };
    let write = async |every: usize, ballot| {
        let store = Store::open(&env, options.clone()).await.unwrap();
        let accepts = (0..20_000).step_by(every).map(|number| ReplicaOp::Accept {
            name: name(&format!("k{number:05}")),
            ballot,
            record: Arc::new(object(ballot, vec![7; 512])),
        });
        for some in accepts.collect::<Vec<_>>().chunks(1000) {
            assert!(store.apply_all(some.to_vec()).await.iter().all(Result::is_ok));
        }
        store.close().await.unwrap();
        std::mem::take(&mut *reads.written.lock())
    };
    // New keys in a row are not parted: their pages lie together then.
    assert!(!write(1, ballot(1, 1)).await.contains(&None));
    let written = write(4, ballot(1, 2)).await;
    let writes = written.iter().flatten().count();
    let pages = written.iter().flatten().collect::<BTreeSet<_>>().len();
    assert!(pages > 3_000 && writes < pages * 5 / 4, "{writes} writes of {pages} pages");
    // The last ones are those that were still in redb's cache.
    let at_once = written.split(Option::is_none).map(<[_]>::len).max().unwrap();
    assert!(at_once < pages / 4, "{at_once} of {pages} pages at once");
}

fn slow_env() -> (Env, SimDisk, Arc<Reads>) {
    let (disk, reads) = (new_disk(1), Reads::quick());
    let env = env(&disk, 1, Blocking::Threads);
    (Env { disk: Arc::new(Slow { disk: env.disk.clone(), reads: reads.clone() }), ..env }, disk, reads)
}

fn read_one(store: &Store, key: &str, on_done: OnDone) {
    store.read_then(name(key), true, on_done);
}

fn read_much(store: &Store, key: &str, on_done: OnDone) {
    let name = name(key);
    store.aside(move |store| on_done(store.read(&name, true)));
}

/// A store that has none of its records in memory, on a slow disk.
struct Bed {
    store: Store,
    disk: SimDisk,
    reads: Arc<Reads>,
}

fn keys() -> impl Iterator<Item = String> + Clone {
    (0..KEYS).map(|number| format!("k{number}"))
}

impl Bed {
    async fn new() -> Self {
        let (env, disk, reads) = slow_env();
        let store = Store::open(&env, options()).await.unwrap();
        for key in keys() {
            stored(&store, accept(&key, ballot(1, 1))).await;
        }
        store.close().await.unwrap();
        let store = Store::open(&env, options()).await.unwrap();
        // The compactor's first survey reads too.
        while store.space().segment_bytes == 0 {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        reads.slow.store(true, Ordering::Relaxed);
        Self { store, disk, reads }
    }

    /// How many reads of the disk that took in place, and how many elsewhere.
    async fn read_all(&self, read: fn(&Store, &str, OnDone)) -> (usize, usize) {
        let (sender, mut receiver) = mpsc::unbounded_channel();
        for key in keys() {
            let (sender, told) = (sender.clone(), key.clone());
            read(&self.store, &key, Box::new(move |holds| sender.send((told, holds)).unwrap()));
        }
        drop(sender);
        let mut answers = 0;
        while let Some((key, holds)) = receiver.recv().await {
            assert_eq!(holds.unwrap(), Some((ballot(1, 1), record(&name(&key), ballot(1, 1)))), "{key}");
            answers += 1;
        }
        assert_eq!(answers, KEYS);
        (self.reads.here.load(Ordering::Relaxed), self.reads.elsewhere.load(Ordering::Relaxed))
    }
}
