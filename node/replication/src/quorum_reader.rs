//! Reads: a quorum of the key's replicas, coordinated by whichever of them was asked.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use holdfast_core::error::{Code, Error};
use holdfast_core::ids::{NodeId, ObjectName};
use holdfast_core::record::Record;
use holdfast_core::register::{Quorum, QuorumRead, ReadStep};
use holdfast_core::sometimes;
use holdfast_core::term::{Ballot, Term};
use holdfast_proto::v1::peer_reply::Body as Reply;
use holdfast_proto::v1::peer_request::Body as Ask;
use node_cluster::{Cluster, no_layout};
use node_storage::store::Store;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout};

use crate::audit::Audit;
use crate::copies::{CopyReader, HEDGE_AFTER, Held};
use crate::forward;
use crate::read_repair::ReadRepair;
use crate::router::{Done, Operation, Router};

/// How long a replica may take for a passed-on read before the next is tried.
const FORWARD_PATIENCE: Duration = Duration::from_millis(400);
/// Pause before a read that found too few replicas is tried again.
const RETRY_PAUSE: Duration = Duration::from_millis(20);

/// How a quorum read ended.
#[allow(clippy::large_enum_variant, reason = "one at a time, on its way out")]
pub enum Found {
    /// The chosen record; `None`: there is none.
    Chosen(Held),
    /// Half written: ask the leader.
    Resolve,
    /// Too few replicas answered.
    Unavailable,
}

/// Coordinates linearizable reads.
pub struct QuorumReader {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) store: Store,
    pub(crate) copies: Arc<CopyReader>,
    pub(crate) router: Arc<Router>,
    pub(crate) read_repair: Arc<ReadRepair>,
    pub(crate) audit: Audit,
}

impl QuorumReader {
    /// The key's object, linearizable.
    pub async fn read(
        &self,
        name: &ObjectName,
        head_only: bool,
        hops: u32,
        deadline: Instant,
    ) -> Result<Record, Error> {
        // The rare paths are boxed to keep this future small.
        loop {
            let view = self.cluster.view().ok_or_else(no_layout)?;
            let quorum = view.quorum(name.partition());
            let found = if quorum.contains(self.cluster.me) {
                self.quorum_read(quorum, name, head_only, deadline).await
            } else if hops == 0 {
                sometimes!("a node without a replica of the key passes a read on");
                return Box::pin(self.read_elsewhere(quorum, name, head_only, deadline)).await;
            } else {
                return Err(Error::new(Code::Unavailable, "this node holds no replica of the key"));
            };
            match found {
                Found::Chosen(record) => {
                    let Some((_, record)) = record else { return Err(Error::not_found(None)) };
                    if let Some(version) = record.tombstone_version() {
                        return Err(Error::not_found(Some(version)));
                    }
                    self.audit.tell_served(name, &record);
                    return Ok(record);
                }
                Found::Unavailable if !self.may_have_lost(quorum) => {
                    if quorum.voters() == [self.cluster.me] {
                        // There is nobody else who could tell.
                        self.store.read_aside(name, !head_only).await?;
                    }
                    if Instant::now() + RETRY_PAUSE >= deadline {
                        return Err(Error::new(
                            Code::Unavailable,
                            "no quorum of the key's replicas answered in time: check the nodes with \
                             `holdfast cluster status`",
                        ));
                    }
                    sometimes!("a read waits until enough replicas answer");
                    sleep(RETRY_PAUSE).await;
                }
                Found::Resolve | Found::Unavailable => {
                    return Box::pin(self.resolved(name, head_only, deadline)).await;
                }
            }
        }
    }

    /// The key's record without its body, also if it is a tombstone. Linearizable. Needs feature level 3.
    pub(crate) async fn inspect(
        &self,
        name: &ObjectName,
        deadline: Instant,
    ) -> Result<Option<Record>, Error> {
        let view = self.cluster.view().ok_or_else(no_layout)?;
        let quorum = view.quorum(name.partition());
        if quorum.contains(self.cluster.me)
            && let Found::Chosen(held) = self.quorum_read(quorum, name, true, deadline).await
        {
            return Ok(held.map(|(_, record)| record));
        }
        match Box::pin(self.router.route(name, &Operation::Inspect, 0, deadline)).await? {
            Done::Inspected(record) => Ok(record),
            _ => Err(Error::new(Code::Internal, "unexpected response type from the leader")),
        }
    }

    /// Whether all are there of whom too few can tell what they hold: the leader may know how to go on.
    fn may_have_lost(&self, quorum: &Quorum) -> bool {
        quorum.voters().len() > 1
            && quorum.voters().iter().all(|node| self.cluster.peers.links.is_healthy(*node))
    }

    /// What the leader says is chosen. Its body is here already, most likely, and else comes from there: many who read
    /// one key while it is written would fill the lines with copies of it.
    async fn resolved(&self, name: &ObjectName, head_only: bool, deadline: Instant) -> Result<Record, Error> {
        let ask = async |head_only| match self
            .router
            .route(name, &Operation::Resolve { head_only }, 0, deadline)
            .await?
        {
            Done::Record(record) => Ok(record),
            _ => Err(Error::new(Code::Internal, "unexpected response type from the leader")),
        };
        let head = ask(true).await?;
        if head_only || head.is_whole() {
            return Ok(head);
        }
        if let Ok(Ok(Some((_, own)))) = timeout(HEDGE_AFTER, self.copies.own_copy(name, true)).await
            && own.version == head.version
            && own.is_whole()
        {
            sometimes!("a node has the body of what the leader says is chosen");
            self.audit.tell_served(name, &own);
            return Ok(own);
        }
        self.copies.check_some_copy_is_intact(name, head.version, deadline).await?;
        sometimes!("a node must be sent the body of what the leader says is chosen");
        ask(false).await
    }

    /// One round of a read, by the voters of `quorum`.
    pub async fn quorum_read(
        &self,
        quorum: &Quorum,
        name: &ObjectName,
        head_only: bool,
        deadline: Instant,
    ) -> Found {
        // The layout may have changed since the quorum was looked up.
        if self.store.promised(name.partition()).config > quorum.config() {
            return Found::Unavailable;
        }
        let known = self.store.purged(name.partition()).term;
        let order = self.cluster.peers.read_order(quorum);
        let mut read = QuorumRead::new(quorum);
        let mut copies: Vec<(NodeId, Held)> = Vec::new();
        let (sender, mut receiver) = mpsc::channel(quorum.voters().len().max(1));
        let mut own = pin!(async {
            let copy = self.copies.own_copy(name, !head_only).await?;
            // Who follows a later config may have given up what it held.
            let is_current = self.store.promised(name.partition()).config <= quorum.config();
            if is_current { Ok(copy) } else { Err(()) }
        });
        let first = timeout(HEDGE_AFTER, &mut own).await;
        // The disk takes its time: others have the key in memory, perhaps. What it says counts when it comes.
        let mut own_is_due = first.is_err();
        let mut heard = (self.cluster.me, first.unwrap_or(Err(())));
        loop {
            let mut step = match heard {
                (node, Ok(copy)) => {
                    let ballot = copy.as_ref().map_or(Ballot::ZERO, |(ballot, _)| *ballot);
                    copies.push((node, copy));
                    read.on_reply(node, ballot, &order)
                }
                (node, Err(())) => {
                    sometimes!(node != self.cluster.me, "a replica that a read asked gives no answer");
                    read.on_failed(node, &order)
                }
            };
            heard = loop {
                match step {
                    ReadStep::Chosen(ballot, holder) => {
                        debug_assert!(
                            is_held_by_quorum(quorum, ballot, &copies),
                            "a read shows only what a quorum holds"
                        );
                        self.audit.tell_read(quorum, name, ballot, &copies);
                        let chosen = (ballot, holder, known);
                        return self.take(quorum, name, head_only, chosen, copies, deadline).await;
                    }
                    ReadStep::Resolve => return Found::Resolve,
                    ReadStep::Unavailable if !own_is_due => return Found::Unavailable,
                    ReadStep::Ask(node) => {
                        // The own copy will most likely do: others send their bodies only when it is missing or
                        // differs.
                        let with_body = !head_only && (copies.len() != 1 || copies[0].1.is_none());
                        let mut next = Some(node);
                        while let Some(node) = next {
                            read.asking(node);
                            self.copies.ask_copy(node, quorum, name, with_body, sender.clone());
                            next = read.besides(&order);
                        }
                    }
                    ReadStep::Wait | ReadStep::Unavailable => {}
                }
                tokio::select! {
                    biased;
                    copy = &mut own, if own_is_due => {
                        own_is_due = false;
                        break (self.cluster.me, copy);
                    }
                    answer = receiver.recv() => break answer.expect("this function holds a sender"),
                    () = sleep(HEDGE_AFTER) => {}
                }
                // Replicas that go by a later layout refuse a read by this one, however often they are asked.
                let is_current =
                    self.cluster.view().is_none_or(|view| **view.quorum(name.partition()) == *quorum);
                if Instant::now() >= deadline || !is_current {
                    return Found::Unavailable;
                }
                step = read.on_slow(&order);
            };
        }
    }

    /// The chosen record out of the copies, or fetched; copies that lag behind are repaired later.
    /// `chosen`: with one who holds it, and the last purge of tombstones that was known before.
    async fn take(
        &self,
        quorum: &Quorum,
        name: &ObjectName,
        head_only: bool,
        (ballot, holder, known): (Ballot, NodeId, Term),
        copies: Vec<(NodeId, Held)>,
        deadline: Instant,
    ) -> Found {
        if ballot == Ballot::ZERO {
            return Found::Chosen(None);
        }
        let lagging: Vec<_> = copies
            .iter()
            .filter(|(_, copy)| copy.as_ref().is_none_or(|(held, _)| *held < ballot))
            .map(|(node, _)| *node)
            // What is from before a move the next replicas copy themselves, at a rate that clients bear.
            .filter(|node| quorum.counted(*node, ballot) == ballot)
            .collect();
        let usable = |copy: &Held| {
            copy.as_ref().is_some_and(|(held, record)| *held == ballot && (head_only || record.is_whole()))
        };
        let at_hand = copies.into_iter().map(|(_, copy)| copy).find(usable).flatten();
        let (ballot, record) = match at_hand {
            Some(copy) => copy,
            None => {
                sometimes!("a read knows what is chosen and must fetch it");
                match Box::pin(self.copies.fetch_from(holder, quorum, name, ballot, deadline)).await {
                    Some(record) => (ballot, record),
                    None => {
                        sometimes!("a chosen record is not there any more when its body is fetched");
                        return Found::Unavailable;
                    }
                }
            }
        };
        self.read_repair.repair(lagging, name, ballot, known);
        Found::Chosen(Some((ballot, record)))
    }

    async fn read_elsewhere(
        &self,
        quorum: &Quorum,
        name: &ObjectName,
        head_only: bool,
        deadline: Instant,
    ) -> Result<Record, Error> {
        // They may be back in a moment; for longer, other nodes are better asked than this one.
        let enough = deadline.min(Instant::now() + FORWARD_PATIENCE);
        let operation = Operation::Resolve { head_only };
        loop {
            let mut last = Error::new(Code::Unavailable, "no replica of the key can be reached");
            for node in self.cluster.peers.read_order(quorum) {
                let patience =
                    operation.forward_patience().min(deadline.saturating_duration_since(Instant::now()));
                let Some(link) = self.cluster.peers.links.get(node) else { continue };
                let ask = forward::get_request(name, head_only, patience, 1);
                let Ok(Ok(Reply::Forward(reply))) = timeout(patience, link.ask(Ask::Forward(ask))).await
                else {
                    sometimes!("a replica does not answer a read that was passed on to it");
                    continue;
                };
                match forward::result(name, &operation, reply) {
                    Ok(Done::Record(record)) => return Ok(record),
                    Ok(_) => return Err(Error::new(Code::Internal, "unexpected response type from a peer")),
                    Err(error) if error.code.retryable() => last = error,
                    Err(error) => return Err(error),
                }
            }
            if last.code == Code::Overloaded || Instant::now() + RETRY_PAUSE >= enough {
                return Err(last);
            }
            sleep(RETRY_PAUSE).await;
        }
    }
}

/// Whether enough of these copies have the ballot, or for [`Ballot::ZERO`] no record that counts.
fn is_held_by_quorum(quorum: &Quorum, ballot: Ballot, copies: &[(NodeId, Held)]) -> bool {
    let counted =
        |node, copy: &Held| copy.as_ref().map_or(Ballot::ZERO, |(held, _)| quorum.counted(node, *held));
    quorum.is_chosen(ballot, |voter| {
        copies.iter().any(|(node, copy)| *node == voter && counted(voter, copy) == ballot)
    })
}
