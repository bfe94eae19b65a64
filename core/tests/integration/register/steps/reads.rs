//! Quorum reads: whom they ask, and for whom they wait.

use holdfast_core::ids::NodeId;
use holdfast_core::register::{QuorumRead, ReadStep};

use super::*;

/// A replica whose disk was slow held up every read of a key that another one had missed, until the deadline. Found in
/// review.
#[test]
fn a_majority_that_disagrees_does_not_wait_for_a_slow_replica() {
    let (quorum, order) = (quorum(1, &[0, 1, 2], None), [node(1), node(2)]);
    let mut read = QuorumRead::new(&quorum);
    assert_eq!(read.on_reply(node(0), ballot(1, 0, 2), &order), ReadStep::Ask(node(1)));
    read.asking(node(1));
    assert_eq!(read.on_slow(&order), ReadStep::Ask(node(2)));
    read.asking(node(2));
    assert_eq!(read.on_slow(&order), ReadStep::Wait, "one answer tells nothing");
    assert_eq!(read.on_reply(node(2), ballot(1, 0, 1), &order), ReadStep::Wait, "the first may be chosen");
    assert_eq!(read.on_slow(&order), ReadStep::Resolve);
}

/// A read of a key with three replicas hung until its deadline when one of them failed for a moment while another one
/// hung: a majority was back, and not asked. Found in review.
#[test]
fn replicas_that_failed_are_asked_again_in_turn_while_another_one_hangs() {
    let (quorum, order) = (quorum(1, &[0, 1, 2, 3, 4], None), [1, 2, 3, 4].map(node));
    let mut read = QuorumRead::new(&quorum);
    read.on_reply(node(0), ballot(1, 0, 2), &order);
    order.iter().for_each(|node| read.asking(*node));
    assert_eq!(read.on_reply(node(1), ballot(1, 0, 2), &order), ReadStep::Wait);
    assert_eq!(read.on_failed(node(2), &order), ReadStep::Wait);
    assert_eq!(read.on_failed(node(3), &order), ReadStep::Wait);
    // The second goes on failing, which does not keep the third from being asked.
    assert_eq!(read.on_slow(&order), ReadStep::Ask(node(2)));
    read.asking(node(2));
    assert_eq!(read.on_failed(node(2), &order), ReadStep::Wait);
    assert_eq!(read.on_slow(&order), ReadStep::Ask(node(3)));
    read.asking(node(3));
    assert_eq!(read.on_reply(node(3), ballot(1, 0, 2), &order), ReadStep::Chosen(ballot(1, 0, 2), node(0)));
}

/// Whom node 0 asks before any of them has answered.
fn asked_at_once(replicas: &[usize], next: Option<&[usize]>) -> Vec<NodeId> {
    let quorum = quorum(2, replicas, next);
    let mut order: Vec<_> = quorum.voters().iter().copied().filter(|voter| *voter != node(0)).collect();
    quorum.fewest_first(node(0), &mut order);
    let mut read = QuorumRead::new(&quorum);
    let ReadStep::Ask(first) = read.on_reply(node(0), ballot(1, 0, 2), &order) else {
        panic!("nobody is asked")
    };
    read.asking(first);
    let besides = std::iter::from_fn(|| read.besides(&order).inspect(|another| read.asking(*another)));
    [first].into_iter().chain(besides).collect()
}

/// A read of a moving partition asked up to five replicas, one after the other. Found by `cargo xtask bench --grow`.
#[test]
fn the_fewest_replicas_that_make_a_majority_are_asked_at_once() {
    assert_eq!(asked_at_once(&[0, 1, 2], None), [1].map(node));
    assert_eq!(asked_at_once(&[0, 1, 2, 3, 4], None), [1, 2].map(node));
    assert_eq!(asked_at_once(&[0, 1, 2], Some(&[0, 2, 3])), [2].map(node));
    assert_eq!(asked_at_once(&[0, 1, 2], Some(&[1, 2, 3])), [1, 2].map(node));
    assert_eq!(asked_at_once(&[0, 1, 2], Some(&[0, 3, 4])), [1, 3].map(node));
    assert_eq!(asked_at_once(&[0, 1, 2], Some(&[3, 4, 5])), [1, 3, 4].map(node));
}
