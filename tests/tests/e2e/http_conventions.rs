//! What HTTP clients, caches and browsers expect of `/o/`.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;

use holdfast::{Code, CopyOptions, PutItem, PutOptions};
use holdfast_tests::cluster::{READY_MAX, RegistryKind};

use crate::large_by_command_line::done;
use crate::scene::{ask, client_of, counted, one_node, play, restart_with, three_nodes};

const HEADERS: [(&str, &str); 5] = [
    ("cache-control", "max-age=60"),
    ("content-disposition", "attachment; filename=\"a.json\""),
    ("content-encoding", "gzip"),
    ("content-language", "de"),
    ("expires", "Thu, 24 Dec 2026 12:00:00 GMT"),
];

#[test]
fn headers_are_part_of_the_object_from_every_client() {
    let mut cluster = three_nodes(RegistryKind::Embedded);
    for size in [10, 1 << 20, 3 << 20] {
        let (body, file) = (vec![7; size], cluster.folder().join("file"));
        std::fs::write(&file, &body).unwrap();
        for (at, node) in cluster.nodes.iter().enumerate() {
            assert_eq!(ask(node, "PUT", &format!("/o/b/http{at}-{size}"), &HEADERS, &body).status, 200);
        }
        let (key, flags) =
            (format!("b/cli-{size}"), HEADERS.map(|(name, value)| format!("-H{name}: {value}")));
        done(
            &cluster,
            &[&["put", &key, file.to_str().unwrap()], &flags.each_ref().map(String::as_str)[..]].concat(),
        );
        play(async {
            let (client, key) = (client_of(&cluster), format!("many-{size}"));
            let item = PutItem {
                bucket: "b".into(),
                key: key.clone(),
                body: body.into(),
                options: PutOptions::default(),
            };
            let put = client.with_object_headers(HEADERS).put_many(vec![item]).await.remove(0).unwrap();
            assert_eq!(put.headers["content-language"], "de");
            client.copy("b", &key, &format!("copy-{size}"), CopyOptions::default()).await.unwrap();
        });
    }
    restart_with(&mut cluster, &[]);
    let listed = done(&cluster, &["ls", "b"]);
    assert_eq!(listed.lines().count(), 18);
    for (line, node) in listed.lines().zip(cluster.nodes.iter().cycle()) {
        let got = ask(node, "HEAD", &format!("/o/b/{}", line.rsplit(' ').next().unwrap()), &[], &[]);
        assert_eq!(HEADERS.map(|(name, _)| (name, got.header(name).unwrap_or("none"))), HEADERS, "{line}");
    }
    play(async {
        for bad in [("set-cookie", "a=b"), ("expires", "0\r\nx: y"), ("expires", &"0".repeat(3072))] {
            let refused =
                client_of(&cluster).with_object_headers([bad]).put("b", "k", "", PutOptions::default()).await;
            assert_eq!(*refused.unwrap_err().code(), Code::Invalid, "{bad:?}");
        }
    });
}

#[test]
fn statuses_are_the_standard_ones_and_come_before_the_upload() {
    let cluster = one_node();
    let node = &cluster.nodes[0];
    let etag = ask(node, "PUT", "/o/b/k", &[], b"kept").header("etag").unwrap().to_owned();
    let expect = "Expect: 100-continue\r\nContent-Length: 20971520";
    let md5_of_a = "Content-MD5: DMF1ucDxtqgxw5niaXcmYQ==\r\nContent-Length:";
    let large = "a".repeat(3 << 20);
    for (request, headers, body, status) in [
        ("PUT /o/b/new", format!("{md5_of_a} 1"), "a", 200),
        (
            "PUT /o/b/new",
            "Content-MD5: ahGohys2NDeZoVYXvqeM7w==\r\nContent-Length: 3145728".into(),
            &large,
            200,
        ),
        ("PUT /o/b/k", format!("{md5_of_a} 1"), "b", 400),
        ("PUT /o/b/k", format!("{md5_of_a} 0"), "", 400),
        ("PUT /o/b/k", format!("{md5_of_a} 3145728"), &large, 400),
        ("PUT /o/b/k", "Content-MD5: nonsense".into(), "", 400),
        ("PUT /o/b/k", "Transfer-Encoding: gzip, chunked".into(), "1\r\na\r\n0\r\n\r\n", 501),
        ("PUT /o/b/k", format!("{expect}\r\nIf-None-Match: *"), "", 412),
        ("PUT /o/B/k", expect.into(), "", 400),
        ("PUT /healthz", expect.into(), "", 405),
        ("PUT /o/b/other", format!("{expect}\r\nIf-None-Match: *"), "", 100),
        ("PUT /o/b/k", "If-Match: \"x\"".into(), "", 412),
        ("PUT /o/b/absent", "If-Match: \"x\"".into(), "", 412),
        ("DELETE /o/b/k", format!("If-Match: W/{etag}"), "", 412),
        ("PUT /o/b/new", "Content-Disposition: attachment; filename=\"ä.txt\"".into(), "", 200),
        ("HEAD /o/b", "Accept: */*".into(), "", 200),
    ] {
        let mut stream = TcpStream::connect(node.address()).unwrap();
        stream.set_read_timeout(Some(READY_MAX)).unwrap();
        write!(stream, "{request} HTTP/1.1\r\nHost: node\r\n{headers}\r\n\r\n{body}").unwrap();
        let mut line = [0; 12];
        stream.read_exact(&mut line).unwrap();
        assert_eq!(String::from_utf8_lossy(&line), format!("HTTP/1.1 {status}"), "{request} {headers}");
    }
    assert_eq!(ask(node, "GET", "/o/b/k", &[], &[]).text(), "kept");
}

#[test]
fn a_foreign_etag_fails_its_condition_on_every_node() {
    let cluster = three_nodes(RegistryKind::Embedded);
    for node in &cluster.nodes {
        assert_eq!(ask(node, "PUT", "/o/b/k", &[("if-match", "\"x\"")], b"x").status, 412);
    }
}

#[test]
fn one_rule_guesses_types() {
    let cluster = one_node();
    for (key, expected) in [
        ("a.txt", "text/plain; charset=utf-8"),
        ("l.SVG", "image/svg+xml"),
        ("none", "application/octet-stream"),
    ] {
        ask(&cluster.nodes[0], "PUT", &format!("/o/http/{key}"), &[], b"x");
        done(&cluster, &["put", &format!("cli/{key}")]);
        play(async {
            client_of(&cluster).put("grpc", key, vec![0; 2 << 20], PutOptions::default()).await.unwrap()
        });
        for bucket in ["http", "cli", "grpc"] {
            let got = ask(&cluster.nodes[0], "HEAD", &format!("/o/{bucket}/{key}"), &[], &[]);
            assert_eq!(got.header("content-type"), Some(expected), "{bucket}/{key}");
        }
    }
}

#[test]
fn a_url_with_a_version_is_immutable_and_never_other_bytes() {
    let cluster = one_node();
    let node = &cluster.nodes[0];
    let mut replaced = None::<String>;
    for (stored, served) in [("no-cache", "max-age=31536000, immutable"), ("no-store", "no-store")] {
        let put = ask(node, "PUT", "/o/b/k", &[("cache-control", stored)], stored.as_bytes());
        let url = format!("/o/b/k?version={}", put.header("etag").unwrap().trim_matches('"'));
        let got = ask(node, "GET", &url, &[], &[]);
        assert_eq!((&*got.text(), got.header("cache-control")), (stored, Some(served)));
        assert_eq!(ask(node, "GET", "/o/b/k?version=3", &[], &[]).header("cache-control"), Some(stored));
        if let Some(old) = replaced.replace(url) {
            assert_eq!(ask(node, "GET", &old, &[], &[]).status, 404);
        }
    }
}

#[test]
fn plain_traffic_is_counted() {
    let cluster = one_node();
    let node = &cluster.nodes[0];
    for size in [1_000, 3_000_000] {
        ask(node, "PUT", "/o/b/k", &[], &vec![0; size]);
        ask(node, "GET", "/o/b/k", &[], &[]);
        ask(node, "GET", "/o/b/k", &[("range", "bytes=0-9")], &[]);
        ask(node, "HEAD", "/o/b/k", &[], &[]);
    }
    assert_eq!(
        ["object_bytes_in", "object_bytes_out"].map(|name| counted(node, name)),
        [3_001_000, 3_001_020]
    );
}
