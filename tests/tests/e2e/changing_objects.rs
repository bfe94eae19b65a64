//! Replacing metadata, `update`, deleting a prefix and copying between buckets, in the Rust client and the CLI.

use std::process::Command;

use futures_util::future::try_join_all;
use holdfast::{Code, Error, MetadataChange, Object, PutItem, PutOptions};
use holdfast_tests::place::node_binary;

use crate::scene::{client_of, one_node, play};

#[test]
fn the_rust_client_changes_objects_in_place() {
    play(async {
        let cluster = one_node();
        let client = &client_of(&cluster);
        let cached = client.with_object_headers([("cache-control", "no-store"), ("content-language", "de")]);
        let old = cached.put("a", "large", vec![7; 3 << 20], PutOptions::default()).await.unwrap();
        let change = MetadataChange::default()
            .content_type("image/png")
            .metadata([("by", "ann")])
            .header("Cache-Control", "");
        let new = client.set_metadata("a", "large", change.clone()).await.unwrap();
        assert_eq!((&*new.content_type, &*new.metadata["by"], new.hash), ("image/png", "ann", old.hash));
        assert_eq!(new.headers, [("content-language".into(), "de".into())].into());
        let stale =
            client.set_metadata("a", "large", change.clone().if_version(old.version)).await.unwrap_err();
        assert_eq!(*stale.code(), Code::ConditionFailed(Some(new.version)));
        assert!(client.set_metadata("a", "none", change).await.unwrap_err().is_not_found());

        let copy = client.copy_between(("a", "large"), ("b", "large"), Default::default()).await.unwrap();
        assert_eq!((copy.hash, copy.metadata), (new.hash, new.metadata));
        client.rename_between(("b", "large"), ("c", "moved"), Default::default()).await.unwrap();
        assert_eq!(client.get("c", "moved", Default::default()).await.unwrap().body, vec![7; 3 << 20]);
        assert!(client.head("b", "large").await.unwrap_err().is_not_found());

        let append = |current: Option<Object>| async move {
            Ok::<_, Error>(Some(
                [&current.map(|object| object.body).unwrap_or_default()[..], b"x"].concat().into(),
            ))
        };
        try_join_all((0..10).map(|_| client.update("a", "count", Default::default(), append))).await.unwrap();
        assert_eq!(client.get("a", "count", Default::default()).await.unwrap().body, "x".repeat(10));

        let item = |number| PutItem {
            bucket: "a".into(),
            key: format!("d/{number}"),
            body: "".into(),
            options: Default::default(),
        };
        assert!(client.put_many((0..450).map(item).collect()).await.iter().all(Result::is_ok));
        assert_eq!(*client.delete_prefix("a", "").await.unwrap_err().code(), Code::Invalid);
        assert_eq!(client.delete_prefix("a", "d/").await, Ok(450));
        assert_eq!(client.delete_all("a").await, Ok(2));
    });
}

#[test]
fn the_cli_changes_objects_in_place() {
    let (cluster, binary) = (one_node(), node_binary().unwrap());
    let cli = |line: &str| {
        let output = Command::new(&binary)
            .args(line.split(' '))
            .env("HOLDFAST_ENDPOINT", cluster.nodes[0].url())
            .output()
            .unwrap();
        (output.status.code().unwrap(), String::from_utf8(output.stdout).unwrap())
    };
    for (line, code) in [
        ("update a/k --meta m=1 -- echo one", 0),
        ("update a/k -- sed s/one/two/", 0),
        ("update a/k -- false", 1),
        ("update a/k -- no-such-program", 1),
        ("set-metadata a/k --content-type text/x -H Cache-Control:no-store", 0),
        ("set-metadata a/k", 2),
        ("set-metadata a/k -H X-Other:1", 2),
        ("set-metadata a/none --no-meta", 3),
        ("set-metadata a/k --no-meta --if-version 1-1-1-a", 4),
        ("cp a/k b/", 0),
        ("mv b/k c/new", 0),
        ("stat b/k", 3),
    ] {
        assert_eq!(cli(line).0, code, "{line}");
    }
    assert_eq!(cli("get c/new").1, "two\n");
    let head: serde_json::Value = serde_json::from_str(&cli("stat c/new --json").1).unwrap();
    assert_eq!(
        [&head["content_type"], &head["metadata"]["m"], &head["headers"]["cache-control"]],
        ["text/x", "1", "no-store"]
    );
}
