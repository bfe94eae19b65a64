//! A version's body moves between its key's register and side registers, and a lagging replica may get those writes in any order.
//! It must not drop the body in between, because the copies on the other replicas may be corrupt.
//!
//! Versions are followed by their ids. The number of `null` changes when its key has had no other version for a while.

use alloc::vec::Vec;

use super::{VersionId, Versions};
use crate::ids::ObjectName;
use crate::record::Record;

/// A write after which this replica's body in `from` is gone, or belongs to no version. It must set that body aside first,
/// unless `to` has it already.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Displacement {
    /// The register that has the body.
    pub from: ObjectName,
    /// The register that needs it. `None`: the key's record is outdated, so the version may have been removed, or have moved anywhere.
    pub to: Option<ObjectName>,
}

/// Whether storing `record` in `register` can displace anything.
pub fn may_displace(register: &ObjectName, record: &Record) -> bool {
    register.bucket.is_shadow() || record.versions.as_ref().is_some_and(|versions| !versions.kept.is_empty())
}

/// The register that has version `id` of `key`, according to that key's `record`.
pub fn register_of(key: &ObjectName, record: &Record, id: VersionId) -> Option<ObjectName> {
    let versions = Versions::of(record)?;
    let number = versions.number_of(id)?;
    Some(if number == versions.current { key.clone() } else { key.side(number) })
}

/// What a replica displaces when it stores `new` in `register`. `own` is its record of the key.
pub fn displacements(register: &ObjectName, own: &Record, new: &Record) -> Vec<Displacement> {
    let Some(versions) = Versions::of(own) else { return Vec::new() };
    if let Some((_, number)) = register.origin() {
        let id = versions.id_of(number);
        let is_other_version = new.object().is_none_or(|copy| VersionId::of(copy) != id);
        let is_displaced = versions.kept.contains(number) && is_other_version;
        return Vec::from_iter(is_displaced.then(|| Displacement { from: register.clone(), to: None }));
    }
    let mut ids = Vec::from([versions.id_of(versions.current), VersionId::Null]);
    ids.dedup();
    let displacement = |id| {
        let from = register_of(register, own, id)?;
        // The new record brings the body of its current version.
        let to = register_of(register, new, id).filter(|to| to != register && *to != from)?;
        Some(Displacement { from, to: Some(to) })
    };
    ids.into_iter().filter_map(displacement).collect()
}

#[cfg(test)]
mod tests {
    use alloc::boxed::Box;

    use super::*;
    use crate::head::Head;
    use crate::history::History;
    use crate::record::{Object, State};
    use crate::term::{Ballot, Version};

    const DELETED: State = State::Tombstone { deleted_unix_ms: 1 };

    fn key() -> ObjectName {
        ObjectName::new("b", "k").unwrap()
    }

    fn object(id: VersionId) -> State {
        let mut object = Object::new(Head::default(), 1_000, [1; 32], 1);
        id.set(&mut object);
        State::Object(object)
    }

    fn plain(state: State) -> Record {
        Record::new(Version(Ballot::ZERO), state, History::default())
    }

    fn versioned(current: u64, kept: &[u64], null: Option<u64>) -> Record {
        let mut versions =
            Versions { epoch: 9, current, next: current + 1, null, ..Versions::empty(Ballot::ZERO) };
        kept.iter().for_each(|number| versions.kept.push(*number));
        Record { versions: Some(Box::new(versions)), ..plain(DELETED) }
    }

    fn moved(from: ObjectName, to: u64) -> Displacement {
        Displacement { from, to: Some(key().side(to)) }
    }

    #[test]
    fn the_current_version_is_displaced_if_the_new_record_keeps_it() {
        let own = versioned(4, &[], None);
        assert_eq!(displacements(&key(), &own, &versioned(7, &[4, 6], None)), [moved(key(), 4)]);
        assert_eq!(displacements(&key(), &own, &versioned(6, &[5], None)), [], "it was removed");
        assert_eq!(displacements(&key(), &own, &own), []);
        assert!(!may_displace(&key(), &plain(DELETED)));
    }

    #[test]
    fn the_null_version_is_followed_to_its_new_number() {
        let new = versioned(1, &[0], Some(0));
        assert_eq!(displacements(&key(), &plain(object(VersionId::Null)), &new), [moved(key(), 0)]);
        assert_eq!(displacements(&key(), &versioned(5, &[], Some(5)), &new), [moved(key(), 0)]);
        assert_eq!(displacements(&key(), &versioned(6, &[5], Some(5)), &new), [moved(key().side(5), 0)]);
    }

    #[test]
    fn a_copy_is_displaced_while_the_key_still_keeps_it() {
        let side = key().side(4);
        let own = versioned(5, &[4], None);
        for new in [plain(DELETED), plain(object(VersionId::Null))] {
            assert_eq!(displacements(&side, &own, &new), [Displacement { from: side.clone(), to: None }]);
        }
        let edited = plain(object(VersionId::Numbered { epoch: 9, number: 4 }));
        assert_eq!(displacements(&side, &own, &edited), []);
        for caught_up in [versioned(4, &[], None), versioned(5, &[], None)] {
            assert_eq!(displacements(&side, &caught_up, &plain(DELETED)), []);
        }
    }
}
