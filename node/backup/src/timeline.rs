//! Where a cluster went back in time or was replaced, in a series of its generations. Restores and pruning ask this.

/// What successive generations show of one thing, each with its [`crate::Lineage::era`].
pub(crate) struct Timeline<T> {
    /// Only the first and the last of each run of one era, so that memory does not grow with the generations.
    points: Vec<(Option<u64>, T)>,
}

/// Two consecutive generations, of which the second may not continue the first.
pub(crate) struct Break<'a, T> {
    pub(crate) before: &'a T,
    pub(crate) after: &'a T,
}

impl<T> Default for Timeline<T> {
    fn default() -> Self {
        Self { points: Vec::new() }
    }
}

impl<T> Timeline<T> {
    pub(crate) fn push(&mut self, era: Option<u64>, value: T) {
        if matches!(self.points[..], [.., (first, _), (last, _)] if first == era && last == era) {
            self.points.pop();
        }
        self.points.push((era, value));
    }

    pub(crate) fn last(&self) -> Option<&T> {
        self.points.last().map(|(_, value)| value)
    }

    /// Between two generations of one era there is no break. Anywhere else after the first era has begun, there may be one.
    pub(crate) fn breaks(&self) -> impl Iterator<Item = Break<'_, T>> {
        let is_break = |at: &usize| {
            let (earlier, later) = self.points.split_at(*at);
            let next_era = later.iter().find_map(|(era, _)| *era);
            match earlier.iter().rev().find_map(|(era, _)| *era) {
                Some(era) => next_era != Some(era),
                None => later[0].0 > Some(0),
            }
        };
        (1..self.points.len())
            .filter(is_break)
            .map(|at| Break { before: &self.points[at - 1].1, after: &self.points[at].1 })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_break_is_wherever_no_era_shows_that_there_is_none() {
        // `?` has no era, and `|` is a break.
        for text in ["0000|1111|2", "???00", "???|1", "0??0", "0|?|1", "00|?", "111", "???"] {
            let mut timeline = Timeline::default();
            for (at, letter) in text.char_indices().filter(|(_, letter)| *letter != '|') {
                timeline.push(letter.to_digit(10).map(u64::from), at);
            }
            let found = Vec::from_iter(timeline.breaks().map(|at| [*at.before, *at.after]));
            assert_eq!(
                found,
                Vec::from_iter(text.match_indices('|').map(|(at, _)| [at - 1, at + 1])),
                "{text}"
            );
        }
    }
}
