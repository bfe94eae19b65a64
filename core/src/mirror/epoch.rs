//! The fencing token that keeps a mirror's late request from undoing a later comparison.
//!
//! Each bucket of a target has a minimum epoch, and each write carries one. A write with an epoch is based on what the source held after
//! that epoch became the minimum. So once a mirror has raised the minimum, no write takes the target back behind that moment.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::{String, ToString as _};

use crate::headers::AS_MIRROR;
use crate::ids::OpId;

const FIELD: &str = "epoch";
const SHARED_FIELD: &str = "shared";
const IN_HEADER: &str = ";epoch=";

/// The default is below every epoch that was ever a minimum.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct Epoch(u64);

impl Epoch {
    /// A bucket's [`Fence`] is the row `epoch/BUCKET` of [`SystemTable::MIRRORS`](crate::system_table::SystemTable::MIRRORS).
    pub const ROW: &str = "epoch";
    /// How long a node may use a minimum that it has read. A mirror waits that long after it has raised one.
    pub const CACHED_MS: u64 = 200;

    /// The header value that takes the place of [`AS_MIRROR`].
    pub fn to_header(self) -> String {
        format!("{AS_MIRROR}{IN_HEADER}{}", self.0)
    }

    /// The inverse of [`Self::to_header`].
    pub fn from_header(value: &str) -> Option<Self> {
        value.strip_prefix(AS_MIRROR)?.strip_prefix(IN_HEADER)?.parse().ok().map(Self)
    }

    /// A refusal tells the minimum as the floor of `stale-op-id`, so that the client repeats the write only if that is safe.
    pub fn to_floor(self) -> OpId {
        OpId(self.0.into())
    }

    /// `None` for the floor of a key's history, which begins with a time.
    pub fn from_floor(floor: OpId) -> Option<Self> {
        floor.0.try_into().ok().map(Self)
    }
}

/// What a target stores for a bucket.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Fence {
    /// A node refuses a write with a lower epoch.
    pub minimum: Epoch,
    /// Another mirror than the one that has raised the minimum writes with it.
    pub is_shared: bool,
}

impl Fence {
    /// Refuses every write so far. The time keeps the minimum rising after the target has restarted from an old snapshot.
    #[must_use]
    pub fn raised(self, now_unix_ms: u64) -> Self {
        Self { minimum: Epoch(self.minimum.0.saturating_add(1).max(now_unix_ms)), is_shared: false }
    }

    /// Tells the mirror that has raised the minimum that it is not alone.
    #[must_use]
    pub fn joined(self) -> Self {
        Self { is_shared: true, ..self }
    }

    /// The value of a row.
    pub fn from_metadata(metadata: &BTreeMap<String, String>) -> Self {
        Self {
            minimum: Epoch(metadata.get(FIELD).and_then(|text| text.parse().ok()).unwrap_or(0)),
            is_shared: metadata.get(SHARED_FIELD).is_some_and(|text| text == "true"),
        }
    }

    /// The inverse of [`Self::from_metadata`].
    pub fn to_metadata(self) -> BTreeMap<String, String> {
        BTreeMap::from([
            (FIELD.into(), self.minimum.0.to_string()),
            (SHARED_FIELD.into(), self.is_shared.to_string()),
        ])
    }
}

/// The epochs of a bucket that one mirror has held without a gap, in which no other mirror has raised the minimum.
#[derive(Clone, Copy, Debug, Default)]
pub struct Tenure {
    first: Epoch,
    latest: Epoch,
}

impl Tenure {
    /// The epoch for a write that is based on a read of the source that begins now.
    pub fn latest(self) -> Epoch {
        self.latest
    }

    /// The mirror has raised or joined the fence, and so replaced `old` with `new`.
    pub fn on_stored(&mut self, old: Fence, new: Fence) {
        if old.minimum != self.latest {
            self.first = new.minimum;
        }
        self.latest = new.minimum;
    }

    /// The epoch for a write whose read of the source began under `read_under`. A mirror knows its own writes, so only another
    /// mirror's fence stops them.
    pub fn stamp(self, read_under: Epoch) -> Epoch {
        if read_under >= self.first { self.latest } else { read_under }
    }

    /// Whether every other mirror must read the source again before it can write.
    pub fn is_alone(self, fence: Fence) -> bool {
        self.latest != Epoch::default() && fence == Fence { minimum: self.latest, is_shared: false }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: u64 = 1_800_000_000_000;

    fn raise(fence: &mut Fence, tenure: &mut Tenure) {
        let old = core::mem::replace(fence, fence.raised(NOW));
        tenure.on_stored(old, *fence);
    }

    fn join(fence: &mut Fence, tenure: &mut Tenure) {
        let old = core::mem::replace(fence, fence.joined());
        tenure.on_stored(old, *fence);
    }

    /// One of two mirrors of a key, whose value is the number of its changes.
    #[derive(Clone, Copy, Default)]
    struct Mirror {
        tenure: Tenure,
        /// A value of the source, with the epoch under which it was read.
        read: Option<(u8, Epoch)>,
    }

    #[derive(Clone, Copy, Default)]
    struct Sites {
        fence: Fence,
        mirrors: [Mirror; 2],
        source: u8,
    }

    /// Tries every sequence of steps. A mirror that is alone may take the source's value for synced, so no older write of the
    /// other may be accepted from then on. `synced` holds those values.
    fn explore(sites: Sites, mut synced: [u8; 2], steps: u32) {
        for (own, other) in [(0, 1), (1, 0)] {
            if sites.mirrors[own].tenure.is_alone(sites.fence) {
                synced[own] = sites.source;
            }
            let Mirror { tenure, read } = sites.mirrors[other];
            if let Some((value, read_under)) = read {
                assert!(value >= synced[own] || tenure.stamp(read_under) < sites.fence.minimum);
            }
        }
        let Some(steps) = steps.checked_sub(1) else { return };
        explore(Sites { source: sites.source + 1, ..sites }, synced, steps);
        for index in 0..2 {
            for step in [raise, join] {
                let mut next = sites;
                step(&mut next.fence, &mut next.mirrors[index].tenure);
                explore(next, synced, steps);
            }
            let mut next = sites;
            next.mirrors[index].read = Some((sites.source, sites.mirrors[index].tenure.latest()));
            explore(next, synced, steps);
        }
    }

    #[test]
    fn no_write_undoes_what_another_mirror_has_taken_for_synced() {
        explore(Sites::default(), [0; 2], 7);
    }

    #[test]
    fn a_mirror_does_not_fence_its_own_writes() {
        let mut fence = Fence::default();
        let mut tenure = Tenure::default();
        raise(&mut fence, &mut tenure);
        let read_under = tenure.latest();
        join(&mut fence, &mut Tenure::default());
        assert!(!tenure.is_alone(fence));
        raise(&mut fence, &mut tenure);
        assert!(tenure.is_alone(fence));
        assert_eq!(tenure.stamp(read_under), fence.minimum);
    }

    #[test]
    fn the_minimum_rises_although_the_clock_or_the_target_goes_back() {
        let fence = Fence::default().raised(NOW);
        assert!(fence.raised(NOW - 600_000).minimum > fence.minimum);
        assert!(Fence::default().raised(NOW + 1).minimum > fence.minimum);
    }

    #[test]
    fn it_survives_a_row_a_header_and_a_refusal() {
        let fence = Fence::default().raised(NOW);
        for fence in [fence, fence.joined()] {
            assert_eq!(Fence::from_metadata(&fence.to_metadata()), fence);
        }
        let epoch = fence.minimum;
        assert_eq!(Epoch::from_header(&epoch.to_header()), Some(epoch));
        assert_eq!(Epoch::from_floor(epoch.to_floor()), Some(epoch));
    }

    #[test]
    fn other_headers_and_floors_have_none() {
        assert_eq!(Epoch::from_header(AS_MIRROR), None);
        assert_eq!(Epoch::from_floor(OpId::from_parts(1, [0; 10])), None);
    }
}
