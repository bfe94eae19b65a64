//! The keys that a replica has stored lately. It keeps nothing about its readers, so a slow one costs it nothing.

use alloc::collections::VecDeque;

use crate::ids::ObjectName;
use crate::limit::Limit;

/// Seconds of writes at full load, which bridges a lost connection.
const HINTS_MAX: Limit = Limit::new("logged hints", 16_384, 2);
/// Hints in one answer: at most 2 MiB.
const ANSWER_HINTS_MAX: Limit = Limit::new("hints per answer", 2048, 1);

/// A ring of hints, which is kept only while somebody polls it.
#[derive(Debug, Default)]
pub struct HintLog {
    /// The hints just before `next`.
    names: VecDeque<ObjectName>,
    next: u64,
    /// Hints from this position on are dropped, unless a poll comes first.
    wanted_until: u64,
}

impl HintLog {
    /// A record of this key is durable, and visible to reads.
    pub fn on_stored(&mut self, name: ObjectName) {
        self.next += 1;
        if self.next > self.wanted_until {
            self.names = VecDeque::new();
            return;
        }
        if self.names.len() == HINTS_MAX.get() {
            self.names.pop_front();
        }
        self.names.push_back(name);
    }

    /// The next position, and the hints from `position` up to it. `None`: some are gone, or this is a first poll.
    pub fn on_poll(&mut self, position: Option<u64>) -> (u64, Option<impl Iterator<Item = &ObjectName>>) {
        self.wanted_until = self.next + HINTS_MAX.get() as u64;
        let first = self.next - self.names.len() as u64;
        let Some(position) = position.filter(|position| (first..=self.next).contains(position)) else {
            return (self.next, None);
        };
        let hints = self.names.range((position - first) as usize..).take(ANSWER_HINTS_MAX.get());
        (position + hints.len() as u64, Some(hints))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reader_gets_every_hint_or_learns_of_the_gap() {
        let (mut log, name) = (HintLog::default(), ObjectName::new("b", "k").unwrap());
        let mut poll_after = |stored, position| {
            (0..stored).for_each(|_| log.on_stored(name.clone()));
            let (next, hints) = log.on_poll(position);
            (next, hints.map(Iterator::count))
        };
        assert_eq!(poll_after(5, Some(0)), (5, None), "nothing is kept before the first poll");
        assert_eq!(poll_after(3000, Some(5)), (2053, Some(2048)));
        assert_eq!(poll_after(0, Some(2053)), (3005, Some(952)));
        assert_eq!(poll_after(HINTS_MAX.get(), Some(3005)), (5053, Some(2048)));
        assert_eq!(poll_after(0, Some(3004)), (19_389, None));
        assert_eq!(poll_after(HINTS_MAX.get() + 1, Some(35_773)), (35_774, None), "an unread log is freed");
    }
}
