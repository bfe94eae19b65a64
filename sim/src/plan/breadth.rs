//! What a seed draws beyond the register's operations and single faults: small limits, cold keys, moves, restores, released
//! folders, chains of faults, aimed faults, watchers, multipart uploads, users, versions and hooks. Each is drawn by itself, so that all
//! combinations come up.

use super::{LastAct, Phase, Plan, PlannedFault, TIME_MS};
use crate::disk::{DiskFault, FileKind};
use crate::faults::{Blow, Fault};
use crate::random::Random;
use crate::released;
use crate::workload::{PlannedOp, Verb, When};

/// Small pages and streams need more round trips than a client in a hurry has time for.
const TIMEOUT_MS_MIN: u64 = 2_000;
pub(crate) const DISK_ERRORS: [DiskFault; 4] =
    [DiskFault::WriteError, DiskFault::SyncError, DiskFault::NameError, DiskFault::NoRoom];

/// The parts that a plan has.
pub(super) struct Breadth {
    random: Random,
    has_moves: bool,
    has_uploads: bool,
    has_versions: bool,
}

impl Breadth {
    /// Sets what the plan's faults and operations depend on.
    pub(super) fn draw(plan: &mut Plan, random: Random) -> Self {
        let is_patient = plan.timeout_ms >= TIMEOUT_MS_MIN;
        if is_patient && random.fork("no act").one_in(4) {
            plan.last_act = None;
        }
        // A final phase that the plan names needs the world that was set up for it.
        let has = |part, one_in| is_patient && plan.last_act.is_none() && random.fork(part).one_in(one_in);
        let (has_moves, has_users) = (has("moves", 3), has("users", 3));
        let is_released = !has_moves && has("released", if has_users { 4 } else { 8 });
        let has_uploads = !has_users && has("uploads", 2);
        let has_versions = !has_users && !is_released && has("versions", 2);
        if is_patient && random.fork("limits").one_in(2) || has_uploads {
            plan.limits =
                1 + u32::try_from(random.fork("which limits").below(1_000_000)).expect("it is small");
        }
        if has_moves || plan.last_act != Some(LastAct::Compaction) && random.fork("cold").one_in(4) {
            plan.cold_keys = random.fork("cold keys").pick(&[10, 30, 100]);
        }
        if has_moves {
            plan.nodes = random.fork("nodes").pick(&[5, 6]);
        }
        if is_released {
            // The folders of format 7 have rules.
            (plan.released, plan.nodes) = (Some(if has_users { 7 } else { 5 }), released::NODES);
        }
        if has_users {
            // A change of the settings takes a second.
            (plan.enforced, plan.time_ms) = (true, plan.time_ms.max(TIME_MS));
        }
        if has_uploads {
            plan.upload_expiry_ms = random.fork("expiry").pick(&[10_000, 30_000]);
        }
        if has_versions {
            // Versions must have time to expire.
            plan.time_ms = plan.time_ms.max(TIME_MS);
        }
        if has_users || has_uploads || has_moves || is_released || has_versions {
            plan.without.insert(Phase::LastAct);
            plan.hooks = !is_released && random.fork("hooks").one_in(3);
        }
        Self { random, has_moves, has_uploads, has_versions }
    }

    pub(super) fn add_faults(&self, plan: &mut Plan) {
        if self.has_moves {
            // Moves to a node that is gone, from one that has lost records, would be hopeless.
            plan.faults.retain(|planned| !planned.fault.destroys());
            plan.faults.extend(moves(plan, self.random.fork("moves' faults")));
        }
        let mut random = self.random.fork("restore");
        if !plan.enforced && !self.has_versions && random.one_in(if self.has_moves { 2 } else { 16 }) {
            plan.faults.retain(|planned| !planned.fault.outdates_archives());
            let at_ms = random.below(plan.time_ms / 2);
            let lasts_ms = plan.time_ms / 8 + random.below(plan.time_ms / 3);
            plan.faults.push(PlannedFault { at_ms, lasts_ms, fault: Fault::Restore });
        }
        for number in 0..self.random.fork("chains").pick(&[0, 0, 1, 2]) {
            plan.faults.extend(chain(plan, self.random.fork(&format!("chain {number}"))));
        }
        let mut random = self.random.fork("aimed");
        // A plan without a final phase spends that time on more of them, and on longer ones.
        let (counts, lasts_ms_max) =
            if plan.has(Phase::LastAct) { ([0, 0, 1, 2], 500) } else { ([0, 2, 3, 5], plan.time_ms) };
        for _ in 0..random.pick(&counts) {
            let blows = Blow::some(&mut random);
            let fault = Fault::Aimed { salt: random.below(1_000_000), blow: random.pick(&blows) };
            plan.faults.push(PlannedFault {
                at_ms: random.below(plan.time_ms / 2),
                lasts_ms: log_ms(&mut random, 5, lasts_ms_max),
                fault,
            });
        }
    }

    pub(super) fn add_ops(&self, plan: &mut Plan) {
        let mut random = self.random.fork("ops");
        let has_watchers = plan.timeout_ms >= TIMEOUT_MS_MIN && random.one_in(3);
        if plan.enforced {
            // Streams carry no token, and the run's time goes to the users.
            plan.ops.retain(|op| {
                !matches!(op.verb, Verb::PutStream | Verb::GetStream) && !op.is_large() && random.one_in(3)
            });
        }
        // A mirror refuses to copy from a cluster with secrets to one that enforces no access.
        let may_mirror = plan.enforced || !plan.secured;
        let counts = [
            (Verb::Watch, if has_watchers { 2 + random.below(4) } else { 0 }),
            (Verb::Multipart, if self.has_uploads { 2 + random.below(4) } else { 0 }),
            (Verb::Admin, if plan.enforced { 10 + random.below(20) } else { 0 }),
            (Verb::User, if plan.enforced { 60 + random.below(100) } else { 0 }),
            (Verb::Undo, if self.has_versions { 40 + random.below(80) } else { 0 }),
            (
                Verb::Mirror,
                if self.has_versions && may_mirror {
                    self.random.fork("mirror").pick(&[0, 0, 1, 4])
                } else {
                    0
                },
            ),
        ];
        for (verb, count) in counts {
            for _ in 0..count {
                let bytes = match verb {
                    Verb::Multipart if random.one_in(6) => (1 << 20) + random.index(1 << 20),
                    Verb::Multipart => random.index(20_000),
                    Verb::Undo if random.one_in(60) => (1 << 20) + random.index(1 << 19),
                    Verb::Undo => random.pick(&[10, 100, 5_000]),
                    _ => 0,
                };
                let (client, key, seed) =
                    (random.index(plan.clients), random.index(plan.keys), Some(random.below(1 << 40)));
                let at_ms = random.below(if matches!(verb, Verb::User | Verb::Admin | Verb::Undo) {
                    plan.time_ms
                } else {
                    plan.time_ms * 2 / 3
                });
                plan.ops.push(PlannedOp {
                    client,
                    at_ms,
                    key,
                    verb,
                    condition: When::Always,
                    bytes,
                    seed,
                    call: None,
                    caller: None,
                });
            }
        }
        plan.ops.sort_by_key(|op| op.at_ms);
    }
}

/// The hot partitions go to three nodes, then to the others, and so on, while a receiver or two are in trouble.
pub(super) fn moves(plan: &Plan, mut random: Random) -> Vec<PlannedFault> {
    let (mut nodes, mut faults, count) = (plan.node_names(), Vec::new(), 2 + random.below(3));
    for number in 0..count {
        nodes.rotate_left(3);
        let at_ms = number * plan.time_ms / count + random.below(50);
        faults.push(PlannedFault { at_ms, lasts_ms: 1, fault: Fault::Move { to: nodes[..3].to_vec() } });
        for node in nodes[..3].iter().skip(random.index(2)).take(random.index(3)).cloned() {
            let fault = match random.below(6) {
                0 => Fault::DiskFull { node, room: random.pick(&[0, 4 << 10]) },
                1 => Fault::Disk {
                    node,
                    fault: random.pick(&DISK_ERRORS),
                    files: FileKind::Log,
                    one_in: random.pick(&[1, 5]),
                },
                2 => Fault::CutFromPeers { node },
                3 => Fault::Cut { a: node, b: random.pick(&nodes[3..]) },
                4 => Fault::DiskStall { node },
                _ => Fault::PowerLoss { node },
            };
            let (at_ms, lasts_ms) = (
                at_ms.saturating_sub(20) + log_ms(&mut random, 1, 200),
                log_ms(&mut random, 100, 2 * plan.time_ms),
            );
            faults.push(PlannedFault { at_ms, lasts_ms: lasts_ms.min(plan.time_ms), fault });
        }
    }
    faults
}

/// An I/O error, recovery, more writes, and a power loss: what recovery forgot to sync is still only in the page cache.
fn chain(plan: &Plan, mut random: Random) -> [PlannedFault; 2] {
    let (node, at_ms, lasts_ms) =
        (random.pick(&plan.node_names()), random.below(plan.time_ms * 2 / 3), log_ms(&mut random, 5, 150));
    let files =
        random.pick(&[FileKind::Log, FileKind::Log, FileKind::Any, FileKind::Base, FileKind::Uploads]);
    let fault = Fault::Disk {
        node: node.clone(),
        fault: random.pick(&DISK_ERRORS),
        files,
        one_in: random.pick(&[1, 3]),
    };
    let later = at_ms + lasts_ms + log_ms(&mut random, 20, 1_500);
    [
        PlannedFault { at_ms, lasts_ms, fault },
        PlannedFault { at_ms: later.min(plan.time_ms - 1), lasts_ms: 20, fault: Fault::PowerLoss { node } },
    ]
}

pub(super) fn log_ms(random: &mut Random, from: u64, to: u64) -> u64 {
    u64::try_from(random.log_ms(from, to).as_millis()).expect("seconds")
}
