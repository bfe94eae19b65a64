//! A plan: everything that a run is made of, written out. A seed is the short name of one; a failure that was shrunk is
//! another. A plan file replays its run exactly.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::time::Duration;

use node::config::Security;
use node::engine::Patience;
use serde::{Deserialize, Serialize};

use crate::browser::web::Doubled;
use crate::disk::{DiskFault, FileKind, Latency};
use crate::faults::aimed::STRIKES_MAX;
use crate::faults::{Fault, Step};
pub use crate::finale::LastAct;
use crate::net::LinkOptions;
use crate::random::Random;
use crate::registry::RegistryFault;
use crate::released::{self, Released};
use crate::workload::{PlannedOp, Verb, keys, random_ops};
use crate::world::{Mode, REGISTRY, WorldOptions};

mod breadth;
mod checks;
mod coding;
mod drawn;
mod small;

pub(crate) use breadth::DISK_ERRORS;
pub(crate) use drawn::TIME_MS;
pub use small::Family;

/// The plan files that this program reads.
const FORMAT: u32 = 1;
/// The largest plan file that is read.
const FILE_BYTES_MAX: u64 = 16 << 20;
/// Most nodes, clients, faults and operations of a plan file.
const NODES_MAX: usize = 16;
const CLIENTS_MAX: usize = 32;
const FAULTS_MAX: usize = 10_000;
const OPS_MAX: usize = 1_000_000;
/// The longest run, in simulated milliseconds: a day.
const TIME_MS_MAX: u64 = 24 * 3_600_000;
/// Where there are more keys, a page of a listing has more objects than two.
pub(crate) const PAGE_KEYS_FEW: usize = 10;

/// A client's program has other things to do.
const PROMPT_GRACE: Duration = Duration::from_millis(100);
/// No node is given up in a run.
const PATIENT_MS: u64 = 600_000;

/// Of plan files from before it was in them.
fn stop_grace_ms() -> u64 {
    5_000
}

fn upload_expiry_ms() -> u64 {
    60_000
}

fn join_delay_ms() -> u64 {
    30_000
}

/// A wave that holds nothing back. Each wave is a layout more, which takes simulated nodes long to read.
pub(crate) const ALL_AT_ONCE: u16 = holdfast_core::ids::Partition::COUNT;

fn wave() -> u16 {
    ALL_AT_ONCE
}

fn out_after_ms() -> u64 {
    PATIENT_MS
}

fn timeout_ms() -> u64 {
    10_000
}

fn checkpoint_log() -> u64 {
    64 << 10
}

/// A run, written out.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Plan {
    /// Of the file.
    pub format: u32,
    /// Of all that is not written out: latencies, ids, which unsynced sectors survive.
    pub seed: u64,
    /// How true the network is.
    pub mode: Mode,
    /// Nodes.
    pub nodes: usize,
    /// Clients.
    pub clients: usize,
    /// Least time of a packet.
    pub latency_ms: u64,
    /// What it may take longer.
    pub jitter_ms: u64,
    /// Of a node's registration.
    pub lease_ttl_ms: u64,
    /// The nodes' own setting. Without, the run should fail.
    pub fsync: bool,
    /// Peers use mutual TLS and keyed digests. Not with upgrades, whose next version rewrites plaintext frames.
    #[serde(default)]
    pub secured: bool,
    /// Every third node encrypts its folder, beginning with the one of this number.
    #[serde(default)]
    pub encrypted: Option<usize>,
    /// With the verb `upkeep`: the nodes are the disks of so many machines.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub machines: Option<usize>,
    /// The erasure code of the first layout, such as `4+2`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub coding: Option<String>,
    /// Access is enforced, and the clients have the admin key.
    #[serde(default)]
    pub enforced: bool,
    /// Whether the buckets have webhooks, whose receiver fails and hangs.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub hooks: bool,
    /// Whether a client polls the nodes' status. That also makes them probe their idle links.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub monitored: bool,
    /// The seed of the product's [limits](holdfast_core::limit); 0: as in production.
    #[serde(default)]
    pub limits: u32,
    /// Objects that are written before the first fault, and read after the last.
    #[serde(default)]
    pub cold_keys: usize,
    /// The nodes start from the folders of this released format.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub released: Option<u8>,
    /// How many of the clients, the last ones, are pages in browsers.
    #[serde(default)]
    pub browsers: usize,
    /// Of a hundred requests of pages, so many are sent twice by the browser.
    #[serde(default)]
    pub doubled_percent: u64,
    /// The two may be far from each other, or the copy follows soon.
    #[serde(default)]
    pub doubled_apart: bool,
    /// How long a client tries.
    #[serde(default = "timeout_ms")]
    pub timeout_ms: u64,
    /// Bytes of the log after which a node makes a checkpoint.
    #[serde(default = "checkpoint_log")]
    pub checkpoint_log: u64,
    /// Bytes of its disk that a node keeps free; 0: none.
    #[serde(default)]
    pub reserve: u64,
    /// How long a node that stops waits for what is under way.
    #[serde(default = "stop_grace_ms")]
    pub stop_grace_ms: u64,
    /// How long a node keeps an upload that nobody goes on with.
    #[serde(default = "upload_expiry_ms")]
    pub upload_expiry_ms: u64,
    /// How long a node must be there until it is given something to hold.
    #[serde(default = "join_delay_ms")]
    pub join_delay_ms: u64,
    /// How long it may be away until it is given up.
    #[serde(default = "out_after_ms")]
    pub out_after_ms: u64,
    /// How many partitions move at a time.
    #[serde(default = "wave")]
    pub wave: u16,
    /// Whether a new disk waits for any repair that the other disks do faster, however short it is.
    #[serde(default)]
    pub spreads_repair: bool,
    /// Whether pairs of nodes share a front end, as the disks of one machine do.
    #[serde(default)]
    pub pairs_nodes: bool,
    /// How long nodes' disks take, until they are healed.
    #[serde(default)]
    pub disk_latency: Option<Latency>,
    /// The last act, where it is not left to the seed.
    #[serde(default)]
    pub last_act: Option<LastAct>,
    /// Phases that the run leaves out. The plan of a seed has all but perhaps the last act.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub without: BTreeSet<Phase>,
    /// The [parts](crate::played) of storms and phases that are played, by name; a name that the run does not come to does
    /// nothing. In the plan of a seed `None`: all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub only: Option<Vec<String>>,
    /// The keys that operations name by number.
    pub keys: usize,
    /// They hash into this many partitions; 0: into any.
    #[serde(default)]
    pub partitions: usize,
    /// When the faults are over.
    pub time_ms: u64,
    /// What goes wrong.
    pub faults: Vec<PlannedFault>,
    /// What clients ask for.
    pub ops: Vec<PlannedOp>,
}

/// What follows a plan's own faults and operations, with further ones that are not written out.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Phase {
    /// Just enough nodes are healed, the others are broken for good; every client writes and reads.
    Liveness,
    /// All is healed and must come to rest, with equal replicas and no needless bytes. The phases after it need it.
    Healing,
    /// Every client writes and reads when all is healed. The phases after it count on that.
    Probes,
    /// One more thing happens to the healed cluster: see [`LastAct`].
    LastAct,
    /// Every key is read and listed.
    Reads,
}

impl Phase {
    /// In the order of a run.
    pub const ALL: [Self; 5] = [Self::Liveness, Self::Healing, Self::Probes, Self::LastAct, Self::Reads];

    /// Its name, as in a plan.
    pub fn name(self) -> &'static str {
        match self {
            Self::Liveness => "liveness",
            Self::Healing => "healing",
            Self::Probes => "probes",
            Self::LastAct => "last-act",
            Self::Reads => "reads",
        }
    }

    /// Those that cannot be without it.
    pub(crate) fn needed_by(self) -> &'static [Self] {
        match self {
            Self::Healing => &[Self::Probes, Self::LastAct, Self::Reads],
            Self::Probes => &[Self::LastAct, Self::Reads],
            Self::Liveness | Self::LastAct | Self::Reads => &[],
        }
    }
}

/// A fault and its time.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PlannedFault {
    /// From the time at which the cluster is whole.
    pub at_ms: u64,
    /// How long.
    pub lasts_ms: u64,
    /// What.
    #[serde(flatten)]
    pub fault: Fault,
}

/// Why a plan file cannot be used.
#[derive(Debug)]
pub struct PlanError(String);

impl std::fmt::Display for PlanError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for PlanError {}

impl Plan {
    /// Reads a plan file.
    pub fn read(path: &Path) -> Result<Self, PlanError> {
        let place = path.display();
        let size = fs::metadata(path).map_err(|error| PlanError(format!("{place}: {error}")))?.len();
        if size > FILE_BYTES_MAX {
            return Err(PlanError(format!("{place} has {size} bytes: a plan has {FILE_BYTES_MAX} at most")));
        }
        let text = fs::read_to_string(path).map_err(|error| PlanError(format!("{place}: {error}")))?;
        Self::parse(&text).map_err(|PlanError(why)| PlanError(format!("{place}: {why}")))
    }

    /// A plan from its JSON text.
    pub fn parse(text: &str) -> Result<Self, PlanError> {
        #[derive(Deserialize)]
        struct Format {
            format: u32,
        }
        let damaged =
            |error: serde_json::Error| PlanError(format!("this is no plan, or a damaged one: {error}"));
        let Format { format } = serde_json::from_str(text).map_err(damaged)?;
        if format != FORMAT {
            return Err(PlanError(format!(
                "it is a plan of format {format}, this program reads format {FORMAT}: replay it with the version that wrote it"
            )));
        }
        let plan: Self = serde_json::from_str(text).map_err(damaged)?;
        plan.check()?;
        Ok(plan)
    }

    /// Its JSON text, with a line for each fault and operation.
    pub fn text(&self) -> String {
        fn lines<T: Serialize>(items: &[T]) -> String {
            Vec::from_iter(
                items.iter().map(|item| serde_json::to_string(item).expect("a plan is plain data")),
            )
            .join(",\n")
        }
        let lists = format!("\n\"faults\":[\n{}],\n\"ops\":[\n{}]", lines(&self.faults), lines(&self.ops));
        lines(&[Self { faults: Vec::new(), ops: Vec::new(), ..self.clone() }])
            .replace(r#""faults":[],"ops":[]"#, &lists)
            + "\n"
    }

    pub(crate) fn has_verb(&self, verb: Verb) -> bool {
        self.ops.iter().any(|op| op.verb == verb)
    }

    /// Whether it can be run.
    pub(crate) fn check(&self) -> Result<(), PlanError> {
        let limits = [
            ("nodes", self.nodes, 1, NODES_MAX),
            ("clients", self.clients, 1, CLIENTS_MAX),
            ("keys", self.keys, 1, 10_000),
            ("cold keys", self.cold_keys, 0, 10_000),
            ("partitions in a wave", self.wave.into(), 1, ALL_AT_ONCE.into()),
            ("faults", self.faults.len(), 0, FAULTS_MAX),
            ("ops", self.ops.len(), 0, OPS_MAX),
            ("parts in `only`", self.only.as_ref().map_or(0, Vec::len), 0, OPS_MAX),
        ];
        for (what, is, least, most) in limits {
            if !(least..=most).contains(&is) {
                return Err(PlanError(format!("it has {is} {what}: {least} to {most} can be simulated")));
            }
        }
        let times = self.faults.iter().flat_map(|fault| [fault.at_ms, fault.lasts_ms]);
        let times = times.chain(self.ops.iter().map(|op| op.at_ms));
        if let Some(time) = times.chain([self.time_ms]).find(|time| *time > TIME_MS_MAX) {
            return Err(PlanError(format!("{time} ms is longer than the longest run, {TIME_MS_MAX} ms")));
        }
        if self.latency_ms == 0 {
            return Err(PlanError("latency_ms is 0: a packet takes a millisecond at least".to_owned()));
        }
        let hosts = self.hosts();
        let named = self.faults.iter().flat_map(|fault| fault.fault.hosts());
        if let Some(stranger) = named.into_iter().find(|name| !hosts.contains(name)) {
            return Err(PlanError(format!("a fault names {stranger}, which is no host of this plan")));
        }
        if self.enforced && self.faults.iter().any(|fault| fault.fault.is_upgrade()) {
            return Err(PlanError(
                "an upgrade needs plaintext peer frames, so access cannot be enforced".to_owned(),
            ));
        }
        let count =
            |is_one: fn(&Fault) -> bool| self.faults.iter().filter(|planned| is_one(&planned.fault)).count();
        let restores = count(|fault| *fault == Fault::Restore);
        if restores > usize::from(!self.enforced && count(Fault::outdates_archives) == 0) {
            return Err(PlanError(
                "a restore cannot go with another, with users, or with the loss of a disk or the registry"
                    .to_owned(),
            ));
        }
        if let Some(format) = self.released
            && !(released::FORMATS.contains(&format)
                && self.nodes == released::NODES
                && (format == 5 || self.enforced))
        {
            return Err(PlanError(
                "released folders need three nodes, and are of format 5, or of 7 with access enforced"
                    .to_owned(),
            ));
        }
        self.check_coding()?;
        self.check_roles()?;
        self.check_calls()?;
        self.check_destroyed()?;
        for gone in &self.without {
            if let Some(phase) = gone.needed_by().iter().find(|phase| self.has(**phase)) {
                return Err(PlanError(format!(
                    "it is without {}: leave out {} too",
                    gone.name(),
                    phase.name()
                )));
            }
        }
        if let Some(op) = self.ops.iter().find(|op| op.client >= self.clients || op.key >= self.keys) {
            return Err(PlanError(format!(
                "an operation of client {} on key {}: the plan has {} clients and {} keys, counted from 0",
                op.client, op.key, self.clients, self.keys
            )));
        }
        Ok(())
    }

    /// Whether its run has this phase.
    pub fn has(&self, phase: Phase) -> bool {
        !self.without.contains(&phase)
    }

    /// Whether a node that is away for moments is given up, so that partitions move.
    pub(crate) fn is_hasty(&self) -> bool {
        self.out_after_ms < PATIENT_MS
    }

    /// The names of the nodes.
    pub fn node_names(&self) -> Vec<String> {
        (0..self.nodes).map(|number| format!("n{number}")).collect()
    }

    /// The names of the clients.
    pub fn client_names(&self) -> Vec<String> {
        (0..self.clients).map(|number| format!("c{number}")).collect()
    }

    fn hosts(&self) -> Vec<String> {
        [self.node_names(), self.client_names(), vec![REGISTRY.to_owned()]].concat()
    }

    /// The world that it runs in.
    pub fn world_options(&self) -> WorldOptions {
        let ms = Duration::from_millis;
        WorldOptions {
            zones: self.machines,
            code: self.code(),
            mode: self.mode,
            nodes: if self.has_verb(Verb::Store) || self.has_verb(Verb::TwoSites) { 0 } else { self.nodes },
            clients: self.clients,
            link: LinkOptions { latency: ms(self.latency_ms), jitter: ms(self.jitter_ms) },
            lease_ttl: ms(self.lease_ttl_ms),
            fsync: self.fsync,
            browsers: self.browsers,
            doubled: Doubled { percent: self.doubled_percent, apart: self.doubled_apart },
            timeout: ms(self.timeout_ms),
            checkpoint_log: self.checkpoint_log,
            reserve: self.reserve,
            stop_grace: ms(self.stop_grace_ms),
            upload_expiry: ms(self.upload_expiry_ms),
            patience: Patience {
                join_delay: ms(self.join_delay_ms),
                out_after: ms(self.out_after_ms),
                wave: self.wave,
            },
            // What one disk destroys, others must have.
            copies_min: match matches!(self.last_act, Some(LastAct::DamagedRecords | LastAct::Compaction))
                || self.faults.iter().any(|fault| fault.fault.destroys())
            {
                true => u8::try_from(self.nodes.min(3)).expect("at most three"),
                false => 1,
            },
            hot: keys(self.keys),
            processes_max: self.processes_max(),
            disk_latency: self.disk_latency,
            copy_rate: None,
            disks: if self.pairs_nodes { 2 } else { 1 },
            direct_repair_max: Duration::from_secs(if self.spreads_repair { 0 } else { 3600 }),
            encrypted: self.encrypted.filter(|_| self.released.is_none()),
            security: Security {
                hook_hosts: if self.has_hooks() { crate::receiver::hosts() } else { Default::default() },
                ..self.security()
            },
        }
    }

    /// A receiver cannot follow a restore back in time, and the oracle must have seen every write.
    pub(crate) fn has_hooks(&self) -> bool {
        let is_restored = self.faults.iter().any(|planned| planned.fault == Fault::Restore);
        let has_other_act = self.has(Phase::LastAct) && self.last_act != Some(LastAct::LastEvent);
        self.hooks && self.released.is_none() && !is_restored && !has_other_act
    }

    fn security(&self) -> Security {
        let has_upgrades = self.faults.iter().any(|fault| fault.fault.is_upgrade());
        if !self.enforced && (!self.secured || has_upgrades) {
            return Security::default();
        }
        let inherited = self.released.and_then(|format| Released::of(format).security());
        let mut security = inherited.unwrap_or_else(|| crate::cluster_node::secured(self.enforced));
        security.limits.requests = crate::actors::USER_REQUESTS;
        security
    }

    /// How long clients wait for one operation at most; `None`: some are of large objects, of which each part may take
    /// as long.
    pub(crate) fn prompt(&self) -> Option<Duration> {
        let has_large = self.ops.iter().any(PlannedOp::is_large);
        (!has_large).then(|| Duration::from_millis(self.timeout_ms) + PROMPT_GRACE)
    }

    /// Processes that all machines may start: what the faults start, those of liveness, and some that fail to start.
    fn processes_max(&self) -> usize {
        let ms = Duration::from_millis;
        let (nodes, clients) = (self.node_names(), self.client_names());
        let starts = |fault: &PlannedFault| {
            let steps = fault.fault.steps(ms(fault.at_ms), ms(fault.lasts_ms), &nodes, &clients);
            let starts = steps.iter().map(|(_, step)| match step {
                Step::Restart(_) | Step::ReplaceClient(_) => 1,
                Step::Archive | Step::Restore => 2 * (self.nodes + self.clients),
                Step::Aim(..) | Step::AimAt(..) => 2 * STRIKES_MAX,
                _ => 0,
            });
            starts.sum::<usize>()
        };
        self.faults.iter().map(starts).sum::<usize>() + 60 + 20 * self.nodes
    }
}
