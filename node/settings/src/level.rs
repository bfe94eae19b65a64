//! Keeps the settings readable for every member during an upgrade.
//!
//! A node that meets an unknown setting refuses every bucket, because the setting may be a restriction. The names that each
//! release knows are frozen in [`names`], so any other one waits for the next feature level without further code.

mod names;

use holdfast_core::error::Error;
use holdfast_core::feature_level::FeatureLevel;
use node_backend::request::invalid;
use serde_json::Value;

use crate::iam_policy::IamPolicy;
use crate::moment::has_unit;
use names::{RELEASED, UNRELEASED};

/// The units of sizes, each of which may be followed by `B`. From level 3 their case does not matter.
const UNITS: &[&str] = &["", "k", "K", "M", "G", "T", "Ki", "Mi", "Gi", "Ti"];

/// The highest level that a document needs, and the first name that needs it.
struct Requirement {
    level: FeatureLevel,
    name: Option<String>,
}

/// Errors if a member at this level might not understand the document, as it would be stored.
pub(crate) fn check_level(document: &Value, level: FeatureLevel) -> Result<(), Error> {
    let mut requirement = Requirement { level: level.max(FeatureLevel::HEADERS), name: None };
    requirement.visit_table("document", document);
    if has_issuers_with_one_url(document) {
        requirement.raise(FeatureLevel::MERGE, "a second issuer with one url");
    }
    let Requirement { level: needed, name: Some(name) } = requirement else { return Ok(()) };
    // Users know this field by the name of its option.
    let name = match name.as_str() {
        "expires_unix_ms" => "expires",
        "sign_in" => "an issuer with several audiences, the console or roles",
        name => name,
    };
    Err(invalid(format!(
        "{name:?} needs feature level {needed}, and the cluster is at {level}: upgrade every node first"
    )))
}

impl Requirement {
    fn visit_table(&mut self, field: &str, table: &Value) {
        let Some(table) = table.as_object().filter(|_| names_in(field).next().is_some()) else { return };
        for name in table.keys() {
            self.raise(level_of_name(field, name), name);
        }
        for (name, value) in table {
            self.visit(name, value);
        }
    }

    fn visit(&mut self, field: &str, value: &Value) {
        match (field, value) {
            (_, Value::Array(items)) => items.iter().for_each(|item| self.visit(field, item)),
            ("buckets" | "keys" | "issuers" | "hooks", Value::Object(entries)) => {
                entries.values().for_each(|entry| self.visit_table(field, entry));
            }
            ("policies", Value::Object(texts)) => texts.values().for_each(|text| self.visit("policy", text)),
            ("policy", Value::String(text)) if IamPolicy::parse(text).is_ok_and(|it| it.needs_level_5) => {
                self.raise(
                    FeatureLevel::MERGE,
                    "a policy with Deny, variables, inner wildcards or single admin actions",
                );
            }
            ("config", Value::String(text)) => self.visit_table(field, &parse_config(text)),
            ("verbs" | "role" | "kinds" | "format", Value::String(name)) => {
                self.raise(level_of_name(field, name), name);
            }
            // A TOML date is a table with one text.
            ("on", Value::Object(date)) => date.values().for_each(|text| self.visit(field, text)),
            (_, Value::String(text)) => self.visit_spelling(field, text.trim()),
            _ => self.visit_table(field, value),
        }
    }

    /// Later releases accept more spellings of sizes, modes, dates and durations.
    fn visit_spelling(&mut self, field: &str, text: &str) {
        match field.replace('-', "_").as_str() {
            "max_size" | "quota" | "larger_than" | "smaller_than" => {
                let unit = text.trim_start_matches(|letter: char| !letter.is_alphabetic());
                let unit = unit.strip_suffix('B').unwrap_or(unit);
                self.raise(level_of_unit(unit), unit);
            }
            "mode" if text != text.to_ascii_lowercase() => self.raise(FeatureLevel::MERGE, text),
            "on" if text.len() != "2030-01-31".len() && humantime::parse_rfc3339(text).is_err() => {
                self.raise(FeatureLevel::PINS, text);
            }
            "trash" | "retain" | "after" | "versions_after" | "uploads_after"
                if has_unit(&text.to_lowercase(), "mo") =>
            {
                self.raise(FeatureLevel::PINS, text);
            }
            _ => {}
        }
    }

    fn raise(&mut self, level: FeatureLevel, name: &str) {
        if level > self.level {
            *self = Self { level, name: Some(name.to_owned()) };
        }
    }
}

/// An older node would try only the first of them.
fn has_issuers_with_one_url(document: &Value) -> bool {
    let issuers = document["issuers"].as_object().into_iter().flat_map(|issuers| issuers.values());
    let mut seen = std::collections::BTreeSet::new();
    issuers.filter_map(|issuer| issuer["url"].as_str()).any(|url| !seen.insert(url))
}

/// The released names that may occur in a field's value, with the level that added them.
fn names_in(field: &str) -> impl Iterator<Item = (FeatureLevel, &'static [&'static str])> {
    RELEASED.iter().flat_map(move |&(level, rows)| {
        rows.iter().filter(move |(parent, _)| *parent == field).map(move |&(_, names)| (level, names))
    })
}

fn level_of_name(field: &str, name: &str) -> FeatureLevel {
    names_in(field).find(|(_, names)| names.contains(&name)).map_or(UNRELEASED, |(level, _)| level)
}

fn level_of_unit(unit: &str) -> FeatureLevel {
    if UNITS.contains(&unit) {
        return FeatureLevel::HEADERS;
    }
    let unit = unit.strip_suffix('b').unwrap_or(unit);
    if UNITS.iter().any(|known| known.eq_ignore_ascii_case(unit)) { FeatureLevel::USAGE } else { UNRELEASED }
}

fn parse_config(text: &str) -> Value {
    let text = text.trim_start_matches('\u{feff}');
    serde_json::from_str(text).or_else(|_| toml::from_str(text)).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const RULE: &str =
        "[[allow]]\nprefix = 'a/'\nverbs = ['read']\nmax-size = 1\nclaims = { any.name = 1 }\n";

    #[test]
    fn roles_and_shared_issuer_urls_wait_for_level_5() {
        for document in [
            json!({ "issuers": { "staff": { "sign_in": { "admin": ["groups=ops"] } } } }),
            json!({ "issuers": { "default": { "url": "a" }, "staff": { "url": "a" } } }),
        ] {
            assert!(check_level(&document, FeatureLevel::PINS).is_err());
            assert!(check_level(&document, FeatureLevel::MERGE).is_ok());
        }
    }

    #[test]
    fn backups_grants_and_expiring_keys_wait_for_level_4() {
        for document in [
            json!({ "keys": { "k": { "role": "backup" } } }),
            json!({ "keys": { "k": { "expires_unix_ms": 1 } } }),
            json!({ "backups": { "": 1 } }),
            json!({ "policies": { "p": "" } }),
            json!({ "keys": { "k": { "iam": {} } } }),
            json!({ "keys": { "k": { "more_scopes": [] } } }),
            json!({ "hooks": { "h": { "target": "t" } } }),
            json!({ "keys": { "k": { "verbs": ["grant"] } } }),
            with_config("[grants]"),
            with_config("[[allow]]\nverbs = ['grant']"),
        ] {
            let levels = [FeatureLevel::HEADERS, FeatureLevel::USAGE, FeatureLevel::PINS];
            assert_eq!(levels.map(|level| check_level(&document, level).is_ok()), [false, false, true]);
        }
    }

    #[test]
    fn a_lock_mode_in_capitals_waits_for_level_5() {
        let config = "[lock]\nmode = 'GOVERNANCE'\nretain = '1d'";
        crate::bucket_config::parse_bucket_config(config).unwrap();
        let levels = [FeatureLevel::PINS, FeatureLevel::MERGE];
        assert_eq!(levels.map(|level| check_level(&with_config(config), level).is_ok()), [false, true]);
    }

    fn with_config(config: &str) -> Value {
        json!({ "buckets": { "b": { "config": config, "created_unix_ms": 1 } } })
    }

    #[test]
    fn the_released_settings_pass_at_every_level() {
        for config in [&format!("\u{feff}quota = '1.5 GiB'\n{RULE}"), r#"{"public_read": true}"#, ""] {
            assert_eq!(check_level(&with_config(config), FeatureLevel::FIRST), Ok(()));
        }
    }

    #[test]
    fn the_names_of_0_2_0_wait_for_level_3() {
        for (document, name) in [
            (with_config("max_size = '10 mb'"), "mb"),
            (with_config("trash = '30d'"), "trash"),
            (with_config(&format!("{RULE}owner = true")), "owner"),
            (with_config(r#"{"allow": [{"prefix": "", "verbs": ["purge"]}]}"#), "purge"),
            (json!({ "keys": { "k": { "verbs": ["read", "history"] } } }), "history"),
            (with_config("[[expire]]\ntags = { role = 'any' }"), "expire"),
            (json!({ "hooks": {} }), "hooks"),
        ] {
            let message = check_level(&document, FeatureLevel::HEADERS).unwrap_err().message;
            assert!(message.starts_with(&format!("{name:?} needs feature level 3")), "{message}");
            assert_eq!(check_level(&document, FeatureLevel::USAGE), Ok(()));
        }
    }

    #[test]
    fn new_spellings_wait_for_level_4() {
        let check = |config: &str, level| {
            check_level(&serde_json::json!({ "buckets": { "b": { "config": config } } }), level).is_ok()
        };
        for (config, is_old) in [
            ("trash = '1month'", true),
            ("trash = '1Mo'", false),
            ("[[expire]]\non = 2030-01-31", true),
            ("[[expire]]\non = 2030-01-31T12:00:00+01:00", false),
            ("[[expire]]\nversions-after = '2mo'", false),
        ] {
            assert_eq!(
                [FeatureLevel::USAGE, FeatureLevel::PINS].map(|level| check(config, level)),
                [is_old, true],
                "{config}"
            );
        }
    }

    #[test]
    fn any_other_name_waits_for_the_unreleased_level() {
        let tables = ["", "[[allow]]", "[lock]", "[[expire]]", "[grants]", "[grants.email]", "[website]"];
        let configs = tables.map(|table| with_config(&format!("{table}\nfuture = 1")));
        let others = [
            json!({ "future": 1 }),
            json!({ "buckets": { "b": { "future": 1 } } }),
            json!({ "issuers": { "i": { "future": 1 } } }),
            json!({ "former_keys": [{ "future": 1 }] }),
            json!({ "keys": { "k": { "future": 1 } } }),
            json!({ "keys": { "k": { "role": "future" } } }),
            json!({ "keys": { "k": { "s3": { "future": 1 } } } }),
            json!({ "keys": { "k": { "iam": { "future": 1 } } } }),
            json!({ "keys": { "k": { "more_scopes": [{ "verbs": ["future"] }] } } }),
            json!({ "hooks": { "h": { "future": 1 } } }),
            json!({ "hooks": { "h": { "format": "future" } } }),
            json!({ "hooks": { "h": { "seeds": { "future": 1 } } } }),
            json!({ "hooks": { "h": { "filters": [{ "kinds": ["future"] }] } } }),
            with_config("[[allow]]\nverbs = ['future']"),
            with_config("quota = '1 future'"),
        ];
        for document in configs.iter().chain(&others) {
            for &(level, _) in RELEASED {
                let message = check_level(document, level).unwrap_err().message;
                assert!(
                    message.starts_with(&format!("\"future\" needs feature level {UNRELEASED}")),
                    "{message}"
                );
            }
            assert_eq!(check_level(document, UNRELEASED), Ok(()));
        }
    }

    #[test]
    fn policies_that_0_3_0_cannot_read_wait_for_level_5() {
        for (field, value, is_old) in [
            ("Resource", json!(["arn:aws:s3:::a*/*", "arn:aws:s3:::a/b*", "arn:aws:s3:::*"]), true),
            ("Effect", json!("Deny"), false),
            ("Principal", json!("*"), false),
            ("Resource", json!("arn:aws:s3:::a/*.jpg"), false),
            ("Resource", json!("arn:aws:s3:::a*/b"), false),
            ("Resource", json!("arn:aws:s3:::a/${aws:username}/*"), false),
            ("Action", json!("s3:*Bucket"), false),
            ("Action", json!("admin:ServerInfo"), false),
            ("Condition", json!({ "StringNotLike": { "s3:prefix": "a" } }), false),
        ] {
            let mut statement = json!({ "Effect": "Allow", "Action": "s3:*", "Resource": "arn:aws:s3:::a" });
            statement[field] = value;
            let text = json!({ "Statement": [statement] }).to_string();
            for document in [
                json!({ "policies": { "p": text } }),
                json!({ "keys": { "k": { "iam": { "policy": text } } } }),
            ] {
                assert_eq!(check_level(&document, FeatureLevel::PINS).is_ok(), is_old, "{text}");
            }
        }
    }

    #[test]
    fn merge_bases_wait_for_level_5() {
        let document = json!({ "bases": { "any": {} } });
        assert!(check_level(&document, FeatureLevel::PINS).is_err());
        assert_eq!(check_level(&document, FeatureLevel::MERGE), Ok(()));
    }

    #[test]
    fn only_the_newest_level_lacks_a_list() {
        assert_eq!(UNRELEASED, FeatureLevel::SUPPORTED, "freeze the names of the last release");
    }
}
