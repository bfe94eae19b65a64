//! Whether a node hears of every chosen write.

use alloc::collections::BTreeSet;

use crate::ids::NodeId;

/// The replicas whose hints have had no gap since all watchers last listed.
#[derive(Debug, Default)]
pub struct Coverage {
    gapless: BTreeSet<NodeId>,
}

/// What watchers must do.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Verdict {
    /// Follow the hints.
    Covered,
    /// List again, and follow the hints from now on.
    Relist,
    /// Wait, or go to another node.
    Uncovered,
}

impl Coverage {
    /// Hints of this replica were lost.
    pub fn on_gap(&mut self, node: NodeId) {
        self.gapless.remove(&node);
    }

    /// `answering`: the replicas whose logs are being read. `is_quorum`: whether a set has a majority of every partition.
    pub fn judge(
        &mut self,
        answering: &BTreeSet<NodeId>,
        is_quorum: impl Fn(&BTreeSet<NodeId>) -> bool,
    ) -> Verdict {
        if is_quorum(&(&self.gapless & answering)) {
            Verdict::Covered
        } else if is_quorum(answering) {
            self.gapless.clone_from(answering);
            Verdict::Relist
        } else {
            Verdict::Uncovered
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_gaps_in_a_majority_cost_a_listing() {
        let mut coverage = Coverage::default();
        let mut judge = |gaps: &[u128], answering: &[u128]| {
            gaps.iter().for_each(|node| coverage.on_gap(NodeId(*node)));
            coverage.judge(&answering.iter().copied().map(NodeId).collect(), |nodes| nodes.len() >= 2)
        };
        assert_eq!(judge(&[], &[1, 2, 3]), Verdict::Relist);
        assert_eq!(judge(&[], &[1]), Verdict::Uncovered);
        assert_eq!(judge(&[3], &[1, 2, 3]), Verdict::Covered);
        assert_eq!(judge(&[], &[1, 3]), Verdict::Relist);
        assert_eq!(judge(&[], &[1, 3]), Verdict::Covered);
    }
}
