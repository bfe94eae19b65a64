//! Production nodes as turmoil hosts. Through seeded faults their histories are linearizable, every node serves again afterwards,
//! and one seed gives one trace.

/// The example that opens `docs/simulation.md`.
mod example;

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use holdfast::Condition;
use sim::disk::{DiskFault, FileKind, Strike};
use sim::hosts::{Cluster, Fault, RecordedClient, builder, turmoil};
use sim::{Random, isolate, reproducible};
use tokio::time::{Instant, sleep, timeout};

const CLIENTS: [&str; 3] = ["c0", "c1", "c2"];
/// Few enough that the clients collide.
const KEYS: [&str; 6] = ["a", "b", "c", "d", "e", "f"];
/// A put of this size sends chunks.
const LARGE_BYTES: usize = 1_200_000;
/// A history with fewer definite results proves little.
const DEFINITE_MIN: usize = 20;
/// turmoil does not retransmit, so a connection that lost a segment stalls until its keep-alive ends it.
const RECOVERY_MAX: Duration = Duration::from_secs(15);

reproducible!(three_nodes, seeds(2), |seed| survive(seed, 3, Duration::from_secs(20)));
reproducible!(seven_nodes, seeds(1), |seed| survive(seed, 7, Duration::from_secs(15)));
reproducible!(twenty_nodes_meet_every_kind_of_fault, seeds(1), |seed| {
    let mut met = BTreeSet::new();
    let mut run = Run::start(seed, 20);
    while met.len() < Fault::ALL.len() || run.cluster.check()? < DEFINITE_MIN {
        met.extend(run.work(Duration::from_secs(6))?);
    }
    run.finish()
});

// The canary: a check that misses this misses everything.
reproducible!(a_write_that_every_disk_loses_is_found_out, 0..1, |seed| {
    let mut sim = builder(seed).build();
    let cluster = Cluster::start(&mut sim, 3, seed);
    let disks = Vec::from_iter(cluster.nodes().iter().map(|node| cluster.disk(node).clone()));
    cluster.add_client(&mut sim, "writer", async move |mut client| {
        client.put("a", Condition::Always, 0).await?;
        sleep(Duration::from_secs(1)).await;
        for disk in disks {
            disk.set_fault(DiskFault::SyncLie, Some(Strike::always(FileKind::Log)));
        }
        client.put("a", Condition::Always, 10_000).await?;
        Ok(())
    });
    sim.run()?;
    assert_eq!(cluster.check(), Ok(2));
    for node in cluster.nodes() {
        cluster.power_loss(&mut sim, &node);
        cluster.disk(&node).heal();
        sim.bounce(node);
    }
    cluster.add_client(&mut sim, "reader", async |client| Ok(client.get("a").await.map(drop)?));
    sim.run()?;
    let violation = cluster.check().unwrap_err();
    assert!(violation.starts_with("not linearizable"), "{violation}");
    Ok(())
});

#[test]
fn the_manual_begins_with_the_example() {
    let manual = include_str!("../../../../docs/simulation.md");
    let first_block = manual.split("```").nth(1).unwrap();
    assert_eq!(first_block.strip_prefix("rust\n"), Some(include_str!("example.rs")));
}

/// `soak` runs ten times as many as the gate.
fn seeds(in_gate: u64) -> Range<u64> {
    0..if isolate::is_full() { 10 * in_gate } else { in_gate }
}

fn survive(seed: u64, nodes: usize, duration: Duration) -> turmoil::Result {
    let mut run = Run::start(seed, nodes);
    run.work(duration)?;
    run.finish()
}

struct Run {
    sim: turmoil::Sim<'static>,
    cluster: Cluster,
    random: Random,
}

impl Run {
    fn start(seed: u64, nodes: usize) -> Self {
        let mut sim = builder(seed).enable_random_order().build();
        let cluster = Cluster::start(&mut sim, nodes, seed);
        Self { sim, cluster, random: Random::new(seed, "workload") }
    }

    /// New clients work through faults. Answers the kinds of fault that they met.
    fn work(&mut self, duration: Duration) -> turmoil::Result<BTreeSet<Fault>> {
        for name in CLIENTS {
            let name = format!("{name}-{}", self.sim.elapsed().as_millis());
            let mut random = self.random.fork(&name);
            let nodes = self.cluster.nodes();
            self.cluster.add_client(&mut self.sim, &name, async move |mut client| {
                let end = Instant::now() + duration;
                while Instant::now() < end {
                    operate(&mut client, &nodes, &mut random).await;
                    sleep(random.log_ms(1, 100)).await;
                }
                Ok(())
            });
        }
        Ok(self.cluster.run_with_faults(&mut self.sim)?.into_keys().collect())
    }

    /// Every node must read and write again, and the whole history must be linearizable.
    fn finish(mut self) -> turmoil::Result {
        let settled_in_faults = self.cluster.check()?;
        assert!(
            settled_in_faults >= DEFINITE_MIN,
            "only {settled_in_faults} operations had a definite result"
        );
        let nodes = self.cluster.nodes();
        self.cluster.add_client(&mut self.sim, "last", async move |mut client| {
            let serving = async {
                // Reads come first, because a put would hide a lost write.
                while client.list().await.is_err() {}
                for (node, key) in nodes.iter().zip(KEYS.iter().cycle()) {
                    client.use_only(node);
                    while client.get(key).await.is_err() {}
                    while client.put(key, Condition::Always, 0).await.is_err() {}
                }
            };
            timeout(RECOVERY_MAX, serving).await.map_err(|_| "a healed node does not serve".into())
        });
        self.sim.run()?;
        self.cluster.check()?;
        Ok(())
    }
}

/// One random operation. Its result goes into the history, which is checked at the end.
async fn operate(client: &mut RecordedClient, nodes: &[String], random: &mut Random) {
    let key = random.pick(&KEYS);
    let bytes = if random.one_in(50) { LARGE_BYTES } else { random.index(2_000) };
    match random.below(20) {
        0 => client.look_up_through(&random.pick(nodes)),
        1 => client.use_only(&random.pick(nodes)),
        2..4 => drop(client.list().await),
        4..6 => drop(client.delete(key, Condition::Always).await),
        6..10 => drop(client.put(key, Condition::Always, bytes).await),
        10..14 => {
            let Ok(version) = client.get(key).await else { return };
            drop(client.put(key, version.map_or(Condition::IfAbsent, Condition::IfVersion), bytes).await);
        }
        _ => drop(client.get(key).await),
    }
}
