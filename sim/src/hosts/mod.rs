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
//! The seed decides the network, ids and what a power loss leaves. Unlike [`crate::World`], this does not replace the
//! randomness of hash maps and `select!`, so two runs of one seed may differ. It checks no history.

mod net;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use holdfast::{Client, ClientOptions, Code};
pub use net::TurmoilNet;
use node::config::Settings;
use node::env::witness::Unwatched;
use node::env::{Blocking, Env};
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;
pub use turmoil;
use turmoil::Sim;

use crate::ambient::{SimAmbient, WallClock};
use crate::cluster_node::{self, CLIENT_PORT, PEER_PORT};
use crate::disk::SimDisk;
use crate::random::Random;
use crate::registry::{self, SimRegistry, State};
use crate::trace::Trace;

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
}

impl Cluster {
    /// Adds the registry and `nodes` nodes to `sim`. Objects have up to three replicas.
    pub fn start(sim: &mut Sim<'_>, nodes: usize, seed: u64) -> Self {
        Self::start_with(sim, nodes, seed, |_| {})
    }

    /// As [`Self::start`], with a change to each node's settings.
    pub fn start_with(sim: &mut Sim<'_>, nodes: usize, seed: u64, configure: impl Fn(&mut Settings)) -> Self {
        let state = Arc::new(Mutex::new(State::new(seed, Trace::default())));
        sim.host(REGISTRY, move || {
            let serving = registry::serve(
                Arc::new(TurmoilNet),
                Arc::new(|task| drop(tokio::spawn(task))),
                state.clone(),
            );
            async { Ok(serving.await?) }
        });
        let ambient = Arc::new(SimAmbient::new(Random::new(seed, "hosts"), WallClock::default()));
        let mut disks = BTreeMap::new();
        for name in (0..nodes).map(|number| format!("n{number}")) {
            let mut settings = cluster_node::settings(nodes, &name, LEASE_TTL);
            settings.client_advertise = Some(url(&name));
            settings.peer_advertise = Some(format!("{name}:{PEER_PORT}"));
            configure(&mut settings);
            let (disk, ambient) =
                (SimDisk::new(&name, Random::new(seed, &name), Trace::default()), ambient.clone());
            disks.insert(name.clone(), disk.clone());
            sim.host(name, move || run_node(settings.clone(), disk.clone(), ambient.clone()));
        }
        Self { disks, ambient }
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
            ..ClientOptions::with_connect(endpoints, Arc::new(TurmoilNet))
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
}

/// A node's address for clients.
pub fn url(node: &str) -> String {
    format!("http://{node}:{CLIENT_PORT}")
}

async fn run_node(settings: Settings, disk: SimDisk, ambient: Arc<SimAmbient>) -> turmoil::Result {
    // Closes the files and the lock of the previous process.
    disk.process_kill();
    let net = Arc::new(TurmoilNet);
    let registry = Arc::new(SimRegistry::new(net.clone(), format!("{REGISTRY}:{}", registry::PORT)));
    let env =
        Env { net, disk: disk.attach(), ambient, blocking: Blocking::InPlace, witness: Arc::new(Unwatched) };
    Ok(node::serve::serve(env, registry, &settings, CAPACITY_BYTES, CancellationToken::new()).await?)
}

#[cfg(test)]
mod scenarios;
