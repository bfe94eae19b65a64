//! What an administrator is told about new bucket settings: how they differ from the old ones, and likely mistakes.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use super::{BucketPolicy, Limits, Rule, Verb};

/// Sentences for people.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct Review {
    /// One for each setting or rule that differs.
    pub changes: Vec<String>,
    /// Settings that are valid, but probably not what was meant.
    pub warnings: Vec<String>,
}

/// Compares two policies. `issuers`: the names of the configured ones.
pub fn review(old: &BucketPolicy, new: &BucketPolicy, issuers: &[&str]) -> Review {
    let settings = settings(old).into_iter().zip(settings(new)).filter(|(old, new)| old != new);
    let mut changes: Vec<_> =
        settings.map(|((name, old), (_, new))| format!("{name}: {old} -> {new}")).collect();
    for (word, of, other) in [("removed", old, new), ("added", new, old)] {
        let only = of.rules.iter().filter(|rule| !other.rules.contains(rule));
        changes.extend(only.map(|rule| format!("{word} rule: {}", describe(rule))));
    }
    let mut warnings = Vec::new();
    if new.rules.is_empty() && !old.rules.is_empty() {
        warnings.push("all rules were removed: users have lost their access to this bucket".to_string());
    }
    for (number, rule) in (1..).zip(&new.rules) {
        warnings.extend(mistakes(rule, issuers).map(|mistake| format!("rule {number}: {mistake}")));
        for (wider_number, wider) in (1..).zip(&new.rules).filter(|(_, wider)| includes(wider, rule)) {
            warnings
                .extend(bypass(rule, wider).map(|how| format!("rule {number}: rule {wider_number} {how}")));
        }
    }
    Review { changes, warnings }
}

fn mistakes(rule: &Rule, issuers: &[&str]) -> impl Iterator<Item = String> {
    let prefix = rule.prefix.to_string();
    let unknown =
        rule.issuer.as_deref().filter(|issuer| !issuers.contains(issuer)).map(|issuer| {
            match issuers.iter().find(|known| known.eq_ignore_ascii_case(issuer.trim())) {
                Some(meant) => {
                    format!("there is no issuer {issuer:?}, so it allows nobody: did you mean {meant:?}?")
                }
                None => format!(
                    "there is no issuer {issuer:?}, so it allows nobody until `holdfast issuer set` adds it"
                ),
            }
        });
    let has_space = prefix.split('/').any(|segment| segment.trim() != segment);
    let space = has_space.then(|| {
        format!("the prefix {prefix:?} has a space at an end or beside a slash, which keys must have too")
    });
    let slash = prefix
        .starts_with('/')
        .then(|| format!("the prefix {prefix:?} covers only keys that begin with a slash"));
    [unknown, space, slash].into_iter().flatten()
}

/// Whether `wider` evidently covers all the callers and keys of `rule`.
fn includes(wider: &Rule, rule: &Rule) -> bool {
    (wider.issuer.is_none() || wider.issuer == rule.issuer)
        && wider.claims.iter().all(|(name, values)| rule.claims.get(name) == Some(values))
        && rule.prefix.to_string().starts_with(&wider.prefix.to_string())
}

/// How `wider` lets the callers of `rule` get around its `owner` or its limits.
fn bypass(rule: &Rule, wider: &Rule) -> Option<String> {
    let replaces = wider.verbs.contains(&Verb::Replace);
    if rule.owner && !wider.owner {
        // Reading everything and changing one's own is a usual pair of rules.
        if replaces {
            return Some("lets the same users replace any object and so become its owner".to_string());
        }
        if [rule, wider].iter().all(|each| each.verbs.contains(&Verb::Delete)) {
            return Some("lets the same users delete any object, whoever owns it".to_string());
        }
    }
    let lifted = limits(&rule.limits).into_iter().zip(limits(&wider.limits));
    let lifted = lifted.filter(|((_, own), (_, other))| own != UNLIMITED && other == UNLIMITED);
    let names: Vec<_> = lifted.map(|((name, _), _)| name).collect();
    // A rule that also creates is an alternative with limits of its own.
    let only_replaces = replaces && !wider.verbs.contains(&Verb::Create);
    (only_replaces && rule.verbs.contains(&Verb::Create) && !names.is_empty()).then(|| {
        format!(
            "lets the same users replace objects without its {}: repeat the limits there",
            names.join(", ")
        )
    })
}

fn settings(policy: &BucketPolicy) -> Vec<(&'static str, String)> {
    let own = [
        ("public_read", policy.public_read.to_string()),
        ("cors_origins", list(&policy.cors_origins)),
        ("image_sizes", policy.image_sizes.to_string()),
    ];
    own.into_iter().chain(limits(&policy.limits)).collect()
}

const UNLIMITED: &str = "any";

fn limits(Limits { max_size, types, quota }: &Limits) -> [(&'static str, String); 3] {
    let bytes = |bytes: &Option<u64>| bytes.map_or(UNLIMITED.to_string(), |bytes| format!("{bytes} bytes"));
    [("max_size", bytes(max_size)), ("types", list(types)), ("quota", bytes(quota))]
}

fn list(texts: &[String]) -> String {
    if texts.is_empty() { UNLIMITED.to_string() } else { texts.join(" ") }
}

fn describe(rule: &Rule) -> String {
    let who = rule.issuer.as_ref().map_or("anyone".to_string(), |issuer| format!("users of {issuer:?}"));
    let verbs: Vec<_> = rule.verbs.iter().map(|verb| verb.name()).collect();
    let mut text = format!("{who} may {} under {:?}", verbs.join(", "), rule.prefix.to_string());
    if rule.owner {
        text += "; own objects only";
    }
    if !rule.claims.is_empty() {
        text += &format!("; claims {:?}", rule.claims);
    }
    for (name, limit) in limits(&rule.limits).into_iter().filter(|(_, limit)| limit != UNLIMITED) {
        text += &format!("; {name} {limit}");
    }
    text
}
