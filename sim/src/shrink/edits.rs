//! What shrinking does to a plan before it runs it again. An edit may leave a plan that cannot be run: those are left
//! out. All others must pass with a correct product, or shrinking would make failures of its own.

use crate::faults::Fault;
use crate::plan::{Phase, Plan};
use crate::played::Played;
use crate::random::Random;
use crate::workload::{PlannedOp, Verb, When};

/// Seeds that are tried: they are read and typed by people.
const SEEDS: u64 = 1_000_000;
/// What follows the last operation or fault of a plan that is cut short.
const TAIL_MS: u64 = 500;
/// The longest that drawn plans let a client try.
const PATIENT_MS: u64 = 10_000;
/// The fewest nodes that have majorities to get wrong.
const NODES_MIN: usize = 3;

/// Changes a plan, whose run has played this.
pub type Edit = fn(&mut Plan, &Played);

/// What takes away most where it works.
pub const FIRST: &[Edit] = &[
    end_at_the_failure,
    |plan, _| plan.without.extend(Phase::ALL),
    |plan, _| (plan.ops, plan.faults) = (Vec::new(), Vec::new()),
    |plan, _| leave_out(plan, Phase::Liveness),
    |plan, _| leave_out(plan, Phase::Healing),
    |plan, _| leave_out(plan, Phase::LastAct),
    |plan, _| plan.only = Some(Vec::new()),
    pin,
];

/// What a reader need not wonder about.
pub const LAST: &[Edit] = &[
    |plan, _| keep_clients(plan, 1),
    |plan, _| keep_clients(plan, 2),
    |plan, _| begin_at_once(plan),
    |plan, _| cut_short(plan),
    |plan, _| plan.jitter_ms = 0,
    |plan, _| plan.latency_ms = 1,
    |plan, _| plan.doubled_percent = 0,
    |plan, _| plan.last_act = None,
    |plan, _| plan.browsers = 0,
    |plan, _| plan.released = None,
    |plan, _| plan.limits = 0,
    |plan, _| plan.hooks = false,
    |plan, _| plan.cold_keys = 0,
    |plan, _| plan.cold_keys /= 4,
];

/// How far a try may be from the plan that it is made of.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Freedom {
    /// It only lacks something.
    None,
    /// Its faults and operations may be others, at other times.
    Course,
    /// And its world may be another. Only for failures of safety: how soon something must happen depends on it.
    World,
}

/// A plan that is no larger than one whose run has `played` this. It borrows from the `whole` plan that both come from.
pub fn vary(plan: &Plan, played: &Played, whole: &Plan, freedom: Freedom, random: &mut Random) -> Plan {
    let mut plan = plan.clone();
    let is_changed = freedom != Freedom::None && !random.one_in(4);
    if !is_changed || !random.one_in(4) {
        make_smaller(&mut plan, played, random);
    }
    if is_changed {
        change(&mut plan, whole, freedom, random);
    }
    plan.ops.sort_by_key(|op| op.at_ms);
    plan.faults.sort_by_key(|fault| fault.at_ms);
    plan
}

/// Takes something away, as a rule.
fn make_smaller(plan: &mut Plan, played: &Played, random: &mut Random) {
    // As likely as there is much of it, but not so that the others starve.
    let share = |count: usize| if count == 0 { 0 } else { 3 + count.ilog2() as usize };
    let ops = share(plan.ops.len());
    let faults = ops + share(plan.faults.len());
    let parts = faults + share(plan.only.as_ref().map_or(0, Vec::len));
    match random.index(parts + 6) {
        choice if choice < ops => {
            if random.one_in(2) {
                pin(plan, played);
            }
            drop_ops(plan, random);
        }
        choice if choice < faults => thin(&mut plan.faults, random),
        choice if choice < parts => plan.only.iter_mut().for_each(|parts| thin(parts, random)),
        choice => match choice - parts {
            0 => leave_out(plan, random.pick(&Phase::ALL)),
            1 => keep_keys(plan, random),
            2 => plan.nodes = plan.nodes.min(NODES_MIN + random.index(2)),
            3 if played.failed_ms.is_some() => end_at_the_failure(plan, played),
            3 => cut_short(plan),
            // Clients in a hurry ask again and again where others wait.
            4 => plan.timeout_ms = plan.timeout_ms.max(PATIENT_MS),
            _ => plan.ops.iter_mut().filter(|_| random.one_in(2)).for_each(simplify),
        },
    }
}

fn leave_out(plan: &mut Plan, phase: Phase) {
    plan.without.insert(phase);
    plan.without.extend(phase.needed_by());
}

/// Each operation gets the time at which it began: it stays there when those go that it had to wait for.
fn pin(plan: &mut Plan, played: &Played) {
    let mut begun = played.begun.clone();
    plan.ops.retain_mut(|op| {
        let at = begun.iter().position(|begun| (begun.client, begun.at_ms) == (op.client, op.at_ms));
        at.map(|at| op.move_to(begun.remove(at).began_ms)).is_some()
    });
    plan.ops.sort_by_key(|op| op.at_ms);
}

/// Some, or all that are like one of them in some way, or all that are not.
fn drop_ops(plan: &mut Plan, random: &mut Random) {
    let Some(one) = plan.ops.get(random.index(plan.ops.len().max(1))).cloned() else { return };
    match random.below(10) {
        0 => plan.ops.retain(|op| op.key == one.key),
        1 => plan.ops.retain(|op| op.client != one.client),
        2 => plan.ops.retain(|op| (op.verb, &op.call) != (one.verb, &one.call)),
        _ => thin(&mut plan.ops, random),
    }
}

/// Takes away one at least: at an end, side by side, or here and there.
fn thin<T>(things: &mut Vec<T>, random: &mut Random) {
    let total = things.len();
    if total == 0 {
        return;
    }
    let most = (total / random.pick(&[1, 1, 2, 4, 8])).max(1);
    let gone = 1 + random.index(most);
    match random.below(4) {
        0 => drop(things.drain(..gone)),
        1 => things.truncate(total - gone),
        2 => {
            let from = random.index(total - gone + 1);
            things.drain(from..from + gone);
        }
        _ => (0..gone).for_each(|_| drop(things.remove(random.index(things.len())))),
    }
}

fn keep_keys(plan: &mut Plan, random: &mut Random) {
    let named = plan.ops.iter().map(|op| op.key + 1).max().unwrap_or(1);
    let some = 1 + random.index(plan.keys);
    plan.keys = plan.keys.min(random.pick(&[1, 2, 3, named, some]));
    plan.ops.iter_mut().for_each(|op| op.key %= plan.keys);
}

/// Faults of the clients that are gone make it a plan that cannot be.
fn keep_clients(plan: &mut Plan, clients: usize) {
    plan.clients = plan.clients.min(clients);
    plan.browsers = plan.browsers.min(plan.clients);
    plan.ops.iter_mut().for_each(|op| op.client %= plan.clients);
}

/// One small operation in place of several, or of a large one.
fn simplify(op: &mut PlannedOp) {
    match op.verb {
        Verb::PutMany | Verb::Copy => op.verb = Verb::Put,
        Verb::GetMany | Verb::List | Verb::ListSome | Verb::Usage => op.verb = Verb::Get,
        _ => op.bytes = 0,
    }
}

/// The moments at which something begins or ends.
fn moments(plan: &Plan) -> Vec<u64> {
    let faults = plan.faults.iter().flat_map(|fault| [fault.at_ms, fault.at_ms + fault.lasts_ms]);
    faults.chain(plan.ops.iter().map(|op| op.at_ms)).collect()
}

fn cut_short(plan: &mut Plan) {
    plan.time_ms = plan.time_ms.min(moments(plan).into_iter().max().map_or(0, |last| last + TAIL_MS));
}

/// Leaves out all that follows the failure. Where that is in a phase, the plan stays as it is.
fn end_at_the_failure(plan: &mut Plan, played: &Played) {
    let Some(failed_ms) = played.failed_ms.filter(|failed_ms| *failed_ms < plan.time_ms) else { return };
    keep_between(plan, 0, failed_ms + 1);
    plan.without.extend(Phase::ALL);
}

/// Leaves the operations that begin in this time and the faults that are on in it, and ends the plan with it.
fn keep_between(plan: &mut Plan, from_ms: u64, to_ms: u64) {
    plan.ops.retain(|op| (from_ms..=to_ms).contains(&op.at_ms));
    plan.faults.retain(|fault| fault.at_ms <= to_ms && fault.at_ms + fault.lasts_ms >= from_ms);
    plan.time_ms = plan.time_ms.min(to_ms);
}

/// A piece of the plan of another seed, its last act or the time around one of its faults: a defect that shows often
/// may show there in another way, which needs less.
pub fn another(like: &Plan, random: &mut Random) -> Plan {
    let mut plan = Plan { fsync: like.fsync, ..Plan::of_seed(random.below(SEEDS), like.mode) };
    // Where nodes are hasty there is no last act.
    if !plan.is_hasty()
        && plan.has(Phase::LastAct)
        && random.one_in(if plan.last_act.is_some() { 2 } else { 3 })
    {
        let (ops, faults, without) = (Vec::new(), Vec::new(), [Phase::Liveness].into());
        return Plan { ops, faults, without, keys: 1, time_ms: 0, ..plan };
    }
    plan.without.extend(if random.one_in(2) { like.without.clone() } else { Phase::ALL.into() });
    let moments = moments(&Plan { ops: Vec::new(), ..plan.clone() });
    let at_ms = moments.get(random.index(moments.len().max(1))).map_or(0, |at_ms| plan.time_ms.min(*at_ms));
    let (before, after) = (random.pick(&[30, 100, 300]), random.pick(&[100, 300, 1_000]));
    keep_between(&mut plan, at_ms.saturating_sub(before), at_ms + after);
    plan.time_ms += TAIL_MS;
    begin_at_once(&mut plan);
    plan
}

fn begin_at_once(plan: &mut Plan) {
    let first = moments(plan).into_iter().min().unwrap_or(0).min(plan.time_ms);
    plan.ops.iter_mut().for_each(|op| op.move_to(op.at_ms - first));
    plan.faults.iter_mut().for_each(|fault| fault.at_ms -= first);
    plan.time_ms -= first;
}

/// Makes it a little different.
fn change(plan: &mut Plan, whole: &Plan, freedom: Freedom, random: &mut Random) {
    for _ in 0..random.pick(&[1, 1, 2, 3]) {
        let moments = moments(plan);
        match random.below(16) {
            0..=6 if !plan.ops.is_empty() && !whole.ops.is_empty() => {
                let (clients, keys, at) = (plan.clients, plan.keys, random.index(plan.ops.len()));
                let op = &mut plan.ops[at];
                match random.below(9) {
                    0 | 1 => op.move_to(near(op.at_ms, random)),
                    2 | 3 => op.move_to(near(random.pick(&moments), random)),
                    4 => op.seed = Some(random.below(SEEDS)),
                    5 => (op.client, op.key) = (random.index(clients), random.index(keys)),
                    6 => op.condition = random.pick(&[When::Always, When::Absent, When::Present, When::Seen]),
                    _ => {
                        let PlannedOp { verb, condition, bytes, call, .. } = random.pick(&whole.ops);
                        (op.verb, op.condition, op.bytes, op.call) = (verb, condition, bytes, call);
                    }
                }
            }
            7..=10 if !plan.faults.is_empty() && !whole.faults.is_empty() => {
                let at = random.index(plan.faults.len());
                let fault = &mut plan.faults[at];
                match random.below(6) {
                    0 | 1 => fault.at_ms = near(fault.at_ms, random),
                    2 => fault.at_ms = near(random.pick(&moments), random),
                    3 => fault.lasts_ms = near(fault.lasts_ms, random).max(1),
                    4 => fault.lasts_ms = random.pick(&whole.faults).lasts_ms,
                    // A slow line has time for one such storm.
                    _ => match random.pick(&whole.faults).fault {
                        Fault::LargeBodies { .. } => {}
                        other => fault.fault = other,
                    },
                }
            }
            11 | 12 if freedom == Freedom::World => {
                let other = Plan::random(random.below(SEEDS), plan.mode);
                match random.below(3) {
                    0 => (plan.latency_ms, plan.jitter_ms) = (other.latency_ms, other.jitter_ms),
                    1 => plan.disk_latency = other.disk_latency,
                    _ => plan.checkpoint_log = plan.checkpoint_log.min(other.checkpoint_log),
                }
            }
            13 => plan.time_ms = near(plan.time_ms, random),
            _ => plan.seed = random.below(SEEDS),
        }
    }
}

fn near(ms: u64, random: &mut Random) -> u64 {
    let farthest = random.pick(&[4, 32, 32, 512]);
    let by = u64::try_from(random.log_ms(1, farthest).as_millis()).expect("short");
    if random.one_in(2) { ms + by } else { ms.saturating_sub(by) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::played::Begun;
    use crate::world::Mode;

    #[test]
    fn no_edit_makes_a_plan_larger_and_most_leave_one_that_can_be_run() {
        let size = |plan: &Plan| [plan.ops.len(), plan.faults.len(), plan.keys, plan.nodes, plan.clients];
        let mut refused = 0;
        for seed in 0..50 {
            let (whole, mut random) = (Plan::random(seed, Mode::Direct), Random::new(seed, "test"));
            let mut plan = whole.clone();
            for _ in 0..40 {
                let next = vary(&plan, &Played::default(), &whole, Freedom::World, &mut random);
                assert!(
                    size(&next).iter().zip(size(&plan)).all(|(next, before)| *next <= before),
                    "seed {seed}"
                );
                if next.check().is_ok() { plan = next } else { refused += 1 }
            }
            FIRST.iter().chain(LAST).for_each(|edit| edit(&mut plan.clone(), &Played::default()));
        }
        assert!(refused < 200, "{refused} of 2,000 cannot be run");
    }

    #[test]
    fn the_last_thing_can_be_taken_away() {
        for seed in 0..50 {
            let mut things = vec![seed];
            thin(&mut things, &mut Random::new(seed, "test"));
            assert!(things.is_empty());
        }
    }

    #[test]
    fn operations_keep_their_choices_at_the_time_when_they_began() {
        let mut plan = Plan::random(2, Mode::Direct);
        plan.ops.retain(|op| op.seed.is_none());
        let (client, at_ms) = (plan.ops[3].client, plan.ops[3].at_ms);
        let waited = PlannedOp { at_ms: at_ms + 70, seed: Some(at_ms), ..plan.ops[3].clone() };
        pin(
            &mut plan,
            &Played { begun: vec![Begun { client, at_ms, began_ms: at_ms + 70 }], ..Played::default() },
        );
        assert_eq!(plan.ops, [waited]);
    }

    #[test]
    fn operations_of_clients_that_are_gone_are_made_by_others() {
        let whole = Plan { faults: Vec::new(), ..Plan::random(2, Mode::Direct) };
        assert!(whole.clients > 1);
        let mut plan = whole.clone();
        keep_clients(&mut plan, 1);
        plan.check().unwrap_or_else(|error| panic!("{error}"));
        assert_eq!(plan.ops.len(), whole.ops.len());
    }
}
