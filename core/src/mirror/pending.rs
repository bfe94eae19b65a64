//! The changes of one bucket that a mirror has not applied yet, and so its lag. It is bounded: what it cannot hold, or has
//! missed, is left to a comparison of both listings.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;

use crate::limit::Limit;

/// At most 40 MB with the longest keys.
const KEYS_MAX: Limit = Limit::new("keys that wait for a mirror", 20_000, 2);

/// Each time is when the oldest unsynced change may have happened, in milliseconds since the mirror's start.
#[derive(Debug, Default)]
pub struct Pending {
    waiting: BTreeMap<String, u64>,
    /// The same keys, oldest first.
    queue: BTreeSet<(u64, String)>,
    busy: BTreeMap<String, u64>,
    /// Changes that only the next comparison finds, and those that the running one will.
    unknown_ms: Option<u64>,
    comparing_ms: Option<u64>,
}

impl Pending {
    /// The key has changed.
    pub fn on_changed(&mut self, key: String, at_ms: u64) {
        if self.waiting.len() >= KEYS_MAX.get() {
            return self.on_missed(at_ms);
        }
        // A comparison can find a change that is older than the one that the watch has reported.
        let oldest_ms = self.waiting.entry(key.clone()).or_insert(at_ms);
        self.queue.remove(&(*oldest_ms, key.clone()));
        *oldest_ms = at_ms.min(*oldest_ms);
        self.queue.insert((*oldest_ms, key));
    }

    /// Any key may have changed since then.
    pub fn on_missed(&mut self, since_ms: u64) {
        self.unknown_ms = Some(self.unknown_ms.unwrap_or(since_ms).min(since_ms));
    }

    /// The oldest changed key that no task works on. [`Self::on_ended`] must follow.
    pub fn begin_next(&mut self) -> Option<String> {
        let (at_ms, key) = self.queue.extract_if(.., |(_, key)| !self.busy.contains_key(key)).next()?;
        self.waiting.remove(&key);
        self.busy.insert(key.clone(), at_ms);
        Some(key)
    }

    /// The same for a key that the comparison has found. `false`: a task works on it, so it is queued.
    pub fn begin(&mut self, key: &str, now_ms: u64) -> bool {
        let (at_ms, is_free) = (self.comparing_ms.unwrap_or(now_ms), !self.busy.contains_key(key));
        if is_free {
            self.busy.insert(key.into(), at_ms);
        } else {
            self.on_changed(key.into(), at_ms);
        }
        is_free
    }

    /// The keys that tasks work on. A task may still write what it has read before a comparison began, although the listings agree.
    pub fn busy_keys(&self) -> BTreeSet<String> {
        self.busy.keys().cloned().collect()
    }

    /// The work on a key has ended.
    pub fn on_ended(&mut self, key: &str, is_synced: bool) {
        if let Some(at_ms) = self.busy.remove(key).filter(|_| !is_synced) {
            self.on_missed(at_ms);
        }
    }

    /// Whether only a comparison can catch up.
    pub fn needs_comparison(&self) -> bool {
        self.unknown_ms.is_some()
    }

    /// A comparison begins.
    pub fn on_comparing(&mut self) {
        self.comparing_ms = self.unknown_ms.take();
    }

    /// It has ended.
    pub fn on_compared(&mut self, is_complete: bool) {
        if let Some(at_ms) = self.comparing_ms.take().filter(|_| !is_complete) {
            self.on_missed(at_ms);
        }
    }

    /// `None`: every known change is applied.
    pub fn oldest_ms(&self) -> Option<u64> {
        let others = [self.queue.first().map(|(at_ms, _)| *at_ms), self.unknown_ms, self.comparing_ms];
        self.busy.values().copied().chain(others.into_iter().flatten()).min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_older_change_of_a_waiting_key_counts_from_its_own_time() {
        let mut pending = Pending::default();
        pending.on_missed(1);
        pending.on_comparing();
        pending.on_changed("a".into(), 2);
        pending.begin_next();
        pending.on_changed("a".into(), 3);
        assert!(!pending.begin("a", 4));
        pending.on_compared(true);
        pending.on_ended("a", true);
        assert_eq!(pending.oldest_ms(), Some(1));
        assert_eq!(pending.begin_next().as_deref(), Some("a"));
        pending.on_ended("a", true);
        assert_eq!((pending.begin_next(), pending.oldest_ms()), (None, None));
    }

    #[test]
    fn a_change_counts_until_it_is_applied_whoever_does_that() {
        let mut pending = Pending::default();
        pending.on_changed("a".into(), 1);
        assert_eq!(pending.begin_next().as_deref(), Some("a"));
        pending.on_changed("a".into(), 2);
        assert_eq!((pending.begin_next(), pending.oldest_ms()), (None, Some(1)));
        pending.on_ended("a", false);
        for (is_complete, oldest_ms) in [(false, 1), (true, 2)] {
            assert!(pending.needs_comparison());
            pending.on_comparing();
            assert_eq!(pending.oldest_ms(), Some(1));
            pending.on_compared(is_complete);
            assert_eq!(pending.oldest_ms(), Some(oldest_ms));
        }
    }
}
