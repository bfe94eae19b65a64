//! Adds the replicas' counters to the usage of the whole cluster.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use super::{ByPartition, Usage};
use crate::ids::{NodeId, Partition};
use crate::placement::Layout;

/// The usage of a prefix, and how well the answers cover it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Total {
    /// The sum over all partitions.
    pub usage: Usage,
    /// Partitions of which no majority has answered. Their usage may be stale.
    pub unconfirmed: usize,
    /// Those of them of which no replica has answered. They count as empty.
    pub missing: usize,
}

impl Total {
    /// Each partition counts with the median of its replicas. An acknowledged write is on a majority, so one replica that
    /// lags, or has just returned, does not change the result. The next replicas of a move may lack older data, and do not
    /// count.
    pub fn of(layout: &Layout, answers: &BTreeMap<NodeId, ByPartition>) -> Self {
        let (mut total, mut told) = (Self::default(), Vec::new());
        for partition in Partition::all() {
            let replicas = &layout.partition(partition).replicas;
            let answers = replicas.iter().filter_map(|node| answers.get(node));
            told.clear();
            told.extend(answers.map(|sums| sums.get(&partition).copied().unwrap_or_default()));
            told.sort_unstable_by_key(|usage: &Usage| (usage.charged_bytes(), usage.bytes));
            total.unconfirmed += usize::from(2 * told.len() <= replicas.len());
            match told.get(told.len() / 2) {
                Some(median) => total.usage = total.usage + *median,
                None => total.missing += 1,
            }
        }
        total
    }

    /// Whether quotas can go by it. The loss of a few partitions must not stop writes to the others, but a node that
    /// hears hardly anybody may itself be the one that lags.
    pub fn is_usable(&self) -> bool {
        2 * self.unconfirmed <= usize::from(Partition::COUNT)
    }
}
