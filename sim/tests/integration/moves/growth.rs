//! Under the load of sixteen workers a cluster grows by new machines and shrinks again, or gets more copies and fewer:
//! no operation fails, all are linearizable, and no more is copied than must be.

use std::collections::BTreeSet;
use std::time::Duration;

use holdfast::LayoutChange;
use holdfast_core::ids::{NodeId, Partition};
use holdfast_core::placement::Layout;
use sim::trace::Trace;
use sim::{Random, isolate};

use super::bed::Bed;
use super::change::{add_node, ask, set_copies};

const SEEDS: u64 = 1;
const WORKERS_PER_CLIENT: usize = 4;

#[test]
fn from_three_nodes_to_four_to_six_and_back() {
    let test = concat!(module_path!(), "::from_three_nodes_to_four_to_six_and_back");
    isolate::sweep(test, 0..SEEDS, 0, nodes);
}

#[test]
fn from_three_copies_to_five_and_back() {
    let test = concat!(module_path!(), "::from_three_copies_to_five_and_back");
    isolate::sweep(test, 0..SEEDS, 0, copies);
}

fn nodes(seed: u64, trace: Trace) {
    let mut random = Random::new(seed, "growth");
    let mut bed = Bed::new(seed, trace, 3, WORKERS_PER_CLIENT);
    economically(&mut bed, |bed| {
        // Nobody says anything: it is planned in after the delay.
        add_node(bed);
        bed.load.set_calm(true);
        bed.world.run_for(bed.options.patience.join_delay - Duration::from_secs(2));
        bed.settle("four nodes hold their shares", |layout| layout.held().len() == 4);
    });
    economically(&mut bed, |bed| {
        add_node(bed);
        add_node(bed);
        let operator = ask(bed, LayoutChange::default());
        bed.world.wait(operator);
        bed.settle("six nodes hold their shares", |layout| layout.held().len() == 6);
    });
    // Any three: also all that the clients knew at first.
    let mut drain = Vec::from_iter(bed.layout().nodes.keys().copied());
    while drain.len() > 3 {
        drain.remove(random.index(drain.len()));
    }
    economically(&mut bed, |bed| {
        let operator = ask(bed, LayoutChange { drain: drain.clone(), ..LayoutChange::default() });
        bed.world.wait(operator);
        bed.settle("three nodes hold all", |layout| drain.iter().all(|id| !layout.held().contains_key(id)));
    });
    // It is safe to stop them now.
    for id in drain {
        let node = bed.name_of(id);
        bed.world.ask_to_stop(&node);
    }
    bed.run_for(bed.options.stop_grace + Duration::from_secs(1));
    bed.rest().finish();
}

fn copies(seed: u64, trace: Trace) {
    let nodes = 5 + usize::try_from(seed % 3).unwrap();
    let mut bed = Bed::new(seed, trace, nodes, WORKERS_PER_CLIENT);
    for copies in [5, 3] {
        economically(&mut bed, |bed| set_copies(bed, copies));
    }
    bed.rest().finish();
}

/// No more than a wave moves at a time. After the change each node holds its share within 5 %, and
/// of all layouts on the way there, the copies of partitions
/// that they ask for are at most 1.1 times what the nodes have gained.
fn economically(bed: &mut Bed, change: impl FnOnce(&mut Bed)) {
    let before = bed.layout();
    change(bed);
    let after = bed.layout();
    let holds = |layout: &Layout, id: &NodeId| {
        layout.partitions.iter().filter(|place| place.replicas.contains(id)).count()
    };
    let holders = after.held();
    let share = after.partitions.len() * usize::from(after.replication) / holders.len();
    for id in holders.keys() {
        let held = holds(&after, id);
        assert!(
            20 * held.abs_diff(share) <= share,
            "{} holds {held}, its share is {share}",
            bed.name_of(*id)
        );
    }
    let least: usize = holders.keys().map(|id| holds(&after, id).saturating_sub(holds(&before, id))).sum();
    let mut copies = BTreeSet::new();
    for layout in bed.world.layouts_since(before.version) {
        let moving = layout.moves() - layout.queued.len();
        assert!(moving <= bed.options.patience.wave.into(), "{moving} partitions move at a time");
        for (partition, place) in Partition::all().zip(&layout.partitions) {
            let new = place.goal().iter().filter(|id| !place.replicas.contains(id));
            copies.extend(new.map(|id| (partition, *id)));
        }
    }
    assert!(10 * copies.len() <= 11 * least, "{} copies are made, and {least} would do", copies.len());
}
