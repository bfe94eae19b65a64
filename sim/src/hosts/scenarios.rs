//! Partition, crash and lookup scenarios on turmoil. They run on every system.

use holdfast::{Code, Condition, GetOptions, PutOptions};

use super::*;

const SEEDS: std::ops::Range<u64> = 0..3;
const NODES: [&str; 3] = ["n0", "n1", "n2"];

fn client_of(cluster: &Cluster, node: &str) -> Client {
    Client::new(ClientOptions { endpoints: vec![url(node)], ..cluster.client_options() }).unwrap()
}

async fn read(client: &Client, key: &str) -> Result<Vec<u8>, Code> {
    client
        .get("b", key, GetOptions::default())
        .await
        .map(|object| object.body.into())
        .map_err(|error| error.code().clone())
}

#[test]
fn the_majority_of_a_partition_serves_and_the_minority_returns_no_stale_value() {
    for seed in SEEDS {
        let mut sim = builder(seed).build();
        let cluster = Cluster::start(&mut sim, 3, seed);
        sim.client("app", async move {
            let first = cluster.client().await?.put("b", "k", "old", PutOptions::default()).await?;
            let [minority, majority] = ["n0", "n1"].map(|node| client_of(&cluster, node));
            minority.use_endpoints_only();
            majority.use_endpoints_only();
            for other in ["n1", "n2", REGISTRY] {
                turmoil::partition("n0", other);
            }
            let swap = PutOptions { condition: Condition::IfVersion(first.version), ..PutOptions::default() };
            majority.put("b", "k", "new", swap).await?;
            assert_eq!(read(&minority, "k").await, Err(Code::Unavailable));
            for other in ["n1", "n2", REGISTRY] {
                turmoil::repair("n0", other);
            }
            assert_eq!(read(&minority, "k").await.unwrap(), b"new");
            Ok(())
        });
        sim.run().unwrap();
    }
}

#[test]
fn acknowledged_writes_survive_a_crash_of_every_node() {
    let objects = || [("small", vec![1; 100]), ("large", vec![2; 3 << 20])];
    for seed in SEEDS {
        let mut sim = builder(seed).build();
        let cluster = Cluster::start(&mut sim, 3, seed);
        let writer = cluster.clone();
        sim.client("writer", async move {
            let client = writer.client().await?;
            for (key, body) in objects() {
                client.put("b", key, body, PutOptions::default()).await?;
            }
            Ok(())
        });
        sim.run().unwrap();
        sim.crash("n0");
        cluster.power_loss(&mut sim, "n1");
        cluster.power_loss(&mut sim, "n2");
        // One node stays down, another one for each seed.
        for node in NODES.iter().cycle().skip(seed as usize).take(2) {
            sim.bounce(*node);
        }
        sim.client("reader", async move {
            let client = cluster.client().await?;
            for (key, body) in objects() {
                assert!(read(&client, key).await == Ok(body), "{key}");
            }
            Ok(())
        });
        sim.run().unwrap();
    }
}

#[test]
fn a_client_looks_up_the_cluster_through_one_node_and_then_needs_neither_it_nor_the_registry() {
    for seed in SEEDS {
        let mut sim = builder(seed).build();
        let cluster = Cluster::start(&mut sim, 5, seed);
        sim.client("app", async move {
            cluster.client().await?;
            let client = client_of(&cluster, "n4");
            let keys = || (0..20).map(|number| format!("k{number}"));
            for key in keys() {
                client.put("b", &key, key.clone(), PutOptions::default()).await?;
            }
            turmoil::partition("app", "n4");
            for node in cluster.disks.keys() {
                turmoil::partition(node.as_str(), REGISTRY);
            }
            tokio::time::sleep(2 * LEASE_TTL).await;
            for key in keys() {
                assert_eq!(read(&client, &key).await.unwrap(), key.as_bytes());
            }
            assert_eq!(read(&client, "absent").await, Err(Code::NotFound));
            Ok(())
        });
        sim.run().unwrap();
    }
}
