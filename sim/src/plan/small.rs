//! Small plans: one workload, one to three kinds of fault that repeat, and no final phase.

use std::ops::Range;

use super::drawn::{self, RESERVE};
use super::{ALL_AT_ONCE, PATIENT_MS, Phase, Plan, PlannedFault, breadth};
use crate::disk::Latency;
use crate::faults::Fault;
use crate::random::Random;
use crate::workload::{PlannedOp, Verb, When, random_ops};
use crate::world::Mode;
use crate::{audit, lone_store, two_sites, upkeep};

/// What a seed's plan is about.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, clap::ValueEnum)]
#[non_exhaustive]
pub enum Family {
    /// Several clients on a few keys
    Register,
    /// Deletes, whose tombstones are soon purged
    Purges,
    /// Partitions that move back and forth
    Moves,
    /// Objects in chunks
    Large,
    /// Watchers
    Watch,
    /// Racing completions and aborts
    Multipart,
    /// Users beside administrators who change their rights
    Users,
    /// Concurrent changes of versions, beside expiry
    Versions,
    /// Webhooks
    Events,
    /// The exact model, with slow replicas
    Api,
    /// The exact model, with faults
    ApiFaults,
    /// One store without a cluster
    Store,
    /// Many workloads and kinds of fault at once, and a final phase
    Mixed,
    /// Two clusters with a mirror, failovers, rollbacks and restores
    TwoSites,
    /// Machines with several disks that stop, fill and stay away
    Upkeep,
    /// An operator drains, pauses, grows, rotates and scrubs, and acts on each report
    Procedures,
}

impl Family {
    /// Of 64 seeds, eight are the exact model's calm plans, two are upkeep and two procedures. Each other family has four.
    pub fn of(seed: u64) -> Self {
        let all = <Self as clap::ValueEnum>::value_variants();
        match seed % 16 {
            15 => Self::TwoSites,
            11 if seed % 32 == 27 => Self::Upkeep,
            11 => Self::Procedures,
            3 | 7 if seed % 64 < 32 => Self::Mixed,
            3 | 7 => Self::Api,
            _ => all[((seed - seed / 4) % (all.len() as u64 - 4)) as usize],
        }
    }

    /// How many earlier seeds have this seed's family, so that its plans can go through a list in turn.
    fn rank_of(seed: u64) -> usize {
        let count = |seeds: Range<u64>| seeds.filter(|other| Self::of(*other) == Self::of(seed)).count();
        let blocks = (seed / 64 % 1024) as usize;
        blocks * count(0..64) + count(0..seed % 64)
    }
}

impl Plan {
    /// The plan of a seed.
    pub fn of_seed(seed: u64, mode: Mode) -> Self {
        let (family, mixed, mut random) =
            (Family::of(seed), Self::random(seed, mode), Random::new(seed, "small"));
        if family == Family::Mixed {
            let mut plan = Self { monitored: random.one_in(2), ..mixed };
            plan.draw_coding(family);
            return plan;
        }
        let mut plan = Self {
            nodes: random.pick(&[3, 3, 3, 4]),
            clients: 2,
            latency_ms: 1,
            jitter_ms: random.pick(&[0, 1, 3]),
            secured: false,
            encrypted: Some(Random::new(seed, "encrypted").index(3)),
            enforced: false,
            hooks: false,
            monitored: random.fork("monitored").one_in(2),
            limits: if random.one_in(4) { 0 } else { 1 + random.below(1_000_000) as u32 },
            cold_keys: 0,
            released: None,
            browsers: 0,
            timeout_ms: random.pick(&[2_000, 10_000]),
            reserve: if random.one_in(4) { RESERVE } else { 0 },
            upload_expiry_ms: 10_000,
            join_delay_ms: super::join_delay_ms(),
            out_after_ms: PATIENT_MS,
            wave: ALL_AT_ONCE,
            spreads_repair: false,
            pairs_nodes: false,
            disk_latency: random.pick(&[None, Some(Latency::ORDINARY)]),
            last_act: None,
            without: [Phase::LastAct].into(),
            keys: random.pick(&[2, 3, 5, 12]),
            partitions: random.pick(&[0, 1, 1, 2, 4]),
            time_ms: 3_000,
            faults: Vec::new(),
            ops: Vec::new(),
            ..mixed
        };
        add_workload(&mut plan, family, random.fork("workload"));
        plan.draw_coding(family);
        if plan.coding.is_some() {
            add_coded_bodies(&mut plan, family, &mut random.fork("coded bodies"));
        }
        add_faults(&mut plan, family, random.fork("faults"));
        plan.ops.sort_by_key(|op| op.at_ms);
        plan.faults.sort_by_key(|fault| fault.at_ms);
        plan
    }
}

fn add_workload(plan: &mut Plan, family: Family, mut random: Random) {
    let random = &mut random;
    match family {
        Family::Register | Family::Mixed => {
            (plan.clients, plan.browsers, plan.keys) = (3, random.index(2), random.pick(&[1, 2, 3]));
            add_register_ops(plan, 1, random);
        }
        Family::Purges => {
            (plan.upload_expiry_ms, plan.time_ms) = (random.pick(&[100, 300]), 6_000);
            add_ops(
                plan,
                &[
                    Verb::Put,
                    Verb::PutAgain,
                    Verb::PutPlain,
                    Verb::Delete,
                    Verb::Delete,
                    Verb::DeletePlain,
                    Verb::Get,
                ],
                70,
                &[10],
                random,
            );
        }
        Family::Moves => {
            (plan.nodes, plan.cold_keys, plan.partitions) =
                (random.pick(&[4, 5, 6]), random.pick(&[3, 20]), 1 + random.index(2));
            (plan.time_ms, plan.upload_expiry_ms) = (6_000, random.pick(&[1_000, 10_000]));
            add_register_ops(plan, 4, random);
        }
        Family::Large => {
            (plan.keys, plan.time_ms, plan.upload_expiry_ms) = (2, 2_000, 3_000);
            add_ops(
                plan,
                &[Verb::Put, Verb::PutAgain, Verb::PutHttp, Verb::PutStream, Verb::Copy],
                5,
                &[(1 << 20) + 1, 2 << 20],
                random,
            );
            add_ops(
                plan,
                &[Verb::Get, Verb::GetHttp, Verb::GetStream, Verb::Delete, Verb::Usage],
                6,
                &[0],
                random,
            );
        }
        Family::Watch => {
            plan.keys = random.pick(&[3, 12, 24]);
            add_ops(plan, &[Verb::Watch], 5, &[0], random);
            add_ops(plan, &[Verb::Put, Verb::PutMany, Verb::Delete], 40, &[10], random);
            add_ops(plan, &[Verb::Site], random.pick(&[0, 40]), &[0], random);
        }
        Family::Multipart => {
            (plan.limits, plan.hooks, plan.keys) = (plan.limits.max(1), random.one_in(4), 1);
            add_ops(plan, &[Verb::Multipart], 8, &[10, 5_000, 20_000], random);
            add_ops(plan, &[Verb::Multipart], random.index(2), &[3 << 19], random);
        }
        Family::Users => {
            (plan.enforced, plan.time_ms, plan.keys) = (true, 6_000, 1);
            add_ops(plan, &[Verb::Admin], 12, &[0], random);
            add_ops(plan, &[Verb::User], 120, &[0], random);
        }
        Family::Versions => {
            (plan.time_ms, plan.hooks, plan.keys) = (6_000, random.one_in(4), 1);
            add_ops(plan, &[Verb::Undo], 120, &[10, 100, 5_000], random);
            add_ops(plan, &[Verb::Undo], random.index(2), &[(1 << 20) + 1], random);
            add_ops(plan, &[Verb::Mirror], random.pick(&[0, 0, 1, 6]), &[0], random);
        }
        Family::Events => {
            (plan.hooks, plan.upload_expiry_ms) = (true, random.pick(&[1_000, 10_000]));
            add_register_ops(plan, 2, random);
        }
        Family::Api | Family::ApiFaults => {
            (plan.enforced, plan.clients, plan.hooks, plan.upload_expiry_ms) =
                (true, 1, random.one_in(6), 600_000);
            (plan.keys, plan.time_ms) = (
                random.pick(&[1, 2, 3, audit::KEYS.len()]),
                if family == Family::Api { 40_000 } else { 20_000 },
            );
            plan.without.extend([Phase::Liveness, Phase::Probes, Phase::Reads]);
            add_calls(
                plan,
                Verb::Api,
                audit::calls(),
                if family == Family::Api { 400 } else { 120 },
                &[0],
                random,
            );
            if family == Family::Api {
                add_pairs(plan);
            }
        }
        Family::TwoSites => {
            plan.mode = Mode::Direct;
            plan.nodes = random.pick(&[1, 1, 1, 1, 1, 3]);
            plan.clients = 1;
            plan.keys = random.pick(&[2, 4]);
            plan.enforced = true;
            plan.limits = 0;
            plan.reserve = 0;
            plan.without = Phase::ALL.into();
            // Tombstones expire after the same time as uploads.
            plan.upload_expiry_ms = random.pick(&[2_000, 86_400_000, 86_400_000]);
            add_calls(plan, Verb::TwoSites, two_sites::CALLS, 30, &[0], random);
        }
        Family::Upkeep | Family::Procedures => {
            let (machines, disks) = match family {
                Family::Upkeep => {
                    random.pick(&[(3, 3), (3, 5), (3, 6), (3, 6), (3, 9), (4, 4), (4, 6), (4, 8)])
                }
                _ => random.pick(&[(4, 4), (4, 4), (4, 5)]),
            };
            plan.machines = Some(machines);
            plan.nodes = disks;
            plan.mode = Mode::Direct;
            plan.clients = 1;
            plan.keys = 12;
            plan.partitions = 0;
            plan.limits = 0;
            plan.reserve = RESERVE;
            plan.timeout_ms = 10_000;
            plan.upload_expiry_ms = 600_000;
            plan.lease_ttl_ms = 2_000;
            plan.join_delay_ms = 1_000;
            plan.out_after_ms = 6_000;
            plan.without = Phase::ALL.into();
            match family {
                Family::Upkeep => add_calls(plan, Verb::Upkeep, upkeep::CALLS, 6, &[0], random),
                _ => add_procedures(plan, random),
            }
        }
        Family::Store => {
            (plan.keys, plan.clients, plan.time_ms) = (random.pick(&[4, 30, 120]), 1, 1_000);
            (plan.nodes, plan.released, plan.without) = (3, random.one_in(8).then_some(5), Phase::ALL.into());
            plan.checkpoint_log =
                if plan.released.is_some() { 256 << 10 } else { random.pick(&[4 << 10, 16 << 10, 64 << 10]) };
            plan.disk_latency = random.pick(&[None, Some(Latency::ORDINARY), Some(Latency::SLOW)]);
            add_calls(
                plan,
                Verb::Store,
                lone_store::CALLS,
                if plan.released.is_some() { 60 } else { 300 },
                &[100, 3_000, 20_000],
                random,
            );
        }
    }
}

/// Only large objects are coded, so a coded plan gets a few where its family has none.
fn add_coded_bodies(plan: &mut Plan, family: Family, random: &mut Random) {
    let sizes = &[(1 << 20) + 1];
    match family {
        Family::Moves | Family::Register | Family::Purges => {
            plan.upload_expiry_ms = plan.upload_expiry_ms.max(1_000);
            plan.browsers = 0;
            add_ops(plan, &[Verb::Put], if family == Family::Moves { 5 } else { 2 }, sizes, random);
        }
        Family::Versions => add_ops(plan, &[Verb::Undo], 4, sizes, random),
        Family::Multipart => add_ops(plan, &[Verb::Multipart], 1, &[1 << 20, 2 << 20, 2 << 20], random),
        _ => {}
    }
}

/// Turns a fifth of the operations into the family's next pairs of a call and a kind of caller, and a few into rare refusals.
fn add_pairs(plan: &mut Plan) {
    let ops = Vec::from_iter(plan.ops.iter_mut().step_by(5));
    let pairs = audit::pairs().into_iter().cycle().skip(Family::rank_of(plan.seed) * ops.len());
    for (op, (call, caller)) in ops.into_iter().zip(pairs) {
        op.call = Some(call.to_owned());
        op.caller = Some(caller);
    }
    for op in plan.ops.iter_mut().skip(1).step_by(130).filter(|op| op.caller.is_none()) {
        op.call = Some("provoke".to_owned());
    }
}

/// Adds the family's next three procedures. Its plans go through the list in turn.
fn add_procedures(plan: &mut Plan, random: &mut Random) {
    add_ops(plan, &[Verb::Upkeep], 3, &[0], random);
    let procedures = upkeep::PROCEDURES.into_iter().cycle().skip(Family::rank_of(plan.seed) * plan.ops.len());
    for (op, procedure) in plan.ops.iter_mut().zip(procedures) {
        op.call = Some(procedure.to_owned());
        op.condition = When::Always;
        plan.enforced |= procedure == "rotate";
    }
}

fn add_register_ops(plan: &mut Plan, one_in: u64, random: &mut Random) {
    plan.ops = random_ops(plan, false, random);
    plan.ops.retain(|op| !op.is_large() && random.one_in(one_in));
}

/// In bursts, so that they race.
fn add_ops(plan: &mut Plan, verbs: &[Verb], count: usize, sizes: &[usize], random: &mut Random) {
    let mut at_ms = random.below(plan.time_ms / 4);
    for _ in 0..count {
        let (client, key, seed) =
            (random.index(plan.clients), random.index(plan.keys), Some(random.below(1 << 40)));
        let condition = random.pick(&[When::Always, When::Always, When::Always, When::Absent, When::Seen]);
        plan.ops.push(PlannedOp {
            client,
            at_ms,
            key,
            verb: random.pick(verbs),
            condition,
            bytes: random.pick(sizes),
            seed,
            call: None,
            caller: None,
        });
        at_ms = if random.one_in(3) { random.below(plan.time_ms) } else { at_ms + random.below(10) };
    }
}

/// Each plan leaves some calls out and prefers others. The first writes, and always stays.
fn add_calls(
    plan: &mut Plan,
    verb: Verb,
    calls: impl IntoIterator<Item = (&'static str, usize)>,
    count: usize,
    sizes: &[usize],
    random: &mut Random,
) {
    let weighted =
        |(at, (name, weight))| vec![name; weight * if at == 0 { 2 } else { random.pick(&[0, 1, 1, 4]) }];
    let calls = Vec::from_iter(calls.into_iter().enumerate().flat_map(weighted));
    add_ops(plan, &[verb], count, sizes, random);
    plan.ops
        .iter_mut()
        .for_each(|op| (op.call, op.condition) = (Some(random.pick(&calls).to_owned()), When::Always));
}

fn add_faults(plan: &mut Plan, family: Family, mut random: Random) {
    if matches!(family, Family::Store | Family::TwoSites | Family::Upkeep | Family::Procedures) {
        return;
    }
    if family == Family::Api || !random.one_in(3) {
        let fault = Fault::Buggify { salt: random.below(1_000_000), only_delays: family == Family::Api };
        plan.faults.push(PlannedFault { at_ms: 0, lasts_ms: plan.time_ms, fault });
    }
    let is_possible = |fault: &Fault| match fault {
        _ if family == Family::Api => fault.only_delays(),
        Fault::TornStart { .. } | Fault::RegistryStart { .. } | Fault::LargeBodies { .. } => false,
        Fault::Burst { .. } | Fault::ListingStorm { .. } => family == Family::Register,
        Fault::Registry { .. } | Fault::RegistrySetBack | Fault::Relayout { .. } => family == Family::Moves,
        _ if family == Family::ApiFaults => fault.suits_the_model(),
        _ if fault.destroys() => matches!(family, Family::Register | Family::Purges | Family::Large),
        _ => !(plan.enforced && fault.is_upgrade()),
    };
    let mut faults = Vec::new();
    for _ in 0..=random.below(3) {
        let mut kinds = std::iter::repeat_with(|| (random.index(drawn::KINDS), random.fork("kind")));
        let (kind, _) = kinds
            .find(|&(kind, mut random)| is_possible(&drawn::random_fault(kind, plan, &mut random)))
            .expect("it never ends");
        for _ in 0..2 + random.below(4) {
            // Just before or into an operation.
            let at_ms = (random.pick(&plan.ops).at_ms + random.below(30)).saturating_sub(10);
            let (lasts_ms, fault) =
                (breadth::log_ms(&mut random, 20, 3_000), drawn::random_fault(kind, plan, &mut random));
            faults.extend(is_possible(&fault).then_some(PlannedFault { at_ms, lasts_ms, fault }));
        }
    }
    match family {
        Family::Moves => faults.extend(breadth::moves(plan, random)),
        Family::Large => faults.extend(drawn::faults_of_uploads(plan, random)),
        Family::Register if random.one_in(2) => faults.extend(drawn::crowd(plan, &mut random)),
        _ => {}
    }
    plan.faults.extend(faults);
}
