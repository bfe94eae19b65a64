//! Polls the hint logs of all nodes while this one has watchers. Its cost does not depend on their number.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use holdfast_core::ids::{NodeId, Partition};
use holdfast_core::watch::{Coverage, Verdict};
use holdfast_proto::v1;
use holdfast_proto::v1::peer_reply::Body as Reply;
use holdfast_proto::v1::peer_request::Body as Ask;
use node_cluster::{Cluster, ClusterView};
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout_at};

use super::ChangeFeed;
use super::hints::Hints;

/// Half of this is the mean delay of a change.
const POLL_EVERY: Duration = Duration::from_millis(25);
/// A replica that has not answered for this long does not count towards a quorum.
const SILENT_MAX: Duration = Duration::from_secs(2);

type Answer = (NodeId, Option<v1::Hints>);

#[derive(Default)]
struct Followed {
    next: v1::PollHints,
    is_asked: bool,
    heard_at: Option<Instant>,
}

struct Poller<'a> {
    feed: &'a ChangeFeed,
    cluster: &'a Arc<Cluster>,
    replicas: BTreeMap<NodeId, Followed>,
    coverage: Coverage,
    /// The placement, and the answering replicas, of the last verdict.
    placement_id: u64,
    judged: Option<BTreeSet<NodeId>>,
}

pub(crate) async fn run(feed: Arc<ChangeFeed>, cluster: Arc<Cluster>, own: Arc<Hints>) {
    loop {
        feed.subscribed.notified().await;
        let mut poller = Poller {
            feed: &feed,
            cluster: &cluster,
            replicas: BTreeMap::new(),
            coverage: Coverage::default(),
            placement_id: 0,
            judged: None,
        };
        // Holds at most one answer for each node.
        let (sender, mut answers) = mpsc::unbounded_channel();
        while feed.has_subscribers() {
            if let Some(view) = cluster.view() {
                poller.judge(&view);
                poller.poll(&view, &own, &sender);
            }
            let until = Instant::now() + POLL_EVERY;
            while let Ok(Some(answer)) = timeout_at(until, answers.recv()).await {
                poller.on_answer(answer);
            }
        }
        feed.on_verdict(Verdict::Uncovered);
    }
}

impl Poller<'_> {
    fn poll(&mut self, view: &ClusterView, own: &Hints, sender: &mpsc::UnboundedSender<Answer>) {
        for &node in view.layout.nodes.keys() {
            let replica = self.replicas.entry(node).or_default();
            if std::mem::replace(&mut replica.is_asked, true) {
                continue;
            }
            let mut asked = Asked { node, hints: None, sender: sender.clone() };
            if node == self.cluster.me {
                asked.answer(own.answer(self.cluster, replica.next));
            } else if let Some(link) = self.cluster.peers.links.get(node) {
                link.send(Ask::PollHints(replica.next), move |reply| {
                    if let Ok(Reply::Hints(hints)) = reply {
                        asked.answer(hints);
                    }
                });
            }
        }
    }

    fn on_answer(&mut self, (node, hints): Answer) {
        let replica = self.replicas.entry(node).or_default();
        replica.is_asked = false;
        let Some(hints) = hints else { return };
        (replica.next, replica.heard_at) = (hints.next.unwrap_or_default(), Some(Instant::now()));
        if !hints.is_continuous {
            self.coverage.on_gap(node);
            self.judged = None;
        }
        // Without the registry, this node would not learn that partitions have moved to nodes that it does not poll.
        if self.cluster.view().is_some_and(|view| view.layout.version < hints.layout_version) {
            self.cluster.exchange_layouts(node);
        }
        self.feed.on_hints(&hints.names);
    }

    fn judge(&mut self, view: &ClusterView) {
        if std::mem::replace(&mut self.placement_id, view.placement_id()) != view.placement_id() {
            self.judged = None;
            // Once for each rebalancing, not for each of its many layouts.
            if view.layout.moves() == 0 {
                self.coverage = Coverage::default();
            }
        }
        let answering = self
            .replicas
            .iter()
            .filter(|(_, replica)| replica.heard_at.is_some_and(|at| at.elapsed() < SILENT_MAX));
        let answering = answering.map(|(node, _)| *node).collect();
        if self.judged.as_ref() != Some(&answering) {
            let is_quorum = |nodes: &BTreeSet<NodeId>| {
                Partition::all()
                    .all(|partition| view.quorum(partition).is_majority(|node| nodes.contains(&node)))
            };
            self.feed.on_verdict(self.coverage.judge(&answering, is_quorum));
            self.judged = Some(answering);
        }
    }
}

/// A poll in flight. It ends when dropped: a link that is replaced does not call back.
struct Asked {
    node: NodeId,
    hints: Option<v1::Hints>,
    sender: mpsc::UnboundedSender<Answer>,
}

impl Asked {
    fn answer(&mut self, hints: v1::Hints) {
        self.hints = Some(hints);
    }
}

impl Drop for Asked {
    fn drop(&mut self) {
        drop(self.sender.send((self.node, self.hints.take())));
    }
}
