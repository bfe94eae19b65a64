//! Compares the lock, ACL and tags of a version in the cluster with its saved entry. They change without a new version, and no
//! time tells which side has the later edit.

use std::collections::BTreeMap;

use holdfast_core::attribute::Attribute;
use holdfast_core::versions::Lock;

/// A version's stored attributes.
type Attributes = BTreeMap<String, String>;

/// How the cluster's version differs, as predicates of a sentence. A bucket's default retention may have been added by a restore.
pub(crate) fn differences(present: &Attributes, saved: &Attributes) -> Vec<&'static str> {
    let present_lock = Lock::of(present);
    let saved_lock = Lock::of(saved);
    let is_public = |attributes| Attribute::ACL.of(attributes).is_some();
    let found = [
        (is_held(saved_lock) && !is_held(present_lock), "lacks the backup's legal hold"),
        (is_held(present_lock) && !is_held(saved_lock), "has a legal hold that the backup lacks"),
        (
            saved_lock.retention.is_some() && saved_lock.retention != present_lock.retention,
            "has another retention than in the backup",
        ),
        (is_public(present) && !is_public(saved), "has a public ACL that the backup lacks"),
        (is_public(saved) && !is_public(present), "lacks the backup's public ACL"),
        (Attribute::TAGS.of(present) != Attribute::TAGS.of(saved), "has other tags than in the backup"),
    ];
    found.into_iter().filter(|(differs, _)| *differs).map(|(_, text)| text).collect()
}

/// The parts of the saved lock that protect the version more than its present one does. `None`: there are none.
pub(crate) fn lacking_lock(present: &Attributes, saved: &Attributes, now_unix_ms: u64) -> Option<Lock> {
    let present = Lock::of(present);
    let saved = Lock::of(saved);
    let retention = saved
        .retention
        .filter(|retention| retention.until_unix_ms > now_unix_ms && Some(*retention) != present.retention)
        .filter(|retention| present.allows_retention(Some(*retention), now_unix_ms, false));
    let legal_hold = (is_held(saved) && !is_held(present)).then_some(true);
    Some(Lock { retention, legal_hold }).filter(|lock| lock.is_set())
}

fn is_held(lock: Lock) -> bool {
    lock.legal_hold == Some(true)
}
