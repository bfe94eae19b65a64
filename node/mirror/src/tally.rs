//! What one comparison of a bucket has found, and what follows from that.

use holdfast_core::mirror::Losses;

use crate::key::Mode;

#[derive(Default)]
pub(crate) struct Tally {
    pub(crate) differed: u64,
    pub(crate) kept: u64,
    pub(crate) failed: u64,
    /// Settings of an S3 source that could not be read.
    pub(crate) unread: u64,
    /// Some key has failed because a side did not answer.
    pub(crate) has_gaps: bool,
    pub(crate) rebuild: RebuildRecord,
    /// The losses that the comparison has not made.
    pub(crate) losses: Losses,
    /// Writes that are no deletes wait behind those losses.
    pub(crate) has_held_writes: bool,
    /// The guard has decided against those losses.
    pub(crate) is_held: bool,
    pub(crate) target_versions: u64,
}

/// The target's record of an unfinished rebuild, at the start of a comparison.
#[derive(Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum RebuildRecord {
    #[default]
    Absent,
    Present,
    Unreadable,
}

impl Tally {
    /// Whether the target lacks more than the deletes that a promotion can apply.
    pub(crate) fn holds_more_than_deletes(&self) -> bool {
        self.losses.grave > 0 || self.has_held_writes
    }

    pub(crate) fn has_found_nothing(&self) -> bool {
        self.differed + self.failed + self.unread + self.losses.all == 0
    }

    /// Whether a rebuild may have changed its key after the listing, so that the comparison proves nothing.
    pub(crate) fn is_beside_rebuild(&self) -> bool {
        self.rebuild != RebuildRecord::Absent
    }

    pub(crate) fn is_done(&self) -> bool {
        self.has_found_nothing() && !self.is_beside_rebuild()
    }

    pub(crate) fn next_mode(&self) -> Mode {
        if self.losses.all > 0 && !self.is_held { Mode::Lose } else { Mode::Copy }
    }
}
