//! Who reaches old versions, what they cost, and what a lock withstands.

use futures_util::TryStreamExt as _;
use holdfast::{GetOptions, LockChange, Purge, Retention, RetentionMode, VersionInfo, VersionOptions};
use holdfast_proto::v1;
use prost::Message as _;

use super::*;
use crate::scene::play;

const KEY: &str = "users/alice/file";
const LARGE: usize = 3 << 20;

fn plain() -> VersionOptions {
    VersionOptions::default()
}

async fn put(client: &Client, key: &str, body: impl Into<Vec<u8>>) -> holdfast::ObjectInfo {
    client.put("b", key, body.into(), Default::default()).await.unwrap()
}

async fn versions(client: &Client, key: &str) -> Vec<VersionInfo> {
    client.versions("b", key).try_collect().await.unwrap()
}

async fn key_with(bed: &Bed, verbs: &[&str]) -> Client {
    let verbs = verbs.iter().map(|verb| (*verb).to_owned()).collect();
    let key = bed.admin.create_key(AccessKey {
        name: "app".into(),
        role: "data".into(),
        verbs,
        ..AccessKey::default()
    });
    client(bed.cluster.urls(), &key.await.unwrap().token)
}

#[test]
fn existing_rights_reach_no_old_version() {
    play(async {
        let bed = Bed::start(3, &format!("trash = '30d'\npublic_read = true\n{OWN_FOLDER}"), &[]).await;
        let (alice, app) =
            (bed.user("alice"), key_with(&bed, &["read", "list", "create", "replace", "delete"]).await);
        let secret = put(&alice, KEY, vec![1; LARGE]).await;
        let request = v1::GetRequest { bucket: "b".into(), key: KEY.into(), ..Default::default() };
        let upload =
            v1::GetResponse::decode(&*bed.rpc("", "Objects/Get", &[request.encode_to_vec()]).unwrap())
                .unwrap()
                .upload;
        let url = alice.sign("b", KEY, Default::default()).await.unwrap();
        put(&alice, KEY, "harmless").await;
        let old = versions(&bed.admin, KEY).await.remove(1).version_id;

        let (anonymous, signed) =
            (Client::connect(bed.cluster.urls()).unwrap(), client(bed.cluster.urls(), &url.token));
        for caller in [&alice, &app, &anonymous, &signed] {
            let refusals = [
                code(caller.get_version("b", KEY, &old, GetOptions::default()).await),
                code(caller.versions("b", KEY).try_next().await),
                code(caller.trash("b", "users/alice/").try_next().await),
                code(caller.restore_version("b", KEY, &old, plain()).await),
                code(caller.undelete("b", KEY, plain()).await),
                code(caller.purge("b", KEY, Purge::Old, plain()).await),
                code(caller.rewind("b", "users/alice/", secret.modified_unix_ms, false).await),
            ];
            assert!(
                refusals.iter().all(|code| matches!(code, Some(Code::Forbidden | Code::Unauthenticated))),
                "{refusals:?}"
            );
        }
        assert_eq!(
            bed.ask("", "GET", &format!("/o/b/{KEY}?version={}", secret.version), &[], b"").status,
            404
        );
        // The upload's id is known from the time when it was current.
        for version_id in [String::new(), old.clone()] {
            let (size, hash) = (secret.size, secret.hash.to_vec().into());
            let chunk = v1::ReadChunkRequest {
                bucket: "b".into(),
                key: KEY.into(),
                upload: upload.clone(),
                size,
                hash,
                index: 0,
                version_id,
                hold: false,
            };
            assert!(bed.rpc("", "Chunks/Read", &[chunk.encode_to_vec()]).is_err());
        }
        let auditor = key_with(&bed, &["read", "history"]).await;
        assert_eq!(
            auditor.get_version("b", KEY, &old, GetOptions::default()).await.unwrap().body,
            vec![1; LARGE]
        );
        assert_eq!(code(auditor.purge("b", KEY, Purge::Old, plain()).await), Some(Code::Forbidden));
    });
}

#[test]
fn owners_see_only_their_own_versions() {
    play(async {
        let rules = "versioning = true\n[[allow]]\nprefix = 's/'\nowner = true\nverbs = ['read', 'create', 'replace', 'delete', 'history', 'purge']";
        let bed = Bed::start(1, rules, &[]).await;
        let (alice, bob) = (bed.user("alice"), bed.user("bob"));
        put(&alice, "s/a", "alice's").await;
        alice.delete("b", "s/a", Default::default()).await.unwrap();
        let hers = versions(&alice, "s/a").await.remove(1).version_id;
        assert_eq!(versions(&bob, "s/a").await, []);
        assert_eq!(code(bob.undelete("b", "s/a", plain()).await), Some(Code::Forbidden));
        put(&bob, "s/a", "bob's").await;
        assert_eq!(
            code(bob.get_version("b", "s/a", &hers, GetOptions::default()).await),
            Some(Code::Forbidden)
        );
        for which in [Purge::Version(&hers), Purge::Old, Purge::All] {
            assert_eq!(code(bob.purge("b", "s/a", which, plain()).await), Some(Code::Forbidden));
        }
        assert_eq!(code(alice.restore_version("b", "s/a", &hers, plain()).await), Some(Code::Forbidden));
        assert_eq!(
            alice.get_version("b", "s/a", &hers, GetOptions::default()).await.unwrap().body,
            "alice's"
        );
    });
}

#[test]
fn old_versions_count_until_they_are_purged() {
    play(async {
        let rule = OWN_FOLDER.replace("'read'", "'read', 'history', 'purge'");
        let bed = Bed::start(1, &format!("trash = '30d'\n{rule}quota = 250000\n"), &[]).await;
        let alice = bed.user("alice");
        for byte in [1, 2] {
            put(&alice, KEY, vec![byte; 100_000]).await;
        }
        let usage = alice.usage("b", "users/alice/").await.unwrap();
        assert_eq!(
            (usage.objects, usage.bytes, usage.versions, usage.version_bytes),
            (1, 100_000, 1, 100_000)
        );
        assert_eq!(
            code(alice.put("b", KEY, vec![3; 100_000], Default::default()).await),
            Some(Code::QuotaExceeded)
        );
        alice.delete("b", KEY, Default::default()).await.unwrap();
        assert_eq!(alice.usage("b", "users/alice/").await.unwrap().charged_bytes, 200_000 + 1024);
        assert_eq!(
            code(alice.put("b", KEY, vec![3; 100_000], Default::default()).await),
            Some(Code::QuotaExceeded)
        );
        assert_eq!(code(bed.admin.delete_bucket("b").await), Some(Code::Invalid));

        let mut watch = alice
            .watch("b", holdfast::WatchOptions { prefix: "users/alice/".into(), ..Default::default() })
            .unwrap();
        watch.next().await.unwrap();
        let back = alice.undelete("b", KEY, plain()).await.unwrap();
        let changes = format!("{:?}", watch.next().await.unwrap());
        assert!(changes.contains(KEY) && changes.contains(&format!("{:?}", back.version)), "{changes}");
        assert!(matches!(
            code(alice.purge("b", KEY, Purge::Trash, plain()).await),
            Some(Code::ConditionFailed(_))
        ));
        assert_eq!(alice.purge("b", KEY, Purge::Old, plain()).await.unwrap(), 1);
        put(&alice, KEY, vec![3; 100_000]).await;
    });
}

#[test]
fn no_call_removes_a_locked_version() {
    play(async {
        let bed =
            Bed::start(3, &format!("[lock]\nmode = 'governance'\nretain = '1d'\n{OWN_FOLDER}"), &[]).await;
        let (admin, app) =
            (&bed.admin, key_with(&bed, &["read", "create", "replace", "delete", "history", "purge"]).await);
        let mut bypass = plain();
        bypass.bypass_governance = true;
        let lock = |id: &str, retention, legal_hold| {
            let mut change = LockChange::default();
            (change.version_id, change.retention, change.legal_hold) =
                (Some(id.to_owned()), retention, legal_hold);
            change
        };
        let until =
            |mode, in_s: i64| Some(Some(Retention::new(mode, now_s().saturating_add_signed(in_s) * 1000)));
        for body in ["governed", "complied", "held"] {
            put(&bed.user("alice"), KEY, body).await;
        }
        let [held, complied, governed] = versions(admin, KEY)
            .await
            .into_iter()
            .map(|version| version.version_id)
            .collect::<Vec<_>>()
            .try_into()
            .unwrap();
        admin
            .set_lock("b", KEY, lock(&complied, until(RetentionMode::Compliance, 600), None), bypass)
            .await
            .unwrap();
        app.set_lock("b", KEY, lock(&held, None, Some(true)), plain()).await.unwrap();

        let refusals = [
            code(app.purge("b", KEY, Purge::Version(&governed), plain()).await),
            code(app.purge("b", KEY, Purge::Version(&governed), bypass).await),
            code(admin.purge("b", KEY, Purge::Version(&governed), plain()).await),
            code(admin.purge("b", KEY, Purge::Version(&complied), bypass).await),
            code(admin.purge("b", KEY, Purge::Version(&held), bypass).await),
            code(admin.purge("b", KEY, Purge::All, bypass).await),
            code(admin.set_lock("b", KEY, lock(&complied, Some(None), None), bypass).await),
            code(
                admin
                    .set_lock("b", KEY, lock(&complied, until(RetentionMode::Compliance, 300), None), bypass)
                    .await,
            ),
            code(
                admin
                    .set_lock("b", KEY, lock(&complied, until(RetentionMode::Governance, 900), None), bypass)
                    .await,
            ),
            code(app.set_lock("b", KEY, lock(&held, None, Some(false)), plain()).await),
        ];
        assert_eq!(refusals, [const { Some(Code::Forbidden) }; 10]);
        assert_eq!(
            code(
                admin
                    .set_lock("b", KEY, lock(&governed, until(RetentionMode::Governance, -60), None), bypass)
                    .await
            ),
            Some(Code::Invalid)
        );
        for config in ["", "versioning = true", "versioning = 'suspended'\n[lock]"] {
            assert_eq!(code(admin.configure_bucket("b", config).await), Some(Code::Invalid), "{config}");
        }
        admin.rename("b", KEY, "moved", Default::default()).await.unwrap();
        let mut expire = holdfast::ExpireOptions::default();
        (expire.dry_run, expire.ahead, expire.config) =
            (true, std::time::Duration::from_secs(100), Some("trash = '1s'".into()));
        assert_eq!(admin.expire("b", expire).try_next().await.unwrap(), None);
        assert_eq!(versions(admin, KEY).await.len(), 4);

        admin.set_lock("b", KEY, lock(&held, None, Some(false)), plain()).await.unwrap();
        for id in [&held, &governed] {
            assert_eq!(admin.purge("b", KEY, Purge::Version(id), bypass).await.unwrap(), 1);
        }
        admin.undelete("b", KEY, plain()).await.unwrap();
        assert_eq!(admin.get("b", KEY, GetOptions::default()).await.unwrap().body, "complied");
    });
}

#[test]
fn an_undelete_shows_no_metadata_to_a_caller_who_may_not_read() {
    play(async {
        let bed = Bed::start(1, "trash = '30d'", &[]).await;
        let metadata = [("patient".to_owned(), "alice".to_owned())];
        let options = holdfast::PutOptions { metadata: metadata.clone().into(), ..Default::default() };
        bed.admin.put("b", KEY, "scan", options).await.unwrap();
        let blind = key_with(&bed, &["create", "history"]).await;
        for (caller, shown) in [(&blind, &[][..]), (&bed.admin, &metadata[..])] {
            bed.admin.delete("b", KEY, Default::default()).await.unwrap();
            let info = caller.undelete("b", KEY, plain()).await.unwrap();
            assert_eq!(Vec::from_iter(info.metadata), shown);
        }
    });
}
