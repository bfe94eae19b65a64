//! The check behind `cluster ok-to-stop`, `maintenance` and `wait`. Unlike the status it asks every node, and counts only
//! comparisons of replicas that began after the question. Whatever it cannot confirm fails it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{join, join_all};
use holdfast_core::error::Error;
use holdfast_core::ids::{NodeId, Partition};
use holdfast_core::partition_set::PartitionSet;
use holdfast_core::placement::ClockSpan;
use holdfast_core::versions::SKEW_MS_MAX;
use holdfast_proto::v1;
use node_cluster::{Cluster, ClusterView, PeerReports, no_layout};

use crate::etcd_check::{EtcdCheck, Poll};
use crate::layout_editor::known_ids;
use crate::risks::needless_risk;
use crate::survey::Survey;

/// While an operator waits, the reports bring each machine's next poll of etcd.
const REPORT_AGE_MAX: Duration = Duration::from_millis(500);

/// Checks the cluster for an operator.
pub struct Checker {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) survey: Arc<Survey>,
    pub(crate) reports: Arc<PeerReports>,
}

/// The answers to one check.
struct Evidence {
    view: Arc<ClusterView>,
    replies: BTreeMap<NodeId, v1::CensusReply>,
    result: v1::CheckResult,
}

impl Checker {
    /// Errors for an unknown node, and until there is a layout.
    pub async fn check(&self, check: &v1::Check) -> Result<v1::CheckResult, Error> {
        Ok(self.check_with_clocks(check).await?.0)
    }

    /// As [`Self::check`], with the clocks by which a maintenance is timed.
    pub(crate) async fn check_with_clocks(
        &self,
        check: &v1::Check,
    ) -> Result<(v1::CheckResult, ClockSpan), Error> {
        let view = self.cluster.view().ok_or_else(no_layout)?;
        let mut stopping = known_ids(&view, &check.stopping)?;
        // The status that accompanies the answer must not predate the question either.
        let report_age_max = Duration::from_millis(check.within_ms).min(REPORT_AGE_MAX);
        self.reports.refresh_reports(report_age_max, v1::Report::default()).await;
        let asked = v1::Census { confirm_within_ms: Some(check.within_ms), ..v1::Census::default() };
        let replies = view
            .known_nodes()
            .into_iter()
            .map(async |node| Some((node, self.survey.ask(node, asked.clone()).await?)));
        let (replies, upkeep) = join(join_all(replies), self.cluster.registry.upkeep()).await;
        let replies = replies.into_iter().flatten().collect();
        let mut evidence = Evidence { view, replies, result: v1::CheckResult::default() };
        let own_unix_ms = self.cluster.unix_ms();
        let clocks = evidence.clocks_without(&stopping, own_unix_ms);
        let windows = match upkeep {
            Ok((upkeep, _)) => self.cluster.windows_open_at(&upkeep, clocks.earliest_unix_ms),
            Err(error) => {
                evidence
                    .result
                    .obstacles
                    .push(format!("the registry has no quorum or is unreachable ({error})"));
                BTreeMap::new()
            }
        };
        let announced = BTreeSet::from_iter(windows.into_keys().filter(|node| !stopping.contains(node)));
        if stopping.is_empty() {
            evidence.check_health();
        } else {
            evidence.check_clocks(clocks, own_unix_ms);
            stopping.extend(&announced);
            evidence.check_quorums(&stopping);
            evidence.check_links(&stopping);
        }
        if let Some(etcd) = self.etcd_check(&evidence, &stopping, check.within_ms) {
            etcd.add_to(&mut evidence.result);
        }
        if !evidence.result.obstacles.is_empty() {
            evidence.name(announced, "in maintenance");
        }
        Ok((evidence.result, clocks))
    }

    /// `None`: Holdfast does not run the registry.
    fn etcd_check(
        &self,
        evidence: &Evidence,
        stopping: &BTreeSet<NodeId>,
        within_ms: u64,
    ) -> Option<EtcdCheck> {
        let poll_of = |node: NodeId| {
            let details = if node == self.cluster.me {
                self.cluster.details()
            } else {
                self.reports.details_of(node)?
            };
            let machine = details.machine.filter(|it| !it.etcd_members.is_empty())?;
            // Both times are by that machine's clock.
            let now_unix_ms = evidence.replies.get(&node).and_then(|reply| reply.unix_ms);
            let is_fresh =
                now_unix_ms.is_some_and(|now| now.saturating_sub(machine.etcd_polled_unix_ms) <= within_ms);
            Some(Poll { members: machine.etcd_members, is_fresh })
        };
        let host_of = |node: &NodeId| Some(evidence.view.host_of(*node)?.to_ascii_lowercase());
        let mut peers = BTreeMap::<_, Option<Poll>>::new();
        for node in evidence.replies.keys().filter(|node| !stopping.contains(node)) {
            let Some(host) = host_of(node) else { continue };
            let poll = peers.entry(host).or_default();
            *poll = poll.take().or_else(|| poll_of(*node));
        }
        // A process ends with its last node.
        let ending = stopping.iter().filter_map(host_of).filter(|host| !peers.contains_key(host));
        let stopping = (!stopping.is_empty()).then(|| ending.collect());
        Some(EtcdCheck { own: poll_of(self.cluster.me)?, peers, stopping })
    }
}

impl Evidence {
    fn check_health(&mut self) {
        let view = self.view.clone();
        self.name(self.missing(), "down");
        self.result.obstacles.extend(needless_risk(&view));
        // So that a rolling upgrade can wait, an older node is believed as before.
        let mut complete = self.partitions(|reply| reply.confirmed.as_deref().or(Some(&reply.complete)));
        // An unrecoverable object is no reason to keep a node running, but its partition is not healthy.
        let intact = self.partitions(|reply| Some(&reply.complete));
        for (node, partitions) in &mut complete {
            *partitions = &*partitions & &intact.get(node).cloned().unwrap_or_default();
        }
        let lacking =
            view.layout.held().into_iter().fold(PartitionSet::default(), |lacking, (node, held)| {
                &lacking | &(&held - &complete.get(&node).cloned().unwrap_or_default())
            });
        if !lacking.is_empty() {
            let count = lacking.iter().count();
            self.result
                .pending
                .push(format!("a replica of {count} partitions is not confirmed to be in sync"));
        }
    }

    fn check_quorums(&mut self, stopping: &BTreeSet<NodeId>) {
        let layout = &self.view.layout;
        let is_usable = |reply: &v1::CensusReply| !reply.full && reply.confirmed.is_some();
        let stays_up = |node| !stopping.contains(&node) && self.replies.get(&node).is_some_and(is_usable);
        let confirmed = self.partitions(|reply| reply.confirmed.as_deref());
        let holds_all =
            |node, partition: Partition| confirmed.get(&node).is_some_and(|it| it.contains(partition));
        let lost = layout.without_quorum(stays_up, |_, _| true);
        let doubtful = layout.without_quorum(stays_up, holds_all);
        if lost > 0 {
            let reason = match layout.code {
                Some(code) => {
                    format!("coding {code} needs {} of {} shards", code.data_shards(), code.shards())
                }
                None => format!("the replication factor is {}", layout.replication),
            };
            self.result.obstacles.push(format!("{lost} partitions would have no quorum ({reason})"));
            self.name(self.missing(), "down");
            self.name(self.answering(|reply| reply.full), "full");
            self.name(self.answering(|reply| reply.confirmed.is_none()), "older than 0.4.0, so not checked");
        } else if doubtful > 0 {
            self.result.pending.push(format!(
                "the remaining replicas of {doubtful} partitions are not confirmed to be in sync"
            ));
        }
    }

    /// This node's clock always counts, since it dates the maintenance.
    fn clocks_without(&self, stopping: &BTreeSet<NodeId>, own_unix_ms: u64) -> ClockSpan {
        let staying = self.replies.iter().filter(|(node, _)| !stopping.contains(node));
        ClockSpan::of(own_unix_ms, staying.filter_map(|(_, reply)| reply.unix_ms))
    }

    fn check_clocks(&mut self, clocks: ClockSpan, own_unix_ms: u64) {
        if clocks.agree() {
            return;
        }
        let minutes = clocks.spread_ms() / 60_000;
        self.result.obstacles.push(format!("the nodes' clocks are {minutes} minutes apart"));
        let is_far = |at: u64| 2 * at.abs_diff(own_unix_ms) >= SKEW_MS_MAX;
        self.name(
            self.answering(|reply| reply.unix_ms.is_some_and(is_far)),
            "far from the clock of the node that answers",
        );
    }

    /// Two replicas that answer this node may still be cut off from each other.
    fn check_links(&mut self, stopping: &BTreeSet<NodeId>) {
        let stays = |node: &NodeId| !stopping.contains(node) && self.replies.contains_key(node);
        let cut_off = self.answering(|reply| {
            reply.suspected.iter().any(|id| NodeId::from_slice(id).is_ok_and(|other| stays(&other)))
        });
        self.name(&cut_off - stopping, "cut off from another remaining node");
    }

    /// The members that do not answer, unless an operator has drained them.
    fn missing(&self) -> BTreeSet<NodeId> {
        let members = self.view.layout.nodes.iter().filter(|(_, member)| !member.is_removed());
        members.map(|(node, _)| *node).filter(|node| !self.replies.contains_key(node)).collect()
    }

    fn answering(&self, is_so: impl Fn(&v1::CensusReply) -> bool) -> BTreeSet<NodeId> {
        self.replies.iter().filter(|(_, reply)| is_so(reply)).map(|(node, _)| *node).collect()
    }

    /// A node that counts by another layout vouches for nothing.
    fn partitions(&self, field: fn(&v1::CensusReply) -> Option<&[u8]>) -> BTreeMap<NodeId, PartitionSet> {
        let current = self.replies.iter().filter(|(_, reply)| reply.placement_id == self.view.placement_id());
        current
            .filter_map(|(node, reply)| Some((*node, PartitionSet::from_bytes(field(reply)?).ok()?)))
            .collect()
    }

    fn name(&mut self, nodes: BTreeSet<NodeId>, state: &str) {
        for node in nodes {
            let host = self.view.host_of(node).unwrap_or("an unknown machine");
            self.result.obstacles.push(format!("node {} on {host} is {state}", &node.to_string()[..8]));
        }
    }
}
