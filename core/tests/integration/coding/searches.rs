//! Every state of small models, and random walks through large ones. The tests under `soak` take minutes.

use holdfast_core::coding::Code;

use super::explore::{exhaust, walk};
use super::layouts::Change::{self, Convert, EndMove, Move, RollBack, TurnOff, TurnOn};
use super::model::{Bounds, Model};
use super::mutants::Mutant;

const MOVE: &[Change] = &[Move(&[(0, 6)]), EndMove];
const ROLLED_BACK: &[Change] = &[Move(&[(0, 6)]), RollBack, Move(&[(1, 6)]), EndMove];
const REDIRECTED: &[Change] = &[Move(&[(0, 6)]), Move(&[(1, 6)]), EndMove];
const LEAVER_RETURNS: &[Change] = &[Move(&[(0, 6)]), EndMove, Move(&[(1, 0)]), EndMove];
const TWO_LEAVERS: &[Change] = &[Move(&[(0, 6), (1, 7)]), EndMove];
const TURN_ON: &[Change] = &[Convert, TurnOn];
const TURN_OFF: &[Change] = &[Convert, TurnOff];
const THERE_AND_BACK: &[Change] =
    &[Convert, TurnOn, Move(&[(0, 6)]), Convert, EndMove, TurnOff, Convert, TurnOn];

const SMALL: Bounds = Bounds {
    code: "2+1",
    changes: &[],
    is_stored: false,
    proposals: 1,
    polls: 1,
    has_versions: false,
    has_lag: true,
};
const LARGE: Bounds = Bounds { proposals: 12, polls: 3, has_versions: true, ..SMALL };

#[test]
fn leaders_race_with_polls() {
    assert_holds(Bounds { proposals: 2, ..SMALL });
    assert_holds(Bounds { polls: 3, ..SMALL });
}

#[test]
fn a_version_is_kept() {
    assert_holds(Bounds { is_stored: true, has_versions: true, proposals: 2, ..SMALL });
}

#[test]
fn a_body_moves() {
    for changes in [MOVE, ROLLED_BACK, REDIRECTED, LEAVER_RETURNS] {
        assert_holds(Bounds { changes, is_stored: true, proposals: 0, ..SMALL });
    }
}

#[test]
fn coding_is_turned_on_and_off() {
    assert_holds(Bounds { changes: TURN_ON, has_lag: false, ..SMALL });
    assert_holds(Bounds { changes: TURN_OFF, has_lag: false, ..SMALL });
}

#[test]
fn random_walks_lose_nothing() {
    assert_walks_hold(20);
}

#[test]
fn both_searches_find_mutants() {
    for mutant in [Mutant::DeleteWithoutRewrite, Mutant::HoldWhileDeleting, Mutant::DenyWhileAccepting] {
        let model = Model::new(Bounds { polls: 2, ..SMALL }, Some(mutant));
        assert!(exhaust(&model).is_err(), "{mutant:?}");
    }
    for mutant in [Mutant::RelyOnAllButOne, Mutant::CatchUpWithAnySlot] {
        let model = Model::new(Bounds { changes: ROLLED_BACK, is_stored: true, ..LARGE }, Some(mutant));
        assert!(walk(&model, 0..500).is_err(), "{mutant:?}");
    }
}

mod soak {
    use super::*;

    #[test]
    fn larger_models_hold() {
        assert_holds(Bounds { proposals: 2, polls: 2, ..SMALL });
        assert_holds(Bounds { changes: MOVE, has_lag: false, ..SMALL });
        assert_holds(Bounds { changes: TURN_ON, ..SMALL });
        assert_holds(Bounds { changes: TURN_OFF, ..SMALL });
    }

    #[test]
    fn many_random_walks_lose_nothing() {
        assert_walks_hold(500);
    }
}

#[track_caller]
fn assert_holds(bounds: Bounds) {
    let seen = exhaust(&Model::new(bounds, None)).unwrap_or_else(|steps| panic!("{bounds:?}: {steps:?}"));
    assert!(seen.has_ended, "{bounds:?} never gets to its last config");
    println!("{bounds:?}: {} states", seen.states);
}

/// Makes so many `walks` for each code, sequence of layouts and first state.
fn assert_walks_hold(walks: u64) {
    for code in Code::ALL {
        let code = code.to_string().leak();
        for changes in [
            &[],
            MOVE,
            ROLLED_BACK,
            REDIRECTED,
            LEAVER_RETURNS,
            TWO_LEAVERS,
            TURN_ON,
            TURN_OFF,
            THERE_AND_BACK,
        ] {
            let mut has_ended = false;
            for is_stored in [false, true] {
                let model = Model::new(Bounds { code, changes, is_stored, ..LARGE }, None);
                let seen =
                    walk(&model, 0..walks).unwrap_or_else(|steps| panic!("{code} {changes:?}: {steps:?}"));
                has_ended |= seen.has_ended;
            }
            assert!(has_ended, "no walk of {code} gets through {changes:?}");
        }
    }
}
