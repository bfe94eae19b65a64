//! Mending redb's file: what can be read of it goes into a new one, and what cannot is written down as lost.
//!
//! redb cannot change a page that it cannot read, and has no way around one. So the keys are walked from both ends up
//! to the damage; between the two ends the walk begins again at keys in the middle, as often as that finds anything.

use std::collections::{BTreeSet, VecDeque};
use std::io;
use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use holdfast_core::ids::NodeId;
use holdfast_core::limit::Limit;
use holdfast_core::register::lost::{Gap, Lost};
use holdfast_core::sometimes;
use node_env::Disk;

use super::lost;
use crate::store::StoreOptions;
use crate::store::error::{OpenError, StoreError};
use crate::store::index::base::{Base, CommitError, Meta, Upkeep};
use crate::store::index::base_files::BaseFiles;
use crate::store::index::legacy;
use crate::store::index::memtable::{Entry, Generation};
use crate::store::index::snapshot::{Side, Snapshot};

/// Heads that are read at a time.
const PAGE: Limit = Limit::new("salvaged rows", 1000, 2);
/// What is written in one transaction.
const GENERATION_BYTES: Limit = Limit::new("repaired bytes per transaction", 16 << 20, 4 << 10);
/// Keys at which the walk begins again between two ends.
const TRIES: usize = 256;
/// Bytes in which two keys differ that the middle between them is made of.
const STEP_BYTES: usize = size_of::<u64>();

/// Mends what `damaged` is open on, where something may have been lost `earlier`. `false`: there is no room for that.
/// Otherwise the next look at what is lost ([`lost::read`]) puts the new files in use.
pub(in crate::store) fn mend(
    disk: &Arc<dyn Disk>,
    options: &StoreOptions,
    damaged: &Base,
    meta: &Meta,
    earlier: Option<Lost>,
) -> Result<bool, OpenError> {
    if crate::store::index::elsewhere::index_free(&**disk)? < damaged.bytes()? {
        tracing::error!(
            "not enough free space to repair corrupt records: free some space and restart the node"
        );
        return Ok(false);
    }
    tracing::warn!("records are corrupt: salvaging readable records into a new file");
    let new = BaseFiles::MENDED;
    new.remove(&**disk)?;
    new.create(&**disk)?;
    let to = Base::open(Arc::clone(disk), new, options)?;
    to.initialise(meta.node, meta.wal_first)?;
    let from = damaged.snapshot()?;
    let mut mending = Mending {
        from,
        to,
        wal_first: meta.wal_first,
        some: Generation::default(),
        legacy_bodies: Vec::new(),
        records: 0,
        lost: BTreeSet::new(),
    };
    match mending.all(meta, earlier.unwrap_or_default()) {
        Ok(lost) => {
            tracing::warn!(
                records = mending.records,
                gaps = lost.gaps().len(),
                damaged = lost.keys().len(),
                "replaced the corrupt records file; missing records will be repaired from other replicas"
            );
            drop(mending);
            sometimes!("what can be read of a damaged store goes into a new file");
            lost::decide(&**disk, &lost)?;
            Ok(true)
        }
        Err(CommitError::Full) => {
            drop(mending);
            new.remove(&**disk)?;
            tracing::error!("the disk filled up during repair: free some space and restart the node");
            Ok(false)
        }
        Err(CommitError::Damaged(why)) => Err(OpenError::Damaged(why)),
        Err(CommitError::Failed(why)) => Err(OpenError::Io(io::Error::other(format!(
            "corrupt records could not be repaired: {why}. If the error persists, start the node \
             once with --accept-loss"
        )))),
    }
}

/// Makes new files where nothing can be read of the old ones: only the log from `wal_first` on is left, and everything
/// else comes from other replicas.
pub(in crate::store) fn begin_anew(
    disk: &Arc<dyn Disk>,
    options: &StoreOptions,
    node: NodeId,
    wal_first: u64,
) -> Result<(), OpenError> {
    sometimes!("nothing can be read of a damaged store");
    let new = BaseFiles::MENDED;
    new.remove(&**disk)?;
    new.create(&**disk)?;
    Base::open(Arc::clone(disk), new, options)?.initialise(node, wal_first)?;
    lost::decide(&**disk, &Lost::everything())?;
    Ok(())
}

/// Consecutive keys that can be read, with the first and the last of them. Empty: the ends of all keys.
struct Island {
    first: Bytes,
    last: Bytes,
}

struct Mending {
    from: Snapshot,
    to: Base,
    wal_first: u64,
    /// On its way into the new file.
    some: Generation,
    legacy_bodies: Vec<(Bytes, legacy::Rows)>,
    records: u64,
    /// Keys of which only a part can be read.
    lost: BTreeSet<String>,
}

impl Mending {
    fn all(&mut self, meta: &Meta, earlier: Lost) -> Result<Lost, CommitError> {
        let mut gaps = self.walk_all()?;
        gaps.extend(earlier.gaps().iter().cloned());
        self.lost.extend(earlier.keys().iter().cloned());
        self.some.promises.extend(meta.promised.iter().copied());
        self.some.purges.extend(meta.purged.iter().copied());
        self.write()?;
        let mut lost = Lost::new(gaps, std::mem::take(&mut self.lost));
        // The log may tell later ones, but not which tombstones had gone before: who votes must know it.
        lost.promises = if meta.lost_promises { lost.partitions.clone() } else { earlier.promises };
        Ok(lost)
    }

    /// Answers between which keys nothing can be read.
    fn walk_all(&mut self) -> Result<Vec<Gap>, CommitError> {
        let (start, is_all) = self.walk(Bound::Unbounded, Bound::Unbounded, Side::Front)?;
        if is_all {
            return Ok(Vec::new());
        }
        let above =
            |key: &Bytes| if key.is_empty() { Bound::Unbounded } else { Bound::Excluded(key.clone()) };
        let (end, _) = self.walk(above(&start), Bound::Unbounded, Side::Back)?;
        let mut islands = Vec::new();
        let mut unread = VecDeque::from([(start.clone(), end.clone())]);
        let mut tries = TRIES;
        while let Some((low, high)) = unread.pop_front() {
            let Some(middle) = middle(&low, &high) else { continue };
            if tries == 0 {
                break;
            }
            tries -= 1;
            let (last, _) = self.walk(Bound::Included(middle.clone()), above(&high), Side::Front)?;
            if last.is_empty() {
                unread.extend([(low, middle.clone()), (middle, high)]);
                continue;
            }
            sometimes!("a damaged store has sound records between damaged ones");
            let (first, _) = self.walk(above(&low), Bound::Excluded(middle.clone()), Side::Back)?;
            // Where nothing before the middle can be read, the island begins with what was found first behind it.
            let first = if first.is_empty() {
                self.first_from(&middle)?.unwrap_or_else(|| last.clone())
            } else {
                first
            };
            unread.extend([(low, first.clone()), (last.clone(), high)]);
            islands.push(Island { first, last });
        }
        islands.sort_by(|one, other| one.first.cmp(&other.first));
        let text = |key: &Bytes| {
            String::from_utf8(key.to_vec()).expect("a record's key, of which the checksum was right")
        };
        let firsts = islands.iter().map(|island| &island.first).chain([&end]);
        let lasts = [&start].into_iter().chain(islands.iter().map(|island| &island.last));
        let gap = |(after, before): (&Bytes, &Bytes)| Gap {
            after: text(after),
            before: (!before.is_empty()).then(|| text(before)),
        };
        Ok(lasts.zip(firsts).map(gap).collect())
    }

    fn first_from(&self, middle: &Bytes) -> Result<Option<Bytes>, CommitError> {
        let (rows, _) = self.from.walk((Bound::Included(middle), Bound::Unbounded), Side::Front, 1)?;
        Ok(rows.into_iter().next().map(|(key, _)| key))
    }

    /// Takes what can be read from one side on. Answers the last key that was reached (empty: none), and whether
    /// nothing was behind it.
    fn walk(
        &mut self,
        mut low: Bound<Bytes>,
        mut high: Bound<Bytes>,
        side: Side,
    ) -> Result<(Bytes, bool), CommitError> {
        let mut reached = Bytes::new();
        loop {
            let bounds = (low.as_ref().map(|key| &key[..]), high.as_ref().map(|key| &key[..]));
            let (rows, is_whole) = self.from.walk(bounds, side, PAGE.get())?;
            let is_last = rows.len() < PAGE.get();
            for (key, head) in rows {
                reached = key.clone();
                self.take(key, &head)?;
            }
            if !is_whole || is_last {
                return Ok((reached, is_whole));
            }
            match side {
                Side::Front => low = Bound::Excluded(reached.clone()),
                Side::Back => high = Bound::Excluded(reached.clone()),
            }
        }
    }

    /// Bodies in the log stay where they are, and are not read.
    fn take(&mut self, key: Bytes, value: &Bytes) -> Result<(), CommitError> {
        let read = Entry::of_value(&key, value).and_then(|entry| {
            self.from.decode(&key, &entry)?;
            let is_legacy = entry.has_body_beside() && entry.location.is_none();
            Ok((entry, if is_legacy { Some(self.from.legacy_rows(&key)?) } else { None }))
        });
        match read {
            Ok((entry, rows)) => {
                self.records += 1;
                self.some.log_bytes +=
                    (key.len() + entry.head.len() + rows.as_ref().map_or(0, |rows| rows[0].len())) as u64;
                self.legacy_bodies.extend(rows.map(|rows| (key.clone(), rows)));
                self.some.store(key, Some(entry));
            }
            Err(StoreError::Failed(why)) => return Err(CommitError::Failed(why)),
            Err(_) => self.lost.extend(String::from_utf8(key.to_vec())),
        }
        if self.some.log_bytes >= GENERATION_BYTES.get() as u64 { self.write() } else { Ok(()) }
    }

    fn write(&mut self) -> Result<(), CommitError> {
        let bodies = std::mem::take(&mut self.legacy_bodies);
        if !bodies.is_empty() {
            self.to.commit_other(|transaction| legacy::salvage(transaction, &bodies))?;
        }
        self.to.commit(&std::mem::take(&mut self.some), Some(self.wal_first), 0, Upkeep::Now, drop).map(drop)
    }
}

/// Something between two keys (`high` empty: there is no upper one); `None`: they are too near.
fn middle(low: &Bytes, high: &Bytes) -> Option<Bytes> {
    let same = low.iter().zip(high).take_while(|(low, high)| low == high).count();
    let number = |key: &Bytes, fill: u8| {
        let mut bytes = [fill; STEP_BYTES];
        let rest = &key[same.min(key.len())..];
        let len = rest.len().min(STEP_BYTES);
        bytes[..len].copy_from_slice(&rest[..len]);
        u64::from_be_bytes(bytes)
    };
    let (from, to) = (number(low, 0), number(high, if high.is_empty() { u8::MAX } else { 0 }));
    let middle = from + to.checked_sub(from)? / 2;
    (middle > from).then(|| [&low[..same], &middle.to_be_bytes()].concat().into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_middle_is_between() {
        let bytes = |text: &'static str| Bytes::from_static(text.as_bytes());
        for (low, high) in [
            ("", ""),
            ("b\0key-1", "b\0key-9"),
            ("b\0key-1", ""),
            ("", "b\0a"),
            ("b\0a", "b\0a1"),
            ("b\0a", "c"),
        ] {
            let middle = middle(&bytes(low), &bytes(high)).unwrap();
            assert!(
                middle > low.as_bytes() && (high.is_empty() || middle < high.as_bytes()),
                "{low:?} {middle:?} {high:?}"
            );
        }
        assert_eq!(middle(&bytes("a"), &bytes("a\0")), None);
    }
}
