//! An open cluster is secured, and its peer secret rotated, one node at a time under load.

use holdfast_tests::node::Node;

use super::*;
use crate::load::Load;
use crate::scene::{play, until};

fn restart(node: &mut Node, flags: &[&str]) {
    node.stop(PATIENCE).unwrap();
    let mut options = node.options().clone();
    options.extra = flags.iter().map(ToString::to_string).collect();
    *node = Node::start(options).unwrap();
    node.wait_ready(PATIENCE).unwrap();
}

async fn all_connected(cluster: &Cluster, token: &str) {
    for url in cluster.urls() {
        let client = client(vec![url], token);
        client.use_endpoints_only();
        until("all nodes are reachable", PATIENCE, || async {
            client.cluster_status().await.is_ok_and(|status| status.nodes.iter().all(|node| node.reachable))
        })
        .await;
    }
}

#[test]
fn no_call_fails_while_a_cluster_is_secured_and_its_secret_rotated() {
    play(async {
        let (files, mut cluster) = (Files::init(), Cluster::start(3, RegistryKind::Embedded, &[]).unwrap());
        let (token, first) = (files.read("admin.key"), files.read("secrets.toml"));
        let admin = client(cluster.urls(), &token);
        admin.put("b", "old", "x", Default::default()).await.unwrap();
        admin.create_bucket("b", "public_read = true").await.unwrap();
        let load = Load::start(&admin, 2, "securing");
        let line = first.lines().find(|line| line.starts_with("peer-secrets")).unwrap();
        let (old, new) = (line.split('"').nth(1).unwrap(), &*"n".repeat(32));
        let secrets = |peers: &[&str]| {
            files.write("secrets.toml", &first.replace(line, &format!("peer-secrets = {peers:?}")))
        };
        let passes: [(&[&str], _, _); 6] = [
            (&[old], "open", "accept"),
            (&[old], "open", "dial"),
            (&[old], "enforced", "require"),
            (&[old, new], "enforced", "require"),
            (&[new, old], "enforced", "require"),
            (&[new], "enforced", "require"),
        ];
        for (peers, access, peer_tls) in passes {
            for at in 0..3 {
                restart(
                    &mut cluster.nodes[at],
                    &["--secrets-file", &secrets(peers), "--access", access, "--peer-tls", peer_tls],
                );
                all_connected(&cluster, &token).await;
            }
        }
        let seen = load.finish().await;
        seen.assert_flawless();
        seen.assert_kept(&admin).await;
        let anonymous = Client::connect(cluster.urls()).unwrap();
        assert_eq!(
            code(anonymous.get("b", "old", Default::default()).await),
            Some(Code::Unauthenticated),
            "anybody could have set public_read"
        );
        assert!(admin.buckets().await.unwrap().iter().any(|bucket| bucket.name == "b"));

        let retired = secrets(&[old]);
        for (flags, logged) in [
            (&["--secrets-file", &retired][..], "same secrets file"),
            (&["--accept-secrets-change"], "plaintext"),
        ] {
            restart(&mut cluster.nodes[2], flags);
            until(logged, PATIENCE, || async { cluster.nodes[0].output().contains(logged) }).await;
            let alone = client(vec![cluster.nodes[2].url()], &token);
            alone.use_endpoints_only();
            assert_eq!(
                alone.cluster_status().await.unwrap().nodes.iter().filter(|node| node.reachable).count(),
                1
            );
        }
    });
}

#[test]
fn an_open_node_warns_when_it_advertises_more_than_loopback() {
    play(async {
        let mut cluster = Cluster::start(1, RegistryKind::Embedded, &[]).unwrap();
        let status = |cluster: &Cluster| {
            run(node().args(["cluster", "status", "--endpoints-only", "--endpoint", &cluster.urls()[0]]))
        };
        assert!(!status(&cluster).contains("WARNING"));
        restart(&mut cluster.nodes[0], &["--client-advertise", "http://store.invalid"]);
        assert!(
            status(&cluster).starts_with("WARNING: NO AUTHENTICATION")
                && cluster.nodes[0].output().contains("NO AUTHENTICATION")
        );
    });
}
