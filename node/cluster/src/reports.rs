//! What peers last reported of themselves. It paces copying and informs operators; no safety depends on it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use holdfast_core::background::Strain;
use holdfast_core::ids::NodeId;
use holdfast_proto::v1;
use holdfast_proto::v1::peer_reply::Body as Reply;
use holdfast_proto::v1::peer_request::Body as Ask;
use parking_lot::Mutex;
use tokio::time::{Instant, timeout};

use crate::Cluster;

/// Whoever wants a report has a person waiting, or copies.
const ANSWER_WITHIN: Duration = Duration::from_millis(250);
/// An older report is not shown.
const SHOWN_FOR: Duration = Duration::from_secs(5);

/// A cache of the other nodes' reports.
pub struct PeerReports {
    cluster: Arc<Cluster>,
    latest: Mutex<BTreeMap<NodeId, Received>>,
}

type Received = (Instant, v1::NodeReport, Option<Box<v1::NodeDetails>>);

impl PeerReports {
    /// Empty.
    pub fn new(cluster: Arc<Cluster>) -> Self {
        Self { latest: Mutex::default(), cluster }
    }

    /// As the node would tell it now, but for what has happened since.
    pub fn of(&self, node: NodeId) -> Option<v1::NodeReport> {
        let latest = self.latest.lock();
        let (at, report, _) = latest.get(&node).filter(|(at, ..)| at.elapsed() <= SHOWN_FOR)?;
        let aged = |ms_ago: Option<u64>| ms_ago.map(|ms| ms.saturating_add(in_ms(at.elapsed())));
        let (census_ms_ago, scrubbed_ms_ago) = (aged(report.census_ms_ago), aged(report.scrubbed_ms_ago));
        Some(v1::NodeReport { census_ms_ago, scrubbed_ms_ago, ..*report })
    }

    /// The details that came with a node's latest report.
    pub fn details_of(&self, node: NodeId) -> Option<v1::NodeDetails> {
        let latest = self.latest.lock();
        let (_, _, details) = latest.get(&node).filter(|(at, ..)| at.elapsed() <= SHOWN_FOR)?;
        details.as_deref().cloned()
    }

    /// What each node had counted of its clients' operations.
    pub(crate) fn strains(&self) -> BTreeMap<NodeId, Strain> {
        let strain =
            |report: &v1::NodeReport| Strain { operations: report.operations, slow: report.slow_operations };
        self.latest.lock().iter().map(|(node, (_, report, _))| (*node, strain(report))).collect()
    }

    /// Asks for the reports that are older than this, of the nodes that can be expected to answer.
    pub async fn refresh_reports(&self, older_than: Duration, asked: v1::Report) {
        let nodes = self.cluster.view().map(|view| view.known_nodes()).unwrap_or_default();
        let due: Vec<NodeId> = {
            let reports = &mut self.latest.lock();
            reports.retain(|node, _| nodes.contains(node));
            let is_fresh =
                |node: &NodeId| reports.get(node).is_some_and(|(at, ..)| at.elapsed() < older_than);
            nodes.into_iter().filter(|node| *node != self.cluster.me && !is_fresh(node)).collect()
        };
        let answers = due.into_iter().map(async |node| {
            if let Some(v1::ReportReply { report: Some(report), details, .. }) =
                self.ask_peer_report(node, asked).await
            {
                self.latest.lock().insert(node, (Instant::now(), report, details));
            }
        });
        join_all(answers).await;
    }

    /// Asks one peer, unless it is suspected.
    pub async fn ask_peer_report(&self, node: NodeId, asked: v1::Report) -> Option<v1::ReportReply> {
        match timeout(ANSWER_WITHIN, self.cluster.peers.ask_by_machine(node, Ask::Report(asked))).await {
            Ok(Ok(Reply::Report(reply))) => Some(reply),
            _ => None,
        }
    }
}

/// Whole milliseconds, saturating.
pub fn in_ms(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}
