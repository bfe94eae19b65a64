//! The controller dies, or the registry is cut off, compacted, restarted, or loses every lease, at any step of any move:
//! the move ends, nothing is lost, and no data moves because of it.
//!
//! Any 25 seeds in a row have each outage with each change; the step and the length are drawn.

use std::collections::BTreeSet;
use std::time::Duration;

use holdfast_core::ids::{NodeId, Partition};
use sim::registry::RegistryFault;
use sim::trace::Trace;
use sim::world::REGISTRY;
use sim::{Random, World, isolate};

use super::bed::{Bed, SETTLED_WITHIN};
use super::change::{Change, Move};

const SEEDS: u64 = 5;
/// An outage ends so long before a node that is away for all of it would be given up, at the latest.
const BEFORE_OUT: Duration = Duration::from_secs(15);

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Outage {
    ControllerDies,
    CutOff,
    Compacted,
    Restarted,
    LeasesLost,
}

const OUTAGES: [Outage; 5] =
    [Outage::ControllerDies, Outage::CutOff, Outage::Compacted, Outage::Restarted, Outage::LeasesLost];

#[test]
fn a_move_ends_as_planned_whatever_befalls_controller_or_registry() {
    let test = concat!(module_path!(), "::a_move_ends_as_planned_whatever_befalls_controller_or_registry");
    isolate::sweep(test, 0..SEEDS, 0, seed);
}

// It has started again, and plans when it hears enough nodes for what moves, but not for all that is queued.
#[test]
fn a_controller_that_has_just_started_forgets_no_queued_move() {
    let test = concat!(module_path!(), "::a_controller_that_has_just_started_forgets_no_queued_move");
    isolate::sweep(test, 900..901, 0, seed);
}

fn seed(seed: u64, trace: Trace) {
    let mut random = Random::new(seed, "outages");
    let number = usize::try_from(seed).unwrap();
    let outage = OUTAGES[number % OUTAGES.len()];
    let change = Change::ALL[(number + number / OUTAGES.len()) % Change::ALL.len()];
    let mut bed = Bed::new(seed, trace, change.nodes_min() + random.index(2), 1);
    let out_after = bed.options.patience.out_after;
    // Far from the registry, much more happens while a layout is on its way there.
    if random.one_in(3) {
        for node in bed.world.nodes() {
            bed.world.slow_down(&node, REGISTRY, random.log_ms(10, 150));
        }
    }
    let asked = change.begin(&mut bed, &mut random);
    asked.run_to_some_step(&mut bed, &mut random);

    let lasts = if random.one_in(6) { out_after - BEFORE_OUT } else { random.log_ms(100, 120_000) };
    bed.world.note(&format!("{outage:?} for {lasts:?} during {change:?}"));
    let controller = bed.layout().planner(|_| true).unwrap();
    // A node that holds nothing yet is not waited for until out-after: its outage is a long one already.
    let is_given_up = outage == Outage::ControllerDies
        && !asked.from.nodes.contains_key(&controller)
        && lasts + BEFORE_OUT > bed.options.patience.join_delay;
    outage.happen(&mut bed, controller, lasts, &mut random);
    ends_as_planned(bed, asked, is_given_up);
}

// Nodes register again one after the other, and all of them answer all the time.
#[test]
fn a_move_goes_on_while_only_some_nodes_are_registered_again() {
    let test = concat!(module_path!(), "::a_move_goes_on_while_only_some_nodes_are_registered_again");
    isolate::sweep(test, 0..1, 0, |seed, trace| {
        let (mut bed, asked, [_, late @ ..]) = draining(seed, trace);
        late.iter().for_each(|node| bed.world.cut(node, REGISTRY));
        bed.world.registry().lock().revoke_all();
        bed.run_for(bed.options.lease_ttl);
        late.iter().for_each(|node| bed.world.heal(node, REGISTRY));
        ends_as_planned(bed, asked, false);
    });
}

#[test]
fn a_controller_that_has_just_started_gives_no_move_up() {
    let test = concat!(module_path!(), "::a_controller_that_has_just_started_gives_no_move_up");
    isolate::sweep(test, 0..1, 0, |seed, trace| {
        let (mut bed, asked, [controller, far @ ..]) = draining(seed, trace);
        far.iter().for_each(|node| bed.world.slow_down(node, &controller, Duration::from_millis(50)));
        bed.world.kill(&controller);
        bed.world.restart(&controller);
        ends_as_planned(bed, asked, false);
    });
}

/// One of five nodes has just begun to be drained. With the controller, and two others that stay.
fn draining(seed: u64, trace: Trace) -> (Bed, Move, [String; 3]) {
    let mut bed = Bed::new(seed, trace, 5, 1);
    let asked = Change::Drain.begin(&mut bed, &mut Random::new(seed, "drained"));
    bed.wait_for("the move begins", Duration::from_millis(10), |layout| layout.version > asked.from.version);
    let controller = asked.planned.planner(|_| true).unwrap();
    let mut others =
        asked.planned.nodes.iter().filter(|(id, node)| **id != controller && node.leaving.is_none());
    let mut other = || *others.next().unwrap().0;
    let names = [controller, other(), other()].map(|id| bed.name_of(id));
    (bed, asked, names)
}

/// `may_begin_anew`: the same move may be given up, and made later.
fn ends_as_planned(mut bed: Bed, mut asked: Move, may_begin_anew: bool) {
    let out_after = bed.options.patience.out_after;
    asked.operator.take().into_iter().for_each(|operator| bed.world.wait(operator));
    bed.settle("the move is over", |layout| {
        (layout.replication, &layout.nodes) == (asked.planned.replication, &asked.planned.nodes)
    });
    let mut world = bed.rest();
    // Whoever has been taken for away since the outage would be given up by then.
    world.run_for(out_after + BEFORE_OUT);
    assert_as_planned(&world, &asked, may_begin_anew);
    world.finish();
}

impl Outage {
    /// `id`: the controller's.
    fn happen(self, bed: &mut Bed, id: NodeId, lasts: Duration, random: &mut Random) {
        let controller = bed.name_of(id);
        match self {
            Self::ControllerDies => {
                match random.one_in(2) {
                    true => bed.world.kill(&controller),
                    false => bed.world.power_loss(&controller),
                }
                bed.run_for(lasts);
                // Another one has taken its place: only what needs its disk waits for it.
                let layout = bed.layout();
                let waiting =
                    Partition::all().filter(|at| layout.is_to_move(*at)).map(|at| layout.goal_of(at));
                let waiting = waiting.filter(|next| !next.contains(&id)).count();
                assert!(lasts < SETTLED_WITHIN || waiting == 0, "{waiting} partitions wait for {controller}");
                bed.world.restart(&controller);
            }
            Self::CutOff => {
                let mut nodes = bed.world.nodes();
                match random.below(3) {
                    0 => nodes = vec![controller],
                    1 => drop(nodes.remove(random.index(nodes.len()))),
                    _ => {}
                }
                nodes.iter().for_each(|node| bed.world.cut(node, REGISTRY));
                bed.run_for(lasts);
                nodes.iter().for_each(|node| bed.world.heal(node, REGISTRY));
            }
            Self::Compacted => {
                // Only a watch that is behind notices it.
                let behind =
                    random.pick(&[RegistryFault::QuietWatches, RegistryFault::LateEvents { late_ms: 500 }]);
                let mut faults =
                    vec![behind, RegistryFault::Compact, RegistryFault::CompactOften { percent: 100 }];
                faults.extend(random.one_in(3).then_some(RegistryFault::CompactionLoses));
                misbehave(bed, &faults, lasts);
            }
            Self::Restarted => {
                match random.one_in(2) {
                    true => bed.world.stop_registry(),
                    false => bed.world.darken_registry(),
                }
                bed.run_for(lasts);
                bed.world.start_registry();
            }
            Self::LeasesLost => {
                // Once, or the new ones too.
                let mut faults = vec![RegistryFault::RevokeAll];
                faults.extend(random.one_in(2).then_some(RegistryFault::OldLeader));
                misbehave(bed, &faults, lasts);
            }
        }
    }
}

fn misbehave(bed: &mut Bed, faults: &[RegistryFault], lasts: Duration) {
    let registry = bed.world.registry();
    faults.iter().for_each(|fault| registry.lock().begin(*fault));
    bed.run_for(lasts);
    faults.iter().filter(|fault| fault.lasts()).for_each(|fault| registry.lock().end(*fault));
}

/// By all layouts that were written since the change, each partition is where it was, then on its way to where the change
/// alone has it, then there: never anywhere else, and never a step back, which would throw away what was copied.
fn assert_as_planned(world: &World, asked: &Move, may_begin_anew: bool) {
    let layouts = world.layouts_since(asked.from.version);
    let names =
        |nodes: &BTreeSet<NodeId>| BTreeSet::from_iter(nodes.iter().flat_map(|id| world.node_of(*id)));
    for (partition, planned) in Partition::all().zip(&asked.planned.partitions) {
        let (from, to) = (set(&planned.replicas), set(asked.planned.goal_of(partition)));
        let steps = [(&from, &from), (&from, &to), (&to, &to)];
        let mut reached = 0;
        for layout in &layouts {
            let place = layout.partition(partition);
            let (on, goal) = (set(&place.replicas), set(layout.goal_of(partition)));
            let step = steps.iter().rposition(|step| *step == (&on, &goal));
            let Some(step) = step.filter(|step| *step >= reached || may_begin_anew && reached == 1) else {
                let [from, to, on, goal] = [&from, &to, &on, &goal].map(names);
                panic!(
                    "partition {partition} was to go from {from:?} to {to:?}; layout {} has it on {on:?}, to be on {goal:?}",
                    layout.version
                );
            };
            reached = step;
        }
        assert_eq!(reached, steps.len() - 1, "partition {partition} has not arrived");
    }
}

fn set(nodes: &[NodeId]) -> BTreeSet<NodeId> {
    nodes.iter().copied().collect()
}
