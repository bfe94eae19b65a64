//! The settings `versioning`, `trash`, `lock` and `expire`: how they are read, and how S3's calls rewrite them.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::{Duration, UNIX_EPOCH};

use holdfast_core::access::age_text;
use holdfast_core::error::Error;
use holdfast_core::ids::KEY_BYTES_MAX;
use holdfast_core::versions::{DefaultRetention, ExpiryRule, Keep, RetentionMode, UndoPolicy, Versioning};
use node_backend::request::invalid;
use serde::Deserialize;
use serde::de::{Deserializer, Error as _};
use serde_json::{Value, json};

use crate::bucket_config::{Check, Checked, Parsed};
use crate::byte_count::ByteCount;
use crate::moment::{has_unit, parse_duration, parse_time};

/// S3's limits.
const RULES_MAX: usize = 1000;
const ID_CHARS_MAX: usize = 255;
/// As `1y` reads.
pub const YEAR_MS: u64 = 31_557_600_000;
const AGE_MS_MAX: u64 = 100 * YEAR_MS;

/// A change of one of these settings.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum UndoEdit {
    /// Enables or suspends versioning.
    Versioning(bool),
    /// Turns Object Lock on, with this default.
    Lock(Option<DefaultRetention>),
    /// Replaces all rules but that of `trash`.
    Expiry(Vec<ExpiryRule>),
}

/// A duration, in milliseconds.
pub(crate) struct Age(u64);

pub(crate) struct VersioningConfig(Versioning);

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct LockConfig {
    mode: Option<Parsed<RetentionMode>>,
    retain: Option<Age>,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct ExpiryConfig {
    id: String,
    enabled: Option<bool>,
    prefix: String,
    tags: BTreeMap<String, String>,
    #[serde(alias = "larger-than")]
    larger_than: Option<ByteCount>,
    #[serde(alias = "smaller-than")]
    smaller_than: Option<ByteCount>,
    after: Option<Age>,
    on: Option<Date>,
    #[serde(alias = "versions-after")]
    versions_after: Option<Age>,
    #[serde(alias = "keep-versions")]
    keep_versions: Option<u64>,
    markers: bool,
    #[serde(alias = "uploads-after")]
    uploads_after: Option<Age>,
}

/// In Unix milliseconds.
struct Date(u64);

/// Errors if the settings contradict each other.
pub(crate) fn undo_policy(
    versioning: Option<VersioningConfig>,
    trash: Option<Age>,
    lock: Option<Checked<LockConfig>>,
    rules: Vec<Checked<ExpiryConfig>>,
) -> Result<UndoPolicy, Error> {
    let implied =
        [trash.as_ref().map(|_| "trash"), lock.as_ref().map(|_| "[lock]")].into_iter().flatten().next();
    let versioning = match (versioning.map(|config| config.0), implied) {
        (None | Some(Versioning::Enabled), Some(_)) => Versioning::Enabled,
        (Some(_), Some(name)) => {
            return Err(invalid(format!(
                "{name} needs versioning, which cannot be off or suspended beside it"
            )));
        }
        (versioning, None) => versioning.unwrap_or_default(),
    };
    if rules.len() > RULES_MAX {
        return Err(invalid(format!("a bucket has at most {RULES_MAX} expiry rules")));
    }
    let (mut expiry, mut ids) = (Vec::from_iter(rules.into_iter().map(|rule| rule.0)), BTreeSet::new());
    if let Some(rule) = expiry.iter().find(|rule| !rule.id.is_empty() && !ids.insert(rule.id.clone())) {
        return Err(invalid(format!("two expiry rules have the id {:?}", rule.id)));
    }
    let mut unused = (1..).map(|number| format!("rule-{number}")).filter(|id| !ids.contains(id));
    expiry.iter_mut().filter(|rule| rule.id.is_empty()).zip(&mut unused).for_each(|(rule, id)| rule.id = id);
    Ok(UndoPolicy {
        has_lock: lock.is_some(),
        keep: Keep { versioning, retention: lock.and_then(|lock| lock.0) },
        trash: trash.map(|age| ExpiryRule::trash(age.0)),
        expiry,
    })
}

/// Warns of rules whose date has passed, as with a mistyped year.
pub fn dated_rules(policy: &UndoPolicy, now_unix_ms: u64) -> impl Iterator<Item = String> {
    policy.rules().filter_map(move |rule| {
        let date = date_text(rule.on_unix_ms.filter(|on| *on <= now_unix_ms)?);
        Some(format!(
            "expiry rule {:?}: {date} has passed, so it deletes all that it matches, and later uploads too",
            rule.id
        ))
    })
}

impl Check for LockConfig {
    type Value = Option<DefaultRetention>;

    fn checked(self) -> Result<Self::Value, &'static str> {
        match (self.mode, self.retain) {
            (Some(Parsed(mode)), Some(Age(duration_ms))) => Ok(Some(DefaultRetention { mode, duration_ms })),
            (None, None) => Ok(None),
            _ => Err("a default retention needs both mode and retain"),
        }
    }
}

impl Check for ExpiryConfig {
    type Value = ExpiryRule;

    fn checked(self) -> Result<ExpiryRule, &'static str> {
        if self.id.chars().count() > ID_CHARS_MAX || self.id.contains(char::is_control) {
            return Err("an expiry rule's id has at most 255 characters, and no control character");
        }
        if self.prefix.len() > KEY_BYTES_MAX || self.prefix.contains(char::is_control) {
            return Err("an expiry rule's prefix has at most 1024 bytes, and no control character");
        }
        let ms = |age: Option<Age>| age.map(|age| age.0);
        let rule = ExpiryRule {
            id: self.id,
            is_disabled: self.enabled == Some(false),
            prefix: self.prefix,
            tags: self.tags,
            larger_than: self.larger_than.map(|count| count.0),
            smaller_than: self.smaller_than.map(|count| count.0),
            after_ms: ms(self.after),
            on_unix_ms: self.on.map(|date| date.0),
            versions_after_ms: ms(self.versions_after),
            keep_versions: self.keep_versions,
            markers: self.markers,
            uploads_after_ms: ms(self.uploads_after),
        };
        rule.check().map(|()| rule)
    }
}

/// A text, or any other value as it is written.
fn text<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    Ok(match toml::Value::deserialize(deserializer)? {
        toml::Value::String(text) => text.trim().to_owned(),
        other => other.to_string(),
    })
}

impl<'de> Deserialize<'de> for Age {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = text(deserializer)?;
        // `6m` may be meant as months, and would delete after minutes.
        if has_unit(&text.to_lowercase(), "m") {
            return Err(D::Error::custom(format!("{text:?} is ambiguous: write min or months")));
        }
        let ms = parse_duration(&text).ok().and_then(|age| u64::try_from(age.as_millis()).ok());
        ms.filter(|ms| (1000..=AGE_MS_MAX).contains(ms)).map(Self).ok_or_else(|| {
            D::Error::custom(format!(
                "{text:?} is not a duration from 1s to 100y, such as \"12h\" or \"30d\""
            ))
        })
    }
}

impl<'de> Deserialize<'de> for Date {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = text(deserializer)?;
        let since = parse_time(&text).ok().and_then(|time| time.duration_since(UNIX_EPOCH).ok());
        since.map(|since| Self(since.as_millis() as u64)).ok_or_else(|| {
            D::Error::custom(format!(
                "{text:?} is not a date in UTC, such as \"2030-01-31\" or \"2030-01-31T12:00:00Z\""
            ))
        })
    }
}

impl<'de> Deserialize<'de> for VersioningConfig {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        match &*text(deserializer)?.to_lowercase() {
            "true" | "enabled" => Ok(Self(Versioning::Enabled)),
            "suspended" => Ok(Self(Versioning::Suspended)),
            "false" => Ok(Self(Versioning::Off)),
            _ => Err(D::Error::custom("versioning is true, false or \"suspended\"")),
        }
    }
}

impl UndoEdit {
    /// The settings' text with this change. All else stays, in TOML with its comments.
    pub fn applied_to(&self, config: &str) -> Result<String, Error> {
        let (name, value) = match self {
            Self::Versioning(true) => ("versioning", Some(json!(true))),
            Self::Versioning(false) => ("versioning", Some(json!("suspended"))),
            Self::Lock(None) => ("lock", Some(json!({}))),
            Self::Lock(Some(it)) => {
                ("lock", Some(json!({ "mode": it.mode.name(), "retain": age_text(it.duration_ms) })))
            }
            Self::Expiry(rules) => {
                ("expire", (!rules.is_empty()).then(|| rules.iter().map(rule_value).collect()))
            }
        };
        let config = config.trim_start_matches('\u{feff}');
        if config.trim_start().starts_with('{') {
            let mut all: serde_json::Map<String, Value> =
                serde_json::from_str(config).map_err(not_editable)?;
            all.remove(name);
            all.extend(value.map(|value| (name.to_owned(), value)));
            return Ok(format!("{:#}\n", Value::Object(all)));
        }
        let mut document: toml_edit::DocumentMut = config.parse().map_err(not_editable)?;
        match value {
            Some(Value::Bool(is_on)) => document[name] = toml_edit::value(is_on),
            Some(Value::String(text)) => document[name] = toml_edit::value(text),
            tables => {
                // The comment above them may be the file's opening one.
                let comment = document.remove(name).and_then(|old| {
                    let first = old.as_array_of_tables().map_or(old.as_table(), |tables| tables.get(0))?;
                    Some(first.decor().prefix()?.as_str()?.to_owned())
                });
                let tables = tables
                    .map(|tables| toml::to_string(&json!({ name: tables })))
                    .transpose()
                    .map_err(not_editable)?;
                let parts = [document.to_string(), comment.unwrap_or_default() + &tables.unwrap_or_default()];
                let parts = parts.iter().map(|part| part.trim()).filter(|part| !part.is_empty());
                return Ok(Vec::from_iter(parts.map(|part| format!("{part}\n"))).join("\n"));
            }
        }
        Ok(document.to_string())
    }
}

fn rule_value(rule: &ExpiryRule) -> Value {
    let mut value = json!({
        "id": Some(&rule.id).filter(|id| !id.is_empty()),
        "enabled": rule.is_disabled.then_some(false),
        "prefix": rule.prefix,
        "tags": Some(&rule.tags).filter(|tags| !tags.is_empty()),
        "larger_than": rule.larger_than,
        "smaller_than": rule.smaller_than,
        "after": rule.after_ms.map(age_text),
        "on": rule.on_unix_ms.map(date_text),
        "versions_after": rule.versions_after_ms.map(age_text),
        "keep_versions": rule.keep_versions,
        "markers": rule.markers.then_some(true),
        "uploads_after": rule.uploads_after_ms.map(age_text),
    });
    value.as_object_mut().expect("it was made so").retain(|_, value| !value.is_null());
    value
}

fn date_text(unix_ms: u64) -> String {
    humantime::format_rfc3339_seconds(UNIX_EPOCH + Duration::from_millis(unix_ms)).to_string()
}

pub(crate) fn not_editable(error: impl fmt::Display) -> Error {
    invalid(format!("the bucket's settings cannot be rewritten: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bucket_config::parse_bucket_config;

    #[test]
    fn a_mistake_is_refused_with_its_cause() {
        for (config, says) in [
            ("\ntrash = 30", "line 2: \"30\" is not a duration"),
            ("trash = '6m'", "min or months"),
            ("trash = '0d'", "from 1s to 100y"),
            ("trash = '1d'\nversioning = 'suspended'", "trash needs versioning"),
            ("versioning = false\n[lock]", "[lock] needs versioning"),
            ("versioning = 'yes'", "true, false or"),
            ("\n[lock]\nmode = 'governance'", "line 2: a default retention needs both"),
            ("[lock]\nmode = 'strict'\nretain = '1d'", "line 2: a retention mode"),
            ("\n[[expire]]\nprefix = 'a'", "line 2: an expiry rule needs one of"),
            ("[[expire]]\nafter = '1d'\non = 2030-01-01", "either an age or a date"),
            ("[[expire]]\non = '31.1.2030'", "line 2: \"31.1.2030\" is not a date"),
            ("[[expire]]\nmarkers = true\ntags = { a = 'b' }", "cannot be filtered"),
            ("[[expire]]\nafter = '1d'\nlarger_than = '2M'\nsmaller_than = '1M'", "no object is both"),
            (
                "[[expire]]\nid = 'a'\nmarkers = true\n[[expire]]\nid = 'a'\nmarkers = true",
                "two expiry rules",
            ),
            ("[[expire]]\ntransition = '1d'", "unknown field"),
        ] {
            let message = parse_bucket_config(config).unwrap_err().message;
            assert!(message.contains(says), "{config}: {message}");
        }
    }

    #[test]
    fn an_edit_changes_only_its_setting() {
        let full = "[[expire]]\nid = 'é \"'\nenabled = false\nprefix = 'a/'\ntags = { 'k.' = 'v' }\nlarger_than = 1\n\
            smaller_than = '1K'\non = 2030-01-01\nversions_after = '90s'\nkeep_versions = 2\n\
            [[expire]]\nafter = '30D'\nmarkers = true\nuploads_after = '1y'";
        let rules = parse_bucket_config(full).unwrap().undo.expiry;
        let retention = Some(DefaultRetention { mode: RetentionMode::Compliance, duration_ms: 3 * YEAR_MS });
        let edits = [
            UndoEdit::Expiry(rules.clone()),
            UndoEdit::Versioning(true),
            UndoEdit::Lock(None),
            UndoEdit::Lock(retention),
        ];
        let toml = "# Ours\nquota = '1G'\n[[expire]]\nmarkers = true\n[[allow]]\nprefix = ''\nverbs = ['read'] # All\n";
        for config in ["", toml, r#"{"quota": "1G", "expire": [{"markers": true}]}"#] {
            let edited = edits.iter().fold(config.to_owned(), |text, edit| edit.applied_to(&text).unwrap());
            let mut expected = parse_bucket_config(config).unwrap();
            let keep = Keep { versioning: Versioning::Enabled, retention };
            expected.undo = UndoPolicy { keep, has_lock: true, trash: None, expiry: rules.clone() };
            assert_eq!(parse_bucket_config(&edited).unwrap(), expected, "{edited}");
            assert_eq!(edited.matches('#').count(), config.matches('#').count());
            let emptied = UndoEdit::Expiry(Vec::new()).applied_to(&edited).unwrap();
            assert_eq!(parse_bucket_config(&emptied).unwrap().undo.expiry, []);
        }
    }
}
