//! A version's body moves between its key's register and side registers, and a lagging replica may get those writes in any order.
//! It must not drop the body in between, because the copies on the other replicas may be corrupt.
//!
//! Versions are followed by their ids. The number of `null` changes when its key has had no other version for a while.

use alloc::vec::Vec;

use super::{VersionId, Versions, stamp_of};
use crate::ids::ObjectName;
use crate::record::{Object, Record};

/// A write after which this replica's body in `from` is gone, or belongs to no version. It must set that body aside first,
/// unless `to` has it already, intact.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Displacement {
    /// The register that has the body.
    pub from: ObjectName,
    /// The register that needs it. `None`: this replica cannot tell.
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

/// What a replica displaces when it replaces its `copy` in the register `side` with `new`. `key` is its record of the key, which may be
/// too old to know of that version. Only a record from after the copy shows where the version is, or that it is gone.
pub fn displaced_copy(
    side: &ObjectName,
    copy: &Object,
    key: Option<&Record>,
    new: &Record,
) -> Option<Displacement> {
    if new.object().is_some_and(|object| object.hash == copy.hash) {
        return None;
    }
    let revision_of = |key: &Record| Versions::of(key).map_or(key.version.0, |versions| versions.revision);
    let to = match key.filter(|key| stamp_of(copy) < Some(revision_of(key))) {
        Some(later) => Some(register_of(&side.origin()?.0, later, VersionId::of(copy))?),
        None => None,
    };
    Some(Displacement { from: side.clone(), to: to.filter(|to| to != side) })
}

/// What a replica displaces when it replaces its `own` record of the key `register` with `new`.
pub fn displacements(register: &ObjectName, own: &Record, new: &Record) -> Vec<Displacement> {
    let Some(versions) = Versions::of(own) else { return Vec::new() };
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
    use crate::record::State;
    use crate::term::{Ballot, Version};
    use crate::versions::Entry;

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
    fn a_copy_is_displaced_unless_a_later_record_of_its_key_lacks_its_version() {
        let at = |seq| Ballot { seq, ..Ballot::ZERO };
        let copy_of = |id: VersionId| {
            let mut object = Object::new(Head::default(), 1_000, [2; 32], 1);
            id.set(&mut object);
            Entry { number: 4, version: Version(at(7)), object, is_current: false }.into_copy(at(7))
        };
        let as_of = |seq, mut key: Record| {
            key.version = Version(at(seq));
            key.versions.iter_mut().for_each(|versions| versions.revision = at(seq));
            Some(key)
        };
        let target = |copy: &Object, record: Option<Record>| {
            displaced_copy(&key().side(4), copy, record.as_ref(), &plain(DELETED)).map(|it| it.to)
        };
        let copy = copy_of(VersionId::Numbered { epoch: 9, number: 4 });
        let keeping = as_of(8, versioned(5, &[4], None));
        for record in [None, as_of(3, plain(DELETED)), as_of(3, versioned(2, &[], None)), keeping.clone()] {
            assert_eq!(target(&copy, record), Some(None));
        }
        let edited = plain(State::Object(copy.clone()));
        assert_eq!(displaced_copy(&key().side(4), &copy, keeping.as_ref(), &edited), None);
        assert_eq!(target(&copy, as_of(9, versioned(4, &[], None))), Some(Some(key())));
        assert_eq!(target(&copy, as_of(9, versioned(5, &[], None))), None);
        assert_eq!(target(&copy, as_of(9, plain(DELETED))), None);

        let null = copy_of(VersionId::Null);
        assert_eq!(target(&null, as_of(9, versioned(1, &[0], Some(0)))), Some(Some(key().side(0))));
        assert_eq!(target(&null, as_of(9, versioned(1, &[0], None))), None);
    }
}
