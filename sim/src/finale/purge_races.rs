//! Tombstones are purged while their keys are written and repaired, leaders change, and old requests arrive.

use std::time::Duration;

use holdfast::Condition;
use tokio::time::sleep;

use super::{PATIENCE, Stage, plays};
use crate::client::SimClient;
use crate::random::Random;
use crate::run::Failure;
use crate::workload::key_name;
use crate::world::partition_of;

const ROUNDS: usize = 4;
/// The clocks' skew, the tombstones' expiry, and one period of the garbage collector.
const PURGED_WITHIN: Duration = Duration::from_secs(3);
/// Keys of the same partition that another client writes meanwhile, and its operations on each.
const NEIGHBOURS: usize = 4;
const CHURN_OPS: usize = 16;

impl Stage<'_> {
    pub(super) fn purge_races(mut self) -> Result<(), Failure> {
        let key = key_name(0);
        self.world.record_peer_requests();
        self.settle()?;
        let churn = self.churn_beside(&key);
        for _ in (0..ROUNDS).filter(|round| plays(&format!("purge round {round}"))) {
            let replicas = self.world.usual_leaders(&key);
            self.write_with_read_repair(&key, &replicas);
            self.world.redeliver_peer_requests();
            if self.random.one_in(3) {
                // It answers pings, and takes neither the tombstone nor the purge.
                self.world.disk(&replicas[replicas.len() - 1]).stall(4 * PURGED_WITHIN);
            }
            self.delete(&key);
            self.world.run_for(Duration::from_millis(self.random.below(700)));
            self.disturb(&key, &replicas);
            self.world.run_for(PURGED_WITHIN);
            if self.random.one_in(2) {
                for node in &replicas {
                    self.world.power_loss(node);
                    self.world.restart(node);
                }
                self.world.run_for(Duration::from_millis(500));
            }
            self.world.redeliver_peer_requests();
            for node in &replicas {
                self.read_at(node, &key);
            }
        }
        self.world.wait(churn);
        self.settle()
    }

    /// A replica misses a write, and reads find that out before anti-entropy does.
    fn write_with_read_repair(&mut self, key: &str, replicas: &[String]) {
        let lagging = self.random.pick(replicas);
        self.world.kill(&lagging);
        self.write(key);
        self.world.restart(&lagging);
        for node in replicas.iter().filter(|node| **node != lagging).cycle().take(16) {
            self.read_at(node, key);
            self.world.run_for(Duration::from_millis(20));
        }
    }

    fn disturb(&mut self, key: &str, replicas: &[String]) {
        let (node, time) =
            (self.random.pick(replicas), Duration::from_millis(200 + self.random.below(1_500)));
        match self.random.below(4) {
            0 => {
                self.world.freeze(&replicas[0]);
                self.world.run_for(time);
                self.world.thaw(&replicas[0]);
            }
            1 => self.world.disk(&node).stall(time),
            2 => {
                self.world.isolate(&node, &[]);
                self.world.run_for(time);
                self.world.rejoin(&node);
            }
            _ => {
                let to = self.replicas_without(&[node], replicas.len());
                self.world.move_key(key, &to);
            }
        }
    }

    pub(super) fn delete(&mut self, key: &str) {
        let key = key.to_owned();
        self.world.call("c0", async move |client| {
            drop(client.delete_settled(&key, Condition::Always, PATIENCE).await);
        });
    }

    /// Starts writes, deletes and reads of other keys in the partition of `key`.
    pub(super) fn churn_beside(&mut self, key: &str) -> crate::Job<()> {
        let keys = (0..)
            .map(|number| format!("beside-{number}"))
            .filter(|other| partition_of(other) == partition_of(key));
        let keys: Vec<_> = keys.take(NEIGHBOURS).filter(|key| plays(key)).collect();
        let random = self.random.fork("churn");
        self.world.spawn("c0", async move |client| {
            futures_util::future::join_all(keys.iter().map(|key| churn(&client, key, random.fork(key))))
                .await;
        })
    }
}

/// Pauses are about as long as tombstones live. The history and the oracles judge the answers.
async fn churn(client: &SimClient, key: &str, mut random: Random) {
    for _ in 0..CHURN_OPS {
        sleep(Duration::from_millis(random.below(1_500))).await;
        match random.below(5) {
            0 | 1 => drop(client.put(key, Condition::IfAbsent, 0).await),
            2 | 3 => drop(client.delete(key, Condition::Always).await),
            _ => drop(client.get(key).await),
        }
    }
}
