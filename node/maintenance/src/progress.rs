//! How far what moves has come, as this node has seen it.

use std::time::Duration;

use holdfast_core::ids::Partition;
use holdfast_core::placement::Layout;
use tokio::time::Instant;

/// Of all moves that follow each other without a rest.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Progress {
    /// When they began, and when something arrived last. `None`: nothing moves.
    times: Option<(Instant, Instant)>,
    /// Partitions that have reached their new nodes since then.
    moved: u32,
    moving: u32,
}

impl Progress {
    /// Another layout is in force.
    pub(crate) fn on_layout(&mut self, layout: &Layout, now: Instant) {
        let is_moving = |partition| layout.is_to_move(partition) || layout.is_to_convert(partition);
        let moving: u32 = Partition::all().map(|partition| u32::from(is_moving(partition))).sum();
        if moving == 0 || layout.paused {
            *self = Self::default();
            return;
        }
        let (_, last) = self.times.get_or_insert((now, now));
        if moving < self.moving {
            self.moved += self.moving - moving;
            *last = now;
        }
        self.moving = moving;
    }

    /// How many partitions have arrived, and about how many milliseconds the others will take; 0: that is not known.
    pub(crate) fn told(&self, now: Instant) -> (u32, u64) {
        let Some((began, last)) = self.times.filter(|_| self.moved > 0) else { return (self.moved, 0) };
        let all = (last - began).mul_f64(f64::from(self.moving) / f64::from(self.moved));
        // What is overdue is taken to need as long again: a move that is stuck must not seem about to end.
        let left = all.abs_diff(now - last).max(Duration::from_secs(1));
        (self.moved, u64::try_from(left.as_millis()).unwrap_or(u64::MAX))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use holdfast_core::ids::{NodeId, Partition};
    use holdfast_core::placement::PartitionLayout;
    use holdfast_core::term::ConfigVersion;

    use super::*;

    fn layout(moving: usize, paused: bool) -> Layout {
        let place = |at| PartitionLayout {
            config: ConfigVersion(1),
            coding: Default::default(),
            replicas: vec![NodeId(1)],
            next: (at < moving).then(|| vec![NodeId(2)]),
        };
        let partitions = (0..Partition::COUNT.into()).map(place).collect();
        Layout {
            cluster: 0,
            version: 1,
            replication: 1,
            code: None,
            paused,
            nodes: BTreeMap::new(),
            partitions,
            queued: BTreeMap::new(),
        }
    }

    #[test]
    fn the_time_that_is_left_follows_from_what_has_arrived() {
        let start = Instant::now();
        let at = |s| start + Duration::from_secs(s);
        let mut progress = Progress::default();
        progress.on_layout(&layout(8, false), at(0));
        assert_eq!(progress.told(at(5)), (0, 0));
        progress.on_layout(&layout(6, false), at(10));
        assert_eq!(progress.told(at(10)), (2, 30_000));
        assert_eq!(progress.told(at(14)), (2, 26_000));
        assert_eq!(progress.told(at(40)), (2, 1_000));
        assert_eq!(progress.told(at(99)), (2, 59_000));
        // More is to move by now.
        progress.on_layout(&layout(7, false), at(100));
        assert_eq!(progress.told(at(100)), (2, 55_000));
        progress.on_layout(&layout(5, false), at(100));
        assert_eq!(progress.told(at(100)), (4, 125_000));
    }

    #[test]
    fn a_pause_and_an_end_begin_anew() {
        let now = Instant::now();
        let mut progress = Progress::default();
        for end in [layout(2, true), layout(0, false)] {
            progress.on_layout(&layout(4, false), now);
            progress.on_layout(&layout(3, false), now);
            progress.on_layout(&end, now);
            assert_eq!(progress, Progress::default());
        }
    }
}
