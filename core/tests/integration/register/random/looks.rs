//! Leaders are asked what is chosen, in the middle of everything else. Runs of their own: the others stay what they
//! were, seed by seed.

use holdfast_core::register::Request;

use super::{KEYS, Kind, World, run};

impl World {
    fn step_or_look(&mut self) {
        if self.random.percent(4) {
            let (key, at) = (self.random.below(KEYS), self.some_node());
            self.call(key, at, Some(Request::Resolve));
        } else {
            self.step();
        }
    }
}

#[test]
fn leaders_are_asked_what_is_chosen() {
    let kind = Kind { nodes: 3, replicas: &[0, 1, 2], next: None };
    run("looks", &kind, World::step_or_look);
}

#[test]
fn leaders_are_asked_what_is_chosen_while_the_partition_moves() {
    let kind = Kind { nodes: 5, replicas: &[0, 1, 2], next: Some(&[2, 3, 4]) };
    run("looks while moving", &kind, World::step_or_look);
}
