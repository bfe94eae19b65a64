//! What the store tells a witness: what it found when it was opened, what has become durable, what it says it holds.

use bytes::Bytes;
use holdfast_core::ids::{NodeId, ObjectName, Partition};
use holdfast_core::partition_set::PartitionSet;
use holdfast_core::record::{Body, Record, State};
use holdfast_core::term::{Ballot, ConfigVersion, Term};
use node_env::witness::{Fact, Recovered};

use super::error::StoreError;
use super::format;
use super::shared::Shared;
use crate::name_of;
use crate::store::index::memtable::Entry;
use crate::store::index::scan;
use crate::store::wal::fact::Placed;

/// What a witness is told once a frame is durable.
pub(super) enum Judged {
    Promised {
        partition: Partition,
        term: Term,
    },
    /// `installed`: it was handed on as chosen.
    Stored {
        key: Vec<u8>,
        placed: Placed,
        installed: bool,
    },
    /// It holds nothing of the key any more.
    Forgotten {
        key: Vec<u8>,
    },
    /// It has dropped the tombstone of a key.
    Purged {
        key: Vec<u8>,
        ballot: Ballot,
        config: ConfigVersion,
    },
    /// A leader's question is answered.
    Learned {
        key: Vec<u8>,
        term: Term,
    },
}

/// The store was opened.
pub(super) fn opened(shared: &Shared, node: NodeId) {
    if !shared.witness.is_watching() {
        return;
    }
    let holds = scan::all(shared).ok().map(|rows| {
        let held = rows.into_iter().filter_map(|(key, entry)| {
            let record = entry.and_then(|entry| {
                format::decode_entry(&key, &entry, false).map(|record| (entry.ballot, record))
            });
            Some(Recovered { name: name_of(&key)?, held: record.ok() })
        });
        held.collect::<Vec<_>>()
    });
    if shared.is_damaged() {
        // It is opened again, to be mended, before it says anything.
        return;
    }
    let published = shared.published.read();
    shared.witness.sees(Fact::Opened {
        node,
        promised: &published.promised,
        purged: &published.purged,
        holds: holds.as_deref(),
        lost: published.lost.as_deref(),
    });
}

/// What was lost of some partitions has come back, as far as it was chosen.
pub(super) fn refilled(shared: &Shared, partitions: &PartitionSet) {
    if shared.witness.is_watching() {
        shared.witness.sees(Fact::Refilled { partitions });
    }
}

/// A frame has become durable.
pub(super) fn committed(shared: &Shared, frame: &Bytes, judged: &[Judged]) {
    for judged in judged {
        match judged {
            Judged::Promised { partition, term } => {
                shared.witness.sees(Fact::Promised { partition: *partition, term: *term });
            }
            Judged::Stored { key, placed, installed } => {
                let (_, entry) = placed.entry(frame);
                let (Some(name), Ok(record)) = (name_of(key), unverified_record(key, &entry)) else {
                    tracing::error!(key = format::readable(key), "newly stored data cannot be read back");
                    continue;
                };
                let (ballot, installed) = (entry.ballot, *installed);
                shared.witness.sees(Fact::Accepted { name: &name, ballot, record: &record, installed });
            }
            Judged::Forgotten { key } => {
                if let Some(name) = name_of(key) {
                    shared.witness.sees(Fact::Forgot { name: &name });
                }
            }
            Judged::Purged { key, ballot, config } => {
                if let Some(name) = name_of(key) {
                    let (ballot, config) = (*ballot, *config);
                    shared.witness.sees(Fact::Purged { name: &name, ballot, config });
                }
            }
            Judged::Learned { key, term } => {
                if let Some(name) = name_of(key) {
                    shared.witness.sees(Fact::StoodBy { name: &name, term: *term });
                }
            }
        }
    }
}

/// An entry's record with the stored body, which the witness judges.
fn unverified_record(key: &[u8], entry: &Entry) -> Result<Record, StoreError> {
    let Some(body) = &entry.body else { return format::decode_entry(key, entry, true) };
    let mut record = format::decode_entry(key, entry, false)?;
    if let State::Object(object) = &mut record.state {
        object.set_body(Body::Inline(body));
    }
    Ok(record)
}

/// The store says what it holds of a key.
pub(super) fn told(shared: &Shared, name: &ObjectName, ballot: Option<Ballot>) {
    if shared.witness.is_watching() {
        shared.witness.sees(Fact::Told { name, ballot: ballot.unwrap_or(Ballot::ZERO) });
    }
}
