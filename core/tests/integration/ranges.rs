//! Digests of ranges lead to every key in which two replicas differ, and to few others.

#![allow(missing_docs, clippy::unwrap_used, reason = "tests")]

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use holdfast_core::register::Digest;
use holdfast_core::register::ranges::{KeyRange, ShortDigest, Summary, bound_between, differing, joined};
use holdfast_core::term::Ballot;
use proptest::collection::{btree_map, btree_set, vec};
use proptest::prelude::*;

type Replica = BTreeMap<String, u64>;

fn key() -> impl Strategy<Value = String> {
    "[ab9/é\u{10FFFF}]{1,4}"
}

fn summaries(held: &Replica, bounds: &BTreeSet<Bytes>) -> Vec<Summary> {
    let mut digests: BTreeMap<_, _> = bounds.iter().map(|bound| (bound.clone(), Digest::default())).collect();
    digests.insert(Bytes::new(), Digest::default());
    for (key, seq) in held {
        let (_, digest) = digests.range_mut(..Bytes::from(key.clone())).next_back().unwrap();
        digest.replace(key.as_bytes(), None, Ballot { seq: *seq, ..Ballot::ZERO });
    }
    digests.into_iter().map(|(after, digest)| Summary { after, digest: Some(digest.into()) }).collect()
}

fn have(ranges: &[KeyRange], key: &str) -> usize {
    let key = key.as_bytes();
    let has = |range: &&KeyRange| range.after < key && range.until.as_ref().is_none_or(|until| until >= key);
    ranges.iter().filter(has).count()
}

/// Of a replica that gets these keys one after the other, and splits what has more than `most`.
fn bounds_after(keys: impl Iterator<Item = String>, most: usize) -> BTreeSet<Bytes> {
    let mut ranges = BTreeMap::from([(Bytes::new(), BTreeSet::new())]);
    for key in keys.map(Bytes::from) {
        let (_, keys) = ranges.range_mut(..key.clone()).next_back().unwrap();
        keys.insert(key);
        if keys.len() > most {
            let bound = bound_between(keys.first().unwrap(), keys.last().unwrap()).unwrap();
            let upper = keys.split_off(&bound);
            ranges.insert(bound, upper);
        }
    }
    ranges.into_keys().collect()
}

#[test]
fn one_difference_leads_to_few_keys_however_replicas_got_theirs() {
    const KEYS: u32 = 20_000;
    const MOST: usize = 100;
    let name = |number: u32| format!("photos\0img-{number}.jpg");
    let all: Replica = (0..KEYS).map(|number| (name(number), 1)).collect();
    let in_order = bounds_after(all.keys().cloned(), MOST);
    // The second has held only half of them when it split its ranges.
    let scattered = bounds_after((0..KEYS / 2).map(|number| name(number * 7_919 % KEYS)), MOST);
    for missed in (0..KEYS).step_by(997).map(name) {
        let mut lacking = all.clone();
        lacking.remove(&missed);
        let ranges = differing(&summaries(&all, &in_order), &summaries(&lacking, &scattered));
        assert_eq!(have(&ranges, &missed), 1);
        let walked: usize = all.keys().map(|key| have(&ranges, key)).sum();
        assert!(walked <= 4 * MOST, "{walked} keys around {missed}");
    }
}

#[test]
fn what_is_unknown_or_senseless_is_looked_at() {
    let one = |after: &'static str, digest: Option<u64>| Summary {
        after: after.into(),
        digest: digest.map(ShortDigest::new),
    };
    let own = [one("", Some(1)), one("m", None)];
    assert_eq!(differing(&own, &own), [KeyRange { after: "m".into(), until: None }]);
    let own = [one("", Some(1)), one("m", Some(0))];
    assert_eq!(differing(&own, &own), []);
    for theirs in [vec![], vec![one("m", Some(0))], vec![one("", Some(1)), one("", Some(0))]] {
        assert_eq!(differing(&own, &theirs), [KeyRange::default()]);
    }
}

proptest! {
    #[test]
    fn a_bound_is_between_two_keys_and_no_key(one in key(), other in key()) {
        let bound = bound_between(one.as_bytes(), other.as_bytes());
        prop_assert_eq!(bound.is_some(), one < other);
        if let Some(bound) = bound {
            prop_assert!(bound > one.as_bytes() && bound < other.as_bytes());
            prop_assert!(std::str::from_utf8(&bound).is_err());
        }
    }

    #[test]
    fn every_difference_is_in_one_range_and_every_range_has_one(
        own in btree_map(key(), 0_u64..2, 0..40),
        changes in btree_map(key(), prop::option::of(0_u64..2), 0..4),
        bounds in vec(btree_set(key().prop_map(Bytes::from), 0..12), 3),
    ) {
        let mut theirs = own.clone();
        for (key, seq) in &changes {
            match seq {
                Some(seq) => theirs.insert(key.clone(), *seq),
                None => theirs.remove(key),
            };
        }
        let ranges = differing(
            &summaries(&own, &(&bounds[0] | &bounds[1])),
            &summaries(&theirs, &(&bounds[0] | &bounds[2])),
        );
        let different: Vec<_> = changes.keys().filter(|key| own.get(*key) != theirs.get(*key)).collect();
        prop_assert!(different.iter().all(|key| have(&ranges, key) == 1));
        prop_assert!(ranges.chunks(1).all(|range| different.iter().any(|key| have(range, key) == 1)));
    }

    #[test]
    fn joined_ranges_have_the_same_keys_once(ends in vec((key(), prop::option::of(key())), 0..6), key in key()) {
        let ends = ends.into_iter().filter(|(after, until)| until.as_ref().is_none_or(|until| after < until));
        let ranges: Vec<_> =
            ends.map(|(after, until)| KeyRange { after: after.into(), until: until.map(Bytes::from) }).collect();
        prop_assert_eq!(have(&joined(ranges.clone()), &key), have(&ranges, &key).min(1));
    }
}
