//! What a [`Change`] makes of a key's record. The register has checked its op id and condition.

use alloc::boxed::Box;
use alloc::sync::Arc;

use super::{
    Change, Changed, Clock, Edit, Entry, Keep, Lock, Needs, Numbers, PendingEdit, Prepared, RANGES_MAX,
    Refusal, Retention, Save, VersionId, Versioning, Versions, marker,
};
use crate::attribute::Attribute;
use crate::feature_level::FeatureLevel;
use crate::ids::OpId;
use crate::record::{Object, Record, State};
use crate::sometimes;
use crate::term::{Ballot, Version};

/// One decision.
pub(crate) struct Decider<'a> {
    pub(crate) record: Option<&'a Record>,
    pub(crate) op: OpId,
    pub(crate) ballot: Ballot,
    pub(crate) clock: Clock,
    pub(crate) level: FeatureLevel,
    pub(crate) prepared: Option<&'a Prepared>,
}

/// Why there is no next record.
pub(crate) enum Verdict {
    Needs(Box<Needs>),
    Refused(Refusal),
}

/// The next record, without its history.
pub(crate) struct Next {
    /// `None`: it stays, and so does the record's version.
    pub(crate) state: Option<State>,
    pub(crate) versions: Option<Box<Versions>>,
    pub(crate) changed: Changed,
}

impl From<Refusal> for Verdict {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(refusal)
    }
}

impl Decider<'_> {
    pub(crate) fn decide(&self, change: &Change) -> Result<Next, Verdict> {
        let versions = self.record.and_then(Versions::of).map(|versions| versions.into_owned());
        match (change, versions) {
            (Change::Write { object, keep }, versions) => self.write(versions, Object::clone(object), *keep),
            (Change::Delete(keep), versions) => self.write(versions, marker(0), *keep),
            (Change::Remove { id, bypasses_governance }, Some(versions)) => {
                self.remove(versions, *id, *bypasses_governance)
            }
            (Change::Edit(id, edit), Some(versions)) => self.edit(versions, *id, edit),
            (Change::Trim { seen, numbers }, Some(versions)) if versions.reshaped <= *seen => {
                self.trim(versions, numbers)
            }
            (Change::Revive { seen, number }, Some(versions)) if versions.revision == *seen => {
                self.promote(versions, *number)
            }
            (Change::Remove { .. } | Change::Edit(..), None) => Err(Refusal::NoSuchVersion.into()),
            (Change::Trim { .. } | Change::Revive { .. }, _) => Err(Refusal::Outdated.into()),
        }
    }

    fn write(&self, old: Option<Versions>, mut object: Object, keep: Keep) -> Result<Next, Verdict> {
        let mut versions = old.unwrap_or_else(|| Versions::empty(self.ballot));
        let id = self.id_for(&versions, &object, keep).ok_or(Refusal::Outdated)?;
        let dropped = versions.null.filter(|_| id == VersionId::Null);
        let current = self.record.and_then(Entry::current).filter(|current| dropped != Some(current.number));
        // A successor's time starts the expiry of what it replaces. So a backup's time counts only where the successor continues
        // the saved history, which it shows by bringing its id.
        let has_id = Attribute::VERSION_ID.of(&object.headers).is_some();
        let is_too_old = |kept: &Entry| !has_id || object.modified_unix_ms < kept.object.modified_unix_ms;
        if object.modified_unix_ms == 0 || current.as_ref().is_some_and(is_too_old) {
            object.modified_unix_ms = self.clock.stamp_unix_ms;
        }
        let mut lock = Lock::of(&object.headers);
        if let (None, Some(default), false) = (lock.retention, keep.retention, object.is_marker()) {
            let until_unix_ms = self.clock.stamp_unix_ms.saturating_add(default.duration_ms);
            lock.retention = Some(Retention::new(default.mode, until_unix_ms));
            lock.set(&mut object.headers);
        }
        if let Some(current) = current {
            let number = current.number;
            if self.level >= FeatureLevel::PINS
                && object.body().upload().is_some()
                && object.body() == current.object.body()
            {
                let new = if let VersionId::Numbered { number, .. } = id { number } else { versions.next };
                versions.relations.on_shared(number, new, object.size);
            }
            self.need(&versions, Some(Save::Current(Arc::new(current))), None, false)?;
            versions.kept.push(number);
            if versions.null == Some(number) && self.level >= FeatureLevel::MERGE {
                versions.null_stamp = Some(versions.revision);
            }
        }
        let mut changed = Changed::new(Version(self.ballot), id);
        if dropped.is_some() {
            sometimes!("a write replaces the null version");
            changed.unneeded = self.drop_kept(&mut versions, &dropped.into_iter().collect());
            self.note_removed(&mut versions, &dropped.into_iter().collect());
        }
        match id {
            VersionId::Null => (versions.current, versions.null) = (versions.next, Some(versions.next)),
            VersionId::Numbered { epoch, number } => (versions.epoch, versions.current) = (epoch, number),
        }
        (versions.next, versions.locked) = (versions.current + 1, versions.locked || lock.is_set());
        changed.modified_unix_ms = Some(object.modified_unix_ms);
        id.set(&mut object);
        let keeps_marker = keep.versioning != Versioning::Off;
        Ok(self.with_current(versions, object, keeps_marker, changed))
    }

    /// A null version replaces the previous one, so a key with locks gets no second. Versioning cannot be turned off, so on a key
    /// that has had a numbered version, settings that say so are stale. `None`: it brings an id from a backup, and the key has
    /// moved past that.
    fn id_for(&self, versions: &Versions, object: &Object, keep: Keep) -> Option<VersionId> {
        let Versions { epoch, next, null, locked, .. } = *versions;
        Some(match Attribute::VERSION_ID.of(&object.headers).map(|_| VersionId::of(object)) {
            Some(VersionId::Null) if null.is_none() => VersionId::Null,
            Some(id @ VersionId::Numbered { epoch: own, number })
                if number >= next && [0, own].contains(&epoch) =>
            {
                id
            }
            Some(_) => return None,
            None if keep.versioning == Versioning::Suspended && !locked => VersionId::Null,
            None if keep.versioning == Versioning::Off && epoch == 0 && !locked => VersionId::Null,
            _ if epoch != 0 => VersionId::Numbered { epoch, number: next },
            _ => VersionId::Numbered { epoch: self.new_epoch(), number: next },
        })
    }

    /// Keys of different partitions share ballots, and a client may reuse an op id.
    fn new_epoch(&self) -> u64 {
        let mut hasher = blake3::Hasher::new();
        hasher.update(&self.op.to_bytes()).update(Version(self.ballot).to_text().as_bytes());
        u64::from_be_bytes(*hasher.finalize().as_bytes().first_chunk().expect("a hash is longer")).max(1)
    }

    fn remove(
        &self,
        mut versions: Versions,
        id: VersionId,
        bypasses_governance: bool,
    ) -> Result<Next, Verdict> {
        let number = versions.number_of(id).ok_or(Refusal::NoSuchVersion)?;
        let entry = match number == versions.current {
            true => self.record.and_then(Entry::current),
            false if versions.locked => self.need(&versions, None, Some(number), false)?,
            false => None,
        };
        let lock = entry.map(|entry| entry.lock()).unwrap_or_default();
        if !lock.allows_removal(self.clock.past_unix_ms, bypasses_governance) {
            return Err(Refusal::Locked(lock).into());
        }
        let below = versions.kept.iter().next_back().filter(|_| number == versions.current);
        match below {
            Some(below) => {
                // Removing a marker is an undelete.
                if self.record.is_some_and(|record| record.object().is_some()) {
                    self.note_removed(&mut versions, &[number].into_iter().collect());
                }
                self.promote(versions, below)
            }
            None => self.trim(versions, &[number].into_iter().collect()),
        }
    }

    fn trim(&self, mut versions: Versions, numbers: &Numbers) -> Result<Next, Verdict> {
        let ranges = versions.kept.ranges();
        let unneeded = self.drop_kept(&mut versions, numbers);
        self.note_removed(&mut versions, &unneeded);
        if versions.kept.ranges() > ranges.max(RANGES_MAX) {
            return Err(Refusal::TooManyGaps.into());
        }
        let changed = Changed { removed: unneeded.len(), unneeded, ..self.unchanged() };
        if versions.kept.is_empty() && numbers.contains(versions.current) {
            sometimes!("the last version of a key is removed");
            let state = Some(State::Tombstone { deleted_unix_ms: self.clock.stamp_unix_ms });
            return Ok(Next {
                state,
                versions: None,
                changed: Changed { removed: changed.removed + 1, ..changed },
            });
        }
        Ok(self.with_same_current(versions, changed))
    }

    /// Makes a kept version current, and drops all above it.
    fn promote(&self, mut versions: Versions, number: u64) -> Result<Next, Verdict> {
        // The next write leaves a gap where they were.
        if versions.kept.ranges() > RANGES_MAX {
            return Err(Refusal::TooManyGaps.into());
        }
        let entry = self.need(&versions, None, Some(number), true)?;
        let entry = entry.ok_or(Refusal::Lost(versions.id_of(number)))?;
        sometimes!("a kept version becomes current");
        let (null, above) = (versions.null, versions.kept.without(&versions.kept.below(number)));
        let unneeded = self.drop_kept(&mut versions, &above);
        (versions.current, versions.null) = (number, null.filter(|null| *null <= number));
        let changed = Changed { removed: unneeded.len(), unneeded, ..self.unchanged() };
        Ok(self.with_current(versions, entry.object, true, changed))
    }

    fn edit(&self, mut versions: Versions, id: VersionId, edit: &Edit) -> Result<Next, Verdict> {
        let number = versions.number_of(id).ok_or(Refusal::NoSuchVersion)?;
        let entry = if number == versions.current {
            self.record.and_then(Entry::current)
        } else {
            let earlier = versions.edit.clone().filter(|earlier| earlier.number != number);
            sometimes!(earlier.is_some(), "an edit of a kept version must save an earlier one");
            self.need(&versions, earlier.map(Save::Edit), Some(number), false)?
        };
        let Entry { mut object, is_current, .. } = entry.ok_or(Refusal::Lost(id))?;
        if object.is_marker() {
            return Err(Refusal::Marker.into());
        }
        let old = Lock::of(&object.headers);
        edit.apply(&mut object.headers);
        let lock = Lock::of(&object.headers);
        if !old.allows_retention(lock.retention, self.clock.past_unix_ms, edit.bypasses_governance) {
            return Err(Refusal::Locked(old).into());
        }
        (versions.reshaped, versions.locked) = (self.ballot, versions.locked || lock.is_set());
        if is_current {
            return Ok(self.with_current(versions, object, true, self.unchanged()));
        }
        object.headers.retain(|name, _| Attribute::EDITABLE.iter().any(|editable| editable.name == name));
        versions.edit = Some(PendingEdit { number, stamp: self.ballot, attributes: object.headers });
        Ok(self.with_same_current(versions, self.unchanged()))
    }

    /// Errors unless these steps were taken at the current revision. Answers the version that was read.
    fn need(
        &self,
        versions: &Versions,
        save: Option<Save>,
        read: Option<u64>,
        promotes: bool,
    ) -> Result<Option<Entry>, Verdict> {
        let Some(prepared) = self.prepared.filter(|prepared| prepared.revision == versions.revision) else {
            sometimes!(self.prepared.is_some(), "a key changes while its side registers are prepared");
            return Err(Verdict::Needs(Box::new(Needs {
                revision: versions.revision,
                save,
                read,
                promotes,
            })));
        };
        let copy = prepared.copy.as_deref().cloned();
        Ok(read.zip(copy).and_then(|(number, copy)| Entry::of_copy(versions, number, copy)))
    }

    /// Answers those of `numbers` that were kept.
    fn drop_kept(&self, versions: &mut Versions, numbers: &Numbers) -> Numbers {
        let left = versions.kept.without(numbers);
        let dropped = versions.kept.without(&left);
        versions.null.take_if(|null| dropped.contains(*null));
        versions.edit.take_if(|edit| dropped.contains(edit.number));
        (versions.kept, versions.reshaped) = (left, self.ballot);
        dropped
    }

    fn note_removed(&self, versions: &mut Versions, removed: &Numbers) {
        if self.level >= FeatureLevel::PINS {
            versions.relations.on_removed(removed, &versions.kept);
        }
    }

    /// A lone null version becomes a plain record. Its revision is then its version, so this needs a new one.
    fn with_current(&self, versions: Versions, object: Object, keeps_marker: bool, changed: Changed) -> Next {
        let is_plain = versions.kept.is_empty()
            && versions.null == Some(versions.current)
            && !versions.relations.open_ended.contains(versions.current)
            && !versions.locked
            && !(keeps_marker && object.is_marker());
        let state = match object.is_marker() {
            true => State::Tombstone { deleted_unix_ms: object.modified_unix_ms },
            false => State::Object(object),
        };
        let versions = self.with_same_current(versions, self.unchanged()).versions.filter(|_| !is_plain);
        Next { state: Some(state), versions, changed }
    }

    fn with_same_current(&self, mut versions: Versions, changed: Changed) -> Next {
        let all = versions.all();
        versions.relations.retain(&all);
        if !versions.null.is_some_and(|null| versions.kept.contains(null)) {
            versions.null_stamp = None;
        }
        debug_assert!(versions.next > versions.current, "no number is given twice");
        debug_assert!(versions.null.is_none_or(|null| all.contains(null)), "the null version exists");
        debug_assert!(
            versions.edit.as_ref().is_none_or(|edit| versions.kept.contains(edit.number)),
            "an edit is of a kept version"
        );
        debug_assert!(versions.revision <= self.ballot, "a revision never falls");
        Next {
            state: None,
            versions: Some(Box::new(Versions { revision: self.ballot, ..versions })),
            changed,
        }
    }

    fn unchanged(&self) -> Changed {
        Changed::new(Version(self.ballot), VersionId::Null)
    }
}
