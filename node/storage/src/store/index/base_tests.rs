//! What a file of an earlier version lacks, and what checkpoints do to one that is damaged.

use bytes::Bytes;
use holdfast_core::history::History;
use holdfast_core::record::{Object, Record, State};
use holdfast_core::term::{Ballot, ConfigVersion, Version};
use node_env::real::RealDisk;
use tempfile::TempDir;

use super::*;
use crate::store::index::memtable;

const KEY: &[u8] = b"bucket\0key";

fn generation(seq: u64, size: usize) -> Generation {
    generation_of([KEY.into()], seq, size)
}

fn generation_of(keys: impl IntoIterator<Item = Bytes>, seq: u64, size: usize) -> Generation {
    let term = Term { config: ConfigVersion(1), round: 1, node: NodeId(1) };
    let ballot = Ballot { term, seq };
    let body = Bytes::from(vec![seq as u8; size]);
    let object = Object {
        size: size as u64,
        content_type: String::new(),
        metadata: BTreeMap::new(),
        headers: BTreeMap::new(),
        hash: *blake3::hash(&body).as_bytes(),
        modified_unix_ms: 0,
        upload: None,
        body: Some(body),
    };
    let record = Record {
        version: Version(ballot),
        state: State::Object(object),
        history: History::default(),
        versions: None,
        outbox: Vec::new(),
    };
    let mut generation = Generation::default();
    for key in keys {
        let encoded = format::encode(&key, ballot, &record);
        generation.store(
            key,
            Some(memtable::Entry { ballot, head: encoded.head.into(), body: encoded.body, location: None }),
        );
    }
    generation
}

#[test]
fn a_file_without_usage_and_ranges_is_read_and_gets_them() {
    let folder = tempfile::tempdir().unwrap();
    let disk: Arc<dyn Disk> = Arc::new(RealDisk::new(folder.path().to_owned()).unwrap());
    BaseFiles::IN_USE.create(&*disk).unwrap();
    let base = Base::open(disk, BaseFiles::IN_USE, &StoreOptions::new("test")).unwrap();
    base.initialise(NodeId(1), 1).unwrap();
    let body_has = |size: usize| {
        let (_, record) = base.snapshot().unwrap().record(KEY, None).unwrap().unwrap().unwrap();
        assert_eq!(record.object().unwrap().size, size as u64);
    };
    base.commit(&generation(1, 3000), Some(1), 0, Upkeep::Now, drop).unwrap();
    base.write(|transaction| {
        assert!(
            transaction.delete_table(crate::store::index::usage::USAGE)?
                && transaction.delete_table(RANGES)?
        );
        Ok(())
    })
    .unwrap();
    body_has(3000);
    let all = Partition::all().collect();
    let digest = || base.snapshot().unwrap().ranges(&all, &[]).unwrap().ranges[0].digest;
    assert_eq!(digest(), None);
    for (seq, size) in (2..).zip([4096, 65_536, 3000, 8192]) {
        base.commit(&generation(seq, size), Some(seq), 0, Upkeep::Now, drop).unwrap();
        body_has(size);
        let tallies = base.meta().unwrap().unwrap().tallies.unwrap();
        assert_eq!(digest(), Some(tallies[Partition::of_name(KEY).index()].digest.into()));
    }
}

#[test]
fn digests_of_format_3_are_counted_anew_with_their_amounts() {
    let folder = tempfile::tempdir().unwrap();
    let disk: Arc<dyn Disk> = Arc::new(RealDisk::new(folder.path().to_owned()).unwrap());
    BaseFiles::IN_USE.create(&*disk).unwrap();
    let base = Base::open(disk, BaseFiles::IN_USE, &StoreOptions::new("test")).unwrap();
    base.initialise(NodeId(1), 1).unwrap();
    base.commit(&generation(1, 3000), Some(1), 0, Upkeep::Now, drop).unwrap();
    let stored = || base.meta().unwrap().unwrap().tallies;
    let (tallies, partition) = (stored().unwrap(), Partition::of_name(KEY));
    let tally = tallies[partition.index()];
    assert!(tally.amount.records == 1 && (3000..3200).contains(&tally.amount.bytes), "{tally:?}");
    base.write(|transaction| {
        transaction
            .open_table(DIGESTS)?
            .insert(partition.number(), tally.digest.0.to_be_bytes().as_slice())?;
        Ok(())
    })
    .unwrap();
    assert_eq!(stored(), None);
    assert_eq!(base.count_tallies(Some(1)).unwrap(), tallies);
    assert_eq!(stored(), Some(tallies));
}

/// A closed file with [`keys`], whose log begins with the second segment.
fn filled() -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    BaseFiles::IN_USE.create(&RealDisk::new(folder.path().to_owned()).unwrap()).unwrap();
    let base = open(&folder);
    base.initialise(NodeId(1), 1).unwrap();
    base.commit(&generation_of(keys(), 1, 10), Some(2), 0, Upkeep::Now, drop).unwrap();
    folder
}

fn open(folder: &TempDir) -> Base {
    let disk = Arc::new(RealDisk::new(folder.path().to_owned()).unwrap());
    Base::open(disk, BaseFiles::IN_USE, &StoreOptions::new("test")).unwrap()
}

fn keys() -> impl Iterator<Item = Bytes> {
    (0..400).map(|number| Bytes::from(format!("bucket\0{number:03}")))
}

/// Ruins the leaf that has this key.
fn ruin(folder: &TempDir, key: &[u8]) {
    const LEAF: u8 = 1;
    let path = folder.path().join(BASE_FILE);
    let mut bytes = std::fs::read(&path).unwrap();
    let has_it = |page: &&mut [u8]| page[0] == LEAF && page.windows(key.len()).any(|found| found == key);
    bytes.chunks_mut(4096).filter(has_it).for_each(|page| page.fill(0x55));
    std::fs::write(path, bytes).unwrap();
}

/// The keys of which nobody can tell what they hold; all others hold their first record.
fn unreadable(base: &Base) -> Vec<Bytes> {
    let snapshot = base.snapshot().unwrap();
    let is_unreadable = |key: &Bytes| {
        let found = snapshot.record(key, None).flatten().map(|held| held.map(|(ballot, _)| ballot.seq));
        found.inspect(|found| assert_eq!(*found, Some(1), "{key:?}")).is_err()
    };
    keys().filter(is_unreadable).collect()
}

#[test]
fn a_checkpoint_that_panics_after_some_parts_leaves_a_damaged_file_as_it_was() {
    let folder = filled();
    ruin(&folder, b"bucket\x00300");
    let base = open(&folder);
    let lost = unreadable(&base);
    let panics = |done: usize| assert!(done <= 2 * parts::PART_RECORDS);
    base.commit(&generation_of(keys(), 2, 4096), Some(3), 0, Upkeep::Now, panics).unwrap_err();
    drop(base);
    let base = open(&folder);
    assert_eq!(base.meta().unwrap().unwrap().wal_first, 2);
    assert_eq!(unreadable(&base), lost);
}

/// redb joins a leaf that is nearly empty with the next one, and does not look whether that is a leaf.
#[test]
fn what_a_damaged_page_held_is_not_forgotten_with_its_neighbours() {
    let folder = filled();
    ruin(&folder, b"bucket\x00200");
    let base = open(&folder);
    let lost = unreadable(&base);
    assert!((1..50).contains(&lost.len()), "{lost:?}");
    let records = keys().take(300).filter(|key| !lost.contains(key)).map(|key| (key, None)).collect();
    base.commit(&Generation { records, ..Generation::default() }, Some(3), 0, Upkeep::Now, drop).unwrap();
    let snapshot = base.snapshot().unwrap();
    assert!(lost.iter().all(|key| snapshot.record(key, None).flatten().is_err()));
}
