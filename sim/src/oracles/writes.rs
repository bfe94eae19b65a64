//! The writes in each key's chosen lineage, whatever their callers were told. The oracle `events` compares deliveries with them.

use std::collections::BTreeSet;

use holdfast_core::attribute::Attribute;
use holdfast_core::history::Effect;
use holdfast_core::ids::ObjectName;
use holdfast_core::record::Record;
use holdfast_core::term::{Ballot, Version};

use super::Oracles;
use super::key::Key;

/// One change of a key's current object.
pub(crate) struct Write {
    pub(crate) name: ObjectName,
    pub(crate) ballot: Ballot,
    /// `created`, `replaced` or `deleted`.
    pub(crate) kind: &'static str,
    /// Of the object that it wrote or removed.
    pub(crate) hash: [u8; 32],
}

impl Oracles {
    pub(crate) fn writes_in(&self, bucket: &str) -> Vec<Write> {
        let state = self.0.lock();
        state
            .keys
            .iter()
            .filter(|(name, _)| name.bucket.as_str() == bucket)
            .flat_map(|(name, key)| writes(name, key))
            .collect()
    }

    /// A key that still has events in its outbox, or is an entry of a queue.
    pub(crate) fn key_with_events(&self) -> Option<ObjectName> {
        let state = self.0.lock();
        let has_events = |(name, key): &(&ObjectName, &Key)| {
            let Some(chosen) = key.last_chosen() else { return false };
            // By what the replicas hold: a leader may crash before it learns that its acknowledgement is chosen.
            let held =
                state.replicas.values().map(|replica| replica.held(name)).filter(|held| *held >= chosen);
            held.map(|ballot| key.record(ballot)).any(|it| {
                !it.outbox.is_empty() || name.key.as_str().starts_with("events/") && it.object().is_some()
            })
        };
        state.keys.iter().find(has_events).map(|(name, _)| name.clone())
    }
}

fn writes(name: &ObjectName, key: &Key) -> Vec<Write> {
    // A proposal that another one was built on takes effect without ever being chosen by itself.
    let lineage = BTreeSet::from_iter(key.chosen_records().flat_map(|record| {
        let remembered = record.history.entries().iter().filter_map(|(_, effect)| effect.version());
        remembered
            .chain([record.version])
            .map(|version| version.0)
            .chain(record.outbox.iter().map(|event| event.ballot))
    }));
    let mut last = None;
    let write = |ballot| {
        let record = key.record(ballot);
        let (kind, object) =
            match (last.replace(record).filter(|old| old.object().is_some()), record.object()) {
                (None, new) => ("created", new?),
                (Some(old), None) => ("deleted", old.object()?),
                (Some(old), _) if old.version == record.version || is_edit(old, record, ballot) => {
                    return None;
                }
                (Some(_), Some(new)) => ("replaced", new),
            };
        Some(Write { name: name.clone(), ballot, kind, hash: object.hash })
    };
    lineage.into_iter().filter_map(write).collect()
}

fn is_edit(old: &Record, new: &Record, ballot: Ballot) -> bool {
    let [old_id, new_id] = [old, new].map(|record| Attribute::VERSION_ID.of(&record.object()?.headers));
    old_id == new_id
        && (new_id.is_some()
            || new.history.entries().iter().any(|(_, it)| *it == Effect::Revised(Version(ballot))))
}
