//! Properties of access rules.

use holdfast_core::access::{
    Action, Audience, Authority, BucketPolicy, Caller, Claims, Delegation, Denial, KeyRights, Limits, Link,
    Path, Permit, Pin, Rule, Scope, TokenBucket, Verb, decide, depends_on_acl, pin, restrict,
};
use holdfast_core::condition::Condition;
use holdfast_core::term::{Ballot, Version};
use proptest::prelude::*;
use proptest::sample::{select, subsequence};

/// Few characters, so that values collide, and all that escaping is about.
const TEXT: &str = "(a|b|/|%|%2F|%25){0,3}";
/// Folders that the rules of [`any_rules`] often cover.
const FOLDER: &str = "(a/|b/|aa/){0,2}";

fn rule(prefix: &str, verbs: &[Verb]) -> Rule {
    Rule {
        id: 1,
        prefix: prefix.parse().unwrap(),
        verbs: verbs.to_vec(),
        issuer: Some("default".into()),
        claims: Claims::new(),
        owner: false,
        limits: Limits::default(),
    }
}

fn policy(rules: Vec<Rule>) -> BucketPolicy {
    BucketPolicy { rules, ..BucketPolicy::default() }
}

fn user(issuer: &str, sub: &str) -> Caller {
    Caller::User {
        grant: None,
        issuer: issuer.into(),
        claims: [("sub".into(), vec![sub.into()]), ("groups".into(), vec!["a".into(), "b/".into()])].into(),
    }
}

fn action(verb: Verb, key: &str) -> Action<'_> {
    Action { bucket: "b", key, verb, size: 5, content_type: Some("image/png"), origin: None }
}

fn any_rules() -> impl Strategy<Value = Vec<Rule>> {
    let prefix = select(&["", "a", "{sub}/", "{groups}/", "a{sub}/", "{groups}/{sub}/"][..]);
    let one = (prefix, subsequence(Verb::ALL.to_vec(), 0..=6), proptest::option::of(0..10_u64));
    proptest::collection::vec(
        one.prop_map(|(prefix, verbs, max_size)| Rule {
            limits: Limits { max_size, ..Limits::default() },
            ..rule(prefix, &verbs)
        }),
        0..4,
    )
}

fn any_verb() -> impl Strategy<Value = Verb> {
    select(Verb::ALL.to_vec())
}

fn delegated(
    policy: &BucketPolicy,
    maker: &Caller,
    path: Path,
    verbs: &[Verb],
    audience: Audience,
) -> Delegation {
    Delegation {
        authority: Authority::Root,
        rules: Delegation::rules_of(policy, maker, "b", path.as_str(), verbs),
        bucket: "b".into(),
        path,
        verbs: verbs.into(),
        pin: Pin::default(),
        max_size: None,
        audience,
        expires_unix_ms: u64::MAX,
    }
}

/// A caller who has nothing but the delegation.
fn holder(delegation: Delegation) -> Caller {
    if delegation.is_grant() {
        Caller::User { issuer: "none".into(), claims: Claims::new(), grant: Some(delegation.into()) }
    } else {
        Caller::Link(Link { delegation: delegation.into(), grant: None })
    }
}

fn any_maker() -> impl Strategy<Value = Caller> {
    let key = (FOLDER, subsequence(Verb::ALL.to_vec(), 6..=9)).prop_map(|(prefix, verbs)| {
        Caller::Key(KeyRights { scopes: vec![Scope { bucket: None, prefix, verbs }], ..KeyRights::all() })
    });
    prop_oneof![1 => key, 3 => "a|b".prop_map(|sub| user("default", &sub))]
}

#[test]
fn the_released_authorities_keep_their_text() {
    for (text, authority) in [
        ("", Authority::Nobody),
        ("root", Authority::Root),
        ("root:1f", Authority::RootKey("1f".into())),
        ("key:1f", Authority::Key("1f".into())),
        ("issuer:1f", Authority::IssuerKeys("1f".into())),
        ("admin-role:1f", Authority::Role(holdfast_core::access::StaffRole::Admin, "1f".into())),
        ("monitor-role:1f", Authority::Role(holdfast_core::access::StaffRole::Monitor, "1f".into())),
        ("issuer-name:a:b", Authority::Issuer("a:b".into())),
    ] {
        assert_eq!(authority.to_string(), text);
        assert_eq!(Authority::decode(text), authority);
    }
    assert_eq!(Authority::decode("admin:1f"), Authority::Nobody);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2000))]

    /// Also after renames by others, and after the rules have changed.
    #[test]
    fn a_delegation_never_exceeds_its_maker(
        mut rules in any_rules(),
        edits in proptest::collection::vec((subsequence(Verb::ALL.to_vec(), 4..=9), proptest::bool::weighted(0.2)), 4),
        maker in any_maker(),
        folders in proptest::collection::vec(FOLDER, 1..4),
        name in "x?",
        verbs in subsequence(Verb::ALL[..6].to_vec(), 1..=6),
        audience in select(vec![Audience::Bearer, Audience::Invitee]),
    ) {
        rules.iter_mut().zip(0..).for_each(|(rule, id)| rule.id = id);
        let mut policy = policy(rules);
        let path = Path::new(format!("{}{name}", folders[0]), name.is_empty());
        let mut delegation = delegated(&policy, &maker, path, &verbs, audience);
        let mut absent = maker.clone();
        if let Caller::User { claims, .. } = &mut absent {
            claims.remove("groups");
        }
        for folder in &folders[1..] {
            delegation = delegation.remade_at(&policy, &absent, &format!("{folder}{name}"));
        }
        for (rule, (verbs, owner)) in policy.rules.iter_mut().zip(edits) {
            rule.verbs = verbs;
            rule.owner = owner;
        }
        let holder = holder(delegation.clone());
        for key in folders.iter().flat_map(|folder| ["", "x", "xy", "a/x"].map(|rest| format!("{folder}{rest}"))) {
            for verb in Verb::ALL {
                let Ok(lent) = decide(&policy, &holder, &action(verb, &key)) else { continue };
                prop_assert!(verbs.contains(&verb) && delegation.path.contains(&key));
                let own = decide(&policy, &maker, &action(verb, &key));
                prop_assert!(own.is_ok_and(|own| lent.is_own_only || !own.is_own_only), "{verb:?} {key}");
            }
        }
    }

    #[test]
    fn a_folder_belongs_to_one_user(owner in TEXT, other in TEXT, file in TEXT, verb in any_verb()) {
        let policy = policy(vec![rule("users/{sub}/", &Verb::ALL)]);
        let key = format!("users/{}/{file}", owner.replace('%', "%25").replace('/', "%2F"));
        let may = |caller| decide(&policy, &caller, &action(verb, &key)).is_ok();
        prop_assert_eq!(may(user("default", &owner)), !owner.is_empty());
        prop_assert!(other == owner || !may(user("default", &other)));
        prop_assert!(!may(user("another", &owner)) && !may(Caller::Anonymous) && !may(Caller::Monitor));
    }

    #[test]
    fn rules_allow_the_union_of_what_each_allows(rules in any_rules(), sub in TEXT, key in TEXT, verb in any_verb()) {
        let may = |rules| decide(&policy(rules), &user("default", &sub), &action(verb, &key)).is_ok();
        prop_assert_eq!(rules.iter().any(|rule| may(vec![rule.clone()])), may(rules));
    }

    #[test]
    fn a_listing_shows_only_what_may_be_listed(rules in any_rules(), sub in TEXT, prefix in TEXT, rest in TEXT) {
        let policy = policy(rules);
        let may = |key: &str| decide(&policy, &user("default", &sub), &action(Verb::List, key)).is_ok();
        prop_assert!(!may(&prefix) || may(&(prefix + &rest)));
    }

    #[test]
    fn a_link_has_its_signers_rights_on_one_key(
        mut rules in any_rules(), sub in TEXT, key in TEXT, other in TEXT, verb in any_verb(),
    ) {
        rules.iter_mut().zip(0..).for_each(|(rule, id)| rule.id = id);
        let (signer, policy) = (user("default", &sub), policy(rules));
        let link_with = |verbs: &[Verb]| holder(delegated(&policy, &signer, Path::File(key.clone()), verbs, Audience::Bearer));
        let link = link_with(&Verb::ALL[..5]);
        let may = |caller, key| decide(&policy, caller, &action(verb, key)).is_ok();
        prop_assert_eq!(may(&link, &key), !matches!(verb, Verb::List | Verb::Share | Verb::History | Verb::Purge | Verb::Grant) && may(&signer, &key));
        prop_assert!(other == key || !may(&link, &other));
        let share = link_with(&[Verb::Read, Verb::Share]);
        let allows = |caller, verb| decide(&policy, caller, &action(verb, &key)).is_ok();
        prop_assert_eq!(allows(&share, Verb::Read), allows(&signer, Verb::Read) && allows(&signer, Verb::Share));
    }

    #[test]
    fn a_bucket_of_tokens_keeps_its_rate(gaps_us in proptest::collection::vec(0..100_000_u64, 30..200)) {
        let (mut bucket, mut now_us) = (TokenBucket::default(), 0);
        let taken = gaps_us.iter().filter(|gap| { now_us += **gap; bucket.take(1, 10, now_us) }).count() as u64;
        prop_assert!((20..=21 + now_us / 100_000).contains(&taken));
    }
}

#[test]
fn a_put_takes_effect_exactly_where_its_verb_is_granted() {
    let (version, decisions) = (Version(Ballot::ZERO), [Ok(Permit::default()), Err(Denial::NoGrant)]);
    for asked in [Condition::Always, Condition::IfAbsent, Condition::IfPresent, Condition::IfVersion(version)]
    {
        for (create, replace) in
            decisions.into_iter().flat_map(|create| decisions.map(|replace| (create, replace)))
        {
            let writes = |current| {
                restrict(asked, create, replace).is_ok_and(|(condition, _)| condition.holds(current))
            };
            assert_eq!(writes(None), create.is_ok() && asked.holds(None));
            assert_eq!(writes(Some(version)), replace.is_ok() && asked.holds(Some(version)));
        }
    }
}

#[test]
fn an_owner_rule_narrows_only_what_no_other_rule_allows() {
    let policy = policy(vec![rule("open/", &[Verb::Delete]), Rule { owner: true, ..rule("", &Verb::ALL) }]);
    let own_only = |verb, key| {
        decide(&policy, &user("default", "ann"), &action(verb, key)).map(|permit| permit.is_own_only)
    };
    assert_eq!(
        Verb::ALL.map(|verb| own_only(verb, "k")),
        [
            Ok(true),
            Err(Denial::NoGrant),
            Ok(false),
            Ok(true),
            Ok(true),
            Ok(true),
            Ok(true),
            Ok(true),
            Ok(true)
        ]
    );
    assert_eq!(own_only(Verb::Delete, "open/k"), Ok(false));
}

#[test]
fn a_pinned_write_takes_effect_only_on_the_state_that_was_read() {
    let [own, later] = [1, 2].map(|seq| Version(Ballot { seq, ..Ballot::ZERO }));
    let of_versions = [own, later].map(Condition::IfVersion);
    for asked in [Condition::Always, Condition::IfAbsent, Condition::IfPresent].into_iter().chain(of_versions)
    {
        for (read, now) in [None, Some(own)]
            .into_iter()
            .flat_map(|read| [None, Some(own), Some(later)].map(|now| (read, now)))
        {
            assert_eq!(
                pin(asked, read).holds(now),
                now == read && asked.holds(now),
                "{asked:?} {read:?} {now:?}"
            );
        }
    }
}

#[test]
fn a_type_is_judged_as_a_browser_reads_it() {
    let policy = BucketPolicy {
        limits: Limits { types: vec!["image/*".into(), "text/plain".into()], ..Limits::default() },
        ..BucketPolicy::default()
    };
    let may = |given| {
        decide(&policy, &Caller::Admin, &Action { content_type: Some(given), ..action(Verb::Create, "k") })
            .is_ok()
    };
    assert!(["IMAGE/png", "text/plain; charset=utf-8"].into_iter().all(may));
    assert!(
        !["text/html", "image/png,text/html", "image/png;a=b,text/html", "images/png", "text/plainer"]
            .into_iter()
            .any(may)
    );
}

#[test]
fn an_allowance_has_the_widest_limits_of_the_rules_within_those_of_the_bucket() {
    let limits = |max_size, types: &[&str], quota| Limits {
        max_size: Some(max_size),
        types: types.iter().map(|name| (*name).into()).collect(),
        quota: Some(quota),
    };
    let rules = vec![
        Rule { limits: limits(10, &["image/*"], 100), ..rule("{sub}/", &[Verb::Create]) },
        Rule {
            limits: limits(50, &["video/mp4", "text/html"], 200),
            ..rule("{sub}/", &[Verb::Replace, Verb::Create])
        },
        rule("", &[Verb::List]),
    ];
    let policy = BucketPolicy { limits: limits(40, &["image/png", "video/*"], 900), ..policy(rules) };
    let of = |caller: &Caller, prefix| {
        let found = holdfast_core::access::allowance(&policy, caller, "b", prefix);
        (found.quotas, found.max_size, found.types.join(" "))
    };
    let ann = user("default", "ann");
    assert_eq!(of(&ann, "ann/2026/"), (vec![(200, 4), (900, 0)], Some(40), "image/png video/mp4".into()));
    assert_eq!(of(&ann, "bob/"), (vec![], None, String::new()));
    assert_eq!(of(&Caller::Admin, "ann/"), (vec![(900, 0)], Some(40), "image/png video/*".into()));
}

#[test]
fn a_buckets_acl_means_what_it_does_on_aws() {
    for (acl, allowed) in
        [("private", ""), ("public-read", "list"), ("public-read-write", "list create replace delete")]
    {
        let policy = BucketPolicy { acl: acl.parse().unwrap(), ..BucketPolicy::default() };
        let verbs = Verb::ALL
            .into_iter()
            .filter(|verb| decide(&policy, &Caller::Anonymous, &action(*verb, "k")).is_ok());
        assert_eq!(Vec::from_iter(verbs.map(Verb::name)).join(" "), allowed);
    }
}

#[test]
fn an_objects_acl_counts_only_for_reads_where_the_bucket_allows_them() {
    let policy =
        BucketPolicy { object_acls: true, cors_origins: vec!["https://a".into()], ..BucketPolicy::default() };
    let read = action(Verb::Read, "k");
    assert!(depends_on_acl(&policy, &Caller::Anonymous, &read));
    let release_file = action(Verb::Read, "releases/1-0123456789abcdef/pay.csv");
    assert!(!depends_on_acl(&policy, &Caller::Anonymous, &release_file));
    assert!(!depends_on_acl(&BucketPolicy::default(), &Caller::Anonymous, &read));
    assert!(!depends_on_acl(&policy, &Caller::Anonymous, &action(Verb::History, "k")));
    assert!(!depends_on_acl(&policy, &Caller::Anonymous, &Action { origin: Some("https://b"), ..read }));
}
