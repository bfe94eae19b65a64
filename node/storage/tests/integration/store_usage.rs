//! A usage counter equals a scan of its replica, although writes and checkpoints go on while it is counted.

use std::collections::BTreeMap;

use holdfast_core::ids::Partition;
use holdfast_core::term::Ballot;
use holdfast_core::usage::{ByPartition, Usage, add_to};
use node_env::Blocking;
use node_storage::store::{ReplicaOp, Store};

use crate::crash_disk::{env, new_disk};
use crate::store_fixture::{accept, ballot, install, name, options, record};

/// More than two pages of a scan.
const KEYS: u64 = 5000;

/// Each key's ballot and partition, and its size unless it is a tombstone.
type Held = BTreeMap<String, (Ballot, Partition, Option<u64>)>;

fn scan(held: &Held, prefix: &str) -> ByPartition {
    let mut sums = ByPartition::new();
    for (_, (_, partition, size)) in held.iter().filter(|(key, _)| key.starts_with(prefix)) {
        if let Some(size) = size {
            add_to(&mut sums, *partition, Usage::of_object(*size));
        }
    }
    sums
}

/// Accepts, installs or forgets keys, all over the key space.
async fn write(store: &Store, held: &mut Held, numbers: std::ops::Range<u64>) {
    let operation = |number: u64| {
        let (key, at) = (format!("k{}", number * 7919 % KEYS), ballot(1, number + 1));
        let size = record(&name(&key), at).object().map(|object| object.size);
        match (number % 5, held.insert(key.clone(), (at, name(&key).partition(), size))) {
            (0, Some((old, ..))) => {
                held.remove(&key);
                ReplicaOp::Forget { name: name(&key), ballot: old, config: at.term.config }
            }
            (1, _) => install(&key, at),
            _ => accept(&key, at),
        }
    };
    assert!(store.apply_all(numbers.map(operation).collect()).await.iter().all(Result::is_ok));
}

#[tokio::test(start_paused = true)]
async fn a_counter_that_begins_under_load_equals_a_scan_also_after_a_restart() {
    let (disk, mut held, mut next) = (new_disk(1), BTreeMap::new(), 0);
    let bucket = name("k").bucket;
    for _ in 0..2 {
        let store = Store::open(&env(&disk, 1, Blocking::InPlace), options()).await.unwrap();
        while next < KEYS {
            write(&store, &mut held, next..next + 250).await;
            next += 250;
        }
        assert_eq!(store.usage(&bucket, "").await.unwrap(), None, "it is not known at once");
        let mut ready = 0;
        for _ in 0..40 {
            write(&store, &mut held, next..next + 23).await;
            next += 23;
            for prefix in ["", "k", "k1", "k12", "l"] {
                if let Some(sums) = store.usage(&bucket, prefix).await.unwrap() {
                    assert_eq!(sums, scan(&held, prefix), "{prefix:?}");
                    ready += u32::from(prefix.is_empty());
                }
            }
        }
        assert!(ready > 20 && store.stats().checkpoints > 2);
        store.close().await.unwrap();
    }
}
