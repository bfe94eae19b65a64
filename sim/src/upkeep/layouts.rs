//! The operator's commands on the layout: their plans, their refusals, and the reports of their progress.

use std::time::Duration;

use holdfast::{ClusterStatus, Code, Error, LayoutChange, LayoutPlan};
use holdfast_core::ids::{NodeId, Partition};

use super::{Checked, Upkeep, ensure};
use crate::cluster_node::secrets_of;
use crate::run::Failure;

pub(super) const PROCEDURE: &str = "procedure";
const MOVED_WITHIN: Duration = Duration::from_secs(90);
/// Longer than a lease, and than a registration.
pub(super) const ACCEPTED_WITHIN: Duration = Duration::from_secs(15);
pub(super) const POLL: Duration = Duration::from_millis(500);

impl Upkeep<'_> {
    /// Drains a machine, switches it off when the status says so, and takes it back.
    pub(super) fn drain(&mut self) -> Checked {
        let machine = self.any_machine();
        let drain = LayoutChange { drain: self.ids(&machine), ..LayoutChange::default() };
        let stale = Some(self.layout().version + 1);
        self.expect_refusal(&LayoutChange { layout_version: stale, ..drain.clone() }, "plan again")?;
        let all_but_two =
            LayoutChange { drain: self.ids(&self.machines[2..].concat()), ..LayoutChange::default() };
        let has_enough_disks = self.machines[..2].concat().len() >= 3;
        self.expect_refusal(
            &all_but_two,
            if has_enough_disks { "--share-zones" } else { "after this drain" },
        )?;
        let plan = self.apply(drain.clone())?;
        self.interrupt();
        self.follow(&plan)?;
        self.switch_off(&machine);
        self.check_copies(PROCEDURE, 3)?;
        self.check_served(PROCEDURE)?;
        self.switch_on();
        self.undrain(drain.drain)
    }

    /// Pauses a drain, and gives it up.
    pub(super) fn pause(&mut self) -> Checked {
        let machine = self.any_machine();
        let drain = self.ids(&machine);
        self.apply(LayoutChange { drain: drain.clone(), ..LayoutChange::default() })?;
        self.world.run_for(self.random.log_ms(1, 300));
        self.retry(&LayoutChange { paused: Some(true), ..LayoutChange::default() })?;
        let paused = self.layout();
        self.interrupt();
        self.world.run_for(Duration::from_secs(3));
        let now = self.layout();
        let has_moved = |at: Partition| now.partition(at).replicas != paused.partition(at).replicas;
        ensure(now.paused && !Partition::all().any(has_moved), PROCEDURE, || {
            "partitions move after a pause".to_owned()
        })?;
        self.check_served(PROCEDURE)?;
        self.undrain(drain)
    }

    /// Changes the replication factor, and then back to three.
    pub(super) fn replicate(&mut self) -> Checked {
        let too_many = Some(self.world.nodes().len() as u8 + 1);
        self.expect_refusal(
            &LayoutChange { replication: too_many, ..LayoutChange::default() },
            "replication factor",
        )?;
        for copies in [self.random.pick(&[2, 4]), 3] {
            let plan = self.apply(LayoutChange { replication: Some(copies), ..LayoutChange::default() })?;
            self.interrupt();
            self.follow(&plan)?;
            self.check_copies(PROCEDURE, copies.into())?;
        }
        Ok(())
    }

    /// Turns the coding off, and then on again.
    pub(super) fn convert(&mut self) -> Checked {
        self.expect_refusal(
            &LayoutChange { replication: Some(4), ..LayoutChange::default() },
            "--coding off",
        )?;
        for coding in ["off", "2+1"] {
            self.write();
            let node = self.running_node();
            let changed = self.world.call("c0", async move |client| {
                client.pinned(&node).change_layout_and_coding(&LayoutChange::default(), Some(coding)).await
            });
            let (plan, _) = changed.map_err(|error| Failure::of_oracle("stuck", error.to_string()))?;
            self.interrupt();
            self.follow(&plan)?;
            let layout = self.layout();
            ensure(layout.unconverted() == 0 && layout.code == coding.parse().ok(), PROCEDURE, || {
                format!("the status reports the end of the conversion to {coding} too soon")
            })?;
            self.check_copies(PROCEDURE, 3)?;
        }
        Ok(())
    }

    /// Adds a disk to a machine.
    pub(super) fn grow(&mut self) -> Checked {
        let machine = self.world.nodes().len() % self.machines.len();
        let mut options = self.plan.world_options();
        options.security.secrets = options.security.secrets.map(|_| secrets_of(&[self.rotations]));
        let node = self.world.add_node(&options);
        self.world.clock(&node).jump(self.leapt_ms);
        self.machines[machine].push(node.clone());
        let limit = self.world.now() + ACCEPTED_WITHIN;
        let plan = loop {
            self.world.run_for(self.random.log_ms(50, 1_000));
            let plan = self.retry(&LayoutChange::default())?;
            if plan.nodes.len() == self.world.nodes().len() {
                break plan;
            }
            ensure(self.world.now() < limit, "stuck", || format!("{node} does not join"))?;
        };
        self.interrupt();
        self.follow(&plan)?;
        self.check_copies(PROCEDURE, 3)
    }

    /// Declares a disk lost, first while it still runs.
    pub(super) fn lose_disk(&mut self) -> Checked {
        if self.random.one_in(3) {
            return self.lose_last_copy();
        }
        let disk = self.random.pick(&self.world.nodes());
        let lost = LayoutChange { lost: self.ids(std::slice::from_ref(&disk)), ..LayoutChange::default() };
        self.expect_refusal(&lost, "is not lost")?;
        self.world.replace_disk(&disk);
        self.write();
        let plan = self.retry(&lost)?;
        ensure(plan.outdated + plan.gone == 0, PROCEDURE, || {
            format!("one lost disk is said to lose data: {plan:?}")
        })?;
        self.check_served(PROCEDURE)?;
        self.switch_on();
        self.recover()
    }

    /// Declares two disks of different machines lost. The third replica was in sync, so every write must survive, but for coded bodies.
    pub(super) fn lose_majority(&mut self) -> Checked {
        let disks = self.two_that_share(|machine| machine[..1].to_vec()).concat();
        let lost = LayoutChange { lost: self.ids(&disks), ..LayoutChange::default() };
        let mut undecodable = Vec::from_iter(self.acknowledged.keys().cloned());
        undecodable.retain(|key| {
            self.plan.coding.is_some() && disks.iter().all(|disk| self.world.upload_of(disk, key).is_some())
        });
        disks.iter().for_each(|disk| self.world.replace_disk(disk));
        let preview = self.retry(&LayoutChange { dry_run: true, ..lost.clone() })?;
        ensure(preview.outdated > 0 && preview.gone == 0, PROCEDURE, || {
            format!("two lost disks are previewed as {preview:?}")
        })?;
        self.expect_refusal(
            &LayoutChange { lost: lost.lost[..1].to_vec(), ..lost.clone() },
            "declare it lost too",
        )?;
        self.check_spread()?;
        self.world.accept_loss();
        let plan = self.retry(&lost)?;
        ensure(plan.outdated == preview.outdated && plan.gone == 0, PROCEDURE, || {
            format!("{preview:?} was announced, and {plan:?} is done")
        })?;
        if !undecodable.is_empty() {
            self.world.run_for(Duration::from_secs(5));
            self.put(undecodable, 10).map_err(|error| Failure::of_oracle("stuck", error))?;
        }
        self.recover()?;
        self.world.end_accepted_loss();
        // Until the new disks had joined, the third replicas could only go to the two other machines.
        if self.machines.len() == 4 {
            self.spread_since = self.layout().version;
        }
        Ok(())
    }

    fn undrain(&mut self, undrain: Vec<NodeId>) -> Checked {
        let plan = self.retry(&LayoutChange { undrain, paused: Some(false), ..LayoutChange::default() })?;
        self.follow(&plan)
    }

    /// Previews a change, which must change nothing, and then makes it as previewed.
    pub(super) fn apply(&mut self, change: LayoutChange) -> Checked<LayoutPlan> {
        let before = self.layout();
        let preview = self.retry(&LayoutChange { dry_run: true, ..change.clone() })?;
        ensure(self.layout() == before, PROCEDURE, || {
            format!("a dry run has changed the layout: {change:?}")
        })?;
        let plan = self.retry(&LayoutChange { layout_version: Some(preview.layout_version), ..change })?;
        let is_as_previewed =
            plan.nodes == preview.nodes && plan.moving == preview.moving && plan.copies == preview.copies;
        ensure(is_as_previewed, PROCEDURE, || format!("{preview:?} was announced, and {plan:?} is done"))?;
        let is_stored =
            self.world.layouts_since(plan.layout_version).iter().any(|it| it.moves() == plan.moving as usize);
        ensure(is_stored, PROCEDURE, || format!("the registry has no layout for {plan:?}"))?;
        Ok(plan)
    }

    /// These refusals share one code, so only the message tells the `cause`.
    pub(super) fn expect_refusal(&mut self, change: &LayoutChange, cause: &str) -> Checked {
        let before = self.layout();
        let answer = self.send(change.clone());
        let is_refused = answer
            .as_ref()
            .is_err_and(|error| *error.code() == Code::Invalid && error.to_string().contains(cause));
        ensure(is_refused && self.layout() == before, PROCEDURE, || {
            format!("{change:?} is answered with {answer:?}")
        })
    }

    /// Repeats a command until it is accepted, as its refusals advise.
    pub(super) fn retry(&mut self, change: &LayoutChange) -> Checked<LayoutPlan> {
        let limit = self.world.now() + ACCEPTED_WITHIN;
        loop {
            match self.send(change.clone()) {
                Ok(plan) => return Ok(plan),
                Err(error) if self.world.now() > limit => {
                    return Err(Failure::of_oracle("stuck", format!("{change:?}: {error}")));
                }
                Err(_) => self.world.run_for(POLL),
            }
        }
    }

    fn send(&mut self, change: LayoutChange) -> Result<LayoutPlan, Error> {
        let node = self.running_node();
        self.world.call("c0", async move |client| client.pinned(&node).change_layout(&change).await)
    }

    /// Polls the status until it says that all has moved and is healthy. Each node must then hold what the plan said.
    pub(super) fn follow(&mut self, plan: &LayoutPlan) -> Checked {
        let limit = self.world.now() + MOVED_WITHIN;
        loop {
            self.world.run_for(POLL);
            let node = self.running_node();
            let status = self.world.call("c0", async move |client| {
                drop(client.usage("").await);
                client.status_of(&node).await
            });
            let is_done = |status: &ClusterStatus| {
                status.partitions.moving == 0 && status.partitions.whole == status.partitions.total
            };
            match status {
                Ok(status) if status.layout_version >= plan.layout_version && is_done(&status) => break,
                status => ensure(self.world.now() < limit, "stuck", || {
                    format!("the move does not end: {status:?}")
                })?,
            }
        }
        let held = self.layout().held();
        for share in &plan.nodes {
            let count = held.get(&share.node_id).map_or(0, |partitions| partitions.iter().count());
            ensure(count == share.will_hold as usize, PROCEDURE, || {
                format!("{share:?} was planned, and it holds {count}")
            })?;
        }
        Ok(())
    }

    /// Writes go on, and half of the time a disk crashes and starts again at once.
    pub(super) fn interrupt(&mut self) {
        self.world.run_for(self.random.log_ms(1, 300));
        self.write();
        if self.random.one_in(2) {
            let node = self.running_node();
            self.switch_off(&[node]);
            self.switch_on();
        }
    }

    pub(super) fn running_node(&mut self) -> String {
        let mut running = self.world.nodes();
        running.retain(|node| self.world.is_running(node));
        self.random.pick(&running)
    }

    pub(super) fn ids(&self, nodes: &[String]) -> Vec<NodeId> {
        let ids = self.ids_of(nodes).into_iter().map(|id| id.parse().expect("it was an id"));
        ids.collect()
    }
}
