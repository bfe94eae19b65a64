//! The machines of a world's nodes: those that it begins with, and those that it grows by.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use super::archive::fill;
use super::{Job, World, WorldOptions, zone_of};
use crate::ambient::WallClock;
use crate::cluster_node::{Door, NodePlace, ProcessEnd, SCRUBS_EVERY, disk_keys, settings};
use crate::disk::SimDisk;
use crate::net::SimNet;
use crate::oracles::Oracles;
use crate::troubles::Trouble;

impl World {
    /// Starts a node on a new machine with an empty disk, and answers its name. Clients hear of it from the others. In
    /// the wire mode only as the world is made: its network has room for the machines of that moment.
    pub fn add_node(&mut self, options: &WorldOptions) -> String {
        self.add_node_of(crate::released::CLUSTER, self.oracles.clone(), options)
    }

    pub(super) fn add_node_of(&mut self, cluster: &str, oracles: Oracles, options: &WorldOptions) -> String {
        let name = format!("n{}", self.nodes.len());
        let host = self.fabric.add_machine(&name, options.link);
        let mut random = self.random.fork(&name);
        let zone = options
            .zones
            .map_or_else(|| zone_of(&name), |zones| format!("zone-{}", self.nodes.len() % zones));
        let mut settings = settings(options.nodes, &zone, options.lease_ttl);
        cluster.clone_into(&mut settings.cluster);
        settings.machine.code = options.code;
        settings.replication = options.code.map_or(settings.replication, |code| code.replication());
        settings.fsync = options.fsync;
        settings.checkpoint_log = options.checkpoint_log;
        settings.reserve = Some(options.reserve);
        settings.stop_grace = options.stop_grace;
        settings.upload_expiry = options.upload_expiry;
        settings.tombstone_expiry = options.upload_expiry;
        settings.patience = options.patience;
        settings.copy_rate = options.copy_rate;
        settings.repair.direct_max = options.direct_repair_max;
        settings.security = options.security.clone();
        settings.security.encryption = (options.encrypted == Some(self.nodes.len() % 3)).then(disk_keys);
        // So that it meets whatever else goes wrong.
        settings.scrub_every = SCRUBS_EVERY * options.upload_expiry;
        let sibling = self.nodes.get(&format!("n{}", self.nodes.len() / options.disks * options.disks));
        let shared = sibling
            .filter(|first| first.settings.cluster == cluster)
            .and_then(|first| first.front_end.clone());
        let place = NodePlace {
            front_end: (options.disks > 1).then(|| shared.unwrap_or_else(node::host::FrontEnd::shared)),
            host,
            disk: SimDisk::new(&name, random.fork("disk"), self.trace.clone()),
            net: SimNet::new(self.fabric.clone(), host),
            clock: WallClock::ahead(random.log_ms(1, 2_000)),
            settings: Arc::new(settings),
            trace: self.trace.clone(),
            end: Arc::new(Mutex::new(ProcessEnd::default())),
            fabric: self.fabric.clone(),
            oracles,
            next_version: Arc::default(),
            tap: Arc::default(),
            apis: Arc::default(),
            random,
            name: name.clone(),
        };
        place.disk.set_latency(options.disk_latency);
        self.nodes.insert(name.clone(), place);
        self.start_node(&name);
        name
    }

    /// The settings of a node's next start.
    pub(crate) fn settings_of(&mut self, node: &str) -> &mut node::config::Settings {
        Arc::make_mut(&mut self.nodes.get_mut(node).expect("there is such a node").settings)
    }

    /// For its next start.
    pub fn set_secrets(&mut self, node: &str, secrets: node::config::Secrets) {
        self.settings_of(node).security.secrets = Some(secrets);
    }

    /// Changes its secrets file, which a running process rereads.
    pub fn deliver_secrets(&mut self, node: &str, secrets: node::config::Secrets) {
        self.place(node).end.lock().secrets.send_replace(Some(secrets.clone()));
        self.set_secrets(node, secrets);
    }

    /// Starts a second process of `node` on a new machine `name`, whose disk holds `files`: the
    /// [contents](SimDisk::contents) of that node's disk at some time. The job ends with the process. Direct mode only.
    pub fn start_clone(
        &mut self,
        node: &str,
        name: &str,
        files: &BTreeMap<String, Vec<u8>>,
    ) -> Job<Result<(), String>> {
        let (host, random) =
            (self.fabric.add_machine(name, crate::LinkOptions::default()), self.random.fork(name));
        let disk = SimDisk::new(name, random.fork("disk"), self.trace.clone());
        fill(&disk, files.iter().map(|(path, bytes)| (&**path, &**bytes)));
        let net = SimNet::new(self.fabric.clone(), host);
        // The world's oracles know one disk for each node id. What clients see is checked all the same.
        let (name, end, oracles) = (name.to_owned(), Arc::default(), Oracles::new());
        let place = NodePlace {
            name,
            host,
            disk,
            net,
            random,
            end,
            oracles,
            apis: Arc::default(),
            front_end: None,
            ..self.place(node).clone()
        };
        let job = Job(Arc::default());
        let (result, end, fabric) = (job.0.clone(), place.end.clone(), self.fabric.clone());
        self.run_on(&self.fabric.start_process(host), async move {
            place.run().await;
            *result.lock() = end.lock().ended.take();
            fabric.at(crate::hooks::now(), move |fabric| fabric.end_process(host, false));
        });
        job
    }

    /// Restarts all nodes, and records their requests to each other from then on.
    pub(crate) fn record_peer_requests(&mut self) {
        for node in self.nodes() {
            self.place(&node).tap.switch_on();
            self.kill(&node);
            self.restart(&node);
        }
    }

    /// Delivers the recorded requests once more.
    pub(crate) fn redeliver_peer_requests(&mut self) {
        self.note("old peer requests arrive again");
        let taps: Vec<_> = self.nodes.values().map(|place| place.tap.clone()).collect();
        self.call("c0", async move |client| {
            let net = client.net();
            futures_util::future::join_all(taps.iter().map(|tap| tap.redeliver(&*net))).await;
        });
    }

    pub(crate) fn doors(&self) -> Vec<Door> {
        self.nodes.values().cloned().map(Door).collect()
    }

    /// How many processes a node has had.
    pub(crate) fn starts(&self, node: &str) -> u64 {
        self.place(node).end.lock().starts
    }

    pub(super) fn start_node(&mut self, node: &str) {
        let place = self.place(node).clone();
        place.end.lock().ended = None;
        // No time may have passed since its predecessor's end.
        Trouble::Down(node.into()).note(Duration::ZERO);
        let process = self.fabric.start_process(place.host);
        self.run_on(&process, place.run());
    }
}
