//! Drives the partitions' leaders: feeds them what happened and performs what they want.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use holdfast_core::ids::{NodeId, ObjectName, Partition};
use holdfast_core::record::Record;
use holdfast_core::register::leader::{AcceptReply, LearnReply};
use holdfast_core::register::{Answer, Effect, Leader, Purge, Quorum, Request, Token};
use holdfast_core::sometimes;
use holdfast_core::term::{Ballot, Term};
use holdfast_proto::v1;
use holdfast_proto::v1::peer_reply::Body as Reply;
use holdfast_proto::v1::peer_request::Body as Ask;
use node_cluster::peer::link::{IDLE_PROBE_EVERY, SUSPECT_AFTER};
use node_cluster::{Cluster, ClusterView};
use node_env::Workers;
use node_storage::store::{ReplicaAnswer, ReplicaOp, Store, StoreError};
use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot};
use tokio::time::{Instant, timeout, timeout_at};

use crate::acceptor::{Acceptor, Tombstones};
use crate::audit::Audit;
use crate::promise::Promise;

/// A leadership is not taken from a node that answers before it had so much time. One that hangs is suspected as soon.
const TENURE: Duration = SUSPECT_AFTER;
/// Nor from one that does not answer here. It may be reached by others: two nodes that only a third connects would
/// depose each other before either has written anything.
const TENURE_UNSEEN: Duration = Duration::from_millis(100);
/// A node whose own disk did not take its promise leaves the lead to others for so long.
const UNABLE_FOR: Duration = Duration::from_secs(1);

/// One partition's leader and those who wait for its answers.
pub(crate) struct PartitionCell {
    cell: Mutex<Option<Cell>>,
    /// Whether the next tick looks at it.
    listed: AtomicBool,
}

struct Cell {
    leader: Leader,
    waiting: BTreeMap<Token, oneshot::Sender<Answer>>,
    /// When the highest term was heard of, if it is another node's.
    outranked_at: Option<Instant>,
}

impl PartitionCell {
    /// No leader until the layout names voters.
    pub(crate) fn new() -> Self {
        Self { cell: Mutex::new(None), listed: AtomicBool::new(false) }
    }
}

/// Who leads a partition, as far as this node knows.
#[derive(Clone, Copy, Debug)]
pub struct Leadership {
    /// This node leads, or is taking over.
    pub active: bool,
    /// The highest term heard of.
    pub highest: Term,
    /// Another node has taken the lead so recently that it may not have got round to anything yet.
    pub begun_elsewhere: bool,
}

/// The CASPaxos proposer of every partition that this node leads or may lead.
pub struct Proposer {
    cluster: Arc<Cluster>,
    store: Store,
    acceptor: Arc<Acceptor>,
    audit: Audit,
    partitions: Vec<PartitionCell>,
    /// The partitions whose leaders wait, each once.
    waiting: Mutex<Vec<Partition>>,
    tokens: AtomicU64,
    /// When the own disk last refused a promise, because it was full or hung.
    unable_at: Mutex<Option<Instant>>,
    /// Leaderships may be due: there is a new layout, one was lost, or a peer has recovered.
    pub leaderships: Arc<Notify>,
}

impl Proposer {
    pub(crate) fn new(cluster: Arc<Cluster>, store: Store, acceptor: Arc<Acceptor>, audit: Audit) -> Self {
        Self {
            partitions: Partition::all().map(|_| PartitionCell::new()).collect(),
            waiting: Mutex::default(),
            tokens: AtomicU64::new(1),
            unable_at: Mutex::default(),
            leaderships: cluster.peers.signals.recovered.clone(),
            cluster,
            store,
            acceptor,
            audit,
        }
    }

    /// Resends unanswered messages, and probes silent peers.
    pub(crate) async fn run(self: Arc<Self>) {
        loop {
            // Without anything unanswered, for the sign of life that idle peers are asked for.
            let _ = timeout(IDLE_PROBE_EVERY, self.cluster.peers.signals.unanswered.tick()).await;
            self.tick_leaders();
            self.cluster.peers.links.look();
            self.cluster.peers.byte_links.look();
            Workers::did("probed peers");
        }
    }

    pub(crate) fn on_layout(&self, view: &ClusterView) {
        for partition in Partition::all() {
            self.set_quorum(partition, view.quorum(partition));
        }
        self.leaderships.notify_one();
    }

    /// Whether this node keeps a partition, and knows of no later term there than one of its own.
    pub fn is_leader(&self, partition: Partition) -> bool {
        self.leadership(partition).highest.node == self.cluster.me
            && self
                .cluster
                .view()
                .is_some_and(|view| view.quorum(partition).voters().contains(&self.cluster.me))
    }

    /// The layout named `quorum` for the partition; the same again changes nothing.
    fn set_quorum(&self, partition: Partition, quorum: &Arc<Quorum>) {
        let promised = self.store.promised(partition);
        let mut effects = Vec::new();
        let mut locked = self.partitions[partition.index()].cell.lock();
        match &mut *locked {
            None => {
                let mut leader = Leader::new(self.cluster.me, quorum.clone(), promised);
                if self.audit.witness().is_some() {
                    leader.keep_counts();
                }
                *locked = Some(Cell { leader, waiting: BTreeMap::new(), outranked_at: None });
            }
            Some(cell) if cell.leader.quorum() != quorum => {
                cell.leader.reconfigure(quorum.clone(), &mut effects);
                let answers = cell.answers(&mut effects);
                drop(locked);
                deliver(answers);
            }
            Some(_) => {}
        }
    }

    /// Who leads a partition.
    pub fn leadership(&self, partition: Partition) -> Leadership {
        let locked = self.partitions[partition.index()].cell.lock();
        // A promise made to another candidate never passes through our own leader.
        let promised = self.store.promised(partition);
        match &*locked {
            Some(cell) => Leadership {
                active: cell.leader.is_active(),
                highest: cell.leader.highest().max(promised),
                begun_elsewhere: self.has_begun_elsewhere(cell),
            },
            None => Leadership { active: false, highest: promised, begun_elsewhere: false },
        }
    }

    /// The term that this node leads a partition in, and who votes in it.
    pub fn leads(&self, partition: Partition) -> Option<(Term, Arc<Quorum>)> {
        let locked = self.partitions[partition.index()].cell.lock();
        let leader = &locked.as_ref()?.leader;
        Some((leader.leading()?, leader.quorum().clone()))
    }

    /// Ends this node's term: if nothing is under way in it, or `at_once`. Whoever waits is passed on to the next.
    pub fn end_term(&self, partition: Partition, at_once: bool) -> bool {
        let mut ended = false;
        self.step(partition, |leader, effects| {
            ended = leader.leading().is_some() && (at_once || !leader.is_waiting());
            if ended {
                leader.step_down(leader.highest(), effects);
            }
        });
        ended
    }

    /// The tombstones that may go, of these; `None`: this node does not lead in that term any more.
    pub fn may_purge(
        &self,
        partition: Partition,
        purge: Purge,
        mut tombstones: Tombstones,
    ) -> Option<Tombstones> {
        let mut locked = self.partitions[partition.index()].cell.lock();
        locked.as_mut()?.leader.purge(purge, &mut tombstones).then_some(tombstones)
    }

    /// Takes over partitions; prepares to the same peer travel together.
    pub fn campaign(self: &Arc<Self>, partitions: impl IntoIterator<Item = Partition>) {
        let mut own = Vec::new();
        for partition in partitions {
            for effect in self.step(partition, Leader::campaign) {
                if let Effect::Prepare { term, .. } = effect {
                    own.push((partition, term));
                }
            }
        }
        self.prepare_here(own);
    }

    /// Whether this node can take the lead of partitions: its disk must take the promise of it.
    pub fn can_campaign(&self) -> bool {
        self.unable_at.lock().is_none_or(|at| at.elapsed() >= UNABLE_FOR)
    }

    fn on_unable(&self) {
        *self.unable_at.lock() = Some(Instant::now());
    }

    /// Leads the request to its answer. Whatever becomes of the asker, the leader finishes or expires it.
    pub(crate) async fn lead(
        self: &Arc<Self>,
        name: &ObjectName,
        request: Request,
        deadline: Instant,
    ) -> Answer {
        let partition = name.partition();
        let token = Token(self.tokens.fetch_add(1, Ordering::Relaxed));
        let (sender, mut receiver) = oneshot::channel();
        let promised = self.store.promised(partition);
        let (answers, effects, waiting) = {
            let mut locked = self.partitions[partition.index()].cell.lock();
            let Some(cell) = &mut *locked else { return Answer::Unavailable };
            cell.leader.on_heard(promised);
            if self.has_begun_elsewhere(cell) {
                sometimes!("a node leaves the lead to another one that has just taken it");
                return Answer::NotLeader(cell.leader.highest());
            }
            let earlier = cell.waiting.insert(token, sender);
            assert!(earlier.is_none(), "each request has a token of its own");
            let mut effects = Vec::new();
            cell.leader.begin(token, name, request, &mut effects);
            let waiting = cell.leader.is_waiting();
            // Before its answers are given: they rest on it.
            self.audit.tell_counts(partition, &mut cell.leader);
            (cell.answers(&mut effects), effects, waiting)
        };
        deliver(answers);
        self.perform_all(partition, effects);
        if waiting {
            self.note_waiting(partition);
        }
        let mut expiry = Expiry { this: self, partition, token, armed: true };
        if let Ok(answer) = timeout_at(deadline, &mut receiver).await {
            expiry.armed = false;
            return answer.unwrap_or(Answer::OutcomeUnknown);
        }
        sometimes!("a leader has no answer for a request when its deadline passes");
        drop(expiry);
        receiver.await.unwrap_or(Answer::OutcomeUnknown)
    }

    /// [`Leadership::begun_elsewhere`]. Two nodes that both have requests would else take the lead from each other for ever
    /// where messages take long.
    fn has_begun_elsewhere(&self, cell: &Cell) -> bool {
        let holder = cell.leader.highest().node;
        let tenure = if self.cluster.peers.links.is_healthy(holder) { TENURE } else { TENURE_UNSEEN };
        !cell.leader.is_active()
            && holder != self.cluster.me
            && cell.outranked_at.is_some_and(|at| at.elapsed() < tenure)
            && cell.leader.quorum().contains(holder)
    }

    /// The own replica has promised a term that another node asked for.
    pub(crate) fn note_promised(self: &Arc<Self>, partition: Partition, term: Term) {
        if let Some(cell) = &mut *self.partitions[partition.index()].cell.lock()
            && term > cell.leader.highest()
        {
            cell.outranked_at = Some(Instant::now());
        }
        // Also when it has been heard of: from the store, by a request that came in between.
        self.drive(partition, |leader, effects| leader.on_outbid(term, effects));
    }

    /// Sends again what peers have not answered.
    fn tick_leaders(self: &Arc<Self>) {
        let listed = std::mem::take(&mut *self.waiting.lock());
        for partition in listed {
            self.partitions[partition.index()].listed.store(false, Ordering::Relaxed);
            self.drive(partition, |leader, effects| {
                if leader.is_waiting() {
                    let was_active = leader.is_active();
                    leader.on_tick(effects);
                    if was_active && !leader.is_active() {
                        self.on_unable();
                    }
                }
            });
        }
    }

    /// Has the next tick look at the partition.
    fn note_waiting(&self, partition: Partition) {
        if !self.partitions[partition.index()].listed.swap(true, Ordering::Relaxed) {
            self.waiting.lock().push(partition);
            self.cluster.peers.signals.unanswered.start();
        }
    }

    /// Hands the requests of all partitions back, so that others take over.
    pub fn step_down(self: &Arc<Self>) {
        for partition in Partition::all() {
            self.drive(partition, |leader, effects| leader.step_down(leader.highest(), effects));
        }
    }

    /// One event: into the leader, effects out, all performed.
    fn drive(self: &Arc<Self>, partition: Partition, event: impl FnOnce(&mut Leader, &mut Vec<Effect>)) {
        let effects = self.step(partition, event);
        self.perform_all(partition, effects);
    }

    fn step(&self, partition: Partition, event: impl FnOnce(&mut Leader, &mut Vec<Effect>)) -> Vec<Effect> {
        let mut effects = Vec::new();
        let here = &self.partitions[partition.index()];
        let mut locked = here.cell.lock();
        let Some(cell) = &mut *locked else { return effects };
        let was_active = cell.leader.is_active();
        event(&mut cell.leader, &mut effects);
        let (waiting, active) = (cell.leader.is_waiting(), cell.leader.is_active());
        if was_active && !active {
            cell.outranked_at = Some(Instant::now());
        }
        self.audit.tell_counts(partition, &mut cell.leader);
        let answers = cell.answers(&mut effects);
        drop(locked);
        deliver(answers);
        if waiting {
            self.note_waiting(partition);
        }
        if was_active && !active {
            self.leaderships.notify_one();
        }
        effects
    }

    /// The own disk first: it works while the peers are written to. What the own replica answers within this call,
    /// last.
    fn perform_all(self: &Arc<Self>, partition: Partition, mut effects: Vec<Effect>) {
        effects.sort_by_key(|effect| match effect {
            Effect::Accept { to, .. } if *to == self.cluster.me => 0,
            effect if effect.to() != Some(self.cluster.me) => 1,
            _ => 2,
        });
        for effect in effects {
            self.perform(partition, effect);
        }
    }

    fn perform(self: &Arc<Self>, partition: Partition, effect: Effect) {
        self.audit.tell_effect(&effect);
        self.assert_may_send(partition, &effect);
        match effect {
            Effect::Prepare { to, term } if to == self.cluster.me => {
                self.prepare_here(vec![(partition, term)]);
            }
            Effect::Prepare { to, term } => self.send_prepare(to, vec![prepare_item(partition, term)]),
            Effect::Learn { to, name, term, question, with_body } if to == self.cluster.me => {
                let this = self.clone();
                self.acceptor.learn(name.clone(), term, with_body, move |answer| {
                    let reply = match answer {
                        Ok(ReplicaAnswer::Learned(holds)) => LearnReply::Holds(holds),
                        Ok(ReplicaAnswer::Lost) => LearnReply::Lost,
                        Ok(ReplicaAnswer::Refused(higher)) => LearnReply::Refused(higher),
                        _ => return,
                    };
                    let me = this.cluster.me;
                    this.drive(partition, |leader, effects| {
                        leader.on_learned(me, &name, term, question, reply, effects);
                    });
                });
            }
            Effect::Learn { to, name, term, question, with_body } => {
                self.send_learn(to, name, term, question, with_body);
            }
            Effect::Accept { to, name, ballot, record } if to == self.cluster.me => {
                let this = self.clone();
                let op = ReplicaOp::Accept { name: name.clone(), ballot, record };
                self.acceptor.submit_record(op, move |answer| {
                    let reply = match answer {
                        Ok(ReplicaAnswer::Stored) => AcceptReply::Accepted,
                        Ok(ReplicaAnswer::Refused(higher)) => AcceptReply::Refused(higher),
                        Ok(ReplicaAnswer::Superseded(higher)) => AcceptReply::Superseded(higher),
                        _ => return,
                    };
                    let me = this.cluster.me;
                    this.drive(partition, |leader, effects| {
                        leader.on_accepted(me, &name, ballot, reply, effects);
                    });
                });
            }
            Effect::Accept { to, name, ballot, record } => self.send_accept(to, name, ballot, &record),
            Effect::Answer { .. } => unreachable!("answers were taken out before"),
        }
    }

    /// A leader speaks only in a term of its own, and only once its own promise of that term is durable. Otherwise it could reuse a
    /// ballot after a restart.
    fn assert_may_send(&self, partition: Partition, effect: &Effect) {
        let term = match effect {
            Effect::Answer { .. } => return,
            Effect::Prepare { to, .. } if *to == self.cluster.me => return,
            Effect::Prepare { term, .. } => *term,
            Effect::Learn { name, term, .. } | Effect::Accept { name, ballot: Ballot { term, .. }, .. } => {
                debug_assert_eq!(name.partition(), partition, "a leader serves the keys of one partition");
                *term
            }
        };
        assert_eq!(term.node, self.cluster.me, "a leader uses only its own terms");
        debug_assert!(self.store.promised(partition) >= term, "a leader's own promise is durable first");
    }

    /// Promises these terms, of its own, with one sync. What the others are then asked travels together.
    fn prepare_here(self: &Arc<Self>, asked: Vec<(Partition, Term)>) {
        let prepare =
            |(partition, term): &(Partition, Term)| ReplicaOp::Prepare { partition: *partition, term: *term };
        let this = self.clone();
        self.store.try_submit(asked.iter().map(prepare).collect(), move |answers| {
            assert_eq!(answers.len(), asked.len(), "the store answers each prepare");
            let me = this.cluster.me;
            let mut prepares: BTreeMap<NodeId, Vec<v1::prepare::Item>> = BTreeMap::new();
            for ((partition, term), answer) in asked.into_iter().zip(answers) {
                let mut effects = match answer {
                    Ok(ReplicaAnswer::Promised { term, holds, purged }) => {
                        this.step(partition, |leader, effects| {
                            leader.on_purged(purged.forgotten);
                            leader.on_promised(me, term, holds, effects);
                        })
                    }
                    Err(StoreError::DiskFull | StoreError::Lost) => {
                        this.on_unable();
                        this.step(partition, |leader, effects| leader.on_unable(term, effects))
                    }
                    _ => continue,
                };
                effects.retain(|effect| {
                    let Effect::Prepare { to, term } = effect else { return true };
                    this.assert_may_send(partition, effect);
                    prepares.entry(*to).or_default().push(prepare_item(partition, *term));
                    false
                });
                this.perform_all(partition, effects);
            }
            for (to, items) in prepares {
                this.send_prepare(to, items);
            }
        });
    }

    fn send_prepare(self: &Arc<Self>, to: NodeId, items: Vec<v1::prepare::Item>) {
        let Some(link) = self.cluster.peers.links.get(to) else { return };
        let this = self.clone();
        link.send(Ask::Prepare(v1::Prepare { items }), move |reply| {
            let Ok(Reply::Prepare(reply)) = reply else { return };
            if reply.config_unknown {
                this.cluster.exchange_layouts(to);
            }
            for promise in reply.items.into_iter().map(Promise::try_from) {
                let Ok(Promise { partition, term, holds, purged }) = promise else { continue };
                this.cluster.note_term(partition, term);
                this.drive(partition, |leader, effects| {
                    leader.on_purged(purged.forgotten);
                    leader.on_promised(to, term, holds, effects);
                });
            }
        });
    }

    fn send_learn(
        self: &Arc<Self>,
        to: NodeId,
        name: ObjectName,
        term: Term,
        question: u64,
        with_body: bool,
    ) {
        let Some(link) = self.cluster.peers.links.get(to) else { return };
        let this = self.clone();
        let read = v1::Read {
            config: term.config.0,
            term: Some(term.into()),
            bucket: name.bucket.as_str().to_owned(),
            key: name.key.as_str().to_owned(),
            with_body,
        };
        let step = (name.partition(), Ballot { term, seq: question });
        link.send_step(step, Ask::Read(read), move |reply| {
            let reply = match reply {
                Ok(Reply::Read(reply)) => learn_reply(reply),
                Ok(Reply::Lost(v1::Lost {})) => Ok(LearnReply::Lost),
                Ok(Reply::ConfigUnknown(_)) => return this.cluster.exchange_layouts(to),
                _ => return,
            };
            let Ok(reply) = reply else { return };
            this.drive(name.partition(), |leader, effects| {
                leader.on_learned(to, &name, term, question, reply, effects);
            });
        });
    }

    fn send_accept(self: &Arc<Self>, to: NodeId, name: ObjectName, ballot: Ballot, record: &Record) {
        let Some(link) = self.cluster.peers.links.get(to) else { return };
        let this = self.clone();
        let accept = v1::Accept {
            bucket: name.bucket.as_str().to_owned(),
            key: name.key.as_str().to_owned(),
            ballot: Some(ballot.into()),
            record: Some(record.into()),
        };
        link.send_step((name.partition(), ballot), Ask::Accept(accept), move |reply| {
            let reply = match reply {
                Ok(Reply::Accept(reply)) => reply,
                Ok(Reply::ConfigUnknown(_)) => return this.cluster.exchange_layouts(to),
                _ => return,
            };
            let Ok(reply) = accept_reply(reply) else { return };
            this.drive(name.partition(), |leader, effects| {
                leader.on_accepted(to, &name, ballot, reply, effects);
            });
        });
    }
}

fn prepare_item(partition: Partition, term: Term) -> v1::prepare::Item {
    v1::prepare::Item { partition: u32::from(partition.number()), term: Some(term.into()) }
}

/// Answers on their way to those who wait.
type Answers = Vec<(oneshot::Sender<Answer>, Answer)>;

impl Cell {
    /// Takes the answers out of the effects.
    fn answers(&mut self, effects: &mut Vec<Effect>) -> Answers {
        let mut answers = Vec::new();
        effects.retain_mut(|effect| {
            let Effect::Answer { token, answer } = effect else { return true };
            answers.extend(self.waiting.remove(token).map(|asker| (asker, answer.clone())));
            false
        });
        answers
    }
}

/// Never under the partition's lock: it wakes tasks, which is a system call when they are another thread's.
fn deliver(answers: Answers) {
    for (asker, answer) in answers {
        // An asker that went away does not need it.
        drop(asker.send(answer));
    }
}

/// Expires the request when its asker stops waiting, for whatever reason.
struct Expiry<'a> {
    this: &'a Arc<Proposer>,
    partition: Partition,
    token: Token,
    armed: bool,
}

impl Drop for Expiry<'_> {
    fn drop(&mut self) {
        if self.armed {
            self.this.drive(self.partition, |leader, effects| leader.on_expired(self.token, effects));
        }
    }
}

fn learn_reply(reply: v1::ReadReply) -> Result<LearnReply, holdfast_core::error::Invalid> {
    if let Some(refused) = reply.refused {
        return Ok(LearnReply::Refused(refused.try_into()?));
    }
    Ok(match (reply.accepted, reply.record) {
        (Some(ballot), Some(record)) => {
            LearnReply::Holds(Some((ballot.try_into()?, Arc::new(record.try_into()?))))
        }
        _ => LearnReply::Holds(None),
    })
}

fn accept_reply(reply: v1::AcceptReply) -> Result<AcceptReply, holdfast_core::error::Invalid> {
    Ok(match (reply.refused, reply.superseded) {
        (Some(refused), _) => AcceptReply::Refused(refused.try_into()?),
        (None, Some(superseded)) => AcceptReply::Superseded(superseded.try_into()?),
        (None, None) => AcceptReply::Accepted,
    })
}
