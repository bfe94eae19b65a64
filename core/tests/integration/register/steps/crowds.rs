//! Many on one key: whose turn it is, and who needs none.

use super::*;

impl Bench {
    /// Leads, and op 1's put is under way, as the second number of the term.
    fn writing() -> Self {
        let mut bench = Self::leading();
        bench.begin(put(1, Only, Condition::Always));
        bench.learned(0, 1, None);
        bench.learned(1, 1, None);
        bench
    }

    /// What was proposed under `seq` is chosen.
    fn chosen(&mut self, seq: u64) -> Vec<Effect> {
        self.accepted(0, seq);
        self.accepted(1, seq)
    }

    /// A look at so many other keys, each with a question.
    fn others(&mut self, keys: usize) {
        for number in 0..keys {
            let name = ObjectName::new("b", &format!("other{number}")).expect("a name");
            self.leader.begin(Token(10_000 + number as u64), &name, Request::Resolve, &mut Vec::new());
        }
    }
}

/// The put whose record is proposed, and under which number.
fn proposed(effects: &[Effect]) -> Option<(u64, u64)> {
    effects.iter().find_map(|effect| match effect {
        Effect::Accept { ballot, record, .. } => Some((record.object()?.modified_unix_ms, ballot.seq)),
        _ => None,
    })
}

/// One reader that met a half written record held up all who were sent again after it: their op ids were too old when
/// their turn came, and clients were told that the outcome is unknown. Found in review.
#[test]
fn who_only_looks_is_overtaken_and_answered_with_the_next_record() {
    let mut bench = Bench::writing();
    bench.begin(put(9, Only, Condition::Always));
    assert_eq!(bench.begin(Request::Resolve), []);
    bench.begin(put(7, Again, Condition::Always));
    // It was proposed before that looked: it does not show that the term still holds.
    let effects = bench.chosen(2);
    assert_eq!(proposed(&effects), Some((7, 3)));
    assert!(!effects.iter().any(|effect| matches!(effect, Effect::Answer { token: Token(3), .. })));

    let effects = bench.chosen(3);
    let Effect::Answer { token: Token(4), answer: Answer::Put { version, .. } } = effects[0] else {
        panic!("{effects:?}")
    };
    let Effect::Answer { token: Token(3), answer: Answer::Chosen(Some((at, head))) } = &effects[1] else {
        panic!("{effects:?}")
    };
    assert_eq!((*at, head.version), (ballot(2, 0, 3), version));
    assert_eq!(proposed(&effects[2..]), Some((9, 4)));
}

#[test]
fn all_who_look_are_answered_together() {
    let mut bench = Bench::warm(1);
    assert_eq!(bench.begin(Request::Resolve), bench.learns(&[0, 1, 2], 3, false));
    assert_eq!(bench.begin(Request::Resolve), []);
    assert_eq!(bench.begin(Request::Resolve), []);
    let held = || head(&(ballot(2, 0, 2), written(1, ballot(2, 0, 2))));
    bench.learned(0, 3, held());
    let mut effects = answer(2, Answer::Chosen(held()));
    effects.extend(bench.learns(&[0, 1, 2], 4, false));
    assert_eq!(bench.learned(1, 3, held()), effects, "the others came after the question was asked");
    bench.learned(0, 4, held());
    let mut effects = answer(3, Answer::Chosen(held()));
    effects.extend(answer(4, Answer::Chosen(held())));
    assert_eq!(bench.learned(1, 4, held()), effects);
    assert!(!bench.leader.is_waiting());
}

#[test]
fn who_looks_in_vain_while_others_write_hears_that_it_is_crowded() {
    let mut bench = Bench::writing();
    bench.begin(Request::Resolve);
    bench.begin(put(2, Only, Condition::Always));
    assert_eq!(proposed(&bench.chosen(2)), Some((2, 3)));
    assert_eq!(bench.expired(2), answer(2, Answer::Crowded));
}

/// What the whole partition did counted, so that writers of a hot key were not let past each other once other keys were
/// busy. Found in review.
#[test]
fn traffic_on_other_keys_does_not_change_whose_turn_it_is() {
    let mut bench = Bench::writing();
    bench.begin(put(9, Only, Condition::Always));
    bench.others(2 * QUEUE_MAX);
    bench.begin(put(7, Again, Condition::Always));
    assert_eq!(proposed(&bench.chosen(2)).map(|(op, _)| op), Some(7));
}

/// Its clock is ahead: all others have smaller ids.
#[test]
fn the_largest_op_id_has_its_turn_after_as_many_others_as_may_wait() {
    let mut bench = Bench::writing();
    let last = 1_000_000;
    bench.begin(put(last, Only, Condition::Always));
    let (mut op, mut seq) = (1, 2);
    while op != last as u64 {
        assert!(op <= QUEUE_MAX as u64 + 2, "it is overtaken for ever");
        bench.begin(put(u128::from(op) + 1, Only, Condition::Always));
        (op, seq) = proposed(&bench.chosen(seq)).expect("the next one is proposed");
    }
    assert_eq!(seq, QUEUE_MAX as u64 + 3);
}

/// Keys that nobody does anything with are forgotten when there are many.
#[test]
fn a_key_that_somebody_looks_at_is_not_forgotten_before_the_leader_leads() {
    let mut bench = Bench::standby();
    bench.begin(Request::Resolve);
    bench.others(SLOTS_REMEMBERED_MAX);
    bench.promised(0, term(2, 0));
    let asked = bench.promised(1, term(2, 0));
    assert_eq!(asked.len(), 3 * (SLOTS_REMEMBERED_MAX + 1));
}
