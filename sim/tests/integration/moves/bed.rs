//! A cluster with objects and working clients, and what must hold of it when its moves are over.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use holdfast::{Condition, Version};
use holdfast_core::ids::{NodeId, ObjectName};
use holdfast_core::placement::{Layout, WAVE_DEFAULT};
use sim::client::BUCKET;
use sim::disk::Latency;
use sim::trace::Trace;
use sim::{World, WorldOptions};

use super::load::{Load, SHARED_KEYS};

/// Within their heads and beside them. One more object has a file of its own.
const SIZES: [usize; 4] = [0, 300, 2_000, 20_000];
const LARGE_BYTES: usize = (1 << 20) + 1_000;
const OBJECTS: usize = 160;
/// So that a move takes some seconds, and its partitions arrive in several layouts.
const COPY_RATE: u64 = 512 << 10;
/// One for each seed, in turn.
const WAVES: [u16; 3] = [WAVE_DEFAULT, 1024, 400];
/// What drawn plans give a healed cluster to settle, and replicas to become equal.
pub(super) const SETTLED_WITHIN: Duration = Duration::from_secs(90);
const EQUAL_WITHIN: Duration = Duration::from_secs(100);
/// Clients are busy for so long whenever something is waited for, and calm after that.
const BUSY_FOR: Duration = Duration::from_secs(12);
const LOOK_EVERY: Duration = Duration::from_millis(100);

pub(super) struct Bed {
    pub(super) world: World,
    pub(super) options: WorldOptions,
    pub(super) load: Load,
    /// What was there before anything moved, and is never written again.
    objects: BTreeMap<String, Version>,
}

impl Bed {
    /// With the patience of production, and three copies.
    pub(super) fn new(seed: u64, trace: Trace, nodes: usize, workers_per_client: usize) -> Self {
        let mut options = WorldOptions {
            nodes,
            clients: 4,
            copy_rate: Some(COPY_RATE),
            disk_latency: Some(Latency::ORDINARY),
            ..WorldOptions::default()
        };
        options.patience.wave = WAVES[usize::try_from(seed).unwrap() % WAVES.len()];
        let mut world = World::new(seed, &options, trace);
        world.wait_whole();
        let objects = world.call("c0", move |client| async move {
            let mut objects = BTreeMap::new();
            for number in 0..OBJECTS {
                // In other partitions for each seed.
                let key = format!("old-{seed}-{number}");
                let size = if number == 0 { LARGE_BYTES } else { SIZES[number % SIZES.len()] };
                let version = client.put(&key, Condition::Always, size).await.unwrap();
                objects.insert(key, version);
            }
            objects
        });
        let load = Load::begin(&mut world, workers_per_client);
        world.run_for(Duration::from_secs(1));
        Self { world, options, load, objects }
    }

    pub(super) fn layout(&self) -> Arc<Layout> {
        self.world.layout().expect("the registry keeps it")
    }

    pub(super) fn name_of(&self, id: NodeId) -> String {
        self.world.node_of(id).expect("its disk is there")
    }

    pub(super) fn run_for(&mut self, time: Duration) {
        self.world.run_for(time.min(BUSY_FOR));
        self.load.set_calm(true);
        self.world.run_for(time.saturating_sub(BUSY_FOR));
        self.load.set_calm(false);
    }

    /// Lets time pass until the registry's layout is so, and no `step` longer.
    pub(super) fn wait_for(&mut self, what: &str, step: Duration, is_so: impl Fn(&Layout) -> bool) {
        let (began, registry) = (self.world.now(), self.world.registry());
        let mut seen = None;
        loop {
            let revision = Some(registry.lock().revision());
            if revision != std::mem::replace(&mut seen, revision) && is_so(&self.layout()) {
                return self.load.set_calm(false);
            }
            let waited = self.world.now() - began;
            assert!(waited < SETTLED_WITHIN, "not after {waited:?}: {what}; {} move", self.layout().moves());
            self.load.set_calm(waited > BUSY_FOR);
            self.world.run_for(step);
        }
    }

    /// Lets time pass until the layout is as wanted, nothing moves, and every node that runs says that all is whole.
    /// At that moment it must be true.
    pub(super) fn settle(&mut self, what: &str, is_wanted: impl Fn(&Layout) -> bool) {
        self.wait_for(what, LOOK_EVERY, |layout| layout.moves() == 0 && is_wanted(layout));
        let (version, limit) = (self.layout().version, self.world.now() + SETTLED_WITHIN);
        for node in running(&self.world) {
            while !self.says_whole(&node, version) {
                assert!(self.world.now() < limit, "{what}, but {node} does not say that all is whole");
                self.world.run_for(5 * LOOK_EVERY);
            }
        }
        let layout = self.layout();
        let copies = usize::from(layout.replication);
        assert!(layout.partitions.iter().all(|place| place.replicas.len() == copies), "copies are lacking");
        assert_eq!(misplaced(&self.world, &self.objects, Spare::Allowed), None, "{what}");
        assert_eq!(self.world.lacking_bytes(), None, "{what}");
    }

    fn says_whole(&mut self, node: &str, version: u64) -> bool {
        let node = node.to_owned();
        self.world.call("c0", async move |client| {
            let status = client.status_of(&node).await.unwrap();
            status.layout_version >= version && status.partitions.whole == status.partitions.total
        })
    }

    /// Clients end their work. Whatever was acknowledged is read, and lies on the disks of its replicas and no others.
    pub(super) fn rest(self) -> World {
        let Self { mut world, load, mut objects, .. } = self;
        objects.extend(load.end(&mut world));
        let limit = world.now() + EQUAL_WITHIN;
        // Before they are read, which would repair them.
        while let Some(wrong) = misplaced(&world, &objects, Spare::Forbidden) {
            assert!(world.now() < limit, "{wrong}");
            world.run_for(Duration::from_secs(5));
        }
        world.call("c1", |client| async move {
            for (key, version) in objects {
                assert_eq!(client.get(&key).await.unwrap().map(|found| found.0), Some(version), "{key}");
            }
            // The history's checker knows what these must be.
            for key in SHARED_KEYS {
                client.get(key).await.unwrap();
            }
        });
        world
    }
}

fn running(world: &World) -> Vec<String> {
    world.nodes().into_iter().filter(|node| world.is_running(node)).collect()
}

/// Copies on nodes that are no replicas.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Spare {
    Allowed,
    Forbidden,
}

/// An object that is not on the disks on which the layout has it.
fn misplaced(world: &World, objects: &BTreeMap<String, Version>, spare: Spare) -> Option<String> {
    let (layout, keys) = (world.layout().unwrap(), Vec::from_iter(objects.keys().cloned()));
    let disks: Vec<_> =
        running(world).into_iter().map(|node| (world.records_on(&node, &keys).unwrap(), node)).collect();
    objects.iter().find_map(|(key, version)| {
        let replicas = &layout.partition(ObjectName::new(BUCKET, key).unwrap().partition()).replicas;
        let replicas: BTreeSet<_> = replicas.iter().map(|id| world.node_of(*id)).collect();
        let holders = disks.iter().filter(|(records, _)| records.get(key) == Some(version));
        let holders: BTreeSet<_> = holders.map(|(_, node)| Some(node.clone())).collect();
        let is_well = holders == replicas || spare == Spare::Allowed && holders.is_superset(&replicas);
        (!is_well).then(|| format!("{key} is on {holders:?}, and its replicas are {replicas:?}"))
    })
}
