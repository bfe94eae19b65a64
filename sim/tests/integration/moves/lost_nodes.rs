//! A node's disk is emptied, or a node is gone for good, also at any step of another move: with no operator, all copies
//! are there again, and nothing that was acknowledged is lost.
//!
//! Any 10 seeds in a row have each loss with each change; the node and the step are drawn.

use std::time::Duration;

use sim::trace::Trace;
use sim::{Random, isolate};

use super::bed::Bed;
use super::change::Change;

const SEEDS: u64 = 2;

#[test]
fn what_a_lost_node_held_is_copied_again() {
    let test = concat!(module_path!(), "::what_a_lost_node_held_is_copied_again");
    isolate::sweep(test, 0..SEEDS, 0, seed);
}

fn seed(seed: u64, trace: Trace) {
    let mut random = Random::new(seed, "lost nodes");
    let is_emptied = seed.is_multiple_of(2);
    let change = Change::ALL[usize::try_from(seed).unwrap() % Change::ALL.len()];
    // Others must be able to take the place of one that is gone.
    let nodes = change.nodes_min() + if is_emptied { random.index(2) } else { 1 };
    let mut bed = Bed::new(seed, trace, nodes, 1);
    let asked = change.begin(&mut bed, &mut random);
    asked.run_to_some_step(&mut bed, &mut random);

    // Also the controller, the one that joins, or the one that is drained.
    let lost = random.pick(&Vec::from_iter(asked.planned.nodes.keys().copied()));
    let node = bed.name_of(lost);
    bed.world.note(&format!("{node} is lost during {change:?}"));
    bed.world.power_loss(&node);
    if is_emptied {
        bed.world.replace_disk(&node);
        bed.run_for(random.log_ms(10, 30_000));
        // It is not waited for: another node at its address says that it will not be back.
        bed.world.restart(&node);
    } else {
        bed.run_for(bed.options.patience.out_after - Duration::from_secs(1));
    }
    asked.operator.into_iter().for_each(|operator| bed.world.wait(operator));

    // All machines that run hold something, but for one that is drained.
    let drained =
        asked.planned.nodes.iter().filter(|(id, node)| **id != lost && node.leaving.is_some()).count();
    let holders = asked.planned.nodes.len() - drained - usize::from(!is_emptied);
    bed.settle("all copies are there again", |layout| {
        let held = layout.held();
        layout.replication == asked.planned.replication && !held.contains_key(&lost) && held.len() == holders
    });
    bed.rest().finish();
}
