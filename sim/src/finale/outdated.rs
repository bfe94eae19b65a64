//! Nodes that have missed how things went on without them: they may not answer by what was so before.

use std::time::Duration;

use holdfast::{Condition, LayoutChange};

use super::{FROZEN_WITHIN, PATIENCE, Stage};
use crate::client::Course;
use crate::run::Failure;
use crate::workload::key_name;
use crate::world::{partition_of, zone_of};

/// A leader that was restarted leads again by then.
const LEADS_AGAIN: Duration = Duration::from_secs(2);
/// Partitions have moved by then, as a rule.
const MOVED: Duration = Duration::from_secs(10);
/// How long such a node may take to find out that it cannot answer.
const ASKED: Duration = Duration::from_secs(1);

impl Stage<'_> {
    /// A leader that has not looked at a key yet is cut off, others take over and delete it, and then the leader is
    /// asked to write it if it is not there. What the leader itself holds says that it is.
    pub(super) fn missed_a_leader(mut self) -> Result<(), Failure> {
        let key = key_name(0);
        let Some(leader) = self.world.usual_leader(&key) else { return Ok(()) };
        self.write(&key);
        self.world.kill(&leader);
        self.world.restart(&leader);
        self.world.run_for(LEADS_AGAIN);
        // It leads the partition again, for the sake of another key.
        let mut beside = (0..).map(|number| format!("beside-{number}"));
        let beside = beside.find(|other| partition_of(other) == partition_of(&key));
        self.write(&beside.expect("there are keys in every partition"));
        let clients = self.plan.client_names();
        let but_clients: Vec<_> = clients.iter().map(String::as_str).collect();
        self.world.isolate(&leader, &but_clients);
        self.world.run_for(FROZEN_WITHIN);
        let (gone, at) = (key.clone(), leader.clone());
        self.world.call("c0", move |client| async move {
            drop(client.delete_settled(&gone, Condition::Always, PATIENCE).await);
            client.put_http(&gone, Condition::IfAbsent, 0, Course::once(&at, ASKED)).await;
        });
        self.read_at(&leader, &key);
        self.world.rejoin(&leader);
        Ok(())
    }

    /// A key's partition moves away from two of three replicas while one of them is cut off. Then something is written
    /// there, and is asked for where it would have been.
    pub(super) fn missed_a_layout(mut self) -> Result<(), Failure> {
        let key = format!("new-{}", self.random.below(1_000));
        let replicas = self.world.usual_leaders(&key);
        if self.world.nodes().len() < 5 || replicas.len() != 3 {
            return Ok(());
        }
        let first = self.random.index(replicas.len());
        let (outdated, other) = (replicas[first].clone(), replicas[(first + 1) % replicas.len()].clone());
        let clients = self.plan.client_names();
        let but_clients: Vec<_> = clients.iter().map(String::as_str).collect();
        self.world.isolate(&outdated, &but_clients);
        let zones = [zone_of(&outdated), zone_of(&other)];
        self.world.call("c0", move |client| async move {
            let Ok(status) = client.raw().cluster_status().await else { return };
            let leaving = status.nodes.iter().filter(|node| zones.contains(&node.zone));
            let drain = leaving.map(|node| node.node_id).collect();
            // Where too few nodes answer nothing moves, and nothing is missed.
            drop(client.raw().change_layout(&LayoutChange { drain, ..LayoutChange::default() }).await);
        });
        let limit = self.world.now() + MOVED;
        while self.world.now() < limit && self.world.usual_leaders(&key).contains(&other) {
            self.world.run_for(Duration::from_millis(50));
        }
        self.write(&key);
        self.world.heal(&outdated, &other);
        self.read_at(&outdated, &key);
        self.world.rejoin(&outdated);
        Ok(())
    }

    pub(super) fn write(&mut self, key: &str) {
        let key = key.to_owned();
        self.world.call("c0", move |client| async move {
            drop(client.put_settled(&key, Condition::Always, 0, PATIENCE).await);
        });
    }

    /// The history is checked: whoever answers must know what was written.
    pub(super) fn read_at(&mut self, node: &str, key: &str) {
        let (node, key) = (node.to_owned(), key.to_owned());
        self.world.call("c0", move |client| async move {
            client.get_http(&key, None, Course::once(&node, ASKED)).await;
        });
    }
}
