//! A real node on a simulated host: `node::serve`, given this world instead of the machine's.

use std::any::Any;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures_util::future::BoxFuture;
use holdfast_core::error::{Code, Error};
use holdfast_core::partition_set::PartitionSet;
use holdfast_core::placement::Layout;
use node::config::{ImageSettings, LogFormat, RegistrySettings, Secrets, Security, Settings, Telemetry};
use node::engine::Patience;
use node::env::witness::{Fact, Witness};
use node::env::{Blocking, Disk, Env, Net};
use node::host::Host;
use node::objects::{AdminApi, ObjectApi};
use node::registry::RegistryStore;
use node::serve::serve_on;
use node_encryption::{KEY_FILES, OperatorKeys};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::ambient::{SimAmbient, WallClock};
use crate::disk::SimDisk;
use crate::fired::fire;
use crate::host::HostId;
use crate::net::tap::{Tap, Tapped};
use crate::net::{Fabric, SimNet};
use crate::next_version::{NextNet, NextRegistry};
use crate::oracles::Oracles;
use crate::random::Random;
use crate::registry::{self, SimRegistry};
use crate::trace::Trace;

/// The port for clients.
pub const CLIENT_PORT: u16 = 7070;
/// The port for other nodes.
pub const PEER_PORT: u16 = 7071;

/// One node's place in the world. It outlives the node's processes.
#[derive(Clone)]
pub(crate) struct NodePlace {
    pub(crate) name: String,
    pub(crate) host: HostId,
    pub(crate) disk: SimDisk,
    pub(crate) net: SimNet,
    pub(crate) random: Random,
    pub(crate) clock: WallClock,
    pub(crate) settings: Arc<Settings>,
    pub(crate) trace: Trace,
    pub(crate) end: Arc<Mutex<ProcessEnd>>,
    pub(crate) fabric: Arc<Fabric>,
    pub(crate) oracles: Oracles,
    /// Whether the next process is of the next version.
    pub(crate) next_version: Arc<AtomicBool>,
    pub(crate) tap: Arc<Tap>,
    /// Set if it shares one with other nodes, as the disks of a machine do. Each still fails by itself.
    pub(crate) front_end: Option<node::host::FrontEnd>,
    /// Of the latest process.
    pub(crate) apis: Arc<Mutex<(Weak<ObjectApi>, Weak<AdminApi>)>>,
}

/// How the node's process ends.
#[derive(Debug, Default)]
pub(crate) struct ProcessEnd {
    /// How many processes there were.
    pub(crate) starts: u64,
    /// How often the disk had failed when the last one started.
    pub(crate) failures: u64,
    /// The last one has come as far as serving clients.
    pub(crate) has_served: bool,
    /// The last one that has ended failed before it served, and none has served since.
    pub(crate) cannot_start: bool,
    /// Asks the running one to stop.
    pub(crate) stop: CancellationToken,
    /// Hands the running one a changed secrets file.
    pub(crate) secrets: watch::Sender<Option<Secrets>>,
    /// It ended by itself; the error if it was one.
    pub(crate) ended: Option<Result<(), String>>,
}

/// A disk is scrubbed each time after so many times what uploads are kept for.
pub(crate) const SCRUBS_EVERY: u32 = 10;

/// The admin key of a [`secured`] world.
pub const ADMIN_KEY: &str = "the-admin-key-of-a-simulated-cluster";

/// Mutual TLS between peers, keyed digests and encrypted settings. With `is_enforced`, clients need tokens too.
pub fn secured(is_enforced: bool) -> Security {
    Security { secrets: Some(secrets_of(&[0])), is_enforced, ..Security::default() }
}

/// The secrets file with the keys of these generations, of which the first is in use. A world begins with generation 0.
pub(crate) fn secrets_of(generations: &[usize]) -> Secrets {
    let keys = |kind: usize| {
        Vec::from_iter(generations.iter().map(|number| format!("{ADMIN_KEY}-{}", 2 * number + kind)))
    };
    let file =
        format!("data-key = {:?}\npeer-secrets = {:?}\nadmin-keys = ['{ADMIN_KEY}']", keys(1), keys(2));
    Secrets::parse(&file).expect("they are long enough")
}

pub(crate) fn disk_keys() -> OperatorKeys {
    disk_keys_of(&[0])
}

/// The key file with the keys of these generations, of which the first is in use. There are two.
pub(crate) fn disk_keys_of(generations: &[usize]) -> OperatorKeys {
    let lines = Vec::from_iter(generations.iter().map(|generation| ["d", "e"][*generation].repeat(64)));
    OperatorKeys::parse(&lines.join("\n")).expect("they are keys")
}

/// A folder as its node reads it. `None`: its key is lost.
pub(crate) fn decrypted(disk: &SimDisk) -> Option<Arc<dyn Disk>> {
    let keys = disk.files().iter().any(|file| KEY_FILES.contains(&&**file)).then(|| disk_keys_of(&[0, 1]));
    node_encryption::open(disk.attach(), keys.as_ref()).ok()
}

/// One file of it.
pub(crate) fn plaintext(disk: &SimDisk, path: &str) -> Option<Vec<u8>> {
    decrypt(disk, path, disk.contents().remove(path)?)
}

/// The same, as a power loss would leave it.
pub(crate) fn durable(disk: &SimDisk, path: &str) -> Option<Vec<u8>> {
    decrypt(disk, path, disk.durable(path)?)
}

/// On a disk of its own, which has no faults.
fn decrypt(disk: &SimDisk, path: &str, stored: Vec<u8>) -> Option<Vec<u8>> {
    let keys = Vec::from_iter(KEY_FILES.into_iter().filter_map(|name| Some((name, disk.durable(name)?))));
    if keys.is_empty() {
        return Some(stored);
    }
    let copy = SimDisk::new("copy", Random::new(0, "copy"), ());
    crate::world::fill(&copy, keys.iter().map(|(name, bytes)| (*name, &**bytes)).chain([(path, &*stored)]));
    let file = decrypted(&copy)?.open(path, false).ok()?;
    file.read(0, file.len().ok()? as usize).ok()
}

/// The settings of a simulated node.
pub(crate) fn settings(nodes: usize, zone: &str, lease_ttl: Duration) -> Settings {
    let count = u16::try_from(nodes).expect("few nodes");
    Settings {
        data_dir: PathBuf::new(),
        machine: Default::default(),
        cluster: "sim".to_owned(),
        client_listen: format!("0.0.0.0:{CLIENT_PORT}"),
        peer_listen: format!("0.0.0.0:{PEER_PORT}"),
        client_advertise: None,
        peer_advertise: None,
        zone: Some(zone.to_owned()),
        capacity: Some(1 << 30),
        reserve: Some(0),
        accept_loss: false,
        // Not looked at: the world brings its own registry.
        registry: RegistrySettings::Alone,
        replication: u8::try_from(nodes.min(3)).expect("at most three"),
        bootstrap_nodes: count,
        lease_ttl,
        fsync: true,
        // Small, so that a run of some seconds has many checkpoints.
        checkpoint_log: 64 << 10,
        checkpoint_quiet: Duration::from_secs(5),
        upload_expiry: Duration::from_secs(60),
        copy_rate: None,
        repair: node::config::RepairSettings::default(),
        tombstone_expiry: Duration::from_secs(60),
        scrub_every: Duration::from_secs(604_800),
        scrub_rotating_every: Duration::from_secs(604_800),
        patience: Patience {
            join_delay: Duration::from_secs(30),
            out_after: Duration::from_secs(600),
            wave: crate::plan::ALL_AT_ONCE,
        },
        stop_grace: Duration::from_secs(5),
        log_format: LogFormat::Text,
        log: String::new(),
        worker_threads: None,
        security: Security::default(),
        telemetry: Telemetry::default(),
        images: ImageSettings { workers: 1, cache_bytes: 1 << 20 },
    }
}

impl NodePlace {
    /// One process of the node. The world buries it when it has ended, so that its connections close.
    pub(crate) async fn run(self) {
        let (start, stop) = {
            let mut end = self.end.lock();
            end.starts += 1;
            end.failures = self.disk.failures();
            end.ended = None;
            end.has_served = false;
            end.stop = CancellationToken::new();
            (end.starts, end.stop.clone())
        };
        *self.apis.lock() = Default::default();
        let random = self.random.fork(&format!("process {start}"));
        let next = self.next_version.load(Ordering::Relaxed);
        let net: Arc<dyn Net> =
            if next { Arc::new(NextNet(self.net.clone())) } else { Arc::new(self.net.clone()) };
        let env = Env {
            net: Arc::new(Tapped(net, self.tap.clone())),
            disk: self.disk.attach(),
            ambient: Arc::new(SimAmbient::new(random, self.clock.clone())),
            blocking: Blocking::InPlace,
            witness: Arc::new(Ear { oracle: self.oracles.for_node(&self.name), place: self.clone() }),
        };
        let registry = SimRegistry::new(Arc::new(self.net.clone()), format!("registry:{}", registry::PORT));
        let registry: Arc<dyn RegistryStore> =
            if next { Arc::new(NextRegistry(registry)) } else { Arc::new(registry) };
        let host = Host::new(&self.settings, env.blocking)
            .with_front_end(self.front_end.clone().unwrap_or_default());
        self.end.lock().secrets = host.secrets.clone();
        let capacity = self.settings.capacity.expect("a simulated disk has no size to detect");
        let served = serve_on(host, env, registry, &self.settings, capacity, stop).await;
        self.trace.line(format_args!("{}: the process ends: {served:?}", self.name));
        {
            let mut end = self.end.lock();
            end.cannot_start = served.is_err() && !end.has_served;
            end.ended = Some(served.map_err(|error| error.to_string()));
        }
        self.fabric.want_driver();
    }
}

/// The way into a node's process, past its front ends.
pub(crate) struct Door(pub(crate) NodePlace);

impl Door {
    const DOWN: Error = Error::new(Code::OutcomeUnknown, "the node is down");

    pub(crate) fn apis(&self) -> Result<(Arc<ObjectApi>, Arc<AdminApi>), Error> {
        let (api, admin) = &*self.0.apis.lock();
        self.0.fabric.process(self.0.host).and(api.upgrade().zip(admin.upgrade())).ok_or(Self::DOWN)
    }

    /// Runs a call as a task of the node, with which it freezes and dies.
    pub(crate) async fn run<T: Send + 'static>(&self, call: BoxFuture<'static, T>) -> Result<T, Error> {
        let (process, (answer, answered)) =
            (self.0.fabric.process(self.0.host).ok_or(Self::DOWN)?, tokio::sync::oneshot::channel());
        process.enter(|| drop(holdfast::tasks::spawn(async move { drop(answer.send(call.await)) })));
        answered.await.map_err(|_| Self::DOWN)
    }

    pub(crate) fn jump(&self, ms: u64) {
        self.0.clock.jump(ms.cast_signed());
    }

    pub(crate) fn held_budget(&self) -> Option<String> {
        let (api, _) = self.apis().ok()?;
        let budget = api.budgets().all().into_iter().find(|budget| budget.held_bytes() > 0)?;
        Some(format!("{} holds {} bytes of its budget {}", self.0.name, budget.held_bytes(), budget.name()))
    }
}

/// What a node's process tells goes to the oracles. One that comes back without its memory ends before it says
/// anything.
struct Ear {
    oracle: Arc<dyn Witness>,
    place: NodePlace,
}

impl Witness for Ear {
    fn sees_copied(&self, layout: &Layout, partitions: &PartitionSet) {
        self.oracle.sees_copied(layout, partitions);
    }

    fn sees_confirmed(&self, layout: &Layout, partitions: &PartitionSet, age: Duration) {
        self.oracle.sees_confirmed(layout, partitions, age);
    }

    fn sees_apis(&self, [api, admin]: [Arc<dyn Any + Send + Sync>; 2]) {
        let (api, admin) = api.downcast().ok().zip(admin.downcast().ok()).expect("they are of these types");
        self.place.end.lock().has_served = true;
        self.place.end.lock().cannot_start = false;
        *self.place.apis.lock() = (Arc::downgrade(&api), Arc::downgrade(&admin));
    }

    fn is_watching(&self) -> bool {
        self.oracle.is_watching()
    }

    fn sees(&self, fact: Fact<'_>) {
        let opened = matches!(fact, Fact::Opened { .. });
        if opened && self.place.disk.power_failed() {
            // It could read nothing more, and the world is about to bury it.
            return self.place.fabric.process(self.place.host).iter().for_each(|process| process.freeze());
        }
        if opened {
            // Only what its disk has really done excuses it.
            let NodePlace { name, disk, oracles, .. } = &self.place;
            if disk.has_hidden() {
                oracles.excuse_disk(name);
            }
            if disk.has_misread() {
                oracles.expect_misreading(name);
            }
        }
        self.oracle.sees(fact);
        if opened && self.place.oracles.has_forgotten(&self.place.name) {
            self.place.end_forgetful();
        }
    }
}

impl NodePlace {
    /// Within the process: not one of its tasks is polled again, and the world buries it.
    fn end_forgetful(&self) {
        fire("disk-lost-for-good", 1);
        self.trace
            .line(format_args!("{}: its disk has lost what it had acknowledged: it stays down", self.name));
        self.disk.process_kill();
        if let Some(process) = self.fabric.process(self.host) {
            process.freeze();
        }
        self.end.lock().cannot_start = true;
        self.end.lock().ended = Some(Err("its disk has lost what it had acknowledged".to_owned()));
        self.fabric.want_driver();
    }
}
