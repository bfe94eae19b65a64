//! Compares the segment files with the index, and deletes those that it does not reference.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_core::compaction::Segment;
use holdfast_core::sometimes;

use super::Stall;
use super::lengths::Lengths;
use crate::disk::is_out_of_files;
use crate::store::index::base_files::{BASE_FILE, BaseFiles};
use crate::store::shared::Shared;
use crate::store::wal::segments::Kind;

/// The folder as of one durable checkpoint.
pub(super) struct Survey {
    /// Those with live bytes.
    pub(super) segments: Vec<Segment>,
    /// The others. A checkpointed segment never gains a reference.
    pub(super) unreferenced: Vec<Segment>,
    pub(super) free_bytes: u64,
    pub(super) index_bytes: u64,
    pub(super) head_bytes: u64,
    /// `None`: the index has no legacy tables.
    pub(super) legacy_bodies: Option<u64>,
}

#[derive(Default)]
pub(super) struct Sweeper {
    lengths: Lengths,
    /// The index's live bytes by segment, kept up to date with its changes. A stale figure is too high.
    live_bytes: BTreeMap<u64, u64>,
    /// The segments whose live bytes are to be read again.
    stale: BTreeSet<u64>,
    /// Segments below this are in `lengths`. `None`: the folder has not been listed yet.
    measured_below: Option<u64>,
    /// While a corrupt index is set aside, segments below this may hold the only bodies of its records.
    spared_below: u64,
}

impl Sweeper {
    pub(super) fn survey(&mut self, shared: &Shared) -> Result<Survey, Stall> {
        let disk = &*shared.disk;
        // Before the snapshot, which then has these changes.
        self.stale.append(&mut shared.changed_segments.lock());
        let base = shared.base();
        let (wal_first, usage, legacy_bodies) = shared.read_base(&base, |base| {
            let wal_first = base.wal_first()?;
            let usage = match self.measured_below {
                Some(measured) => {
                    base.usage_of(&self.stale.iter().copied().chain(measured..wal_first).collect())?
                }
                None => base.usage()?,
            };
            Ok((wal_first, usage, base.legacy_bodies()?))
        })?;
        drop(base);
        for number in std::mem::take(&mut self.stale) {
            self.live_bytes.remove(&number);
        }
        self.live_bytes.extend(&usage.live_bytes);
        let new: BTreeSet<u64> = match self.measured_below {
            Some(measured) => (measured..wal_first).collect(),
            None => {
                self.spared_below = wal_first;
                let files = BTreeSet::from_iter([Kind::Log.list(disk)?, Kind::Bodies.list(disk)?].concat());
                self.lengths = Lengths::read(disk);
                self.lengths.bytes.retain(|number, _| *number < wal_first && files.contains(number));
                let known = files.into_iter().chain(usage.live_bytes.keys().copied());
                known.filter(|number| !self.lengths.bytes.contains_key(number)).collect()
            }
        };
        for &number in new.range(..wal_first) {
            match shared.bodies.segments.shared(number).and_then(|file| file.len()) {
                Ok(bytes) => drop(self.lengths.bytes.insert(number, bytes)),
                Err(error) if is_out_of_files(&error) => return Err(error.into()),
                Err(_) if self.live_bytes.contains_key(&number) => shared.bodies.damage.suspect(number),
                Err(_) => {}
            }
        }
        if shared.look_for_room() {
            self.lengths.store_if_due(disk);
        }
        self.measured_below = Some(wal_first);
        if self.spared_below > 0 && !BaseFiles::SET_ASIDE.is_there(disk)? {
            self.spared_below = 0;
        }

        let all = self.lengths.bytes.iter().map(|(&number, &bytes)| Segment {
            number,
            bytes,
            live_bytes: self.live_bytes.get(&number).copied().unwrap_or(0),
        });
        {
            let mut space = shared.space.lock();
            space.segment_bytes = self.lengths.bytes.values().sum();
            space.garbage_bytes = all.clone().map(|segment| segment.garbage_bytes()).sum();
            space.unmigrated_bodies = legacy_bodies.unwrap_or(0);
        }
        let (unreferenced, segments) = all
            .filter(|segment| segment.number >= self.spared_below)
            .partition(|segment| segment.live_bytes == 0);
        let (free_bytes, index_bytes) = (disk.free()?, disk.open(BASE_FILE, false)?.len()?);
        Ok(Survey {
            segments,
            unreferenced,
            free_bytes,
            index_bytes,
            head_bytes: usage.head_bytes,
            legacy_bodies,
        })
    }

    /// Returns the free space before and after. No reader may hold a snapshot older than the survey.
    pub(super) fn delete(&mut self, shared: &Shared, segments: &[Segment]) -> Result<(u64, u64), Stall> {
        let free_before = shared.disk.free()?;
        for segment in segments {
            sometimes!("an unreferenced segment is deleted");
            shared.bodies.segments.remove(segment.number)?;
            self.lengths.bytes.remove(&segment.number);
            let mut space = shared.space.lock();
            space.segment_bytes -= segment.bytes;
            space.garbage_bytes -= segment.garbage_bytes();
            space.reclaimed_bytes += segment.bytes;
        }
        shared.look_for_room();
        Ok((free_before, shared.disk.free()?))
    }
}
