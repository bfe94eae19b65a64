//! Quotas neither refuse what fits nor let a user around them, and users and operators can see the usage.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;

use futures_util::{StreamExt as _, stream};
use holdfast::PutOptions;
use holdfast_proto::v1;
use prost::Message as _;

use super::*;
use crate::scene::{STOP_MAX, play, until};

const MIB: usize = 1 << 20;
const FOLDER: &str = "users/alice/";
const RESOURCE_EXHAUSTED: u16 = 8;

async fn with_quota(nodes: u32, quota: &str) -> Bed {
    Bed::start(nodes, &format!("{OWN_FOLDER}quota = '{quota}'"), &[]).await
}

async fn put(client: &Client, name: &str, bytes: usize) -> Result<(), holdfast::Error> {
    client.put("b", &format!("{FOLDER}{name}"), vec![7; bytes], PutOptions::default()).await.map(drop)
}

fn chunk(upload: u8, index: u64) -> Vec<u8> {
    let (bucket, key) = ("b".into(), format!("{FOLDER}{upload}"));
    let (upload, body) = (vec![upload; 16].into(), vec![7; MIB].into());
    v1::WriteChunkRequest { bucket, key, upload, index, body, ..Default::default() }.encode_to_vec()
}

fn cli(bed: &Bed, arguments: &[&str]) -> String {
    run(node().args(arguments).args([
        "--endpoint",
        &bed.cluster.urls().join(","),
        "--token-file",
        &bed.files.path("admin.key"),
    ]))
}

fn upload_files(bed: &Bed) -> usize {
    let files =
        |node: &holdfast_tests::node::Node| holdfast_tests::upload_files::all(&node.options().data).len();
    bed.cluster.nodes.iter().map(files).sum()
}

#[test]
fn rewriting_an_object_near_the_limit_is_never_refused_and_lists_nothing() {
    play(async {
        // More than a replica counts at once.
        const OBJECTS: usize = 5000;
        let bed = with_quota(3, &format!("{}Ki", OBJECTS + 1024)).await;
        let (alice, admin) = (bed.user("alice"), &bed.admin);
        let fill = |number| async move { put(admin, &format!("old/{number}"), 1).await.unwrap() };
        stream::iter(0..OBJECTS).for_each_concurrent(256, fill).await;
        let listed = || [0, 1, 2].map(|node| bed.metric(node, "listed_pages_total").unwrap());
        let before = listed();
        for _ in 0..50 {
            put(&alice, "hot", MIB * 3 / 4).await.unwrap();
        }
        assert_eq!(code(put(&alice, "other", MIB / 2).await), Some(Code::QuotaExceeded));
        assert_eq!(listed(), before);
    });
}

#[test]
fn a_rename_and_a_replacement_count_their_net_change() {
    play(async {
        let (bed, key) = (with_quota(3, "10Mi").await, |name| format!("{FOLDER}{name}"));
        let alice = bed.user("alice");
        put(&alice, "a", 6_000_000).await.unwrap();
        alice.rename("b", &key("a"), &key("b"), Default::default()).await.unwrap();
        put(&alice, "b", 5_900_000).await.unwrap();
        let plain = |name, headers, bytes| {
            bed.ask(&jwt("alice"), "PUT", &format!("/o/b/{}", key(name)), headers, &vec![1; bytes])
        };
        let unannounced = &[("transfer-encoding", "chunked")][..];
        assert_eq!(plain("b", unannounced, 10 * MIB).status, 200);
        assert_eq!(plain("b", &[], 6_000_000).status, 200);

        let refused = alice.copy("b", &key("b"), &key("c"), Default::default()).await.unwrap_err();
        assert_eq!(
            refused.quota().map(|quota| (quota.limit, quota.used)),
            Some((10 << 20, 6_000_000)),
            "{refused}"
        );
        let refused: Value = serde_json::from_slice(&plain("c", &[], 6_000_000).body).unwrap();
        assert_eq!([&refused["limit"], &refused["used"]], [10 << 20, 6_000_000], "{refused}");
        assert_eq!(plain("c", unannounced, 6_000_000).status, 507);
        until("the refused upload is gone", PATIENCE, || async {
            alice.usage("b", FOLDER).await.unwrap().charged_bytes == 6_000_000
        })
        .await;
    });
}

#[test]
fn a_put_of_a_known_size_and_type_is_refused_before_its_first_chunk() {
    play(async {
        let bed =
            Bed::start(1, &format!("{OWN_FOLDER}types = ['image/*']\nmax_size = '5Mi'\nquota = '3Mi'"), &[])
                .await;
        let alice = bed.user("alice");
        assert_eq!(code(put(&alice, "a.mp4", 2 * MIB).await), Some(Code::Forbidden));
        assert_eq!(code(put(&alice, "a.png", 8 * MIB).await), Some(Code::TooLarge(5 << 20)));
        assert_eq!(code(put(&alice, "a.png", 4 * MIB).await), Some(Code::QuotaExceeded));
        let file = bed.files.write("a.png", &"x".repeat(4 * MIB));
        let mut command = node();
        command.args(["put", "b/users/alice/a.png", &file, "--endpoint", &bed.cluster.urls()[0]]);
        let refused = command.env("HOLDFAST_TOKEN", jwt("alice")).output().unwrap();
        assert!(String::from_utf8_lossy(&refused.stderr).contains("quota"), "{refused:?}");
        assert_eq!(bed.metric(0, "object_bytes_in_total"), Some(0));
    });
}

#[test]
fn unfinished_uploads_count_over_restarts_until_an_operator_aborts_them() {
    play(async {
        let mut bed = with_quota(3, "4Mi").await;
        let token = jwt("alice");
        let written: Vec<_> = (0..12)
            .map(|upload| bed.rpc_at(upload % 3, &token, "Chunks/Write", &[chunk(upload as u8, 0)]).err())
            .collect();
        assert_eq!(written, [vec![None; 4], vec![Some(RESOURCE_EXHAUSTED); 8]].concat());
        assert_eq!(bed.rpc(&token, "Chunks/Write", &[chunk(3, 0)]).err(), None, "a chunk that is sent again");
        until("the owners are stored", PATIENCE, || async {
            let owners = |node: &holdfast_tests::node::Node| {
                std::fs::read_to_string(node.options().data.join("upload-owners"))
            };
            // Two replicas acknowledge a chunk, and each upload may have another two.
            let stored = Vec::from_iter(bed.cluster.nodes.iter().flat_map(owners));
            (0..4).all(|upload| {
                let line = format!(" {MIB} b/{FOLDER}{upload}\n");
                stored.iter().filter(|text| text.contains(&line)).count() >= 2
            })
        })
        .await;
        for node in &mut bed.cluster.nodes {
            node.stop(STOP_MAX).unwrap();
            node.restart().unwrap();
        }
        bed.cluster.wait_ready().unwrap();
        let alice = bed.user("alice");
        let refused = put(&alice, "small", 1).await.unwrap_err();
        assert!(refused.message().contains("4194304 of them by unfinished uploads"), "{refused}");

        let listed: Value =
            serde_json::from_str(&cli(&bed, &["upload", "list", "b/users/", "--json"])).unwrap();
        assert_eq!(listed.as_array().unwrap().len(), 4);
        assert_eq!([&listed[0]["bytes"], &listed[0]["multipart"]], [&json!(MIB), &json!(false)]);
        let du: Value = serde_json::from_str(&cli(&bed, &["du", "b/users/", "--json"])).unwrap();
        assert_eq!(
            [&du["folders"][0]["prefix"], &du["folders"][0]["upload_bytes"]],
            [&json!(FOLDER), &json!(4 * MIB)]
        );
        assert_eq!(cli(&bed, &["upload", "abort", "b/users/al", "--all", "--json"]), "[]\n");
        assert_eq!(cli(&bed, &["upload", "abort", "b", "--idle", "1h", "--json"]), "[]\n");
        cli(&bed, &["upload", "abort", "b", "--id", listed[0]["id"].as_str().unwrap()]);
        assert_eq!(alice.usage("b", FOLDER).await.unwrap().upload_bytes, 3 << 20);
        cli(&bed, &["upload", "abort", "b", "--all"]);
        // An abort needs a quorum. A replica that is still reconnecting keeps its chunks until they expire.
        for upload in listed.as_array().unwrap() {
            let has_file = |node: &&holdfast_tests::node::Node| {
                let files = holdfast_tests::upload_files::all(&node.options().data);
                files.iter().any(|file| file.ends_with(upload["id"].as_str().unwrap()))
            };
            until("a majority has removed the file", PATIENCE, || async {
                bed.cluster.nodes.iter().filter(has_file).count() <= 1
            })
            .await;
        }
        put(&alice, "large", 4 * MIB).await.unwrap();
    });
}

#[test]
fn listing_and_reading_do_not_keep_the_file_of_a_deleted_object() {
    play(async {
        let bed = Bed::start(1, OWN_FOLDER, &["--upload-expiry-s", "1"]).await;
        let (token, hash) = (jwt("alice"), blake3::hash(&[7; MIB]).as_bytes().to_vec());
        let (bucket, key, upload) = (|| "b".to_owned(), || format!("{FOLDER}1"), || vec![1; 16].into());
        let complete = v1::CompleteRequest {
            bucket: bucket(),
            key: key(),
            upload: upload(),
            size: MIB as u64,
            hash: hash.clone().into(),
            ..Default::default()
        };
        let complete = || bed.rpc(&token, "Chunks/Complete", &[complete.encode_to_vec()]);
        until("the upload is completed before it expires", PATIENCE, || async {
            bed.rpc(&token, "Chunks/Write", &[chunk(1, 0)]).is_ok() && complete().is_ok()
        })
        .await;
        let get = v1::GetRequest { bucket: bucket(), key: key(), ..Default::default() };
        let got =
            v1::GetResponse::decode(&bed.rpc(&token, "Objects/Get", &[get.encode_to_vec()]).unwrap()[..])
                .unwrap();
        let list = v1::ListChunksRequest { bucket: bucket(), key: key(), upload: upload() };
        let read = v1::ReadChunkRequest {
            bucket: bucket(),
            key: key(),
            upload: got.upload,
            size: MIB as u64,
            hash: hash.into(),
            index: 0,
            version_id: String::new(),
            hold: false,
        };
        assert_eq!(bed.ask(&token, "DELETE", &format!("/o/b/{}", key()), &[], b"").status, 204);
        until("the file is gone", PATIENCE, || async {
            bed.rpc(&token, "Chunks/List", &[list.encode_to_vec()]).unwrap();
            drop(bed.rpc(&token, "Chunks/Read", &[read.encode_to_vec()]));
            tokio::time::sleep(std::time::Duration::from_millis(200)).await;
            upload_files(&bed) == 0
        })
        .await;
        assert!(complete().is_err());
    });
}

#[test]
fn puts_count_although_their_callers_hang_up() {
    play(async {
        let (bed, token) = (with_quota(3, "1Mi").await, jwt("alice"));
        for number in 0..300 {
            let mut connection = TcpStream::connect(bed.cluster.nodes[0].address()).unwrap();
            let head = format!(
                "PUT /o/b/{FOLDER}{number} HTTP/1.1\r\nauthorization: Bearer {token}\r\ncontent-length: 50000\r\n\r\n"
            );
            connection.write_all(&[head.as_bytes(), &[7; 50_000]].concat()).unwrap();
            // Hang up at various points of the put, the first time after its answer.
            if number == 0 {
                connection.read_exact(&mut [0]).unwrap();
            }
            std::thread::sleep(std::time::Duration::from_micros(200 * (number % 20)));
        }
        until("no put is under way", PATIENCE, || async {
            bed.admin.cluster_status().await.unwrap().operations == 0
        })
        .await;
        let stored = bed.admin.usage("b", FOLDER).await.unwrap().bytes;
        assert!((1..=1 << 20).contains(&stored), "{stored}");
    });
}

#[test]
fn puts_through_the_nodes_in_turn_stop_near_the_quota() {
    play(async {
        let (bed, token) = (with_quota(3, "10Mi").await, jwt("alice"));
        let put = |number: usize| {
            bed.ask_at(number % 3, &token, ("PUT", &format!("/o/b/{FOLDER}{number}")), &[], &[7; MIB / 4])
                .status
        };
        let stored = (0..90).filter(|number| put(*number) == 200).count();
        assert!((40..=50).contains(&stored), "{stored}");
    });
}

#[test]
fn users_and_operators_see_the_usage_and_its_limits() {
    play(async {
        let bed =
            Bed::start(3, &format!("quota = '1Gi'\n{OWN_FOLDER}quota = '10Mi'\nmax_size = '5Mi'"), &[]).await;
        let alice = bed.user("alice");
        for (name, bytes) in [("small/1", 10), ("small/2", 2000), ("large/1", 2 * MIB), ("file", 0)] {
            put(&alice, name, bytes).await.unwrap();
        }
        bed.admin.put("b", "other", vec![0; 5000], PutOptions::default()).await.unwrap();
        let (bytes, charged) = (2010 + 2 * MIB as u64, 4048 + 2 * MIB as u64);
        let usage = alice.usage("b", "users/alice/small/").await.unwrap();
        assert_eq!(
            (usage.objects, usage.bytes, usage.charged_bytes, usage.max_size),
            (2, 2010, 3024, Some(5 << 20))
        );
        let quotas: Vec<_> =
            usage.quotas.iter().map(|quota| (&*quota.prefix, quota.limit, quota.used)).collect();
        assert_eq!(quotas, [(FOLDER, 10 << 20, charged), ("", 1 << 30, charged + 5000)]);
        assert_eq!(usage.quota(), usage.quotas.first());

        let du: Value = serde_json::from_str(&cli(&bed, &["du", "b/users/alice/", "--json"])).unwrap();
        assert_eq!([&du["objects"], &du["bytes"]], [4, bytes]);
        assert_eq!(
            [&du["folders"][0]["prefix"], &du["folders"][1]["prefix"]],
            ["users/alice/large/", "users/alice/small/"]
        );
        let text = cli(&bed, &["du", "b/users/alice/", "--top", "1"]);
        assert!(
            text.contains("2.00 MiB") && text.contains("of 1.00 GiB") && !text.contains("small"),
            "{text}"
        );
        until("the metrics show the bucket", PATIENCE, || async {
            let metric = |name| bed.metric(1, &format!("bucket_{name}{{bucket=\"b\"}}"));
            ["objects", "bytes", "quota_bytes"].map(metric) == [5, bytes + 5000, 1 << 30].map(Some)
        })
        .await;
    });
}
