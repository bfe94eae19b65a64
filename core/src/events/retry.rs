//! What follows an attempt to deliver an event.

/// The wait after the first failure, and the longest one: how late a receiver that is back gets its backlog.
const BACKOFF_MS: (u64, u64) = (1000, 600_000);
/// The longest `Retry-After` that is honoured.
const ASKED_MS_MAX: u64 = 86_400_000;
/// One response holds up the hook's other events for this long at most.
const PAUSE_MS_MAX: u64 = 60_000;
/// Failures in a row that open the [`Breaker`], and the time between its probes.
const BREAKER_FAILURES: u32 = 64;
const PROBE_MS: (u64, u64) = (250, 5000);

/// One attempt that has ended.
#[derive(Clone, Copy, Debug)]
pub struct Attempted {
    /// The HTTP status. 0: there was no response.
    pub status: u32,
    /// The response's `Retry-After`, or 0.
    pub asked_ms: u64,
    /// The attempts before it.
    pub earlier: u32,
    /// The time since the write, or the last replay.
    pub age_ms: u64,
}

/// What becomes of the event.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Verdict {
    /// It leaves the queue.
    Delivered,
    /// It is sent again after this many milliseconds.
    Retry(u64),
    /// It waits for an operator.
    Failed,
}

impl Attempted {
    /// `random` spreads the retries of events that failed together.
    pub fn verdict(self, retry_for_ms: u64, random: u8) -> Verdict {
        if (200..300).contains(&self.status) {
            return Verdict::Delivered;
        }
        if self.age_ms >= retry_for_ms {
            return Verdict::Failed;
        }
        let backoff = backoff_ms(BACKOFF_MS, self.earlier);
        Verdict::Retry((backoff + backoff * u64::from(random) / 1024).max(self.asked_ms.min(ASKED_MS_MAX)))
    }

    /// How long a failure holds its slot at least. That bounds what a dead receiver costs, however long its queue is. One that only
    /// rejects some events must not get the others late.
    pub fn slot_ms(self) -> u64 {
        match self.earlier {
            _ if self.is_unreachable() => 1000,
            0 => 0,
            _ => 50,
        }
    }

    fn is_unreachable(self) -> bool {
        matches!(self.status, 0 | 429 | 502..=504)
    }

    /// How long the hook's other events wait: these two statuses speak of the receiver, not of the event.
    pub fn pause_ms(self) -> u64 {
        if matches!(self.status, 429 | 503) { self.asked_ms.min(PAUSE_MS_MAX) } else { 0 }
    }
}

/// A hook's circuit breaker. Every failed attempt is a write, so a receiver that fails them all gets only probes.
#[derive(Debug, Default)]
pub struct Breaker {
    /// In a row.
    failures: u32,
    is_unreachable: bool,
    probes: u32,
    probe_at_ms: u64,
}

impl Breaker {
    /// Whether to attempt an event after `earlier` attempts. A receiver that answers gets each once: it may reject only some.
    pub fn admits(&mut self, earlier: u32, now_ms: u64) -> bool {
        if self.failures < BREAKER_FAILURES || earlier == 0 && !self.is_unreachable {
            return true;
        }
        let is_due = now_ms >= self.probe_at_ms;
        if is_due {
            (self.probe_at_ms, self.probes) =
                (now_ms + backoff_ms(PROBE_MS, self.probes), self.probes.saturating_add(1));
        }
        is_due
    }

    /// An attempt has ended.
    pub fn on_attempted(&mut self, attempted: Attempted) {
        *self = match attempted.status {
            200..300 => Self::default(),
            _ => Self {
                failures: self.failures.saturating_add(1),
                is_unreachable: attempted.is_unreachable(),
                ..*self
            },
        };
    }
}

/// Doubles from `first` to `max`.
pub fn backoff_ms((first, max): (u64, u64), earlier_failures: u32) -> u64 {
    first.saturating_mul(1 << earlier_failures.min(32)).min(max)
}

#[cfg(test)]
mod tests {
    use super::*;

    const FAILURE: Attempted = Attempted { status: 500, asked_ms: 0, earlier: 0, age_ms: 0 };

    #[test]
    fn retries_back_off_until_the_time_is_over() {
        let waits = [0, 3, u32::MAX].map(|earlier| Attempted { earlier, ..FAILURE }.verdict(10, 0));
        assert_eq!(waits, [1000, 8000, 600_000].map(Verdict::Retry));
        assert_eq!(FAILURE.verdict(10, 255), Verdict::Retry(1249));
        let late = [0, 204, 301].map(|status| Attempted { status, age_ms: 10, ..FAILURE }.verdict(10, 0));
        assert_eq!(late, [Verdict::Failed, Verdict::Delivered, Verdict::Failed]);
    }

    #[test]
    fn only_a_receiver_that_is_down_slows_its_queue() {
        let slots = [(0, 0), (503, 0), (400, 0), (500, 1)]
            .map(|(status, earlier)| Attempted { status, earlier, ..FAILURE }.slot_ms());
        assert_eq!(slots, [1000, 1000, 0, 50]);
    }

    #[test]
    fn retry_after_is_honoured_within_bounds() {
        for (status, asked_ms, wait_ms, pause_ms) in
            [(500, 5000, 5000, 0), (429, 1, 1000, 1), (503, u64::MAX, 86_400_000, 60_000)]
        {
            let attempt = Attempted { status, asked_ms, ..FAILURE };
            assert_eq!((attempt.verdict(10, 0), attempt.pause_ms()), (Verdict::Retry(wait_ms), pause_ms));
        }
    }
}
