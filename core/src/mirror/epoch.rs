//! The fencing token that keeps a mirror's late request from undoing a later comparison.
//!
//! A mirror draws an epoch from a counter at its target, and makes it a bucket's minimum before it compares that bucket. Each write
//! carries the highest epoch that its mirror knows. A mirror that still runs learns the minimum from the refusal, and repeats the write.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::{String, ToString as _};

use crate::headers::AS_MIRROR;
use crate::ids::OpId;

const FIELD: &str = "epoch";
const IN_HEADER: &str = ";epoch=";

/// The default is below every epoch that was drawn.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct Epoch(u64);

impl Epoch {
    /// The counter's row in [`SystemTable::MIRRORS`](crate::system_table::SystemTable::MIRRORS). A bucket's minimum is in `epoch/BUCKET`.
    pub const ROW: &str = "epoch";
    /// How long a node may use a minimum that it has read. A mirror waits that long after it has raised one.
    pub const CACHED_MS: u64 = 200;

    /// The time keeps the counter rising after the target has restarted from an old snapshot.
    #[must_use]
    pub fn next(self, target_unix_ms: u64) -> Self {
        Self(self.0.saturating_add(1).max(target_unix_ms))
    }

    /// The value of a row.
    pub fn from_metadata(metadata: &BTreeMap<String, String>) -> Self {
        Self(metadata.get(FIELD).and_then(|text| text.parse().ok()).unwrap_or(0))
    }

    /// The inverse of [`Self::from_metadata`].
    pub fn to_metadata(self) -> BTreeMap<String, String> {
        BTreeMap::from([(FIELD.into(), self.0.to_string())])
    }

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

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: u64 = 1_800_000_000_000;

    #[test]
    fn it_rises_although_the_clock_or_the_counter_goes_back() {
        let drawn = Epoch::default().next(NOW);
        assert!(drawn.next(NOW - 600_000) > drawn);
        assert!(Epoch::default().next(NOW + 1) > drawn);
    }

    #[test]
    fn it_survives_a_row_a_header_and_a_refusal() {
        let epoch = Epoch::default().next(NOW);
        assert_eq!(Epoch::from_metadata(&epoch.to_metadata()), epoch);
        assert_eq!(Epoch::from_header(&epoch.to_header()), Some(epoch));
        assert_eq!(Epoch::from_floor(epoch.to_floor()), Some(epoch));
    }

    #[test]
    fn other_headers_and_floors_have_none() {
        assert_eq!(Epoch::from_header(AS_MIRROR), None);
        assert_eq!(Epoch::from_floor(OpId::from_parts(1, [0; 10])), None);
    }
}
