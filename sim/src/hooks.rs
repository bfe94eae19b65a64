//! Time and randomness of the operating system, replaced on the simulator's thread.
//!
//! Product code asks `node::env` for both. Its dependencies do not: the standard library's hash maps, hyper's `date`
//! header, tokio's clock. They all end at two functions of the C library, which this file overrides by symbol: on a
//! thread that has [`enter`]ed, they answer from the seed and from simulated time; on every other thread, from the
//! kernel.
//!
//! Keys of hash maps are made once per thread, so each simulation needs a fresh thread.

#[cfg(target_os = "linux")]
mod linux;

use std::cell::Cell;
use std::time::Duration;

#[cfg(target_os = "linux")]
pub use linux::*;

use crate::random::Random;

/// Where simulated wall time begins: 2026-01-01, in Unix seconds.
pub const EPOCH_UNIX_S: u64 = 1_767_225_600;

#[derive(Clone, Copy)]
struct Hooked {
    #[cfg_attr(not(target_os = "linux"), allow(dead_code, reason = "only the overrides draw from it"))]
    random: Random,
    draws: u64,
}

thread_local! {
    static NOW: Cell<Duration> = const { Cell::new(Duration::ZERO) };

    static HOOKED: Cell<Option<Hooked>> = const { Cell::new(None) };
}

/// From here on this thread's time and randomness are simulated.
pub fn enter(seed: u64) {
    // Taken by address, so that the linker keeps the overrides.
    #[cfg(target_os = "linux")]
    std::hint::black_box([getrandom as *const (), clock_gettime as *const ()]);
    let random = Random::new(seed, "operating system");
    HOOKED.set(Some(Hooked { random, draws: 0 }));
    NOW.set(Duration::ZERO);
}

/// Whether this thread's are.
pub fn entered() -> bool {
    HOOKED.get().is_some()
}

/// Sets the time since the simulation's start: whoever drives the simulated clock tells it here.
pub fn set_now(now: Duration) {
    NOW.set(now);
}

/// How often randomness was asked of the operating system on this thread.
pub fn draws() -> u64 {
    HOOKED.get().map_or(0, |hooked| hooked.draws)
}

/// The time since the simulation's start.
pub fn now() -> Duration {
    turmoil::sim_elapsed().unwrap_or_else(|| NOW.get())
}

/// A stand-in for the thread's processor time. No clock is overridden on this system.
#[cfg(not(target_os = "linux"))]
pub fn real_now() -> Duration {
    std::time::UNIX_EPOCH.elapsed().unwrap_or_default()
}
