//! What the nodes of one process share.

use std::sync::{Arc, OnceLock};

use holdfast_proto::v1;
use node_cluster::peer::Siblings;
use node_encryption::OperatorKeys;
use node_env::{Blocking, Workers};
use node_objects::{Caches, Resources};
use node_replication::ChangeFeed;
use node_tls::Certificates;
use tokio::sync::watch;

use crate::config::{Secrets, Settings};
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
    /// The secrets file as it was last read. Each node applies it once that is safe.
    pub secrets: watch::Sender<Option<Secrets>>,
    /// The operator's encryption keys as they were last read.
    pub disk_keys: watch::Sender<Option<OperatorKeys>>,
    /// The client URLs of the etcd that Holdfast runs. Empty without `run-etcd`.
    pub etcd_urls: watch::Sender<Vec<String>>,
    /// Opens the directories of `index-dir`. Without it, a node whose index is in one does not start.
    pub index_dirs: Option<Arc<dyn crate::store::IndexDirs>>,
    was_ready: watch::Sender<bool>,
    /// When the first node started.
    pub(crate) started_unix_ms: Arc<OnceLock<u64>>,
    pub(crate) seats: [Seats; 2],
    pub(crate) resources: Resources,
    pub(crate) metrics: Option<MetricsGroup>,
    pub(crate) connections_max: usize,
    pub(crate) front_end: FrontEnd,
}

/// What a machine asks the cluster once for all its disks. Cheap to clone.
#[derive(Clone, Default)]
pub struct FrontEnd {
    /// `None`: the process has one node.
    pub(crate) siblings: Option<Arc<Siblings>>,
    pub(crate) changes: Arc<ChangeFeed>,
    caches: Caches,
}

impl FrontEnd {
    /// For a process with several nodes.
    pub fn shared() -> Self {
        Self { siblings: Some(Arc::default()), ..Self::default() }
    }
}

impl Host {
    /// For nodes with these settings.
    pub fn new(Settings { machine, security, images, .. }: &Settings, blocking: Blocking) -> Self {
        let front_end = if machine.disks.len() > 1 { FrontEnd::shared() } else { FrontEnd::default() };
        let host = Self {
            front_end: FrontEnd::default(),
            status: watch::Sender::default(),
            certificates: None,
            index_dirs: None,
            secrets: watch::Sender::new(security.secrets.clone()),
            disk_keys: watch::Sender::new(security.encryption.clone()),
            etcd_urls: watch::Sender::default(),
            seats: Seats::for_port(security.address_connections),
            was_ready: watch::Sender::default(),
            started_unix_ms: Arc::default(),
            resources: Resources::new(
                machine.memory,
                security.is_enforced.then_some(security.limits),
                *images,
                blocking,
            ),
            metrics: (machine.disks.len() > 1).then(MetricsGroup::default),
            connections_max: machine.memory.scale(CONNECTIONS_MIN, CONNECTIONS_MAX),
        };
        host.with_front_end(front_end)
    }

    /// The same host with another front end. The simulator shares one between nodes that it stops separately.
    #[must_use]
    pub fn with_front_end(self, front_end: FrontEnd) -> Self {
        Self { resources: self.resources.with_caches(front_end.caches.clone()), front_end, ..self }
    }

    /// Sets or clears the doctor's finding from one source. A new one is logged too.
    pub fn report(&self, source: &str, finding: Option<v1::Finding>) {
        self.status.send_if_modified(|status| match finding {
            None => status.findings.remove(source).is_some(),
            Some(finding) if status.findings.get(source) == Some(&finding) => false,
            Some(finding) => {
                tracing::warn!(remedy = finding.remedy, "{}", finding.problem);
                status.findings.insert(source.to_owned(), finding);
                true
            }
        });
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

/// The finding for a fault that only the running process outlives.
pub fn next_start(cause: impl std::fmt::Display) -> v1::Finding {
    v1::Finding::critical(
        "next-start",
        format!("the next start would fail: {cause}"),
        "correct that before you stop this machine",
    )
}
