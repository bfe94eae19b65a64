//! Recounts the partitions' digests under a new key while the store runs, for a rotation of the data key.
//!
//! The checkpointer counts some keys at a time, and applies each checkpoint to the counted keys too. It then stores the result in
//! one commit. Last, the writer adds the memtable and publishes the digests, between two batches.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::{Arc, Weak};

use bytes::Bytes;
use holdfast_core::ids::Partition;
use holdfast_core::register::DigestKey;
use tokio::sync::oneshot;

use super::checkpoint::Work;
use super::memtable::{Generation, Held};
use super::snapshot::Snapshot;
use super::tally::{Counted, Tally};
use crate::store::shared::Shared;
use crate::store::writer::Command;
use crate::store::{Store, StoreError};

/// A count in progress.
pub(in crate::store) struct Recount {
    pub(super) key: DigestKey,
    /// `tallies` covers the index up to and including this key. Empty: no key yet.
    reached: Bytes,
    pub(super) tallies: Box<[Tally]>,
}

/// A finished count, on its way to the writer.
pub(in crate::store) struct Recounted {
    pub(super) count: Recount,
    /// The state of the index that was counted.
    pub(super) base: Weak<Snapshot>,
}

impl Store {
    /// Switches the digests to `key`. Afterwards the folder opens with that key alone. After an error, call it again.
    pub async fn rekey(&self, key: DigestKey) -> Result<(), StoreError> {
        loop {
            let (sender, counted) = oneshot::channel();
            // A closed store drops the sender.
            drop(self.checkpointer.upgrade().map(|jobs| jobs.send(Work::Recount(key, sender))));
            let Some(counted) = counted.await.map_err(|_| StoreError::Closed)?? else { continue };
            let (sender, published) = oneshot::channel();
            drop(self.commands.send(Command::Rekey(counted, sender)).await);
            if published.await.map_err(|_| StoreError::Closed)?? {
                return Ok(());
            }
        }
    }

    /// The key that its digests are made with now.
    pub fn current_digest_key(&self) -> DigestKey {
        self.shared.published.read().digest_key
    }
}

impl Recount {
    pub(super) fn new(key: DigestKey, tallies: Box<[Tally]>) -> Self {
        Self { key, reached: Bytes::new(), tallies }
    }

    /// Counts the next records. Returns whether none was left.
    pub(super) fn advance(&mut self, shared: &Shared, records: usize) -> Result<bool, StoreError> {
        let entries = shared.read_base(&shared.base(), |base| base.entries_after(&self.reached, records))?;
        let is_complete = entries.is_empty();
        for (key, entry) in entries {
            self.replace(&key, &None, &Some(entry));
            self.reached = key;
        }
        Ok(is_complete)
    }

    /// Applies a generation that is about to be written over `base`.
    pub(super) fn before_checkpoint(
        mut self,
        base: &Snapshot,
        frozen: &Generation,
    ) -> Result<Self, StoreError> {
        let reached = self.reached.clone();
        for (key, held) in frozen.records.range::<[u8], _>((Bound::Unbounded, Bound::Included(&reached[..])))
        {
            self.replace(key, &base.find(key)?, held);
        }
        Ok(self)
    }

    fn replace(&mut self, key: &[u8], old: &Held, new: &Held) {
        let counted = |held: &Held| Counted::of(key, &held.as_ref()?.head);
        self.tallies[Partition::of_name(key).index()].replace(&self.key, key, counted(old), counted(new));
    }
}

impl Recounted {
    /// Only the writer may call this. Returns `false` if a checkpoint has ended since the count.
    pub(in crate::store) fn publish(mut self, shared: &Shared) -> Result<bool, StoreError> {
        let published = shared.published.read();
        if published.digest_key == self.count.key {
            return Ok(true);
        }
        let Some(base) = self.base.upgrade().filter(|base| Arc::ptr_eq(base, &published.base)) else {
            return Ok(false);
        };
        let mut newer = BTreeMap::new();
        for generation in published.memtable.frozen.as_deref().into_iter().chain([&published.memtable.active])
        {
            newer.extend(generation.records.clone());
        }
        drop(published);
        for (key, held) in &newer {
            self.count.replace(key, &base.find(key)?, held);
        }
        let mut published = shared.published.write();
        published.tallies = self.count.tallies;
        published.digest_key = self.count.key;
        Ok(true)
    }
}
