//! Bucket settings, scoped keys, quotas and signed URLs.

use std::time::Duration;

use holdfast::{PutOptions, SignOptions, Verb};

use super::*;
use crate::scene::{client_of, one_node, play, until};

async fn put(client: &Client, key: &str, bytes: usize) -> Option<Code> {
    code(client.put("b", key, vec![7; bytes], PutOptions::default()).await)
}

#[test]
fn sizes_types_and_verbs_bind_every_way_of_writing() {
    play(async {
        let config = format!(
            "cors_origins = ['https://app.example']\n{OWN_FOLDER}max_size = '2Mi'\ntypes = ['image/*']\n\
             [[allow]]\nprefix = 'inbox/'\nverbs = ['create', 'read']\n\
             [[allow]]\nprefix = 'teams/{{groups}}/'\nverbs = ['create']\nclaims = {{ app.role = 'editor' }}"
        );
        let bed = Bed::start(1, &config, &[]).await;
        let (alice, too_large) = (bed.user("alice"), Some(Code::TooLarge(2 << 20)));
        assert_eq!(put(&alice, "users/alice/a.png", 2 << 20).await, None);
        assert_eq!(put(&alice, "users/alice/a.png", (2 << 20) + 1).await, too_large);
        assert_eq!(put(&alice, "users/alice/a.html", 1).await, Some(Code::Forbidden));
        assert_eq!(put(&alice, "users/alice/a.html", 2 << 20).await, Some(Code::Forbidden));
        let unannounced = [("transfer-encoding", "chunked")];
        for headers in [&[][..], &unannounced] {
            assert_eq!(
                bed.ask(&jwt("alice"), "PUT", "/o/b/users/alice/a.png", headers, &vec![0; (2 << 20) + 1])
                    .status,
                413
            );
        }

        assert_eq!(put(&alice, "inbox/big.png", 3 << 20).await, None);
        assert!(matches!(put(&alice, "inbox/big.png", 1).await, Some(Code::ConditionFailed(_))));
        let copy = async |from, to| code(alice.copy("b", from, to, Default::default()).await);
        assert_eq!(copy("inbox/big.png", "users/alice/b.png").await, too_large);
        assert!(matches!(copy("users/alice/a.png", "inbox/big.png").await, Some(Code::ConditionFailed(_))));
        assert_eq!(copy("users/alice/a.png", "users/bob/a.png").await, Some(Code::Forbidden));
        assert_eq!(copy("users/bob/a.png", "users/alice/b.png").await, Some(Code::Forbidden));
        assert_eq!(
            code(alice.rename("b", "inbox/big.png", "inbox/moved", Default::default()).await),
            Some(Code::Forbidden)
        );
        assert_eq!(copy("users/alice/a.png", "inbox/moved").await, None, "the rename has copied nothing");

        for (role, team, status) in
            [("editor", "blue", 200), ("editor", "green", 403), ("viewer", "red", 403)]
        {
            let token =
                signed("HS256", APP_SECRET, &json!({ "groups": ["red", "blue"], "app": { "role": role } }));
            assert_eq!(bed.ask(&token, "PUT", &format!("/o/b/teams/{team}/x"), &[], b"").status, status);
        }
        for (origin, status) in [("https://app.example", 200), ("https://other.example", 403)] {
            assert_eq!(
                bed.ask(&jwt("alice"), "HEAD", "/o/b/inbox/moved", &[("origin", origin)], b"").status,
                status
            );
        }
        bed.admin.configure_bucket("b", "public_read = true").await.unwrap();
        assert_eq!(
            [("GET", "/o/b/inbox/moved"), ("GET", "/o/b"), ("DELETE", "/o/b/inbox/moved")]
                .map(|(method, path)| bed.ask("", method, path, &[], b"").status),
            [200, 401, 401]
        );
    });
}

#[test]
fn quotas_bind_users_and_buckets_until_something_is_deleted() {
    play(async {
        let bed = Bed::start(1, &format!("quota = '25K'\n{OWN_FOLDER}quota = '15K'"), &[]).await;
        let (alice, bob) = (bed.user("alice"), bed.user("bob"));
        let first = PutOptions { op_id: Some(alice.fresh_op_id()), ..PutOptions::default() };
        let stored = alice.put("b", "users/alice/1", vec![0; 10_000], first.clone()).await.unwrap();
        assert_eq!(
            alice.put("b", "users/alice/1", vec![0; 10_000], first).await.unwrap().version,
            stored.version,
            "a retry"
        );
        for bytes in [10_000, 3 << 20] {
            assert_eq!(put(&alice, "users/alice/2", bytes).await, Some(Code::QuotaExceeded));
        }
        assert_eq!(put(&bob, "users/bob/1", 10_000).await, None);
        assert_eq!(put(&bed.admin, "other", 10_000).await, Some(Code::QuotaExceeded));
        alice.delete("b", "users/alice/1", Default::default()).await.unwrap();
        until("the space is back", PATIENCE, || async {
            put(&alice, "users/alice/2", 10_000).await.is_none()
        })
        .await;
    });
}

#[test]
fn a_signed_url_allows_one_thing_until_it_or_its_source_ends() {
    play(async {
        let bed = Bed::start(3, OWN_FOLDER, &[]).await;
        let (alice, key) = (bed.user("alice"), "users/alice/a b?ü.png");
        let ask = |method, url: &str| http::request(method, url, &[], b"", PATIENCE).unwrap();
        let upload = alice
            .sign(
                "b",
                key,
                SignOptions { verbs: vec![Verb::Create], max_size: Some(2 << 20), expires_in: None },
            )
            .await
            .unwrap();
        let guest = client(bed.cluster.urls(), &upload.token);
        assert_eq!(put(&guest, key, 3 << 20).await, Some(Code::TooLarge(2 << 20)));
        assert_eq!(put(&guest, key, 2 << 20).await, None);
        assert_eq!(["PUT", "GET", "DELETE"].map(|method| ask(method, &upload.url).status), [412, 403, 403]);
        assert_eq!(
            code(
                guest
                    .sign("b", key, SignOptions { verbs: vec![Verb::Create], ..SignOptions::default() })
                    .await
            ),
            Some(Code::Forbidden)
        );

        let shared = alice.sign("b", key, SignOptions::default()).await.unwrap().url;
        let answer = ask("GET", &shared);
        assert_eq!((answer.body.len(), answer.header("cache-control")), (2 << 20, Some("private, no-cache")));
        assert_eq!(ask("GET", &shared.replace(".png", ".jpg")).status, 403);
        assert!(ask("GET", &shared.replace("hfs_", "hfs_AAAA")).text().contains("altered"));
        let brief = alice
            .sign(
                "b",
                key,
                SignOptions { expires_in: Some(Duration::from_secs(1)), ..SignOptions::default() },
            )
            .await
            .unwrap()
            .url;

        let scope = AccessKey {
            name: "server".into(),
            role: "data".into(),
            bucket: "b".into(),
            prefix: "users/a".into(),
            verbs: vec!["read".into()],
            ..AccessKey::default()
        };
        let scoped = bed.admin.create_key(scope).await.unwrap();
        let server = client(bed.cluster.urls(), &scoped.token);
        for (bucket, key) in [("b", "users/bob/x"), ("other", key)] {
            assert_eq!(code(server.sign(bucket, key, SignOptions::default()).await), Some(Code::Forbidden));
        }
        assert_eq!(put(&server, key, 1).await, Some(Code::Forbidden));
        let by_key = server.sign("b", key, SignOptions::default()).await.unwrap().url;
        assert!(ask("GET", &brief).text().contains("expired"));
        bed.admin.configure_bucket("b", "").await.unwrap();
        assert_eq!([&shared, &by_key].map(|url| ask("HEAD", url).status), [403, 200]);
        bed.admin.revoke_key(&scoped.id).await.unwrap();
        for url in bed.cluster.urls() {
            assert!(
                ask("GET", &by_key.replace(&bed.cluster.nodes[0].url(), &url)).text().contains("revoked")
            );
        }
    });
}

#[test]
fn an_open_cluster_has_buckets_too() {
    play(async {
        let cluster = one_node();
        let client = client_of(&cluster);
        let many = (0..5000).map(|number| {
            let client = &client;
            async move { client.put("a", &number.to_string(), "", PutOptions::default()).await }
        });
        futures_util::future::try_join_all(many).await.unwrap();
        for bucket in ["a-1", "emptied"] {
            client.put(bucket, "k", "", PutOptions::default()).await.unwrap();
        }
        client.delete("emptied", "k", Default::default()).await.unwrap();
        client.create_bucket("b", "max_size = 1").await.unwrap();
        let names =
            async || Vec::from_iter(client.buckets().await.unwrap().into_iter().map(|bucket| bucket.name));
        assert_eq!(names().await, ["a", "a-1", "b"]);
        assert_eq!(put(&client, "k", 2).await, Some(Code::TooLarge(1)));
        assert_eq!(code(client.create_bucket("b", "").await), Some(Code::ConditionFailed(None)));
        assert_eq!(code(client.delete_bucket("a").await), Some(Code::Invalid));
        assert_eq!(
            code(client.get("holdfast.system.5f1c9a7e", "settings", Default::default()).await),
            Some(Code::Invalid)
        );
        client.delete_bucket("b").await.unwrap();
        assert_eq!(names().await, ["a", "a-1"]);
    });
}

#[test]
fn a_conditional_large_put_declares_its_type() {
    play(async {
        let bed = Bed::start(1, &format!("{OWN_FOLDER}types = ['image/*']"), &[]).await;
        let options = PutOptions {
            content_type: "image/png".into(),
            condition: holdfast::Condition::IfAbsent,
            ..PutOptions::default()
        };
        assert_eq!(code(bed.user("alice").put("b", "users/alice/a", vec![0; 3 << 20], options).await), None);
    });
}

#[test]
fn replacing_an_issuers_secret_ends_its_signed_urls() {
    play(async {
        let bed = Bed::start(1, OWN_FOLDER, &[]).await;
        let link = bed.user("alice").sign("b", "users/alice/a", SignOptions::default()).await.unwrap();
        let status = || bed.ask(&link.token, "GET", "/o/b/users/alice/a", &[], b"").status;
        assert_eq!(status(), 404);
        let issuer = Issuer {
            url: "app".into(),
            audience: "holdfast".into(),
            secret: APP_SECRET.repeat(2),
            ..Issuer::default()
        };
        bed.admin.set_issuer(issuer).await.unwrap();
        assert_eq!(status(), 401);
    });
}
