//! What a store keeps beside its records to save work is never out of date: the digests of its ranges of keys, and the
//! pages of listings that it reads ahead.

use std::collections::BTreeMap;

use crate::crash_disk::{SimDisk, env, new_disk};
use crate::store_fixture::{accept, ballot, digest, name, options, stored, term, tombstone};
use bytes::Bytes;
use holdfast_core::ids::Partition;
use holdfast_core::partition_set::PartitionSet;
use holdfast_core::register::ranges::Summary;
use holdfast_core::term::Ballot;
use node_env::Blocking;
use node_storage::store::{ReplicaOp, ScanStart, Store, StoreOptions};
use proptest::collection::vec;
use proptest::prelude::*;

#[derive(Clone, Debug)]
enum Step {
    /// So many keys from one on.
    Write(u16, u16),
    Forget(u16, u16),
    Checkpoint,
    PowerLoss,
    /// Each of the listings goes on by a page.
    List,
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        4 => (0..120_u16, 1..30_u16).prop_map(|(first, count)| Step::Write(first, count)),
        2 => (0..120_u16, 1..60_u16).prop_map(|(first, count)| Step::Forget(first, count)),
        1 => Just(Step::Checkpoint),
        1 => Just(Step::PowerLoss),
        8 => Just(Step::List),
    ]
}

struct Bed {
    disk: SimDisk,
    options: StoreOptions,
    store: Store,
    held: BTreeMap<String, Ballot>,
    seq: u64,
}

impl Bed {
    async fn new(options: StoreOptions) -> Self {
        let disk = new_disk(1);
        let store = Store::open(&env(&disk, 1, Blocking::InPlace), options.clone()).await.unwrap();
        Self { disk, options, store, held: BTreeMap::new(), seq: 0 }
    }

    async fn perform(&mut self, step: &Step) {
        let keys = |first: u16, count: u16| (first..first + count).map(|number| format!("k{number}"));
        match *step {
            Step::Write(first, count) => {
                for key in keys(first, count) {
                    self.seq += 1;
                    stored(&self.store, accept(&key, ballot(1, self.seq))).await;
                    self.held.insert(key, ballot(1, self.seq));
                }
            }
            Step::Forget(first, count) => {
                for (key, ballot) in keys(first, count).filter_map(|key| self.held.remove_entry(&key)) {
                    let forget = ReplicaOp::Forget { name: name(&key), ballot, config: term(1).config };
                    stored(&self.store, forget).await;
                }
            }
            Step::Checkpoint => tokio::time::sleep(2 * self.options.checkpoint_quiet).await,
            Step::PowerLoss => {
                self.disk.power_loss();
                let env = env(&self.disk, 1, Blocking::InPlace);
                self.store = Store::open(&env, self.options.clone()).await.unwrap();
            }
            Step::List => {}
        }
    }

    /// Tombstones for so many keys, with one commit.
    async fn delete_all(&mut self, keys: u16) {
        self.seq += 1;
        let ballot = ballot(1, self.seq);
        self.held = (0..keys).map(|number| (format!("k{number}"), ballot)).collect();
        let deleted =
            |key: &String| ReplicaOp::Accept { name: name(key), ballot, record: tombstone(ballot).into() };
        assert!(
            self.store.apply_all(self.held.keys().map(deleted).collect()).await.iter().all(Result::is_ok)
        );
    }

    /// All ranges, each with its keys. Those whose digest is known have the right one.
    fn ranges(&self, partitions: &PartitionSet) -> Vec<(Summary, usize)> {
        let (mut ranges, mut from) = (Vec::new(), Some(Bytes::new()));
        while let Some(bound) = from {
            let page = self.store.ranges(partitions, &bound).unwrap();
            ranges.extend(page.ranges);
            from = page.next;
        }
        assert!(ranges[0].after.is_empty() && ranges.is_sorted_by(|one, next| one.after < next.after));
        let mut keys = vec![Vec::new(); ranges.len()];
        for (key, ballot) in self.held.iter().filter(|(key, _)| partitions.contains(name(key).partition())) {
            let stored = format!("bucket\0{key}");
            keys[ranges.partition_point(|range| range.after < stored) - 1].push((key.as_str(), *ballot));
        }
        let checked = ranges.into_iter().zip(keys).map(|(range, keys)| {
            assert!(range.digest.is_none_or(|told| told == digest(keys.clone()).into()), "{range:?}");
            (range, keys.len())
        });
        checked.collect()
    }

    /// The page after a key is as what is held now. Answers after which key the next one is.
    fn list(&self, after: &str, limit: usize) -> String {
        let page = self.store.scan(&name("k").bucket, "", ScanStart::After(after), limit).unwrap();
        let found: Vec<_> = page.entries.iter().map(|entry| (entry.key.as_str(), entry.ballot)).collect();
        let rest =
            self.held.iter().map(|(key, ballot)| (key.as_str(), *ballot)).filter(|(key, _)| *key > after);
        assert_eq!(found, Vec::from_iter(rest.clone().take(limit)));
        assert!(!page.complete || rest.count() <= limit);
        found.last().filter(|_| !page.complete).map_or("a", |(key, _)| key).to_owned()
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn ranges_and_pages_are_of_what_is_held(steps in vec(step(), 1..60), listings in 1..7_usize) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
        runtime.unwrap().block_on(async {
            let mut bed = Bed::new(options()).await;
            let mut afters = vec!["a".to_owned(); listings];
            for step in &steps {
                bed.perform(step).await;
                bed.ranges(&Partition::all().filter(|partition| partition.number() % 3 > 0).collect());
                for (nth, after) in afters.iter_mut().enumerate().filter(|_| matches!(step, Step::List)) {
                    *after = bed.list(after, 3 + nth);
                }
            }
        });
    }
}

/// As in a file of format 4, nothing is counted at the first checkpoint.
#[tokio::test(start_paused = true)]
async fn many_keys_are_counted_by_several_checkpoints_and_told_in_several_pages() {
    const KEYS: u16 = 6_000;
    let mut bed = Bed::new(options()).await;
    let all: PartitionSet = Partition::all().collect();
    bed.delete_all(KEYS).await;
    let mut checkpoints = 0;
    while bed.ranges(&all).iter().any(|(range, _)| range.digest.is_none()) {
        checkpoints += 1;
        assert!(checkpoints < 60, "it does not end");
        bed.perform(&Step::Write(checkpoints * 97, 1)).await;
        bed.perform(&Step::Checkpoint).await;
    }
    let ranges = bed.ranges(&all);
    assert!(checkpoints > 10 && ranges.len() > 1_024, "{checkpoints} checkpoints, {} ranges", ranges.len());
    assert!(ranges.iter().all(|(_, keys)| (1..=8).contains(keys)));
    bed.perform(&Step::Forget(0, KEYS)).await;
    bed.perform(&Step::Checkpoint).await;
    assert_eq!(bed.ranges(&all).len(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_long_log_makes_pages_of_ranges_shorter() {
    let mut bed = Bed::new(StoreOptions { checkpoint_log_bytes: 2 << 20, ..options() }).await;
    let all: PartitionSet = Partition::all().collect();
    bed.delete_all(6_000).await;
    bed.perform(&Step::Checkpoint).await;
    bed.delete_all(6_000).await;
    assert!(bed.store.ranges(&all, &[]).unwrap().next.is_some());
    assert!(bed.ranges(&all).iter().all(|(range, _)| range.digest.is_some()));
}
