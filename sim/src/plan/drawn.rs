//! Mixed plans: what each draws of all that can be simulated.

use holdfast_core::placement::WAVE_DEFAULT;

use super::breadth::Breadth;
use super::*;

/// Above this latency, a line carries less than 8 MB/s.
const SLOW_MESSAGE_MS: u64 = 4;
/// Random faults begin, and random operations are asked for, within this time.
pub(crate) const TIME_MS: u64 = 6_000;
/// Or, in most plans, within one of these: more seeds in the same time.
const SHORT_MS: u64 = 3_000;
const SHORTEST_MS: u64 = 1_500;
/// Or, now and then, within this one: for faults that outlast every patience.
const LONG_MS: u64 = 15_000;
const LARGE_TIMEOUT_MS_MIN: u64 = 2_000;
/// More than what a node with the largest log writes until it has checkpointed it.
pub(super) const RESERVE: u64 = 2 << 20;
/// Two of them can be left without anything.
const NODES_TO_MOVE_TO: usize = 5;
/// Operators have time.
const OPERATORS_TIMEOUT_MS: u64 = 2_000;

impl Plan {
    /// The mixed plan of a seed.
    pub fn random(seed: u64, mode: Mode) -> Self {
        let mut random = Random::new(seed, "plan");
        let latency_ms = random.pick(&[1, 1, 1, 2, 5]);
        let mut plan = Self {
            format: FORMAT,
            seed,
            mode,
            nodes: random.pick(&[3, 3, 3, 4, 5]),
            clients: random.pick(&[1, 2, 3, 3]),
            latency_ms,
            jitter_ms: random.pick(&[0, 1, 2, 5, 30]),
            lease_ttl_ms: random.pick(&[2_000, 10_000]),
            fsync: true,
            secured: random.fork("secured").one_in(6),
            machines: None,
            coding: None,
            encrypted: Some(random.fork("encrypted").index(3)),
            enforced: false,
            hooks: false,
            monitored: false,
            limits: 0,
            cold_keys: 0,
            released: None,
            browsers: random.fork("browsers").index(2),
            doubled_percent: random.fork("doubled").pick(&[0, 20, 60]),
            doubled_apart: random.fork("doubled apart").one_in(2),
            timeout_ms: random.fork("timeout").pick(&[10_000, 10_000, 2_000, 400, 0]),
            checkpoint_log: random.fork("checkpoints").pick(&[16 << 10, 64 << 10, 64 << 10, 512 << 10]),
            reserve: random.fork("reserve").pick(&[0, RESERVE]),
            stop_grace_ms: random.fork("stop grace").pick(&[5, 50, 1_000, 5_000]),
            upload_expiry_ms: random.fork("upload expiry").pick(&[200, 1_000, 10_000]),
            join_delay_ms: 30_000,
            out_after_ms: PATIENT_MS,
            wave: random.fork("wave").pick(&[ALL_AT_ONCE, ALL_AT_ONCE, 384, WAVE_DEFAULT]),
            spreads_repair: random.fork("spread").pick(&[false, true]),
            pairs_nodes: random.fork("pairs").one_in(3),
            disk_latency: random.fork("disk latency").pick(&[
                None,
                Some(Latency::ORDINARY),
                Some(Latency::ORDINARY),
                Some(Latency::SLOW),
            ]),
            last_act: None,
            without: BTreeSet::new(),
            only: None,
            partitions: 0,
            // Few, so that they are hot; sometimes more than a page of a listing.
            keys: random.pick(&[1, 1, 2, 3, 5, 5, 30]),
            time_ms: random.fork("time").pick(&[
                SHORTEST_MS,
                SHORTEST_MS,
                SHORTEST_MS,
                SHORT_MS,
                SHORT_MS,
                SHORT_MS,
                TIME_MS,
                LONG_MS,
            ]),
            faults: Vec::new(),
            ops: Vec::new(),
        };
        if plan.timeout_ms == 0 {
            // Hardly enough: many an operation ends without a word. A page of a listing that meets many deleted keys
            // asks the nodes twice, and leaders for what replicas do not agree on.
            let messages = if plan.keys > PAGE_KEYS_FEW { 18 } else { 8 };
            plan.timeout_ms = messages * (plan.latency_ms + plan.jitter_ms) + 50;
        }
        if plan.latency_ms + plan.jitter_ms > SLOW_MESSAGE_MS {
            // A chunk may take seconds.
            plan.upload_expiry_ms = 10_000;
        }
        if random.fork("hasty").one_in(4) {
            (plan.join_delay_ms, plan.out_after_ms) =
                random.fork("how hasty").pick(&[(100, 500), (1_000, 3_000)]);
        }
        let is_contended = random.fork("contended").one_in(4);
        if is_contended {
            (plan.keys, plan.clients, plan.browsers) = (1, 3, 1);
        }
        if random.fork("last act").one_in(3) {
            let acts = LastAct::for_timeout(Duration::from_millis(plan.timeout_ms));
            let act = random.fork("which").pick(&acts);
            match act {
                LastAct::MissedALayout => plan.nodes = NODES_TO_MOVE_TO,
                LastAct::FullDisks => plan.reserve = RESERVE,
                _ => {}
            }
            plan.last_act = Some(act);
        } else if plan.may_have_large_objects() && random.fork("large objects last").one_in(4) {
            plan.last_act = Some(LastAct::LargeObjects);
        } else if plan.timeout_ms >= OPERATORS_TIMEOUT_MS && random.fork("operators last").one_in(8) {
            (plan.nodes, plan.last_act) = (NODES_TO_MOVE_TO, Some(LastAct::TwoOperators));
        } else if random.fork("sent twice last").one_in(8) {
            plan.last_act = Some(LastAct::SentTwice);
        } else if mode == Mode::Direct && random.fork("races last").one_in(6) {
            plan.focus(random.fork("which").pick(&[
                LastAct::PurgeRaces,
                LastAct::ReturningPartition,
                LastAct::FailedSyncs,
            ]));
        } else if mode == Mode::Direct && random.fork("compaction last").one_in(5) {
            plan.focus(LastAct::Compaction);
        }
        let breadth = Breadth::draw(&mut plan, random.fork("breadth"));
        plan.faults = random_faults(&plan, is_contended, random.fork("faults"));
        let rots = |fault: &PlannedFault| matches!(fault.fault, Fault::Disk { fault: DiskFault::Rot, .. });
        if plan.faults.iter().any(rots) {
            // What is only in the log does not stand there long enough.
            plan.checkpoint_log = 8 << 10;
        }
        plan.ops = random_ops(&plan, is_contended, &random.fork("ops"));
        let aimed = faults_of_uploads(&plan, random.fork("faults of uploads"));
        plan.faults.extend(aimed);
        plan.faults.retain(|planned| !(plan.enforced && planned.fault.is_upgrade()));
        breadth.add_faults(&mut plan);
        breadth.add_ops(&mut plan);
        if plan.last_act.is_some() && random.fork("sound").one_in(2) {
            // With a disk that has destroyed something there is no last act.
            plan.faults.retain(|fault| !fault.fault.destroys());
        }
        plan.faults.sort_by_key(|fault| fault.at_ms);
        plan
    }

    /// The plan of a seed with nothing but this final phase.
    pub fn of_act(seed: u64, act: LastAct) -> Self {
        let mut plan = Self {
            time_ms: 1,
            keys: 1,
            hooks: act == LastAct::LastEvent,
            faults: Vec::new(),
            ops: Vec::new(),
            without: [Phase::Liveness].into(),
            ..Self::random(seed, Mode::Direct)
        };
        plan.focus(act);
        if act == LastAct::Frozen {
            (plan.keys, plan.clients) = (5, 3);
        }
        plan
    }

    /// Ends with `act`, on a fast network with patient clients and planners.
    fn focus(&mut self, act: LastAct) {
        (self.last_act, self.browsers, self.timeout_ms) = (Some(act), 0, timeout_ms());
        // Peer requests are recorded in plaintext.
        (self.secured, self.enforced, self.cold_keys, self.released) = (false, false, 0, None);
        if act == LastAct::Compaction {
            self.checkpoint_log = 32 << 10;
        }
        (self.latency_ms, self.jitter_ms) = (1, self.jitter_ms.min(2));
        (self.join_delay_ms, self.out_after_ms) = (join_delay_ms(), PATIENT_MS);
        (self.nodes, self.upload_expiry_ms) = match act {
            LastAct::PurgeRaces => (4, 1_000),
            LastAct::DamagedRecords => (4, 10_000),
            LastAct::ReturningPartition | LastAct::MissedALayout | LastAct::TwoOperators => {
                (NODES_TO_MOVE_TO, 1_000)
            }
            _ => (3, 10_000),
        };
    }

    /// Simulated pages do not read in chunks, and clients in a hurry have no time for them.
    pub(crate) fn may_have_large_objects(&self) -> bool {
        self.browsers == 0 && self.timeout_ms >= LARGE_TIMEOUT_MS_MIN
    }
}

/// What only large objects meet, at the time of one of them: a node loses power while chunks come in, cannot sync them,
/// or what it has of them rots.
pub(super) fn faults_of_uploads(plan: &Plan, mut random: Random) -> Vec<PlannedFault> {
    let times: Vec<u64> = plan.ops.iter().filter(|op| op.is_large()).map(|op| op.at_ms).collect();
    if times.is_empty() {
        return Vec::new();
    }
    let mut faults = Vec::new();
    let node = random.pick(&plan.node_names());
    if random.one_in(2) {
        let at_ms = random.pick(&times) + random.below(100);
        faults.push(PlannedFault {
            at_ms,
            lasts_ms: 1 + random.below(100),
            fault: Fault::PowerLoss { node },
        });
    }
    // Whatever else a disk of the plan destroys, it is the same node's.
    if random.one_in(3) {
        let node = node_that_destroys(plan);
        let fault = Fault::Disk { node, fault: DiskFault::Rot, files: FileKind::Uploads, one_in: 1 };
        for _ in 0..4 {
            let at_ms = plan.time_ms / 2 + random.below(plan.time_ms / 2);
            faults.push(PlannedFault { at_ms, lasts_ms: 1, fault: fault.clone() });
        }
    }
    if random.one_in(3) {
        let node = random.pick(&plan.node_names());
        let fault = Fault::Disk { node, fault: DiskFault::SyncError, files: FileKind::Uploads, one_in: 1 };
        faults.push(PlannedFault { at_ms: random.pick(&times), lasts_ms: 500, fault });
    }
    faults
}

/// The same for all of a plan.
fn node_that_destroys(plan: &Plan) -> String {
    Random::new(plan.seed, "the node whose disk destroys").pick(&plan.node_names())
}

/// Faults of a random half of all kinds: swarm testing, so that rare combinations of the rest come up.
fn random_faults(plan: &Plan, is_contended: bool, mut random: Random) -> Vec<PlannedFault> {
    let mut kinds: Vec<usize> = (0..KINDS).filter(|_| random.one_in(2)).collect();
    // What one disk destroys leaves no room for much else to go wrong: only some plans have that.
    let destroys = random.fork("destroys").one_in(2);
    let is_destroying =
        |kind: usize| kind == NEW_DISK || disk_fault_of(kind).is_some_and(DiskFault::destroys);
    kinds.retain(|kind| destroys || !is_destroying(*kind));
    if kinds.is_empty() {
        kinds = vec![0];
    }
    let count = match plan.time_ms {
        SHORTEST_MS => 2 + random.below(10),
        SHORT_MS => 3 + random.below(14),
        _ => 4 + random.below(18),
    };
    let longest_ms = match plan.time_ms {
        LONG_MS => 12_000,
        _ => random.fork("longest").pick(&[500, 2_000, 2_000, 5_000]),
    };
    let mut faults: Vec<_> = (0..count)
        .map(|number| {
            // A stream for each, so that they do not depend on each other.
            let mut random = random.fork(&format!("fault {number}"));
            let kind = random.pick(&kinds);
            let mut at_ms = random.below(plan.time_ms);
            let mut lasts_ms = u64::try_from(random.log_ms(2, longest_ms).as_millis()).expect("seconds");
            let fault = random_fault(kind, plan, &mut random);
            // Longer than anybody's patience.
            if matches!(fault, Fault::Freeze { .. }) && random.one_in(3) {
                lasts_ms = longest_ms / 2 + random.below(longest_ms);
            }
            if plan.time_ms == LONG_MS && is_cut(&fault) && random.one_in(2) {
                at_ms = random.below(plan.time_ms / 8);
                lasts_ms = plan.time_ms - at_ms;
            }
            // Nodes try again only after a while.
            let lasts_ms =
                if matches!(fault, Fault::DiskFull { .. }) { 300 + 2 * lasts_ms } else { lasts_ms };
            PlannedFault { at_ms, lasts_ms, fault }
        })
        .collect();
    // The layout changes, and soon there is nobody any more who could tell all nodes.
    if random.fork("last layout").one_in(4) {
        let mut random = random.fork("last layout's");
        let unseen_by = random.pick(&plan.node_names());
        let lasts_ms = 1 + random.below(1_000);
        let at_ms = plan.time_ms - lasts_ms;
        if random.one_in(2) {
            // And the disk of a node does not take it, and the node is started again.
            let node = random.pick(&plan.node_names());
            let again = Fault::Kill { node: node.clone() };
            let fault =
                Fault::Disk { node, fault: DiskFault::WriteError, files: FileKind::Layout, one_in: 1 };
            faults.push(PlannedFault { at_ms, lasts_ms, fault });
            faults.push(PlannedFault { at_ms: plan.time_ms - 1, lasts_ms: 20, fault: again });
        }
        let fault = Fault::Relayout { unseen_by: Some(unseen_by) };
        faults.push(PlannedFault { at_ms, lasts_ms: 2 * lasts_ms, fault });
    }
    // The first layout is written to a registry that hardly answers.
    if random.fork("first layout").one_in(8) {
        let percent = 30 + random.fork("first layout's").below(61);
        let fault = Fault::RegistryStart { fault: RegistryFault::Refuse { percent } };
        faults.push(PlannedFault { at_ms: 0, lasts_ms: 3_000, fault });
    }
    // What stands on a disk rots: few plans come to it by chance, and on few disks is anything that is read again.
    if destroys && random.fork("rot").one_in(4) {
        let mut random = random.fork("rot's");
        let node = node_that_destroys(plan);
        let at_ms = plan.time_ms / 2 + random.below(plan.time_ms / 2);
        let rot =
            |one_in| Fault::Disk { node: node.clone(), fault: DiskFault::Rot, files: FileKind::Base, one_in };
        if random.one_in(2) {
            // Most of the file is free; and too many keep it from being opened.
            let many = 1 + random.index(12);
            faults.extend(std::iter::repeat_n(PlannedFault { at_ms, lasts_ms: 1, fault: rot(1) }, many));
            // What it has in memory is not read again.
            let again = Fault::Kill { node: node.clone() };
            faults.push(PlannedFault { at_ms: at_ms + 2, lasts_ms: 20, fault: again });
        } else {
            let lasts_ms = 200 + random.below(1_000);
            faults.push(PlannedFault { at_ms, lasts_ms, fault: rot(2 + random.below(4)) });
        }
    }
    // What waits for the same key must be done when the faults are over: not where messages or disks are slow.
    let is_quick = plan.latency_ms < 5 && plan.jitter_ms <= 5 && plan.disk_latency != Some(Latency::SLOW);
    let is_doubled = plan.browsers > 0 && plan.doubled_percent > 0;
    if is_quick && (is_doubled || is_contended) {
        let mut random = random.fork("crowds");
        let count = u64::from(is_contended) + random.below(4);
        faults.extend((0..count).flat_map(|_| crowd(plan, &mut random)));
    }
    if plan.latency_ms + plan.jitter_ms > SLOW_MESSAGE_MS {
        // Simulated TCP has 64 KiB under way at most: the bodies of more such storms would outlast everybody's
        // patience.
        let mut storms = 0;
        faults.retain(|fault| {
            storms += u32::from(matches!(fault.fault, Fault::LargeBodies { .. }));
            !matches!(fault.fault, Fault::LargeBodies { .. }) || storms == 1
        });
    }
    faults.sort_by_key(|fault| fault.at_ms);
    faults
}

/// Many change a key at the same time, a page among them, so that it soon forgets who did. For a moment no majority of
/// the nodes reach each other, perhaps, or some of what they write finds no room, or one stands still or is killed. Of
/// requests that are sent twice, one is refused then and the other is not.
pub(super) fn crowd(plan: &Plan, random: &mut Random) -> Vec<PlannedFault> {
    let page = plan.client_names().pop().expect("there are clients");
    let at_ms = random.below(plan.time_ms / 2);
    let mut one = |client| PlannedFault {
        at_ms: at_ms + random.below(60),
        lasts_ms: 1,
        fault: Fault::Crowd { client },
    };
    let mut faults = vec![one(page.clone()), one(page)];
    faults.extend(plan.client_names().into_iter().map(one));
    let lasts_ms = random.below(2 * plan.timeout_ms.min(1_000));
    let trouble = random.below(5);
    let one_in = 2 + random.below(8);
    let troubles =
        plan.node_names().into_iter().skip(random.index(2)).enumerate().filter_map(|(number, node)| {
            let fault = match trouble {
                0 => Fault::CutFromPeers { node },
                1 => Fault::Disk { node, fault: DiskFault::NoRoom, files: FileKind::Log, one_in },
                // What it has been asked takes effect late.
                2 if number == 0 => Fault::Freeze { node },
                // And what it has carried out is not told.
                3 if number == 0 => Fault::Kill { node },
                _ => return None,
            };
            let lasts_ms = if trouble == 2 || trouble == 3 { lasts_ms / 8 } else { lasts_ms };
            Some(PlannedFault { at_ms, lasts_ms, fault })
        });
    faults.extend(troubles);
    faults
}

/// Whether links carry nothing while it lasts.
fn is_cut(fault: &Fault) -> bool {
    matches!(
        fault,
        Fault::Cut { .. }
            | Fault::CutOneWay { .. }
            | Fault::Isolate { .. }
            | Fault::CutFromPeers { .. }
            | Fault::Split { .. }
    )
}

/// That of [`Fault::NewDisk`].
const NEW_DISK: usize = 43;
/// Where the kinds of [`DiskFault`] begin.
const DISK_KINDS: usize = NEW_DISK + 1;
/// And those of [`RegistryFault`].
const REGISTRY_KINDS: usize = DISK_KINDS + DiskFault::ALL.len();
pub(super) const KINDS: usize = REGISTRY_KINDS + RegistryFault::KINDS as usize;

fn disk_fault_of(kind: usize) -> Option<DiskFault> {
    DiskFault::ALL.get(kind.checked_sub(DISK_KINDS)?).copied()
}

fn random_disk_fault(fault: DiskFault, node: String, plan: &Plan, random: &mut Random) -> Fault {
    // Those of redb are touched only now and then.
    let files = random.pick(&[
        FileKind::Any,
        FileKind::Log,
        FileKind::Log,
        FileKind::Base,
        FileKind::Sums,
        FileKind::Layout,
    ]);
    let one_in = random.pick(&[1, 2, 5, 20]);
    let node = match fault.destroys() {
        true => node_that_destroys(plan),
        false => node,
    };
    Fault::Disk { node, fault, files, one_in }
}

pub(super) fn random_fault(kind: usize, plan: &Plan, random: &mut Random) -> Fault {
    let nodes = plan.node_names();
    let at = random.index(nodes.len());
    let node = nodes[at].clone();
    let other = nodes[(at + 1 + random.index((nodes.len() - 1).max(1))) % nodes.len()].clone();
    let client = random.pick(&plan.client_names());
    // Two nodes, or a client and a node.
    let (a, b) = if random.one_in(2) { (client.clone(), node.clone()) } else { (node.clone(), other) };
    let ms = |duration: Duration| i64::try_from(duration.as_millis()).expect("short");
    match kind {
        0 => Fault::Cut { a, b },
        1 => Fault::CutOneWay { from: a, to: b },
        2 => Fault::Isolate { node },
        3 => Fault::CutFromPeers { node },
        4 => Fault::CutClient { client, node },
        5 => Fault::CutRegistry { node },
        6 => {
            let size = 1 + random.index((nodes.len() - 1).max(1));
            let left = (0..size).map(|step| nodes[(at + step) % nodes.len()].clone()).collect();
            Fault::Split { left }
        }
        7 => Fault::Swizzle { node },
        8 => Fault::Flap { a, b, every_ms: random.log_ms(10, 500).as_millis() as u64 },
        9 => Fault::SlowLink { a, b, ms: random.log_ms(8, 300).as_millis() as u64 },
        10 => Fault::Loss { of_thousand: random.pick(&[5, 20, 50, 200]) },
        11 => Fault::NarrowLink { a, b, bytes_per_ms: random.pick(&[16, 64, 256]) },
        12 => Fault::Kill { node },
        13 => Fault::KillAll,
        14 => Fault::CrashLoop { node, every_ms: random.log_ms(20, 600).as_millis() as u64 },
        15 => Fault::Stop { node },
        16 => Fault::RollingRestart,
        17 => Fault::Freeze { node },
        18 => Fault::Stutter { node, on_ms: random.pick(&[1, 5, 20]), off_ms: random.pick(&[5, 20, 80]) },
        19 => Fault::ClientVanishes { client },
        20 => Fault::PowerLoss { node },
        21 => Fault::PowerLossAll,
        22 => {
            let (changes, new_log) = (random.below(40), random.fork("new log").percent(50));
            // Its first bytes are written, synced and named within four.
            let changes = 1 + if new_log { changes % 4 } else { changes };
            Fault::TornPower { node, changes, new_log }
        }
        23 => Fault::DiskFull { node, room: random.pick(&[0, 0, 4 << 10, 64 << 10, 256 << 10]) },
        24 => Fault::SyncFails { node },
        25 => Fault::ClockForward { node, ms: ms(random.log_ms(10, 100_000)) },
        26 => Fault::ClockBack { node, ms: ms(random.log_ms(10, 100_000)) },
        27 => Fault::ClockDrift { node, ms_per_s: random.pick(&[-100, -10, 10, 100]) },
        28 => Fault::RegistryDown,
        29 => Fault::RegistryDark,
        30 => Fault::Burst { client },
        31 => Fault::ListingStorm { client },
        32 => Fault::LargeBodies { client },
        33 => Fault::DiskSlow { node },
        34 => Fault::DiskStall { node },
        35 => Fault::Relayout { unseen_by: (!random.one_in(4)).then_some(node) },
        37 => Fault::RegistrySetBack,
        38 => {
            let fault = match random.below(4) {
                0 => RegistryFault::Slow { most_ms: 1_000 },
                1 => RegistryFault::LoseAnswers { percent: 10 + random.below(91) },
                2 => RegistryFault::LeaderChange { away_ms: 1 + random.below(1_000) },
                _ => RegistryFault::Refuse { percent: 10 + random.below(91) },
            };
            Fault::RegistryStart { fault }
        }
        39 => Fault::Upgrade { node },
        40 => Fault::RollingUpgrade,
        41 => Fault::StopCutShort { node, after_ms: random.log_ms(1, 64).as_millis() as u64 },
        42 => {
            let host = if random.one_in(3) { node } else { client };
            Fault::Reset { host, of_thousand: random.pick(&[20, 100, 300]) }
        }
        NEW_DISK => Fault::NewDisk { node: node_that_destroys(plan) },
        // A first start makes few changes, a later one may make many.
        36 => {
            let changes =
                if random.one_in(2) { random.below(96) } else { random.log_ms(1, 400).as_millis() as u64 };
            Fault::TornStart { node, changes: 1 + changes }
        }
        REGISTRY_KINDS..KINDS => {
            let kind = (kind - REGISTRY_KINDS) as u64;
            Fault::Registry { fault: RegistryFault::of_kind(kind, random) }
        }
        kind => match disk_fault_of(kind) {
            Some(fault) => random_disk_fault(fault, node, plan, random),
            None => unreachable!("KINDS counts them"),
        },
    }
}
