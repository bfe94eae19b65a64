//! What a file of an earlier version lacks.

use bytes::Bytes;
use holdfast_core::history::History;
use holdfast_core::record::{Object, Record, State};
use holdfast_core::term::{Ballot, ConfigVersion, Version};

use crate::env::real::RealDisk;
use crate::store::memtable;

use super::*;

const KEY: &[u8] = b"bucket\0key";

fn generation(seq: u64, size: usize) -> Generation {
    let term = Term { config: ConfigVersion(1), round: 1, node: NodeId(1) };
    let ballot = Ballot { term, seq };
    let body = Bytes::from(vec![seq as u8; size]);
    let object = Object {
        size: size as u64,
        content_type: String::new(),
        metadata: BTreeMap::new(),
        hash: *blake3::hash(&body).as_bytes(),
        modified_unix_ms: 0,
        upload: None,
        body: Some(body),
    };
    let record =
        Record { version: Version(ballot), state: State::Object(object), history: History::default() };
    let encoded = format::encode(KEY, ballot, &record);
    let entry = memtable::Entry { ballot, head: encoded.head.into(), body: encoded.body };
    let mut generation = Generation::default();
    generation.store(Bytes::from_static(KEY), Some(entry));
    generation
}

#[test]
fn a_file_without_tails_and_ranges_is_read_and_gets_them() {
    let folder = tempfile::tempdir().unwrap();
    let disk: Arc<dyn Disk> = Arc::new(RealDisk::new(folder.path().to_owned()).unwrap());
    BaseFiles::IN_USE.create(&*disk).unwrap();
    let base = Base::open(disk, BaseFiles::IN_USE, &StoreOptions::new("test")).unwrap();
    base.initialise(NodeId(1), 1).unwrap();
    let body_has = |size: usize| {
        let (_, record) = base.snapshot().unwrap().record(KEY, true).unwrap().unwrap();
        assert_eq!(record.body_len(), size);
    };
    base.commit(&generation(1, 3000), Some(1), 0, Upkeep::Now).unwrap();
    base.write(|transaction| {
        assert!(transaction.delete_table(TAILS)? && transaction.delete_table(RANGES)?);
        Ok(())
    })
    .unwrap();
    body_has(3000);
    let all = Partition::all().collect();
    let digest = || base.snapshot().unwrap().ranges(&all, &[]).unwrap().ranges[0].digest;
    assert_eq!(digest(), None);
    for (seq, size) in (2..).zip([4096, 65_536, 3000, 8192]) {
        base.commit(&generation(seq, size), Some(seq), 0, Upkeep::Now).unwrap();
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
    base.commit(&generation(1, 3000), Some(1), 0, Upkeep::Now).unwrap();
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
