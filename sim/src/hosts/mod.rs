//! Real nodes, clients and the fake registry as hosts of an ordinary [`turmoil::Sim`], for an application's own tests.
//!
//! ```
//! use holdfast::{GetOptions, PutOptions};
//!
//! let mut sim = sim::hosts::builder(7).build();
//! let cluster = sim::hosts::Cluster::start(&mut sim, 3, 7);
//! sim.client("app", async move {
//!     let client = cluster.client().await?;
//!     turmoil::partition("app", "n0");
//!     client.put("notes", "a", "hello", PutOptions::default()).await?;
//!     assert_eq!(client.get("notes", "a", GetOptions::default()).await?.body, "hello");
//!     Ok(())
//! });
//! sim.run().unwrap();
//! ```
//!
//! The seed decides the network, the faults, ids and what a power loss leaves. Inside [`reproducible!`](crate::reproducible), which needs
//! Linux, it also decides the order of hash maps and of `select!`, so that one seed gives one trace.

mod nemesis;
mod net;
mod recorded;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use holdfast::{Client, ClientOptions, Code};
pub use nemesis::Fault;
pub use net::TurmoilNet;
use node::config::Settings;
use node::env::{Blocking, Env};
use parking_lot::Mutex;
pub use recorded::RecordedClient;
use tokio_util::sync::CancellationToken;
pub use turmoil;
use turmoil::Sim;

use self::nemesis::Nemesis;
use self::net::TracedNet;
use crate::ambient::{SimAmbient, WallClock};
use crate::cluster_node::{self, CLIENT_PORT, PEER_PORT};
use crate::disk::SimDisk;
use crate::history::History;
use crate::oracles::Oracles;
use crate::random::Random;
use crate::registry::{self, SimRegistry, State};
use crate::trace::Trace;
use crate::{checks, isolate};

/// The name of the registry's host. The nodes are `n0`, `n1` and so on.
pub const REGISTRY: &str = "registry";

const LEASE_TTL: Duration = Duration::from_secs(5);
const CAPACITY_BYTES: u64 = 1 << 30;
const READY_POLL: Duration = Duration::from_millis(100);

/// A builder with a data centre's latency, and with time and socket buffers for a cluster. Any IPv4 `Sim` will do.
pub fn builder(seed: u64) -> turmoil::Builder {
    let mut builder = turmoil::Builder::new();
    builder
        .rng_seed(seed)
        .simulation_duration(Duration::from_secs(600))
        .max_message_latency(Duration::from_millis(5))
        .tcp_capacity(4096);
    builder
}

/// The hosts of one cluster. Disks and the registry's contents survive `Sim::crash` and `Sim::bounce`.
#[derive(Clone)]
pub struct Cluster {
    disks: BTreeMap<String, SimDisk>,
    ambient: Arc<SimAmbient>,
    random: Random,
    /// Takes in every byte that a host reads from the network or writes to its disk.
    trace: Trace,
    history: History,
    oracles: Oracles,
    /// The hosts of the recorded clients.
    clients: Arc<Mutex<Vec<String>>>,
}

impl Cluster {
    /// Adds the registry and `nodes` nodes to `sim`. Objects have up to three replicas.
    pub fn start(sim: &mut Sim<'_>, nodes: usize, seed: u64) -> Self {
        Self::start_with(sim, nodes, seed, |_| {})
    }

    /// As [`Self::start`], with a change to each node's settings.
    pub fn start_with(sim: &mut Sim<'_>, nodes: usize, seed: u64, configure: impl Fn(&mut Settings)) -> Self {
        let trace = isolate::running_trace().unwrap_or_default();
        let state = Arc::new(Mutex::new(State::new(seed, trace.clone())));
        let net = Arc::new(TracedNet(trace.clone()));
        sim.host(REGISTRY, move || {
            let serving =
                registry::serve(net.clone(), Arc::new(|task| drop(tokio::spawn(task))), state.clone());
            async { Ok(serving.await?) }
        });
        let names = Vec::from_iter((0..nodes).map(|number| format!("n{number}")));
        let disk_of = |name: &String| SimDisk::new(name, Random::new(seed, name), trace.clone());
        let cluster = Self {
            disks: names.iter().map(|name| (name.clone(), disk_of(name))).collect(),
            ambient: Arc::new(SimAmbient::new(Random::new(seed, "hosts"), WallClock::default())),
            random: Random::new(seed, "cluster"),
            history: History::new(trace.clone()),
            trace,
            oracles: Oracles::new(),
            clients: Arc::default(),
        };
        for name in names {
            let mut settings = cluster_node::settings(nodes, &name, LEASE_TTL);
            settings.client_advertise = Some(url(&name));
            settings.peer_advertise = Some(format!("{name}:{PEER_PORT}"));
            configure(&mut settings);
            let cluster = cluster.clone();
            sim.host(name.clone(), move || cluster.clone().run_node(name.clone(), settings.clone()));
        }
        cluster
    }

    /// Adds a turmoil client that runs `program` once the cluster has formed. [`Self::check`] judges its operations.
    pub fn add_client(
        &self,
        sim: &mut Sim<'_>,
        name: &str,
        program: impl AsyncFnOnce(RecordedClient) -> turmoil::Result + 'static,
    ) {
        self.clients.lock().push(name.to_owned());
        let connecting = RecordedClient::connect(self.clone(), name.to_owned());
        sim.client(name, async move { program(connecting.await?).await });
    }

    /// As `Sim::run`, with seeded faults from the first recorded operation on. At the end every link is repaired, and every host runs.
    /// Answers how often each kind of fault was injected.
    pub fn run_with_faults(&self, sim: &mut Sim<'_>) -> turmoil::Result<BTreeMap<Fault, u64>> {
        Nemesis::new(self, sim).run()
    }

    /// Errors unless the recorded operations are linearizable, and the nodes have kept [the protocol's invariants](crate::oracles).
    /// Answers how many operations had a definite result. A history without any is an error, since it proves nothing.
    pub fn check(&self) -> Result<usize, String> {
        let ops = self.history.ops();
        checks::check_purged(&ops, &self.oracles.purged_keys())
            .map_err(|violation| format!("not linearizable: {}", violation.report(&ops)))?;
        if let Some(violation) = self.oracles.violation() {
            return Err(violation.to_string());
        }
        match self.history.settled() {
            0 => Err("no recorded operation had a definite result: add clients with add_client".to_owned()),
            settled => Ok(settled),
        }
    }

    /// The names of the nodes' hosts.
    pub fn nodes(&self) -> Vec<String> {
        self.disks.keys().cloned().collect()
    }

    /// A client that knows every node. Waits until the cluster has formed. Call it inside a host or client.
    pub async fn client(&self) -> Result<Client, holdfast::Error> {
        let client = Client::new(self.client_options())?;
        while client
            .head("probe", "probe")
            .await
            .is_err_and(|error| matches!(error.code(), Code::Unavailable | Code::Timeout))
        {
            tokio::time::sleep(READY_POLL).await;
        }
        Ok(client)
    }

    /// Options for a client on turmoil's network and clock.
    pub fn client_options(&self) -> ClientOptions {
        let endpoints = self.disks.keys().map(|name| url(name));
        ClientOptions {
            ambient: self.ambient.clone(),
            ..ClientOptions::with_connect(endpoints, Arc::new(TracedNet(self.trace.clone())))
        }
    }

    /// A node's disk, for injecting faults. Panics if there is no such node.
    pub fn disk(&self, node: &str) -> &SimDisk {
        self.disks.get(node).unwrap_or_else(|| panic!("the cluster has no node {node}"))
    }

    /// Crashes a node and drops any part of its unsynced writes. `Sim::bounce` restarts it.
    pub fn power_loss(&self, sim: &mut Sim<'_>, node: &str) {
        self.disk(node).power_loss();
        sim.crash(node);
    }

    async fn run_node(self, name: String, settings: Settings) -> turmoil::Result {
        let disk = self.disk(&name);
        // Closes the files and the lock of the previous process.
        disk.process_kill();
        let net = Arc::new(TracedNet(self.trace.clone()));
        let registry = Arc::new(SimRegistry::new(net.clone(), format!("{REGISTRY}:{}", registry::PORT)));
        let env = Env {
            net,
            disk: disk.attach(),
            ambient: self.ambient.clone(),
            blocking: Blocking::InPlace,
            witness: self.oracles.for_node(&name),
        };
        Ok(node::serve::serve(env, registry, &settings, CAPACITY_BYTES, CancellationToken::new()).await?)
    }
}

/// A node's address for clients.
pub fn url(node: &str) -> String {
    format!("http://{node}:{CLIENT_PORT}")
}

#[cfg(test)]
mod scenarios;
