//! Counts how often an oracle's excuse applies, and how often a run would have failed without it.
//!
//! An excuse that often applies and is seldom needed is too wide: it would hide a bug. `docs/simulation-excuses.md` has the reasons.

use std::cell::RefCell;
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

thread_local! {
    static USES: RefCell<BTreeMap<Excuse, Use>> = const { RefCell::new(BTreeMap::new()) };
}

/// A reason for which an oracle accepts a result that is otherwise wrong.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub enum Excuse {
    /// The node that checked a read had just failed to refresh its settings.
    StaleSettings,
    /// A restore or rewind may have written a body again.
    RepeatedBody,
    /// A disk has corrupted data or failed a read.
    CorruptData,
    /// A node cannot start, because its disk has destroyed data.
    LostNode,
}

/// The counts of one excuse.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Use {
    /// The checks that it would have excused.
    pub applied: u64,
    /// Those of them that would have failed. `needed <= applied`.
    pub needed: u64,
}

/// The result of one check, before its excuse is considered.
#[derive(Clone, Copy)]
pub(crate) struct Check {
    pub(crate) holds: bool,
    pub(crate) is_excused: bool,
}

impl Excuse {
    /// Whether the check passes, by itself or with this excuse.
    pub(crate) fn passes(self, Check { holds, is_excused }: Check) -> bool {
        if is_excused {
            USES.with_borrow_mut(|uses| {
                uses.entry(self).or_default().add(Use { applied: 1, needed: (!holds).into() });
            });
        }
        holds || is_excused
    }
}

impl Use {
    pub(crate) fn add(&mut self, other: Self) {
        self.applied += other.applied;
        self.needed += other.needed;
    }
}

/// The counts of this thread's run so far.
pub(crate) fn uses() -> BTreeMap<Excuse, Use> {
    USES.with_borrow(Clone::clone)
}
