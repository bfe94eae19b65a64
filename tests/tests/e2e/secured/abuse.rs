//! One user cannot reach another's bytes, close a key, or use a node up.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;

use holdfast::{OpId, PutOptions};
use holdfast_proto::v1;
use prost::Message as _;

use super::*;
use crate::scene::{play, until};

const SHARED: &str = "[[allow]]\nprefix = 'shared'\nverbs = ['create', 'replace']\n";
const NOT_FOUND: u16 = 5;
const RESOURCE_EXHAUSTED: u16 = 8;

#[test]
fn an_upload_is_read_only_under_its_own_name() {
    play(async {
        let bed = Bed::start(1, OWN_FOLDER, &[]).await;
        bed.user("alice").put("b", "users/alice/a", vec![1; 2 << 20], PutOptions::default()).await.unwrap();
        let get = v1::GetRequest { bucket: "b".into(), key: "users/alice/a".into(), ..Default::default() };
        let got = v1::GetResponse::decode(
            &bed.rpc(&jwt("alice"), "Objects/Get", &[get.encode_to_vec()]).unwrap()[..],
        )
        .unwrap();
        let info = got.info.unwrap();
        let read = |user| {
            let chunk = v1::ReadChunkRequest {
                bucket: "b".into(),
                key: format!("users/{user}/a"),
                upload: got.upload.clone(),
                size: info.size,
                hash: info.hash.clone(),
                index: 0,
                version_id: String::new(),
                hold: false,
            };
            bed.rpc(&jwt(user), "Chunks/Read", &[chunk.encode_to_vec()]).err()
        };
        assert_eq!([read("alice"), read("bob")], [None, Some(NOT_FOUND)]);
    });
}

#[test]
fn op_ids_from_the_future_do_not_close_a_key() {
    play(async {
        let bed = Bed::start(1, SHARED, &[]).await;
        let (alice, bob) = (bed.user("alice"), bed.user("bob"));
        for number in 0..20 {
            let fence =
                async |unix_ms| bob.outcome("b", "shared", OpId::from_parts(unix_ms, [number; 10])).await;
            assert!(fence(OpId::UNIX_MS_MAX).await.unwrap_err().message().contains("ahead"));
            let in_a_year = OpId::from_parts((now_s() + 365 * 86_400) * 1000, [number; 10]);
            let refused = bob.outcome("b", "shared-too", in_a_year).await.unwrap_err();
            assert!(
                refused.message().contains("two days ahead"),
                "its tombstone would stay for a year: {refused}"
            );
            fence((now_s() + 2 * 86_400) * 1000).await.unwrap();
        }
        alice.put("b", "shared", "x", PutOptions::default()).await.unwrap();
    });
}

#[test]
fn unfinished_uploads_are_each_users_own_and_limited() {
    play(async {
        let bed = Bed::start(1, &format!("{SHARED}{OWN_FOLDER}"), &["--user-uploads", "2"]).await;
        let (bucket, key) = (|| "b".to_owned(), || "shared".to_owned());
        let write = |user: &'static str, id| {
            let chunk = v1::WriteChunkRequest {
                bucket: bucket(),
                key: key(),
                upload: vec![id; 16].into(),
                body: user.into(),
                ..Default::default()
            };
            bed.rpc(&jwt(user), "Chunks/Write", &[chunk.encode_to_vec()]).err()
        };
        assert_eq!([1, 2, 3].map(|id| write("alice", id)), [None, None, Some(RESOURCE_EXHAUSTED)]);
        assert_eq!(write("bob", 1), None);
        let abort = v1::AbortRequest { bucket: bucket(), key: key(), upload: vec![1; 16].into() };
        bed.rpc(&jwt("bob"), "Chunks/Abort", &[abort.encode_to_vec()]).unwrap();
        let complete = v1::CompleteRequest {
            bucket: bucket(),
            key: key(),
            upload: abort.upload,
            size: 5,
            hash: blake3::hash(b"alice").as_bytes().to_vec().into(),
            ..Default::default()
        };
        let refreshed = signed("HS256", APP_SECRET, &json!({ "jti": "2" }));
        bed.rpc(&refreshed, "Chunks/Complete", &[complete.encode_to_vec()]).unwrap();
        assert_eq!(write("alice", 3), None);
        bed.admin.put("b", "users/alice/a", vec![1; 2 << 20], PutOptions::default()).await.unwrap();
        let copy = v1::CopyRequest {
            bucket: bucket(),
            key: key(),
            from_key: "users/alice/a".into(),
            ..Default::default()
        };
        assert_eq!(bed.rpc(&refreshed, "Objects/Copy", &[copy.encode_to_vec()]), Err(RESOURCE_EXHAUSTED));
    });
}

#[test]
fn a_busy_caller_is_slowed_down_alone() {
    play(async {
        let bed = Bed::start(
            1,
            &format!("public_read = true\n{OWN_FOLDER}"),
            &["--user-rate", "2", "--user-requests", "1", "--trusted-proxies", "127.0.0.0/8"],
        )
        .await;
        let get =
            |token: &str, from: &str| bed.ask(token, "GET", "/o/b/none", &[("x-forwarded-for", from)], b"");
        // A call waits for a second at most, so the rate refuses one that is further behind.
        let call = |token: &str, from: &str, gets: usize| {
            let get = v1::GetRequest { bucket: "b".into(), key: "none".into(), ..Default::default() };
            let message = v1::GetManyRequest { gets: vec![get; gets], ..Default::default() }.encode_to_vec();
            let body = [&[0], &(message.len() as u32).to_be_bytes()[..], &message].concat();
            let headers = [("x-forwarded-for", from), ("content-type", "application/grpc-web+proto")];
            let answer = bed.ask(token, "POST", "/holdfast.v1.Objects/GetMany", &headers, &body);
            answer.header("grpc-message").unwrap_or_default().replace("%20", " ")
        };
        assert_eq!(
            [call(&jwt("alice"), "192.0.2.1", 500), call("", "192.0.2.1, 198.51.100.1", 500)],
            ["", ""]
        );
        assert!(call(&jwt("alice"), "192.0.2.2", 1).contains("2 operations per second"));
        assert_eq!(get("", "192.0.2.2, 198.51.100.1").status, 429, "the first hop is forged");
        assert_eq!([get(&jwt("bob"), "198.51.100.1").status, get("", "198.51.100.2").status], [404; 2]);
        assert!((0..20).all(|_| get(&bed.files.read("admin.key"), "198.51.100.1").status == 404));
        assert!((0..8).all(|_| get("", "198.51.100.4").status == 404), "a read beyond the burst waits");

        let carol = jwt("carol");
        let mut slow = TcpStream::connect(bed.cluster.nodes[0].address()).unwrap();
        let head = format!(
            "PUT /o/b/users/carol/x HTTP/1.1\r\nauthorization: Bearer {carol}\r\nexpect: 100-continue\r\ncontent-length: 9\r\n\r\n"
        );
        slow.write_all(head.as_bytes()).unwrap();
        slow.read_exact(&mut [0; 12]).unwrap();
        assert!(call(&carol, "198.51.100.3", 1).contains("1 requests in flight"));
    });
}

#[test]
fn each_account_and_address_has_a_limited_number_of_connections() {
    play(async {
        let bed =
            Bed::start(1, &format!("public_read = true\n{OWN_FOLDER}"), &["--address-connections", "8"])
                .await;
        let node = &bed.cluster.nodes[0];
        let open = |token: &str, count| -> Vec<_> {
            let one = |_| {
                let (mut connection, mut status) = (TcpStream::connect(node.address()).unwrap(), [0; 12]);
                let token = if token.is_empty() {
                    String::new()
                } else {
                    format!("authorization: Bearer {token}\r\n")
                };
                let head = format!("HEAD /o/b/none HTTP/1.1\r\nhost: node\r\n{token}\r\n");
                let answered =
                    connection.write_all(head.as_bytes()).and_then(|()| connection.read_exact(&mut status));
                (
                    answered.map_or(0, |()| str::from_utf8(&status[9..]).unwrap().parse::<u16>().unwrap()),
                    connection,
                )
            };
            (0..count).map(one).collect()
        };
        let statuses =
            |opened: &[(u16, TcpStream)]| opened.iter().map(|(status, _)| *status).collect::<Vec<_>>();
        let held = [open("", 9), open(&jwt("alice"), 9), open(&bed.files.read("admin.key"), 20)];
        for of_account in &held[..2] {
            assert_eq!(statuses(of_account), [vec![404; 8], vec![429]].concat());
        }
        let of_admin = statuses(&held[2]);
        assert!(of_admin[..10] == [404; 10] && of_admin[19] == 0, "the address has 32 in all: {of_admin:?}");
        drop(held);
        until("a connection is accepted", PATIENCE, || async { statuses(&open("", 1)) == [404] }).await;
        assert!(bed.metric(0, "connections_refused_total").unwrap() >= 3);
        let log = node.output();
        assert!(
            log.contains("caller is over its limit of 8 connections")
                && log.contains("limit of 32 connections")
        );
    });
}
