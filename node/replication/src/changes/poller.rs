//! Polls the hint logs of all nodes while this process has watchers. Its cost does not depend on their number.
//!
//! The disks of one machine are polled together, so the packets depend only on the number of machines.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use holdfast_core::ids::{NodeId, Partition};
use holdfast_core::watch::{Coverage, POLL_MS_MAX, POLL_MS_MIN, Pace, Verdict};
use holdfast_proto::v1;
use holdfast_proto::v1::peer_reply::Body as Reply;
use holdfast_proto::v1::peer_request::Body as Ask;
use node_cluster::{Cluster, ClusterView};
use node_env::Workers;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until, timeout};

use super::ChangeFeed;
use super::hints::Hints;
use super::turn::Turn;

type Answer = (NodeId, Option<v1::Hints>);

#[derive(Default)]
struct Followed {
    next: v1::PollHints,
    pace: Pace,
    /// Whether its last answer had hints, or it has woken the poller since.
    has_news: bool,
}

struct Poller<'a> {
    feed: &'a ChangeFeed,
    turn: Turn<'a>,
    cluster: &'a Arc<Cluster>,
    own: &'a Hints,
    answers: mpsc::UnboundedReceiver<Answer>,
    epoch: Instant,
    replicas: BTreeMap<NodeId, Followed>,
    /// How many machines they are on.
    machines: usize,
    coverage: Coverage,
    /// The placement, and the answering replicas, of the last verdict.
    placement_id: u64,
    judged: Option<BTreeSet<NodeId>>,
}

pub(crate) async fn run(feed: Arc<ChangeFeed>, cluster: Arc<Cluster>, own: Arc<Hints>) {
    let mut wanted = feed.wants_poller.subscribe();
    loop {
        wanted.mark_unchanged();
        if !feed.has_subscribers() {
            drop(wanted.changed().await);
            continue;
        }
        let Some(turn) = cluster.view().and_then(|_| Turn::take(&feed)) else {
            drop(timeout(Duration::from_millis(POLL_MS_MAX / 2), wanted.changed()).await);
            continue;
        };
        // Holds at most one answer for each node.
        let (sender, answers) = mpsc::unbounded_channel();
        let mut poller = Poller {
            feed: &feed,
            turn,
            machines: 1,
            cluster: &cluster,
            own: &own,
            answers,
            epoch: Instant::now(),
            replicas: BTreeMap::new(),
            coverage: Coverage::default(),
            placement_id: 0,
            judged: None,
        };
        while feed.has_subscribers() && poller.turn.keep() {
            poller.poll(&sender);
            Workers::did("polled for changes");
            // The answers of one round are judged together, so that coverage begins with all replicas.
            let round_ends_ms = poller.now_ms() + POLL_MS_MIN;
            while poller.hears_before(round_ends_ms).await {}
            if let Some(view) = cluster.view() {
                poller.judge(&view);
            }
            poller.hears_before(poller.due_ms()).await;
        }
        poller.turn.on_verdict(Verdict::Uncovered);
    }
}

impl Poller<'_> {
    /// Takes in one answer or wake-up, unless the time comes first.
    async fn hears_before(&mut self, until_ms: u64) -> bool {
        tokio::select! {
            biased;
            Some(answer) = self.answers.recv() => self.on_answer(answer),
            nodes = self.own.woken() => nodes.into_iter().for_each(|node| self.on_woken(node)),
            () = sleep_until(self.epoch + Duration::from_millis(until_ms)) => return false,
        }
        true
    }

    fn due_ms(&self) -> u64 {
        let polls = self.replicas.values().filter_map(|replica| replica.pace.due_ms(self.machines));
        polls.fold(self.now_ms() + POLL_MS_MAX, u64::min)
    }

    fn now_ms(&self) -> u64 {
        self.epoch.elapsed().as_millis() as u64
    }

    fn poll(&mut self, sender: &mpsc::UnboundedSender<Answer>) {
        let (Some(view), now_ms) = (self.cluster.view(), self.now_ms()) else { return };
        let nodes = &view.layout.nodes;
        self.replicas.retain(|node, _| nodes.contains_key(node));
        let peers = &self.cluster.peers;
        let mut machines = BTreeMap::<_, Vec<NodeId>>::new();
        for &node in nodes.keys() {
            self.replicas.entry(node).or_default();
            // The retries of a disk that is down must not hurry its siblings.
            let machine = peers.machine_of(node).filter(|_| peers.links.is_healthy(node));
            machines.entry(machine.ok_or(node)).or_default().push(node);
        }
        self.machines = machines.len();
        for disks in machines.into_values() {
            let due_ms = |node: &NodeId| self.replicas[node].pace.due_ms(self.machines);
            if disks.iter().filter_map(due_ms).all(|due_ms| now_ms < due_ms) {
                continue;
            }
            // While one disk is busy, the wake-ups of the others would only add packets.
            let stays_awake = disks.len() > 1 && disks.iter().any(|node| self.replicas[node].has_news);
            for node in Vec::from_iter(disks.iter().filter(|node| due_ms(node).is_some())) {
                self.ask(Asked { node: *node, hints: None, sender: sender.clone() }, stays_awake);
            }
        }
    }

    fn ask(&mut self, mut asked: Asked, stays_awake: bool) {
        let now_ms = self.now_ms();
        let replica = self.replicas.entry(asked.node).or_default();
        replica.pace.on_asked(now_ms);
        replica.has_news = false;
        let poll =
            v1::PollHints { node: self.cluster.me.to_bytes().to_vec().into(), stays_awake, ..replica.next };
        if asked.node == self.cluster.me {
            return asked.answer(self.own.answer(&poll));
        }
        self.cluster.peers.send_by_machine(asked.node, Ask::PollHints(poll), move |reply| {
            if let Ok(Reply::Hints(hints)) = reply {
                asked.answer(hints);
            }
        });
    }

    fn on_woken(&mut self, node: NodeId) {
        let replica = self.replicas.entry(node).or_default();
        replica.pace.on_woken();
        replica.has_news = true;
    }

    fn on_answer(&mut self, (node, hints): Answer) {
        let (now_ms, replica) = (self.now_ms(), self.replicas.entry(node).or_default());
        let Some(hints) = hints else { return replica.pace.on_failed() };
        replica.pace.on_answer(hints.will_wake, now_ms);
        replica.has_news |= !hints.names.is_empty();
        replica.next = hints.next.unwrap_or_default();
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
        let now_ms = self.now_ms();
        let answering = self.replicas.iter().filter(|(_, replica)| replica.pace.is_answering(now_ms));
        let answering = answering.map(|(node, _)| *node).collect();
        if self.judged.as_ref() != Some(&answering) {
            let is_quorum = |nodes: &BTreeSet<NodeId>| {
                Partition::all()
                    .all(|partition| view.quorum(partition).is_majority(|node| nodes.contains(&node)))
            };
            self.turn.on_verdict(self.coverage.judge(&answering, is_quorum));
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
