//! Whether a mirror may make the losses that a comparison of one bucket has found.

/// A step that takes something from the target for good.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Loss {
    /// Removes a version.
    Removal,
    /// Removes a version that is locked, or whose removal makes an older write current.
    GraveRemoval,
    /// Removes a file of a release that its website no longer names.
    Pruning,
    /// Overwrites an object with an older write, or weakens a lock.
    Reversal,
}

/// Counts of losses. `grave <= unproven <= all`, and `budgeted <= all`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Losses {
    /// The losses that wait for a verdict.
    pub all: u64,
    /// The removals that count towards the hourly limit.
    pub budgeted: u64,
    /// The losses without evidence.
    pub unproven: u64,
    /// The losses without evidence that ordinary deletes do not explain.
    pub grave: u64,
}

/// What a verdict depends on, besides the losses.
#[derive(Clone, Copy, Debug, Default)]
pub struct Circumstances {
    /// The versions that the target has, without markers.
    pub target_versions: u64,
    /// The removals that this hour still allows.
    pub budget_left: u64,
    /// The source's bucket has no key.
    pub is_source_empty: bool,
    /// The source's bucket has another creation date than before.
    pub is_source_recreated: bool,
    /// An earlier verdict has doubted the source. New objects must not dilute those losses until they pass.
    pub was_doubted: bool,
    /// The operator has passed `--overwrite`.
    pub overwrites: bool,
    /// The operator has passed `--allow-empty-source`.
    pub allows_empty_source: bool,
}

/// Why all losses of a bucket are held.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Hold {
    /// The source's bucket may be another one of the same name.
    Recreated,
    /// Some losses are [grave](Losses::grave).
    Grave,
    /// The source lacks most of the bucket or all of it, without evidence.
    Emptied,
    /// The removals exceed the hourly limit.
    Limit,
}

impl Losses {
    /// One loss. A proven reversal is an ordinary write, such as a restore.
    pub fn of(loss: Loss, is_proven: bool) -> Self {
        let [all, budgeted, unproven, grave] = match (loss, is_proven) {
            (Loss::Reversal, true) => [0, 0, 0, 0],
            (Loss::Pruning, true) => [1, 0, 0, 0],
            (Loss::Removal | Loss::GraveRemoval, true) => [1, 1, 0, 0],
            (Loss::Removal | Loss::Pruning, false) => [1, 1, 1, 0],
            (Loss::GraveRemoval, false) => [1, 1, 1, 1],
            (Loss::Reversal, false) => [1, 0, 1, 1],
        };
        Self { all, budgeted, unproven, grave }
    }

    /// Adds `other` to these counts.
    pub fn add(&mut self, other: Self) {
        self.all += other.all;
        self.budgeted += other.budgeted;
        self.unproven += other.unproven;
        self.grave += other.grave;
    }

    /// What remains of these allowed losses after `made`. `None`: that has more without evidence than were allowed.
    pub fn without(self, made: Self) -> Option<Self> {
        let unproven = self.unproven.checked_sub(made.unproven)?;
        let grave = self.grave.checked_sub(made.grave)?;
        Some(Self { unproven, grave: grave.min(unproven), ..self })
    }

    /// `None`: all of them may be made.
    pub fn hold(self, given: Circumstances) -> Option<Hold> {
        let is_doubtful = self.unproven > 0 && !given.overwrites;
        if is_doubtful && given.is_source_recreated {
            return Some(Hold::Recreated);
        }
        if is_doubtful && self.grave > 0 {
            return Some(Hold::Grave);
        }
        let lacks_most = is_doubtful && (given.was_doubted || 2 * self.unproven > given.target_versions);
        let lacks_all = self.unproven > 0 && given.is_source_empty;
        if (lacks_most || lacks_all) && !given.allows_empty_source {
            return Some(Hold::Emptied);
        }
        (self.budgeted > given.budget_left).then_some(Hold::Limit)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_doubt_holds_until_its_own_flag_is_given() {
        let usual = Circumstances { target_versions: 2, budget_left: 1, ..Circumstances::default() };
        let emptied = Circumstances { target_versions: 1, is_source_empty: true, ..usual };
        let spent = Circumstances { budget_left: 0, ..usual };
        let proven = |loss| Losses::of(loss, true);
        let unproven = |loss| Losses::of(loss, false);
        let removal = unproven(Loss::Removal);
        for (losses, given, expected) in [
            (proven(Loss::GraveRemoval), emptied, None),
            (proven(Loss::Removal), spent, Some(Hold::Limit)),
            (proven(Loss::Pruning), spent, None),
            (unproven(Loss::Pruning), spent, Some(Hold::Limit)),
            (removal, usual, None),
            (removal, Circumstances { target_versions: 1, ..usual }, Some(Hold::Emptied)),
            (removal, Circumstances { was_doubted: true, ..usual }, Some(Hold::Emptied)),
            (removal, Circumstances { overwrites: true, ..emptied }, Some(Hold::Emptied)),
            (removal, Circumstances { allows_empty_source: true, ..emptied }, None),
            (removal, Circumstances { is_source_recreated: true, ..usual }, Some(Hold::Recreated)),
            (
                unproven(Loss::GraveRemoval),
                Circumstances { allows_empty_source: true, ..usual },
                Some(Hold::Grave),
            ),
            (unproven(Loss::Reversal), usual, Some(Hold::Grave)),
            (unproven(Loss::Reversal), Circumstances { overwrites: true, ..spent }, None),
        ] {
            assert_eq!(losses.hold(given), expected, "{losses:?} {given:?}");
        }
    }
}
