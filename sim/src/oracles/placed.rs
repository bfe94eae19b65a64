//! Where everything is: which layouts are in use, which node lives where, whether replicas hold the same.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_core::ids::{NodeId, ObjectName, Partition};
use holdfast_core::partition_set::PartitionSet;
use holdfast_core::placement::Layout;
use holdfast_core::register::Lost;
use holdfast_core::term::{Ballot, ConfigVersion};

use node::env::witness::Recovered;

use super::key::Key;
use super::terms::LayoutId;
use super::{HANDED_OVER, KEPT, Oracles, PURGED, State, Wrong, by_name, or_nothing, wrong};
use crate::excuses::{Check, Excuse};

impl Oracles {
    /// The disk of `host` is another one now, an empty one.
    pub fn replace_disk(&self, host: &str) {
        let mut state = self.0.lock();
        let host = state.hosts.entry(host.to_owned()).or_default();
        (host.node, host.excused, host.misreads, host.has_forgotten) = (None, false, false, false);
    }

    /// What they know now, for [`Self::roll_back`].
    pub(crate) fn copy(&self) -> Self {
        Self(std::sync::Arc::new(self.0.lock().clone().into()))
    }

    /// All disks are as they were when `earlier` was copied. A violation stays.
    pub(crate) fn roll_back(&self, earlier: &Self) {
        let mut state = self.0.lock();
        *state = State { violation: state.violation.take(), ..earlier.0.lock().clone() };
    }

    /// Whether the node on `host` could not read all its records at its start, and has not refilled them.
    pub(crate) fn is_refilling(&self, host: &str) -> bool {
        let state = self.0.lock();
        let Some(host) = state.hosts.get(host) else { return false };
        let is_unread = host.node.and_then(|node| state.replicas.get(&node)).is_some_and(|it| !it.known);
        is_unread || !host.refilling.is_empty()
    }

    /// The partitions of the system's own records so far. Which they are may depend on a secret.
    pub(crate) fn system_partitions(&self) -> Vec<Partition> {
        Vec::from_iter(self.0.lock().system_partitions.iter().copied())
    }

    pub(crate) fn end_accepted_loss(&self) {
        self.0.lock().accepts_loss = false;
    }

    /// The version of the oldest layout that some node counts by; 0: some node has none yet.
    pub fn oldest_layout(&self) -> u64 {
        self.0.lock().hosts.values().map(|host| host.layout.0).min().unwrap_or(0)
    }

    /// And of the newest that any has ever counted by.
    pub fn newest_layout(&self) -> u64 {
        self.0.lock().configs.newest()
    }

    /// The hosts on which a node has run.
    pub(crate) fn hosts(&self) -> Vec<String> {
        self.0.lock().hosts.keys().cloned().collect()
    }

    /// Where a node lives. `None`: its disk is gone.
    pub fn host_of(&self, node: NodeId) -> Option<String> {
        let state = self.0.lock();
        state.hosts.iter().find(|(_, host)| host.node == Some(node)).map(|(name, _)| name.clone())
    }

    /// The keys of which no tombstone may be left, although they were written.
    pub fn purged_keys(&self) -> BTreeSet<String> {
        let state = self.0.lock();
        let purged = state.keys.iter().filter(|(name, key)| key.is_purged() && !name.bucket.is_shadow());
        purged.map(|(name, _)| name.key.as_str().to_owned()).collect()
    }

    /// Which two replicas on these `hosts` do not hold the same of a partition that has not moved for a while; `None`:
    /// all do.
    pub fn unequal(&self, layout: &Layout, hosts: &[String]) -> Option<String> {
        let state = self.0.lock();
        let mut holds: BTreeMap<_, BTreeMap<_, _>> = BTreeMap::new();
        for (node, replica) in &state.replicas {
            for (name, ballot) in &replica.holds {
                holds.entry((*node, name.partition())).or_default().insert(name, ballot);
            }
        }
        let nothing = BTreeMap::new();
        let held = |node: &NodeId, partition: Partition| holds.get(&(*node, partition)).unwrap_or(&nothing);
        let partitions: BTreeSet<Partition> = state.keys.keys().map(ObjectName::partition).collect();
        let lives = |node: &&NodeId| hosts.iter().any(|host| state.hosts[host].node == Some(**node));
        let unequal = partitions.into_iter().find_map(|partition| {
            let replicas: Vec<_> = layout.partition(partition).replicas.iter().filter(lives).collect();
            let first = held(replicas.first()?, partition);
            replicas.iter().find_map(|node| {
                let other = held(node, partition);
                let name =
                    first.keys().chain(other.keys()).find(|name| first.get(*name) != other.get(*name))?;
                let [one, another] =
                    [first, other].map(|held| held.get(name).map_or(Ballot::ZERO, |held| **held));
                let (one, another) = (or_nothing(one), or_nothing(another));
                Some(format!("{:?} holds {one} of {name}, and {node:?} {another}", replicas[0]))
            })
        });
        unequal.map(|sentence| state.with_names(&sentence))
    }
}

impl State {
    /// What a store holds, and what it knows to have lost of what it had acknowledged.
    pub(super) fn with_lost(&self, node: NodeId, holds: &[Recovered], lost: Option<&Lost>) -> Vec<Recovered> {
        let found = by_name(holds);
        let stored = |name: &ObjectName| format!("{}\0{}", name.bucket.as_str(), name.key.as_str());
        let is_lost = |name: &ObjectName| lost.is_some_and(|lost| lost.has(stored(name).as_bytes()));
        let held = self.replicas.get(&node).into_iter().flat_map(|replica| replica.holds.keys());
        let lost = held.filter(|name| !found.contains_key(name) && is_lost(name));
        let lost = lost.map(|name| Recovered { name: name.clone(), held: None });
        holds.iter().cloned().chain(lost).collect()
    }

    /// A replica drops a key of a partition that has moved away. It and a majority of the new voters must have promised
    /// a config without it: otherwise a stale reader or leader could count its "nothing".
    pub(super) fn on_forgot(&mut self, me: NodeId, name: &ObjectName) -> Result<(), Wrong> {
        let partition = name.partition();
        let replica = self.replicas.entry(me).or_default();
        replica.holds.remove(name);
        let config = replica.promised(partition).config;
        if self.configs.voters(partition, config).contains(&me) {
            return Err(wrong(
                HANDED_OVER,
                format!("drops the key while it votes in its promised {config:?}"),
            ));
        }
        let has_promised = |node: &NodeId| {
            self.replicas.get(node).is_some_and(|replica| replica.promised(partition).config >= config)
        };
        if !self.configs.replicas(partition, config).is_none_or(|replicas| {
            replicas.iter().filter(|node| has_promised(node)).count() * 2 > replicas.len()
        }) {
            return Err(wrong(
                HANDED_OVER,
                format!("drops the key before a majority has promised {config:?}"),
            ));
        }
        Ok(())
    }

    /// A replica drops a tombstone: then all voters have it, or have had it.
    pub(super) fn on_purged(
        &mut self,
        me: NodeId,
        name: &ObjectName,
        ballot: Ballot,
        config: ConfigVersion,
    ) -> Result<(), Wrong> {
        let Some(key) = self.keys.get_mut(name).filter(|key| key.is_tombstone(ballot)) else {
            return Err(wrong(PURGED, format!("drops {ballot:?}, which is no tombstone")));
        };
        key.on_purged(ballot);
        let replica = self.replicas.entry(me).or_default();
        let (held, promised) = (replica.held(name), replica.promised(name.partition()));
        if held > ballot {
            return Err(wrong(PURGED, format!("drops {held:?} in the place of the tombstone {ballot:?}")));
        }
        // Else a late proposal from before the tombstone would be accepted.
        if promised <= ballot.term {
            return Err(wrong(PURGED, format!("drops the tombstone {ballot:?} in its own term")));
        }
        replica.holds.remove(name);
        replica.purged.insert(name.clone(), ballot);
        let has_it = |node: &NodeId| {
            let replica = self.replicas.get(node);
            let dropped = replica.and_then(|replica| replica.purged.get(name));
            replica.is_some_and(|replica| replica.held(name) >= ballot) || dropped >= Some(&ballot)
        };
        let voters = self.configs.voters(name.partition(), config);
        match voters.iter().find(|node| !has_it(node)) {
            Some(node) => {
                Err(wrong(PURGED, format!("drops the tombstone {ballot:?}, which {node:?} does not have")))
            }
            None => Ok(()),
        }
    }

    /// A replica says that it holds all that was chosen again. What it has forgotten for good was not, and never will
    /// be.
    pub(super) fn on_refilled(
        &mut self,
        me: NodeId,
        layout: LayoutId,
        partitions: &PartitionSet,
    ) -> Result<(), Wrong> {
        let Some(replica) = self.replicas.get_mut(&me) else { return Ok(()) };
        let given_up: Vec<_> =
            replica.lost.extract_if(.., |name| partitions.contains(name.partition())).collect();
        for name in given_up {
            replica.holds.remove(&name);
            let chosen = self.keys.get(&name).and_then(Key::last_chosen);
            let needed = chosen.filter(|_| self.configs.is_voter(layout, name.partition(), me));
            if !Excuse::AcceptedLoss.passes(Check { holds: needed.is_none(), is_excused: self.accepts_loss })
                && let Some(ballot) = needed
            {
                let sentence = format!("gives up {name}, of which {ballot:?} is chosen");
                return Err(wrong(KEPT, sentence));
            }
        }
        Ok(())
    }

    /// A record from before the move that `host` lacks, although it reports these partitions as copied.
    pub(super) fn not_copied(
        &self,
        host: &str,
        layout: &Layout,
        partitions: &PartitionSet,
    ) -> Option<(&ObjectName, Ballot)> {
        let replica = self.replicas.get(&self.hosts.get(host)?.node?).filter(|_| !self.accepts_loss)?;
        self.keys.iter().filter(|(_, key)| partitions.contains(key.partition())).find_map(|(name, key)| {
            let chosen = key
                .last_chosen()
                .filter(|chosen| chosen.term.config < layout.partition(key.partition()).config)?;
            (replica.held(name) < chosen).then_some((name, chosen))
        })
    }

    /// Whether the new replicas of partitions that have `moved` hold what was chosen: a majority of them.
    pub(super) fn check_handed_over(
        &self,
        layout: &Layout,
        moved: &BTreeSet<Partition>,
    ) -> Result<(), Wrong> {
        if moved.is_empty() {
            return Ok(());
        }
        for (name, key) in self.keys.iter().filter(|(_, key)| moved.contains(&key.partition())) {
            let Some(chosen) = key.last_chosen() else { continue };
            let replicas = &layout.partition(key.partition()).replicas;
            let holds = |node: &&NodeId| {
                let held = self.replicas.get(node).and_then(|replica| replica.holds.get(name));
                held.is_some_and(|held| *held >= chosen)
            };
            let holders: Vec<_> = replicas.iter().filter(holds).collect();
            if holders.len() * 2 <= replicas.len() {
                let version = layout.version;
                let sentence = format!(
                    "counts by layout {version}, whose replicas {replicas:?} of {name} do not have {chosen:?}, only {holders:?}"
                );
                return Err(wrong(HANDED_OVER, sentence));
            }
        }
        Ok(())
    }
}
