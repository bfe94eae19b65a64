//! What an operator wants of a cluster, and the steps of the move that follows.

use std::sync::Arc;
use std::time::Duration;

use holdfast::{Code, LayoutChange};
use holdfast_core::ids::NodeId;
use holdfast_core::placement::{Layout, Leaving, Member, next_layout};
use sim::{Job, Random};
use tokio::time::sleep;

use super::bed::Bed;

/// A move is cut into so many parts, by the partitions that have arrived.
const PARTS: usize = 4;
/// The planner looks once a second: a moment up to here meets every part of that.
const AFTER_STEP_MAX_MS: u64 = 1_100;
/// A new node is registered by then.
const STARTED_WITHIN: Duration = Duration::from_secs(1);
const MILLISECOND: Duration = Duration::from_millis(1);

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Change {
    Nothing,
    /// Of a machine that the cluster has not known: by itself, or since an operator says so.
    Join,
    Drain,
    /// From three to five.
    MoreCopies,
    /// And back.
    FewerCopies,
}

/// A change that was asked for, or is due.
pub(super) struct Move {
    pub(super) from: Arc<Layout>,
    /// What the planner makes of it where nothing goes wrong.
    pub(super) planned: Layout,
    /// Asks until the change is made.
    pub(super) operator: Option<Job<()>>,
}

impl Change {
    pub(super) const ALL: [Self; 5] =
        [Self::Join, Self::Drain, Self::MoreCopies, Self::FewerCopies, Self::Nothing];

    /// The fewest that a cluster can begin with.
    pub(super) fn nodes_min(self) -> usize {
        match self {
            Self::Nothing | Self::Join => 3,
            Self::Drain => 4,
            Self::MoreCopies | Self::FewerCopies => 5,
        }
    }

    /// Returns just before the registry hears of it.
    pub(super) fn begin(self, bed: &mut Bed, random: &mut Random) -> Move {
        if self == Self::FewerCopies {
            set_copies(bed, 5);
        }
        let from = bed.layout();
        let (mut members, mut change) = (from.nodes.clone(), LayoutChange::default());
        let mut is_asked = true;
        match self {
            Self::Nothing => is_asked = false,
            Self::Join => {
                members.extend([add_node(bed)]);
                is_asked = random.one_in(2);
                if !is_asked {
                    bed.load.set_calm(true);
                    bed.world.run_for(bed.options.patience.join_delay - 2 * STARTED_WITHIN);
                    bed.load.set_calm(false);
                    bed.world.run_for(STARTED_WITHIN);
                }
            }
            Self::Drain => {
                let id = random.pick(&Vec::from_iter(members.keys().copied()));
                members.get_mut(&id).unwrap().leaving = Some(Leaving::Drained);
                change.drain = vec![id];
            }
            Self::MoreCopies => change.replication = Some(5),
            Self::FewerCopies => change.replication = Some(3),
        }
        let copies = change.replication.unwrap_or(from.replication);
        let planned = next_layout(&from, &members, copies, |_| true).unwrap();
        Move { from, planned, operator: is_asked.then(|| ask(bed, change)) }
    }
}

impl Move {
    /// Lets time pass until some moment of it: while it is asked for, while the first partitions are copied, when some
    /// have arrived, or when all have and old copies are given up. Half of the moments are just after a layout was
    /// written, when its writer has not heard of that yet, or only some nodes have.
    pub(super) fn run_to_some_step(&self, bed: &mut Bed, random: &mut Random) {
        let all = self.planned.moves();
        if let Some(part) = random.index(PARTS + 2).checked_sub(1).filter(|_| all > 0) {
            let has_come = |layout: &Layout| {
                layout.version > self.from.version && layout.moves() <= all - all * part / PARTS
            };
            bed.wait_for("the move goes on", MILLISECOND, has_come);
        }
        let after = match random.one_in(2) {
            true => random.log_ms(1, 32) - MILLISECOND,
            false => Duration::from_millis(random.below(AFTER_STEP_MAX_MS)),
        };
        bed.world.run_for(after);
        let layouts = bed.layout().version - self.from.version;
        bed.world.note(&format!("after {layouts} layouts {} of {all} partitions move", bed.layout().moves()));
    }
}

/// Starts a new machine, and answers what it will be in the layout.
pub(super) fn add_node(bed: &mut Bed) -> (NodeId, Member) {
    let node = bed.world.add_node(&bed.options);
    bed.world.run_for(STARTED_WITHIN);
    let status = bed.world.call("c0", async move |client| client.status_of(&node).await.unwrap());
    let own = status.nodes.into_iter().find(|node| node.node_id == status.node_id).unwrap();
    (own.node_id, Member { zone: own.zone, capacity: own.capacity, leaving: None })
}

/// Until it is so.
pub(super) fn set_copies(bed: &mut Bed, copies: u8) {
    let operator = ask(bed, LayoutChange { replication: Some(copies), ..LayoutChange::default() });
    bed.world.wait(operator);
    bed.settle(&format!("there are {copies} copies"), |layout| layout.replication == copies);
}

/// As an operator does: again where the cluster says so.
pub(super) fn ask(bed: &mut Bed, change: LayoutChange) -> Job<()> {
    bed.world.note(&format!("an operator asks for {change:?}"));
    bed.world.spawn("c0", async move |client| {
        while let Err(error) = client.raw().change_layout(&change).await {
            assert_ne!(*error.code(), Code::Invalid, "{error}");
            sleep(Duration::from_secs(1)).await;
        }
    })
}
