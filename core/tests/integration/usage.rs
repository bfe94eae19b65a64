//! Counters equal a scan, totals ignore a lagging replica, and quotas hold across nodes.

use std::collections::BTreeMap;

use holdfast_core::ids::{NodeId, Partition};
use holdfast_core::placement::{Member, first_layout};
use holdfast_core::usage::{
    ByPartition, Counters, Demand, Meter, Reading, Stage, Total, Usage, Verdict, add_to,
};
use proptest::prelude::*;

const MIB: u64 = 1 << 20;

fn scan(objects: &BTreeMap<String, u64>, prefix: &str) -> ByPartition {
    let mut sums = ByPartition::new();
    for (key, size) in objects.iter().filter(|(key, _)| key.starts_with(prefix)) {
        add_to(&mut sums, Partition::of_name(key.as_bytes()), Usage::of_object(*size));
    }
    sums
}

fn meter(objects: u64, uploads: u64, nodes: usize) -> Meter {
    let mut meter = Meter::default();
    meter.on_totals(Usage { padded_bytes: objects, ..Usage::of_uploads(uploads) }, 0, nodes);
    meter
}

fn put(size: u64) -> Demand {
    Demand { stage: Stage::Put, size, adds: size, replaces: 0, moves: 0 }
}

proptest! {
    /// Each step writes a key, and begins or ends the scan of a prefix.
    #[test]
    fn a_ready_counter_equals_a_scan(
        steps in prop::collection::vec(("[abc]{1,4}", prop::option::of(0..3000_u64), "[abc]{0,3}"), 0..200),
        bytes_max in prop_oneof![Just(4000), Just(usize::MAX)],
    ) {
        let (mut counters, mut objects, mut scans) = (Counters::new(bytes_max), BTreeMap::new(), BTreeMap::new());
        for (key, size, prefix) in steps {
            let old = match size {
                Some(size) => objects.insert(key.clone(), size),
                None => objects.remove(&key),
            };
            let [old, new] = [old, size].map(|size| size.map(Usage::of_object).unwrap_or_default());
            counters.on_change(key.as_bytes(), Partition::of_name(key.as_bytes()), old, new);
            match counters.read(prefix.as_bytes()) {
                Reading::Unknown => {
                    prop_assert!(counters.begin(prefix.as_bytes()));
                    scans.insert(prefix.clone(), scan(&objects, &prefix));
                }
                Reading::Counting => counters.on_scanned(prefix.as_bytes(), scans.remove(&prefix).as_ref()),
                Reading::Ready(sums) => prop_assert_eq!(sums, scan(&objects, &prefix)),
            }
        }
    }

    /// Writes come one at a time through any node, and no totals ever expire.
    #[test]
    fn nodes_together_overshoot_by_a_quarter_at_most_and_refuse_nothing_that_fits(
        nodes in 1..10_usize,
        writes in prop::collection::vec((0..10_usize, prop_oneof![1..5_u64, 1..200_u64]), 0..400),
    ) {
        let (limit, mut used, mut meters) = (1000, 0, vec![meter(0, 0, nodes); nodes]);
        for (node, size) in writes {
            let meter = &mut meters[node % nodes];
            if !meter.is_within_share(limit, size, size) {
                meter.on_totals(Usage { padded_bytes: used, ..Usage::default() }, meter.ended(), nodes);
                let fits = used + size <= limit;
                prop_assert_eq!(meter.judge(limit, put(size)), if fits { Verdict::Admit } else { Verdict::Refuse });
                if !fits {
                    continue;
                }
            }
            meter.on_admitted(size);
            meter.on_ended(size);
            used += size;
            let bound = if nodes == 1 { limit } else { limit + limit / 4 };
            prop_assert!(used <= bound);
        }
    }
}

#[test]
fn the_counters_that_were_read_longest_ago_are_evicted() {
    let mut counters = Counters::new(100_000);
    for number in 0..10_000 {
        for prefix in [b"busy".to_vec(), number.to_string().into_bytes()] {
            if counters.read(&prefix) == Reading::Unknown {
                assert!(number == 0 || prefix != b"busy");
                counters.begin(&prefix);
                counters.on_scanned(&prefix, Some(&ByPartition::new()));
            }
        }
    }
    let kept = (0..10_000).filter(|number| counters.read(number.to_string().as_bytes()) != Reading::Unknown);
    assert!((100..200).contains(&kept.count()));
}

#[test]
fn one_replica_that_differs_does_not_change_the_total() {
    let member = |id| (NodeId(id), Member { zone: id.to_string(), capacity: 1, leaving: None });
    let layout = first_layout(&(1..=3).map(member).collect(), 3).unwrap();
    let holding = |size| Partition::all().map(|partition| (partition, Usage::of_object(size))).collect();
    let total = |sizes: &[u64]| {
        let answers = (1..).map(NodeId).zip(sizes.iter().copied().map(holding)).collect();
        let total = Total::of(&layout, &answers);
        (total.usage.bytes / 1024, total.is_usable())
    };
    assert_eq!([total(&[0, 5, 5]), total(&[5, 9, 5]), total(&[0, 5])], [(5, true); 3]);
    assert_eq!([total(&[0]).1, total(&[]).1], [false; 2], "a node alone may be the one that lags");
}

#[test]
fn the_net_change_counts() {
    use Verdict::{Admit, Refuse, Wait};
    let (limit, mut holds_six) = (10 * MIB, meter(6 * MIB, 0, 3));
    let judge = |demand| holds_six.judge(limit, demand);
    assert_eq!(judge(put(6 * MIB)), Refuse);
    assert_eq!(judge(Demand { moves: 6 * MIB, ..put(6 * MIB) }), Admit);
    assert_eq!(judge(Demand { replaces: 6 * MIB, ..put(10 * MIB) }), Admit);
    assert_eq!(judge(Demand { replaces: 6 * MIB, ..put(10 * MIB + 1) }), Refuse);
    holds_six.on_admitted(6 * MIB);
    assert_eq!(
        holds_six.judge(limit, Demand { moves: 6 * MIB, ..put(6 * MIB) }),
        Wait,
        "a second rename of it"
    );

    let chunk = Demand { stage: Stage::Upload, size: 5 * MIB, adds: MIB, replaces: 6 * MIB, moves: 0 };
    assert_eq!(meter(6 * MIB, 9 * MIB, 3).judge(limit, chunk), Admit);
    assert_eq!(meter(6 * MIB, 10 * MIB, 3).judge(limit, chunk), Refuse, "many uploads to one key");
    assert_eq!(meter(20 * MIB, 4 * MIB, 3).judge(limit, chunk), Admit, "over a quota that was lowered");
    assert_eq!(meter(0, 10 * MIB, 3).judge(limit, Demand { stage: Stage::Commit, ..put(10 * MIB) }), Admit);
}
