//! What the nodes of one process share.

use std::sync::Arc;

use holdfast_proto::v1;
use node_env::{Blocking, Workers};
use node_objects::Resources;
use node_tls::Certificates;
use tokio::sync::watch;

use crate::config::Settings;
use crate::http::{CONNECTIONS_MAX, Seats};
use crate::metrics::MetricsGroup;

/// With the least memory. An idle connection takes about 30 KiB.
const CONNECTIONS_MIN: usize = 2048;

/// Cheap to clone.
#[derive(Clone)]
pub struct Host {
    /// For the status of each node.
    pub status: watch::Sender<v1::MachineStatus>,
    /// Set if the process renews the client port's certificate for all its nodes.
    pub certificates: Option<Arc<Certificates>>,
    was_ready: watch::Sender<bool>,
    pub(crate) seats: [Seats; 2],
    pub(crate) resources: Resources,
    pub(crate) metrics: Option<MetricsGroup>,
    pub(crate) connections_max: usize,
}

impl Host {
    /// For nodes with these settings.
    pub fn new(Settings { machine, security, images, .. }: &Settings, blocking: Blocking) -> Self {
        Self {
            status: watch::Sender::default(),
            certificates: None,
            seats: Seats::for_port(security.address_connections),
            was_ready: watch::Sender::default(),
            resources: Resources::new(
                machine.memory,
                security.is_enforced.then_some(security.limits),
                *images,
                blocking,
            ),
            metrics: (machine.disks.len() > 1).then(MetricsGroup::default),
            connections_max: machine.memory.scale(CONNECTIONS_MIN, CONNECTIONS_MAX),
        }
    }

    /// Resolves when a node may accept clients: one that joins late leaves them to the others until it is ready.
    pub(crate) fn turn_to_accept(
        &self,
        mut readiness: watch::Receiver<bool>,
        workers: &mut Workers,
    ) -> impl Future<Output = ()> + use<> {
        let (was_ready, waits, mut own) =
            (self.was_ready.clone(), *self.was_ready.borrow(), readiness.clone());
        if self.metrics.is_some() {
            workers.spawn(async move {
                if own.wait_for(|it| *it).await.is_ok() {
                    was_ready.send_replace(true);
                }
            });
        }
        async move {
            if waits {
                drop(readiness.wait_for(|it| *it).await);
            }
        }
    }
}
