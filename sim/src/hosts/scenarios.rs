//! Partition, crash and lookup scenarios on turmoil. They run on every system.

use holdfast::Condition;

use super::*;

const SEEDS: std::ops::Range<u64> = 0..3;
const NODES: [&str; 3] = ["n0", "n1", "n2"];

#[test]
fn the_majority_of_a_partition_serves_and_the_minority_returns_no_stale_value() {
    for seed in SEEDS {
        let mut sim = builder(seed).build();
        let cluster = Cluster::start(&mut sim, 3, seed);
        cluster.add_client(&mut sim, "app", async |mut client| {
            let old = client.put("k", Condition::Always, 0).await?;
            for other in ["n1", "n2", REGISTRY] {
                turmoil::partition("n0", other);
            }
            client.use_only("n1");
            let new = client.put("k", Condition::IfVersion(old), 0).await?;
            client.use_only("n0");
            assert_eq!(*client.get("k").await.unwrap_err().code(), Code::Unavailable);
            for other in ["n1", "n2", REGISTRY] {
                turmoil::repair("n0", other);
            }
            assert_eq!(client.get("k").await?, Some(new));
            Ok(())
        });
        sim.run().unwrap();
        assert_eq!(cluster.check(), Ok(3));
    }
}

#[test]
fn acknowledged_writes_survive_a_crash_of_every_node() {
    for seed in SEEDS {
        let mut sim = builder(seed).build();
        let cluster = Cluster::start(&mut sim, 3, seed);
        cluster.add_client(&mut sim, "writer", async |mut client| {
            client.put("small", Condition::Always, 100).await?;
            client.put("large", Condition::Always, 3 << 20).await?;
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
        cluster.add_client(&mut sim, "reader", async |client| {
            assert!(client.get("small").await?.is_some() && client.get("large").await?.is_some());
            Ok(())
        });
        sim.run().unwrap();
        assert_eq!(cluster.check(), Ok(4));
    }
}

#[test]
fn a_client_looks_up_the_cluster_through_one_node_and_then_needs_neither_it_nor_the_registry() {
    for seed in SEEDS {
        let mut sim = builder(seed).build();
        let cluster = Cluster::start(&mut sim, 5, seed);
        let nodes = cluster.nodes();
        cluster.add_client(&mut sim, "app", async move |mut client| {
            client.look_up_through("n4");
            let keys = || (0..20).map(|number| format!("k{number}"));
            for key in keys() {
                client.put(&key, Condition::Always, 0).await?;
            }
            turmoil::partition("app", "n4");
            for node in nodes {
                turmoil::partition(node, REGISTRY);
            }
            tokio::time::sleep(2 * LEASE_TTL).await;
            for key in keys() {
                assert!(client.get(&key).await?.is_some());
            }
            assert_eq!(client.get("absent").await?, None);
            Ok(())
        });
        sim.run().unwrap();
        assert_eq!(cluster.check(), Ok(41));
    }
}
