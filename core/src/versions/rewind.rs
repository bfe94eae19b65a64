//! What it takes to put one key back as it was at a time.

use super::{Entry, Versions};
use crate::attribute::Attribute;
use crate::head::Head;

/// The step for one key. Taking it leaves a key for which the answer is [`Self::Unchanged`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Rewind<'a> {
    /// It is as it was.
    Unchanged,
    /// Write this version again.
    Restore(&'a Entry),
    /// It had no object then.
    Delete,
    /// Its version of that time may have been removed, so nobody can tell.
    Gone,
}

impl<'a> Rewind<'a> {
    /// `then`: its newest version that is not later than the time.
    pub fn of(current: &Entry, then: Option<&'a Entry>, versions: &Versions) -> Self {
        match then {
            Some(then) if !then.is_current && versions.relations.open_ended.contains(then.number) => {
                Self::Gone
            }
            Some(then) if !then.is_marker() => {
                let is_same = then.object.hash == current.object.hash && contents(then) == contents(current);
                if is_same { Self::Unchanged } else { Self::Restore(then) }
            }
            None if !versions.has_first() => Self::Gone,
            _ if current.is_marker() => Self::Unchanged,
            _ => Self::Delete,
        }
    }
}

fn contents(entry: &Entry) -> Head {
    let mut head = Head::of(&entry.object);
    Attribute::remove_those_of_version(&mut head.headers);
    head
}
