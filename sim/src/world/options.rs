//! What a world is made of.

use std::time::Duration;

use holdfast_core::coding::Code;
use node::engine::Patience;

use super::Mode;
use crate::browser::web::Doubled;
use crate::disk::Latency;
use crate::net::LinkOptions;

/// What a world is made of.
#[derive(Clone, Debug)]
pub struct WorldOptions {
    /// How true the network is.
    pub mode: Mode,
    /// Nodes, named `n0`, `n1` and so on.
    pub nodes: usize,
    /// Clients, named `c0`, `c1` and so on.
    pub clients: usize,
    /// The nodes take these many zones in turn. `None`: each is its own.
    pub zones: Option<usize>,
    /// How long packets take.
    pub link: LinkOptions,
    /// How long a node's registration outlives its last sign of life.
    pub lease_ttl: Duration,
    /// Whether nodes write their log through to the disk before they answer. Off, acknowledged writes are lost with the
    /// power: what a simulation has to find.
    pub fsync: bool,
    /// How many of the clients, the last ones, are pages in browsers.
    pub browsers: usize,
    /// Which requests of pages are sent twice by the browser, until something is healed.
    pub doubled: Doubled,
    /// How long a client tries.
    pub timeout: Duration,
    /// Bytes of the log after which a node makes a checkpoint.
    pub checkpoint_log: u64,
    /// Bytes of its disk that a node keeps free.
    pub reserve: u64,
    /// How long a node that stops waits for what is under way.
    pub stop_grace: Duration,
    /// How long a node keeps an upload that nobody goes on with.
    pub upload_expiry: Duration,
    /// How patient the nodes' planning is.
    pub patience: Patience,
    /// Fewer copies of each object an operator never wants.
    pub copies_min: u8,
    /// Keys whose partitions an operator's change of the layout is to concern.
    pub hot: Vec<String>,
    /// Processes that all machines start at most beside the first of each, in the wire mode: each costs a little in
    /// every step.
    pub processes_max: usize,
    /// How long nodes' disks take, until they are healed; `None`: no time at all.
    pub disk_latency: Option<Latency>,
    /// Bytes a second that a node copies at most of what moves to it; `None`: no limit.
    pub copy_rate: Option<u64>,
    /// So many consecutive nodes share a front end.
    pub disks: usize,
    /// The setting `direct-repair-s`.
    pub direct_repair_max: Duration,
    /// The nodes' security settings, such as [`crate::cluster_node::secured`].
    pub security: node::config::Security,
    /// Every third node encrypts its folder, beginning with the one of this number.
    pub encrypted: Option<usize>,
    /// The first layout's erasure code.
    pub code: Option<Code>,
}

impl Default for WorldOptions {
    fn default() -> Self {
        Self {
            zones: None,
            mode: Mode::default(),
            nodes: 3,
            clients: 1,
            link: LinkOptions::default(),
            lease_ttl: Duration::from_secs(10),
            fsync: true,
            browsers: 0,
            doubled: Doubled::default(),
            timeout: Duration::from_secs(10),
            checkpoint_log: 64 << 10,
            reserve: 0,
            stop_grace: Duration::from_secs(5),
            upload_expiry: Duration::from_secs(60),
            patience: Patience {
                join_delay: Duration::from_secs(30),
                out_after: Duration::from_secs(600),
                wave: crate::plan::ALL_AT_ONCE,
            },
            copies_min: 1,
            hot: Vec::new(),
            processes_max: 48,
            disk_latency: None,
            copy_rate: None,
            disks: 1,
            direct_repair_max: Duration::from_secs(3600),
            security: node::config::Security::default(),
            encrypted: None,
            code: None,
        }
    }
}
