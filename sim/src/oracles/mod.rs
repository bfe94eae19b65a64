//! White-box oracles: what nodes do that binds them, checked across all nodes at the moment when they do it.
//!
//! What clients see cannot show that a promise was forgotten at a restart, or that a record was never synced: the run
//! has to go on in just the wrong way for it to matter. The nodes therefore tell a witness ([`node::env::witness`])
//! what they promise, accept, count and answer, and the oracles hold every fact against the facts of all nodes before
//! it:
//!
//! | oracle | what must hold |
//! |---|---|
//! | [`KEPT`] | what a replica has acknowledged it still has after every restart, and says so when asked |
//! | [`ONE_RECORD`] | one ballot of one key is one record, wherever it is proposed, held or chosen |
//! | [`LAYOUTS`] | a running node counts by layouts that follow one another, and promises nothing under one that it does not know |
//! | [`MAJORITIES`] | who counts a majority has one, of replicas that really promised or hold it; each meets the ones before |
//! | [`HANDED_OVER`] | who holds a partition from a layout on holds, by majority, all that was chosen there before; a former replica drops a key only when older configs are fenced |
//! | [`PROMISES`] | nobody accepts below its promise, and no term is led in twice |
//! | [`NO_INVENTION`] | nobody holds what its ballot's leader did not propose, nobody proposes in a term that it does not lead |
//! | [`ONLY_CHOSEN`] | what is answered was chosen |
//! | [`LINEAGE`] | each record that is chosen is built on the one chosen before it |
//! | [`NEVER`] | what a client was told did nothing, and never will, has no effect in what is chosen |
//! | [`PURGED`] | a tombstone goes only when all voters have it, and nothing from before it comes back |
//! | [`BYTES`] | every body that is stored or answered has the hash and the size that its head names |
//! | [`VERSIONS`] | each version that a key keeps has a chosen copy with its hash, tags and lock |
//!
//! They know nothing of the product's own rules for majorities, promises and histories: a mistake there is not repeated
//! here. They keep every proposal of a run, which is right for runs of minutes.

mod bodies;
#[cfg(test)]
mod cluster;
mod facts;
mod health;
mod key;
mod lag;
mod placed;
mod replica;
mod terms;
#[cfg(test)]
mod tests;
mod usage;
mod versions;
mod writes;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use holdfast_core::ids::{NodeId, ObjectName, OpId, Partition, SYSTEM_BUCKET};
use holdfast_core::partition_set::PartitionSet;
use holdfast_core::placement::Layout;
use holdfast_core::record::{Object, Record};
use holdfast_core::register::{Lost, Purge};
use holdfast_core::term::{Ballot, Term};
use node::env::witness::{Fact, Recovered, Witness};
use node::uploads::LargeBody;
use parking_lot::Mutex;

use crate::excuses::{Check, Excuse};
use crate::hooks;
use facts::OfNode;
use key::Key;
use replica::Replica;
use terms::{Configs, LayoutId, Terms};
pub(crate) use versions::MIRRORED;

/// A tombstone goes only when nobody needs it any more.
pub const PURGED: &str = "purged";
/// What a replica has acknowledged, it still has.
pub const KEPT: &str = "kept";
/// One ballot, one record.
pub const ONE_RECORD: &str = "one-record";
/// Majorities are what they are said to be, and meet.
pub const MAJORITIES: &str = "majorities";
/// Layouts follow one another.
pub const LAYOUTS: &str = "layouts";
/// Nothing is left behind by a move.
pub const HANDED_OVER: &str = "handed-over";
/// Promises bind.
pub const PROMISES: &str = "promises";
/// Nothing comes from nowhere.
pub const NO_INVENTION: &str = "no-invention";
/// Only what is chosen is shown.
pub const ONLY_CHOSEN: &str = "only-chosen";
/// Records are built on one another.
pub const LINEAGE: &str = "lineage";
/// What a client was told did not happen never does.
pub const NEVER: &str = "never";
/// Bodies have their hashes.
pub const BYTES: &str = "bytes";
/// Kept versions have their copies.
pub const VERSIONS: &str = "versions";

/// Something that must not be, in the words of one who has to find out why.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Violation {
    /// Which oracle found it.
    pub oracle: &'static str,
    /// One English sentence.
    pub sentence: String,
    /// The host whose fact it was.
    pub node: String,
    /// The key that it is about, as `bucket/key`; `None`: a whole partition.
    pub key: Option<String>,
    /// When.
    pub at: Duration,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "oracle {}: {}", self.oracle, self.sentence)
    }
}

/// What a check finds, before it is known whose fact it was.
struct Wrong {
    oracle: &'static str,
    sentence: String,
}

fn wrong(oracle: &'static str, sentence: impl Into<String>) -> Wrong {
    Wrong { oracle, sentence: sentence.into() }
}

/// The oracles of one world. Clones are the same oracles.
#[derive(Clone, Default)]
pub struct Oracles(Arc<Mutex<State>>);

#[derive(Clone, Default)]
struct State {
    facts: u64,
    hosts: BTreeMap<String, Host>,
    replicas: BTreeMap<NodeId, Replica>,
    configs: Configs,
    terms: BTreeMap<Partition, Terms>,
    keys: BTreeMap<ObjectName, Key>,
    /// Where the settings and other system records are that nodes have read or written.
    system_partitions: BTreeSet<Partition>,
    violation: Option<Violation>,
    /// An operator goes on without what is lost.
    accepts_loss: bool,
    /// The hashes of the bodies of which no intact copy is left.
    unrecoverable: BTreeSet<[u8; 32]>,
    /// What a host holds at its first start was proposed before the run.
    inherits: bool,
}

/// A machine. Its disk may be emptied: then another node lives there.
#[derive(Clone, Default)]
struct Host {
    node: Option<NodeId>,
    /// How often a store was opened here.
    lives: u64,
    /// The layout that its node has counted by in this life.
    layout: LayoutId,
    /// Its disk has not kept what it said it would.
    excused: bool,
    /// Its disk has refused to be read.
    misreads: bool,
    /// And the node came back without some of it, or so that nobody can tell.
    has_forgotten: bool,
    /// The partitions in which its store knows of lost records, and has not refilled them.
    refilling: PartitionSet,
}

impl Oracles {
    /// Oracles that have seen nothing.
    pub fn new() -> Self {
        Self::default()
    }

    /// Whom the node on `host` is to tell: for its environment, one for each of its processes or one for all.
    pub fn for_node(&self, host: &str) -> Arc<dyn Witness> {
        Arc::new(OfNode { host: host.to_owned(), oracles: self.clone() })
    }

    /// `client` was told that an operation on a key had no effect and never will.
    pub fn never(&self, client: &str, name: &ObjectName, op: OpId) {
        let state = &mut *self.0.lock();
        let key = state.keys.entry(name.clone()).or_insert_with(|| Key::new(name));
        if let (Err(Wrong { oracle, sentence }), None) = (key.on_never(op), &state.violation) {
            let sentence = state.with_names(&format!("{name}: the cluster {sentence}"));
            let (node, key) = (client.to_owned(), Some(name.to_string()));
            state.violation = Some(Violation { oracle, sentence, node, key, at: hooks::now() });
        }
    }

    /// The disk of `host` lies, or loses what it had synced: that its node knows less when it is opened next is not the
    /// node's fault. Such a node must not take part any more ([`Self::has_forgotten`]).
    pub fn excuse_disk(&self, host: &str) {
        self.0.lock().hosts.entry(host.to_owned()).or_default().excused = true;
    }

    /// An operator is about to go on without nodes that are lost, where they were most replicas of a partition, or the
    /// only ones that could tell what damage has taken from another.
    pub fn accept_loss(&self) {
        let mut state = self.0.lock();
        state.terms.values_mut().for_each(Terms::forget_majorities);
        state.accepts_loss = true;
    }

    /// Every copy of this body is corrupt or lost, so a replica may copy its record with a placeholder.
    pub fn expect_unrecoverable(&self, body: &[u8]) {
        self.0.lock().unrecoverable.insert(*blake3::hash(body).as_bytes());
    }

    /// The nodes start from folders that another version wrote.
    pub(crate) fn inherit(&self) {
        self.0.lock().inherits = true;
    }

    /// What the node on `host` finds when it opens its store, it may not be able to read: it has to say so.
    pub fn expect_misreading(&self, host: &str) {
        self.0.lock().hosts.entry(host.to_owned()).or_default().misreads = true;
    }

    /// Whether a node with an excused disk was opened and knew less than it had acknowledged, or could not be read
    /// through. Whoever runs it must end it before it speaks: a voter without memory is beyond what any protocol of
    /// this sort promises to survive. What it says all the same is held against what it had acknowledged.
    pub fn has_forgotten(&self, host: &str) -> bool {
        self.0.lock().hosts.get(host).is_some_and(|host| host.has_forgotten)
    }

    /// The large objects that the records on `host` name; `None`: not all of its records are known.
    pub fn large_bodies_of(&self, host: &str) -> Option<Vec<LargeBody>> {
        let state = self.0.lock();
        let replica = state.replicas.get(&state.hosts.get(host)?.node?).filter(|replica| replica.known)?;
        let body = |(name, ballot): (&ObjectName, &Ballot)| state.keys.get(name)?.large_body(name, *ballot);
        Some(replica.holds.iter().filter_map(body).collect())
    }

    /// The first thing that must not be. Later ones are not looked for: they follow from it, as a rule.
    pub fn violation(&self) -> Option<Violation> {
        self.0.lock().violation.clone()
    }

    /// How many facts were checked.
    pub fn facts(&self) -> u64 {
        self.0.lock().facts
    }
}

impl State {
    /// Hosts where the sentence has node ids.
    fn with_names(&self, sentence: &str) -> String {
        self.hosts.iter().fold(sentence.to_owned(), |sentence, (name, host)| match host.node {
            Some(node) => sentence
                .replace(&format!("{node:?}"), name)
                .replace(&node.to_string(), name)
                .replace(&format!("@{:x}", node.0), &format!("@{name}")),
            None => sentence,
        })
    }
}

fn by_name(holds: &[Recovered]) -> BTreeMap<&ObjectName, &Option<(Ballot, Record)>> {
    holds.iter().map(|recovered| (&recovered.name, &recovered.held)).collect()
}

fn or_nothing(ballot: Ballot) -> String {
    if ballot == Ballot::ZERO { "nothing".to_owned() } else { format!("{ballot:?}") }
}
