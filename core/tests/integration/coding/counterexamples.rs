//! For each mutant, the steps by which it loses a body. The product's rules must refuse one of them.
//!
//! The first eleven are the mutants of rules 1 to 5. The others concern kept versions, slots and conversion.

use holdfast_core::coding::{Form, Slot};

use super::explore::replay;
use super::layouts::Change::{self, Convert, EndMove, Move, RollBack, TurnOff, TurnOn};
use super::layouts::Nodes;
use super::model::Step::{
    self, Accept, AcceptWithCopy, Answer, Compare, Decide, DeleteUnasked, Install, LearnConfig, NextConfig,
    Poll, Propose, Report, Seal,
};
use super::model::Write::{self, Collect, Overwrite, Put, Rewrite, Save, Undelete};
use super::model::{Bounds, Model};
use super::mutants::Mutant;
use super::state::Register::{Key, Side};
use super::state::{Number, Purpose};

const NEWCOMER: usize = 6;
const MOVE: &[Change] = &[Move(&[(0, 6)]), EndMove];
/// The newcomer is given slot 0 first, and then slot 1.
const SECOND_MOVE: &[Change] = &[Move(&[(0, 6)]), RollBack, Move(&[(1, 6)]), EndMove];
const TURN_OFF: &[Change] = &[Convert, TurnOff];

const THREE: Bounds = Bounds {
    code: "2+1",
    changes: &[],
    is_stored: false,
    proposals: 9,
    polls: 2,
    has_versions: false,
    has_lag: true,
};
const FIVE: Bounds = Bounds { code: "3+2", ..THREE };

#[test]
fn relying_on_a_majority_of_shards() {
    let steps = [deleted(0, &[1, 2, 3, 4]), half_written(&[0, 1, 2], &[2, 3])];
    assert_loses(Mutant::RelyOnMajority, FIVE, &steps);
}

#[test]
fn relying_on_all_shards_but_one() {
    let steps = [deleted(0, &[1, 2, 3, 4]), half_written(&[0, 1, 2], &[2, 3, 4])];
    assert_loses(Mutant::RelyOnAllButOne, FIVE, &steps);
}

#[test]
fn relying_on_the_old_replicas_alone() {
    let steps = [
        vec![NextConfig, LearnConfig(0), LearnConfig(NEWCOMER)],
        caught_up(NEWCOMER, &[1, 2]),
        caught_up(1, &[2]),
        caught_up(2, &[1]),
        half_written(&[1, 2], &[0, 2]),
        vec![NextConfig],
    ];
    assert_loses(Mutant::RelyOnOldReplicas, Bounds { changes: MOVE, ..THREE }, &steps);
}

#[test]
fn carrying_on_an_upload_that_was_completed_again() {
    let steps = [
        half_written(&[0, 1], &[0, 2]),
        vec![Poll(2, Purpose::Delete(2))],
        chosen(Rewrite(Key), 2, &[0, 2]),
        vec![Answer(0, 2), Decide(2)],
        vec![Propose(Put, nodes(&[0, 2])), Accept(1, 3)],
    ];
    assert_loses(Mutant::CarryOnWithoutSeal, THREE, &steps);
}

#[test]
fn shrinking_without_a_poll() {
    let shrunk =
        vec![Propose(Put, nodes(&[0, 1])), AcceptWithCopy(1, 1), Poll(1, Purpose::Shrink), Decide(1)];
    assert_loses(Mutant::ShrinkWithoutPoll, THREE, &[deleted(0, &[1, 2]), shrunk]);
}

#[test]
fn deleting_without_a_poll() {
    assert_loses(Mutant::DeleteWithoutPoll, THREE, &[half_written(&[0, 1], &[0, 2]), vec![DeleteUnasked(0)]]);
}

#[test]
fn deleting_past_a_silent_voter_without_a_rewrite() {
    let steps = [half_written(&[0, 1], &[0, 2]), vec![Poll(0, Purpose::Delete(2)), Answer(2, 0), Decide(0)]];
    assert_loses(Mutant::DeleteWithoutRewrite, THREE, &steps);
}

#[test]
fn deleting_on_denials_at_mixed_ballots() {
    let steps = [
        half_written(&[0, 1], &[0, 2]),
        vec![Poll(0, Purpose::Delete(2)), Answer(2, 0)],
        vec![Propose(Rewrite(Key), nodes(&[1, 2])), Accept(1, 2), AcceptWithCopy(2, 2), Decide(0)],
    ];
    assert_loses(Mutant::DeleteAtMixedBallots, THREE, &steps);
}

#[test]
fn holding_while_deleting() {
    let steps = [
        vec![Poll(0, Purpose::Delete(1)), Answer(1, 0), Answer(2, 0)],
        half_written(&[0, 1], &[0, 2]),
        vec![Decide(0)],
    ];
    assert_loses(Mutant::HoldWhileDeleting, THREE, &steps);
}

#[test]
fn denying_while_accepting() {
    let steps = [
        vec![Propose(Put, nodes(&[0, 1])), Poll(1, Purpose::Accept(1)), Answer(0, 1), Answer(2, 1)],
        vec![Poll(0, Purpose::Delete(2)), Answer(1, 0), Answer(2, 0), Decide(1), Decide(0)],
    ];
    assert_loses(Mutant::DenyWhileAccepting, THREE, &steps);
}

#[test]
fn comparing_with_an_old_majority_alone() {
    let steps = [
        half_written(&[0, 1], &[0, 2]),
        vec![NextConfig, LearnConfig(NEWCOMER)],
        caught_up(NEWCOMER, &[0, 2]),
        vec![Propose(Rewrite(Key), nodes(&[1, 2])), Accept(1, 2), AcceptWithCopy(2, 2)],
        caught_up(1, &[2]),
        caught_up(2, &[1]),
        vec![NextConfig],
    ];
    assert_loses(Mutant::CompareWithMajority, Bounds { changes: MOVE, ..THREE }, &steps);
}

// Node 0 polls while the version is undeleted and replaced twice. Each voter answers when it has only one of the two writes.
#[test]
fn denying_while_a_version_is_missing() {
    let steps = [
        chosen(Save(1), 2, &[2, 3, 4]),
        chosen(Overwrite, 3, &[0, 1, 2]),
        vec![Poll(0, Purpose::Delete(4)), Answer(1, 0), Install(1, 2)],
        chosen(Undelete, 4, &[1, 3, 4]),
        chosen(Collect, 5, &[1, 2, 3]),
        vec![Answer(2, 0), Install(2, 4)],
        chosen(Save(4), 6, &[1, 2, 4]),
        chosen(Overwrite, 7, &[1, 3, 4]),
        vec![Answer(3, 0), Install(3, 6)],
        chosen(Undelete, 8, &[1, 2, 3]),
        chosen(Collect, 9, &[1, 2, 4]),
        vec![Answer(4, 0), Decide(0)],
    ];
    assert_loses(Mutant::DenyWithoutVersion, Bounds { is_stored: true, has_versions: true, ..FIVE }, &steps);
}

// The newcomer compares the key before an undelete, and the side register after it.
#[test]
fn catching_up_while_a_version_is_missing() {
    let staying = nodes(&[1, 2]);
    let steps = [
        chosen(Save(1), 2, &[1, 2]),
        chosen(Overwrite, 3, &[1, 2]),
        vec![NextConfig, LearnConfig(NEWCOMER), Install(NEWCOMER, 3), Compare(NEWCOMER, Key, staying)],
        chosen(Undelete, 4, &[1, 2]),
        chosen(Collect, 5, &[1, 2]),
        vec![Install(NEWCOMER, 5), Compare(NEWCOMER, Side, staying), Report(NEWCOMER)],
        vec![Compare(1, Side, nodes(&[2])), Compare(2, Side, nodes(&[1]))],
        caught_up(1, &[2]),
        caught_up(2, &[1]),
        vec![NextConfig],
    ];
    let bounds = Bounds { changes: MOVE, is_stored: true, has_versions: true, ..THREE };
    assert_loses(Mutant::CatchUpWithoutVersion, bounds, &steps);
}

#[test]
fn catching_up_with_the_shard_of_a_move_that_was_rolled_back() {
    let steps = [returned_with(Install(NEWCOMER, 1)), vec![NextConfig]];
    assert_loses(
        Mutant::CatchUpWithAnySlot,
        Bounds { changes: SECOND_MOVE, is_stored: true, ..THREE },
        &steps,
    );
}

#[test]
fn holding_the_shard_of_a_move_that_was_rolled_back() {
    let steps = [
        returned_with(Seal(NEWCOMER)),
        vec![LearnConfig(1), Propose(Put, nodes(&[0, 2])), Poll(0, Purpose::Accept(1))],
        vec![Answer(1, 0), Answer(2, 0), Answer(NEWCOMER, 0), Decide(0), NextConfig],
    ];
    assert_loses(Mutant::HoldAnySlot, Bounds { changes: SECOND_MOVE, ..THREE }, &steps);
}

#[test]
fn shrinking_by_polls_from_before_a_conversion() {
    let steps = [
        vec![
            Propose(Rewrite(Key), nodes(&[0, 1])),
            AcceptWithCopy(0, 2),
            AcceptWithCopy(1, 2),
            AcceptWithCopy(2, 2),
        ],
        vec![Poll(0, Purpose::Shrink), Answer(1, 0), Answer(2, 0)],
        vec![Poll(1, Purpose::Shrink), Answer(0, 1), Answer(2, 1)],
        converted(),
        vec![Decide(0), Decide(1), NextConfig],
    ];
    assert_loses(Mutant::PollOutlivesConfig, Bounds { changes: TURN_OFF, is_stored: true, ..THREE }, &steps);
}

#[test]
fn deleting_without_a_poll_while_converting() {
    let steps = [half_written(&[0, 1], &[0, 2]), vec![NextConfig, LearnConfig(0), DeleteUnasked(0)]];
    assert_loses(Mutant::DeleteWithoutPollWhileConverting, Bounds { changes: TURN_OFF, ..THREE }, &steps);
}

#[test]
fn turning_coding_off_before_the_copies_are_restored() {
    let bounds = Bounds { changes: TURN_OFF, is_stored: true, ..THREE };
    assert_loses(Mutant::TurnOffWithShards, bounds, &[converted(), vec![NextConfig]]);
}

// Node 1 has dropped its copy for a delete that is never chosen, as it may without coding. Node 2 then installs the record with a shard.
#[test]
fn turning_coding_on_without_a_conversion() {
    let steps = [
        vec![Propose(Put, nodes(&[0, 1])), AcceptWithCopy(0, 1), AcceptWithCopy(1, 1), DeleteUnasked(2)],
        vec![Propose(Write::Purge, nodes(&[0, 1])), Accept(1, 2), DeleteUnasked(1)],
        vec![NextConfig, LearnConfig(2), Install(2, 1), Propose(Rewrite(Key), nodes(&[0, 2])), Accept(2, 3)],
    ];
    let at_once = Model::new(Bounds { changes: &[TurnOn], ..THREE }, None);
    assert!(!at_once.is_decodable(&replay(&at_once, &steps.concat()).unwrap()));
    let converting = Model::new(Bounds { changes: &[Convert, TurnOn], ..THREE }, None);
    assert_eq!(replay(&converting, &steps.concat()), Err(Accept(2, 3)));
}

#[test]
fn the_rules_let_a_put_its_versions_and_its_purge_through_without_a_full_copy() {
    let steps = [
        half_written(&[0, 1], &[0, 2]),
        vec![Poll(2, Purpose::Accept(1)), Answer(0, 2), Answer(1, 2), Decide(2), Install(0, 1)],
        chosen(Save(1), 2, &[0, 1]),
        chosen(Overwrite, 3, &[0, 1]),
        chosen(Undelete, 4, &[0, 1]),
        chosen(Collect, 5, &[0, 1]),
        chosen(Write::Purge, 6, &[0, 1]),
        // Node 2 is silent, and still names the body.
        vec![Poll(0, Purpose::Delete(7))],
        chosen(Rewrite(Key), 7, &[0, 1]),
        vec![Answer(1, 0), Decide(0)],
        vec![Install(2, 7), Poll(1, Purpose::Delete(8)), Answer(0, 1), Answer(2, 1), Decide(1)],
    ];
    let last = replay(&Model::new(Bounds { has_versions: true, ..THREE }, None), &steps.concat()).unwrap();
    assert_eq!([0, 1, 2].map(|node| last.nodes[node].file), [None, None, Some(Form::Shard(Slot(2)))]);
}

#[test]
fn the_rules_let_a_full_copy_shrink() {
    let steps = [
        Propose(Put, nodes(&[0, 1])),
        AcceptWithCopy(1, 1),
        Poll(1, Purpose::Shrink),
        Answer(0, 1),
        Answer(2, 1),
        Decide(1),
    ];
    assert_eq!(replay(&Model::new(THREE, None), &steps).unwrap().nodes[1].file, Some(Form::Shard(Slot(1))));
}

#[track_caller]
fn assert_loses(mutant: Mutant, bounds: Bounds, steps: &[Vec<Step>]) {
    let steps = steps.concat();
    let model = Model::new(bounds, Some(mutant));
    let last = replay(&model, &steps).expect("the mutant takes every step");
    assert!(!model.is_decodable(&last), "the mutant loses nothing");
    assert!(replay(&Model::new(bounds, None), &steps).is_err(), "the rules take every step too");
}

/// The first put is accepted by node 1 alone, with its shard, after these nodes have said that they hold theirs.
fn half_written(quorum: &[usize], holders: &[usize]) -> Vec<Step> {
    let asked = [Propose(Put, nodes(quorum)), Poll(1, Purpose::Accept(1))];
    asked.into_iter().chain(holders.iter().map(|holder| Answer(*holder, 1))).chain([Decide(1)]).collect()
}

/// A quorum accepts proposal `number` without a poll.
fn chosen(write: Write, number: Number, quorum: &[usize]) -> Vec<Step> {
    [Propose(write, nodes(quorum))]
        .into_iter()
        .chain(quorum.iter().map(|node| Accept(*node, number)))
        .collect()
}

/// A node deletes its shard before anything is proposed.
fn deleted(node: usize, others: &[usize]) -> Vec<Step> {
    let answers = others.iter().map(|other| Answer(*other, node));
    [Poll(node, Purpose::Delete(1))].into_iter().chain(answers).chain([Decide(node)]).collect()
}

fn caught_up(node: usize, sources: &[usize]) -> Vec<Step> {
    vec![Compare(node, Key, nodes(sources)), Report(node)]
}

/// The newcomer gets a shard by `step` in the first move. All next replicas of the second move then report.
fn returned_with(step: Step) -> Vec<Step> {
    let moves = vec![NextConfig, LearnConfig(NEWCOMER), step, NextConfig, NextConfig, LearnConfig(NEWCOMER)];
    [moves, caught_up(NEWCOMER, &[0, 2]), caught_up(0, &[2]), caught_up(2, &[0])].concat()
}

/// A conversion begins, and all three replicas report.
fn converted() -> Vec<Step> {
    [vec![NextConfig, LearnConfig(0)], caught_up(0, &[1, 2]), caught_up(1, &[0, 2]), caught_up(2, &[0, 1])]
        .concat()
}

fn nodes(nodes: &[usize]) -> Nodes {
    nodes.iter().fold(0, |all, node| all | 1 << node)
}
