//! Tells a node's current data folder from a clone or an older copy of it.
//!
//! A copy lacks the promises that the node has made since, so it must not vote. Every start and clean stop appends a
//! random token to the folder's [`Incarnation`]. The registry and the peers remember the last one that they saw, and
//! accept only its descendants.

use alloc::vec::Vec;

/// Tokens that are kept. A node that restarts more often without being seen is judged by its number alone.
pub const TOKENS_MAX: usize = 16;

/// The recent history of one data folder.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Incarnation {
    /// 0, or the Unix milliseconds when the history was last reset: by an operator, or because it was unreadable.
    pub epoch: u64,
    /// How many tokens were appended in this epoch.
    pub number: u64,
    /// The last tokens, newest first; at most [`TOKENS_MAX`].
    pub tokens: Vec<u64>,
}

impl Incarnation {
    /// A history that everybody accepts in place of the one that they know.
    #[must_use]
    pub fn reset(&self, unix_ms: u64) -> Self {
        Self { epoch: unix_ms.max(self.epoch.saturating_add(1)), ..Self::default() }
    }

    /// Its successor.
    #[must_use]
    pub fn next(&self, random: u64) -> Self {
        let tokens = [random].into_iter().chain(self.tokens.iter().copied()).take(TOKENS_MAX).collect();
        Self { epoch: self.epoch, number: self.number.saturating_add(1), tokens }
    }

    /// Whether this is `known`, or a later state of the same folder.
    pub fn descends_from(&self, known: &Self) -> bool {
        if self.epoch != known.epoch {
            return self.epoch > known.epoch;
        }
        let Some(steps) = self.number.checked_sub(known.number) else { return false };
        let token = usize::try_from(steps).ok().and_then(|steps| self.tokens.get(steps));
        token.is_none_or(|token| known.tokens.first() == Some(token))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_later_states_of_one_folder_descend() {
        let backup = Incarnation::default().next(1);
        let current = backup.next(2);
        let restarted = |from: &Incarnation, times| (0..times).fold(from.clone(), |it, at| it.next(100 + at));
        for (what, folder, accepted) in [
            ("the same process", current.clone(), true),
            ("a restart", restarted(&current, 1), true),
            ("many unseen restarts", restarted(&current, 100), true),
            ("a backup", backup.clone(), false),
            ("a clone", restarted(&backup, 1), false),
            ("a clone that restarts", restarted(&backup, TOKENS_MAX as u64), false),
            ("a backup of the first release", restarted(&Incarnation::default(), 2), false),
            ("a reset", backup.reset(7).next(3), true),
        ] {
            assert_eq!(folder.descends_from(&current), accepted, "{what}");
        }
        assert!(!backup.reset(7).next(3).descends_from(&backup.reset(8).next(4)));
        assert!(!current.descends_from(&backup.reset(7).next(3)));
    }
}
