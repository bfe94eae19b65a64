//! Deleted space returns, on a full disk too, and no crash or corrupt body during compaction costs another record.

use std::collections::BTreeMap;
use std::time::Duration;

use holdfast_core::record::Record;
use holdfast_core::term::ConfigVersion;
use node_env::Blocking;
use node_storage::store::{ReplicaOp, Store, StoreError, StoreOptions};
use tokio::time::sleep;

use crate::crash_disk::{DiskFault, FileKind, Random, SimDisk, Strike, env, new_disk};
use crate::store_fixture::{ballot, name, object, options, stored, term, tombstone};

const SEGMENT: usize = 64 << 10;
const BODY: usize = 6_000;
const AT_REST: Duration = Duration::from_secs(60);

/// A store and the records that it has acknowledged.
#[derive(Clone)]
struct Bed {
    disk: SimDisk,
    store: Store,
    records: BTreeMap<usize, Record>,
    seq: u64,
    reserve_bytes: u64,
}

async fn open(disk: &SimDisk, reserve_bytes: u64) -> Store {
    let options = StoreOptions {
        checkpoint_log_bytes: SEGMENT as u64,
        reserve_bytes,
        mend_after: Some(Duration::ZERO),
        ..options()
    };
    Store::open(&env(disk, 1, Blocking::InPlace), options).await.unwrap()
}

impl Bed {
    async fn filled(keys: usize, reserve_bytes: u64) -> Self {
        let disk = new_disk(1);
        let mut bed = Self {
            store: open(&disk, reserve_bytes).await,
            disk,
            records: BTreeMap::new(),
            seq: 0,
            reserve_bytes,
        };
        bed.write(0..keys, Some(BODY)).await;
        sleep(AT_REST).await;
        bed
    }

    async fn on(&self, disk: SimDisk) -> Self {
        Self { store: open(&disk, self.reserve_bytes).await, disk, ..self.clone() }
    }

    async fn restart(&mut self) {
        self.disk.process_kill();
        *self = self.on(self.disk.clone()).await;
    }

    /// `None` deletes.
    async fn write(&mut self, keys: impl IntoIterator<Item = usize>, bytes: Option<usize>) {
        for key in keys {
            self.seq += 1;
            let at = ballot(1, self.seq);
            let record = bytes.map_or_else(
                || tombstone(at),
                |bytes| {
                    let mut body = vec![0; bytes];
                    Random::new(self.seq, "body").fill(&mut body);
                    object(at, body)
                },
            );
            stored(
                &self.store,
                ReplicaOp::Accept { name: name(&key.to_string()), ballot: at, record: record.clone().into() },
            )
            .await;
            self.records.insert(key, record);
        }
    }

    fn read(&self, key: usize) -> Result<Record, StoreError> {
        self.store.read(&name(&key.to_string()), true).map(|held| held.unwrap().1)
    }

    fn assert_intact(&self) {
        assert_eq!(self.store.lost(), None);
        for (key, record) in &self.records {
            assert!(self.read(*key).unwrap() == *record, "key {key}");
        }
    }

    async fn assert_compacts(&self) {
        sleep(AT_REST).await;
        self.assert_intact();
        let bytes: usize = self.segments().values().map(Vec::len).sum();
        let live: usize = self.records.values().map(Record::body_len).sum();
        assert!(bytes <= 2 * live + SEGMENT, "{bytes} bytes for {live} live ones");
        assert_eq!(
            (self.store.space().segment_bytes, self.store.space().is_compacting),
            (bytes as u64, false)
        );
    }

    fn segments(&self) -> BTreeMap<String, Vec<u8>> {
        self.disk.contents().into_iter().filter(|(file, _)| FileKind::Bodies.has(file)).collect()
    }

    fn body(&self, key: usize) -> bytes::Bytes {
        self.records[&key].object().unwrap().body.clone().unwrap()
    }

    fn place_of(&self, key: usize) -> (String, usize) {
        let body = self.body(key);
        self.segments()
            .into_iter()
            .find_map(|(file, bytes)| Some((file, bytes.windows(BODY).position(|there| there == body)?)))
            .unwrap()
    }

    /// Leaves every 50th of many inline records, and so a bloated index.
    async fn with_bloated_index() -> Self {
        let mut bed = Self::filled(20, 0).await;
        bed.write(20..5_000, Some(500)).await;
        sleep(AT_REST).await;
        let forget = |(key, record): (usize, Record)| ReplicaOp::Forget {
            name: name(&key.to_string()),
            ballot: record.version.0,
            config: ConfigVersion(1),
        };
        bed.store.apply_all(bed.records.extract_if(20.., |key, _| key % 50 != 0).map(forget).collect()).await;
        bed
    }
}

fn all_but_each(nth: usize, keys: usize) -> impl Iterator<Item = usize> {
    (0..keys).filter(move |key| key % nth != 0)
}

#[tokio::test(start_paused = true)]
async fn deletes_and_overwrites_give_space_back() {
    let mut bed = Bed::filled(400, 0).await;
    assert_eq!(bed.store.space().relocated_bytes, 0, "bodies are written once");
    let mut random = Random::new(1, "keys");
    for _ in 0..2_000 {
        bed.write([random.index(400)], Some(BODY)).await;
        sleep(Duration::from_millis(1)).await;
    }
    bed.assert_compacts().await;
    bed.write(all_but_each(10, 400), None).await;
    bed.assert_compacts().await;
    bed.write(0..400, None).await;
    bed.assert_compacts().await;
    assert!(bed.segments().is_empty());
    let operations = bed.disk.operations();
    sleep(100 * AT_REST).await;
    assert_eq!(bed.disk.operations(), operations, "an idle store writes nothing");
}

#[tokio::test(start_paused = true)]
async fn space_returns_while_a_trickle_of_writes_prevents_idle_checkpoints() {
    let mut bed = Bed::filled(40, 0).await;
    bed.write(0..40, None).await;
    for _ in 0..5 {
        bed.write([0], None).await;
        sleep(Duration::from_secs(1)).await;
    }
    assert!(bed.segments().is_empty());
}

#[tokio::test(start_paused = true)]
async fn rare_writes_do_not_leave_a_file_each() {
    let mut bed = Bed::filled(0, 0).await;
    for key in 0..150 {
        bed.write([key], Some(600)).await;
        sleep(Duration::from_secs(10)).await;
    }
    bed.assert_compacts().await;
    assert!(bed.segments().len() < 40, "{} files", bed.segments().len());
}

#[tokio::test(start_paused = true)]
async fn a_full_disk_takes_objects_again_after_scattered_deletes() {
    const RESERVE: usize = 1 << 20;
    let mut bed = Bed::filled(2_000, RESERVE as u64).await;
    bed.disk.set_capacity(Some(bed.disk.used() + RESERVE / 2));
    bed.write((0..2_000).step_by(8), None).await;
    assert!(bed.store.is_full());
    bed.assert_compacts().await;
    assert!(!bed.store.is_full());
    bed.write(0..10, Some(BODY)).await;
}

#[tokio::test(start_paused = true)]
async fn a_crash_at_any_step_of_compaction_loses_nothing() {
    let mut bed = Bed::filled(60, 0).await;
    bed.write(all_but_each(5, 60), None).await;
    bed.disk.record();
    bed.assert_compacts().await;
    assert!(bed.store.space().relocated_bytes > 0);
    let mut random = Random::new(1, "crash");
    for point in bed.disk.recorded() {
        for disk in [point.kill(), point.power_loss(|_| false), point.power_loss(|_| random.one_in(2))] {
            let bed = bed.on(disk).await;
            bed.assert_intact();
            bed.assert_compacts().await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_disk_error_at_any_step_of_compaction_loses_nothing() {
    let mut bed = Bed::filled(60, 0).await;
    bed.write(all_but_each(5, 60), None).await;
    let before = bed.disk.crash_point("deleted");
    for fault in [
        DiskFault::SyncError,
        DiskFault::WriteError,
        DiskFault::NameError,
        DiskFault::NoRoom,
        DiskFault::ReadError,
    ] {
        for nth in 0.. {
            let mut bed = bed.on(before.kill()).await;
            bed.disk.set_fault(fault, Some(Strike::nth(nth, FileKind::Any)));
            sleep(AT_REST).await;
            if !bed.disk.faults().is_empty() {
                assert!(nth > 3, "{fault:?} strikes {nth} times");
                break;
            }
            bed.restart().await;
            bed.assert_compacts().await;
            bed.disk.power_loss();
            bed.on(bed.disk.clone()).await.assert_intact();
        }
    }
}

#[tokio::test(start_paused = true)]
async fn one_flipped_bit_per_sector_is_corrected_on_disk() {
    let bed = Bed::filled(20, 0).await;
    let ((file, at), before) = (bed.place_of(3), bed.segments());
    bed.disk.edit(&file, |bytes| [0, 2_000, BODY - 1].into_iter().for_each(|within| bytes[at + within] ^= 4));
    bed.assert_intact();
    assert!(bed.segments() == before && bed.store.corrupt_bodies().is_empty());
    assert_eq!(bed.store.stats().integrity_errors, 1);
}

#[tokio::test(start_paused = true)]
async fn a_corrupt_body_is_remembered_and_repaired_and_its_segment_compacted() {
    let mut bed = Bed::filled(60, 0).await;
    for key in [0, 5] {
        let (file, at) = bed.place_of(key);
        bed.disk.edit(&file, |bytes| bytes[at] ^= 0xff);
    }
    let (file, _) = bed.place_of(7);
    assert!(matches!(bed.read(0), Err(StoreError::Integrity(_))));
    assert!(bed.read(1).is_ok() && bed.store.read(&name("0"), false).is_ok());
    bed.restart().await;
    assert!(!bed.store.partitions_with_corrupt_bodies().is_empty());
    sleep(AT_REST).await;
    assert_eq!(bed.store.corrupt_bodies(), [name("0"), name("5")], "the neighbour is found unread");

    for wrong in [None, Some(bed.body(1))] {
        assert!(matches!(bed.store.repair_body(&name("0"), wrong).await, Err(StoreError::Integrity(_))));
    }
    bed.store.repair_body(&name("0"), Some(bed.body(0))).await.unwrap();
    let stale = bed.body(5);
    bed.write([5], Some(BODY)).await;
    bed.store.repair_body(&name("5"), Some(stale)).await.unwrap();
    bed.assert_intact();

    bed.write((1..60).filter(|key| *key != 7 && (*key < 12 || key % 4 != 0)), None).await;
    bed.assert_compacts().await;
    assert!(bed.store.partitions_with_corrupt_bodies().is_empty());
    assert!(!bed.disk.files().iter().any(|other| *other == file || other.ends_with(".suspect")));
}

#[tokio::test(start_paused = true)]
async fn segments_outlive_a_missing_index_until_it_is_repaired() {
    let mut bed = Bed::filled(60, 0).await;
    let before = bed.segments();
    assert!(bed.disk.erase("heads.redb"));
    bed.restart().await;
    sleep(AT_REST).await;
    assert!(bed.segments() == before);
    bed.store.refilled(&bed.store.lost().unwrap().partitions).await;
    sleep(AT_REST).await;
    assert!(bed.segments().is_empty());
}

#[tokio::test(start_paused = true)]
async fn the_index_shrinks_while_it_is_written() {
    let mut bed = Bed::with_bloated_index().await;
    let (mut writes_meanwhile, partition) = (0, name("0").partition());
    for _ in 0..10_000 {
        sleep(Duration::from_millis(1)).await;
        if bed.disk.files().iter().any(|file| file.ends_with(".rebuilt")) {
            bed.write([writes_meanwhile, 9_990 + writes_meanwhile], Some(SEGMENT / 2)).await;
            writes_meanwhile += 1;
        }
    }
    sleep(AT_REST).await;
    assert!(
        writes_meanwhile > 1 && bed.disk.contents()["heads.redb"].len() < 2 << 20,
        "{writes_meanwhile} writes"
    );
    let digests = bed.store.digests();
    bed.restart().await;
    bed.assert_intact();
    assert_eq!((bed.store.digests(), bed.store.promised(partition)), (digests, term(1)));
}
