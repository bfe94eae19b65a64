//! When objects, versions, markers and unfinished uploads expire.

use alloc::collections::BTreeMap;
use alloc::string::String;

use super::clock::{TOLERANCE_MS, UNIX_MS_MIN};
use super::{Clock, UndoPolicy};
use crate::attribute::Attribute;
use crate::record::Object;

const DAY_MS: u64 = 86_400_000;

/// One rule. Its filters must all match, and each of its actions applies by itself.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ExpiryRule {
    /// For people.
    pub id: String,
    /// It does nothing.
    pub is_disabled: bool,
    /// Of the keys.
    pub prefix: String,
    /// Tags that a version must have.
    pub tags: BTreeMap<String, String>,
    /// In bytes.
    pub larger_than: Option<u64>,
    /// In bytes.
    pub smaller_than: Option<u64>,
    /// Deletes current objects at this age, and lone markers too.
    pub after_ms: Option<u64>,
    /// Deletes current objects from this time on.
    pub on_unix_ms: Option<u64>,
    /// Removes versions that have been noncurrent for this long.
    pub versions_after_ms: Option<u64>,
    /// But not this many of the newest noncurrent ones.
    pub keep_versions: Option<u64>,
    /// Removes lone markers.
    pub markers: bool,
    /// Aborts unfinished uploads at this age.
    pub uploads_after_ms: Option<u64>,
}

/// When something expires, and by which rule.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Due<'a> {
    /// The earliest time of its removal.
    pub unix_ms: u64,
    /// The rule's id.
    pub rule: &'a str,
}

impl Due<'_> {
    /// Whether a majority's clocks have passed it.
    pub fn has_come(self, clock: Clock) -> bool {
        clock.past_unix_ms >= self.unix_ms.saturating_add(TOLERANCE_MS)
    }
}

impl UndoPolicy {
    /// The rules that are enabled.
    pub fn rules(&self) -> impl Iterator<Item = &ExpiryRule> {
        self.expiry.iter().chain(&self.trash).filter(|rule| !rule.is_disabled)
    }

    /// Of a key's current object.
    pub fn object_due(&self, key: &str, object: &Object) -> Option<Due<'_>> {
        self.earliest(key, |rule| {
            let due = rule.on_unix_ms.or_else(|| aged(object.modified_unix_ms, rule.after_ms?));
            due.filter(|_| rule.matches(object))
        })
    }

    /// Of a noncurrent version, with so many `newer` noncurrent ones. Its age counts from its successor's time. Without
    /// `object`: the earliest that it can be for any version there.
    pub fn version_due(
        &self,
        key: &str,
        object: Option<&Object>,
        since_unix_ms: u64,
        newer: u64,
    ) -> Option<Due<'_>> {
        self.earliest(key, |rule| {
            let age_ms = rule.versions_after_ms.or(rule.keep_versions.map(|_| 0))?;
            let applies =
                newer >= rule.keep_versions.unwrap_or(0) && object.is_none_or(|object| rule.matches(object));
            aged(since_unix_ms, age_ms).filter(|_| applies)
        })
    }

    /// Of a current marker without a version beneath it.
    pub fn marker_due(&self, key: &str, marker: &Object) -> Option<Due<'_>> {
        self.earliest(key, |rule| {
            let age_ms = if rule.markers { 0 } else { rule.after_ms? };
            aged(marker.modified_unix_ms, age_ms).filter(|_| rule.matches(marker))
        })
    }

    /// Of an unfinished upload.
    pub fn upload_due(&self, key: &str, began_unix_ms: u64) -> Option<Due<'_>> {
        self.earliest(key, |rule| aged(began_unix_ms, rule.uploads_after_ms?))
    }

    /// The shortest age in any rule, which tells how often to look.
    pub fn shortest_age_ms(&self) -> Option<u64> {
        self.rules()
            .flat_map(|rule| [rule.after_ms, rule.versions_after_ms, rule.uploads_after_ms])
            .flatten()
            .min()
    }

    fn earliest(&self, key: &str, due: impl Fn(&ExpiryRule) -> Option<u64>) -> Option<Due<'_>> {
        let rules = self.rules().filter(|rule| key.starts_with(&rule.prefix));
        rules
            .filter_map(|rule| Some(Due { unix_ms: due(rule)?, rule: &rule.id }))
            .min_by_key(|due| due.unix_ms)
    }
}

impl ExpiryRule {
    /// What `trash` stands for.
    pub fn trash(age_ms: u64) -> Self {
        Self { id: "trash".into(), versions_after_ms: Some(age_ms), markers: true, ..Self::default() }
    }

    /// Errors if it does nothing, or contradicts itself.
    pub fn check(&self) -> Result<(), &'static str> {
        let has_filter = !self.tags.is_empty() || self.larger_than.is_some() || self.smaller_than.is_some();
        let actions = [
            self.after_ms,
            self.on_unix_ms,
            self.versions_after_ms,
            self.keep_versions,
            self.uploads_after_ms,
        ];
        Err(if actions.iter().all(Option::is_none) && !self.markers {
            "an expiry rule needs one of after, on, versions_after, keep_versions, markers and uploads_after"
        } else if self.after_ms.is_some() && self.on_unix_ms.is_some() {
            "an expiry rule has either an age or a date for current objects"
        } else if has_filter && (self.markers || self.uploads_after_ms.is_some()) {
            "delete markers and unfinished uploads cannot be filtered by tag or size: give them a rule of their own"
        } else if self
            .larger_than
            .zip(self.smaller_than)
            .is_some_and(|(least, most)| least.saturating_add(1) >= most)
        {
            "no object is both larger than larger_than and smaller than smaller_than"
        } else {
            return Ok(());
        })
    }

    fn matches(&self, object: &Object) -> bool {
        let stored = Attribute::TAGS.of(&object.headers).unwrap_or_default();
        let has = |(key, value): (&String, &String)| {
            stored.lines().any(|tag| tag.split_once('\t') == Some((key, value)))
        };
        let is_sized = self.larger_than.is_some() || self.smaller_than.is_some();
        self.tags.iter().all(has)
            && !(is_sized && object.is_marker())
            && self.larger_than.is_none_or(|bytes| object.size > bytes)
            && self.smaller_than.is_none_or(|bytes| object.size < bytes)
    }
}

/// Whole days end at the next midnight UTC, as in S3. `None`: the time is from an unset clock, and its age unknown.
fn aged(since_unix_ms: u64, age_ms: u64) -> Option<u64> {
    let due = since_unix_ms.checked_add(age_ms).filter(|_| since_unix_ms >= UNIX_MS_MIN)?;
    if age_ms > 0 && age_ms.is_multiple_of(DAY_MS) { due.checked_next_multiple_of(DAY_MS) } else { Some(due) }
}
