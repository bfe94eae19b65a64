//! Damage to redb's file takes what lies in the damaged blocks and nothing else, and the store knows what that is.

use std::time::Duration;

use crate::crash_disk::{FileKind, SimDisk, env, new_disk};
use crate::store_fixture::{accept, ballot, install, name, object, options, stored, term};
use holdfast_core::ids::{OpId, Partition};
use holdfast_core::register::Purge;
use node_env::Blocking;
use node_storage::store::{OpenError, ReplicaOp, ScanStart, Store, StoreError, StoreOptions};

const KEYS: u32 = 1200;

fn key(number: u32) -> String {
    format!("folder-{}/k{number:04}", number % 7)
}

async fn open(disk: &SimDisk, mend: bool) -> Result<Store, OpenError> {
    let options = StoreOptions { checkpoint_log_bytes: 16 << 20, mend, ..options() };
    Store::open(&env(disk, 1, Blocking::InPlace), options).await
}

/// Each fifth key has its body beside the head.
async fn written() -> SimDisk {
    let disk = new_disk(1);
    let store = open(&disk, false).await.unwrap();
    let writes = (0..KEYS).map(|number| match number % 5 {
        0 => {
            let record = object(ballot(1, 1), key(number).repeat(60).into_bytes());
            ReplicaOp::Accept { name: name(&key(number)), ballot: ballot(1, 1), record: record.into() }
        }
        _ => accept(&key(number), ballot(1, 1)),
    });
    assert!(store.apply_all(writes.collect()).await.iter().all(Result::is_ok));
    store.close().await.unwrap();
    disk
}

/// How many keys are lost; all others are what they were.
fn lost(store: &Store) -> Vec<u32> {
    let is_lost = |number: &u32| match store.read(&name(&key(*number)), true) {
        Ok(Some((found, _))) => {
            assert_eq!(found, ballot(1, 1));
            false
        }
        Err(StoreError::Lost) => true,
        other => panic!("{}: {other:?}", key(*number)),
    };
    (0..KEYS).filter(is_lost).collect()
}

/// Rots a block of the checkpointed store; `None`: it has nothing that is read.
fn rot(disk: &SimDisk, block: usize) -> Option<()> {
    let bytes = &disk.contents()["heads.redb"][block * 4096..(block + 1) * 4096];
    let within = bytes.iter().position(|byte| *byte != 0)?;
    disk.rot(FileKind::Base, Some(block * 4096 + within)).unwrap();
    Some(())
}

/// A sector that a disk cannot read it may be able to read later: only who accepts that has it given up.
#[tokio::test(start_paused = true)]
async fn an_unreadable_block_counts_as_damaged_once_that_is_accepted() {
    let disk = written().await;
    let blocks = disk.contents()["heads.redb"].len() / 4096;
    let mut given_up = Vec::new();
    let of_records = (0..blocks).step_by(23).map(|block| ("heads.redb", block * 4096 + 700));
    let of_sums = [10].into_iter().chain((0..blocks).step_by(64).map(|block| 512 + 8 * block));
    for (file, place) in of_records.chain(of_sums.map(|place| ("heads.sums", place))) {
        let disk = disk.crash_point("closed").kill();
        disk.make_unreadable(file, place);
        let refuses = match open(&disk, false).await {
            Ok(store) => (0..KEYS).any(|number| store.read(&name(&key(number)), true).is_err()),
            Err(OpenError::Io(_)) => true,
            Err(other) => panic!("{other}"),
        };
        if !refuses {
            continue;
        }
        disk.process_kill();
        let mut accepting = options();
        (accepting.mend, accepting.accept_unreadable) = (true, true);
        let store = Store::open(&env(&disk, 1, Blocking::InPlace), accepting).await.unwrap();
        given_up.push(lost(&store).len());
        assert!(store.failed().is_none());
    }
    assert!(given_up.iter().any(|lost| (1..KEYS as usize / 10).contains(lost)), "{given_up:?}");
}

#[tokio::test(start_paused = true)]
async fn only_what_lies_in_a_damaged_block_is_lost() {
    let disk = written().await;
    let blocks = disk.contents()["heads.redb"].len() / 4096;
    let mut mended = Vec::new();
    for block in (0..blocks).step_by(9) {
        let disk = disk.crash_point("closed").kill();
        if rot(&disk, block).is_none() {
            continue;
        }
        let store = open(&disk, true).await.unwrap();
        let lost = lost(&store);
        if lost.is_empty() {
            continue;
        }
        mended.push(lost.len());
        let all = store.lost().unwrap().partitions.clone();
        let votes = store.lost().unwrap().promises.is_empty();
        let first = &key(lost[0]);
        let here = ScanStart::From(first.as_bytes());
        assert_eq!(store.scan(&name("x").bucket, "", here, 1), Err(StoreError::Lost));
        let digest = store.digest(Partition::of_name(b"any"));

        // Nothing may take their place before it is certain what was there.
        assert_eq!(store.apply(accept(first, ballot(1, 2))).await, Err(StoreError::Lost));
        let prepare = ReplicaOp::Prepare { partition: Partition::of_name(b"any"), term: term(1) };
        assert_eq!(store.apply(prepare).await.is_ok(), votes);
        assert_eq!(store.apply(install(first, ballot(1, 2))).await, Err(StoreError::Lost));
        let terms: Vec<_> = Partition::all().map(|partition| (partition, term(2))).collect();
        store.fence_lost(&terms).await.unwrap();
        if store.read(&name(first), true).is_ok() {
            // Only what was promised could not be read.
            continue;
        }
        assert_eq!(store.apply(install(first, ballot(1, 2))).await, Err(StoreError::Lost));
        for number in &lost {
            stored(&store, accept(&key(*number), ballot(2, 1))).await;
        }
        // What others do not know was never chosen.
        store.refilled(&all).await;
        assert_eq!(store.lost(), None);
        assert_ne!(store.digest(Partition::of_name(b"any")), digest);
        assert_eq!(store.read(&name("folder-3/never"), true), Ok(None));
        tokio::time::sleep(Duration::from_secs(10)).await;
        assert_eq!((store.failed(), store.stats().pending_log_bytes), (None, 0), "it is checkpointed");
        store.close().await.unwrap();

        // As a crash leaves it that comes while the last traces of the damage are removed.
        drop(env(&disk, 1, Blocking::InPlace).disk.open("heads.redb.damaged", true).unwrap());
        let store = open(&disk, false).await.unwrap();
        assert!(!disk.contents().keys().any(|file| file.contains("damaged") || file.contains("lost")));
        for number in 0..KEYS {
            let expected = if lost.contains(&number) { ballot(2, 1) } else { ballot(1, 1) };
            let found = store.read(&name(&key(number)), true).unwrap().unwrap();
            assert_eq!(found.0, expected, "{}", key(number));
        }
    }
    mended.sort_unstable();
    assert!(mended.len() > 4 && mended[mended.len() / 2] < 60, "{mended:?} keys lost with one block each");
}

/// Else it could count with nothing where others know that there was something.
#[tokio::test(start_paused = true)]
async fn who_votes_knows_which_tombstones_have_gone() {
    let disk = new_disk(1);
    let store = open(&disk, false).await.unwrap();
    let partition = name("k").partition();
    let purge = Purge { term: term(3), forgotten: OpId(7) };
    stored(&store, ReplicaOp::NotePurge { partition, purge }).await;
    store.close().await.unwrap();
    // Promised since, and in the log only.
    let store = open(&disk, false).await.unwrap();
    store.apply(ReplicaOp::Prepare { partition, term: term(4) }).await.unwrap();
    let blocks = disk.contents()["heads.redb"].len() / 4096;
    let mut forgot = 0;
    for block in 1..blocks {
        let disk = disk.crash_point("promised").kill();
        if rot(&disk, block).is_none() {
            continue;
        }
        let store = open(&disk, true).await.unwrap();
        let votes = store.lost().is_none_or(|lost| lost.votes(partition));
        assert!(!votes || store.purged(partition) == purge, "block {block}");
        if !votes {
            store.fence_lost(&[(partition, term(5))]).await.unwrap();
            let store = open(&disk.crash_point("fenced").kill(), false).await.unwrap();
            store.apply(ReplicaOp::Prepare { partition, term: term(6) }).await.unwrap();
            forgot += 1;
        }
    }
    assert!(forgot > 0);
}

#[tokio::test(start_paused = true)]
async fn what_lies_between_damaged_blocks_is_kept() {
    let disk = written().await;
    let bytes = disk.contents().remove("heads.redb").unwrap();
    let has_records = |block: &&[u8]| block.windows(7).filter(|text| text == b"folder-").count() > 5;
    let blocks: Vec<_> =
        bytes.chunks(4096).enumerate().filter(|(_, block)| has_records(block)).map(|(at, _)| at).collect();
    let mut gaps = 0;
    for every in [2, 3, 5, 7, 11] {
        let disk = disk.crash_point("closed").kill();
        blocks.iter().step_by(every).for_each(|block| rot(&disk, *block).unwrap());
        let store = open(&disk, true).await.unwrap();
        gaps += store.lost().unwrap().gaps().len();
        let lost = lost(&store);
        // It says the same after a crash, and can be mended again.
        let disk = disk.crash_point("mended").kill();
        let again = open(&disk, false).await.unwrap();
        assert_eq!(self::lost(&again), lost);
        drop(again);
        let again = open(&disk.crash_point("mended").kill(), true).await.unwrap();
        assert_eq!(self::lost(&again), lost);
    }
    assert!(gaps > 4, "{gaps} gaps");
}

#[tokio::test(start_paused = true)]
async fn a_single_flipped_bit_costs_nothing() {
    let (disk, mut put_right) = (written().await, 0);
    for file in ["heads.redb", "heads.sums"] {
        let len = disk.contents()[file].len();
        let mut at = 3;
        while at < len {
            let disk = disk.crash_point("closed").kill();
            let before = disk.contents()[file].clone();
            disk.edit(file, |bytes| bytes[at] ^= 1 << (at % 8));
            let store = open(&disk, false).await.unwrap();
            assert!(lost(&store).is_empty(), "{file} at {at}");
            assert_eq!(store.lost(), None, "{file} at {at}");
            // Where it was read, it is counted and right on the disk, too. What nobody reads stays as it is.
            let (now, counted) = (disk.contents()[file][at], store.stats().integrity_errors);
            assert!([before[at], before[at] ^ (1 << (at % 8))].contains(&now));
            assert!(counted == 0 || counted == 1 && now == before[at], "{file} at {at}: {counted}");
            put_right += counted;
            at += len / 29 + 7 * at % 4096;
        }
    }
    assert!(put_right > 0);
}

/// Nothing else says what the records are worth.
#[tokio::test(start_paused = true)]
async fn nor_does_one_in_what_a_start_needs() {
    let disk = written().await;
    let log = disk.files().into_iter().find(|file| file.starts_with("wal/")).unwrap();
    for file in [log.as_str(), "identity"] {
        for at in 0..64 {
            let disk = disk.crash_point("closed").kill();
            disk.edit(file, |bytes| bytes[at] ^= 1 << (at % 8));
            let store = open(&disk, false).await.unwrap();
            assert!(lost(&store).is_empty(), "{file} at {at}");
        }
    }
    // More than a bit, where each block has its own sum besides. Also of a file that is very short.
    disk.edit("heads.sums", |bytes| bytes[..32].fill(0));
    assert!(lost(&open(&disk, false).await.unwrap()).is_empty());
    let disk = new_disk(1);
    let store = open(&disk, false).await.unwrap();
    stored(&store, accept("one", ballot(1, 1))).await;
    store.close().await.unwrap();
    disk.edit("heads.sums", |bytes| bytes[..32].fill(0));
    let store = open(&disk, false).await.unwrap();
    assert_eq!((store.lost(), store.read(&name("one"), true).unwrap().unwrap().0), (None, ballot(1, 1)));
}

#[tokio::test(start_paused = true)]
async fn damage_that_is_met_ends_the_store_so_that_it_is_mended() {
    let disk = written().await;
    let blocks = disk.contents()["heads.redb"].len() / 4096;
    let mut met = 0;
    for block in (0..blocks).step_by(11) {
        let disk = disk.crash_point("closed").kill();
        if rot(&disk, block).is_none() {
            continue;
        }
        let options = StoreOptions { mend_after: Some(Duration::ZERO), ..options() };
        let Ok(store) = Store::open(&env(&disk, 1, Blocking::InPlace), options).await else { continue };
        let mut after = bytes::Bytes::new();
        while let Ok(Some(checked)) = store.check_some(&after) {
            after = checked.reached;
        }
        let is_met = store.check_some(&after).is_err();
        assert_eq!(store.is_damaged(), is_met);
        if !is_met {
            continue;
        }
        met += 1;
        assert!(store.close().await.is_err());
        let store = open(&disk, true).await.unwrap();
        assert!(store.lost().is_some());
    }
    assert!(met > 3, "{met} met");
}
