//! The digests of ranges of keys ([`holdfast_core::register::ranges`]), which checkpoints keep in a table.
//!
//! A row's key is the bound after which its range begins; empty for the first. Its value, big-endian: the keys in the
//! range, u64; a [`PartitionSet`] of the partitions whose digest is not 0; these digests, 6 bytes each. An empty value:
//! nothing is counted from there on, as in a file without the table. Each checkpoint counts some more then.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use holdfast_core::ids::Partition;
use holdfast_core::limit::Limit;
use holdfast_core::partition_set::PartitionSet;
use holdfast_core::register::Digest;
use holdfast_core::register::ranges::{Held, ShortDigest, Summary, bound_between};
use holdfast_core::sometimes;
use holdfast_core::term::Ballot;
use redb::{ReadOnlyTable, ReadableTable, StorageError, Table};

use super::change::Change;
use super::memtable;
use super::tally::Counted;
use crate::store::error::StoreError;
use crate::store::format;
use crate::store::shared::Shared;
use crate::store::wal::location;

/// A range is split when it has more keys: they are walked over in some 20 ms, and its row takes under a byte for each.
pub(in crate::store) const RANGE_KEYS_MAX: u64 = 16_384;
/// A checkpoint counts about so many full ranges of what is not counted yet: writers may be waiting for it.
const COUNTED_MAX: u64 = 16;
/// Ranges of one page: some MB are read for it.
const PAGE_RANGES_MAX: Limit = Limit::new("ranges per page", 1024, 2);
/// Keys of the log whose checkpointed heads are looked up for one page. A range that has more is told as not known.
const LOOK_UPS_MAX: Limit = Limit::new("range lookups", 4096, 1);
const SET_BYTES: usize = Partition::COUNT as usize / 8;

type Rows<'t> = Table<'t, &'static [u8], &'static [u8]>;

/// Consecutive ranges.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RangePage {
    /// In order.
    pub ranges: Vec<Summary>,
    /// The bound after which the next one begins; `None`: there is none.
    pub next: Option<Bytes>,
}

/// Has `rows` follow the changes, which ascend and are in `heads` already. Ranges of more than `keys_max` keys are
/// split. `None`: they are not, which would take room, and read what is not changed.
pub(in crate::store) fn follow(
    rows: &mut Rows<'_>,
    heads: &Rows<'_>,
    mut changes: &[Change<'_>],
    keys_max: Option<u64>,
) -> Result<(), StorageError> {
    while let Some(first) = changes.first() {
        let (after, Some(mut held)) = range_below(rows, Bound::Excluded(first.key))? else { break };
        let until = rows.range((Bound::Excluded(&after[..]), Bound::Unbounded))?.next();
        let until = until.transpose()?.map(|(bound, _)| bound.value().to_vec());
        let is_within = |change: &Change<'_>| until.as_deref().is_none_or(|until| change.key <= until);
        let within;
        (within, changes) = changes.split_at(changes.partition_point(is_within));
        for Change { key, head, old, .. } in within {
            let (old, new) = (old.map(Counted::ballot), format::says_ballot(head));
            let keys = i64::from(new.is_some()) - i64::from(old.is_some());
            held.change(Partition::of_name(key), keys, difference(key, old, new));
        }
        if let Some(keys_max) = keys_max.filter(|keys_max| held.keys > *keys_max) {
            count(rows, heads, (after, until.as_deref()), keys_max, u64::MAX)?;
        } else if held.keys == 0 && !after.is_empty() {
            sometimes!("a range of keys that has none left becomes part of the one before");
            rows.remove(&after[..])?;
        } else {
            rows.insert(&after[..], &encode(&held)[..])?;
        }
    }
    Ok(())
}

/// Counts some more of what is not counted yet, in ranges of at most `keys_max` keys.
pub(in crate::store) fn count_on(
    rows: &mut Rows<'_>,
    heads: &Rows<'_>,
    keys_max: u64,
) -> Result<(), StorageError> {
    match range_below(rows, Bound::Unbounded)? {
        (after, None) => count(rows, heads, (after, None), keys_max, COUNTED_MAX * keys_max),
        _ => Ok(()),
    }
}

/// The last range that begins below a key: its bound, and what it holds if that is counted.
fn range_below(rows: &Rows<'_>, key: Bound<&[u8]>) -> Result<(Bytes, Option<Held>), StorageError> {
    match rows.range((Bound::Unbounded, key))?.next_back().transpose()? {
        Some((after, value)) => Ok((Bytes::copy_from_slice(after.value()), decode(value.value())?)),
        None => Ok((Bytes::new(), None)),
    }
}

/// Writes rows for the heads between two bounds. Once `enough` keys are in them, the rest is left as not counted.
fn count(
    rows: &mut Rows<'_>,
    heads: &Rows<'_>,
    (mut after, until): (Bytes, Option<&[u8]>),
    keys_max: u64,
    enough: u64,
) -> Result<(), StorageError> {
    let row_of = |some: &[(Vec<u8>, ShortDigest)]| {
        let mut held = Held::default();
        some.iter().for_each(|(key, digest)| held.change(Partition::of_name(key), 1, *digest));
        encode(&held)
    };
    let (mut open, mut counted) = (Vec::new(), 0);
    let first = after.clone();
    let bounds = (Bound::Excluded(&first[..]), until.map_or(Bound::Unbounded, Bound::Included));
    for row in heads.range(bounds)? {
        let (key, head) = row?;
        let (key, Some(ballot)) = (key.value(), format::says_ballot(location::split(head.value()).1)) else {
            continue;
        };
        open.push((key.to_vec(), difference(key, None, Some(ballot))));
        let Some(bound) = (open.len() as u64 > keys_max).then(|| bound_between(&open[0].0, key)).flatten()
        else {
            continue;
        };
        sometimes!("a range of keys that has grown is split");
        let below = open.partition_point(|(key, _)| bound >= key[..]);
        rows.insert(&after[..], &row_of(&open[..below])[..])?;
        open.drain(..below);
        (after, counted) = (bound, counted + below as u64);
        if counted >= enough {
            return rows.insert(&after[..], &[][..]).map(drop);
        }
    }
    rows.insert(&after[..], &row_of(&open)[..]).map(drop)
}

/// What a digest grows by when a key has `new` instead of `old`.
fn difference(key: &[u8], old: Option<Ballot>, new: Option<Ballot>) -> ShortDigest {
    let mut digest = Digest::default();
    digest.replace(key, old, new);
    digest.into()
}

/// What is durably held of some partitions, in the ranges from the bound `from` on (empty: from the first).
pub(in crate::store) fn page(
    shared: &Shared,
    partitions: &PartitionSet,
    from: &[u8],
) -> Result<RangePage, StoreError> {
    if shared.has_damage() || shared.lost().is_some_and(|lost| !(&lost.partitions & partitions).is_empty()) {
        return Err(StoreError::Lost);
    }
    let ballot_of =
        |(key, held): (&Bytes, &memtable::Held)| (key.clone(), held.as_ref().map(|entry| entry.ballot));
    let bounds = (Bound::Excluded(from), Bound::Unbounded);
    let (active, frozen, base) = {
        let published = shared.published.read();
        let active: Vec<_> =
            published.memtable.active.records.range::<[u8], _>(bounds).map(ballot_of).collect();
        (active, published.memtable.frozen.clone(), Arc::clone(&published.base))
    };
    let frozen = frozen.iter().flat_map(|frozen| frozen.records.range::<[u8], _>(bounds)).map(ballot_of);
    let newer = frozen.chain(active).filter(|(key, _)| partitions.contains(Partition::of_name(key)));
    let newer: BTreeMap<_, _> = newer.collect();
    shared.read_base(&base, |base| {
        let mut page = base.ranges(partitions, from)?;
        let (end, mut look_ups) = (page.next.clone(), 0);
        for (key, new) in newer.iter().take_while(|(key, _)| end.as_ref().is_none_or(|end| *key <= end)) {
            // The first begins after `from`, as these keys do.
            let at = page.ranges.partition_point(|range| range.after < key) - 1;
            let Some(digest) = page.ranges[at].digest.take() else { continue };
            if look_ups < LOOK_UPS_MAX.get() {
                look_ups += 1;
                let old = base.find(key)?.map(|old| old.ballot);
                page.ranges[at].digest = Some(digest + difference(key, old, *new));
            } else if at > 0 {
                page.next = page.ranges.drain(at..).next().map(|range| range.after);
                break;
            }
        }
        Ok(page)
    })
}

/// The same as of a checkpoint.
pub(in crate::store) fn stored_page(
    rows: Option<&ReadOnlyTable<&'static [u8], &'static [u8]>>,
    partitions: &PartitionSet,
    from: &[u8],
) -> Result<RangePage, StorageError> {
    // Where there is no such row: nothing is counted, or its range has become part of one that was told before.
    let mut ranges = vec![Summary { after: Bytes::copy_from_slice(from), digest: None }];
    for row in rows.map(|rows| rows.range(from..)).transpose()?.into_iter().flatten() {
        let (after, value) = row?;
        let after = Bytes::copy_from_slice(after.value());
        if ranges.len() == PAGE_RANGES_MAX.get() {
            return Ok(RangePage { ranges, next: Some(after) });
        }
        ranges.pop_if(|first| first.after == after);
        ranges.push(Summary { after, digest: decode(value.value())?.map(|held| held.digest(partitions)) });
    }
    Ok(RangePage { ranges, next: None })
}

fn encode(held: &Held) -> Vec<u8> {
    let digest = |partition: Partition| held.digests[partition.index()].number();
    let some: PartitionSet = Partition::all().filter(|partition| digest(*partition) != 0).collect();
    let mut value = [&held.keys.to_be_bytes()[..], some.as_bytes()].concat();
    for partition in some.iter() {
        value.extend_from_slice(&digest(partition).to_be_bytes()[size_of::<u64>() - ShortDigest::BYTES..]);
    }
    value
}

/// `None`: nothing is counted.
fn decode(value: &[u8]) -> Result<Option<Held>, StorageError> {
    let read = || {
        let (keys, rest) = value.split_first_chunk()?;
        let (some, rest) = rest.split_at_checked(SET_BYTES)?;
        let (some, (digests, odd)) =
            (PartitionSet::from_bytes(some).ok()?, rest.as_chunks::<{ ShortDigest::BYTES }>());
        let mut held = Held { keys: u64::from_be_bytes(*keys), ..Held::default() };
        for (partition, digest) in some.iter().zip(digests) {
            let number = digest.iter().fold(0, |number, byte| number << 8 | u64::from(*byte));
            held.digests[partition.index()] = ShortDigest::new(number);
        }
        (digests.len() == some.iter().count() && odd.is_empty()).then_some(held)
    };
    match read() {
        None if !value.is_empty() => {
            Err(StorageError::Corrupted("a range's digests are truncated".to_owned()))
        }
        held => Ok(held),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn its_stored_form_stays() {
        let mut held = Held::default();
        held.change(Partition::new(9).unwrap(), 2, ShortDigest::new(0x0102_0304_0506));
        let golden =
            [&b"\0\0\0\0\0\0\0\x02\0\x02"[..], &[0; SET_BYTES - 2], b"\x01\x02\x03\x04\x05\x06"].concat();
        assert_eq!(encode(&held), golden);
        assert_eq!(decode(&golden).unwrap(), Some(held));
        assert_eq!(decode(&[]).unwrap(), None);
        assert!((1..golden.len()).all(|len| decode(&golden[..len]).is_err()));
    }
}
