//! Steps a turmoil simulation through seeded faults.
//!
//! Each round injects a few faults at once, lets them last, and heals them all. Rounds may take a quorum away, so calls may fail.

use std::collections::BTreeMap;
use std::time::Duration;

use turmoil::Sim;

use super::{Cluster, REGISTRY};
use crate::hooks;
use crate::random::Random;

/// The longest round outlasts a node's lease, so the registry notices some faults and misses others.
const ROUND_MS_MAX: u64 = 8_000;
const ROUND_MS_MIN: u64 = 100;
/// The pause between rounds is often too short for a recovery to end.
const PAUSE_MS_MAX: u64 = 1_000;
/// A round has up to one further fault for so many nodes.
const NODES_PER_FAULT: usize = 3;

const _: () = assert!(ROUND_MS_MAX as u128 > super::LEASE_TTL.as_millis());

/// A kind of fault that [`Cluster::run_with_faults`] injects.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
#[non_exhaustive]
pub enum Fault {
    /// The hosts are split into two sides.
    Partition,
    /// A node's messages to some hosts are dropped, while theirs arrive.
    OneWayPartition,
    /// A node's messages to and from some hosts arrive only after the round.
    Hold,
    /// A node's process is killed.
    Crash,
    /// A node loses some unsynced writes, and nobody hears its connections close.
    PowerLoss,
    /// The registry's process is killed.
    RegistryCrash,
}

impl Fault {
    /// Every kind.
    pub const ALL: &[Self] = &[
        Self::Partition,
        Self::OneWayPartition,
        Self::Hold,
        Self::Crash,
        Self::PowerLoss,
        Self::RegistryCrash,
    ];
}

/// The faults of one simulation.
pub(super) struct Nemesis<'a, 'sim> {
    cluster: &'a Cluster,
    sim: &'a mut Sim<'sim>,
    random: Random,
    /// The nodes, the registry and the recorded clients.
    hosts: Vec<String>,
    crashed: Vec<String>,
    injected: BTreeMap<Fault, u64>,
}

impl<'a, 'sim> Nemesis<'a, 'sim> {
    pub(super) fn new(cluster: &'a Cluster, sim: &'a mut Sim<'sim>) -> Self {
        let mut hosts = cluster.nodes();
        hosts.push(REGISTRY.to_owned());
        hosts.extend(cluster.clients.lock().iter().cloned());
        let random = cluster.random.fork(&format!("faults from {:?}", sim.elapsed()));
        Self { cluster, sim, random, hosts, crashed: Vec::new(), injected: BTreeMap::new() }
    }

    /// Runs until every client has ended. Answers how often each fault was injected.
    pub(super) fn run(mut self) -> turmoil::Result<BTreeMap<Fault, u64>> {
        let mut has_ended = false;
        // A client begins its first operation once the cluster has formed.
        while !has_ended && self.cluster.history.keys().is_empty() {
            has_ended = self.step()?;
        }
        while !has_ended {
            for _ in 0..=self.random.index(1 + self.cluster.disks.len() / NODES_PER_FAULT) {
                let fault = self.random.pick(Fault::ALL);
                self.inject(fault);
            }
            let round = self.random.log_ms(ROUND_MS_MIN, ROUND_MS_MAX);
            has_ended = self.step_for(round)?;
            self.heal();
            let pause = self.random.log_ms(1, PAUSE_MS_MAX);
            has_ended = has_ended || self.step_for(pause)?;
        }
        Ok(self.injected)
    }

    fn inject(&mut self, fault: Fault) {
        let victim = match fault {
            Fault::RegistryCrash => REGISTRY.to_owned(),
            _ => self.random.pick(&self.cluster.nodes()),
        };
        if self.crashed.contains(&victim) {
            return;
        }
        let mut others = self.hosts.clone();
        others.retain(|host| *host != victim);
        let (near, far): (Vec<_>, Vec<_>) = others.iter().partition(|_| self.random.one_in(3));
        self.cluster.trace.line(format_args!("fault: {fault:?} of {victim}, with {near:?} on its side"));
        *self.injected.entry(fault).or_default() += 1;
        match fault {
            Fault::Partition => {
                for host in near.into_iter().chain([&victim]) {
                    far.iter().for_each(|other| self.sim.partition(host.as_str(), other.as_str()));
                }
            }
            Fault::OneWayPartition => {
                far.iter().for_each(|other| self.sim.partition_oneway(victim.as_str(), other.as_str()));
            }
            Fault::Hold => far.iter().for_each(|other| self.sim.hold(victim.as_str(), other.as_str())),
            Fault::Crash => {
                // First, so that the node writes nothing while its tasks are dropped.
                self.cluster.disk(&victim).process_kill();
                self.sim.crash(victim.as_str());
                self.crashed.push(victim);
            }
            Fault::PowerLoss => {
                others.iter().for_each(|other| self.sim.partition(victim.as_str(), other.as_str()));
                self.cluster.power_loss(self.sim, &victim);
                self.crashed.push(victim);
            }
            Fault::RegistryCrash => {
                self.sim.crash(REGISTRY);
                self.crashed.push(victim);
            }
        }
    }

    fn heal(&mut self) {
        self.cluster.trace.line(format_args!("fault: all are healed"));
        for (at, host) in self.hosts.iter().enumerate() {
            for other in &self.hosts[..at] {
                self.sim.repair(host.as_str(), other.as_str());
                self.sim.release(host.as_str(), other.as_str());
            }
        }
        for host in self.crashed.drain(..) {
            self.sim.bounce(host);
        }
    }

    /// Answers whether every client has ended.
    fn step_for(&mut self, duration: Duration) -> turmoil::Result<bool> {
        let end = self.sim.elapsed() + duration;
        while self.sim.elapsed() < end {
            if self.step()? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn step(&mut self) -> turmoil::Result<bool> {
        let has_ended = self.sim.step()?;
        // turmoil moves only tokio's clocks. In a reproducible test, libraries read this one as the system's.
        hooks::set_now(self.sim.elapsed());
        Ok(has_ended)
    }
}
