//! What nodes tell of themselves when they are asked: how much they hold, when they have checked it, how their clients
//! fare. For people and for the pace of copying; nothing that is safe or unsafe depends on it.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use holdfast_core::background::{Amount, Strain};
use holdfast_core::ids::{NodeId, Partition};
use holdfast_proto::v1;
use holdfast_proto::v1::peer_reply::Body as Reply;
use holdfast_proto::v1::peer_request::Body as Ask;
use tokio::time::{Instant, timeout};

use super::Inner;
use super::status::in_ms;

/// Whoever wants a report has a person waiting, or copies.
const ANSWER_WITHIN: Duration = Duration::from_millis(250);
/// An older report is not shown.
const SHOWN_FOR: Duration = Duration::from_secs(5);

/// The last report of each node that has answered.
#[derive(Default)]
pub(super) struct Reports(BTreeMap<NodeId, (Instant, v1::NodeReport)>);

impl Reports {
    /// As the node would tell it now, but for what has happened since.
    pub(super) fn of(&self, node: NodeId) -> Option<v1::NodeReport> {
        let (at, report) = self.0.get(&node).filter(|(at, _)| at.elapsed() <= SHOWN_FOR)?;
        let aged = |ms_ago: Option<u64>| ms_ago.map(|ms| ms.saturating_add(in_ms(at.elapsed())));
        let (census_ms_ago, scrubbed_ms_ago) = (aged(report.census_ms_ago), aged(report.scrubbed_ms_ago));
        Some(v1::NodeReport { census_ms_ago, scrubbed_ms_ago, ..*report })
    }

    /// What each node had counted of its clients' operations.
    pub(super) fn strains(&self) -> BTreeMap<NodeId, Strain> {
        let strain =
            |report: &v1::NodeReport| Strain { operations: report.operations, slow: report.slow_operations };
        self.0.iter().map(|(node, (_, report))| (*node, strain(report))).collect()
    }
}

/// What a node holds, and how fast it takes more.
pub(super) struct Holdings {
    /// By partition.
    pub(super) amounts: Vec<Amount>,
    /// Bytes a second that it copies at most.
    pub(super) copy_rate_max: Option<u64>,
}

impl Inner {
    /// What a peer asks.
    pub(super) fn on_report(&self, asked: v1::Report) -> v1::ReportReply {
        if asked.copying {
            self.latencies.lock().on_copying();
        }
        let amounts = self.store.amounts();
        let Amount { records, bytes } = amounts.iter().copied().sum();
        let strain = self.latencies.lock().strain();
        let scrubbed = self.scrub_status();
        let report = v1::NodeReport {
            records,
            bytes,
            // A disk that does not tell has failed, and so will the node.
            free_bytes: self.env.disk.free().unwrap_or(0),
            census_ms_ago: self.census.lock().ended.map(|at| in_ms(at.elapsed())),
            scrubbed_ms_ago: scrubbed.ended_ms_ago,
            scrub_percent: scrubbed.percent,
            scrub_late: scrubbed.is_late,
            copied_bytes: self.copying.copied_bytes(),
            copy_rate_max: self.copying.bytes_per_s_max(),
            operations: strain.operations,
            slow_operations: strain.slow,
            leads: Some(Partition::all().map(|partition| u32::from(self.is_leader(partition))).sum()),
        };
        let each = amounts.iter().filter(|_| asked.by_partition);
        let (records, bytes) = each.map(|amount| (amount.records, amount.bytes)).unzip();
        let scrub = (asked.scrub != 0).then(|| self.on_scrub(asked.scrub));
        v1::ReportReply { report: Some(report), records, bytes, scrub }
    }

    /// Asks for the reports that are older than this, of the nodes that can be expected to answer.
    pub(super) async fn refresh_reports(&self, older_than: Duration, asked: v1::Report) {
        let nodes = self.view().map(|view| super::duties::known_nodes(&view)).unwrap_or_default();
        let due: Vec<NodeId> = {
            let reports = &mut self.reports.lock().0;
            reports.retain(|node, _| nodes.contains(node));
            let is_fresh = |node: &NodeId| reports.get(node).is_some_and(|(at, _)| at.elapsed() < older_than);
            nodes.into_iter().filter(|node| *node == self.me || !is_fresh(node)).collect()
        };
        let answers = due.into_iter().map(async |node| {
            if let Some(report) = self.ask_report(node, asked).await.and_then(|reply| reply.report) {
                self.reports.lock().0.insert(node, (Instant::now(), report));
            }
        });
        join_all(answers).await;
    }

    /// Of those of these nodes that answer.
    pub(super) async fn ask_holdings(
        &self,
        nodes: impl Iterator<Item = NodeId>,
    ) -> BTreeMap<NodeId, Holdings> {
        let asked = nodes.map(async |node| {
            let v1::ReportReply { report, records, bytes, .. } =
                self.ask_report(node, v1::Report { by_partition: true, ..v1::Report::default() }).await?;
            let amounts: Vec<_> =
                records.into_iter().zip(bytes).map(|(records, bytes)| Amount { records, bytes }).collect();
            let copy_rate_max = report?.copy_rate_max;
            (amounts.len() == usize::from(Partition::COUNT))
                .then_some((node, Holdings { amounts, copy_rate_max }))
        });
        join_all(asked).await.into_iter().flatten().collect()
    }

    /// Has all nodes scrub for this request, unless they do already. Answers how far those are that tell.
    pub(super) async fn ask_scrubs(&self, request: u64) -> BTreeMap<NodeId, v1::ScrubProgress> {
        let nodes = self.view().map(|view| super::duties::known_nodes(&view)).unwrap_or_default();
        let asked = nodes.into_iter().map(async |node| {
            let reply = self.ask_report(node, v1::Report { scrub: request, ..v1::Report::default() }).await?;
            Some((node, reply.scrub?))
        });
        join_all(asked).await.into_iter().flatten().collect()
    }

    async fn ask_report(&self, node: NodeId, asked: v1::Report) -> Option<v1::ReportReply> {
        if node == self.me {
            return Some(self.on_report(asked));
        }
        let link = self.links.get(node).filter(|link| !link.is_suspected())?;
        match timeout(ANSWER_WITHIN, link.ask(Ask::Report(asked))).await {
            Ok(Ok(Reply::Report(reply))) => Some(reply),
            _ => None,
        }
    }
}
