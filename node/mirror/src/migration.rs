//! What a run with an S3 store does beside copying one bucket's objects: it records the source's settings for the promotion, and
//! keeps the list of all that stays behind.

use std::collections::BTreeSet;
use std::sync::Arc;

use holdfast_core::access::{BucketPolicy, review};
use node_settings::bucket_config::parse_bucket_config;
use node_settings::document::StoredBucket;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use crate::error::{Error, Result};
use crate::item::Item;
use crate::ledger::{Ledger, Record};
use crate::run::{Pair, Run, Skip};
use crate::sides::Sides;
use crate::store::SourceSettings;

const UNENCRYPTED: &str =
    "the source encrypts its objects at rest, and the target does not: see docs/encryption.md";
const RENAMED: &str =
    "each Allow for its old name in the policies of accounts, which does not follow a renamed bucket";
pub(crate) const HIDDEN_KEYS: &str = "MinIO does not list a key such as a/b while there is also a key a: if your app has such keys, name them with \
    --more-keys";

/// What a cluster records about the S3 bucket that one of its standbys is filled from.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Arrival {
    /// The id of that source.
    pub(crate) source: String,
    /// The settings that the promotion brings.
    pub(crate) bucket: StoredBucket,
    /// The source had these settings both before and after a whole comparison that left no outdated object, and none has begun since.
    pub(crate) is_settled: bool,
    /// As of the last comparison.
    left_behind: Vec<String>,
    /// What some pass was allowed to miss, and no comparison of tags has made up for.
    skipped: BTreeSet<Skip>,
    has_compared_tags: bool,
    was_encrypted: bool,
    pub(crate) may_hide_keys: bool,
    is_renamed: bool,
    /// The last comparison has copied every object.
    is_complete: bool,
}

pub(crate) struct Migration {
    run: Arc<Run>,
    pair: Pair,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// What the present comparison has met so far.
    archived: u64,
    untagged: u64,
    locked: u64,
    overlocked: u64,
    was_encrypted: bool,
    has_named_keys: bool,
    /// As of the last comparison.
    left_behind: Vec<String>,
    /// The remarks on the bucket that were printed.
    told: BTreeSet<String>,
}

/// How a comparison has ended.
#[derive(Clone, Copy)]
pub(crate) struct Compared {
    pub(crate) has_gaps: bool,
    /// Some key could not be copied.
    pub(crate) has_failures: bool,
    /// Some object was not overwritten, or some other grave loss was not made.
    pub(crate) has_held_overwrites: bool,
    /// It has found nothing to do.
    pub(crate) is_done: bool,
}

/// What that means for the settings.
#[derive(Default)]
pub(crate) struct Verdict {
    /// They have changed meanwhile, so another comparison is due.
    pub(crate) have_changed: bool,
    /// So many could not be read, which the operator has not accepted.
    pub(crate) unread: u64,
}

impl Record for Arrival {
    const KIND: &'static str = "arrival";
}

impl Arrival {
    /// All that the bucket lacks for certain.
    fn losses(&self) -> Vec<String> {
        let skipped = self.skipped.iter().map(|skip| {
            format!(
                "the {} that a pass with --skip could not read: a pass with --compare-tags brings them",
                skip.name()
            )
        });
        self.left_behind.iter().cloned().chain(skipped).collect()
    }

    /// The same, and all that it may lack, for the end of the migration.
    pub(crate) fn summary(&self, is_target_encrypted: bool) -> Vec<String> {
        let doubts = [
            (!self.is_complete, "the objects that its last pass could not copy, or did not reach"),
            (self.is_renamed && self.may_hide_keys, RENAMED),
            (self.was_encrypted && !is_target_encrypted, UNENCRYPTED),
            (
                !self.has_compared_tags,
                "any edit of a tag or lock after its version was copied: the last pass had no --compare-tags",
            ),
        ];
        let doubts = doubts.into_iter().filter(|(applies, _)| *applies).map(|(_, text)| text.to_owned());
        self.losses().into_iter().chain(doubts).collect()
    }
}

impl Migration {
    pub(crate) fn new(run: Arc<Run>, pair: Pair) -> Self {
        Self { run, pair, state: Mutex::default() }
    }

    /// As of the last comparison.
    pub(crate) fn left_behind(&self) -> Vec<String> {
        self.state.lock().left_behind.clone()
    }

    /// A comparison begins. Answers the source's settings, if they are to be brought. They are recorded before anything is copied,
    /// so that no promotion publishes a file that was stored after its bucket became private.
    pub(crate) async fn begin(&self) -> Result<Option<SourceSettings>> {
        {
            let state = &mut *self.state.lock();
            state.has_named_keys |= state.archived + state.untagged > 0;
            state.archived = 0;
            state.untagged = 0;
            state.locked = 0;
            state.overlocked = 0;
        }
        let Some(settings) = self.read().await? else { return Ok(None) };
        let unreadable =
            self.run.options.skips.iter().filter(|skip| matches!(skip, Skip::Tags | Skip::Locks));
        self.record(|arrival| {
            arrival.bucket = settings.bucket.clone();
            arrival.is_renamed = self.pair.from != self.pair.to;
            arrival.is_settled = false;
            arrival.is_complete = false;
            arrival.has_compared_tags = false;
            arrival.left_behind = [&settings.left_behind[..], &settings.unread].concat();
            arrival.skipped.extend(unreadable.clone());
        })
        .await?;
        Ok(Some(settings))
    }

    /// It has ended. `before` is from [`Self::begin`].
    pub(crate) async fn end(&self, before: Option<SourceSettings>, compared: Compared) -> Result<Verdict> {
        let of_objects = self.losses_of_objects();
        let after = if before.is_some() { self.read().await? } else { None };
        let (Some(before), Some(after)) = (before, after) else {
            self.state.lock().left_behind = [of_objects, self.settings_left_in_cluster()].concat();
            return Ok(Verdict::default());
        };
        let have_changed = before.bucket != after.bucket;
        let has_compared_tags = self.run.options.compares_tags && compared.is_done;
        let was_encrypted = after.is_encrypted || self.state.lock().was_encrypted;
        let arrival = self
            .record(|arrival| {
                arrival.bucket = after.bucket.clone();
                arrival.is_complete = !compared.has_gaps && !compared.has_failures;
                arrival.is_settled = !have_changed && arrival.is_complete && !compared.has_held_overwrites;
                arrival.left_behind = [&after.left_behind[..], &after.unread, &of_objects].concat();
                arrival.skipped.retain(|_| !has_compared_tags);
                arrival.has_compared_tags = has_compared_tags;
                arrival.was_encrypted |= was_encrypted;
                arrival.may_hide_keys = after.may_hide_keys;
            })
            .await?;
        self.state.lock().left_behind = arrival.losses();
        let is_accepted = self.run.options.skips.contains(&Skip::Settings);
        for unread in after.unread.iter().filter(|unread| !is_accepted && self.is_news(unread)) {
            self.run.observer.on_failure(&format!(
                "bucket {}: {}. Give the key the policy in docs/migration.md, or pass --skip settings",
                self.pair.from,
                unread.trim_end_matches('.')
            ));
        }
        Ok(Verdict { have_changed, unread: if is_accepted { 0 } else { after.unread.len() as u64 } })
    }

    /// A comparison has listed a key.
    pub(crate) fn on_listed(&self, key: &str, sides: &Sides) {
        if !sides.source.is_empty() && sides.target.iter().any(|copy| copy.lacks_tags) {
            self.state.lock().untagged += 1;
            self.name_key(key, "its tags stay behind");
        }
        let state = &mut *self.state.lock();
        state.locked += u64::from(sides.skips_lock);
        state.overlocked += u64::from(sides.is_retained_longer);
    }

    pub(crate) fn on_read(&self, item: &Item) {
        if item.is_encrypted {
            self.state.lock().was_encrypted = true;
            self.warn_unencrypted();
        }
    }

    /// Archived versions of a key are left out.
    pub(crate) fn on_archived(&self, key: &str, is_current: bool) {
        self.state.lock().archived += 1;
        let what = if is_current {
            "it is archived, so the target's key stays as it is"
        } else {
            "its archived versions stay behind"
        };
        self.name_key(key, what);
    }

    /// The summary only counts such keys, so the first comparison of a run that meets some names them.
    fn name_key(&self, key: &str, what: &str) {
        if !self.state.lock().has_named_keys {
            self.run.observer.on_notice(&format!("{}/{key}: {what}", self.pair.from));
        }
    }

    fn losses_of_objects(&self) -> Vec<String> {
        let State { archived, untagged, locked, overlocked, .. } = *self.state.lock();
        let counted = |count: u64, noun: &str| format!("{count} {noun}{}", if count == 1 { "" } else { "s" });
        let losses = [
            (archived, format!("the archived versions of {}", counted(archived, "key"))),
            (
                untagged,
                format!("the tags of {}, because the target refuses them", counted(untagged, "object")),
            ),
            (locked, format!("the locks of {}", counted(locked, "object"))),
            (overlocked, format!("the earlier end of the retention of {}", counted(overlocked, "object"))),
        ];
        let mut losses =
            Vec::from_iter(losses.into_iter().filter(|(count, _)| *count > 0).map(|(_, text)| text));
        // Between two S3 stores nothing records or lists what was missed.
        if !self.run.source.is_cluster() && !self.run.target.is_cluster() {
            let skipped =
                self.run.options.skips.iter().filter(|skip| matches!(skip, Skip::Tags | Skip::Locks));
            losses.extend(skipped.map(|skip| format!("the {} that --skip has left out", skip.name())));
        }
        losses
    }

    /// The settings of a cluster's bucket that an S3 target does not get.
    fn settings_left_in_cluster(&self) -> Vec<String> {
        if self.run.target.is_cluster() {
            return Vec::new();
        }
        let export: serde_json::Value =
            serde_json::from_str(&self.run.survey().settings.json).unwrap_or_default();
        let bucket = StoredBucket::deserialize(&export["buckets"][&self.pair.from]).unwrap_or_default();
        let policy = parse_bucket_config(&bucket.config).unwrap_or_default();
        let settings = [
            (policy.undo.keep.retention.is_some(), "default retention"),
            (!policy.undo.expiry.is_empty(), "expiry rules"),
            (policy.is_public(), "public access"),
            (policy.rules.iter().any(|rule| rule.issuer.is_some()), "rules for users"),
            (policy.limits.quota.is_some(), "quota"),
            (policy.website.is_some(), "website"),
            (bucket.attributes.contains_key("cors"), "CORS rules"),
            (bucket.attributes.contains_key("tags"), "tags"),
        ];
        let set = settings.into_iter().filter(|(is_set, _)| *is_set);
        set.map(|(_, name)| format!("its {name}: an S3 target gets no settings")).collect()
    }

    /// Also prints what is new in them.
    async fn read(&self) -> Result<Option<SourceSettings>> {
        if !self.run.target.is_cluster() {
            return Ok(None);
        }
        let read = self.run.source.settings_of(&self.pair.from).await.map_err(Error::at_source);
        let Some(settings) = read? else { return Ok(None) };
        let policy = parse_bucket_config(&settings.bucket.config).unwrap_or_default();
        let mut changes = review(&BucketPolicy::default(), &policy, &[]).changes;
        let names =
            settings.bucket.attributes.keys().filter(|name| ["cors", "tags"].contains(&name.as_str()));
        changes.extend(names.map(|name| format!("S3's {name}")));
        if !changes.is_empty() {
            self.tell(&format!("its promotion will bring {}", changes.join("; ")));
        }
        if settings.is_encrypted {
            self.warn_unencrypted();
        }
        if settings.may_hide_keys {
            self.run.told_of_hidden_keys.call_once(|| self.run.observer.on_notice(HIDDEN_KEYS));
        }
        Ok(Some(settings))
    }

    /// Changes the record, which a dry run only reads.
    async fn record(&self, change: impl Fn(&mut Arrival) + Send + Sync) -> Result<Arrival> {
        let source = self.run.source_of(&self.pair);
        let change = |arrival: &mut Arrival| {
            if arrival.source != source {
                *arrival = Arrival { source: source.clone(), ..Arrival::default() };
            }
            change(arrival);
        };
        let ledger = Ledger { store: &*self.run.target, bucket: &self.pair.to };
        if !self.run.options.dry_run {
            return ledger.update(change).await;
        }
        let mut arrival = ledger.read().await?;
        change(&mut arrival);
        Ok(arrival)
    }

    fn warn_unencrypted(&self) {
        if self.run.target.is_cluster() && !self.run.is_target_encrypted() {
            self.tell(UNENCRYPTED);
        }
    }

    fn tell(&self, text: &str) {
        if self.is_news(text) {
            self.run.observer.on_notice(&format!("bucket {}: {text}", self.pair.from));
        }
    }

    fn is_news(&self, text: &str) -> bool {
        self.state.lock().told.insert(text.to_owned())
    }
}
