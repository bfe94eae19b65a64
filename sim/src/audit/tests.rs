//! The model keeps up with the product: every verb and every bucket setting has a generator.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use node::objects::parse_bucket_config;
use serde_json::Value;

use super::settings::{Settings, VERBS};
use crate::random::Random;

/// Each type with verbs, and how a generator comes to it.
const APIS: [(&str, &[&str]); 11] = [
    ("AdminApi", &["admin"]),
    ("SettingsEditor", &["editor", "settings(&s.context)?", "settings(&with_attributes(&s))?", "admin"]),
    ("HookApi", &["hooks", "hooks(&s.context)?"]),
    ("Sharing", &["api", "delegations()"]),
    ("Grants", &["grants"]),
    ("ObjectApi", &["api"]),
    ("VersionApi", &["versions", "versions(&s.context)", "versions(&s.context.renewed())"]),
    ("Multipart", &["multipart()", "uploads"]),
    ("Resumable", &["resumable()", "appends"]),
    ("Shares", &["shares()"]),
    ("Watches", &["watches()"]),
];
/// Steps of other verbs, which front ends also take by themselves.
const NO_VERBS: [&str; 9] = [
    "may",
    "policy",
    "has_key",
    "before_refusal",
    "admit_url",
    "for_call",
    "s3_key_for",
    "pace",
    "thumbnail_options",
];
/// Probes and steps of a rotation, which no caller's token reaches; helpers of the editor; and S3's form of `HookApi::put`.
const NO_COMMANDS: [&str; 9] = [
    "reaches_quorums",
    "may_stop",
    "adopt_first_key",
    "document",
    "change",
    "write",
    "has_objects",
    "check_bucket_is_empty",
    "set_filters",
];
/// Users write to the model's buckets, which a website forbids. `actors::site` has its workload and its oracle.
const OF_WEBSITES: [&str; 4] = ["website", "open_site", "learn_sites", "follow_domains"];

#[test]
fn every_verb_has_a_generator() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap();
    let generators = fs::read_dir(root.join("sim/src/audit"))
        .unwrap()
        .map(|file| fs::read_to_string(file.unwrap().path()).unwrap());
    let generators = String::from_iter(generators).replace(char::is_whitespace, "");
    let mut sources = crate::reach::product_sources(root).unwrap();
    sources.retain(|path| {
        ["node/objects", "node/access/src/grants", "node/access/src/editor.rs", "node/hooks"]
            .iter()
            .any(|part| path.starts_with(root.join(part)))
    });
    let sources = String::from_iter(sources.iter().map(|path| fs::read_to_string(path).unwrap()));
    for (api, receivers) in APIS {
        let blocks = sources
            .split("\nimpl")
            .filter(|block| block.lines().next().unwrap().split([' ', '<']).any(|word| word == api));
        let methods =
            blocks.flat_map(|block| block.split("\n}").next().unwrap().split("pub async fn ").skip(1));
        let verbs = Vec::from_iter(methods.filter_map(|method| method.split(['(', '<']).next()));
        assert!(!verbs.is_empty(), "{api} was not found");
        for verb in verbs
            .into_iter()
            .filter(|verb| ![&NO_VERBS[..], &NO_COMMANDS, &OF_WEBSITES].concat().contains(verb))
        {
            assert!(
                receivers.iter().any(|it| generators.contains(&format!("{it}.{verb}("))),
                "no generator calls {api}::{verb}"
            );
        }
    }
    assert_eq!(holdfast_core::access::Verb::ALL.map(|verb| verb.name()), VERBS);
}

#[test]
fn every_bucket_setting_is_drawn() {
    let drawn = Vec::from_iter(
        (0..500).map(|seed| Settings::default().next(true, &mut Random::new(seed, "settings")).text()),
    );
    drawn.iter().for_each(|text| drop(parse_bucket_config(text).expect(text)));
    for (table, pointer) in [
        ("", ""),
        ("[lock]", "/lock"),
        ("[grants]", "/grants"),
        ("[[expire]]", "/expire/0"),
        ("[[allow]]", "/allow/0"),
    ] {
        // The parser names all that it knows.
        let error = parse_bucket_config(&format!("{table}\nunknown = 1")).unwrap_err().message;
        let names = Vec::from_iter(
            error.split('`').skip(3).step_by(2).filter(|name| !name.contains('-') && *name != "id"),
        );
        assert!(names.len() > 1, "{error}");
        for name in names.into_iter().filter(|name| !OF_WEBSITES.contains(name)) {
            let value = |text: &String| {
                Some(text.parse::<Value>().unwrap().pointer(&format!("{pointer}/{name}"))?.to_string())
            };
            assert!(
                BTreeSet::from_iter(drawn.iter().filter_map(value)).len() > 1,
                "{table} {name} is not drawn"
            );
        }
    }
}
