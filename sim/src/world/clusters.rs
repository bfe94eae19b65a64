//! Further clusters in one world. They share its network and registry, and each has its own name and oracles.

use super::{Archive, World, WorldOptions};
use crate::cluster_node::Door;
use crate::oracles::Oracles;

impl World {
    /// Starts `options.nodes` new machines as a cluster, and answers their names. Direct mode only.
    pub(crate) fn add_cluster(&mut self, options: &WorldOptions) -> Vec<String> {
        let name = format!("site-{}", self.nodes.len());
        let oracles = Oracles::new();
        (0..options.nodes).map(|_| self.add_node_of(&name, oracles.clone(), options)).collect()
    }

    /// Restarts a cluster from a snapshot of its disks. It keeps its id.
    pub(crate) fn roll_back(&mut self, nodes: &[String], snapshot: &Archive) {
        self.unpack(snapshot);
        nodes.iter().for_each(|node| self.restart(node));
    }

    pub(crate) fn door(&self, node: &str) -> Door {
        Door(self.place(node).clone())
    }
}
