//! Generated upkeep of machines with several disks: absences, full and swapped disks, wrong clocks, and an operator who acts on every yes.
//! Each disk is a node, and each machine a zone.
//!
//! The oracles:
//!
//! * `stop`: after a yes from `ok-to-stop` or `maintenance`, a quorum of the other disks holds every key, and serves it.
//! * `wait`: after a yes from `cluster wait`, every disk runs and holds all its keys.
//! * `repair`: repair sends no disk more than fits, has no put refused, and never leaves a quorum on one machine. Maintenance suspends repair.
//! * `retired`: a node answers every acknowledged retirement or fails, also after the registry has lost its data.
//! * `procedure`: a command does what its plan said, or is refused and changes nothing; its reports of progress are true.
//! * `damage`: an object is read and repaired if each chunk has one good copy, and otherwise reported; a scrub's verdict is true.
//! * `decodable`: in a coded plan, after each yes and each procedure, every quorum can rebuild the bodies that it names.
//! * `stuck`: a healthy cluster gets a yes, and an absence is repaired where there is room.

mod absence;
mod checks;
mod damage;
mod layouts;
mod machines;
mod retirements;
mod rotation;

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use holdfast::{Condition, Version};
use holdfast_core::ids::Partition;
use tokio::time::timeout;

use crate::plan::Plan;
use crate::random::Random;
use crate::run::Failure;
use crate::tally;
use crate::workload::{Verb, keys};
use crate::world::{Mode, World};

/// The names of its calls in plans, with their weights.
pub(crate) const CALLS: [(&str, usize); 11] = [
    ("ok_to_stop", 2),
    ("stay_away", 3),
    ("crash", 2),
    ("return", 1),
    ("miss_writes", 2),
    ("fill_disk", 2),
    ("swap_disk", 1),
    ("cut", 1),
    ("two_operators", 1),
    ("wrong_clock", 1),
    ("wait", 2),
];

/// The names of the operator's procedures in plans. Each begins on a healthy cluster of at least four machines.
pub const PROCEDURES: [&str; 15] = [
    "drain",
    "damage",
    "lose_records",
    "rotate",
    "pause",
    "lose_disk",
    "replicate",
    "outage",
    "grow",
    "resize",
    "end_maintenance",
    "lose_majority",
    "rotate_disk_key",
    "accept_clock",
    "share_zones",
];

/// A large put would wait minutes for its quorum.
const PUT_TIMEOUT: Duration = Duration::from_secs(15);
const RECOVERED_WITHIN: Duration = Duration::from_secs(120);

type Checked<T = ()> = Result<T, Failure>;

struct Upkeep<'a> {
    world: &'a mut World,
    plan: &'a Plan,
    /// The nodes of each machine.
    machines: Vec<Vec<String>>,
    /// The last acknowledged version of each key.
    acknowledged: BTreeMap<String, Version>,
    /// How often the secrets were rotated.
    rotations: usize,
    /// How far all clocks have leapt ahead.
    leapt_ms: i64,
    /// Layouts before this version may have shared zones, because an operator allowed that or gave up machines.
    spread_since: u64,
    random: Random,
}

/// Errors with what a plan of upkeep lacks.
pub(crate) fn check(plan: &Plan) -> Result<(), &'static str> {
    let calls = || plan.ops.iter().filter_map(|op| op.call.as_deref());
    let machines = plan.machines.unwrap_or(0);
    let needs = [
        (plan.faults.is_empty(), "takes no faults"),
        (plan.ops.iter().all(|op| op.verb == Verb::Upkeep), "takes no other verbs"),
        (machines >= 3, "needs 3 or more `machines`"),
        (machines <= plan.nodes, "needs at least as many `nodes` as `machines`"),
        (plan.mode == Mode::Direct, "needs the direct mode"),
        (plan.released.is_none(), "cannot start from `released` folders"),
        (plan.reserve > 0, "needs a `reserve`"),
        (
            machines >= 4 || !calls().any(|call| PROCEDURES.contains(&call)),
            "needs 4 `machines` for a procedure",
        ),
        (plan.enforced || !calls().any(|call| call == "rotate"), "needs `enforced` for `rotate`"),
    ];
    needs.into_iter().find(|(is_met, _)| !is_met).map_or(Ok(()), |(_, need)| Err(need))
}

pub(crate) fn play(world: &mut World, plan: &Plan) -> Checked {
    let count = plan.machines.expect("the plan was checked");
    let disks_of = |machine| (machine..plan.nodes).step_by(count).map(|node| format!("n{node}")).collect();
    let machines = (0..count).map(disks_of).collect();
    let random = Random::new(plan.seed, "upkeep");
    let mut upkeep = Upkeep {
        world,
        plan,
        machines,
        acknowledged: BTreeMap::new(),
        rotations: 0,
        leapt_ms: 0,
        spread_since: 0,
        random,
    };
    upkeep.recover()?;
    let ballast = (0..4 * plan.nodes).map(|number| format!("ballast-{number}")).collect();
    upkeep.put(ballast, absence::BALLAST_BYTES).map_err(|error| Failure::of_oracle("stuck", error))?;
    for op in &plan.ops {
        let call = op.call.as_deref().unwrap_or_default();
        upkeep.world.note(call);
        upkeep.random = Random::new(op.seed.unwrap_or(op.at_ms), "upkeep");
        upkeep.call(call)?;
    }
    upkeep.recover()?;
    upkeep.check_spread()?;
    let machine = upkeep.any_machine();
    upkeep.stop_if_ok(&machine)?.map_err(|reasons| Failure::of_oracle("stuck", reasons))?;
    upkeep.retire_and_forget()
}

impl Upkeep<'_> {
    fn call(&mut self, call: &str) -> Checked {
        if PROCEDURES.contains(&call) {
            return self.follow_procedure(call);
        }
        let nodes = self.machine_or_disk();
        let disk = &nodes[0];
        match call {
            "ok_to_stop" => return self.stop_if_ok(&nodes).map(drop),
            "wait" => return self.wait(checks::PATIENCE).map(drop),
            "stay_away" => return self.stay_away(&nodes),
            "two_operators" => return self.two_operators(),
            "wrong_clock" => return self.ask_by_wrong_clock(),
            "crash" => self.switch_off(&nodes),
            "return" => self.switch_on(),
            "miss_writes" => {
                nodes.iter().for_each(|node| self.world.isolate(node, &[]));
                self.write();
                nodes.iter().for_each(|node| self.world.rejoin(node));
            }
            "fill_disk" => {
                self.leave_room(disk, 0);
                self.world.run_for(Duration::from_secs(1));
                self.write();
                if self.random.one_in(2) {
                    self.ask()?;
                }
                self.world.disk(disk).set_capacity(None);
            }
            "swap_disk" => {
                self.recover()?;
                self.world.replace_disk(disk);
                self.world.restart(disk);
            }
            _ => return self.ask_during_cut(&nodes),
        }
        self.ask()
    }

    fn follow_procedure(&mut self, name: &str) -> Checked {
        self.recover()?;
        match name {
            "drain" => self.drain(),
            "pause" => self.pause(),
            "replicate" if self.plan.coding.is_some() => self.convert(),
            "replicate" => self.replicate(),
            "grow" => self.grow(),
            "lose_disk" => self.lose_disk(),
            "damage" => self.damage(),
            "lose_records" => self.lose_records(),
            "outage" => self.outage(),
            "resize" => self.resize(),
            "end_maintenance" => self.end_maintenance(),
            "lose_majority" => self.lose_majority(),
            "rotate_disk_key" => self.rotate_disk_key(),
            "accept_clock" => self.accept_clock(),
            "share_zones" => self.share_zones(),
            _ => self.rotate(),
        }?;
        self.check_decodable()?;
        self.check_served("procedure")?;
        tally::on_procedure(name);
        Ok(())
    }

    /// An operator asks soon after an event, when the nodes know least of it.
    fn ask(&mut self) -> Checked {
        self.world.run_for(self.random.log_ms(1, 2_000));
        let call = self.random.pick(&["ok_to_stop", "ok_to_stop", "wait"]);
        self.call(call)
    }

    fn ask_during_cut(&mut self, nodes: &[String]) -> Checked {
        let mut others = self.any_machine();
        others.retain(|other| !nodes.contains(other));
        let links = || nodes.iter().flat_map(|node| others.iter().map(move |other| (node, other)));
        links().for_each(|(node, other)| self.world.cut(node, other));
        self.ask()?;
        links().for_each(|(node, other)| self.world.heal(node, other));
        Ok(())
    }

    fn any_machine(&mut self) -> Vec<String> {
        self.random.pick(&self.machines)
    }

    /// Takes some disks of each of two machines, so that both have a replica of one partition. A large machine can keep two small ones apart.
    fn two_that_share(&mut self, disks_of: impl Fn(&[String]) -> Vec<String>) -> [Vec<String>; 2] {
        let count = self.machines.len();
        let first = self.random.index(count);
        let layout = self.layout();
        let shares = |pair: &[Vec<String>; 2]| {
            let sides = pair.each_ref().map(|nodes| self.ids(nodes));
            Partition::all().any(|partition| {
                let replicas = &layout.partition(partition).replicas;
                sides.iter().all(|ids| ids.iter().any(|id| replicas.contains(id)))
            })
        };
        let pair = |at: usize| [at, at + 1].map(|machine| disks_of(&self.machines[machine % count]));
        (first..first + count).map(pair).find(shares).unwrap_or_else(|| pair(first))
    }

    fn machine_or_disk(&mut self) -> Vec<String> {
        let machine = self.any_machine();
        if self.random.one_in(3) { vec![self.random.pick(&machine)] } else { machine }
    }

    fn switch_off(&mut self, nodes: &[String]) {
        let stop = self.random.pick(&[World::kill, World::power_loss]);
        nodes.iter().for_each(|node| stop(self.world, node));
    }

    fn switch_on(&mut self) {
        self.world.nodes().iter().for_each(|node| self.world.restart(node));
    }

    /// Starts every node, and waits until nothing is left to do.
    fn recover(&mut self) -> Checked {
        self.switch_on();
        self.settle()?;
        self.wait(RECOVERED_WITHIN)?.map_err(|reasons| Failure::of_oracle("stuck", reasons))
    }

    /// Waits until every status says that all is healthy, and nothing moves.
    fn settle(&mut self) -> Checked {
        self.world
            .becomes_settled(RECOVERED_WITHIN)
            .map_err(|told| Failure::of_oracle("stuck", format!("it does not settle{told}")))
    }

    /// Limits a disk to so many bytes above its reserve.
    fn leave_room(&self, node: &str, bytes: usize) {
        let disk = self.world.disk(node);
        disk.set_capacity(Some(disk.used() + self.plan.reserve as usize + bytes - 1));
    }

    /// These puts may lack a quorum.
    fn write(&mut self) {
        let is_served = self.put(keys(self.plan.keys), 5_000).is_ok();
        if is_served && (self.random.one_in(3) || self.plan.coding.is_some()) {
            drop(self.put(vec!["large".to_owned()], (1 << 20) + 1));
        }
    }

    fn put(&mut self, keys: Vec<String>, bytes: usize) -> Result<(), String> {
        let results = self.world.call("c0", async move |client| {
            let puts = keys.iter().map(async |key| {
                let put = timeout(PUT_TIMEOUT, client.put(key, Condition::Always, bytes)).await;
                put.map_err(|late| late.to_string())?.map_err(|error| error.to_string())
            });
            let results = join_all(puts).await;
            Vec::from_iter(keys.into_iter().zip(results))
        });
        let mut outcome = Ok(());
        for (key, result) in results {
            match result {
                Ok(version) => drop(self.acknowledged.insert(key, version)),
                Err(error) => outcome = Err(error),
            }
        }
        outcome
    }

    fn check_served(&mut self, oracle: &str) -> Checked {
        let known = Vec::from_iter(self.acknowledged.keys().cloned());
        let read = self.world.call("c0", async move |client| {
            let reads = known.iter().map(|key| client.get(key));
            join_all(reads).await.into_iter().try_for_each(|read| read.map(drop))
        });
        let served =
            read.map_err(|error| error.to_string()).and_then(|()| self.put(keys(self.plan.keys), 10));
        served.map_err(|error| Failure::of_oracle(oracle, format!("a key is not served: {error}")))
    }
}

fn ensure(holds: bool, oracle: &str, sentence: impl FnOnce() -> String) -> Checked {
    if holds { Ok(()) } else { Err(Failure::of_oracle(oracle, sentence())) }
}
