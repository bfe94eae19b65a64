//! A data folder of the first release migrates in the background: through a crash or a disk error at any step, with
//! writes meanwhile, and with a corrupt index.

use std::collections::BTreeMap;
use std::fs;
use std::process::Command;
use std::time::Duration;

use holdfast_core::ids::{ObjectName, Partition};
use holdfast_core::record::Record;
use holdfast_core::register::Digest;
use holdfast_core::term::{Ballot, Term};
use node_env::Blocking;
use node_storage::name_of;
use node_storage::store::{ReplicaOp, Store, StoreError, StoreOptions};
use tokio::time::sleep;

use crate::crash_disk::{CrashPoint, DiskFault, FileKind, Random, SimDisk, Strike, env, new_disk};
use crate::store_fixture::{object, options, stored, tombstone};

const MIGRATED_WITHIN: Duration = Duration::from_secs(700);

#[derive(PartialEq)]
struct Contents {
    records: BTreeMap<ObjectName, (Ballot, Record)>,
    partitions: Vec<(Digest, Term)>,
}

fn released() -> CrashPoint {
    let folder = tempfile::tempdir().unwrap();
    let archive = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/released/format-5.tar.xz");
    assert!(Command::new("tar").args(["xf", archive, "n0"]).current_dir(&folder).status().unwrap().success());
    let disk = new_disk(1);
    let files = disk.attach();
    files.create_dir("wal").unwrap();
    for path in ["identity", "heads.redb", "heads.sums", "wal/0000000000000002.log"] {
        let file = files.open(path, true).unwrap();
        file.write_at(0, &fs::read(folder.path().join("n0").join(path)).unwrap()).unwrap();
        file.sync_data().unwrap();
    }
    ["", "wal"].into_iter().try_for_each(|folder| files.sync_dir(folder)).unwrap();
    disk.crash_point("released")
}

fn small_steps() -> StoreOptions {
    StoreOptions {
        cluster: "bar".to_owned(),
        checkpoint_log_bytes: 256 << 10,
        cache_bytes: 64 << 10,
        ..options()
    }
}

async fn open(disk: &SimDisk, mend: bool) -> Store {
    Store::open(&env(disk, 1, Blocking::InPlace), StoreOptions { mend, ..small_steps() }).await.unwrap()
}

fn contents(store: &Store) -> Contents {
    let keys = store.ballots(&Partition::all().collect(), b"", None, false).unwrap().entries;
    let names = keys.iter().map(|(key, _)| name_of(key).unwrap());
    Contents {
        records: names.map(|name| (name.clone(), store.read(&name, true).unwrap().unwrap())).collect(),
        partitions: Partition::all()
            .map(|partition| (store.digest(partition), store.promised(partition)))
            .collect(),
    }
}

async fn until_migrated(disk: &SimDisk, store: &Store) {
    sleep(MIGRATED_WITHIN).await;
    assert_eq!(
        (store.failed(), store.space().unmigrated_bodies, store.space().is_compacting),
        (None, 0, false)
    );
    let bytes = disk.durable("heads.redb").unwrap().len();
    assert!(bytes < 2 << 20, "the index still has {bytes} bytes");
    assert!(!disk.files().iter().any(|file| file.ends_with(".rebuilt")));
}

#[tokio::test(start_paused = true)]
async fn a_crash_at_any_step_loses_nothing() {
    let disk = released().kill();
    disk.record();
    let store = open(&disk, false).await;
    let expected = contents(&store);
    assert!(
        expected.records.len() > 300 && store.space().relocated_bytes == 0,
        "it opens before it migrates"
    );
    until_migrated(&disk, &store).await;
    assert!(contents(&store) == expected && store.space().relocated_bytes > 1 << 20);

    let (points, mut random) = (disk.recorded(), Random::new(1, "crash"));
    println!("{} crash points", points.len());
    for (at, point) in points.iter().enumerate().step_by(crate::sized(13, 1)) {
        let disk = if at % 3 == 0 { point.kill() } else { point.power_loss(|_| random.one_in(2)) };
        let store = open(&disk, false).await;
        until_migrated(&disk, &store).await;
        assert!(contents(&store) == expected && store.stats().integrity_errors == 0, "step {at}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_disk_error_loses_nothing() {
    let released = released();
    let expected = contents(&open(&released.kill(), false).await);
    for (fault, step) in [(DiskFault::SyncError, 1), (DiskFault::NameError, 1), (DiskFault::NoRoom, 11)] {
        for nth in (0..).step_by(step * crate::sized(5, 1)) {
            let disk = released.kill();
            let _store = open(&disk, false).await;
            disk.set_fault(fault, Some(Strike::nth(nth, FileKind::Any)));
            sleep(Duration::from_secs(30)).await;
            if !disk.faults().is_empty() {
                assert!(nth > 10, "{fault:?} strikes {nth} times");
                break;
            }
            disk.process_kill();
            until_migrated(&disk, &open(&disk, false).await).await;
            disk.power_loss();
            assert!(contents(&open(&disk, false).await) == expected, "{fault:?} {nth}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn writes_during_the_migration_win() {
    let disk = released().kill();
    let store = open(&disk, false).await;
    let mut expected = contents(&store).records;
    for (at, (name, held)) in expected.iter_mut().rev().step_by(2).enumerate() {
        let ballot = Ballot { term: store.promised(name.partition()), seq: u64::MAX };
        *held = (ballot, if at % 2 == 0 { tombstone(ballot) } else { object(ballot, vec![7; 400 + at]) });
        stored(&store, ReplicaOp::Accept { name: name.clone(), ballot, record: held.1.clone().into() }).await;
        if at % 3 == 0 {
            sleep(Duration::from_millis(1)).await;
        }
    }
    until_migrated(&disk, &store).await;
    assert!(contents(&store).records == expected);
}

#[tokio::test(start_paused = true)]
async fn holes_are_punched_for_bodies_without_a_head_and_between_heads_without_a_body() {
    let released = released();
    let records = contents(&open(&released.kill(), false).await).records;
    for forgets in [false, true] {
        let disk = released.kill();
        let used_bytes = || {
            disk.durable("heads.redb").unwrap().chunks(4096).filter(|block| *block != [0; 4096]).count()
                * 4096
        };
        let before = used_bytes();
        // A page that stays in the cache is read only once, so migration has one chance to locate it.
        let options =
            StoreOptions { cache_bytes: 256 << 20, checkpoint_log_bytes: 64 << 10, ..small_steps() };
        let store = Store::open(&env(&disk, 1, Blocking::InPlace), options).await.unwrap();
        for (name, (ballot, _)) in &records {
            if forgets {
                let config = store.promised(name.partition()).config;
                stored(&store, ReplicaOp::Forget { name: name.clone(), ballot: *ballot, config }).await;
            }
            if let Ok(name) = ObjectName::new(name.bucket.as_str(), &format!("{}~", name.key.as_str())) {
                let ballot = Ballot { term: store.promised(name.partition()), seq: u64::MAX };
                stored(&store, ReplicaOp::Accept { name, ballot, record: tombstone(ballot).into() }).await;
            }
        }
        let rebuild_begins = async {
            while !disk.files().iter().any(|file| file.ends_with(".rebuilt")) {
                sleep(Duration::from_millis(1)).await;
            }
        };
        tokio::time::timeout(MIGRATED_WITHIN, rebuild_begins).await.unwrap();
        let after = used_bytes();
        // Heads, promises and digests stay.
        assert!(after < before / 2, "forgets: {forgets}; {after} of {before} bytes are left");
    }
}

#[tokio::test(start_paused = true)]
async fn salvage_keeps_the_bodies_that_are_not_migrated_yet() {
    let released = released();
    let expected = contents(&open(&released.kill(), false).await).records;
    let mut losses = Vec::new();
    for block in (1..1_000).step_by(83) {
        let disk = released.kill();
        disk.edit("heads.redb", |bytes| bytes[block * 4096 + 9] ^= 0xff);
        let store = open(&disk, true).await;
        if store.lost().is_some_and(|lost| !lost.promises.is_empty()) {
            continue;
        }
        until_migrated(&disk, &store).await;
        losses.push(
            expected
                .iter()
                .filter(|(name, held)| match store.read(name, true) {
                    Err(StoreError::Lost) => true,
                    found => {
                        assert!(found.unwrap().as_ref() == Some(*held));
                        false
                    }
                })
                .count(),
        );
    }
    assert!(losses.contains(&1), "{losses:?}");
}
