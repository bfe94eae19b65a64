//! The limits on a caller's writes under a prefix, for display. [`decide()`] judges each write by itself.

use alloc::string::String;
use alloc::vec::Vec;

use super::decide::is_of_type;
use super::{Action, BucketPolicy, Caller, Limits, Verb, decide};

/// The outer bounds of what a caller may write. Where several rules apply, the most generous value of each limit counts.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct Allowance {
    /// Each quota in bytes, with the length of the prefix that it applies to: the rule's first, then the bucket's.
    pub quotas: Vec<(u64, usize)>,
    /// The largest object, in bytes.
    pub max_size: Option<u64>,
    /// Media types. Empty: any.
    pub types: Vec<String>,
}

/// For writes under `prefix`. It has no limits if the caller may not write there at all.
pub fn allowance(policy: &BucketPolicy, caller: &Caller, bucket: &str, prefix: &str) -> Allowance {
    let actions = [Verb::Create, Verb::Replace].map(|verb| Action {
        bucket,
        key: prefix,
        verb,
        size: 0,
        content_type: None,
        origin: None,
    });
    let Some(permit) = actions.iter().find_map(|action| decide(policy, caller, action).ok()) else {
        return Allowance::default();
    };
    let rules = policy.rules.iter().filter(|rule| {
        permit.rule.is_some() && actions.iter().any(|action| rule.judge(caller, action).is_ok())
    });
    let of_rules = rules.map(|rule| rule.limits.clone()).reduce(widest).unwrap_or_default();
    let of_bucket = &policy.limits;
    let allowed_by = |list: &[String], given: &String| {
        list.is_empty() || list.iter().any(|allowed| is_of_type(given, allowed))
    };
    let types = of_rules.types.iter().chain(&of_bucket.types);
    let mut types: Vec<_> = types
        .filter(|given| allowed_by(&of_rules.types, given) && allowed_by(&of_bucket.types, given))
        .cloned()
        .collect();
    types.sort();
    types.dedup();
    Allowance {
        quotas: permit.quota.into_iter().chain(of_bucket.quota.map(|bytes| (bytes, 0))).collect(),
        max_size: of_rules.max_size.into_iter().chain(of_bucket.max_size).min(),
        types,
    }
}

fn widest(one: Limits, other: Limits) -> Limits {
    let is_any_type = one.types.is_empty() || other.types.is_empty();
    Limits {
        max_size: one.max_size.zip(other.max_size).map(|(one, other)| one.max(other)),
        types: if is_any_type { Vec::new() } else { [one.types, other.types].concat() },
        quota: None,
    }
}
