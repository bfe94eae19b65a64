//! Counts how often an oracle's excuse applies, and how often a run would have failed without it.
//!
//! An excuse that often applies and is seldom needed is too wide: it would hide a bug. `docs/simulation-excuses.md` has the reasons.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

thread_local! {
    static USES: RefCell<BTreeMap<Excuse, Use>> = const { RefCell::new(BTreeMap::new()) };
}

/// A reason for which an oracle accepts a result that is otherwise wrong.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub enum Excuse {
    /// During the call, no majority of the key's replicas was free of faults.
    NoQuorum,
    /// The call had too little time for a failover, or for a large body.
    ShortDeadline,
    /// So many writes overlapped a write that its key may have forgotten it.
    ForgottenOutcome,
    /// A disk has corrupted data or failed a read, while another node had a fault.
    CorruptData,
    /// A node has ended, or a call on a store has failed, after its own disk failed.
    DiskFailure,
    /// A node cannot read some of its records, after its disk corrupted data or failed a read.
    UnreadableRecords,
    /// A node has come back with less than it acknowledged, after its disk silently lost a write.
    SilentLoss,
    /// A node cannot start, because its disk has destroyed data.
    LostNode,
    /// Lost and damaged disks leave a partition without a majority.
    LostMajority,
    /// An operator has accepted the loss of data.
    AcceptedLoss,
    /// A pending move needs nodes that are down.
    MoveToLostNode,
    /// A key's tombstone was purged.
    PurgedTombstone,
    /// The node that checked a read had just failed to refresh its settings.
    StaleSettings,
    /// Several nodes admitted writes under one quota.
    QuotaOvershoot,
    /// A restore or rewind may have written a body again.
    RepeatedBody,
    /// A later write may have replaced the `null` version.
    NullVersion,
    /// A version is within the clocks' skew of its expiry.
    ClockSkew,
    /// A key keeps a copy of its current version.
    SpareCopy,
    /// An upload has outlasted its expiry.
    ExpiredUpload,
    /// A tombstone may have expired between a mirror's preview and its pass.
    ExpiredEvidence,
    /// A page's release may have been pruned.
    PrunedRelease,
    /// A status predates the next comparison of a replica that missed a write while it ran.
    CachedHealth,
    /// A replica that counted the usage had missed a write.
    LaggingReplica,
    /// A mirror may not have noticed an outage yet.
    UnnoticedOutage,
    /// A mirror may not have noticed yet that the node of its watch is silent.
    SilentWatchNode,
    /// A mirror cannot know the age of a change from before its start.
    UnknownBacklog,
    /// A request of a killed or failed mirror may land late.
    LateMirrorRequest,
    /// A replica may have missed a write during a fault, and waits for anti-entropy.
    MissedWrite,
    /// A watch's stream may have died without notice.
    SilentStream,
    /// A watch of the registry may have lost an event.
    SilentRegistry,
    /// Partitions move, or a damaged disk is repaired.
    Rebalancing,
    /// Deliveries have backed off, or their node is down.
    Backoff,
}

/// The counts of one excuse.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Use {
    /// The checks that it would have excused.
    pub applied: u64,
    /// The checks that would have failed without it. `needed <= applied`.
    pub needed: u64,
}

/// The result of one check, before its excuse is considered.
#[derive(Clone, Copy)]
pub(crate) struct Check {
    pub(crate) holds: bool,
    pub(crate) is_excused: bool,
}

/// The time within which something must happen. `prompt` is shorter than the periodic work that would make up for a bug.
#[derive(Clone, Copy)]
pub(crate) struct Deadline {
    pub(crate) prompt: Duration,
    /// The time with the excuse.
    pub(crate) late: Duration,
    pub(crate) excuse: Excuse,
    pub(crate) is_excused: bool,
}

impl Deadline {
    pub(crate) fn limit(self) -> Duration {
        if self.is_excused { self.late } else { self.prompt }
    }

    /// Counts the excuse for something that began at `began`, and has just happened.
    pub(crate) fn on_met(self, began: Duration) {
        let holds = crate::hooks::now() - began <= self.prompt;
        self.excuse.passes(Check { holds, is_excused: self.is_excused });
    }
}

impl Excuse {
    /// Counts a check that is left out. It counts as needed, since nobody knows better.
    pub(crate) fn skips_check(self) {
        self.passes(Check { holds: false, is_excused: true });
    }

    /// Whether the check passes, by itself or with this excuse.
    pub(crate) fn passes(self, Check { holds, is_excused }: Check) -> bool {
        if is_excused {
            USES.with_borrow_mut(|uses| {
                uses.entry(self).or_default().add(Use { applied: 1, needed: (!holds).into() });
            });
        }
        holds || is_excused
    }
}

impl Use {
    pub(crate) fn add(&mut self, other: Self) {
        self.applied += other.applied;
        self.needed += other.needed;
    }
}

/// The counts of this thread's run so far.
pub(crate) fn uses() -> BTreeMap<Excuse, Use> {
    USES.with_borrow(Clone::clone)
}
