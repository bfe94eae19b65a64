//! Finds the leader of a key and has it carry out a request: here, or on a peer. When there is no leader that answers,
//! takes over, or has the next replica take over.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use holdfast_core::error::{Code, Error};
use holdfast_core::events::Notice;
use holdfast_core::ids::{NodeId, ObjectName, OpId, Partition};
use holdfast_core::record::{BODY_BYTES_MAX, Object, Record};
use holdfast_core::register::{Answer, Request};
use holdfast_core::sometimes;
use holdfast_core::system_table::Reserve;
use holdfast_core::term::Ballot;
use holdfast_core::versions::{Change, Changed, Clock, Keep};
use holdfast_proto::v1::peer_reply::Body as Reply;
use holdfast_proto::v1::peer_request::Body as Ask;
use node_cluster::{Cluster, ClusterView, no_layout};
use node_storage::store::{Room, Store};
use tokio::time::{Instant, sleep, timeout};

use crate::audit::Audit;
use crate::copies::{CopyReader, HEDGE_AFTER};
use crate::forward;
use crate::mutation::{Deleted, Mutation, NewObject, OutcomeAnswer, Write};
use crate::proposer::Proposer;
use crate::versions::reviser::Reviser;

/// How long a peer that should lead may take before the next replica is tried. Above a slow disk's fsync; a peer that
/// is gone or hangs is noticed sooner, by its link.
const FORWARD_PATIENCE: Duration = Duration::from_millis(400);
/// The peer has less time for it than it is waited for: its own word tells whether it hangs, or is busy with others.
const OWN_TIME: (u32, u32) = (7, 8);
/// A body takes longer: it crosses to the leader, and from there to the others. So many bytes in a millisecond are
/// little.
const BODY_BYTES_PER_MS: u64 = 1000;
/// How often a request is passed on at most: the asker, an outdated leader, its successor.
const HOPS_MAX: u32 = 3;
/// Pause between tries: doubles from the first to the second.
const RETRY_PAUSE: (Duration, Duration) = (Duration::from_millis(2), Duration::from_millis(100));

/// What a key's leader is asked.
#[derive(Clone, Debug)]
pub(crate) enum Operation {
    Write(Write),
    /// Remove the events up to this ballot from the outbox.
    Ack(Ballot),
    Outcome {
        op: OpId,
    },
    /// The whole head, also of a tombstone.
    Inspect,
    Resolve {
        head_only: bool,
    },
    /// Write the current record again.
    Renew,
}

impl Operation {
    /// How long a peer may take for it, with the body that comes or goes.
    pub(crate) fn forward_patience(&self) -> Duration {
        let body_bytes = match self {
            Self::Write(write) => {
                let own =
                    write.object().and_then(|object| object.body().inline()).map_or(0, |body| body.len());
                // It may also save a body, or bring one back.
                own + if write.is_plain() { 0 } else { BODY_BYTES_MAX }
            }
            Self::Resolve { head_only: false } | Self::Renew | Self::Ack(_) => BODY_BYTES_MAX,
            Self::Outcome { .. } | Self::Inspect | Self::Resolve { head_only: true } => 0,
        };
        FORWARD_PATIENCE + Duration::from_millis(body_bytes as u64 / BODY_BYTES_PER_MS)
    }
}

/// What it ends with.
#[derive(Clone, Debug)]
#[allow(clippy::large_enum_variant, reason = "nearly always a record, which a box would allocate for")]
pub(crate) enum Done {
    /// The record that was found, without history.
    Record(Record),

    Outcome(OutcomeAnswer),
    Renewed,
    Changed(Changed),
    Inspected(Option<Record>),
}

impl Done {
    pub(crate) fn changed(self) -> Result<Changed, Error> {
        if let Self::Changed(changed) = self { Ok(changed) } else { Err(unexpected()) }
    }
}

enum Target {
    Here,
    Peer(NodeId),
    Nobody,
}

/// Takes each write to its partition's leader.
pub struct Router {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) store: Store,
    pub(crate) proposer: Arc<Proposer>,
    pub(crate) copies: Arc<CopyReader>,
    pub(crate) reviser: Reviser,
    pub(crate) audit: Audit,
}

impl Router {
    /// Has the key's leader make a write. A delete of nothing errors with `NotFound`, and an outdated change with `ConditionFailed`.
    pub async fn write(&self, name: &ObjectName, write: Write, deadline: Instant) -> Result<Changed, Error> {
        self.route(name, &Operation::Write(write), 0, deadline).await?.changed()
    }

    /// [`Self::write`] of an object. Answers the head of the new record.
    pub async fn put(
        &self,
        name: &ObjectName,
        mutation: Mutation,
        object: NewObject,
        deadline: Instant,
    ) -> Result<Record, Error> {
        let changed = self.write(name, Write::put(mutation, &object), deadline).await?;
        Ok(object.to_written(&changed, self.cluster.clock(name.partition()).stamp_unix_ms))
    }

    /// [`Self::write`] of a tombstone.
    pub async fn delete(
        &self,
        name: &ObjectName,
        mutation: Mutation,
        deadline: Instant,
    ) -> Result<Deleted, Error> {
        Deleted::of(self.write(name, Write::delete(mutation), deadline).await)
    }

    /// [`Self::write`], from its parts.
    pub async fn change(
        &self,
        name: &ObjectName,
        mutation: Mutation,
        change: Change,
        notice: Option<Arc<Notice>>,
        deadline: Instant,
    ) -> Result<Changed, Error> {
        self.write(name, Write { mutation, change, notice }, deadline).await
    }

    /// Settles what became of `op`, fencing it if it has not taken effect.
    pub async fn outcome(
        &self,
        name: &ObjectName,
        op: OpId,
        deadline: Instant,
    ) -> Result<OutcomeAnswer, Error> {
        match self.route(name, &Operation::Outcome { op }, 0, deadline).await? {
            Done::Outcome(outcome) => Ok(outcome),
            _ => Err(unexpected()),
        }
    }

    /// Writes the current record again, so that every replica gets it.
    pub async fn renew(&self, name: &ObjectName, deadline: Instant) -> Result<(), Error> {
        self.route(name, &Operation::Renew, 0, deadline).await.map(drop)
    }

    /// Carries the operation out, wherever its leader is.
    pub(crate) async fn route(
        &self,
        name: &ObjectName,
        operation: &Operation,
        hops: u32,
        deadline: Instant,
    ) -> Result<Done, Error> {
        let partition = name.partition();
        let mut pause = RETRY_PAUSE.0;
        let mut avoid = Vec::new();
        let mut patience = operation.forward_patience();
        // Many others wait for the same key.
        let mut crowded = false;
        let changes = matches!(operation, Operation::Write(_));
        // Whether a try with this op id may still be on its way somewhere.
        let mut astray = false;
        while Instant::now() < deadline {
            let Some(view) = self.cluster.view() else { return Err(no_layout()) };
            let ended = match self.target(&view, partition, &avoid, hops) {
                Target::Here if let Operation::Write(write) = operation => {
                    self.reviser.carry_out(self, name, write, astray, deadline).await.map(Done::Changed)
                }
                Target::Here => self.lead_here(name, operation, deadline).await,
                Target::Peer(node) => {
                    let limit = patience.min(deadline - Instant::now());
                    let ask =
                        forward::request(name, operation, astray, limit * OWN_TIME.0 / OWN_TIME.1, hops + 1);
                    let Some(link) = self.cluster.peers.links.get(node) else { continue };
                    match timeout(limit, link.ask(Ask::Forward(ask))).await {
                        Ok(Ok(Reply::Forward(reply))) => {
                            let done = forward::result(name, operation, reply);
                            // It is stopping, or cannot lead: another one must. A replica that hears of an unknown
                            // outcome would take over from one that is only busy; who is none asks the next.
                            let is_guest = !view.quorum(partition).contains(self.cluster.me);
                            let code = done.as_ref().err().map(|error| &error.code);
                            if code == Some(&Code::Unavailable)
                                || (is_guest && code == Some(&Code::OutcomeUnknown))
                            {
                                avoid.push(node);
                            }
                            done
                        }
                        Ok(Ok(Reply::Error(error))) => {
                            // It has a defect, and may have done it.
                            tracing::warn!(peer = %node, error.message, "a peer failed with what was passed on to it");
                            avoid.push(node);
                            Err(outcome_unknown())
                        }
                        Ok(Ok(_)) => Err(Error::new(Code::Internal, "unexpected response type from a peer")),
                        silent @ (Ok(Err(_)) | Err(_)) => {
                            sometimes!(
                                silent.is_err(),
                                "a peer is too slow with a request that was passed on to it"
                            );
                            sometimes!(
                                silent.is_ok(),
                                "a peer is lost while it has a request that was passed on to it"
                            );
                            avoid.push(node);
                            Err(Error::new(Code::OutcomeUnknown, "a peer did not answer"))
                        }
                    }
                }
                Target::Nobody => {
                    sometimes!("no replica of a key can be reached to change it");
                    Err(Error::new(Code::Unavailable, "no replica of the key can be reached"))
                }
            };
            let error = match ended {
                Ok(done) => {
                    sometimes!(astray, "a request is carried out after it went astray");
                    return Ok(done);
                }
                Err(error) => error,
            };
            match error.code {
                Code::OutcomeUnknown => astray = true,
                Code::Timeout => {
                    sometimes!(
                        hops == 0,
                        "a request is passed on again to a leader that is busy with others"
                    );
                    crowded = true;
                    patience *= 2;
                    // At once: while it does not wait there, the key forgets more.
                    continue;
                }
                Code::Unavailable => {}
                // What refuses it like this speaks of this try alone: another one may wait on a peer.
                Code::StaleOpId(_) | Code::Overloaded if astray && changes => return Err(outcome_unknown()),
                _ => return Err(error),
            }
            if hops >= HOPS_MAX
                && (self.proposer.leadership(partition).begun_elsewhere || !self.proposer.can_campaign())
            {
                // It cannot be passed on, and waits in vain: it may be the asker that leads, or must.
                sometimes!("a request that was passed on too often is handed back");
                return Err(if astray && changes { outcome_unknown() } else { error });
            }
            sleep(pause.min(deadline.saturating_duration_since(Instant::now()))).await;
            pause = (pause * 2).min(RETRY_PAUSE.1);
            if pause == RETRY_PAUSE.1 {
                sometimes!(!avoid.is_empty(), "those that were too slow for a request are asked again");
                // Everybody had a chance: those that were slow get another.
                avoid.clear();
            }
        }
        Err(if astray && changes {
            outcome_unknown()
        } else if crowded {
            // Between nodes: whoever passed it on has more time, perhaps.
            let code = if hops > 0 { Code::Timeout } else { Code::Overloaded };
            Error::new(code, CROWDED)
        } else {
            Error::new(
                Code::Unavailable,
                "no quorum of the key's replicas answered in time: check the nodes with `holdfast \
                 cluster status`",
            )
        })
    }

    /// Whom to ask: the leader if it is known and answers, else the first replica in order that does.
    fn target(&self, view: &ClusterView, partition: Partition, avoid: &[NodeId], hops: u32) -> Target {
        let quorum = view.quorum(partition);
        let usable = |node: NodeId| self.cluster.peers.links.is_healthy(node) && !avoid.contains(&node);
        let here = quorum.contains(self.cluster.me) && !self.cluster.peers.is_leaving();
        if here {
            let known = self.proposer.leadership(partition);
            if known.active || hops >= HOPS_MAX {
                sometimes!(!known.active, "a request has been passed on so often that it stays");
                return Target::Here;
            }
            let holder = known.highest.node;
            if holder != self.cluster.me && quorum.contains(holder) && usable(holder) {
                return Target::Peer(holder);
            }
            sometimes!(
                holder != self.cluster.me && holder != NodeId(0),
                "the leader of a key cannot be asked"
            );
        }
        let can_lead = here && self.proposer.can_campaign();
        for node in quorum.voters() {
            if *node == self.cluster.me && can_lead {
                return Target::Here;
            }
            if *node != self.cluster.me && usable(*node) && hops < HOPS_MAX {
                return Target::Peer(*node);
            }
        }
        Target::Nobody
    }

    /// Whether it is for want of room that no majority of a partition's voters takes a new object.
    async fn is_full(&self, partition: Partition) -> bool {
        let Some(view) = self.cluster.view() else { return false };
        let quorum = view.quorum(partition);
        let answers = |node| node == self.cluster.me || self.cluster.peers.links.is_healthy(node);
        let is_full = |node| view.nodes.get(&node).is_some_and(|entry| entry.full);
        // A registry on the same disk is full too, and cannot say so of any node.
        let is_registry_current = is_full(self.cluster.me) || !self.store.is_full();
        if !quorum.is_majority(answers)
            || is_registry_current && quorum.is_majority(|node| answers(node) && !is_full(node))
        {
            return false;
        }
        // What the registry says may be old, and is while it is away.
        let ask = |node: &NodeId| {
            let node = *node;
            async move {
                let is_full = if node == self.cluster.me {
                    self.store.is_full()
                } else {
                    self.cluster.peers.census_of(node).await?.full
                };
                (!is_full).then_some(node)
            }
        };
        let with_room = Box::pin(join_all(quorum.voters().iter().map(ask))).await;
        !quorum.is_majority(|node| with_room.contains(&Some(node)))
    }

    /// Whether a new record of a partition is refused for lack of space.
    pub(crate) async fn lacks_room(&self, partition: Partition, reserve: Reserve) -> bool {
        match reserve {
            Reserve::All => false,
            Reserve::Half if !self.store.is_full() || *self.store.room().borrow() != Room::Scarce => false,
            Reserve::Half | Reserve::Nothing => self.is_full(partition).await,
        }
    }

    /// Errors if a change needs a time that the replicas' clocks do not give. Settings and plain deletes need none.
    pub fn check_clock(&self, name: &ObjectName, change: &Change, is_plain: bool) -> Result<Clock, Error> {
        let clock = self.cluster.clock(name.partition());
        match change {
            Change::Write { keep, .. } if !name.holds_rights() => self.cluster.check_clock(clock, *keep)?,
            Change::Delete(_) if !is_plain => self.cluster.check_clock(clock, Keep::default())?,
            _ => {}
        }
        Ok(clock)
    }

    /// One request to this node's leader, other than a write.
    pub(crate) async fn lead_here(
        &self,
        name: &ObjectName,
        operation: &Operation,
        deadline: Instant,
    ) -> Result<Done, Error> {
        let unix_ms = self.cluster.clock(name.partition()).stamp_unix_ms;
        let request = match operation {
            Operation::Outcome { op } => Request::Outcome { op: *op, unix_ms },
            Operation::Write(_) => return Err(unexpected()),
            Operation::Resolve { .. } | Operation::Inspect => Request::Resolve,
            Operation::Renew => Request::Renew { unix_ms },
            Operation::Ack(through) => {
                let own = Box::pin(timeout(HEDGE_AFTER, self.copies.own_copy(name, true))).await;
                let own = own.ok().and_then(Result::ok).flatten();
                let body = own.and_then(|(_, own)| {
                    Some(Box::new((own.version, own.object()?.body().inline().cloned()?)))
                });
                Request::Ack { through: *through, body }
            }
        };
        match self.proposer.lead(name, request, deadline).await {
            Answer::Committed(version) => {
                self.audit.tell_acknowledged(name, version);
                Ok(Done::Outcome(OutcomeAnswer::Committed(version)))
            }
            Answer::Fenced => Ok(Done::Outcome(OutcomeAnswer::Fenced)),
            Answer::Forgotten => Ok(Done::Outcome(OutcomeAnswer::Unknown)),
            Answer::Renewed => Ok(Done::Renewed),

            Answer::Chosen(held) if matches!(operation, Operation::Inspect) => {
                Ok(Done::Inspected(held.map(|(_, record)| record.head())))
            }
            Answer::Chosen(None) => Err(Error::not_found(None)),
            Answer::Chosen(Some((ballot, head))) => {
                let head_only = matches!(operation, Operation::Resolve { head_only: true });
                if head.object().is_none() {
                    return Err(Error::not_found(head.tombstone_version()));
                }
                let has_placeholder = head.object().is_some_and(Object::has_placeholder);
                let head = if has_placeholder { Arc::new(head.head()) } else { head };
                if head_only || head.is_whole() {
                    self.audit.tell_served(name, &head);
                    return Ok(Done::Record(Record::clone(&head)));
                }
                match self.copies.fetch(name, ballot, deadline).await {
                    Some(record) => {
                        self.audit.tell_served(name, &record);
                        Ok(Done::Record(record))
                    }
                    None => {
                        Box::pin(self.copies.check_some_copy_is_intact(name, head.version, deadline)).await?;
                        Err(Error::new(Code::Unavailable, "the object changed while it was read"))
                    }
                }
            }
            other => Err(self.failure(name, other)),
        }
    }

    /// The error that any request may end with.
    pub(crate) fn failure(&self, name: &ObjectName, answer: Answer) -> Error {
        match answer {
            Answer::ConditionFailed { object, tombstone } => {
                refused(Code::ConditionFailed(object)).with_tombstone(tombstone)
            }
            Answer::Refused(code) => refused(code),
            Answer::NotLeader(highest) => {
                self.cluster.note_term(name.partition(), highest);
                Error::new(Code::Unavailable, "another node took over")
            }
            Answer::Unavailable => Error::new(Code::Unavailable, "no quorum of replicas answered"),
            Answer::Crowded => Error::new(Code::Timeout, CROWDED),
            Answer::OutcomeUnknown => outcome_unknown(),
            _ => unexpected(),
        }
    }
}

pub(crate) const CROWDED: &str = "too many operations are queued on this key: retry later";

pub(crate) fn refused(code: Code) -> Error {
    let message = match &code {
        Code::ConditionFailed(Some(_)) => {
            "precondition failed: the key has a different version; read it before retrying"
        }
        Code::ConditionFailed(None) => "precondition failed: the object does not exist",
        Code::StaleOpId(_) => "the op id is older than the key's history: use a new one",
        Code::Fenced => "the operation was fenced and never took effect: retry with a new op id",
        _ => "too many operations are queued on this key or partition: retry later",
    };
    Error::new(code, message)
}

fn outcome_unknown() -> Error {
    Error::new(
        Code::OutcomeUnknown,
        "it may or may not have happened: call Outcome or retry, with the same op id",
    )
}

fn unexpected() -> Error {
    Error::new(Code::Internal, "unexpected response type from the leader")
}
