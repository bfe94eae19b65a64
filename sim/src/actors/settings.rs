//! The model of one access setting: a register whose values are all different, written by concurrent administrators.

use std::time::Duration;

use crate::troubles::Span;

/// Its values are named by their index.
#[derive(Debug)]
pub(super) struct Setting<T>(Vec<Value<T>>);

#[derive(Debug)]
struct Value<T> {
    value: T,
    written: Span,
    /// Of its write and its linearizable reads.
    first_end: Duration,
    last_start: Duration,
}

impl<T> Setting<T> {
    /// With the value that it has from the start.
    pub(super) fn new(value: T) -> Self {
        let mut setting = Self(Vec::new());
        setting.begin_write(value, Duration::ZERO);
        setting.on_written(0, Duration::ZERO);
        setting
    }

    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    pub(super) fn begin_write(&mut self, value: T, now: Duration) -> usize {
        let written = Span { began: now, ended: Duration::MAX };
        self.0.push(Value { value, written, first_end: Duration::MAX, last_start: now });
        self.0.len() - 1
    }

    /// The write was acknowledged, so every cache that can be refreshed has it.
    pub(super) fn on_written(&mut self, index: usize, now: Duration) {
        let value = &mut self.0[index];
        (value.written.ended, value.first_end) = (value.written.ended.min(now), value.first_end.min(now));
    }

    /// A linearizable read has returned this value.
    pub(super) fn on_read(&mut self, index: usize, read: Span) {
        let value = &mut self.0[index];
        (value.first_end, value.last_start) =
            (value.first_end.min(read.ended), value.last_start.max(read.began));
    }

    /// Two values of which each was seen after the other. Where all values differ, a history is linearizable exactly if there
    /// are none (Gibbons and Korach, "Testing shared memories").
    pub(super) fn conflict(&self) -> Option<(usize, usize)> {
        let precedes = |a: usize, b: usize| self.0[a].first_end < self.0[b].last_start;
        (0..self.len())
            .flat_map(|a| (0..a).map(move |b| (b, a)))
            .find(|&(a, b)| precedes(a, b) && precedes(b, a))
    }

    /// Whether a call may have been checked against a value that `is_wanted`.
    pub(super) fn may_be(&self, call: Span, is_wanted: impl Fn(usize, &T) -> bool) -> bool {
        let is_replaced = |old: &Value<T>| {
            self.0.iter().any(|new| old.written.ended < new.written.began && new.written.ended < call.began)
        };
        let mut values = self.0.iter().enumerate();
        values.any(|(index, of)| {
            is_wanted(index, &of.value) && of.written.began < call.ended && !is_replaced(of)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn span(began: u64, ended: u64) -> Span {
        Span { began: Duration::from_secs(began), ended: Duration::from_secs(ended) }
    }

    #[test]
    fn a_replaced_value_is_neither_read_nor_used() {
        let mut setting = Setting::new("old");
        let new = setting.begin_write("new", Duration::from_secs(10));
        setting.on_read(new, span(11, 12));
        setting.on_read(0, span(11, 13));
        assert_eq!(setting.conflict(), None);
        assert!(
            setting.may_be(span(15, 16), |_, value| *value == "old"),
            "caches follow until the write is answered"
        );
        assert!(!setting.may_be(span(8, 9), |_, value| *value == "new"));
        setting.on_written(new, Duration::from_secs(14));
        assert!(!setting.may_be(span(15, 16), |_, value| *value == "old"));
        setting.on_read(0, span(13, 14));
        assert_eq!(setting.conflict(), Some((0, new)));
    }
}
