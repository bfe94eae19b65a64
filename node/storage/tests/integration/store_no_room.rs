//! A disk that is nearly full must not stay so: checkpoints get through in pieces. Nor does damage that cannot be
//! mended for want of room end a node again and again.

use std::time::Duration;

use crate::crash_disk::{FileKind, SimDisk, env, new_disk};
use crate::store_fixture::{accept, assert_holds, ballot, name, object, options, term, tombstone};
use holdfast_core::ids::Partition;
use holdfast_core::register::Digest;
use node_env::Blocking;
use node_storage::store::{ReplicaOp, Store, StoreError, StoreOptions};

/// Some of them fill a page of redb, and each `APART`-th is deleted: every page changes.
const APART: usize = 7;

fn key(number: usize) -> String {
    format!("k{number:05}")
}

async fn open(disk: &SimDisk, mend: bool) -> Store {
    let options = StoreOptions {
        checkpoint_log_bytes: 16 << 20,
        mend,
        mend_after: mend.then_some(Duration::from_secs(600)),
        ..options()
    };
    Store::open(&env(disk, 1, Blocking::InPlace), options).await.unwrap()
}

async fn stored_all(store: &Store, operations: impl Iterator<Item = ReplicaOp>) {
    assert!(store.apply_all(operations.collect()).await.iter().all(Result::is_ok));
}

/// Writes so many keys, waits for their checkpoint, and deletes some on a disk on which redb's file cannot grow.
async fn nearly_full(disk: &SimDisk, keys: usize) -> Store {
    let store = open(disk, false).await;
    let put = |number| {
        let record = object(ballot(1, 1), vec![1; 300]).into();
        ReplicaOp::Accept { name: name(&key(number)), ballot: ballot(1, 1), record }
    };
    stored_all(&store, (0..keys).map(put)).await;
    tokio::time::sleep(Duration::from_secs(10)).await;
    assert_eq!(store.stats().pending_log_bytes, 0);
    disk.set_capacity(Some(disk.used() + (1 << 20)));
    let delete = |number| {
        let record = tombstone(ballot(2, 1)).into();
        ReplicaOp::Accept { name: name(&key(number)), ballot: ballot(2, 1), record }
    };
    stored_all(&store, (0..keys).step_by(APART).map(delete)).await;
    store
}

fn assert_deleted(store: &Store, keys: usize) {
    for number in 0..keys {
        let (found, _) = store.read(&name(&key(number)), true).unwrap().unwrap();
        let expected = if number % APART == 0 { ballot(2, 1) } else { ballot(1, 1) };
        assert_eq!(found, expected, "{}", key(number));
    }
}

fn digests(store: &Store) -> Vec<Digest> {
    Partition::all().map(|partition| store.digest(partition)).collect()
}

/// Wherever these bytes stand in redb's file: also in pages that are not in use any more.
fn rot_all(disk: &SimDisk, bytes: &[u8]) {
    let file = disk.contents().remove("heads.redb").unwrap();
    let places: Vec<_> = (0..file.len()).filter(|at| file[*at..].starts_with(bytes)).collect();
    assert!(!places.is_empty());
    for place in places {
        disk.rot(FileKind::Base, Some(place)).unwrap();
    }
}

fn rot_a_digest(disk: &SimDisk, digests: &[Digest]) {
    rot_all(disk, &digests.iter().find(|digest| **digest != Digest::default()).unwrap().0.to_be_bytes());
}

#[tokio::test(start_paused = true)]
async fn deletes_on_a_full_disk_are_checkpointed_in_pieces() {
    const KEYS: usize = 12_000;
    let disk = new_disk(1);
    let store = nearly_full(&disk, KEYS).await;
    for _ in 0..30 {
        tokio::time::sleep(Duration::from_secs(1)).await;
        // Also from between the pieces.
        assert_deleted(&store, KEYS);
    }
    assert!(store.stats().disk_full > 0, "it did not fit at once");
    assert_eq!((store.failed(), store.stats().pending_log_bytes), (None, 0));
    let before = digests(&store);
    disk.power_loss();
    let store = open(&disk, false).await;
    assert_deleted(&store, KEYS);
    assert_eq!(digests(&store), before);
}

#[tokio::test(start_paused = true)]
async fn a_crash_between_the_pieces_is_harmless() {
    const KEYS: usize = 3000;
    let mut crashes = 0;
    for power in (1..).map(|step| step * 37) {
        let disk = new_disk(power);
        let store = nearly_full(&disk, KEYS).await;
        let before = digests(&store);
        disk.power_off_in(power);
        tokio::time::sleep(Duration::from_secs(30)).await;
        let ended = store.failed().is_none();
        disk.power_loss();
        let store = open(&disk, false).await;
        assert_deleted(&store, KEYS);
        assert_eq!(digests(&store), before, "power {power}");
        // It gets through from there, too.
        tokio::time::sleep(Duration::from_secs(30)).await;
        assert_eq!((store.failed(), store.stats().pending_log_bytes), (None, 0), "power {power}");
        assert_deleted(&store, KEYS);
        if ended {
            break;
        }
        crashes += 1;
    }
    assert!(crashes > 5, "{crashes} crashes");
}

#[tokio::test(start_paused = true)]
async fn a_checkpoint_gets_faster_once_there_is_room() {
    const KEYS: usize = 12_000;
    let disk = new_disk(1);
    let store = nearly_full(&disk, KEYS).await;
    disk.set_capacity(Some(disk.used()));
    tokio::time::sleep(Duration::from_secs(20)).await;
    assert!(store.stats().pending_log_bytes > 0);
    disk.set_capacity(None);
    let before = disk.operations();
    tokio::time::sleep(Duration::from_secs(5)).await;
    assert_eq!((store.failed(), store.stats().pending_log_bytes), (None, 0));
    // One record at a time would take some ten thousands.
    let operations = disk.operations() - before;
    assert!(operations < 8000, "{operations} operations");
    assert_deleted(&store, KEYS);
}

#[tokio::test(start_paused = true)]
async fn damaged_digests_that_there_is_no_room_to_mend_are_counted() {
    const KEYS: usize = 1000;
    let disk = new_disk(1);
    let store = open(&disk, false).await;
    stored_all(&store, (0..KEYS).map(|number| accept(&key(number), ballot(1, 1)))).await;
    let before = digests(&store);
    store.close().await.unwrap();
    rot_a_digest(&disk, &before);

    disk.set_capacity(Some(disk.used() + 300_000));
    for round in 2..4 {
        let store = open(&disk, true).await;
        if round == 2 {
            assert_eq!(digests(&store), before);
        }
        stored_all(&store, [accept(&key(0), ballot(round, 1))].into_iter()).await;
        tokio::time::sleep(Duration::from_secs(60)).await;
        assert_eq!(store.failed(), None);
        assert!(store.stats().pending_log_bytes > 0, "the log keeps it");
        store.close().await.unwrap();
    }

    disk.set_capacity(None);
    let store = open(&disk, true).await;
    tokio::time::sleep(Duration::from_secs(60)).await;
    assert_eq!((store.failed(), store.stats().pending_log_bytes), (None, 0), "it is mended");
    assert_eq!(store.read(&name(&key(0)), true).unwrap().unwrap().0, ballot(3, 1));
}

#[tokio::test(start_paused = true)]
async fn digests_that_can_neither_be_read_nor_counted_are_nobody_elses() {
    let disk = new_disk(1);
    let store = open(&disk, false).await;
    stored_all(&store, (0..1000).map(|number| accept(&key(number), ballot(1, 1)))).await;
    let before = digests(&store);
    store.close().await.unwrap();
    rot_a_digest(&disk, &before);
    rot_all(&disk, key(999).as_bytes());

    disk.set_capacity(Some(disk.used() + 300_000));
    let store = open(&disk, true).await;
    assert!(store.has_damage() && store.read(&name(&key(999)), true).is_err());
    assert_holds(&store, &key(0), ballot(1, 1));
    assert!(digests(&store).iter().all(|digest| !before.contains(digest)));
    store.close().await.unwrap();

    disk.set_capacity(None);
    let store = open(&disk, true).await;
    assert!(!store.has_damage(), "it is mended");
    assert_holds(&store, &key(0), ballot(1, 1));
}

/// The other replicas tell what it must not go below.
#[tokio::test(start_paused = true)]
async fn lost_promises_that_there_is_no_room_to_mend_cost_only_the_vote() {
    let disk = new_disk(1);
    let store = open(&disk, false).await;
    stored_all(&store, (0..1000).map(|number| accept(&key(number), ballot(1, 1)))).await;
    store.close().await.unwrap();
    let partition = name(&key(0)).partition();
    let bytes = disk.contents().remove("heads.redb").unwrap();
    let mut silent = 0;
    for (block, bytes) in bytes.chunks(4096).enumerate().skip(1) {
        let Some(within) = bytes.iter().position(|byte| *byte != 0) else { continue };
        let disk = disk.crash_point("closed").kill();
        disk.rot(FileKind::Base, Some(block * 4096 + within)).unwrap();
        disk.set_capacity(Some(disk.used() + 300_000));
        let options = StoreOptions { mend: true, mend_after: Some(Duration::from_secs(600)), ..options() };
        let Ok(store) = Store::open(&env(&disk, 1, Blocking::InPlace), options).await else { continue };
        if store.lost().is_none_or(|lost| lost.votes(partition) || !lost.gaps().is_empty()) {
            continue;
        }
        silent += 1;
        let prepare = |round| ReplicaOp::Prepare { partition, term: term(round) };
        assert_eq!(store.apply(prepare(2)).await, Err(StoreError::Lost));
        store.fence_lost(&[(partition, term(3))]).await.unwrap();
        assert!(store.apply(prepare(4)).await.is_ok());
        assert_holds(&store, &key(0), ballot(1, 1));
    }
    assert!(silent > 0);
}

#[tokio::test(start_paused = true)]
async fn damage_that_there_is_no_room_to_mend_does_not_end_the_store() {
    const KEYS: usize = 1000;
    let disk = new_disk(1);
    let store = open(&disk, false).await;
    stored_all(&store, (0..KEYS).map(|number| accept(&key(number), ballot(1, 1)))).await;
    store.close().await.unwrap();
    let store = open(&disk, false).await;
    stored_all(&store, (0..KEYS).map(|number| accept(&key(number), ballot(2, 1)))).await;
    disk.process_kill();
    let has_records = |block: &[u8]| block.windows(3).filter(|text| text == b"k00").count() > 5;
    let block = disk.contents()["heads.redb"].chunks(4096).position(has_records).unwrap();
    disk.rot(FileKind::Base, Some(block * 4096 + 100)).unwrap();

    disk.set_capacity(Some(disk.used() + 300_000));
    for _ in 0..2 {
        let store = open(&disk, true).await;
        tokio::time::sleep(Duration::from_secs(60)).await;
        assert_eq!(store.failed(), None);
        assert!(store.stats().pending_log_bytes > 0, "the log keeps what cannot be checkpointed");
        for number in 0..KEYS {
            assert_eq!(store.read(&name(&key(number)), true).unwrap().unwrap().0, ballot(2, 1));
        }
        store.close().await.unwrap();
    }

    disk.set_capacity(None);
    let store = open(&disk, true).await;
    tokio::time::sleep(Duration::from_secs(60)).await;
    assert_eq!((store.failed(), store.stats().pending_log_bytes), (None, 0), "it is mended");
    for number in 0..KEYS {
        assert_eq!(store.read(&name(&key(number)), true).unwrap().unwrap().0, ballot(2, 1));
    }
}

#[tokio::test(start_paused = true)]
async fn a_file_that_is_begun_anew_needs_no_room_to_be_mended() {
    let disk = new_disk(1);
    open(&disk, false).await.close().await.unwrap();
    disk.edit("heads.redb", |bytes| bytes.truncate(4096));
    let mut opened = 0;
    for room in (1..100).map(|step| step << 12) {
        let disk = disk.crash_point("closed").kill();
        disk.set_capacity(Some(disk.used() + room));
        let options = StoreOptions { mend: true, ..options() };
        let Ok(store) = Store::open(&env(&disk, 1, Blocking::InPlace), options).await else { continue };
        opened += 1;
        assert!(store.lost().is_some() && !store.has_damage(), "with room for {room} bytes");
    }
    assert!(opened > 0);
}
