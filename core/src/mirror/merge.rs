//! The three-way merge of settings, for a standby's pass, a promotion, a failback and a restore.
//!
//! It sees each entry only as a digest, so it treats all kinds alike. `here` is the cluster that changes, and `there` is its
//! source or a backup.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;

/// One entry on one side.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Side {
    /// It is absent, and no removal is on record.
    Unknown,
    /// It was removed, and its name may be used again.
    Removed,
    /// It was removed, and its name is never used again.
    Revoked,
    /// It exists.
    Present {
        /// Covers everything but `is_disabled`.
        digest: u64,
        /// It is a disabled user or service account.
        is_disabled: bool,
    },
}

/// One entry as it last crossed, in either direction.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Agreed {
    /// Counts its changes, so that the later of both sites' records can be told.
    pub revision: u64,
    /// Empty: it was absent. A second digest is the form in which its receiver had to store it.
    pub digests: Vec<u64>,
    /// As in [`Side::Present`].
    pub is_disabled: bool,
}

/// What two clusters have agreed on. Each keeps one, which it updates when it receives.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Base {
    /// Rises when a side has gone back in time, which makes earlier agreements void.
    pub epoch: u64,
    /// The sender's mark at the last change of this base.
    pub mark: u64,
    /// The version of the sender's settings, while it has no mark.
    #[cfg_attr(feature = "serde", serde(default, skip_serializing_if = "String::is_empty"))]
    pub version: String,
    /// By names such as `key ID`.
    pub entries: BTreeMap<String, Agreed>,
    /// The names whose agreements are void, and have not crossed since. Such an entry is not new, even if one side lacks it.
    #[cfg_attr(feature = "serde", serde(default, skip_serializing_if = "BTreeSet::is_empty"))]
    pub voided: BTreeSet<String>,
}

/// Whose entry counts.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Winner {
    /// The sides agree.
    Both,
    /// The entry stays.
    Here,
    /// The entry is added, replaced or removed.
    There,
    /// The operator must pick a side.
    Conflict,
}

/// The result for one entry.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Merged {
    /// Whose entry counts.
    pub winner: Winner,
    /// The entry ends up disabled, whoever wins.
    pub disables: bool,
}

/// Merges one entry. Without a `base`, an entry that one side has never known is new, and any other difference is a conflict.
pub fn merge(base: Option<&Agreed>, here: Side, there: Side) -> Merged {
    let winner = match (base, here, there) {
        _ if here == there || here.digest().or(there.digest()).is_none() => Winner::Both,
        (_, Side::Revoked, _) | (None, _, Side::Unknown) => Winner::Here,
        (_, _, Side::Revoked) | (None, Side::Unknown, _) => Winner::There,
        (None, ..) => Winner::Conflict,
        (Some(base), ..) => match (base.is_unchanged(here), base.is_unchanged(there)) {
            (true, true) => Winner::Both,
            (true, false) => Winner::There,
            (false, true) => Winner::Here,
            (false, false) => return merge_changed(base, here, there),
        },
    };
    Merged { winner, disables: false }
}

/// Both sides have changed the entry. A removal wins, and a disabled user stays disabled. That settles nothing else about the user:
/// enabling it must not revive a replaced secret.
fn merge_changed(base: &Agreed, here: Side, there: Side) -> Merged {
    let winner = match (here.digest(), there.digest()) {
        (None, _) => Winner::Here,
        (_, None) => Winner::There,
        (Some(own), _) if base.digests.contains(&own) => Winner::There,
        (_, Some(other)) if base.digests.contains(&other) => Winner::Here,
        (own, other) if own == other && here.is_disabled() => Winner::Here,
        (own, other) if own == other => Winner::There,
        _ => Winner::Conflict,
    };
    Merged { winner, disables: here.is_disabled() || there.is_disabled() }
}

/// A version of the settings is `CONFIG-ROUND-SEQUENCE-WRITER`. Sequence numbers are comparable only for one writer.
pub fn is_earlier(version: &str, other: &str) -> bool {
    let is_same_writer = version.rsplit('-').next() == other.rsplit('-').next();
    let numbers = |text: &str| {
        let fields = text.split('-').take(if is_same_writer { 3 } else { 2 });
        Vec::from_iter(fields.map_while(|field| u64::from_str_radix(field, 16).ok()))
    };
    numbers(version) < numbers(other)
}

impl Side {
    /// `None`: it is absent.
    pub fn digest(self) -> Option<u64> {
        if let Self::Present { digest, .. } = self { Some(digest) } else { None }
    }

    fn is_disabled(self) -> bool {
        matches!(self, Self::Present { is_disabled: true, .. })
    }
}

impl Agreed {
    fn is_unchanged(&self, side: Side) -> bool {
        side.digest().map_or(self.digests.is_empty(), |digest| {
            self.digests.contains(&digest) && self.is_disabled == side.is_disabled()
        })
    }
}

impl Base {
    /// Takes what is later in the other cluster's base. So a failback continues from the last pass before the failover.
    pub fn learn(&mut self, other: Self) {
        if other.epoch < self.epoch {
            return;
        }
        if other.epoch > self.epoch {
            self.begin_epoch(other.epoch);
        }
        self.voided.extend(other.voided);
        for (name, agreed) in other.entries {
            if self.entries.get(&name).is_none_or(|own| own.revision < agreed.revision) {
                self.entries.insert(name, agreed);
            }
        }
        self.voided.retain(|name| !self.entries.contains_key(name));
    }

    /// A side has gone back in time. Its old entries would look like new changes, so they must become conflicts.
    pub fn forget(&mut self) {
        self.begin_epoch(self.epoch.saturating_add(1));
    }

    fn begin_epoch(&mut self, epoch: u64) {
        let Self { entries, mut voided, .. } = core::mem::take(self);
        voided.extend(entries.into_keys());
        *self = Self { epoch, voided, ..Self::default() };
    }

    /// The sender's entry has crossed, whoever has won. `stored_as` is its digest here, if it had to be adapted.
    pub fn on_crossed(&mut self, name: String, there: Side, stored_as: Option<u64>) {
        self.voided.remove(&name);
        let agreed = self.entries.entry(name).or_default();
        if !agreed.is_unchanged(there) || stored_as.is_some() {
            *agreed = Agreed {
                revision: agreed.revision.saturating_add(1),
                digests: there.digest().into_iter().chain(stored_as).collect(),
                is_disabled: there.is_disabled(),
            };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Side::{Removed, Revoked, Unknown};
    use super::Winner::{Both, Conflict, Here, There};
    use super::*;

    fn on(digest: u64) -> Side {
        Side::Present { digest, is_disabled: false }
    }

    fn off(digest: u64) -> Side {
        Side::Present { digest, is_disabled: true }
    }

    fn base_of(sides: impl IntoIterator<Item = Side>) -> Base {
        let mut base = Base::default();
        sides.into_iter().for_each(|side| base.on_crossed("x".into(), side, None));
        base
    }

    #[test]
    fn a_change_wins_and_a_withdrawal_beats_a_change_in_both_directions() {
        for (base, here, there, winner, disables) in [
            (Some(on(1)), on(2), on(2), Both, false),
            (Some(on(1)), on(2), on(1), Here, false),
            (Some(on(1)), Unknown, on(1), Here, false),
            (Some(off(1)), on(1), off(1), Here, false),
            (Some(Removed), on(1), Removed, Here, false),
            (Some(on(1)), Removed, on(2), Here, false),
            (Some(on(1)), on(2), off(1), Here, true),
            (Some(on(1)), off(2), on(2), Here, true),
            (Some(on(1)), off(2), on(3), Conflict, true),
            (Some(on(1)), on(2), on(3), Conflict, false),
            (None, on(1), Unknown, Here, false),
            (None, Revoked, on(1), Here, false),
            (None, Removed, on(1), Conflict, false),
            (None, off(1), on(1), Conflict, false),
        ] {
            let base = base_of(base).entries.remove("x");
            assert_eq!(merge(base.as_ref(), here, there), Merged { winner, disables }, "{here:?} {there:?}");
            let winner = if winner == Here { There } else { winner };
            assert_eq!(merge(base.as_ref(), there, here), Merged { winner, disables }, "{there:?} {here:?}");
        }
    }

    #[test]
    fn the_later_agreement_counts_unless_it_was_forgotten() {
        let later = base_of([on(1), on(2)]);
        let mut own = base_of([on(1)]);
        own.learn(later.clone());
        own.learn(base_of([on(1)]));
        assert_eq!(own, later);
        own.forget();
        own.learn(later);
        assert!(own.entries.is_empty() && own.voided.contains("x"));
        own.on_crossed("x".into(), on(3), None);
        assert!(own.voided.is_empty());
    }
}
