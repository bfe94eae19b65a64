//! How long a scrub rests between two reads.

use core::time::Duration;

/// For each moment of work it rests so many, where there is time: who reads or writes hardly notices.
const RESTS: u32 = 50;
/// But no longer than this: what took so long waited for a disk that did nothing.
const REST_MAX: Duration = Duration::from_secs(5);

/// After a read of this `cost` that `took` so long, with `cost_left` to be read within `time_left`.
///
/// As long as the round's end allows, up to 5 s, and within that no shorter than the read: half of the disk's time is
/// the clients', even if the round ends late by that.
pub fn scrub_rest(took: Duration, cost: u64, cost_left: u64, time_left: Duration) -> Duration {
    let all = u128::from(cost) + u128::from(cost_left);
    let share = time_left.as_micros().saturating_mul(cost.into()) / all.max(1);
    let share = Duration::from_micros(u64::try_from(share).unwrap_or(u64::MAX));
    share.saturating_sub(took).clamp(took, took.saturating_mul(RESTS)).min(REST_MAX)
}
