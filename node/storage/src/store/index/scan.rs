//! Listing: the heads of one bucket in key order, tombstones included, merged from memory and redb.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf as _, Bytes};
use holdfast_core::background::Amount;
use holdfast_core::ids::{BucketName, ObjectKey, ObjectName, OpId, Partition, UploadId};
use holdfast_core::limit::Limit;
use holdfast_core::listing;
use holdfast_core::partition_set::PartitionSet;
use holdfast_core::register::Lost;
use holdfast_core::register::compare::Listed;
use holdfast_core::term::Ballot;
use tokio::time::Instant;

use super::memtable::{Entry, Held};
use crate::store::error::StoreError;
use crate::store::format;
use crate::store::shared::Shared;
use crate::store::wal::location;
use crate::{LargeBody, name_of, storage_key};

/// Most heads of one page, whatever was asked: bounds the work of one call.
pub const SCAN_ENTRIES_MAX: usize = 1000;

/// Where a page starts.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ScanStart<'a> {
    /// At the first key with the prefix.
    First,
    /// At this key or the next one; not always UTF-8.
    From(&'a [u8]),
    /// After this key.
    After(&'a str),
    /// After every key that begins with this common prefix.
    Past(&'a str),
}

/// Consecutive keys.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ScanPage {
    /// In key order.
    pub entries: Vec<listing::Entry>,
    /// The keys without an object, if the scan keeps them apart from the entries.
    pub tombstones: listing::Tombstones,
    /// Nothing with the prefix follows the last entry.
    pub complete: bool,
}

/// What is accepted for consecutive keys.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct BallotPage {
    /// In the order of the stored keys.
    pub entries: Vec<Listed>,
    /// The key up to and with which it was looked; `None`: to the end.
    pub reached: Option<Bytes>,
}

/// The stored keys that a page is of.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(in crate::store) struct Span {
    /// Inclusive. `start < end`.
    pub(in crate::store) start: Vec<u8>,
    /// Exclusive; `None`: the last.
    end: Option<Vec<u8>>,
    limit: usize,
    /// Whether tombstones are kept apart.
    splits: bool,
}

impl Span {
    /// `None`: there are none.
    pub(in crate::store) fn new(
        bucket: &BucketName,
        prefix: &str,
        start: ScanStart<'_>,
        limit: usize,
        splits: bool,
    ) -> Option<Self> {
        let whole = |key: &str| [bucket.as_str().as_bytes(), b"\0", key.as_bytes()].concat();
        let prefix = whole(prefix);
        let end = after_prefix(prefix.clone());
        let start = match start {
            ScanStart::First => prefix.clone(),
            ScanStart::From(key) => [bucket.as_str().as_bytes(), b"\0", key].concat(),
            // The smallest key after it is it and a zero byte.
            ScanStart::After(key) => whole(key).into_iter().chain([0]).collect(),
            ScanStart::Past(common) => after_prefix(whole(common))?,
        };
        let (start, limit) = (start.max(prefix), limit.clamp(1, SCAN_ENTRIES_MAX));
        end.as_ref().is_none_or(|end| start < *end).then_some(Self { start, end, limit, splits })
    }

    /// What follows a page of it. `None`: nothing.
    pub(in crate::store) fn after(&self, page: &ScanPage) -> Option<Self> {
        let last = page.entries.last().map(|entry| entry.key.as_str());
        let last = last.max(page.tombstones.last_key()).filter(|_| !page.complete)?;
        let bucket = self.start.split_inclusive(|byte| *byte == 0).next()?;
        let start = [bucket, last.as_bytes(), b"\0"].concat();
        Some(Self { start, end: self.end.clone(), ..*self })
    }
}

pub(in crate::store) fn page(shared: &Shared, span: &Span) -> Result<ScanPage, StoreError> {
    let (start, end, limit) = (&span.start, &span.end, span.limit);
    // One more than asked, to know whether there is more.
    let lost = shared.lost();
    let rows = merged(shared, start, end.as_deref(), limit + 1)?;
    let complete = rows.len() <= limit;
    let reached = if complete { end.as_deref() } else { rows.last().map(|(key, _)| &key[..]) };
    check_lost(lost.as_deref(), None, start, reached)?;
    let (mut entries, mut tombstones) = (Vec::with_capacity(rows.len()), listing::Tombstones::default());
    let mut add = |stored: &[u8], head: &Bytes| {
        let invalid = || StoreError::Integrity("a stored key is invalid".to_owned());
        let (bucket, key) =
            std::str::from_utf8(stored).ok().and_then(|text| text.split_once('\0')).ok_or_else(invalid)?;
        if span.splits && format::says_deleted(head) {
            tombstones.push(key, format::check(stored, head)?.ballot);
        } else {
            let (ballot, record) = format::decode_listed(stored, head)?;
            entries.push(listing::Entry {
                key: ObjectKey::stored(bucket, key).map_err(|_| invalid())?,
                ballot,
                record,
            });
        }
        Ok(())
    };
    shared.counted(rows.iter().take(limit).try_for_each(|(key, row)| add(key, row.head())))?;
    Ok(ScanPage { entries, tombstones, complete })
}

/// Rows that one call looks at most, of whatever partition they are: bounds the time that it takes.
pub(super) const ROWS_MAX: Limit = Limit::new("scanned rows", 4096, 8);

/// Pages that one search for an object reads.
const SKIPPED_PAGES_MAX: usize = 32;

pub(in crate::store) fn first_live(
    shared: &Shared,
    Span { start, end, .. }: Span,
) -> Result<Option<String>, StoreError> {
    let (end, lost) = (end.expect("a bucket's name is ASCII"), shared.lost());
    let (scan, mut from) = shared.deleted_runs.lock().begin(start.clone()..end.clone());
    // The first page is short: a known run mostly ends at an object.
    for rows_max in [2].into_iter().chain([ROWS_MAX.get(); SKIPPED_PAGES_MAX]) {
        if from >= end {
            break;
        }
        let rows = merged(shared, &from, Some(&end), rows_max)?;
        let live = rows
            .iter()
            .find(|(key, row)| !format::says_deleted(row.head()) || format::check(key, row.head()).is_err());
        from = live.or(rows.get(rows_max - 1)).map_or_else(|| end.clone(), |(key, _)| key.to_vec());
        if live.is_some() {
            break;
        }
    }
    check_lost(lost.as_deref(), None, &start, Some(&from))?;
    shared.deleted_runs.lock().on_scanned(scan, &from);
    let key = || name_of(&from).map(|name| name.key.to_string()).unwrap_or_default();
    Ok((from < end).then(key))
}

/// What is accepted in some partitions, after the stored key `after`, up to and with `until` (`None`: to the last).
/// What cannot be read is listed without its ballot. `despite_loss`: also where something is lost.
pub(in crate::store) fn ballots(
    shared: &Shared,
    partitions: &PartitionSet,
    after: &[u8],
    until: Option<&[u8]>,
    despite_loss: bool,
    skips_deleted: bool,
) -> Result<BallotPage, StoreError> {
    let past = |key: &[u8]| [key, b"\0"].concat();
    let start = if after.is_empty() { Vec::new() } else { past(after) };
    let end = until.map(past);
    if end.as_ref().is_some_and(|end| start >= *end) {
        return Ok(BallotPage { entries: Vec::new(), reached: None });
    }
    let lost = shared.lost();
    let rows = merged(shared, &start, end.as_deref(), ROWS_MAX.get())?;
    // A full page that ends with `until` is all that was asked for.
    let last =
        rows.last().map(|(key, _)| key).filter(|key| rows.len() >= ROWS_MAX.get() && until != Some(key));
    let reached = last.cloned();
    if !despite_loss {
        check_lost(lost.as_deref(), Some(partitions), &start, reached.as_deref().or(end.as_deref()))?;
    }
    let of_these = rows.into_iter().filter(|(key, _)| partitions.contains(Partition::of_name(key)));
    let is_deleted = |(key, row): &(Bytes, Row)| {
        format::says_usage(row.head()) == Default::default() && format::check(key, row.head()).is_ok()
    };
    let entries = of_these.filter(|row| !(skips_deleted && is_deleted(row))).map(|(key, row)| {
        let ballot = shared.counted(row.entry(&key)).ok().map(|entry| entry.ballot);
        (key, ballot)
    });
    Ok(BallotPage { entries: entries.collect(), reached })
}

/// The uploads that the heads after the stored key `after` name, and the key up to which it has looked. `None`: the end.
pub(in crate::store) fn uploads(
    shared: &Shared,
    after: &[u8],
) -> Result<(Vec<UploadId>, Option<Bytes>), StoreError> {
    let start = if after.is_empty() { Vec::new() } else { [after, b"\0"].concat() };
    let rows = merged(shared, &start, None, ROWS_MAX.get())?;
    let reached = rows.last().filter(|_| rows.len() >= ROWS_MAX.get()).map(|(key, _)| key.clone());
    let upload_of = |(key, row): (Bytes, Row)| format::upload_of(&key, &row.entry(&key).ok()?).ok()?;
    Ok((rows.into_iter().filter_map(upload_of).collect(), reached))
}

/// A key that was deleted.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Tombstone {
    /// Which.
    pub name: ObjectName,
    /// What is accepted.
    pub ballot: Ballot,
    /// The highest operation in its history.
    pub newest: OpId,
}

/// Tombstones among consecutive keys.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TombstonePage {
    /// In the order of the stored keys.
    pub entries: Vec<Tombstone>,
    /// The key up to and with which it was looked; `None`: to the end.
    pub reached: Option<Bytes>,
}

/// The keys with events in their outbox, among consecutive ones.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct OutboxPage {
    /// With their accepted ballots.
    pub entries: Vec<(ObjectName, Ballot)>,
    /// Where the next page begins; `None`: there is none.
    pub next: Option<ObjectName>,
}

pub(in crate::store) fn outboxes(
    shared: &Shared,
    from: Option<&ObjectName>,
    limit: usize,
) -> Result<OutboxPage, StoreError> {
    let limit = limit.min(ROWS_MAX.get());
    let rows = merged(shared, &from.map(storage_key).unwrap_or_default(), None, limit + 1)?;
    let with_events = rows.iter().take(limit).filter(|(_, row)| format::says_events(row.head()));
    // A damaged record comes back by repair, which announces it.
    let entries = with_events
        .filter_map(|(key, row)| Some((name_of(key)?, format::check(key, row.head()).ok()?.ballot)));
    Ok(OutboxPage { entries: entries.collect(), next: rows.get(limit).and_then(|(key, _)| name_of(key)) })
}

/// The large bodies in consecutive side registers of one key.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct KeptPage {
    /// With their numbers, the newest first.
    pub bodies: Vec<(u64, LargeBody)>,
    /// The next page is of the numbers below this; `None`: there is none.
    pub below: Option<u64>,
}

pub(in crate::store) fn kept_bodies(
    shared: &Shared,
    owner: &ObjectName,
    below: u64,
    limit: usize,
) -> Result<KeptPage, StoreError> {
    let [start, end] = [below, 0].map(|number| [&storage_key(&owner.side(number))[..], b"\0"].concat());
    if below == 0 {
        return Ok(KeptPage { bodies: Vec::new(), below: None });
    }
    let lost = shared.lost();
    let rows = merged(shared, &start, Some(&end), limit)?;
    check_lost(lost.as_deref(), Some(&[owner.partition()].into_iter().collect()), &start, Some(&end))?;
    let number_of = |key: &[u8]| Some(name_of(key)?.origin()?.1);
    let mut bodies = Vec::new();
    for (key, row) in rows.iter().filter(|(_, row)| format::says_body(row.head(), format::Place::Upload)) {
        let (_, record) = shared.counted(format::decode_listed(key, row.head()))?;
        bodies.extend(number_of(key).zip(record.object().and_then(|object| LargeBody::of(owner, object))));
    }
    Ok(KeptPage { bodies, below: rows.get(limit - 1).and_then(|(key, _)| number_of(key)) })
}

/// A stored key, and its head if that is whole.
pub(in crate::store) type OneHead = (Bytes, Result<Entry, StoreError>);

/// Every head there is, in the order of the stored keys, each checked for itself.
pub(in crate::store) fn all(shared: &Shared) -> Result<Vec<OneHead>, StoreError> {
    let rows = merged(shared, &[], None, usize::MAX)?;
    Ok(rows.into_iter().map(|(key, row)| (key.clone(), row.entry(&key))).collect())
}

/// Before something is tried again later.
const A_MOMENT: Duration = Duration::from_millis(10);
/// Records that are checked in one go, and for how long: on a hard disk each may take some ms.
const CHECKED_MAX: Limit = Limit::new("scrubbed rows", 256, 8);
const CHECKED_FOR: Duration = Duration::from_millis(50);

/// Consecutive records that were read again, and are whole.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Checked {
    /// The stored key of the last.
    pub reached: Bytes,
    /// What was read.
    pub amount: Amount,
    /// The large bodies that they name, which were not.
    pub bodies: Vec<LargeBody>,
}

pub(in crate::store) fn check_some(shared: &Shared, after: &[u8]) -> Result<Option<Checked>, StoreError> {
    let base = Arc::clone(&shared.published.read().base);
    shared.read_base(&base, |base| {
        let rows = base.entries_after(after, CHECKED_MAX.get())?;
        let (mut bodies, mut amount, mut reached) = (Vec::new(), Amount::default(), None);
        let began = Instant::now();
        for (key, entry) in rows {
            let record = base.decode(&key, &entry)?;
            shared.scrub_body(&key, &entry)?;
            bodies.extend(name_of(&key).and_then(|name| LargeBody::of(&name, record.object()?)));
            let beside = record.object().filter(|_| entry.has_body_beside()).map_or(0, |object| object.size);
            amount = amount + Amount::record((key.len() + entry.head.len()) as u64 + beside);
            reached = Some(key);
            if began.elapsed() >= CHECKED_FOR {
                break;
            }
        }
        Ok(reached.map(|reached| Checked { reached, amount, bodies }))
    })
}

pub(in crate::store) fn check_seen(shared: &Shared, from: u64) -> Result<Option<u64>, StoreError> {
    let checked = {
        // A checkpoint that finds no room opens the file anew, and writes there past what the old one knows. Nobody
        // waits for one here: other readers may be on the same thread.
        let Some(_nobody_writes) = shared.base_writing.try_lock_for(A_MOMENT) else { return Ok(Some(from)) };
        shared.check()?;
        let base = Arc::clone(&shared.published.read().base);
        base.check_seen(from)
    };
    let Some((next, is_damaged)) = checked else {
        shared.seen_all();
        return Ok(None);
    };
    match is_damaged {
        Ok(false) => {}
        Ok(true) => {
            let what = "previously stored data is missing from the disk".to_owned();
            return shared.counted(Err(StoreError::Integrity(what)));
        }
        Err(error) => {
            // What memory has of it serves until the next start. To end now would help nobody.
            tracing::error!(%error, "part of the records file is unreadable, which blocks rebalancing to this node. Replace \
             the disk, or start the node with --accept-loss");
            shared.on_unreadable();
        }
    }
    Ok(Some(next))
}

/// A replica does not tell what it holds of a range from which something of the partitions (`None`: of any) may be
/// missing. `lost`: from before the look.
pub(in crate::store) fn check_lost(
    lost: Option<&Lost>,
    partitions: Option<&PartitionSet>,
    start: &[u8],
    end: Option<&[u8]>,
) -> Result<(), StoreError> {
    match lost {
        Some(lost) if lost.meets(partitions.unwrap_or(&lost.partitions), start, end) => Err(StoreError::Lost),
        _ => Ok(()),
    }
}

pub(super) enum Row {
    Memory(Entry),
    Stored(Bytes),
}

impl Row {
    pub(super) fn head(&self) -> &Bytes {
        match self {
            Self::Memory(entry) => &entry.head,
            Self::Stored(head) => head,
        }
    }

    fn entry(self, key: &[u8]) -> Result<Entry, StoreError> {
        match self {
            Self::Memory(entry) => Ok(entry),
            Self::Stored(head) => {
                Ok(Entry { ballot: format::check(key, &head)?.ballot, head, body: None, location: None })
            }
        }
    }
}

/// The first `limit` rows in the order of their keys, newer sources over older ones.
pub(super) fn merged(
    shared: &Shared,
    start: &[u8],
    end: Option<&[u8]>,
    limit: usize,
) -> Result<Vec<(Bytes, Row)>, StoreError> {
    let mut found = Vec::new();
    let mut from = start.to_vec();
    loop {
        let rows = with_forgotten(shared, &from, end, limit)?;
        let last = rows.last().filter(|_| rows.len() >= limit).map(|(key, _)| key.clone());
        found.reserve(rows.len());
        found.extend(rows.into_iter().filter_map(|(key, row)| Some((key, row?))));
        match last {
            // Where keys were forgotten, more must be looked at.
            Some(last) if found.len() < limit => from = [&last[..], b"\0"].concat(),
            _ => break,
        }
    }
    found.truncate(limit);
    Ok(found)
}

/// The same; `None`: the key holds nothing any more. Each source gives as many: enough even if it has all.
fn with_forgotten(
    shared: &Shared,
    start: &[u8],
    end: Option<&[u8]>,
    limit: usize,
) -> Result<Vec<(Bytes, Option<Row>)>, StoreError> {
    let bounds = (Bound::Included(start), end.map_or(Bound::Unbounded, Bound::Excluded));
    let copy = |(key, held): (&Bytes, &Held)| (key.clone(), held.clone());
    let (active, frozen, base) = {
        let published = shared.published.read();
        let active: Vec<_> =
            published.memtable.active.records.range::<[u8], _>(bounds).take(limit).map(copy).collect();
        (active, published.memtable.frozen.clone(), Arc::clone(&published.base))
    };
    let stored = shared.read_base(&base, |base| base.range(start, end, limit))?;
    // Memory has few of many keys: most of as many as that lie far behind the page.
    let last = stored.last().filter(|_| stored.len() >= limit).map(|(key, _)| key.clone());
    let is_within = |key: &Bytes| last.as_ref().is_none_or(|last| key <= last);
    let mut newer = BTreeMap::new();
    if let Some(frozen) = frozen {
        let frozen = frozen.records.range::<[u8], _>(bounds).take(limit);
        newer.extend(frozen.take_while(|(key, _)| is_within(key)).map(copy));
    }
    newer.extend(active.into_iter().take_while(|(key, _)| is_within(key)));
    let mut rows = Vec::with_capacity(stored.len() + newer.len());
    let mut stored = stored.into_iter().peekable();
    let of_base = |(key, mut value): (Bytes, Bytes)| {
        value.advance(value.len() - location::split(&value).1.len());
        (key, Some(Row::Stored(value)))
    };
    for (key, held) in newer {
        while let Some(older) = stored.next_if(|(other, _)| *other < key) {
            rows.push(of_base(older));
        }
        stored.next_if(|(other, _)| *other == key);
        rows.push((key, held.map(Row::Memory)));
    }
    rows.extend(stored.map(of_base));
    rows.truncate(limit);
    Ok(rows)
}

/// The smallest byte string after all that begin with `prefix`. `None`: there is none.
pub(in crate::store) fn after_prefix(mut prefix: Vec<u8>) -> Option<Vec<u8>> {
    while let Some(last) = prefix.pop() {
        if last < u8::MAX {
            prefix.push(last + 1);
            return Some(prefix);
        }
    }
    None
}
