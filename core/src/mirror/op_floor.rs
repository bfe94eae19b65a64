//! The op id up to which a cluster refuses the writes of mirrors, so that a late request cannot undo a later comparison.
//!
//! A mirror that still runs is told that its op id is stale, and repeats the write with a fresh one.

use alloc::collections::BTreeMap;
use alloc::string::{String, ToString as _};

use crate::ids::OpId;

const FLOOR: &str = "floor";
const LEAD: &str = "lead";
/// A clock that is farther ahead must not push the op ids of every later mirror there.
const LEAD_MS_MAX: u64 = 3_600_000;

/// Stored as the metadata of one row.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct OpFloor {
    unix_ms: u64,
    /// How far the op ids of the mirror that raised it are ahead of the target's clock.
    lead_ms: u64,
}

impl OpFloor {
    /// Its row in [`SystemTable::MIRRORS`](crate::system_table::SystemTable::MIRRORS).
    pub const ROW: &str = "op-floor";
    /// How long a node may use the floor that it has read. A mirror waits that long after it has raised it.
    pub const CACHED_MS: u64 = 200;

    /// A field that is missing counts as 0.
    pub fn from_metadata(metadata: &BTreeMap<String, String>) -> Self {
        let field = |name| metadata.get(name).and_then(|text| text.parse().ok()).unwrap_or(0);
        Self { unix_ms: field(FLOOR), lead_ms: field(LEAD) }
    }

    /// The inverse of [`Self::from_metadata`].
    pub fn to_metadata(self) -> BTreeMap<String, String> {
        BTreeMap::from(
            [(FLOOR, self.unix_ms), (LEAD, self.lead_ms)].map(|(name, ms)| (name.into(), ms.to_string())),
        )
    }

    /// Covers the op ids so far of the mirror that has raised this one, and of the caller, whose latest is `own`.
    #[must_use]
    pub fn raised(self, own: OpId, target_unix_ms: u64) -> Self {
        let covered = own.unix_ms().max(target_unix_ms.saturating_add(self.lead_ms)).max(self.unix_ms);
        let unix_ms = covered.min(target_unix_ms.saturating_add(LEAD_MS_MAX));
        // The caller's op ids jump above the floor only after its wait, so a lead that it has inherited shrinks.
        let inherited_ms = (unix_ms - target_unix_ms).saturating_sub(Self::CACHED_MS);
        let lead_ms = own.unix_ms().saturating_sub(target_unix_ms).max(inherited_ms);
        Self { unix_ms, lead_ms: lead_ms.min(LEAD_MS_MAX) }
    }

    /// The floor to refuse `op` with, if it is not above it.
    pub fn refusal(self, op: OpId) -> Option<OpId> {
        (op.unix_ms() <= self.unix_ms).then(|| OpId::from_parts(self.unix_ms, [u8::MAX; 10]))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: u64 = 1_800_000_000_000;

    fn op(unix_ms: u64) -> OpId {
        OpId::from_parts(unix_ms, [7; 10])
    }

    #[test]
    fn it_covers_a_predecessor_whatever_the_clocks_of_both_mirrors() {
        let skews_ms = [-600_000, 0, 600_000];
        for (first, second) in skews_ms.into_iter().flat_map(|first| skews_ms.map(|second| (first, second))) {
            let floor = OpFloor::default().raised(op(NOW.saturating_add_signed(first)), NOW);
            let late = op(NOW.saturating_add_signed(first).max(NOW) + 5_000);
            assert_eq!(floor.refusal(late), None);

            let stored = OpFloor::from_metadata(&floor.to_metadata());
            let next = stored.raised(op((NOW + 5_000).saturating_add_signed(second)), NOW + 5_000);
            assert!(next.refusal(late).is_some_and(|told| told >= late), "{first} {second}");
        }
    }

    #[test]
    fn a_wrong_clock_is_limited_and_forgotten() {
        let mut floor = OpFloor::default().raised(op(2 * NOW), NOW);
        assert_eq!(floor.refusal(op(NOW + LEAD_MS_MAX + 1)), None);
        let mut now = NOW;
        for _ in 0..=LEAD_MS_MAX / OpFloor::CACHED_MS {
            now += 1_000;
            floor = floor.raised(op(now), now);
        }
        assert_eq!(floor, OpFloor { unix_ms: now, lead_ms: 0 });
    }
}
