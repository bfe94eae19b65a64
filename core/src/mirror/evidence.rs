//! Whether a source cluster has really removed a version that its target still has, or has forgotten it.

use crate::term::Version;
use crate::versions::VersionId;

/// Covers the skew between nodes' clocks, and requests that take effect long after their caller has given up.
const MARGIN_MS: u64 = 900_000;

/// What a cluster remembers of one key, also after its deletion.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Trace {
    /// `None`: it has no record of the key, not even a tombstone.
    pub latest: Option<Revision>,
    /// The tombstones of earlier deletes may have expired.
    pub remembers_since_unix_ms: u64,
}

/// A key's latest change.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Revision {
    /// Rises with every change of the key or of its old versions.
    pub version: Version,
    /// The date of the current object, marker or tombstone.
    pub unix_ms: u64,
    /// The id that the next numbered version gets. `Null`: the key has had none.
    pub next: VersionId,
}

/// A version that the target is about to lose.
#[derive(Clone, Copy, Debug)]
pub struct Doomed {
    /// Its id, which is the same on both sides.
    pub id: VersionId,
    /// Its date, by the source's clock.
    pub modified_unix_ms: u64,
    /// The source has another write under this id.
    pub is_id_reused: bool,
}

/// When the target last had all changes of the source.
#[derive(Clone, Copy, Debug)]
pub struct Synced {
    /// By the source's clock.
    pub unix_ms: u64,
    /// The key's latest change at the source is from before then.
    pub has_latest: bool,
}

/// What the source shows for a loss.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Evidence {
    /// The key was changed after the version was written.
    Proven,
    /// The source cannot tell.
    Missing,
    /// The source would have to know of the version, and does not.
    Contradicted,
}

impl Trace {
    /// `synced` is `None` until a comparison has left nothing to do.
    pub fn evidence(&self, doomed: Doomed, synced: Option<Synced>) -> Evidence {
        match (self.latest, synced) {
            (Some(latest), _) if latest.follows(doomed) => Evidence::Proven,
            (Some(_), Some(synced)) if !synced.has_latest => Evidence::Proven,
            (Some(_), Some(_)) => Evidence::Contradicted,
            (None, Some(synced)) if self.remembers_deletes_after(synced.unix_ms) => Evidence::Contradicted,
            (None, Some(_)) | (_, None) => Evidence::Missing,
        }
    }

    /// Whether a delete after this time would still have its tombstone.
    pub fn remembers_deletes_after(&self, unix_ms: u64) -> bool {
        self.remembers_since_unix_ms.saturating_add(MARGIN_MS) < unix_ms
    }
}

impl Revision {
    fn follows(self, doomed: Doomed) -> bool {
        match (doomed.id, self.next) {
            (VersionId::Numbered { epoch, number }, VersionId::Numbered { epoch: own, number: next })
                if epoch == own =>
            {
                number < next && !doomed.is_id_reused
            }
            _ => self.unix_ms >= doomed.modified_unix_ms,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Evidence::{Contradicted, Missing, Proven};
    use super::*;
    use crate::term::Ballot;

    const DAY_MS: u64 = 86_400_000;
    const PLAIN: Doomed = Doomed { id: VersionId::Null, modified_unix_ms: 100, is_id_reused: false };

    /// The evidence with no sync so far, with a change since the last one, and without such a change.
    fn evidence(doomed: Doomed, unix_ms: u64, next: VersionId) -> [Evidence; 3] {
        let latest = Some(Revision { version: Version(Ballot::ZERO), unix_ms, next });
        let synced = |has_latest| Some(Synced { unix_ms: DAY_MS, has_latest });
        [None, synced(false), synced(true)]
            .map(|synced| Trace { latest, remembers_since_unix_ms: 0 }.evidence(doomed, synced))
    }

    #[test]
    fn an_older_date_counts_only_with_a_new_version() {
        assert_eq!(evidence(PLAIN, 101, VersionId::Null), [Proven; 3]);
        assert_eq!(evidence(PLAIN, 99, VersionId::Null), [Missing, Proven, Contradicted]);
    }

    #[test]
    fn a_number_that_the_source_has_given_once_proves_a_purge() {
        let id = |number| VersionId::Numbered { epoch: 1, number };
        let fifth = Doomed { id: id(5), ..PLAIN };
        assert_eq!(evidence(fifth, 99, id(6)), [Proven; 3]);
        assert_eq!(evidence(fifth, 101, id(5)), [Missing, Proven, Contradicted]);
        assert_eq!(evidence(Doomed { is_id_reused: true, ..fifth }, 101, id(6))[0], Missing);
    }

    #[test]
    fn a_missing_tombstone_contradicts_a_delete_until_it_may_have_expired() {
        let synced = Some(Synced { unix_ms: DAY_MS, has_latest: false });
        for (remembers_since_unix_ms, expected) in [(0, Contradicted), (DAY_MS, Missing)] {
            assert_eq!(Trace { latest: None, remembers_since_unix_ms }.evidence(PLAIN, synced), expected);
        }
    }
}
