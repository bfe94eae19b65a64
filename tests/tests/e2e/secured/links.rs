//! Signers, URLs that cover a version or a picture size, and share links.

use std::io::{Read as _, Write as _};
use std::time::Duration;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use holdfast::{GetOptions, ImageOptions, PutOptions, ShareOptions, SignOptions, SignerOptions, UrlOptions};

use super::*;
use crate::scene::play;

const SHARING: &str =
    "[[allow]]\nprefix = 'users/{sub}/'\nverbs = ['read', 'list', 'create', 'replace', 'delete', 'share']\n";
const KEY: &str = "users/alice/cat é.gif";
/// One black pixel.
pub(super) const PICTURE: &[u8] =
    b"GIF89a\x01\0\x01\0\x80\0\0\0\0\0\xff\xff\xff,\0\0\0\0\x01\0\x01\0\0\x02\x02D\x01\0;";

fn follow(url: &str) -> Answer {
    http::request("GET", url, &[], b"", PATIENCE).unwrap()
}

fn width(pixels: u32) -> UrlOptions {
    UrlOptions::default().image(ImageOptions::default().width(pixels))
}

fn max_age_s(answer: &Answer) -> u64 {
    let control = answer.header("cache-control").unwrap();
    let age = control.strip_prefix("private, max-age=").and_then(|rest| rest.strip_suffix(", immutable"));
    age.unwrap_or_else(|| panic!("{control}")).parse().unwrap()
}

async fn put(client: &Client, key: &str) -> holdfast::Version {
    client.put("b", key, PICTURE, PutOptions::default()).await.unwrap().version
}

#[test]
fn a_signers_url_is_stable_and_opens_only_what_it_names() {
    play(async {
        let bed = Bed::start(3, OWN_FOLDER, &[]).await;
        let alice = bed.user("alice");
        let (version, _) = tokio::join!(put(&alice, KEY), put(&alice, "users/alice/other"));
        let (options, mut urls) = (width(33).version(version), Vec::new());
        // Twice, in case a window ends during the first round.
        for (at, node) in [bed.cluster.urls(), bed.cluster.urls()].concat().into_iter().enumerate() {
            let token = signed("HS256", APP_SECRET, &json!({ "exp": now_s() + 600 + at as u64 }));
            let caller = client(vec![node], &token).with_public_url(&bed.cluster.urls()[0]).unwrap();
            caller.use_endpoints_only();
            urls.push(
                caller
                    .signer("b", "users/alice/", Default::default())
                    .await
                    .unwrap()
                    .url(KEY, options)
                    .unwrap(),
            );
        }
        assert!(urls.chunks(3).any(|round| round.iter().all(|url| *url == round[0])), "{urls:#?}");
        let (url, shown) = (&urls[0], follow(&urls[0]));
        assert_eq!((shown.status, shown.header("content-type")), (200, Some("image/png")));
        assert!((3000..=90_000).contains(&max_age_s(&shown)));
        for (from, to) in
            [("width=33", "width=64"), ("&width=33", ""), ("&version=", "&v="), ("cat%20%C3%A9.gif", "other")]
        {
            assert_eq!(follow(&url.replace(from, to)).status, 401, "{from} as {to}");
        }
        assert!(follow(&url.replace("width=33", "width=0")).text().contains("width must be"));
        assert_eq!(follow(&format!("{url}&download")).status, 200);
        let token = url.split(['=', '&']).nth(1).unwrap();
        let holder = client(bed.cluster.urls(), token);
        assert_eq!(code(holder.get("b", KEY, GetOptions::default()).await), Some(Code::Unauthenticated));
        assert_eq!(http::request("DELETE", url, &[], b"", PATIENCE).unwrap().status, 401);

        for prefix in ["users/", "users/alice", "users/bob/"] {
            assert_eq!(
                code(alice.signer("b", prefix, Default::default()).await),
                Some(Code::Forbidden),
                "{prefix}"
            );
        }
        let brief = SignerOptions::default().expires_in(Duration::from_secs(1));
        let brief = alice.signer("b", "users/alice/", brief).await.unwrap();
        assert_eq!(code(brief.url("users/bob/x", options)), Some(Code::Invalid));
        let srcset = brief.srcset(KEY, &[1, 2], UrlOptions::default()).unwrap();
        assert_eq!(
            srcset,
            format!("{} 1w, {} 2w", brief.url(KEY, width(1)).unwrap(), brief.url(KEY, width(2)).unwrap())
        );
        tokio::time::sleep(Duration::from_millis(2100)).await;
        assert!(brief.is_due() && follow(&brief.url(KEY, options).unwrap()).text().contains("expired"));

        put(&alice, KEY).await;
        assert_eq!(follow(url).status, 404);
        let current =
            alice.signer("b", "users/alice/", Default::default()).await.unwrap().url(KEY, width(33)).unwrap();
        assert_eq!(follow(&current).header("cache-control"), Some("private, no-cache"));
        bed.admin.configure_bucket("b", "").await.unwrap();
        assert_eq!(follow(&current).status, 403);
    });
}

#[test]
fn a_signed_url_covers_its_version_and_picture_size() {
    play(async {
        let bed = Bed::start(1, &format!("image_sizes = [64]\n{OWN_FOLDER}"), &[]).await;
        let (alice, large) = (bed.user("alice"), "users/alice/large");
        let sign = async |key, url| alice.sign_url("b", key, SignOptions::default(), url).await.unwrap();
        let version = put(&alice, KEY).await;
        let (plain, thumbnail) = (sign(KEY, UrlOptions::default()).await, sign(KEY, width(33)).await);
        let statuses =
            |url: &str| ["", "&width=33", "&width=64"].map(|more| follow(&format!("{url}{more}")).status);
        assert_eq!(statuses(&plain.url), [200, 403, 200]);
        assert_eq!(statuses(&thumbnail.url.replace("&width=33", "")), [403, 200, 403]);
        let get = async |token: &str, key| {
            code(client(bed.cluster.urls(), token).get("b", key, Default::default()).await)
        };
        assert_eq!(get(&thumbnail.token, KEY).await, Some(Code::Forbidden));

        let pinned = sign(KEY, UrlOptions::default().version(version)).await;
        assert!((3000..=3600).contains(&max_age_s(&follow(&pinned.url))));
        let stripped = pinned.url.replace("&version=", "&v=");
        assert_eq!(follow(&stripped).body, PICTURE);
        alice.put("b", KEY, "later", PutOptions::default()).await.unwrap();
        assert_eq!((follow(&stripped).status, get(&pinned.token, KEY).await), (404, Some(Code::NotFound)));
        let version = alice.put("b", large, vec![1; 3 << 20], PutOptions::default()).await.unwrap().version;
        assert_eq!(
            follow(&sign(large, UrlOptions::default().version(version)).await.url).body.len(),
            3 << 20
        );

        // A person gets a page, in which a key stays text. Programs keep their JSON.
        let (path, html) = ("/o/b/%3Cscript%3E", ("accept", "text/html,*/*;q=0.8"));
        let page = bed.ask("", "GET", path, &[html, ("sec-fetch-mode", "navigate")], b"");
        assert!(page.status == 401 && page.text().contains("<h1>") && page.text().contains("&lt;script&gt;"));
        assert_eq!(page.header("content-type"), Some("text/html; charset=utf-8"));
        assert_eq!(bed.ask("", "GET", path, &[html], b"").header("content-type"), Some("application/json"));
    });
}

#[test]
fn a_share_link_lasts_until_it_is_revoked_or_its_right_ends() {
    play(async {
        let bed = Bed::start(3, SHARING, &[]).await;
        let (alice, bob) = (bed.user("alice"), bed.user("bob"));
        let share = async |client: &Client, options| client.share("b", KEY, options).await;
        assert_eq!(code(share(&alice, ShareOptions::default()).await), Some(Code::NotFound));
        let version = put(&alice, KEY).await;
        assert_eq!(code(share(&bob, ShareOptions::default()).await), Some(Code::Forbidden));
        let first = share(&alice, ShareOptions::default()).await.unwrap();
        let second = share(&alice, ShareOptions::default()).await.unwrap();
        let pinned = share(&alice, ShareOptions::default().version(version)).await.unwrap();
        let brief = share(&alice, ShareOptions::default().expires_in(Duration::from_secs(1))).await.unwrap();
        assert_eq!(follow(&pinned.url).header("cache-control"), Some("private, no-cache"));
        assert_eq!(
            ["&width=64", "&width=65"].map(|size| follow(&(first.url.clone() + size)).status),
            [200, 403]
        );
        let resized = share(&alice, ShareOptions::default().image(width(33).image)).await.unwrap();
        assert_eq!(
            ["&width=33", "&width=64", ""].map(|size| follow(&resized.url.replace("&width=33", size)).status),
            [200, 403, 403]
        );
        put(&alice, "users/alice/other").await;
        assert_eq!(follow(&first.url.replace("cat%20%C3%A9.gif", "other")).status, 403);
        assert_eq!(follow(&first.url.replace(&first.id, &second.id)).status, 401);

        // Neither a new version nor new keys of the issuer end a link.
        put(&alice, KEY).await;
        let rotated = |secret: &str| Issuer {
            url: "app".into(),
            audience: "holdfast".into(),
            secret: secret.into(),
            ..Issuer::default()
        };
        bed.admin.set_issuer(rotated(&APP_SECRET.to_uppercase())).await.unwrap();
        assert_eq!([&first, &pinned, &brief].map(|link| follow(&link.url).status), [200, 404, 401]);
        assert_eq!(follow(&pinned.url.replace("&version=", "&v=")).status, 404);
        bed.admin.set_issuer(rotated(APP_SECRET)).await.unwrap();

        let listed = async |client: &Client, prefix| client.shares("b", prefix).await.unwrap();
        let own = listed(&alice, "").await;
        assert!(
            own.len() == 4 && [&first, &second, &pinned, &resized].iter().all(|link| own.contains(link)),
            "{own:?}"
        );
        assert_eq!(first.creator.as_deref(), Some("user:default:alice"));
        assert_eq!((listed(&bob, "").await, listed(&alice, "users/alice/o").await), (vec![], vec![]));
        assert_eq!(listed(&bed.admin, "users/").await, own);
        assert_eq!(code(bob.revoke_share("b", &first.id).await), Some(Code::Forbidden));
        assert_eq!(code(alice.revoke_share("b", "../settings").await), Some(Code::Invalid));
        assert!(alice.revoke_share("b", &first.id).await.unwrap());
        for node in bed.cluster.urls() {
            let status = |url: &str| follow(&url.replace(&bed.cluster.urls()[0], &node)).status;
            assert_eq!((status(&first.url), status(&second.url)), (401, 200));
        }
        assert!(!alice.revoke_share("b", &first.id).await.unwrap());

        // A download that is under way ends too. The object is larger than the sockets' buffers.
        alice.put("b", "users/alice/film", vec![1; 24 << 20], PutOptions::default()).await.unwrap();
        let film = alice.share("b", "users/alice/film", Default::default()).await.unwrap();
        let (address, path) = film.url.strip_prefix("http://").unwrap().split_once('/').unwrap();
        let mut download = std::net::TcpStream::connect(address).unwrap();
        write!(download, "GET /{path} HTTP/1.1\r\nHost: node\r\nConnection: close\r\n\r\n").unwrap();
        let mut received = vec![0; 12];
        download.read_exact(&mut received).unwrap();
        alice.revoke_share("b", &film.id).await.unwrap();
        tokio::time::sleep(Duration::from_millis(1100)).await;
        drop(download.read_to_end(&mut received));
        assert!(received.starts_with(b"HTTP/1.1 200") && received.len() < 24 << 20);

        bed.admin.configure_bucket("b", OWN_FOLDER).await.unwrap();
        assert!(follow(&second.url).text().contains("may no longer share"));
        assert_eq!(code(share(&alice, ShareOptions::default()).await), Some(Code::Forbidden));
        assert!(alice.revoke_share("b", &second.id).await.unwrap());
    });
}

#[test]
fn links_follow_owner_rules_and_access_keys() {
    play(async {
        let rules = "[[allow]]\nprefix = ''\nverbs = ['create', 'replace']\n\
            [[allow]]\nprefix = ''\nverbs = ['read', 'share']\nowner = true\n";
        let bed = Bed::start(1, rules, &[]).await;
        let (alice, bob) = (bed.user("alice"), bed.user("bob"));
        put(&alice, KEY).await;
        assert_eq!(code(bob.share("b", KEY, Default::default()).await), Some(Code::Forbidden));
        let link = alice.share("b", KEY, Default::default()).await.unwrap().url;
        let thumbnail = alice.signer("b", "", Default::default()).await.unwrap().url(KEY, width(9)).unwrap();
        assert_eq!([&link, &thumbnail].map(|url| follow(url).status), [200; 2]);
        // The same bytes, so the thumbnail is in the cache.
        put(&bob, KEY).await;
        assert_eq!([&link, &thumbnail].map(|url| follow(url).status), [403; 2]);

        let key = async |verbs: &[&str]| {
            let verbs = verbs.iter().map(|verb| (*verb).to_owned()).collect();
            bed.admin
                .create_key(AccessKey { name: "k".into(), role: "data".into(), verbs, ..Default::default() })
                .await
                .unwrap()
        };
        let (reader, sharer) =
            tokio::join!(key(&["read", "list", "create", "replace", "delete"]), key(&["read", "share"]));
        let share = async |token| client(bed.cluster.urls(), token).share("b", KEY, Default::default()).await;
        assert_eq!(code(share(&reader.token).await), Some(Code::Forbidden));
        let link = share(&sharer.token).await.unwrap().url;
        assert_eq!(follow(&link).status, 200);
        bed.admin.revoke_key(&sharer.id).await.unwrap();
        assert_eq!(follow(&link).status, 401);
    });
}

#[test]
fn a_user_has_a_thousand_links_and_the_cli_manages_them() {
    play(async {
        let bed = Bed::start(1, SHARING, &["--user-rate", "100000"]).await;
        let alice = bed.user("alice");
        put(&alice, KEY).await;
        let share = |options| alice.share("b", KEY, options);
        stream::iter(0..999)
            .map(|_| share(ShareOptions::default()))
            .buffered(4)
            .try_collect::<Vec<_>>()
            .await
            .unwrap();
        share(ShareOptions::default().expires_in(Duration::from_secs(1))).await.unwrap();
        tokio::time::sleep(Duration::from_millis(1100)).await;
        share(ShareOptions::default()).await.expect("an expired link makes way");
        assert_eq!(code(share(ShareOptions::default()).await), Some(Code::QuotaExceeded));
        manage_by_cli(&bed, 1000);
    });
}

#[test]
fn the_cli_manages_links_and_signs_urls() {
    play(async {
        let bed = Bed::start(1, SHARING, &[]).await;
        put(&bed.user("alice"), KEY).await;
        manage_by_cli(&bed, 0);
    });
}

/// Creates, lists and revokes a link beside so many `existing` ones, and signs a URL.
fn manage_by_cli(bed: &Bed, existing: usize) {
    let cli = |arguments: &[&str]| {
        let mut command = node();
        command
            .env("HOLDFAST_ENDPOINT", &bed.cluster.urls()[0])
            .env("HOLDFAST_TOKEN_FILE", bed.files.path("admin.key"));
        command.args(arguments);
        command
    };
    let target = format!("b/{KEY}");
    let url = run(&mut cli(&["share", "create", &target])).trim().to_owned();
    assert_eq!(follow(&url).body, PICTURE);
    let listed: Vec<Value> = serde_json::from_str(&run(&mut cli(&["share", "list", "b", "--json"]))).unwrap();
    assert_eq!(
        (listed.len(), &listed[existing]["url"], &listed[existing]["creator"]),
        (existing + 1, &json!(url), &json!("root"))
    );
    run(&mut cli(&["share", "revoke", "b", &url]));
    assert_eq!(follow(&url).status, 401);
    assert_eq!(cli(&["share", "revoke", "b", &url]).output().unwrap().status.code(), Some(3));
    let signed = run(&mut cli(&[
        "sign",
        &target,
        "--width",
        "9",
        "--format",
        "webp",
        "--public-url",
        "https://cdn.test/",
    ]));
    let at_node = signed.trim().replace("https://cdn.test", &bed.cluster.urls()[0]);
    assert_eq!(follow(&at_node).header("content-type"), Some("image/webp"));
}

/// The folder has more files than one step moves, and than one listing shows of their owners.
#[test]
fn links_move_and_end_with_a_large_folder_of_own_files() {
    play(async {
        let rules = "[[allow]]\nprefix = ''\nverbs = ['read', 'list', 'create', 'share']\n\
            [[allow]]\nprefix = ''\nverbs = ['delete']\nowner = true\n";
        let bed = Bed::start(1, rules, &[]).await;
        let alice = bed.user("alice");
        let bob = bed.user("bob");
        for number in 0..70 {
            put(&alice, &format!("a/{number:02}")).await;
        }
        let folder = bob.share_folder("b", "a/", Default::default()).await.unwrap().url;
        let file = bob.share("b", "a/69", Default::default()).await.unwrap().url;
        let statuses = || [&format!("{folder}69"), &file].map(|url| follow(url).status);

        let renamed = alice.rename_prefix("b", "a/", "c/", Default::default()).await.unwrap();
        assert_eq!((renamed.moved, renamed.ended, statuses()), (70, Default::default(), [200; 2]));

        let preview = async || {
            alice.unshare("b", "c/", holdfast::UnshareOptions::default().dry_run(true)).await.unwrap()
        };
        assert_eq!(preview().await.ended.hidden, 2);
        put(&bob, "c/last").await;
        assert_eq!(preview().await.kept, 1);
        bob.delete("b", "c/last", Default::default()).await.unwrap();

        assert_eq!(alice.delete_prefix("b", "c/").await.unwrap(), 70);
        put(&alice, "c/69").await;
        assert_eq!(statuses(), [401; 2]);
    });
}

/// The folder has several pages, so the grant is checked again after the files that its row remembers could have gone.
#[test]
fn an_editor_deletes_a_large_folder_and_so_ends_the_grant() {
    play(async {
        let rules = "[[allow]]\nprefix = '{sub}/'\nverbs = ['read', 'list', 'create', 'replace', 'delete', 'grant']\n";
        let bed = Bed::start(1, rules, &[]).await;
        let alice = bed.user("alice");
        for number in 0..210 {
            put(&alice, &format!("alice/a/{number}")).await;
        }
        let options = holdfast::GrantOptions::invitation(holdfast::Role::Editor);
        let grant = alice.grant("b", "alice/a/", options).await.unwrap();
        let bob = bed.user("bob");
        bob.accept_grant("b", &grant.invitation.unwrap()).await.unwrap();

        assert_eq!(bob.through("b", &grant.id).unwrap().delete_prefix("b", "alice/a/").await.unwrap(), 210);
        assert_eq!(alice.grants("b", "alice/").await.unwrap(), []);
    });
}
