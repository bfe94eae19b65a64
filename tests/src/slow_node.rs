//! Slows one node of each cluster with short random pauses, for `cargo xtask soak slow-node`.
//!
//! `tests/harness/slow-node.mjs` does the same for the script suites.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};

/// The environment variable with the seed. Without it no node is slowed.
pub const SEED_VARIABLE: &str = "HOLDFAST_SLOW_NODE";
/// A pause, and the time between two, outlasts a few requests and stays far below a node's timeouts.
const STEP_MS: std::ops::Range<u64> = 10..80;

/// What a test has done to its child. Only a running child is paused and resumed.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) enum State {
    #[default]
    Running,
    Frozen,
    /// Its id may belong to another process by now.
    Ended,
}

/// Pauses one child. Signals are sent under the lock of its state, so none follows a change of that state.
#[derive(Clone, Debug, Default)]
pub(crate) struct Pauser(Arc<Mutex<State>>);

/// The seed of the pauses, if `name` is the slow one among the nodes `n1` to `n{count}`.
pub(crate) fn seed_for(name: &str, count: u32) -> Option<String> {
    let seed = std::env::var(SEED_VARIABLE).ok().filter(|seed| count > 1 && !seed.is_empty())?;
    let slow = 1 + draw(&seed, 0) % u64::from(count);
    (name == format!("n{slow}")).then_some(seed)
}

impl Pauser {
    /// Pauses and resumes the child in turn, until it has ended.
    pub(crate) fn begin(&self, child: Pid, seed: String) {
        let pauser = self.clone();
        std::thread::spawn(move || {
            for (step, signal) in (1..).zip([Signal::STOP, Signal::CONT].into_iter().cycle()) {
                let wait_ms = STEP_MS.start + draw(&seed, step) % (STEP_MS.end - STEP_MS.start);
                std::thread::sleep(Duration::from_millis(wait_ms));
                let state = pauser.state();
                match *state {
                    State::Running => kill_process(child, signal).expect("the child is not reaped yet"),
                    State::Frozen => {}
                    State::Ended => return,
                }
            }
        });
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Changes the state, unless the child has ended.
    pub(crate) fn enter(&self, next: State) {
        let mut state = self.state();
        if *state != State::Ended {
            *state = next;
        }
    }
}

/// The arguments of the process name its test, so one seed slows different nodes in different tests.
fn draw(seed: &str, step: u64) -> u64 {
    let mut hasher = DefaultHasher::new();
    (seed, step, Vec::from_iter(std::env::args_os().skip(1))).hash(&mut hasher);
    hasher.finish()
}
