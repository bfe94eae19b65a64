//! Reads: a quorum of the key's replicas, coordinated by whichever of them was asked.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use holdfast_core::error::{Code, Error};
use holdfast_core::ids::{NodeId, ObjectName};
use holdfast_core::record::Record;
use holdfast_core::register::{Quorum, QuorumRead, ReadStep};
use holdfast_core::sometimes;
use holdfast_core::term::{Ballot, Term};
use holdfast_proto::v1;
use holdfast_proto::v1::peer_reply::Body as Reply;
use holdfast_proto::v1::peer_request::Body as Ask;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::write::{Done, Operation, no_layout};
use super::{Inner, forward};
use crate::store::StoreError;

/// A replica that takes longer is not waited for alone: the next one is asked too.
const HEDGE_AFTER: Duration = Duration::from_millis(25);
/// How long a replica may take for a passed-on read before the next is tried.
const FORWARD_PATIENCE: Duration = Duration::from_millis(400);
/// Pause before a read that found too few replicas is tried again.
const RETRY_PAUSE: Duration = Duration::from_millis(20);

/// How a quorum read ended.
#[allow(clippy::large_enum_variant, reason = "one at a time, on its way out")]
pub(super) enum Found {
    /// The chosen record; `None`: there is none.
    Chosen(Copy),
    /// Half written: ask the leader.
    Resolve,
    /// Too few replicas answered.
    Unavailable,
}

/// What a replica holds of the key.
pub(super) type Copy = Option<(Ballot, Record)>;

/// A replica's answer, or that it gave none.
type CopySender = mpsc::Sender<(NodeId, Result<Copy, ()>)>;

impl Inner {
    /// The key's object, linearizable.
    pub(super) async fn read(
        self: &Arc<Self>,
        name: &ObjectName,
        head_only: bool,
        hops: u32,
        deadline: Instant,
    ) -> Result<Record, Error> {
        loop {
            let view = self.view().ok_or_else(no_layout)?;
            let quorum = view.quorum(name.partition());
            let found = if quorum.contains(self.me) {
                self.quorum_read(quorum, name, head_only, deadline).await
            } else if hops == 0 {
                sometimes!("a node without a replica of the key passes a read on");
                return self.read_elsewhere(quorum, name, head_only, deadline).await;
            } else {
                return Err(Error::new(Code::Unavailable, "this node holds no replica of the key"));
            };
            match found {
                Found::Chosen(record) => {
                    let Some((_, record)) = record else { return Err(Error::not_found(None)) };
                    if let Some(version) = record.tombstone_version() {
                        return Err(Error::not_found(Some(version)));
                    }
                    self.tell_served(name, &record);
                    return Ok(record);
                }
                Found::Unavailable if !self.may_have_lost(quorum) => {
                    if quorum.voters() == [self.me] {
                        // There is nobody else who could tell.
                        self.store.read_aside(name, false).await?;
                    }
                    if Instant::now() + RETRY_PAUSE >= deadline {
                        return Err(Error::new(
                            Code::Unavailable,
                            "no majority of the key's replicas answered in time: check the nodes with `node cluster status`",
                        ));
                    }
                    sometimes!("a read waits until enough replicas answer");
                    sleep(RETRY_PAUSE).await;
                }
                Found::Resolve | Found::Unavailable => return self.resolved(name, head_only, deadline).await,
            }
        }
    }

    /// Whether all are there of whom too few can tell what they hold: the leader may know how to go on.
    fn may_have_lost(&self, quorum: &Quorum) -> bool {
        quorum.voters().len() > 1 && quorum.voters().iter().all(|node| self.links.is_healthy(*node))
    }

    /// What the leader says is chosen. Its body is here already, most likely, and else comes from there: many who read
    /// one key while it is written would fill the lines with copies of it.
    async fn resolved(
        self: &Arc<Self>,
        name: &ObjectName,
        head_only: bool,
        deadline: Instant,
    ) -> Result<Record, Error> {
        let ask =
            async |head_only| match self.route(name, &Operation::Resolve { head_only }, 0, deadline).await? {
                Done::Record(record) => Ok(record),
                _ => Err(Error::new(Code::Internal, "the leader answered something else")),
            };
        let head = ask(true).await?;
        if head_only || head.is_whole() {
            return Ok(head);
        }
        if let Ok(Ok(Some((_, own)))) = timeout(HEDGE_AFTER, self.own_copy(name, true)).await
            && own.version == head.version
            && own.is_whole()
        {
            sometimes!("a node has the body of what the leader says is chosen");
            self.tell_served(name, &own);
            return Ok(own);
        }
        sometimes!("a node must be sent the body of what the leader says is chosen");
        ask(false).await
    }

    /// Whom to ask for a copy: healthy replicas first, the burden spread over them; never this node.
    pub(super) fn read_order(&self, quorum: &Quorum) -> Vec<NodeId> {
        let others = quorum.voters().iter().copied().filter(|node| *node != self.me);
        let (mut healthy, suspected): (Vec<_>, Vec<_>) =
            others.partition(|node| self.links.is_healthy(*node));
        if !healthy.is_empty() {
            let turn = self.turn.fetch_add(1, Ordering::Relaxed);
            let at = turn % healthy.len();
            healthy.rotate_left(at);
            quorum.fewest_first(self.me, &mut healthy);
        }
        healthy.extend(suspected);
        healthy
    }

    pub(super) async fn quorum_read(
        self: &Arc<Self>,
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
        let order = self.read_order(quorum);
        let mut read = QuorumRead::new(quorum);
        let mut copies: Vec<(NodeId, Copy)> = Vec::new();
        let (sender, mut receiver) = mpsc::channel(quorum.voters().len().max(1));
        let mut own = pin!(async {
            let copy = self.own_copy(name, !head_only).await?;
            // Who follows a later config may have given up what it held.
            let is_current = self.store.promised(name.partition()).config <= quorum.config();
            if is_current { Ok(copy) } else { Err(()) }
        });
        let first = timeout(HEDGE_AFTER, &mut own).await;
        // The disk takes its time: others have the key in memory, perhaps. What it says counts when it comes.
        let mut own_is_due = first.is_err();
        let mut heard = (self.me, first.unwrap_or(Err(())));
        loop {
            let mut step = match heard {
                (node, Ok(copy)) => {
                    let ballot = copy.as_ref().map_or(Ballot::ZERO, |(ballot, _)| *ballot);
                    copies.push((node, copy));
                    read.on_reply(node, ballot, &order)
                }
                (node, Err(())) => {
                    sometimes!(node != self.me, "a replica that a read asked gives no answer");
                    read.on_failed(node, &order)
                }
            };
            heard = loop {
                match step {
                    ReadStep::Chosen(ballot, holder) => {
                        self.tell_read(quorum, name, ballot, &copies);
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
                            self.ask_copy(node, quorum, name, with_body, sender.clone());
                            next = read.besides(&order);
                        }
                    }
                    ReadStep::Wait | ReadStep::Unavailable => {}
                }
                tokio::select! {
                    biased;
                    copy = &mut own, if own_is_due => {
                        own_is_due = false;
                        break (self.me, copy);
                    }
                    answer = receiver.recv() => break answer.expect("this function holds a sender"),
                    () = sleep(HEDGE_AFTER) => {}
                }
                // Replicas that go by a later layout refuse a read by this one, however often they are asked.
                let is_current = self.view().is_none_or(|view| **view.quorum(name.partition()) == *quorum);
                if Instant::now() >= deadline || !is_current {
                    return Found::Unavailable;
                }
                step = read.on_slow(&order);
            };
        }
    }

    /// What the own replica holds.
    async fn own_copy(&self, name: &ObjectName, with_body: bool) -> Result<Copy, ()> {
        self.store.read_aside(name, with_body).await.map_err(|error| {
            sometimes!("a node cannot read its own copy of a key");
            // What is lost was told once.
            if error != StoreError::Lost {
                tracing::error!(%name, %error, "own copy cannot be read");
            }
        })
    }

    /// The chosen record out of the copies, or fetched; copies that lag behind are repaired later.
    /// `chosen`: with one who holds it, and the last purge of tombstones that was known before.
    async fn take(
        self: &Arc<Self>,
        quorum: &Quorum,
        name: &ObjectName,
        head_only: bool,
        (ballot, holder, known): (Ballot, NodeId, Term),
        copies: Vec<(NodeId, Copy)>,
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
        let usable = |copy: &Copy| {
            copy.as_ref().is_some_and(|(held, record)| *held == ballot && (head_only || record.is_whole()))
        };
        let at_hand = copies.into_iter().map(|(_, copy)| copy).find(usable).flatten();
        let (ballot, record) = match at_hand {
            Some(copy) => copy,
            None => {
                sometimes!("a read knows what is chosen and must fetch it");
                match self.fetch_from(holder, quorum, name, ballot, deadline).await {
                    Some(record) => (ballot, record),
                    None => {
                        sometimes!("a chosen record is not there any more when its body is fetched");
                        return Found::Unavailable;
                    }
                }
            }
        };
        self.repair(lagging, name, ballot, known);
        Found::Chosen(Some((ballot, record)))
    }

    /// The whole record that was chosen under `ballot`, from any replica that has it; `None` when it is not found,
    /// most likely because the key was written again.
    pub(super) async fn fetch(
        self: &Arc<Self>,
        name: &ObjectName,
        ballot: Ballot,
        deadline: Instant,
    ) -> Option<Record> {
        let is_it = |(held, record): (Ballot, Record)| (held == ballot).then_some(record);
        let mut own = pin!(self.own_copy(name, true));
        let first = timeout(HEDGE_AFTER, &mut own).await;
        let own_is_due = first.is_err();
        if let Ok(Ok(Some(copy))) = first
            && let Some(record) = is_it(copy)
        {
            return Some(record);
        }
        let view = self.view()?;
        let quorum = view.quorum(name.partition());
        for node in self.read_order(quorum) {
            if let Some(record) = self.fetch_from(node, quorum, name, ballot, deadline).await {
                return Some(record);
            }
        }
        // Nobody else has it, and the own disk takes its time.
        if own_is_due { timeout_at(deadline, own).await.ok()?.ok()?.and_then(is_it) } else { None }
    }

    async fn fetch_from(
        self: &Arc<Self>,
        node: NodeId,
        quorum: &Quorum,
        name: &ObjectName,
        ballot: Ballot,
        deadline: Instant,
    ) -> Option<Record> {
        let (sender, mut receiver) = mpsc::channel(1);
        self.ask_copy(node, quorum, name, true, sender);
        let (_, copy) = timeout_at(deadline, receiver.recv()).await.ok()??;
        copy.ok()?.filter(|(held, record)| *held == ballot && record.is_whole()).map(|(_, record)| record)
    }

    pub(super) fn ask_copy(
        self: &Arc<Self>,
        node: NodeId,
        quorum: &Quorum,
        name: &ObjectName,
        with_body: bool,
        sender: CopySender,
    ) {
        let Some(link) = self.links.get(node) else {
            // Never full: each voter is asked again only after its answer has been taken out.
            drop(sender.try_send((node, Err(()))));
            return;
        };
        let read = v1::Read {
            bucket: name.bucket.as_str().to_owned(),
            key: name.key.as_str().to_owned(),
            config: quorum.config().0,
            term: None,
            with_body,
        };
        let (inner, partition) = (self.clone(), name.partition());
        link.send(Ask::Read(read), move |reply| {
            if let Ok(Reply::Read(v1::ReadReply { refused: Some(later), .. })) = &reply
                && let Ok(later) = Term::try_from(later.clone())
            {
                // It counts by a later config: what was chosen in that may be missed here.
                inner.note_term(partition, later);
            }
            let copy = match reply {
                Ok(Reply::Read(reply)) if reply.refused.is_none() => copy_of(reply).map_err(|_| ()),
                _ => Err(()),
            };
            drop(sender.try_send((node, copy)));
        });
    }

    async fn read_elsewhere(
        self: &Arc<Self>,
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
            for node in self.read_order(quorum) {
                let patience =
                    operation.forward_patience().min(deadline.saturating_duration_since(Instant::now()));
                let Some(link) = self.links.get(node) else { continue };
                let ask = forward::get_request(name, head_only, patience, 1);
                let Ok(Ok(Reply::Forward(reply))) = timeout(patience, link.ask(Ask::Forward(ask))).await
                else {
                    sometimes!("a replica does not answer a read that was passed on to it");
                    continue;
                };
                match forward::result(name, &operation, reply) {
                    Ok(Done::Record(record)) => return Ok(record),
                    Ok(_) => return Err(Error::new(Code::Internal, "a peer answered something else")),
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

pub(super) fn copy_of(reply: v1::ReadReply) -> Result<Copy, holdfast_core::error::Invalid> {
    match (reply.accepted, reply.record) {
        (Some(ballot), Some(record)) => Ok(Some((ballot.try_into()?, record.try_into()?))),
        _ => Ok(None),
    }
}
