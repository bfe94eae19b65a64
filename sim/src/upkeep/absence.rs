//! A machine or a disk stays away for longer than repair waits.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use holdfast_core::ids::Partition;
use holdfast_core::placement::Layout;

use super::checks::{PATIENCE, Question};
use super::{Checked, Upkeep, ensure};
use crate::run::Failure;
use crate::world::partition_of;

/// The size of the objects that give repair something to copy. Each disk holds about twelve.
pub(super) const BALLAST_BYTES: usize = 100 << 10;
/// The room on a tight disk. A share of a fourth machine needs about 1 MiB with its margins, so these lie on both sides of that.
const TIGHT_BYTES: [usize; 3] = [1500 << 10, 700 << 10, 1100 << 10];

impl Upkeep<'_> {
    pub(super) fn stay_away(&mut self, nodes: &[String]) -> Checked {
        self.recover()?;
        let is_announced = self.random.one_in(4);
        let is_tight = self.random.one_in(2);
        if is_announced {
            let job = self.begin(Question::Maintenance, nodes, PATIENCE);
            self.world.wait(job).map_err(|reasons| Failure::of_oracle("stuck", reasons))?;
        }
        self.world.note(&format!("{nodes:?} stay away (announced: {is_announced}, tight: {is_tight})"));
        let before = self.layout();
        for node in nodes {
            self.switch_off(std::slice::from_ref(node));
            self.world.run_for(self.random.log_ms(1, 1_000));
        }
        // Not from `self.random`, whose later draws the kept plans depend on.
        let room_bytes = self.world.random(&format!("room in {}", before.version)).pick(&TIGHT_BYTES);
        if is_tight {
            self.world.nodes().iter().for_each(|node| self.leave_room(node, room_bytes));
        }
        self.monitor();
        self.world.run_for(Duration::from_millis(self.plan.lease_ttl_ms + self.plan.out_after_ms + 8_000));

        let is_given_up = self.layout().nodes.values().any(|member| member.leaving.is_some());
        let machines_left = self.machines.iter().filter(|machine| *machine != nodes).count();
        if is_announced || machines_left < 3 {
            ensure(!is_given_up, "repair", || format!("{nodes:?} are given up, instead of waited for"))?;
        } else if is_tight {
            self.check_room(&before, room_bytes)?;
        } else {
            ensure(is_given_up, "stuck", || format!("nothing is repaired away from {nodes:?}"))?;
        }
        self.check_spread()?;
        if is_given_up || self.random.one_in(2) {
            self.check_served("repair")?;
            self.make_room();
            return self.ask();
        }
        self.come_back(nodes, before.version)
    }

    pub(super) fn layout(&self) -> Arc<Layout> {
        self.world.layout().expect("it has settled")
    }

    /// A status makes a node probe its idle links, which it would otherwise do only within 20 s.
    pub(super) fn monitor(&mut self) {
        self.world.run_for(Duration::from_secs(1));
        let mut running = self.world.nodes();
        running.retain(|node| self.world.is_running(node));
        self.world.call("c0", async move |client| {
            drop(join_all(running.iter().map(|node| client.status_of(node))).await);
        });
    }

    /// No layout since `before` may send a disk more than it has room for.
    fn check_room(&self, before: &Layout, room_bytes: usize) -> Checked {
        let ballast = Vec::from_iter(
            self.acknowledged.keys().filter(|key| key.starts_with("ballast")).map(|key| partition_of(key)),
        );
        for layout in self.world.layouts_since(before.version) {
            for node in layout.nodes.keys() {
                let is_sent = |at: &&Partition| {
                    layout.partition(**at).goal().contains(node)
                        && !before.partition(**at).replicas.contains(node)
                };
                let bytes = ballast.iter().filter(is_sent).count() * BALLAST_BYTES;
                ensure(bytes <= room_bytes, "repair", || {
                    format!("layout {} overfills {node} with {bytes} bytes", layout.version)
                })?;
            }
        }
        Ok(())
    }

    /// Nodes look at their free space once a second.
    pub(super) fn make_room(&mut self) {
        self.world.nodes().iter().for_each(|node| self.world.disk(node).set_capacity(None));
        self.world.run_for(Duration::from_secs(2));
    }

    /// What was waited for only catches up, although its disks start one by one.
    fn come_back(&mut self, nodes: &[String], version: u64) -> Checked {
        for node in nodes {
            self.world.restart(node);
            self.world.run_for(self.random.log_ms(100, 1_500));
        }
        self.make_room();
        self.recover()?;
        ensure(self.world.layouts_since(version + 1).is_empty(), "repair", || {
            format!("partitions move when {nodes:?} return")
        })
    }

    /// Covers every layout so far, except those before [`Upkeep::spread_since`].
    pub(super) fn check_spread(&self) -> Checked {
        for layout in self.world.layouts_since(self.spread_since) {
            for place in &layout.partitions {
                let zones = BTreeSet::from_iter(place.goal().iter().map(|node| &layout.nodes[node].zone));
                ensure(zones.len() == place.goal().len(), "repair", || {
                    format!("layout {} puts a quorum on one machine of {zones:?}", layout.version)
                })?;
            }
        }
        Ok(())
    }
}
