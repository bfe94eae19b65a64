//! Holds back what is copied here from other replicas: to the operator's limit, and to what the clients of the whole
//! cluster bear ([`Throttle`]).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use holdfast_core::background::{Amount, Foreground, Strain, Throttle};
use holdfast_core::ids::{NodeId, Partition};
use holdfast_proto::v1;
use node_env::pace::Pace;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep_until};

use crate::reports::PeerReports;
use crate::{Cluster, ClusterView};

/// How often the nodes are asked how their clients fare, while something is copied.
const LOOK_EVERY: Duration = Duration::from_millis(250);
/// After so long without copying, nothing is known of what clients bear.
const FORGOTTEN_AFTER: Duration = Duration::from_secs(10);
/// Copying may be ahead of its rate by so much, and then waits for all of it. At the lowest rate that is 16 small
/// records: they share their messages and one sync of the disk, which is most of what each would cost alone.
const AHEAD_MAX: Duration = Duration::from_millis(60);
/// A node that has said that it copies is taken to go on for so long.
const COPIES_FOR: Duration = Duration::from_secs(1);

/// The operator's bounds on copying to this node, per second.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct CopyRates {
    /// No copying exceeds this many bytes.
    pub copy_max: Option<u64>,
    /// Repair yields to clients only down to this [cost](Amount::cost).
    pub repair_min: u64,
}

/// Why something is copied, which decides how far it yields to clients.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Purpose {
    /// A client waits for the copy, so it does not yield.
    Awaited,
    /// The copy restores redundancy.
    Repair,
    /// The data has all its replicas, and only changes its place.
    Rebalancing,
}

/// How long this node's clients wait, and whether something in the cluster may be the cause.
#[derive(Default)]
struct Latencies {
    foreground: Foreground,
    is_moving: bool,
    copying_until: Option<Instant>,
}

/// Copying that has gone on without a long rest.
struct Spell {
    throttle: Throttle,
    /// When what was let through so far is paid for.
    paid_at: Instant,
    looked_at: Instant,
    /// Since that look.
    cost: u64,
    /// What the nodes had counted then.
    strains: BTreeMap<NodeId, Strain>,
}

/// Paces everything that is copied to this node.
pub struct CopyPacer {
    cluster: Arc<Cluster>,
    reports: Arc<PeerReports>,
    limit: Pace,
    repair_rate: u64,
    latencies: Mutex<Latencies>,
    copied_bytes: AtomicU64,
    /// Held while waiting, so that later callers go by the rate of their time.
    spell: tokio::sync::Mutex<Option<Spell>>,
}

impl CopyPacer {
    /// A pacer that has seen no clients yet.
    pub fn new(cluster: Arc<Cluster>, reports: Arc<PeerReports>, rates: CopyRates) -> Self {
        Self {
            latencies: Mutex::default(),
            copied_bytes: AtomicU64::default(),
            spell: tokio::sync::Mutex::default(),
            limit: Pace::new(rates.copy_max),
            repair_rate: rates.repair_min,
            cluster,
            reports,
        }
    }

    /// Notes whether partitions are moving.
    pub fn on_layout(&self, view: &ClusterView) {
        self.latencies.lock().is_moving =
            !view.layout.paused && view.layout.partitions.iter().any(|place| place.next.is_some());
    }

    /// A client's operation on one key has ended.
    pub fn on_operation(&self, began: Instant) {
        let mut latencies = self.latencies.lock();
        let is_calm = !latencies.is_moving && latencies.copying_until.is_none_or(|until| began >= until);
        latencies.foreground.on_operation(began.elapsed(), is_calm);
    }

    /// Some node is copying now.
    pub fn on_copying(&self) {
        self.latencies.lock().copying_until = Some(Instant::now() + COPIES_FOR);
    }

    /// How many operations of this node's clients were slow.
    pub fn strain(&self) -> Strain {
        self.latencies.lock().foreground.strain()
    }

    /// So many bytes of a body have come, whether they were fetched or a reader has sent them.
    pub fn count(&self, bytes: usize) {
        self.copied_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    /// Of bodies, since the node's start.
    pub fn copied_bytes(&self) -> u64 {
        self.copied_bytes.load(Ordering::Relaxed)
    }

    /// The operator's limit.
    pub fn bytes_per_s_max(&self) -> Option<u64> {
        self.limit.bytes_per_s()
    }

    /// The floor of repair.
    pub fn repair_rate(&self) -> u64 {
        self.repair_rate
    }

    /// Why this node copies records of a partition. If it is a replica already, it repairs its own copy.
    pub fn purpose_of(&self, partition: Partition) -> Purpose {
        let Some(view) = self.cluster.view() else { return Purpose::Repair };
        let is_replica = view.layout.partition(partition).replicas.contains(&self.cluster.me);
        if is_replica || view.layout.is_repair(partition, |node| self.cluster.peers.links.is_healthy(node)) {
            Purpose::Repair
        } else {
            Purpose::Rebalancing
        }
    }

    /// Waits until so much more may be copied here.
    pub async fn pace_copy(&self, amount: Amount, purpose: Purpose) {
        self.limit.take(amount.bytes).await;
        if purpose == Purpose::Awaited {
            return;
        }
        let mut spell = self.spell.lock().await;
        let now = Instant::now();
        spell.take_if(|spell| now > spell.paid_at + FORGOTTEN_AFTER);
        let spell = spell.get_or_insert_with(|| Spell {
            throttle: Throttle::default(),
            paid_at: now,
            looked_at: now,
            cost: 0,
            strains: BTreeMap::new(),
        });
        if now >= spell.looked_at + LOOK_EVERY {
            self.on_copying();
            self.reports
                .refresh_reports(Duration::ZERO, v1::Report { copying: true, ..v1::Report::default() })
                .await;
            let mut strains = self.reports.strains();
            strains.insert(self.cluster.me, self.strain());
            let since = |(node, strain): (&NodeId, &Strain)| Some(strain.since(*spell.strains.get(node)?));
            let strain = strains.iter().filter_map(since).fold(Strain::default(), |all, one| all + one);
            spell.throttle.on_look(spell.cost, now - spell.looked_at, strain);
            (spell.looked_at, spell.cost, spell.strains) = (Instant::now(), 0, strains);
        }
        if spell.paid_at > now + AHEAD_MAX {
            sleep_until(spell.paid_at).await;
        }
        let time = match purpose {
            Purpose::Repair => spell.throttle.time_for_repair(amount.cost(), self.repair_rate),
            Purpose::Awaited | Purpose::Rebalancing => spell.throttle.time_for(amount.cost()),
        };
        spell.paid_at = spell.paid_at.max(now) + time;
        spell.cost += amount.cost();
    }
}
