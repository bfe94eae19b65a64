//! The replica's side of CASPaxos. The rules are in [`holdfast_core::register::replica`]; the store applies them.

use std::sync::Arc;

use holdfast_core::error::{Code, Error, Invalid};
use holdfast_core::events::Queue;
use holdfast_core::feature_level::FeatureLevel;
use holdfast_core::ids::{ObjectName, OpId, Partition};
use holdfast_core::record::{Object, Record, State};
use holdfast_core::register::Purge;
use holdfast_core::sometimes;
use holdfast_core::term::{Ballot, Term};
use holdfast_core::versions::may_displace;
use holdfast_proto::v1;
use holdfast_proto::v1::peer_reply::Body as Reply;
use node_blobs::{Arriving, Blobs, Holding};
use node_cluster::{Cluster, CopyPacer};
use node_env::tasks;
use node_storage::name_of;
use node_storage::store::{ReplicaAnswer, ReplicaOp, Store, StoreError};

use crate::audit::Audit;
use crate::changes::hints::Hints;
use crate::events::backlog::Backlog;

pub(crate) type Respond = Box<dyn FnOnce(Reply) + Send>;

/// Keys, and the ballots of their tombstones.
pub type Tombstones = Vec<(ObjectName, Ballot)>;

/// Promises, accepts and installs on the own store. A record that names an upload waits for its bytes.
pub struct Acceptor {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) store: Store,
    pub(crate) blobs: Arc<Blobs>,
    pub(crate) pacer: Arc<CopyPacer>,
    pub(crate) audit: Audit,
    pub(crate) hints: Arc<Hints>,
    pub(crate) backlog: Arc<Backlog>,
}

impl Acceptor {
    /// What the own replica holds of a key, in a term: at once where that term is promised already (durably, so that
    /// nothing of an older term can be accepted any more), by the store's writer where it must be promised first.
    pub(crate) fn learn(
        self: &Arc<Self>,
        name: ObjectName,
        term: Term,
        with_body: bool,
        on_done: impl FnOnce(Result<ReplicaAnswer, StoreError>) + Send + 'static,
    ) {
        if !self.has_promised(&name, term) {
            return self.submit(ReplicaOp::Learn { name, term, with_body }, on_done);
        }
        let this = self.clone();
        if with_body && self.store.is_unrecoverable(&name, term.config) && self.completes_unrecoverable(&name)
        {
            drop(tasks::spawn(async move { on_done(this.learn_with_placeholder(name, term).await) }));
            return;
        }
        self.store.read_then(name.clone(), with_body, move |holds| {
            // Still: what was read is of no later term. What is lost, the store may be able to say so.
            if !this.has_promised(&name, term) || matches!(holds, Err(StoreError::Lost)) {
                return this.submit(ReplicaOp::Learn { name, term, with_body }, on_done);
            }
            if holds.is_ok() {
                this.audit.tell_stood_by(&name, term);
            }
            on_done(holds.map(|holds| {
                ReplicaAnswer::Learned(holds.map(|(ballot, record)| (ballot, Arc::new(record))))
            }));
        });
    }

    /// As [`Self::learn`], with a placeholder if the body is still corrupt.
    async fn learn_with_placeholder(
        &self,
        name: ObjectName,
        term: Term,
    ) -> Result<ReplicaAnswer, StoreError> {
        let learn = |with_body| self.store.apply(ReplicaOp::Learn { name: name.clone(), term, with_body });
        let head = learn(false).await?;
        let whole = learn(true).await;
        let (ReplicaAnswer::Learned(Some((ballot, record))), Err(StoreError::Integrity(_))) = (&head, &whole)
        else {
            return whole;
        };
        // The error must be that of this very record's body.
        if learn(false).await? != head || !self.store.is_unrecoverable(&name, term.config) {
            return whole;
        }
        let mut record = Record::clone(record);
        let State::Object(object) = &mut record.state else { return whole };
        sometimes!("a leader is given a placeholder for an unrecoverable body");
        object.set_placeholder();
        Ok(ReplicaAnswer::Learned(Some((*ballot, Arc::new(record)))))
    }

    fn completes_unrecoverable(&self, name: &ObjectName) -> bool {
        self.cluster.view().is_some_and(|view| view.layout.completes_unrecoverable(name.partition()))
    }

    /// In a coded partition, an outdated leader can leave a half-written copy of a version whose shards are deleted already. It must be
    /// completed before it can be collected, and nobody reads it meanwhile.
    fn may_be_stray_copy(&self, name: &ObjectName) -> bool {
        name.bucket.is_shadow() && self.blobs.coder.is_in_use()
    }

    /// Whether the own replica stands by this term: durably, and by no later one.
    fn has_promised(&self, name: &ObjectName, term: Term) -> bool {
        self.store.promised(name.partition()) == term
    }

    /// One operation for the own replica. A full queue answers as overloaded: whoever needs it asks again.
    fn submit(
        &self,
        op: ReplicaOp,
        on_done: impl FnOnce(Result<ReplicaAnswer, StoreError>) + Send + 'static,
    ) {
        self.store.try_submit(vec![op], move |mut answers| {
            on_done(answers.pop().unwrap_or(Err(StoreError::Closed)));
        });
    }

    /// Accepts or installs a record: one that names an upload once its bytes are here.
    pub fn submit_record(
        self: &Arc<Self>,
        op: ReplicaOp,
        on_done: impl FnOnce(Result<ReplicaAnswer, StoreError>) + Send + 'static,
    ) {
        if let ReplicaOp::Install { record, .. } = &op {
            self.pacer.count(record.body_len());
        }
        let (ReplicaOp::Accept { name, ballot, record, .. }
        | ReplicaOp::Install { name, ballot, record, .. }) = &op
        else {
            return self.submit(op, on_done);
        };
        // A replica that is cut off from the registry learns the level this way.
        if record.versions.is_some() || !record.outbox.is_empty() || name.bucket.is_shadow() {
            self.cluster.peers.identity.gate.raise(FeatureLevel::USAGE);
        } else if record.object().is_some_and(|object| !object.headers.is_empty()) {
            self.cluster.peers.identity.gate.raise(FeatureLevel::HEADERS);
        }
        let hint = (!name.bucket.is_shadow()).then(|| (self.hints.clone(), name.clone()));
        let (backlog, ballot, wait_ms) =
            (self.backlog.clone(), *ballot, self.backlog.wait_ms(name, *ballot, record));
        let is_accept = matches!(op, ReplicaOp::Accept { .. });
        let on_done = move |answer| {
            match &answer {
                Ok(ReplicaAnswer::Refused(promised)) if is_accept => {
                    assert!(*promised > ballot.term, "only a later promise refuses a proposal");
                }
                Ok(ReplicaAnswer::Superseded(held)) => {
                    assert!(*held > ballot, "only a later ballot supersedes one");
                }
                _ => {}
            }
            if let (Ok(ReplicaAnswer::Stored), Some((hints, name))) = (&answer, hint) {
                backlog.on_stored(&name, ballot, wait_ms);
                if Queue::of(&name).is_none() {
                    hints.on_stored(name);
                }
            }
            on_done(answer);
        };
        // A large body may take hours to copy. What its record displaces is set aside afterwards.
        if !may_displace(name, record)
            || record.object().is_some_and(|object| object.body().upload().is_some())
        {
            return self.store_with_body(op, on_done);
        }
        let this = self.clone();
        let name = name.clone();
        let record = record.clone();
        tasks::spawn(async move {
            this.blobs.displaced.set_aside(&name, ballot, &record).await;
            this.store_with_body(op, on_done);
        });
    }

    /// Stores the record of an accept or an install, once this replica has its body.
    fn store_with_body(
        self: &Arc<Self>,
        op: ReplicaOp,
        on_done: impl FnOnce(Result<ReplicaAnswer, StoreError>) + Send + 'static,
    ) {
        let (ReplicaOp::Accept { name, ballot, record } | ReplicaOp::Install { name, ballot, record, .. }) =
            &op
        else {
            unreachable!("only these operations have a record");
        };
        if record.object().is_some_and(Object::has_placeholder) {
            let store = self.store.clone();
            let name = name.clone();
            drop(tasks::spawn(async move {
                let answer = store.apply(op).await;
                // This read records the body as corrupt. A start finds that again only after a checkpoint.
                drop(store.read_aside(&name, true).await);
                store.checkpoint_soon();
                on_done(answer);
            }));
            return;
        }
        if record.object().is_none_or(|object| object.body().upload().is_none()) {
            return self.submit(op, on_done);
        }
        let holding = if matches!(op, ReplicaOp::Install { .. }) {
            Holding::Copy
        } else if record.version.0 != *ballot
            && (self.completes_unrecoverable(name) || self.may_be_stray_copy(name))
        {
            Holding::Completion
        } else {
            Holding::Proposal
        };
        let this = self.clone();
        let register = name.clone();
        let ballot = *ballot;
        let record = record.clone();
        tasks::spawn(async move {
            let Some(held) =
                this.blobs.hold(Arriving { register: &register, ballot, record: &record, holding }).await
            else {
                sometimes!("a replica cannot accept a record because it lacks the bytes");

                return on_done(Err(StoreError::NotWhole(
                    "this replica does not have the object's data yet",
                )));
            };
            if may_displace(&register, &record) {
                Box::pin(this.blobs.displaced.set_aside(&register, ballot, &record)).await;
            }
            let answer = this.store.apply(op).await;
            // A newer one may have taken its place before it came.
            let is_past = matches!(answer, Ok(ReplicaAnswer::Stored | ReplicaAnswer::Superseded(_)));
            on_done(answer);
            if is_past {
                held.on_named(&register).await;
            }
        });
    }

    pub(crate) fn on_accept(self: &Arc<Self>, accept: v1::Accept, reply: Respond) {
        match stored_op(&accept.bucket, &accept.key, accept.ballot, accept.record) {
            Ok((name, ballot, _)) if !self.cluster.knows(name.partition(), ballot.term) => {
                reply(config_unknown());
            }
            Ok((name, ballot, record)) => {
                let op = ReplicaOp::Accept { name, ballot, record: Arc::new(record) };
                self.submit_record(op, move |answer| reply(accept_reply(answer)));
            }
            Err(invalid) => reply(Reply::Error((&Error::from(invalid)).into())),
        }
    }

    pub(crate) fn on_install(self: &Arc<Self>, install: v1::Install, reply: Respond) {
        match stored_op(&install.bucket, &install.key, install.ballot, install.record) {
            Ok((name, ballot, record)) => {
                // A version that knows no purges does not tell.
                let known = install.known.and_then(|known| known.try_into().ok()).unwrap_or(Term::ZERO);
                let op = ReplicaOp::Install { name, ballot, record: Arc::new(record), known };
                self.submit_record(op, move |answer| {
                    reply(answer.map_or_else(store_error, |_| Reply::Install(v1::InstallReply {})));
                });
            }
            Err(invalid) => reply(Reply::Error((&Error::from(invalid)).into())),
        }
    }

    /// What a leader asks of this replica.
    pub fn on_purge(self: &Arc<Self>, asked: v1::Purge, reply: impl FnOnce(Reply) + Send + 'static) {
        let only_ask = asked.only_ask;
        let (partition, purge, tombstones) = match purge_of(asked) {
            Ok(purge) => purge,
            Err(invalid) => return reply(Reply::Error((&Error::from(invalid)).into())),
        };
        let refused = || {
            let error = Error::new(Code::Unavailable, "this replica follows another leader");
            Reply::Error((&error).into())
        };
        if only_ask {
            let this = self.clone();
            tasks::spawn(async move {
                let mut lacking = Vec::new();
                for ((name, tombstone), at) in tombstones.iter().zip(0..) {
                    let held = this.store.read_aside(name, false).await;
                    if !held.is_ok_and(|held| held.is_some_and(|(held, _)| held == *tombstone)) {
                        lacking.push(at);
                    }
                }
                // Now, after the look: from here on no proposal from before these tombstones is taken.
                let is_due = purge.is_due(this.store.promised(partition));
                reply(if is_due { Reply::Purge(v1::PurgeReply { lacking }) } else { refused() });
            });
            return;
        }
        self.submit(ReplicaOp::Purge { partition, purge, tombstones }, move |answer| {
            reply(match answer {
                Ok(ReplicaAnswer::Stored) => Reply::Purge(v1::PurgeReply::default()),
                Ok(_) => refused(),
                Err(error) => Reply::Error((&Error::from(error)).into()),
            });
        });
    }

    /// `on_promised` is called for each term that is promised, before the reply.
    pub(crate) fn on_prepare(
        self: &Arc<Self>,
        prepare: v1::Prepare,
        on_promised: impl Fn(Partition, Term) + Send + 'static,
        reply: Respond,
    ) {
        let items = prepare.items.into_iter().map(|item| {
            let term = item.term.ok_or(Invalid::new("a prepare without a term"))?;
            Ok((Partition::new(item.partition)?, Term::try_from(term)?))
        });
        let items: Vec<_> = match items.collect::<Result<_, Invalid>>() {
            Ok(items) => items,
            Err(invalid) => return reply(Reply::Error((&Error::from(invalid)).into())),
        };
        let (items, unknown): (Vec<_>, Vec<_>) =
            items.into_iter().partition(|(partition, term)| self.cluster.knows(*partition, *term));
        let config_unknown = !unknown.is_empty();
        if items.is_empty() {
            return reply(Reply::Prepare(v1::PrepareReply { config_unknown, ..Default::default() }));
        }
        let lost = self.store.lost();
        let promise_lost = items
            .iter()
            .filter(|(partition, _)| lost.as_ref().is_some_and(|lost| !lost.votes(*partition)))
            .map(|(partition, _)| u32::from(partition.number()))
            .collect();
        let asked = items.clone();
        let store = self.store.clone();
        let ops = items.into_iter().map(|(partition, term)| ReplicaOp::Prepare { partition, term });
        self.store.try_submit(ops.collect(), move |answers| {
            let promised =
                asked.into_iter().zip(answers).filter_map(|((partition, asked), answer)| match answer {
                    Ok(ReplicaAnswer::Promised { term, holds, purged }) => {
                        assert!(term >= asked, "a replica promises the asked term, or names a later one");
                        debug_assert!(
                            store.promised(partition) >= term,
                            "a promise is reported once it is durable"
                        );
                        if term == asked {
                            on_promised(partition, term);
                        }
                        Some(v1::prepare_reply::Item {
                            partition: u32::from(partition.number()),
                            promised: Some(term.into()),
                            digest: holds.0.to_be_bytes().to_vec().into(),
                            purged: (purged.term != Term::ZERO).then(|| purged.term.into()),
                            forgotten: purged.forgotten.to_bytes().to_vec().into(),
                        })
                    }
                    _ => None,
                });
            reply(Reply::Prepare(v1::PrepareReply {
                items: promised.collect(),
                config_unknown,
                promise_lost,
            }));
        });
    }

    pub(crate) fn on_read(self: &Arc<Self>, read: v1::Read, reply: Respond) {
        let name = match ObjectName::stored(&read.bucket, &read.key) {
            Ok(name) => name,
            Err(invalid) => return reply(Reply::Error((&Error::from(invalid)).into())),
        };
        match read.term.map(Term::try_from) {
            Some(Ok(term)) if !self.cluster.knows(name.partition(), term) => reply(config_unknown()),
            Some(Ok(term)) => {
                self.learn(name, term, read.with_body, move |answer| reply(learn_reply(answer)));
            }
            Some(Err(invalid)) => reply(Reply::Error((&Error::from(invalid)).into())),
            None => {
                let (store, partition) = (self.store.clone(), name.partition());
                self.store.read_then(name, read.with_body, move |holds| {
                    let promised = store.promised(partition);
                    // After the read: who follows a later config may have given up what it held.
                    if promised.config.0 > read.config {
                        sometimes!("a read counts by an older config than a replica has promised");
                        let refused = Some(promised.into());
                        return reply(Reply::Read(v1::ReadReply { refused, ..v1::ReadReply::default() }));
                    }
                    reply(match holds {
                        Ok(holds) => {
                            Reply::Read(read_reply(holds.as_ref().map(|(ballot, record)| (*ballot, record))))
                        }
                        Err(error) => store_error(error),
                    });
                });
            }
        }
    }
}

fn stored_op(
    bucket: &str,
    key: &str,
    ballot: Option<v1::Ballot>,
    record: Option<v1::Record>,
) -> Result<(ObjectName, Ballot, Record), Invalid> {
    let name = ObjectName::stored(bucket, key)?;
    let ballot = ballot.ok_or(Invalid::new("a proposal without a ballot"))?.try_into()?;
    let record = record.ok_or(Invalid::new("a proposal without a record"))?.try_into()?;
    Ok((name, ballot, record))
}

fn read_reply(holds: Option<(Ballot, &Record)>) -> v1::ReadReply {
    match holds {
        Some((ballot, record)) => {
            v1::ReadReply { refused: None, accepted: Some(ballot.into()), record: Some(record.into()) }
        }
        None => v1::ReadReply::default(),
    }
}

fn learn_reply(answer: Result<ReplicaAnswer, StoreError>) -> Reply {
    match answer {
        Ok(ReplicaAnswer::Learned(holds)) => {
            Reply::Read(read_reply(holds.as_ref().map(|(ballot, record)| (*ballot, &**record))))
        }
        Ok(ReplicaAnswer::Lost) => Reply::Lost(v1::Lost {}),
        Ok(ReplicaAnswer::Refused(higher)) => {
            Reply::Read(v1::ReadReply { refused: Some(higher.into()), ..v1::ReadReply::default() })
        }
        Ok(_) => unexpected(),
        Err(error) => store_error(error),
    }
}

fn accept_reply(answer: Result<ReplicaAnswer, StoreError>) -> Reply {
    let (refused, superseded) = match answer {
        Ok(ReplicaAnswer::Stored) => (None, None),
        Ok(ReplicaAnswer::Refused(higher)) => (Some(higher.into()), None),
        Ok(ReplicaAnswer::Superseded(higher)) => (None, Some(higher.into())),
        Ok(_) => return unexpected(),
        Err(error) => return store_error(error),
    };
    Reply::Accept(v1::AcceptReply { refused, superseded })
}

/// Nothing is promised under a config that is not known here.
fn config_unknown() -> Reply {
    sometimes!("a replica is asked under a config that it does not know");
    Reply::ConfigUnknown(v1::ConfigUnknown {})
}

fn store_error(error: StoreError) -> Reply {
    Reply::Error((&Error::from(error)).into())
}

fn unexpected() -> Reply {
    Reply::Error((&Error::new(Code::Internal, "unexpected response type from the store")).into())
}

fn purge_of(asked: v1::Purge) -> Result<(Partition, Purge, Tombstones), Invalid> {
    let partition = Partition::new(asked.partition)?;
    let term = asked.term.ok_or(Invalid::new("a purge without a term"))?.try_into()?;
    let tombstones = asked.tombstones.into_iter().map(|tombstone| {
        let name = name_of(&tombstone.key).filter(|name| name.partition() == partition);
        let name = name.ok_or(Invalid::new("a purge of a key that is invalid or outside its partition"))?;
        let ballot = tombstone.ballot.ok_or(Invalid::new("a tombstone without a ballot"))?;
        Ok((name, ballot.try_into()?))
    });
    let purge = Purge { term, forgotten: OpId::from_slice(&asked.forgotten)? };
    Ok((partition, purge, tombstones.collect::<Result<_, Invalid>>()?))
}
