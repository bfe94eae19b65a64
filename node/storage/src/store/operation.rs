//! What a replica is asked to do through the store's writer, and what it answers.

use std::sync::Arc;

use bytes::Bytes;
use holdfast_core::history::Effect;
use holdfast_core::ids::{ObjectName, Partition};
use holdfast_core::record::{Object, Record};
use holdfast_core::register::{Digest, Purge};
use holdfast_core::term::{Ballot, ConfigVersion, Term, Version};

use super::error::StoreError;
use super::format::{self, Encoded};
use crate::store::wal::location::Location;
use crate::{LargeBody, storage_key};

/// One operation for the writer. Those of one asker are carried out in the order in which they were submitted.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ReplicaOp {
    /// Promise to follow no lower term in a partition.
    Prepare {
        /// The partition.
        partition: Partition,
        /// The term to promise.
        term: Term,
    },
    /// Promise a term that enough others have promised, whatever was promised before and is lost.
    Fence {
        /// The partition.
        partition: Partition,
        /// The term to promise.
        term: Term,
    },
    /// A leader's look at a key: promises its term first.
    Learn {
        /// The key.
        name: ObjectName,
        /// The term to promise before looking.
        term: Term,
        /// Whether the answer carries the body.
        with_body: bool,
    },
    /// Accept a proposal.
    Accept {
        /// The key.
        name: ObjectName,
        /// The proposal.
        ballot: Ballot,
        /// The whole record.
        record: Arc<Record>,
    },
    /// Store a record that is known to be chosen.
    Install {
        /// The key.
        name: ObjectName,
        /// The ballot at which it was chosen.
        ballot: Ballot,
        /// The whole record.
        record: Arc<Record>,
        /// The term of the last purge of the partition that was known when it was looked for.
        known: Term,
    },
    /// Have tombstones go, where they are held still.
    Purge {
        /// The partition.
        partition: Partition,
        /// The purge.
        purge: Purge,
        /// The keys, and the ballot of each tombstone.
        tombstones: Vec<(ObjectName, Ballot)>,
    },
    /// Take note of a purge that other replicas have carried out before this one had the partition.
    NotePurge {
        /// The partition.
        partition: Partition,
        /// The purge.
        purge: Purge,
    },
    /// Give up what is accepted for a key of a partition that this node is no replica of any more.
    Forget {
        /// The key.
        name: ObjectName,
        /// What it must hold for that.
        ballot: Ballot,
        /// The config by which it is none. Where a later one was promised, it may be one again, and keeps everything.
        config: ConfigVersion,
    },
}

impl ReplicaOp {
    /// The large body that its record names.
    pub fn large_body(&self) -> Option<LargeBody> {
        match self {
            Self::Accept { name, record, .. } | Self::Install { name, record, .. } => {
                LargeBody::of(name, record.object()?)
            }
            Self::Prepare { .. }
            | Self::Fence { .. }
            | Self::Learn { .. }
            | Self::Purge { .. }
            | Self::NotePurge { .. }
            | Self::Forget { .. } => None,
        }
    }
}

/// What a replica answers. Everything that it says is on disk.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ReplicaAnswer {
    /// To a prepare.
    Promised {
        /// The highest promised term now; equal to the asked one when that was promised.
        term: Term,
        /// What the replica holds of the partition at this moment.
        holds: Digest,
        /// Which tombstones have gone from it.
        purged: Purge,
    },
    /// To a learn: what is accepted; `None`: nothing yet.
    Learned(Option<(Ballot, Arc<Record>)>),
    /// To a learn: the term is followed, but damage has taken what was accepted.
    Lost,
    /// To a fence: it is promised, or something higher is. To an accept or install: it is on disk (or was already; for
    /// an install: or something newer is). To a forget: it is gone, or was replaced. To a purge: it is carried out.
    Stored,
    /// To a learn, accept or purge: this higher term was promised. To an install: there was a purge in this term, which
    /// was not known. Nothing changed.
    Refused(Term),
    /// To an accept: this higher ballot of the key was accepted before. Nothing changed.
    Superseded(Ballot),
}

/// Takes the answers of one submission, in the order of its operations. Called on the writer: it must not block.
pub(super) type OnDone = Box<dyn FnOnce(Vec<Result<ReplicaAnswer, StoreError>>) + Send>;

/// Calls back exactly once: with errors when the writer ends before it comes to the submission.
pub(super) struct Done {
    operations: usize,
    on_done: Option<OnDone>,
}

impl Done {
    pub(super) fn new(operations: usize, on_done: OnDone) -> Self {
        Self { operations, on_done: Some(on_done) }
    }

    pub(super) fn answer(mut self, answers: Vec<Result<ReplicaAnswer, StoreError>>) {
        if let Some(on_done) = self.on_done.take() {
            on_done(answers);
        }
    }

    pub(super) fn refuse(self, error: &StoreError) {
        let answers = vec![Err(error.clone()); self.operations];
        self.answer(answers);
    }
}

impl Drop for Done {
    fn drop(&mut self) {
        if let Some(on_done) = self.on_done.take() {
            on_done(vec![Err(StoreError::Closed); self.operations]);
        }
    }
}

/// An operation made ready for the writer by whoever submits it: checked, encoded and summed.
#[derive(Debug)]
pub(super) enum Task {
    Prepare {
        partition: Partition,
        term: Term,
    },
    Fence {
        partition: Partition,
        term: Term,
    },
    Learn {
        key: Vec<u8>,
        partition: Partition,
        term: Term,
        with_body: bool,
    },
    Accept {
        key: Vec<u8>,
        partition: Partition,
        ballot: Ballot,
        value: Encoded,
        /// It needs room that the key did not take before, unless the replica holds this ballot or a later one.
        grows_at: Option<Ballot>,
    },
    Install {
        key: Vec<u8>,
        partition: Partition,
        ballot: Ballot,
        value: Encoded,
        grows: bool,
        known: Term,
    },
    Purge {
        partition: Partition,
        purge: Purge,
        tombstones: Vec<(Vec<u8>, Ballot)>,
    },
    NotePurge {
        partition: Partition,
        purge: Purge,
    },
    Forget {
        key: Vec<u8>,
        partition: Partition,
        ballot: Ballot,
        config: ConfigVersion,
    },
    /// Appends the key's record again with this verified body, if that is still at `from` (`None`: in the legacy tables).
    Relocate {
        key: Vec<u8>,
        from: Option<Location>,
        body: Bytes,
    },
    /// Cannot be carried out.
    Refuse(StoreError),
}

impl Task {
    pub(super) fn new(operation: ReplicaOp) -> Self {
        match operation {
            ReplicaOp::Prepare { partition, term } => Self::Prepare { partition, term },
            ReplicaOp::Fence { partition, term } => Self::Fence { partition, term },
            ReplicaOp::Learn { name, term, with_body } => {
                Self::Learn { key: storage_key(&name), partition: name.partition(), term, with_body }
            }
            ReplicaOp::Forget { name, ballot, config } => {
                Self::Forget { key: storage_key(&name), partition: name.partition(), ballot, config }
            }
            ReplicaOp::Accept { name, ballot, record } => match check_whole(&record) {
                Err(what) => Self::Refuse(StoreError::NotWhole(what)),
                Ok(()) => {
                    let key = storage_key(&name);
                    let value = format::encode(&key, ballot, &record);
                    // What is completed, or written again with another history, is there already.
                    let is_new = record.version.0 == ballot && !is_revised_at(&record, ballot);
                    let grows = has_body(&record)
                        && (is_new || is_acknowledgement(&record, ballot))
                        && !name.holds_rights();
                    Self::Accept {
                        key,
                        partition: name.partition(),
                        ballot,
                        value,
                        grows_at: grows.then_some(record.version.0),
                    }
                }
            },
            ReplicaOp::Install { name, ballot, record, known } => match check_whole(&record) {
                Err(what) => Self::Refuse(StoreError::NotWhole(what)),
                Ok(()) => {
                    let key = storage_key(&name);
                    let value = format::encode(&key, ballot, &record);
                    Self::Install {
                        key,
                        partition: name.partition(),
                        ballot,
                        value,
                        grows: has_body(&record) && !name.holds_rights(),
                        known,
                    }
                }
            },
            ReplicaOp::Purge { partition, purge, tombstones } => {
                let stored = |(name, ballot): &(ObjectName, Ballot)| (storage_key(name), *ballot);
                Self::Purge { partition, purge, tombstones: tombstones.iter().map(stored).collect() }
            }
            ReplicaOp::NotePurge { partition, purge } => Self::NotePurge { partition, purge },
        }
    }

    /// The most that it takes in a log frame.
    pub(super) fn log_bytes(&self) -> usize {
        const FIXED: usize = 64;
        match self {
            Self::Accept { key, value, .. } | Self::Install { key, value, .. } => {
                FIXED + key.len() + value.head.len() + value.body.as_ref().map_or(0, Bytes::len)
            }
            Self::Forget { key, .. } => FIXED + key.len(),
            // The head is not known yet. A longer one makes the frame grow.
            Self::Relocate { key, body, .. } => 8 * FIXED + key.len() + body.len(),
            Self::Purge { tombstones, .. } => {
                FIXED + tombstones.iter().map(|(key, _)| FIXED + key.len()).sum::<usize>()
            }
            Self::Prepare { .. }
            | Self::Fence { .. }
            | Self::Learn { .. }
            | Self::NotePurge { .. }
            | Self::Refuse(_) => FIXED,
        }
    }
}

fn has_body(record: &Record) -> bool {
    record.object().is_some_and(|object| object.body().inline().is_some())
}

/// Removing the current version brings another one's body back. That must work on a full disk, or it could not be emptied.
fn is_revised_at(record: &Record, ballot: Ballot) -> bool {
    record.history.entries().iter().any(|(_, effect)| *effect == Effect::Revised(Version(ballot)))
}

/// Whether it repeats a put only to empty its outbox. Each put with a webhook is, so this must not bring a full replica the bodies
/// that it has refused. Fences, edits and the repairs of a later leader still may.
fn is_acknowledgement(record: &Record, ballot: Ballot) -> bool {
    let is_its_put = |(_, effect): &(_, Effect)| {
        matches!(effect, Effect::Added { .. }) && effect.version() == Some(record.version)
    };
    record.outbox.is_empty()
        && record.version.0.term == ballot.term
        && !is_revised_at(record, ballot)
        && record
            .history
            .entries()
            .iter()
            .rev()
            .take_while(|(_, effect)| *effect != Effect::Fenced)
            .any(is_its_put)
}

/// A replica acknowledges a record only if it holds every byte that the record names.
fn check_whole(record: &Record) -> Result<(), &'static str> {
    record.object().map_or(Ok(()), Object::check_whole)
}
