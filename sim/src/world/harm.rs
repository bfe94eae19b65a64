//! What can be done to a world: cuts, kills, power losses, freezes, and their ends.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use holdfast_core::ids::{NodeId, Partition};
use holdfast_core::placement::{self, Layout, Leaving};
use node::env::Net;

use super::{LAYOUT, World};
use crate::cluster_node::NodePlace;
use crate::disk::{Latency, SimDisk};
use crate::host::HostId;
use crate::net::{Fabric, Link, SimNet};
use crate::registry;
use crate::relayout::{Redundancy, any_layout};

/// What can be done to a node from within its own process, while the world is running it.
pub(crate) struct Reflex {
    pub(crate) node: String,
    pub(crate) disk: SimDisk,
    host: HostId,
    fabric: Arc<Fabric>,
}

impl Reflex {
    pub(crate) fn freeze(&self) {
        self.fabric.process(self.host).iter().for_each(|process| process.freeze());
    }

    pub(crate) fn wake_the_run(&self) {
        self.fabric.want_driver();
    }
}

impl World {
    /// Cuts both directions of the link between two hosts: packets are lost, connecting hangs.
    pub fn cut(&mut self, a: &str, b: &str) {
        self.trace.line(format_args!("fault: {a} and {b} are cut off from each other"));
        self.cut_one_way(a, b);
        self.cut_one_way(b, a);
    }

    /// Heals the link between two hosts. As often as it was cut.
    pub fn heal(&mut self, a: &str, b: &str) {
        self.trace.line(format_args!("fault over: {a} and {b} reach each other again"));
        self.heal_one_way(a, b);
        self.heal_one_way(b, a);
    }

    /// Packets from one host to another are lost; those of the other direction are not.
    pub fn cut_one_way(&mut self, from: &str, to: &str) {
        self.with_link(from, to, |link| link.cut("cut"));
    }

    /// Ends that.
    pub fn heal_one_way(&mut self, from: &str, to: &str) {
        self.with_link(from, to, |link| link.mend("cut"));
    }

    pub(crate) fn with_link(&self, from: &str, to: &str, change: impl FnOnce(&mut Link)) {
        self.fabric.with_link(self.host(from), self.host(to), change);
    }

    /// Cuts a host off from all others, but for those in `except`.
    pub fn isolate(&mut self, host: &str, except: &[&str]) {
        for other in self.hosts() {
            if other != host && !except.contains(&other.as_str()) {
                self.cut(host, &other);
            }
        }
    }

    /// Heals all links of a host.
    pub fn rejoin(&mut self, host: &str) {
        for other in self.hosts() {
            if other != host {
                self.heal(host, &other);
            }
        }
    }

    /// Makes packets between two hosts take so much longer, both ways.
    pub fn slow_down(&mut self, a: &str, b: &str, by: Duration) {
        if by.is_zero() {
            self.trace.line(format_args!("fault over: packets between {a} and {b} take their usual time"));
        } else {
            self.trace.line(format_args!("fault: packets between {a} and {b} take {by:?} longer"));
        }
        self.with_link(a, b, |link| link.slow_down(by));
        self.with_link(b, a, |link| link.slow_down(by));
    }

    /// The same in one direction.
    pub fn slow_down_one_way(&mut self, from: &str, to: &str, by: Duration) {
        self.with_link(from, to, |link| link.slow_down(by));
    }

    /// Limits what crosses between two hosts in a millisecond, to so many bytes each way; 0: no limit.
    pub fn narrow(&mut self, a: &str, b: &str, bytes_per_ms: usize) {
        self.with_link(a, b, |link| link.narrow(bytes_per_ms));
        self.with_link(b, a, |link| link.narrow(bytes_per_ms));
    }

    /// Limits what a host sends to all others together, in bytes a millisecond; 0: no limit.
    pub fn narrow_uplink(&mut self, host: &str, bytes_per_ms: usize) {
        self.fabric.with_uplink(self.host(host), |uplink| uplink.bytes_per_ms = bytes_per_ms);
    }

    /// The bytes that a host has sent so far.
    pub fn sent_bytes(&self, host: &str) -> usize {
        self.fabric.with_uplink(self.host(host), |uplink| uplink.sent_bytes)
    }

    /// The packets with a payload that nodes send each other during `act`. They are missing from the run's picture.
    pub fn peer_packets(&mut self, act: impl FnOnce(&mut Self)) -> usize {
        self.fabric.keep_messages();
        act(self);
        let nodes = Vec::from_iter(self.nodes().iter().map(|node| self.host(node)));
        self.fabric
            .take_messages()
            .iter()
            .filter(|it| it.bytes > 0 && nodes.contains(&it.from) && nodes.contains(&it.to))
            .count()
    }

    /// Of a thousand packets between any two hosts, so many are lost.
    pub fn lose_everywhere(&mut self, of_thousand: u32) {
        let hosts = self.hosts();
        for a in &hosts {
            for b in hosts.iter().filter(|b| *b != a) {
                self.with_link(a, b, |link| link.lose(of_thousand));
            }
        }
    }

    /// Of a thousand packets from and to a host, so many meet something on their way that does not know their
    /// connection any more, and resets it.
    pub fn reset_connections(&mut self, host: &str, of_thousand: u32) {
        for other in self.hosts().iter().filter(|other| *other != host) {
            self.with_link(host, other, |link| link.reset(of_thousand));
            self.with_link(other, host, |link| link.reset(of_thousand));
        }
    }

    /// Whether a node's process runs.
    pub fn is_running(&self, node: &str) -> bool {
        self.fabric.process(self.place(node).host).is_some()
    }

    /// `kill -9`: the process is gone at once, its peers see their connections end; what it wrote is in the page cache.
    pub fn kill(&mut self, node: &str) {
        if self.is_running(node) {
            self.trace.line(format_args!("fault: {node} is killed"));
            self.end_process(node);
        }
    }

    /// Power loss: nobody is told, and of what was not synced any part survives.
    pub fn power_loss(&mut self, node: &str) {
        let place = self.place(node);
        // Before the process: what it does while it is torn down must not reach the disk.
        place.disk.power_loss();
        self.bury(place.host, true);
    }

    /// What a node's disk holds was changed behind its back: it may find something there that it cannot read, and says
    /// so.
    pub fn expect_misreading(&mut self, node: &str) {
        self.oracles.expect_misreading(node);
    }

    /// The last intact copy of a small body is gone.
    pub fn expect_unrecoverable(&mut self, body: &[u8]) {
        self.oracles.expect_unrecoverable(body);
    }

    /// How long a node's disk takes from here on; `None`: as long as at the beginning.
    pub fn slow_disk(&mut self, node: &str, latency: Option<Latency>) {
        self.disk(node).set_latency(latency.or(self.disk_latency));
    }

    /// Starts a node's process again, after a kill, a power loss or a stop.
    pub fn restart(&mut self, node: &str) {
        if self.is_running(node) || self.oracles.has_forgotten(node) {
            return;
        }
        self.trace.line(format_args!("fault over: {node} starts"));
        self.place(node).disk.power_on();
        self.start_node(node);
    }

    /// The other version of the program takes the place of a node's: its next process is of it. See
    /// `docs/simulation.md`.
    pub fn change_version(&mut self, node: &str) {
        let next = !self.place(node).next_version.fetch_xor(true, Ordering::Relaxed);
        self.trace.line(format_args!("{node} is of the {} version", if next { "next" } else { "usual" }));
    }

    /// Stops a node's process where it is (SIGSTOP): its connections stay, nothing of it runs.
    pub fn freeze(&mut self, node: &str) {
        if let Some(process) = self.fabric.process(self.host(node)) {
            self.trace.line(format_args!("fault: {node} is frozen"));
            process.freeze();
        }
    }

    /// Lets it go on. Gives how often something of it would have run meanwhile.
    pub fn thaw(&mut self, node: &str) -> u64 {
        if let Some(process) = self.fabric.process(self.host(node))
            && process.is_frozen()
        {
            self.trace.line(format_args!("fault over: {node} goes on"));
            return process.thaw();
        }
        0
    }

    /// A client's program is gone, in the middle of whatever it did; another takes its place.
    pub fn replace_client(&mut self, client: &str) {
        self.trace.line(format_args!("fault: {client} vanishes"));
        self.bury(self.host(client), false);
        self.start_client(client);
    }

    /// Asks a node to stop, as SIGTERM does.
    pub fn ask_to_stop(&mut self, node: &str) {
        self.trace.line(format_args!("fault: {node} is asked to stop"));
        let stop = self.place(node).end.lock().stop.clone();
        stop.cancel();
    }

    pub(crate) fn registry_runs(&self) -> bool {
        self.registry_up
    }

    /// Ends the registry's process. What it holds is on its disk.
    pub fn stop_registry(&mut self) {
        if self.registry_up {
            self.trace.line(format_args!("fault: the registry stops"));
            self.bury(self.registry_host, false);
            self.registry_up = false;
        }
    }

    /// The registry's machine loses its power: nobody is told. What it holds is on its disk.
    pub fn darken_registry(&mut self) {
        if self.registry_up {
            self.trace.line(format_args!("fault: the registry's machine loses power"));
            self.bury(self.registry_host, true);
            self.registry_up = false;
        }
    }

    /// Starts the registry's process again.
    pub fn start_registry(&mut self) {
        if !self.registry_up {
            self.trace.line(format_args!("fault over: the registry starts"));
            let net: Arc<dyn Net> = Arc::new(SimNet::new(self.fabric.clone(), self.registry_host));
            let process = self.fabric.start_process(self.registry_host);
            let state = self.registry.clone();
            let spawn: registry::Spawner = Arc::new(|task| drop(holdfast::tasks::spawn(task)));
            self.run_on(&process, async move {
                let ended = registry::serve(net, spawn, state).await;
                panic!("the registry ended: {ended:?}");
            });
            self.registry_up = true;
        }
    }

    /// An operator, or a planner, writes another layout into the registry. Says whether: not when the registry is away,
    /// nor when it was emptied or set back, which whoever writes layouts has to notice.
    pub fn relayout(&mut self) -> bool {
        let Some(layout) = self.layout() else { return false };
        if !self.registry_up || !self.layouts_since(layout.version + 1).is_empty() {
            return false;
        }
        let mut random = self.random.fork(&format!("layout {}", layout.version));
        let is_there = |node| self.node_of(node).is_some_and(|name| self.is_running(&name));
        let next = any_layout(
            &layout,
            &self.hot,
            Redundancy { copies_min: self.copies_min, code: self.code },
            is_there,
            &mut random,
        );
        let text = node::registry::encode_layout(&next).expect("it follows one that the registry held");
        self.trace.line(format_args!(
            "the layout of version {} is written{}",
            next.version,
            self.hot_places(&next)
        ));
        self.registry.lock().write(LAYOUT, text);
        true
    }

    /// Starts to move a key's partition to these nodes. The nodes end the move.
    pub(crate) fn move_key(&mut self, key: &str, to: &[String]) {
        self.move_partitions(&[super::partition_of(key)], to);
    }

    /// The same for all keys that clients use, under the conditions of [`Self::relayout`].
    pub(crate) fn move_hot(&mut self, to: &[String]) -> bool {
        let is_latest = self.layout().is_some_and(|layout| self.layouts_since(layout.version + 1).is_empty());
        self.registry_up && is_latest && self.move_partitions(&self.hot.clone(), to)
    }

    fn move_partitions(&mut self, partitions: &[Partition], to: &[String]) -> bool {
        let Some(mut layout) = self.layout().map(|layout| Layout::clone(&layout)) else { return false };
        let id_of = |name| layout.nodes.keys().copied().find(|id| self.node_of(*id).as_ref() == Some(name));
        let Some(next) = to.iter().map(id_of).collect::<Option<Vec<_>>>() else { return false };
        for partition in partitions {
            let place = &mut layout.partitions[partition.index()];
            *place = place.followed_by(place.replicas.clone(), Some(next.clone()));
            layout.queued.remove(partition);
        }
        layout.version += 1;
        self.note(&format!("{partitions:?} move to {to:?}"));
        let text = node::registry::encode_layout(&layout).expect("it follows one that the registry held");
        self.registry.lock().write(LAYOUT, text);
        true
    }

    /// One for each node.
    pub(crate) fn reflexes(&self) -> Vec<Reflex> {
        let reflex = |place: &NodePlace| Reflex {
            node: place.name.clone(),
            disk: place.disk.clone(),
            host: place.host,
            fabric: self.fabric.clone(),
        };
        self.nodes.values().map(reflex).collect()
    }

    /// What a planner has decided comes to the registry only now: all that moves has arrived.
    pub fn end_moves(&mut self) {
        let Some(layout) = self.layout() else { return };
        let next = layout.arrived(|_| true);
        let text = node::registry::encode_layout(&next).expect("it follows one that the registry held");
        self.trace.line(format_args!("the layout of version {} is written: all has arrived", next.version));
        self.registry.lock().write(LAYOUT, text);
    }

    /// A node's disk is replaced by an empty one: another node lives there from its next start on.
    pub fn replace_disk(&mut self, node: &str) {
        self.trace.line(format_args!("fault: the disk of {node} is replaced by an empty one"));
        self.kill(node);
        self.disk(node).replace();
        self.oracles.replace_disk(node);
    }

    /// An operator is about to go on without nodes whose disks are gone, however many copies they had.
    pub fn accept_loss(&mut self) {
        self.note("copies that are gone are given up");
        self.oracles.accept_loss();
    }

    /// The cluster has recovered from an accepted loss, which excuses nothing from now on.
    pub(crate) fn end_accepted_loss(&mut self) {
        self.oracles.end_accepted_loss();
    }

    /// The next processes of a node are started with `--accept-loss`.
    pub fn start_with_accept_loss(&mut self, node: &str) {
        self.accept_loss();
        let place = self.nodes.get_mut(node).unwrap_or_else(|| panic!("there is no node {node}"));
        Arc::make_mut(&mut place.settings).accept_loss = true;
    }

    /// Where the partitions are that clients use.
    fn hot_places(&self, layout: &Layout) -> String {
        let names = |ids: &[NodeId]| {
            let name = |id: &NodeId| self.node_of(*id).unwrap_or_else(|| "gone".to_owned());
            ids.iter().map(name).collect::<Vec<_>>().join(" ")
        };
        let place = |partition: &Partition| {
            let place = layout.partition(*partition);
            let next = place.next.as_ref().map_or(String::new(), |next| format!(", to {}", names(next)));
            format!("; {partition} in config {} on {}{next}", place.config.0, names(&place.replicas))
        };
        self.hot.iter().map(place).collect()
    }

    /// An operator wants everything as it was at first: so many copies, on all nodes, and nothing that waits. `false`:
    /// not yet, the registry lacks what the nodes know.
    pub(crate) fn restore_layout(&mut self) -> bool {
        let newest = self.oracles.newest_layout();
        let Some(layout) = self.layout().filter(|layout| layout.version >= newest) else { return false };
        let mut members = layout.nodes.clone();
        for member in members.values_mut().filter(|member| member.leaving == Some(Leaving::Drained)) {
            member.leaving = None;
        }
        let copies = u8::try_from(self.nodes.len().min(3)).expect("at most three");
        let copies = self.code.map_or(copies, |code| code.replication());
        let resumed =
            Layout { paused: false, code: self.code, replication: copies, ..Layout::clone(&layout) };
        let is_there = |node| self.node_of(node).is_some();
        let next = placement::next_layout(&resumed, &members, copies, is_there).unwrap_or(resumed);
        let is_same = *layout == Layout { version: layout.version, ..next.clone() };
        if !is_same {
            let next = Layout { version: layout.version + 1, ..next };
            let text = node::registry::encode_layout(&next).expect("it follows one that the registry held");
            self.registry.lock().write(LAYOUT, text);
        }
        true
    }

    /// Before anything runs: a node's machine loses its power at a change of the disk of its first start.
    pub(crate) fn tear_start(&mut self, node: &str, changes: u64) {
        self.place(node).disk.power_off_in(changes);
        self.supervised = true;
    }

    /// The first start is over: a power that has not failed in it does not fail. Says whose did.
    pub(crate) fn started(&mut self) -> Vec<String> {
        self.supervised = false;
        let torn = self.nodes.values().filter(|place| place.end.lock().starts > 1);
        torn.map(|place| place.name.clone()).collect()
    }

    /// Ends every fault that lasts. From here on a node's process that ends by itself is started again.
    ///
    /// Whose disk has lost something gets another one, as an operator does it: always where the node does not know it,
    /// and in every other run where it does.
    pub fn heal_all(&mut self) {
        let nodes = self.nodes();
        let is_careful = self.random("replaced disks").one_in(2);
        for node in &nodes {
            if self.oracles.has_forgotten(node) || is_careful && self.disk(node).has_destroyed() {
                self.replace_disk(node);
            }
        }
        self.heal_nodes(&nodes);
        self.note("everything is healed");
    }

    /// Ends every fault of these nodes, of all links and of the registry. What else is broken stays so.
    pub fn heal_nodes(&mut self, nodes: &[String]) {
        self.fabric.heal_links();
        for node in nodes {
            self.disk(node).heal();
            self.clock(node).drift(0);
            self.thaw(node);
            self.restart(node);
        }
        self.supervised = true;
        self.registry.lock().heal();
        self.start_registry();
    }
}
