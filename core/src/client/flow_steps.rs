//! Scenarios of flow control: the queue, stall timeouts, hedges on a slow link, and proxies.

use alloc::vec::Vec;
use core::iter::from_fn;

use super::fixtures::{Run, answered, router, spec, topology};
use super::*;
use crate::error::Code;

const PHOTO: u64 = 800_000;

fn admitted(flow: &mut Flow, now_ms: u64) -> Vec<Ticket> {
    from_fn(|| flow.admit(now_ms)).collect()
}

/// An operation with a stall timeout of 10 s.
fn begin(mut router: Router, kind: Kind, transfer: Transfer) -> Run {
    let ticket = router.flow().enqueue(transfer, 0);
    assert_eq!(router.flow().admit(0), Some(ticket));
    let body_bytes = if let Transfer::Up(bytes) = transfer { bytes } else { 0 };
    let (spec, admitted) = (Spec { body_bytes, ..spec(kind) }, Admitted { ticket, stall_ms: Some(10_000) });
    let mut effects = Vec::new();
    let operation = Operation::begin_admitted(spec, Some(admitted), &mut router, 0, 0, &mut effects);
    Run { router, operation, effects }
}

/// Lets time pass until the operation does something. Nodes in `hung` answer no probe.
fn next_action(run: &mut Run, hung: &[u16], moves_until_ms: u64) -> (u64, Effect) {
    let action = (1..1_000).map(|tick| tick * 250).find_map(|now_ms| {
        if now_ms <= moves_until_ms {
            run.operation.on_progress(0, now_ms);
        }
        let effect = run.time(now_ms)[0];
        if let Some(slot) = run.router.refresh_due(now_ms, 0).filter(|slot| !hung.contains(&slot.0)) {
            run.router.on_topology(slot, &topology(), now_ms).unwrap();
        }
        (!matches!(effect, Effect::WakeAt(_))).then_some((now_ms, effect))
    });
    action.expect("no operation waits for ever")
}

#[test]
fn the_window_follows_the_link() {
    for (took_ms, expected) in [(6_000, 2), (10, 16)] {
        let mut flow = Flow::new(16);
        (0..200).for_each(|_| _ = flow.enqueue(Transfer::Up(PHOTO), 0));
        let mut running = admitted(&mut flow, 0);
        assert_eq!(running.len(), 2);
        for round in 1..5 {
            running.iter().for_each(|ticket| flow.release(*ticket, Some(PHOTO), round * took_ms));
            running = admitted(&mut flow, round * took_ms);
        }
        assert_eq!(running.len(), expected, "{took_ms} ms a round");
    }
}

#[test]
fn small_calls_and_downloads_pass_queued_uploads_and_cancelled_ones_never_start() {
    let mut flow = Flow::new(16);
    let photos = [(); 4].map(|()| flow.enqueue(Transfer::Up(PHOTO), 0));
    let others = [Transfer::Up(10), Transfer::Down(0)].map(|transfer| flow.enqueue(transfer, 0));
    assert_eq!(admitted(&mut flow, 0), [others[0], photos[0], photos[1], others[1]]);
    flow.release(photos[2], None, 1);
    flow.release(photos[0], None, 1);
    assert_eq!(admitted(&mut flow, 1), [photos[3]]);
}

#[test]
fn a_body_is_hedged_early_only_when_its_node_hangs_and_another_answers() {
    for (hung, expected_ms) in [(&[0][..], 1_500), (&[], 50_000), (&[0, 1, 2], 50_000)] {
        let mut run = begin(router(), Kind::Mutation, Transfer::Up(PHOTO));
        let (at_ms, effect) = next_action(&mut run, hung, 0);
        assert!(matches!(effect, Effect::Send { attempt: 1, retry: true, .. }), "{effect:?}");
        assert_eq!(at_ms, expected_ms, "{hung:?} hang");
    }
}

#[test]
fn a_moving_download_outlasts_the_stall_timeout_and_is_hedged_when_it_stops() {
    let mut run = begin(router(), Kind::Read, Transfer::Down(0));
    let (at_ms, effect) = next_action(&mut run, &[], 60_000);
    assert!(matches!((at_ms, effect), (61_750, Effect::Send { attempt: 1, .. })), "{at_ms} {effect:?}");
    assert_eq!(run.time(70_000), [Effect::Done(Ending::Failed(Failure::Timeout))]);
}

#[test]
fn a_second_copy_of_a_download_is_cancelled() {
    let mut run = begin(router(), Kind::Read, Transfer::Down(0));
    assert!(matches!(run.time(50)[0], Effect::Send { attempt: 1, .. }));
    for (attempt, now_ms) in [(0, 60), (1, 70), (0, 400), (1, 400)] {
        run.operation.on_progress(attempt, now_ms);
    }
    assert_eq!(run.time(400), [Effect::Cancel { attempt: 1 }, Effect::WakeAt(650)]);
}

#[test]
fn time_in_the_queue_counts_only_while_nothing_moves() {
    for (moved, is_sent) in [(Some(PHOTO), true), (None, false)] {
        let mut router = router();
        let [first, _, ticket] = [(); 3].map(|()| router.flow().enqueue(Transfer::Up(PHOTO), 0));
        admitted(router.flow(), 0);
        router.flow().release(first, moved, 60_000);
        assert_eq!(router.flow().admit(60_000), Some(ticket));
        let (mut effects, admitted) = (Vec::new(), Admitted { ticket, stall_ms: Some(10_000) });
        Operation::begin_admitted(spec(Kind::Mutation), Some(admitted), &mut router, 60_000, 0, &mut effects);
        assert_eq!(matches!(effects[0], Effect::Send { .. }), is_sent);
        assert_eq!(effects[0] == Effect::Done(Ending::Failed(Failure::Unavailable)), !is_sent);
    }
}

#[test]
fn an_unavailable_key_does_not_hold_up_the_queue() {
    let mut run = begin(router(), Kind::Mutation, Transfer::Up(PHOTO));
    let [second, third] = [(); 2].map(|()| run.router.flow().enqueue(Transfer::Up(PHOTO), 0));
    assert_eq!(admitted(run.router.flow(), 0), [second]);
    run.answer(0, &Answer::Refused(Code::Unavailable), 10);
    assert_eq!(admitted(run.router.flow(), 10), [third]);
}

#[test]
fn a_silent_download_yields_its_share_only_on_a_working_idle_link() {
    for (link, expected) in [("idle", 1), ("offline", 0), ("transferring", 0), ("delivering", 0)] {
        let mut run = begin(router(), Kind::Read, Transfer::Down(PHOTO));
        let [second, ..] = [(); 3].map(|()| run.router.flow().enqueue(Transfer::Down(PHOTO), 0));
        assert_eq!(admitted(run.router.flow(), 0), [second]);
        if link != "offline" {
            run.router.on_topology(Slot(1), &topology(), 1_000).unwrap();
        }
        match link {
            "transferring" => run.router.on_slow_transfer(Slot(2), 1_000),
            "delivering" => {
                run.router.flow().release(second, Some(PHOTO), 1_000);
                assert_eq!(admitted(run.router.flow(), 1_000).len(), 1);
            }
            _ => {}
        }
        run.time(1_250);
        assert_eq!(admitted(run.router.flow(), 1_250), [], "{link}");
        run.time(1_750);
        assert_eq!(admitted(run.router.flow(), 1_750).len(), expected, "{link}");
    }
}

fn behind_proxy() -> Router {
    let mut router = Router::new(["http://proxy/storage"], Policy::NEAR).unwrap();
    router.on_topology(Slot(0), &topology(), 0).unwrap();
    router
}

#[test]
fn addresses_from_a_proxy_are_used_once_they_have_answered() {
    let (mut router, partition) = (behind_proxy(), spec(Kind::Read).partition.unwrap());
    assert_eq!((router.leader(partition), router.answered(partition)), (None, Some(Slot(0))));
    let probed = router.refresh_due(1, 0).unwrap();
    router.on_topology(probed, &topology(), 2).unwrap();
    assert_eq!((router.leader(partition), router.answered(partition)), (Some(probed), Some(probed)));
    router.use_endpoints_only();
    assert_eq!((router.leader(partition), router.answered(partition)), (None, Some(Slot(0))));
    assert_eq!(router.refresh_due(3, 0), None);
}

#[test]
fn a_proxy_takes_hedges_and_its_refusal_ends_the_call() {
    let mut run = begin(behind_proxy(), Kind::Mutation, Transfer::Up(10));
    assert!(matches!(run.time(150)[0], Effect::Send { attempt: 1, slot: Slot(0), .. }));
    let mut run = begin(behind_proxy(), Kind::Mutation, Transfer::Up(PHOTO));
    assert_eq!(run.answer(0, &Answer::Foreign, 5), [answered(0)]);
}

#[test]
fn an_address_that_all_nodes_advertise_is_one_proxy() {
    let (mut router, mut shared) = (Router::new(["http://proxy"], Policy::FAR).unwrap(), topology());
    shared.nodes.iter_mut().for_each(|node| (node.url, node.life) = ("http://proxy".into(), 7));
    router.on_topology(Slot(0), &shared, 0).unwrap();
    assert_eq!(router.life("http://proxy"), 0);
    let mut run = begin(router, Kind::Mutation, Transfer::Up(PHOTO));
    assert_eq!(run.answer(0, &Answer::Foreign, 5), [answered(0)]);
}
