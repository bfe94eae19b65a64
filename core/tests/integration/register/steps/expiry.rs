//! Requests that nobody waits for any more, and what they proposed.

use super::*;

#[test]
fn what_expires_before_it_was_proposed_did_not_happen() {
    let unavailable = |token| answer(token, Answer::Unavailable);
    let mut preparing = Bench::standby();
    preparing.begin(Request::Resolve);
    assert_eq!(preparing.expired(1), unavailable(1));

    let mut learning = Bench::leading();
    learning.begin(Request::Resolve);
    assert_eq!(learning.expired(1), unavailable(1));
    assert!(!learning.leader.is_waiting());

    let (mut fetching, _) = Bench::proposed(Request::Resolve);
    assert_eq!(fetching.expired(1), unavailable(1));
    assert!(!fetching.leader.is_waiting());
    assert_eq!(fetching.expired(1), [], "it has ended");
}

#[test]
fn what_expires_after_it_was_proposed_is_pursued_and_built_on() {
    let mut bench = Bench::leading();
    bench.begin(put(1, Only, Condition::Always));
    bench.learned(0, 1, None);
    bench.learned(1, 1, None);
    bench.accepted(0, 2);
    assert_eq!(bench.expired(1), answer(1, Answer::OutcomeUnknown));
    let record = written(1, ballot(2, 0, 2));
    assert_eq!(bench.ticks(), bench.accepts(&[1, 2], 2, &record), "so that the key is not left half written");

    let effects = bench.begin(put(2, Only, Condition::IfPresent));
    let Effect::Accept { record: next, .. } = &effects[0] else { panic!("{effects:?}") };
    assert_eq!(effects, bench.accepts(&[0, 1, 2], 3, next));
    assert_eq!(next.history.seen(OpId(1)), Seen::Known(OpEffect::Put(record.version)));
    assert_eq!(bench.accepted(1, 2), [], "the older one does not count for the newer");
    bench.accepted(0, 3);
    let version = Version(ballot(2, 0, 3));
    assert_eq!(bench.accepted(1, 3), answer(2, Answer::Put { version, modified_unix_ms: Some(2) }));
    assert!(!bench.leader.is_waiting());
}

/// Readers in a hurry, one after the other, had a large record sent anew under a new ballot each time, and none of them
/// was ever chosen.
#[test]
fn who_only_wants_to_know_waits_for_what_was_proposed() {
    let mut bench = Bench::leading();
    bench.begin(put(1, Only, Condition::Always));
    bench.learned(0, 1, None);
    bench.learned(1, 1, None);
    bench.accepted(0, 2);
    bench.begin(Request::Resolve);
    assert_eq!(bench.expired(1), answer(1, Answer::OutcomeUnknown));
    assert_eq!(bench.expired(2), answer(2, Answer::Unavailable));
    assert_eq!(bench.begin(Request::Resolve), []);
    // It was proposed before that asked: the term is confirmed first.
    let effects = bench.accepted(1, 2);
    assert!(matches!(effects[..], [Effect::Learn { question: 3, .. }, ..]), "{effects:?}");
    let held = Some((ballot(2, 0, 2), written(1, ballot(2, 0, 2))));
    bench.learned(0, 3, held.clone());
    let effects = bench.learned(1, 3, held);
    assert!(matches!(effects[..], [Effect::Answer { token: Token(3), .. }]), "{effects:?}");
}

/// Where replicas had room for a tombstone but not for a large record, nobody could delete it while somebody asked for
/// it. Found in review.
#[test]
fn a_change_does_not_wait_for_what_only_readers_wait_for() {
    let mut bench = Bench::leading();
    bench.begin(put(1, Only, Condition::Always));
    bench.learned(0, 1, None);
    bench.learned(1, 1, None);
    bench.accepted(0, 2);
    bench.expired(1);
    assert_eq!(bench.begin(Request::Resolve), []);
    let effects = bench.begin(put(2, Only, Condition::Always));
    let Effect::Accept { record: next, .. } = &effects[0] else { panic!("{effects:?}") };
    assert_eq!(effects, bench.accepts(&[0, 1, 2], 3, next));
    assert_eq!(next.history.seen(OpId(1)), Seen::Known(OpEffect::Put(Version(ballot(2, 0, 2)))));
    assert_eq!(bench.expired(2), answer(2, Answer::Unavailable), "the change goes on without the reader");
    bench.accepted(0, 3);
    let version = Version(ballot(2, 0, 3));
    assert_eq!(bench.accepted(1, 3), answer(3, Answer::Put { version, modified_unix_ms: Some(2) }));
}

#[test]
fn an_orphan_that_is_chosen_late_is_known_to_be() {
    let mut bench = Bench::leading();
    bench.begin(put(1, Only, Condition::Always));
    bench.learned(0, 1, None);
    bench.learned(1, 1, None);
    bench.expired(1);
    assert_eq!(bench.accepted(0, 2), []);
    assert!(bench.leader.is_waiting());
    assert_eq!(bench.accepted(1, 2), []);
    assert!(!bench.leader.is_waiting());
}

#[test]
fn a_completion_that_nobody_waits_for_goes_on() {
    let left = left_behind();
    let (mut bench, _) = Bench::proposed(Request::Resolve);
    bench.learned(0, 2, Some(left.clone()));
    assert_eq!(bench.expired(1), answer(1, Answer::Unavailable));
    assert_eq!(bench.ticks(), bench.accepts(&[0, 1, 2], 3, &left.1));
}
