//! Where a cluster went back in time or was replaced, in a series of its generations. Restores and pruning ask this.

/// What successive generations show of one thing, each with its [`crate::Lineage::era`].
pub(crate) struct Timeline<T> {
    /// Only the first and the last of each run of one era, so that memory does not grow with the generations.
    points: Vec<Point<T>>,
}

struct Point<T> {
    era: Option<u64>,
    is_cut: bool,
    value: T,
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
        if self.points.last_chunk::<2>().is_some_and(|run| run.iter().all(|it| it.era == era && !it.is_cut)) {
            self.points.pop();
        }
        self.points.push(Point { era, is_cut: false, value });
    }

    /// The next generation does not continue the last one, whatever their eras say.
    pub(crate) fn cut(&mut self) {
        if let Some(last) = self.points.last_mut() {
            last.is_cut = true;
        }
    }

    pub(crate) fn last(&self) -> Option<&T> {
        self.points.last().map(|point| &point.value)
    }

    /// Once eras have begun, only a later generation of the same era shows that one was continued.
    pub(crate) fn breaks(&self) -> impl Iterator<Item = Break<'_, T>> {
        self.points.windows(2).enumerate().filter_map(|(at, pair)| {
            let (earlier, later) = self.points.split_at(at + 1);
            let is_break = match pair[0].era {
                Some(era) => later.iter().find_map(|point| point.era) != Some(era),
                None => earlier.iter().any(|point| point.era.is_some()) || pair[1].era > Some(0),
            };
            (is_break || pair[0].is_cut).then(|| Break { before: &pair[0].value, after: &pair[1].value })
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_break_is_wherever_no_era_shows_that_there_is_none() {
        // `?` has no era, and `|` is a break.
        for text in ["0000|1111|2", "???00", "???|1", "0?|?|0", "0|?|1", "00|?", "111", "???"] {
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
