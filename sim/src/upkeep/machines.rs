//! Procedures that change a machine's own settings or files: its capacity, zone, disk key and clock.

use std::time::Duration;

use holdfast::LayoutChange;
use holdfast_core::placement::Layout;

use super::layouts::{ACCEPTED_WITHIN, POLL, PROCEDURE};
use super::{Checked, Upkeep, ensure};
use crate::cluster_node::disk_keys_of;
use crate::run::Failure;
use crate::world::zone_of;

/// More than a night's sleep explains.
const LEAP_MS: i64 = 3 * 86_400_000;
/// Each node looks at its clock every 5 s, and hears an idle peer's within 20 s.
const CLOCKS_CHECKED_WITHIN: Duration = Duration::from_secs(30);

impl Upkeep<'_> {
    /// Restarts a disk with another capacity while rebalancing is paused. The resumed cluster must do what the plan showed.
    pub(super) fn resize(&mut self) -> Checked {
        let disk = self.random.pick(&self.world.nodes());
        let id = self.ids(std::slice::from_ref(&disk))[0];
        let before = self.layout().nodes[&id].capacity;
        let capacity = self.random.pick(&[before / 2, 2 * before]);
        self.retry(&LayoutChange { paused: Some(true), ..LayoutChange::default() })?;
        self.switch_off(std::slice::from_ref(&disk));
        self.world.settings_of(&disk).capacity = Some(capacity);
        self.switch_on();
        self.world.run_for(Duration::from_secs(5));
        let mut plan = self.retry(&LayoutChange { dry_run: true, ..LayoutChange::default() })?;
        self.retry(&LayoutChange { paused: Some(false), ..LayoutChange::default() })?;
        self.await_layout("the new capacity", |layout| layout.nodes[&id].capacity == capacity)?;
        plan.layout_version = self.layout().version;
        self.interrupt();
        self.follow(&plan)?;
        self.check_copies(PROCEDURE, 3)
    }

    /// Restarts all machines but two in the zone of the first, which takes `--share-zones`, and then in their own zones again.
    pub(super) fn share_zones(&mut self) -> Checked {
        self.check_spread()?;
        let zone = zone_of(&self.machines[0][0]);
        let moved = 1..self.machines.len() - 1;
        moved.clone().try_for_each(|machine| self.restart_in_zone(machine, &zone))?;
        self.expect_refusal(&LayoutChange::default(), "--share-zones")?;
        // A machine that joins a zone shares it until its partitions have moved.
        self.spread_since = self.layout().version;
        self.check_spread()?;
        let sharing = LayoutChange { share_zones: true, ..LayoutChange::default() };
        if self.layout().code.is_some() {
            // No code survives the loss of the fuller one of two zones.
            self.expect_refusal(&sharing, "would destroy data")?;
        } else {
            let plan = self.apply(sharing)?;
            self.follow(&plan)?;
            self.check_copies(PROCEDURE, 3)?;
        }
        for machine in moved {
            self.restart_in_zone(machine, &zone_of(&self.machines[machine][0]))?;
        }
        let plan = self.retry(&LayoutChange::default())?;
        self.follow(&plan)?;
        self.spread_since = self.layout().version;
        self.check_spread()
    }

    /// Replaces the disk key of the encrypted nodes, and then brings the first one back. Their power may fail during any start.
    pub(super) fn rotate_disk_key(&mut self) -> Checked {
        let mut encrypted = self.world.nodes();
        encrypted.retain(|node| self.world.settings_of(node).security.encryption.is_some());
        for generations in [&[1, 0][..], &[1], &[0, 1], &[0]] {
            self.switch_off(&encrypted);
            for node in &encrypted {
                self.world.settings_of(node).security.encryption = Some(disk_keys_of(generations));
                self.world.disk(node).power_on();
                self.world.disk(node).power_off_in(1 + self.random.below(8));
                self.world.restart(node);
            }
            self.world.run_for(Duration::from_secs(1));
            encrypted.iter().for_each(|node| self.world.power_loss(node));
            self.recover()?;
        }
        Ok(())
    }

    /// All clocks leap ahead. No node may trust its clock until an operator has confirmed one of them.
    pub(super) fn accept_clock(&mut self) -> Checked {
        let nodes = self.world.nodes();
        nodes.iter().for_each(|node| self.world.clock(node).jump(LEAP_MS));
        self.leapt_ms += LEAP_MS;
        self.world.run_for(CLOCKS_CHECKED_WITHIN);
        let doubting = self.nodes_that_doubt_a_clock();
        ensure(doubting == nodes, PROCEDURE, || format!("only {doubting:?} warn of clocks that have leapt"))?;
        let confirmed = self.random.pick(&nodes);
        let created = self.world.disk(&confirmed).attach().open("accept-clock", true);
        created.map_err(|error| Failure::of_oracle("stuck", error.to_string()))?;
        self.world.run_for(2 * CLOCKS_CHECKED_WITHIN);
        let doubting = self.nodes_that_doubt_a_clock();
        ensure(doubting.is_empty(), "stuck", || format!("{doubting:?} warn of a confirmed clock"))
    }

    fn nodes_that_doubt_a_clock(&mut self) -> Vec<String> {
        let nodes = self.world.nodes();
        self.world.call("c0", async move |client| {
            let mut doubting = Vec::new();
            for node in nodes {
                let status = client.pinned(&node).cluster_status_with_warnings().await;
                if status.is_ok_and(|(_, warnings)| warnings.concat().contains("accept-clock")) {
                    doubting.push(node);
                }
            }
            doubting
        })
    }

    fn restart_in_zone(&mut self, machine: usize, zone: &str) -> Checked {
        let nodes = self.machines[machine].clone();
        self.switch_off(&nodes);
        nodes.iter().for_each(|node| self.world.settings_of(node).zone = Some(zone.to_owned()));
        self.switch_on();
        self.world.run_for(Duration::from_secs(5));
        self.settle()
    }

    fn await_layout(&mut self, what: &str, is_there: impl Fn(&Layout) -> bool) -> Checked {
        let limit = self.world.now() + ACCEPTED_WITHIN;
        while !is_there(&self.layout()) {
            ensure(self.world.now() < limit, "stuck", || format!("the layout does not get {what}"))?;
            self.world.run_for(POLL);
        }
        Ok(())
    }
}
