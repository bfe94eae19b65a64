//! Which unfinished upload gives way when a quota is full.
//!
//! If each were simply refused, uploads that run at the same time would all fail, and an abandoned one would block its owner
//! for a day.

/// An upload that is idle this long is aborted when a write needs its space.
const ABANDONED_MS: u64 = 600_000;
/// The same for an earlier upload of the write's own key.
const SUPERSEDED_MS: u64 = 10_000;
/// A client that goes on sends its next chunk within this time, also on a slow link.
const ACTIVE_MS: u64 = 60_000;

/// Another unfinished upload under the quota of a write.
#[derive(Clone, Copy, Debug)]
pub struct Rival {
    /// Since its latest chunk.
    pub idle_ms: u64,
    /// It is to become the object that the write is about.
    pub has_same_key: bool,
    /// The write is a chunk of an upload that has got further. Of two uploads, exactly one is behind.
    pub is_behind: bool,
}

/// What becomes of a rival's space.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Claim {
    /// The write may abort it.
    Abandoned,
    /// Its next chunk will be refused, and its client will then abort it. The write waits for that.
    Yielding,
    /// It stays.
    Firm,
}

impl Rival {
    /// Its claim against the write.
    pub fn claim(self) -> Claim {
        if self.idle_ms >= if self.has_same_key { SUPERSEDED_MS } else { ABANDONED_MS } {
            Claim::Abandoned
        } else if self.is_behind && self.idle_ms < ACTIVE_MS {
            Claim::Yielding
        } else {
            Claim::Firm
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Claim::{Abandoned, Firm, Yielding};
    use super::*;

    #[test]
    fn a_paused_upload_keeps_its_space_for_ten_minutes() {
        let claims = |has_same_key, is_behind| {
            [0, 30_000, 300_000, 600_000].map(|idle_ms| Rival { idle_ms, has_same_key, is_behind }.claim())
        };
        assert_eq!(claims(false, false), [Firm, Firm, Firm, Abandoned]);
        assert_eq!(claims(false, true), [Yielding, Yielding, Firm, Abandoned]);
        assert_eq!(claims(true, false), [Firm, Abandoned, Abandoned, Abandoned]);
    }
}
