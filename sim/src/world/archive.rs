//! An operator archives all data folders, and later restores them as `docs/backup.md` says. The oracles and the history go
//! back with the folders: whatever was acknowledged in between is given up, and everything from before must be there.

use std::collections::BTreeMap;
use std::time::Duration;

use super::{WHOLE_WITHIN, World};
use crate::cluster_node::decrypted;
use crate::disk::SimDisk;
use crate::fired::fire;
use crate::oracles::Oracles;
use crate::released::Released;

/// A node removes it once the registry has accepted its folder.
const MARK: &str = "accept-stale";

/// All folders at one moment.
pub(crate) struct Archive {
    folders: BTreeMap<String, BTreeMap<String, Vec<u8>>>,
    oracles: Oracles,
    at: Duration,
}

impl World {
    /// Before any node has run: gives them the folders of a released version.
    pub(crate) fn inherit(&mut self, released: &Released) {
        fire("released-folders", 1);
        self.oracles.inherit();
        self.nodes().iter().for_each(|node| fill(&self.disk(node), released.folder(node)));
    }

    pub(crate) fn archive(&mut self) {
        self.archive = Some(self.archive_of(&self.nodes()));
    }

    /// Stops all nodes of one cluster, copies their folders, and starts them again.
    pub(crate) fn archive_of(&mut self, nodes: &[String]) -> Archive {
        nodes.iter().for_each(|node| self.kill(node));
        let folders = nodes.iter().map(|node| (node.clone(), self.disk(node).contents())).collect();
        let archive =
            Archive { folders, oracles: self.place(&nodes[0]).oracles.copy(), at: self.history.moment() };
        nodes.iter().for_each(|node| self.restart(node));
        archive
    }

    /// Ends all faults, and all clients' programs. The operator first forgets to empty the registry, which the nodes must
    /// refuse unless it does no harm.
    pub(crate) fn restore(&mut self) {
        let nodes = self.nodes();
        let Some(archive) = self.archive.take() else { return };
        self.clients().iter().for_each(|client| self.bury(self.host(client), false));
        self.fabric.drop_calls();
        self.history.roll_back(archive.at);
        let ended_before = self.ended_for_nothing.clone();
        self.unpack(&archive);
        self.heal_nodes(&nodes);
        self.supervise(false);
        self.until_accepted_or_refused();
        fire("restore", 1);
        if !nodes.iter().all(|node| self.is_running(node)) {
            fire("restore-refused", 1);
            self.ended_for_nothing = ended_before;
            self.unpack(&archive);
            self.registry.lock().empty();
            // The others would be refused if their layout were newer than its.
            let version = |node: &&String| {
                node::stored_layout(&*decrypted(&self.disk(node))?).map(|layout| layout.version)
            };
            let first = nodes.iter().max_by_key(version).expect("there are nodes").clone();
            self.restart(&first);
            self.until_accepted_or_refused();
            self.heal_nodes(&nodes);
            self.until_accepted_or_refused();
        }
        self.clients().iter().for_each(|client| self.start_client(client));
    }

    fn until_accepted_or_refused(&mut self) {
        let limit = self.now() + WHOLE_WITHIN;
        let is_waiting = |world: &Self, node: &String| {
            world.is_running(node) && world.disk(node).files().iter().any(|file| file == MARK)
        };
        while self.nodes().iter().any(|node| is_waiting(self, node)) && self.now() < limit {
            self.step();
        }
    }

    pub(super) fn unpack(&mut self, archive: &Archive) {
        self.restarts.clear();
        for (node, files) in &archive.folders {
            self.power_loss(node);
            let disk = self.disk(node);
            disk.replace();
            disk.heal();
            disk.power_on();
            fill(&disk, files.iter().map(|(path, bytes)| (&**path, &**bytes)).chain([(MARK, &[][..])]));
        }
        let any = archive.folders.keys().next().expect("a cluster has a node");
        self.place(any).oracles.roll_back(&archive.oracles);
    }
}

/// Copies files to a new disk, durably.
pub(crate) fn fill<'a>(disk: &SimDisk, files: impl Iterator<Item = (&'a str, &'a [u8])>) {
    let folder = disk.attach();
    for (path, bytes) in files {
        let parent = path.rsplit_once('/').map_or("", |(parent, _)| parent);
        let made = if parent.is_empty() { Ok(()) } else { folder.create_dir(parent) };
        let file = made.and_then(|()| folder.open(path, true)).expect("a new disk has no faults");
        let written = file.write_at(0, bytes).and_then(|()| file.sync_data());
        written.and_then(|()| folder.sync_dir(parent)).expect("a new disk has no faults");
    }
}
