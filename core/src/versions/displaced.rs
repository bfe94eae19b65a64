//! A version's body moves between its key's register and its side register, and a lagging replica may get the two writes in either
//! order. It must not drop the body in between, because the copies on the other replicas may be corrupt.

use super::Versions;
use crate::ids::ObjectName;
use crate::record::Record;

/// Whether storing `record` in `register` can take away a body that another register of its key needs.
pub fn may_displace(register: &ObjectName, record: &Record) -> bool {
    if register.bucket.is_shadow() {
        record.object().is_none()
    } else {
        record.versions.as_ref().is_some_and(|versions| !versions.kept.is_empty())
    }
}

/// The other register that holds the version of `record` before or after `register` does.
pub fn counterpart(register: &ObjectName, record: &Record) -> Option<ObjectName> {
    match register.origin() {
        Some((key, _)) => Some(key),
        None => Some(register.side(Versions::of(record)?.current)),
    }
}

/// Whether a replica must set the body of `old` aside before it replaces that record of `register` with `new`. `other` is its
/// record of the [`counterpart`].
pub fn is_displaced(register: &ObjectName, old: &Record, new: &Record, other: Option<&Record>) -> bool {
    let Some(object) = old.object() else { return false };
    let has_body = |record: &Record| record.object().is_some_and(|held| held.hash == object.hash);
    if has_body(new) || other.is_some_and(has_body) {
        return false;
    }
    let keeps = |key: &Record, number| key.versions.as_ref().is_some_and(|it| it.kept.contains(number));
    match register.origin() {
        // The key's record is outdated, so the version may have been removed, or have become current.
        Some((_, number)) => other.is_some_and(|key| keeps(key, number)),
        None => Versions::of(old).is_some_and(|versions| keeps(new, versions.current)),
    }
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

    fn object(hash: u8) -> State {
        State::Object(Object::new(Head::default(), 1_000, [hash; 32], 1))
    }

    fn plain(state: State) -> Record {
        Record::new(Version(Ballot::ZERO), state, History::default())
    }

    fn versioned(state: State, current: u64, kept: &[u64]) -> Record {
        let mut versions = Versions { current, next: current + 1, ..Versions::empty(Ballot::ZERO) };
        kept.iter().for_each(|number| versions.kept.push(*number));
        Record { versions: Some(Box::new(versions)), ..plain(state) }
    }

    #[test]
    fn a_replaced_version_is_set_aside_until_its_copy_is_here() {
        let key = ObjectName::new("b", "k").unwrap();
        let old = versioned(object(1), 4, &[]);
        assert_eq!(counterpart(&key, &old), Some(key.side(4)));
        for new in [versioned(object(2), 5, &[4]), versioned(DELETED, 7, &[4, 6])] {
            assert!(may_displace(&key, &new));
            assert!(is_displaced(&key, &old, &new, None));
            assert!(is_displaced(&key, &old, &new, Some(&plain(DELETED))));
            assert!(!is_displaced(&key, &old, &new, Some(&plain(object(1)))));
        }
        assert!(!is_displaced(&key, &old, &versioned(object(2), 6, &[5]), None), "it was removed");
        assert!(!may_displace(&key, &plain(object(2))));
    }

    #[test]
    fn an_object_from_before_versioning_is_number_zero() {
        let key = ObjectName::new("b", "k").unwrap();
        assert!(is_displaced(&key, &plain(object(1)), &versioned(object(2), 1, &[0]), None));
    }

    #[test]
    fn a_deleted_copy_is_set_aside_until_the_key_has_caught_up() {
        let key = ObjectName::new("b", "k").unwrap();
        let side = key.side(4);
        let copy = plain(object(1));
        assert_eq!(counterpart(&side, &copy), Some(key));
        assert!(may_displace(&side, &plain(DELETED)));
        let is_displaced_beside = |key: Record| is_displaced(&side, &copy, &plain(DELETED), Some(&key));
        assert!(is_displaced_beside(versioned(DELETED, 5, &[4])));
        assert!(!is_displaced_beside(versioned(object(1), 4, &[])), "it is current here");
        assert!(!is_displaced_beside(versioned(object(2), 5, &[])), "it was removed");
    }
}
