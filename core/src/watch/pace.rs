//! When a replica is polled: often while it has hints, and rarely once it has promised a wake-up.

/// The shortest interval. Under load, half of it is the mean delay of a change.
pub const POLL_MS_MIN: u64 = 25;
/// The interval of an idle replica, and so the longest delay that a lost wake-up causes.
pub const POLL_MS_MAX: u64 = 1000;
/// In a larger cluster the shortest interval grows, so that a machine never sends more than 400 polls a second.
const MACHINES_AT_FULL_RATE: u64 = 10;
/// After a poll that failed. Nothing is sent to a peer that is suspected.
const RETRY_MS: u64 = 200;
/// A replica whose answer is this late does not count towards a quorum.
const SILENT_MS_MAX: u64 = 2000;

/// The polls of one replica. Times are milliseconds of a monotonic clock.
#[derive(Clone, Copy, Debug, Default)]
pub struct Pace {
    asked_ms: u64,
    state: State,
    /// Since the last poll was sent: a wake-up can overtake the answer that promises it.
    is_woken: bool,
    counts_until_ms: u64,
}

#[derive(Clone, Copy, Debug, Default)]
enum State {
    #[default]
    New,
    Asked,
    Busy,
    Idle,
    Failed,
}

impl Pace {
    /// When the next poll is due in a cluster of this many machines. `None`: one is in flight.
    pub fn due_ms(&self, machines: usize) -> Option<u64> {
        let busy_ms = (POLL_MS_MIN * machines as u64 / MACHINES_AT_FULL_RATE).clamp(POLL_MS_MIN, POLL_MS_MAX);
        let interval_ms = match self.state {
            State::Asked => return None,
            State::New => 0,
            State::Idle if !self.is_woken => POLL_MS_MAX,
            State::Busy | State::Idle => busy_ms,
            State::Failed => busy_ms.max(RETRY_MS),
        };
        Some(self.asked_ms + interval_ms)
    }

    /// Whether the replica counts towards a quorum.
    pub fn is_answering(&self, now_ms: u64) -> bool {
        now_ms < self.counts_until_ms
    }

    /// A poll is sent.
    pub fn on_asked(&mut self, now_ms: u64) {
        (self.state, self.asked_ms, self.is_woken) = (State::Asked, now_ms, false);
    }

    /// It is answered. A replica of an older release never promises a wake-up.
    pub fn on_answer(&mut self, will_wake: bool, now_ms: u64) {
        self.state = if will_wake { State::Idle } else { State::Busy };
        self.counts_until_ms = now_ms + SILENT_MS_MAX + if will_wake { POLL_MS_MAX } else { 0 };
    }

    /// It will not be answered.
    pub fn on_failed(&mut self) {
        self.state = State::Failed;
    }

    /// The replica has a new hint.
    pub fn on_woken(&mut self) {
        self.is_woken = true;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_promised_wake_up_that_has_not_come_slows_the_polls() {
        for (will_wake, is_overtaken, due) in
            [(false, false, [25, 250]), (true, false, [1000, 1000]), (true, true, [25, 250])]
        {
            let mut pace = Pace::default();
            pace.on_woken();
            pace.on_asked(0);
            if is_overtaken {
                pace.on_woken();
            }
            assert_eq!((pace.due_ms(3), pace.is_answering(0)), (None, false));
            pace.on_answer(will_wake, 1);
            assert_eq!([3, 100].map(|nodes| pace.due_ms(nodes).unwrap()), due);
        }
    }
}
