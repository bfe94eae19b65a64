//! The search for tombstones finds all of them, and after its first pass reads hardly anything else.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use holdfast_core::ids::{OpId, Partition};
use holdfast_core::record::Record;
use holdfast_core::term::Ballot;
use node_env::Blocking;
use node_storage::store::{ReplicaOp, Store};

use crate::crash_disk::{env, new_disk};
use crate::store_fixture::{ballot, name, object, options, tombstone};

const KEYS: u64 = 6000;

async fn write(store: &Store, numbers: impl Iterator<Item = u64>, at: Ballot, record: Record) {
    let record = Arc::new(record);
    let accept = |number| ReplicaOp::Accept {
        name: name(&format!("{number:05}")),
        ballot: at,
        record: record.clone(),
    };
    assert!(store.apply_all(numbers.map(accept).collect()).await.iter().all(Result::is_ok));
}

/// Returns the deleted keys, and the rows that were read for them.
fn search(store: &Store) -> (BTreeSet<u64>, u64) {
    let before = store.tombstone_scan_rows();
    let mut found = BTreeSet::new();
    let mut next = Some(Bytes::new());
    while let Some(after) = next {
        let page = store.tombstones(&Partition::all().collect(), &after, OpId(u128::MAX)).unwrap();
        found.extend(page.entries.iter().map(|entry| entry.name.key.as_str().parse::<u64>().unwrap()));
        next = page.reached;
    }
    (found, store.tombstone_scan_rows() - before)
}

#[tokio::test(start_paused = true)]
async fn later_searches_read_only_the_tombstones() {
    let store = Store::open(&env(&new_disk(1), 1, Blocking::InPlace), options()).await.unwrap();
    write(&store, 0..KEYS, ballot(1, 1), object(ballot(1, 1), Vec::new())).await;
    write(&store, [100, 5000].into_iter(), ballot(1, 2), tombstone(ballot(1, 2))).await;
    assert_eq!(search(&store), ([100, 5000].into(), KEYS));
    assert_eq!(search(&store), ([100, 5000].into(), 2));

    write(&store, [0, 4095, 4096, KEYS + 1].into_iter(), ballot(1, 3), tombstone(ballot(1, 3))).await;
    write(&store, [100].into_iter(), ballot(1, 3), object(ballot(1, 3), Vec::new())).await;
    assert_eq!(search(&store), ([0, 4095, 4096, 5000, KEYS + 1].into(), 6));
    assert_eq!(search(&store).1, 5);
}
