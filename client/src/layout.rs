//! Changing which nodes hold what.

use std::time::Duration;

use holdfast_core::client::Answer;
use holdfast_core::error::Invalid;
use holdfast_core::feature_level::FeatureLevel;
use holdfast_core::ids::NodeId;
use holdfast_proto::v1;

use crate::client::Client;
use crate::drive::{Attempt, Attempted, Call, drive};
use crate::error::Error;
use crate::wire;

/// What shall change. Nodes that are registered and not in the layout yet take part from then on.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct LayoutChange {
    /// Nodes that shall give away all that they hold.
    pub drain: Vec<NodeId>,
    /// Nodes that shall not any more.
    pub undrain: Vec<NodeId>,
    /// Copies of every object; `None`: as before.
    pub replication: Option<u8>,
    /// Nodes whose disks are gone for good, together with what no other node has. Only alone, with no other change.
    pub lost: Vec<NodeId>,
    /// Whether nothing shall move until further notice; `None`: as before.
    pub paused: Option<bool>,
    /// The layout that this was planned for, refused when there is another one by now.
    pub layout_version: Option<u64>,
    /// Also where more copies would share a zone than before. Else that is refused.
    pub share_zones: bool,
    /// Only tell what would move.
    pub dry_run: bool,
}

/// What moves, or would.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LayoutPlan {
    /// The layout in force now; of a dry run the one that was looked at.
    pub layout_version: u64,
    /// Partitions that move.
    pub moving: u32,
    /// Copies of partitions to be made for it.
    pub copies: u32,
    /// Records in these copies that are not there yet, tombstones included.
    pub records: u64,
    /// The bytes of their keys, heads and bodies.
    pub bytes: u64,
    /// Copies that are not in these two numbers, since no replica of their partition has answered.
    pub copies_unmeasured: u32,
    /// About how long it takes where no client wants anything.
    pub time_idle: Duration,
    /// And where it gives way to clients all the time.
    pub time_busy: Duration,
    /// Each node's share.
    pub nodes: Vec<NodeShare>,
    /// Partitions of which lost nodes had most copies: the last writes may be missing.
    pub outdated: u32,
    /// Partitions of which they had all copies: their objects are gone, but for those that were copied just then.
    pub gone: u32,
}

/// How many partitions a node holds.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct NodeShare {
    /// Which.
    pub node_id: NodeId,
    /// Now.
    pub holds: u32,
    /// Once everything has moved.
    pub will_hold: u32,
}

type WirePlan = (LayoutPlan, v1::ChangeLayoutResponse);

impl Client {
    /// Has the layout follow `change`: partitions begin to move, and go on by themselves. Asking for the same again
    /// changes nothing. Errors: [`crate::Code::Invalid`] for what cannot be, before anything changes.
    pub async fn change_layout(&self, change: &LayoutChange) -> Result<LayoutPlan, Error> {
        Ok(self.change_layout_and_coding(change, None).await?.0)
    }

    /// The same with `4+2`, `3+2`, `2+1` or `off`, for the CLI. Also returns the fields that [`LayoutPlan`] lacks.
    #[doc(hidden)]
    pub async fn change_layout_and_coding(
        &self,
        change: &LayoutChange,
        coding: Option<&str>,
    ) -> Result<WirePlan, Error> {
        // An older node would ignore the field.
        if coding.is_some() && self.cluster_status().await?.feature_level < FeatureLevel::MERGE.number() {
            return Err(
                Invalid::new("erasure coding needs cluster feature level 5: upgrade every node").into()
            );
        }
        let ids = |ids: &[NodeId]| ids.iter().map(ToString::to_string).collect();
        let request = v1::ChangeLayoutRequest {
            drain: ids(&change.drain),
            undrain: ids(&change.undrain),
            replication: change.replication.map_or(0, u32::from),
            layout_version: change.layout_version.unwrap_or_default(),
            dry_run: change.dry_run,
            paused: change.paused,
            share_zones: change.share_zones,
            lost: ids(&change.lost),
            coding: coding.unwrap_or_default().to_owned(),
            ..Default::default()
        };
        let send = move |attempt| send(attempt, request.clone());
        // A hedged attempt would find the layout changed by the first, and be refused.
        let work_ms = if change.dry_run { 0 } else { crate::access::CHANGE_WORK_MS };
        drive(self, Call { work_ms, ..Call::read(None, self.timeout_or(None)) }, send).await.result
    }

    /// Sends a maintenance window or a handover of a seat in etcd, for the CLI. The cluster must be at feature level 5.
    #[doc(hidden)]
    pub async fn announce(&self, request: v1::ChangeLayoutRequest) -> Result<v1::CheckResult, Error> {
        let send = move |attempt| send_announcement(attempt, request.clone());
        let call = Call { work_ms: crate::access::CHANGE_WORK_MS, ..Call::read(None, self.timeout_or(None)) };
        drive(self, call, send).await.result
    }
}

async fn send(mut attempt: Attempt, change: v1::ChangeLayoutRequest) -> Attempted<WirePlan> {
    match attempt.node.cluster.change_layout(attempt.request(change)).await {
        Ok(answer) => match from_wire(answer.get_ref().clone()) {
            Ok(plan) => wire::answered(Answer::Ok, (plan, answer.into_inner())),
            Err(error) => wire::senseless(Answer::Damaged, error.message()),
        },
        Err(status) => wire::failed(&status),
    }
}

async fn send_announcement(
    mut attempt: Attempt,
    request: v1::ChangeLayoutRequest,
) -> Attempted<v1::CheckResult> {
    match attempt.node.cluster.change_layout(attempt.request(request)).await {
        Ok(answer) => wire::answered(Answer::Ok, answer.into_inner().check.unwrap_or_default()),
        Err(status) => wire::failed(&status),
    }
}

fn from_wire(plan: v1::ChangeLayoutResponse) -> Result<LayoutPlan, Error> {
    let nodes = plan.nodes.into_iter().map(|node| {
        Ok(NodeShare { node_id: node.node_id.parse()?, holds: node.holds, will_hold: node.will_hold })
    });
    Ok(LayoutPlan {
        layout_version: plan.layout_version,
        moving: plan.moving,
        copies: plan.copies,
        records: plan.records,
        bytes: plan.bytes,
        copies_unmeasured: plan.copies_unmeasured,
        time_idle: Duration::from_millis(plan.idle_ms),
        time_busy: Duration::from_millis(plan.busy_ms),
        nodes: nodes.collect::<Result<_, Error>>()?,
        outdated: plan.outdated,
        gone: plan.gone,
    })
}
