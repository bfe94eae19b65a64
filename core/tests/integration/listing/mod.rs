//! The listing merge: step tests that compare exact effects, and any cluster against a brute-force model.

mod model;
mod steps;

use holdfast_core::history::History;
use holdfast_core::ids::{NodeId, ObjectKey, Partition};
use holdfast_core::listing::{Effect, Entry, ListMerge, Tombstones};
use holdfast_core::placement::{Layout, PartitionLayout};
use holdfast_core::record::{CONTENT_TYPE_DEFAULT, Object, Record, State};
use holdfast_core::term::{Ballot, ConfigVersion, Term, Version};

/// A layout whose partition `n` has the replicas `replicas[n % replicas.len()]`.
fn layout(replicas: &[Vec<NodeId>]) -> Layout {
    let partitions = Partition::all()
        .map(|partition| PartitionLayout {
            config: ConfigVersion(1),
            coding: Default::default(),
            replicas: replicas[partition.index() % replicas.len()].clone(),
            next: None,
        })
        .collect();
    Layout {
        cluster: 0,
        version: 1,
        replication: 3,
        code: None,
        paused: false,
        nodes: Default::default(),
        partitions,
        queued: Default::default(),
    }
}

fn key(text: &str) -> ObjectKey {
    ObjectKey::new(text).unwrap()
}

fn ballot(seq: u64) -> Ballot {
    Ballot { term: Term::ZERO.next(ConfigVersion(1), NodeId(1)), seq }
}

fn object() -> Object {
    Object {
        size: 3,
        content_type: CONTENT_TYPE_DEFAULT.to_string(),
        headers: Default::default(),
        metadata: Default::default(),
        hash: [7; 32],
        modified_unix_ms: 0,
        upload: None,
        body: None,
    }
}

fn record(seq: u64, live: bool) -> Record {
    let state = if live { State::Object(object()) } else { State::Tombstone { deleted_unix_ms: 0 } };
    Record {
        version: Version(ballot(seq)),
        state,
        history: History::default(),
        versions: None,
        outbox: Vec::new(),
    }
}

fn entry(text: &str, seq: u64, live: bool) -> Entry {
    Entry { key: key(text), ballot: ballot(seq), record: record(seq, live) }
}

/// Gives the merge a page with its tombstones apart.
fn on_split(merge: &mut ListMerge, node: NodeId, page: Vec<Entry>, complete: bool) -> Vec<Effect> {
    let (live, deleted): (Vec<_>, Vec<_>) =
        page.into_iter().partition(|entry| entry.record.object().is_some());
    let mut tombstones = Tombstones::default();
    deleted.iter().for_each(|entry| tombstones.push(entry.key.as_str(), entry.ballot));
    merge.on_split_page(node, live, tombstones, complete)
}
