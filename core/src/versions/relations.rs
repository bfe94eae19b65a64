//! What a key's record knows of its versions beyond their numbers, from feature level 4.

use alloc::vec::Vec;

use super::Numbers;
use crate::usage::OBJECT_BYTES_MIN;

/// Further bodies count once for each of their versions.
const SHARED_MAX: usize = 256;

/// How versions relate to their successors.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub struct Relations {
    /// Versions whose successor was removed, so that the time of their replacement is unknown.
    pub open_ended: Numbers,
    /// Ascending. Each has at least two versions.
    pub shared: Vec<SharedBody>,
}

/// Successive versions with one upload, as edits of a large object's metadata make them.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct SharedBody {
    /// The first one's number.
    pub first: u64,
    /// The number after the last one's.
    pub end: u64,
    /// The body's bytes.
    pub size: u64,
}

impl Relations {
    /// By how much the sizes of `all` versions exceed what they are charged.
    pub fn shared_bytes(&self, all: &Numbers) -> u64 {
        let saved = |body: &SharedBody| {
            body.count(all).saturating_sub(1).saturating_mul(body.size.saturating_sub(OBJECT_BYTES_MIN))
        };
        self.shared.iter().map(saved).fold(0, u64::saturating_add)
    }

    /// The version `new` has the upload of the one that it replaces.
    pub(super) fn on_shared(&mut self, replaced: u64, new: u64, size: u64) {
        let first = self.shared.pop_if(|body| body.end > replaced).map_or(replaced, |body| body.first);
        self.shared.push(SharedBody { first, end: new + 1, size });
        self.shared.truncate(SHARED_MAX);
    }

    /// Versions were removed, and these are still `kept`.
    pub(super) fn on_removed(&mut self, removed: &Numbers, kept: &Numbers) {
        let predecessors = removed.starts().filter_map(|start| kept.last_below(start));
        let numbers: alloc::collections::BTreeSet<_> = self.open_ended.iter().chain(predecessors).collect();
        self.open_ended = numbers.into_iter().collect();
    }

    /// Forgets the versions that are gone.
    pub(super) fn retain(&mut self, all: &Numbers) {
        self.open_ended = self.open_ended.iter().filter(|number| all.contains(*number)).collect();
        self.shared.retain(|body| body.count(all) > 1);
    }
}

impl SharedBody {
    fn count(&self, all: &Numbers) -> u64 {
        all.below(self.end).len().saturating_sub(all.below(self.first).len())
    }
}
