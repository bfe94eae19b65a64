//! The rate at which a node copies: halved when clients suffer, raised while they have not of late.
//!
//! Rates are in [`Amount::cost`] a second.

use core::time::Duration;

use super::{Amount, Strain};

/// Whatever clients suffer, copying must end: 250 small records a second, or a terabyte in a day and a half.
pub const RATE_MIN: u64 = 8 << 20;
/// The default floor for degraded partitions: about a third of what a hard disk writes.
pub const REPAIR_RATE_DEFAULT: u64 = 64 << 20;
/// What one node takes in where nobody else wants anything, on two processors (`cargo xtask bench --grow`).
const RATE_IDLE: u64 = 128 << 20;
/// Once clients have suffered, the rate grows by one part in so many at each look.
const STEP: u64 = 8;
/// What clients have suffered fades by one part in so many at each look.
const FADES: u64 = 32;
/// After so many looks without an operation, there are no clients.
const QUIET_LOOKS_MAX: u8 = 8;
/// Besides the copying: promises, and the controller's looks.
const MOVE_TAKES: Duration = Duration::from_secs(2);

/// The rate of one node, for one spell of copying.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Throttle {
    /// `rate >= RATE_MIN`.
    rate: u64,
    /// Until then the rate doubles.
    has_strained: bool,
    /// Of the last looks, where they could not tell.
    open: Strain,
    /// Of the last some dozen looks. Slow operations come in bursts, as with a checkpoint: a rate that grew between two of
    /// them would keep the 99th percentile high.
    recent: Strain,
    /// In a row, in which no operation has ended.
    quiet_looks: u8,
}

impl Default for Throttle {
    fn default() -> Self {
        Self {
            rate: RATE_MIN,
            has_strained: false,
            open: Strain::default(),
            recent: Strain::default(),
            quiet_looks: 0,
        }
    }
}

impl Throttle {
    /// How long after something of this cost the next may begin.
    pub fn time_for(&self, cost: u64) -> Duration {
        time_for(cost, self.rate)
    }

    /// As [`Self::time_for`], for a repair, which never goes below `repair_rate`.
    pub fn time_for_repair(&self, cost: u64, repair_rate: u64) -> Duration {
        time_for(cost, self.rate.max(repair_rate))
    }

    /// So much was copied in the time since the last look, while clients of the whole cluster had this strain.
    pub fn on_look(&mut self, cost: u64, time: Duration, strain: Strain) {
        // Where the clients have gone, nothing more will be told of them.
        let open = core::mem::take(&mut self.open);
        self.quiet_looks = if strain.operations == 0 { self.quiet_looks.saturating_add(1) } else { 0 };
        let faded = |count: u64| count - count.div_ceil(FADES);
        let recent = Strain { operations: faded(self.recent.operations), slow: faded(self.recent.slow) };
        let are_gone = self.quiet_looks > QUIET_LOOKS_MAX;
        let (strain, recent) = if are_gone { (strain, strain) } else { (open + strain, recent + strain) };
        self.recent = recent;
        if strain.is_open() {
            self.open = strain;
            return;
        }
        let reached = u128::from(cost) * 1_000_000 / time.as_micros().max(1);
        let reached = u64::try_from(reached).unwrap_or(u64::MAX);
        self.has_strained |= strain.is_high();
        let rate = match (strain.is_high(), self.has_strained) {
            // Of what was really copied: half of a rate that nothing reaches would change nothing.
            (true, _) => self.rate.min(reached) / 2,
            (false, true) if recent.is_high() => self.rate,
            (false, true) => self.rate.saturating_add(self.rate / STEP),
            (false, false) => self.rate.saturating_mul(2),
        };
        self.rate = rate.min(reached.saturating_mul(2).max(self.rate)).max(RATE_MIN);
    }
}

/// How long a move takes, about.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct CopyTime {
    /// Where no client wants anything.
    pub idle: Duration,
    /// Where it gives way to clients all the time.
    pub busy: Duration,
}

/// For nodes that each take in an amount at the same time, some at no more than so many bytes a second.
pub fn copy_time(arriving: impl IntoIterator<Item = (Amount, Option<u64>)>) -> CopyTime {
    arriving.into_iter().fold(CopyTime::default(), |longest, (amount, bytes_per_s_max)| {
        let limited = bytes_per_s_max.map_or(Duration::ZERO, |rate| time_for(amount.bytes, rate));
        let at = |rate| MOVE_TAKES.saturating_add(time_for(amount.cost(), rate).max(limited));
        CopyTime { idle: longest.idle.max(at(RATE_IDLE)), busy: longest.busy.max(at(RATE_MIN)) }
    })
}

/// How long a disk takes to receive `amount` at its `repair_rate`, within the operator's limit.
pub fn repair_time(amount: Amount, repair_rate: u64, bytes_per_s_max: Option<u64>) -> Duration {
    let limited = bytes_per_s_max.map_or(Duration::ZERO, |rate| time_for(amount.bytes, rate));
    time_for(amount.cost(), repair_rate).max(limited)
}

fn time_for(cost: u64, rate: u64) -> Duration {
    let micros = u128::from(cost) * 1_000_000 / u128::from(rate.max(1));
    Duration::from_micros(u64::try_from(micros).unwrap_or(u64::MAX))
}
