//! Copying and scrubbing give way to clients, and end.

use std::time::Duration;

use holdfast_core::background::{Amount, Foreground, Strain, Throttle, copy_time, scrub_rest};
use proptest::prelude::*;

const MIB: u64 = 1 << 20;
const LOOK: Duration = Duration::from_millis(250);
const CALM: Strain = Strain { operations: 1000, slow: 5 };
const STRAINED: Strain = Strain { operations: 1000, slow: 11 };

fn ms(count: u64) -> Duration {
    Duration::from_millis(count)
}

fn mib_per_s(throttle: &Throttle) -> f64 {
    (1024.0 / throttle.time_for(1024 * MIB).as_secs_f64()).round()
}

/// Copies at the throttle's rate, or as fast as the machine does, until the next look.
fn look(throttle: &mut Throttle, machine_mib_per_s: u64, strain: Strain) -> f64 {
    let rate = (mib_per_s(throttle) as u64).min(machine_mib_per_s);
    throttle.on_look(rate * MIB / 4, LOOK, strain);
    mib_per_s(throttle)
}

#[test]
fn the_rate_doubles_until_clients_suffer_then_halves_and_creeps() {
    let mut throttle = Throttle::default();
    let rates =
        [CALM, CALM, CALM, CALM, STRAINED, CALM, STRAINED].map(|strain| look(&mut throttle, 999, strain));
    assert_eq!(rates, [16.0, 32.0, 64.0, 128.0, 64.0, 72.0, 36.0]);
}

#[test]
fn after_a_burst_the_rate_stays_until_calm_looks_have_made_up_for_it() {
    let mut throttle = Throttle::default();
    (0..3).for_each(|_| assert!(look(&mut throttle, 999, CALM) > 8.0));
    assert_eq!(look(&mut throttle, 999, Strain { operations: 1000, slow: 100 }), 32.0);
    let stays = (0..100).take_while(|_| look(&mut throttle, 999, CALM) == 32.0).count();
    assert!((8..16).contains(&stays), "{stays}");
}

#[test]
fn copying_goes_on_whatever_clients_suffer() {
    let mut throttle = Throttle::default();
    assert_eq!([STRAINED; 20].map(|strain| look(&mut throttle, 999, strain)), [8.0; 20]);
}

#[test]
fn a_rate_that_the_machine_does_not_reach_falls_below_what_it_does() {
    let mut throttle = Throttle::default();
    (0..100).for_each(|_| assert!(look(&mut throttle, 100, CALM) <= 200.0));
    assert_eq!(look(&mut throttle, 100, STRAINED), 50.0);
}

#[test]
fn one_client_that_suffers_is_noticed_and_forgotten_once_it_has_gone() {
    let (one, none) = (Strain { operations: 1, slow: 1 }, Strain::default());
    let mut throttle = Throttle::default();
    let rates = [CALM, CALM, CALM, one, none, one, one].map(|strain| look(&mut throttle, 999, strain));
    assert_eq!(rates, [16.0, 32.0, 64.0, 64.0, 64.0, 32.0, 32.0]);
    assert_eq!([none; 9].map(|strain| look(&mut throttle, 999, strain))[7..], [32.0, 36.0]);
}

/// Of 10,000 operations, every 50th of which takes `tail`.
fn strain_of(foreground: &mut Foreground, tail: Duration, is_calm: bool) -> Strain {
    let before = foreground.strain();
    (0..10_000)
        .for_each(|number| foreground.on_operation(if number % 50 == 0 { tail } else { ms(1) }, is_calm));
    foreground.strain().since(before)
}

#[test]
fn what_is_usual_does_not_follow_what_a_move_causes() {
    let mut foreground = Foreground::default();
    assert_eq!(strain_of(&mut foreground, ms(8), false), Strain::default(), "a new node cannot tell");
    assert_eq!(strain_of(&mut foreground, ms(8), true), Strain { operations: 9_000, slow: 0 });
    assert!(!strain_of(&mut foreground, ms(10), false).is_high());
    assert!((0..10).all(|_| strain_of(&mut foreground, ms(11), false).is_high()));
    strain_of(&mut foreground, ms(11), true);
    assert!(!strain_of(&mut foreground, ms(11), true).is_high(), "but what clients cause themselves");
}

#[test]
fn what_was_usual_during_an_import_is_soon_forgotten() {
    let mut foreground = Foreground::default();
    strain_of(&mut foreground, ms(800), true);
    strain_of(&mut foreground, ms(8), true);
    assert!(strain_of(&mut foreground, ms(12), false).is_high());
}

#[test]
fn a_node_that_has_started_again_tells_of_no_strain() {
    assert_eq!(Strain { operations: 20, slow: 20 }.since(CALM), Strain::default());
    assert!(!Strain { operations: 1, slow: 1 }.is_high());
}

#[test]
fn a_move_takes_as_long_as_its_slowest_node() {
    let gib = Amount::chunk(1024 * MIB);
    let time = copy_time([(gib, None), (gib + gib, None)]);
    assert_eq!((time.idle.as_secs(), time.busy.as_secs()), (18, 258));
    let time = copy_time([(gib, Some(MIB)), (gib + gib, None)]);
    assert_eq!((time.idle.as_secs(), time.busy.as_secs()), (1026, 1026));
    assert!(copy_time([(Amount { records: 1 << 20, ..gib }, None)]).idle > 5 * copy_time([(gib, None)]).idle);
}

proptest! {
    /// Reads of up to 20 ms, with the time that they take `slack` times over.
    #[test]
    fn a_scrub_ends_in_time_where_half_of_the_disks_time_is_enough(
        costs in prop::collection::vec(1..2_000_u64, 1..500),
        slack in 2..200_u32,
    ) {
        let took = |cost: u64| Duration::from_micros(10 * cost);
        let mut cost_left: u64 = costs.iter().sum();
        let (period, mut spent) = (took(cost_left) * slack, Duration::ZERO);
        for cost in costs {
            cost_left -= cost;
            let rest = scrub_rest(took(cost), cost, cost_left, period.saturating_sub(spent));
            prop_assert!(rest >= took(cost) && rest <= 50 * took(cost));
            prop_assert!(slack <= 51 || rest == 50 * took(cost), "it hurries only where it must");
            spent += took(cost) + rest;
        }
        prop_assert!(spent <= period, "{spent:?} of {period:?}");
    }

    #[test]
    fn no_number_of_a_peer_or_a_disk_makes_it_panic(numbers in any::<[u64; 5]>()) {
        let [a, b, c, d, e] = numbers;
        copy_time([(Amount { records: a, bytes: b }, Some(c))]);
        Throttle::default().on_look(a, Duration::from_nanos(b), Strain { operations: c, slow: d });
        prop_assert!(scrub_rest(Duration::from_secs(a), b, c, Duration::from_secs(e)) <= ms(5000));
    }
}
