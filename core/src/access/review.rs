//! What an administrator is told about new bucket settings: how they differ from the old ones, and likely mistakes.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use super::{BucketPolicy, Effect, Limits, PublicStatement, Rule, Verb};
use crate::site::Website;
use crate::versions::{DefaultRetention, ExpiryRule, UndoPolicy, Versioning};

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
        let only = of.public.iter().filter(|statement| !other.public.contains(statement));
        changes
            .extend(only.map(|statement| format!("{word} public statement: {}", describe_public(statement))));
        let only = of.undo.expiry.iter().filter(|rule| !other.undo.expiry.contains(rule));
        changes
            .extend(only.map(|rule| format!("{word} expiry rule {:?}: {}", rule.id, describe_expiry(rule))));
    }
    let mut warnings =
        Vec::from_iter(new.undo.expiry.iter().filter_map(|rule| expiry_mistake(rule, &new.undo)));
    if new.rules.is_empty() && !old.rules.is_empty() {
        warnings.push("all rules were removed: users have lost their access to this bucket".to_string());
    }
    // A rule's id changes with its prefix, issuer and claims, and links and grants name the rules that they rest on.
    let shares = |rule: &&Rule| rule.verbs.contains(&Verb::Share) || rule.verbs.contains(&Verb::Grant);
    for rule in old.rules.iter().filter(shares).filter(|rule| new.rules.iter().all(|kept| kept.id != rule.id))
    {
        warnings.push(format!(
            "the links and grants that were made under the rule for {:?} stop working, until a rule has its prefix, issuer and claims again",
            rule.prefix.to_string()
        ));
    }
    if new.website.is_some() && !new.public_read && new.public.is_empty() {
        warnings.push("visitors of the website are anonymous: it needs public_read = true".to_string());
    }
    // Supabase's and Auth0's, and Clerk's.
    for name in
        new.grants.names().filter(|name| name.contains("user_metadata") || name.contains("unsafe_metadata"))
    {
        warnings.push(format!("grants: users can edit the claim {name:?}, and so take the grants of others"));
    }
    if new.acl != old.acl && new.acl.verbs().contains(&Verb::List) && !new.public_read {
        warnings.push(
            "acl lets anybody list the keys, but not read the objects: public_read does that".to_string(),
        );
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

/// Whether `new` may allow somebody more than `old` does, or delete something sooner.
pub fn loosens(old: &BucketPolicy, new: &BucketPolicy) -> bool {
    fn adds<T: PartialEq>(old: &[T], new: &[T]) -> bool {
        new.iter().any(|item| !old.contains(item))
    }
    let (kept, keeps) = (old.undo.keep, new.undo.keep);
    let keeps_lock = |old: DefaultRetention| {
        keeps.retention.is_some_and(|new| new.mode == old.mode && new.duration_ms >= old.duration_ms)
    };
    let public = |policy: &BucketPolicy, effect| {
        Vec::from_iter(policy.public.iter().filter(|statement| statement.effect == effect).cloned())
    };
    new.public_read && !old.public_read
        || adds(&public(old, Effect::Allow), &public(new, Effect::Allow))
        || new.is_public() && adds(&public(new, Effect::Deny), &public(old, Effect::Deny))
        || new.object_acls && !old.object_acls
        || adds(old.acl.verbs(), new.acl.verbs())
        || adds(&old.rules, &new.rules)
        || new.website.is_some() && old.website.is_none()
        || adds(old.grants.email.as_slice(), new.grants.email.as_slice())
        || adds(&old.grants.groups, &new.grants.groups)
        || !old.cors_origins.is_empty()
            && (new.cors_origins.is_empty() || adds(&old.cors_origins, &new.cors_origins))
        || adds(&old.undo.expiry, &new.undo.expiry)
        || old.undo.has_versions()
            && trash_ms(&new.undo).unwrap_or(u64::MAX) < trash_ms(&old.undo).unwrap_or(u64::MAX)
        || kept.versioning == Versioning::Enabled && keeps.versioning != Versioning::Enabled
        || !kept.retention.is_none_or(keeps_lock)
}

fn describe_public(PublicStatement { effect, verbs, keys }: &PublicStatement) -> String {
    let verbs = Vec::from_iter(verbs.iter().map(|verb| verb.name())).join(", ");
    let keys = Vec::from_iter(keys.iter().map(|key| format!("{:?}", key.to_string()))).join(", ");
    match effect {
        Effect::Allow => format!("anybody may {verbs} {keys}"),
        Effect::Deny => format!("no public right to {verbs} {keys}"),
    }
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
    let of_site = |value: fn(&Website) -> Option<String>| {
        policy.website.as_ref().and_then(value).unwrap_or("none".to_string())
    };
    let own = [
        ("public_read", policy.public_read.to_string()),
        ("acl", policy.acl.name().to_string()),
        ("object_acls", policy.object_acls.to_string()),
        ("cors_origins", list(&policy.cors_origins)),
        ("image_sizes", policy.image_sizes.to_string()),
        ("versioning", policy.undo.keep.versioning.name().to_string()),
        ("trash", trash_ms(&policy.undo).map_or("none".to_string(), age_text)),
        ("lock", lock(&policy.undo)),
        (
            "grants.email",
            policy.grants.email.as_ref().map_or("none".to_string(), |claims| claims.join(", verified by ")),
        ),
        ("grants.groups", format!("{:?}", policy.grants.groups)),
        ("website.domains", of_site(|site| Some(site.domains.join(" ")))),
        ("website.index", of_site(|site| Some(site.index.clone()))),
        ("website.fallback", of_site(|site| site.fallback.clone())),
        ("website.not_found", of_site(|site| site.not_found.clone())),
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

fn trash_ms(policy: &UndoPolicy) -> Option<u64> {
    policy.trash.as_ref()?.versions_after_ms
}

fn lock(policy: &UndoPolicy) -> String {
    match policy.keep.retention {
        Some(default) => format!("{} for {}", default.mode.name(), age_text(default.duration_ms)),
        None => if policy.has_lock { "without default retention" } else { "none" }.to_string(),
    }
}

/// A duration as the settings take it. Their year has 365.25 days, and their month 30.44.
pub fn age_text(ms: u64) -> String {
    let units = [
        (86_400_000, "d"),
        (31_557_600_000, "y"),
        (2_630_016_000, "months"),
        (3_600_000, "h"),
        (60_000, "min"),
        (1000, "s"),
    ];
    let (length, unit) =
        units.into_iter().find(|(length, _)| ms.is_multiple_of(*length)).unwrap_or((1, "ms"));
    format!("{}{unit}", ms / length)
}

fn expiry_mistake(rule: &ExpiryRule, policy: &UndoPolicy) -> Option<String> {
    let removes_versions = rule.versions_after_ms.or(rule.keep_versions.map(|_| 0));
    let is_unfiltered =
        rule.prefix.is_empty() && rule.tags.is_empty() && rule.larger_than.or(rule.smaller_than).is_none();
    let mistake = if rule.is_disabled {
        return None;
    } else if is_unfiltered && rule.after_ms.or(rule.on_unix_ms).is_some() && !policy.has_versions() {
        "it has no filter, so it deletes every object of the bucket for good"
    } else if removes_versions.is_some() && !policy.has_versions() {
        "it names noncurrent versions, and the bucket keeps none: add `versioning = true`"
    } else if removes_versions.is_some_and(|age_ms| Some(age_ms) < trash_ms(policy)) {
        "it removes versions sooner than `trash` does"
    } else if removes_versions.zip(trash_ms(policy)).is_some_and(|(age_ms, trash_ms)| age_ms > trash_ms) {
        "`trash` removes its versions sooner: use `versioning = true` in place of `trash`"
    } else if rule.prefix.contains(['{', '*']) || rule.prefix.starts_with('/') {
        "its prefix is taken literally, with its braces, `*` or leading slash"
    } else {
        return None;
    };
    Some(format!("expiry rule {:?}: {mistake}", rule.id))
}

fn describe_expiry(rule: &ExpiryRule) -> String {
    let parts = [
        rule.is_disabled.then(|| "disabled".to_string()),
        Some(format!("under {:?}", rule.prefix)),
        (!rule.tags.is_empty()).then(|| format!("tags {:?}", rule.tags)),
        rule.larger_than.map(|bytes| format!("larger than {bytes} bytes")),
        rule.smaller_than.map(|bytes| format!("smaller than {bytes} bytes")),
        rule.after_ms.map(|ms| format!("objects after {}", age_text(ms))),
        rule.on_unix_ms.map(|ms| format!("objects from Unix time {} on", ms / 1000)),
        rule.versions_after_ms.map(|ms| format!("noncurrent versions after {}", age_text(ms))),
        rule.keep_versions.map(|count| format!("keeps {count} noncurrent versions")),
        rule.markers.then(|| "lone delete markers".to_string()),
        rule.uploads_after_ms.map(|ms| format!("unfinished uploads after {}", age_text(ms))),
    ];
    Vec::from_iter(parts.into_iter().flatten()).join("; ")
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
