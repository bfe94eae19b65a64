//! Holds back what is copied here from other replicas: to the operator's limit, and to what the clients of the whole
//! cluster bear ([`Throttle`]).

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use holdfast_core::background::{Amount, Foreground, Strain, Throttle};
use holdfast_core::ids::NodeId;
use holdfast_proto::v1;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep_until};

use super::Inner;
use crate::pace::Pace;

/// How often the nodes are asked how their clients fare, while something is copied.
const LOOK_EVERY: Duration = Duration::from_millis(250);
/// After so long without copying, nothing is known of what clients bear.
const FORGOTTEN_AFTER: Duration = Duration::from_secs(10);
/// Copying may be ahead of its rate by so much, and then waits for all of it. At the lowest rate that is 16 small
/// records: they share their messages and one sync of the disk, which is most of what each would cost alone.
const AHEAD_MAX: Duration = Duration::from_millis(60);
/// A node that has said that it copies is taken to go on for so long.
const COPIES_FOR: Duration = Duration::from_secs(1);

/// How long this node's clients wait, and whether something in the cluster may be the cause.
#[derive(Default)]
pub(super) struct Latencies {
    foreground: Foreground,
    pub(super) is_moving: bool,
    copying_until: Option<Instant>,
}

impl Latencies {
    /// An operation on one key that began then has ended.
    pub(super) fn on_operation(&mut self, began: Instant) {
        let is_calm = !self.is_moving && self.copying_until.is_none_or(|until| began >= until);
        self.foreground.on_operation(began.elapsed(), is_calm);
    }

    /// Some node copies now.
    pub(super) fn on_copying(&mut self) {
        self.copying_until = Some(Instant::now() + COPIES_FOR);
    }

    pub(super) fn strain(&self) -> Strain {
        self.foreground.strain()
    }
}

/// For all that is copied to one node.
pub(super) struct Copying {
    limit: Pace,
    copied_bytes: AtomicU64,
    /// Held while waiting, so that those who come later go by the rate of their time.
    spell: Mutex<Option<Spell>>,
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

impl Copying {
    /// At most so many bytes a second; `None`: as many as clients bear.
    pub(super) fn new(bytes_per_s_max: Option<u64>) -> Self {
        Self { limit: Pace::new(bytes_per_s_max), copied_bytes: AtomicU64::new(0), spell: Mutex::new(None) }
    }

    /// So many bytes of a body have come, whether they were fetched or a reader has sent them.
    pub(super) fn count(&self, bytes: usize) {
        self.copied_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    /// Of bodies, since the node's start.
    pub(super) fn copied_bytes(&self) -> u64 {
        self.copied_bytes.load(Ordering::Relaxed)
    }

    pub(super) fn bytes_per_s_max(&self) -> Option<u64> {
        self.limit.bytes_per_s()
    }
}

impl Inner {
    /// Waits until so much more may be copied here. What `is_awaited` by a client does not give way to clients.
    pub(super) async fn pace_copy(&self, amount: Amount, is_awaited: bool) {
        self.copying.limit.take(amount.bytes).await;
        if is_awaited {
            return;
        }
        let mut spell = self.copying.spell.lock().await;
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
            self.refresh_reports(Duration::ZERO, v1::Report { copying: true, ..v1::Report::default() }).await;
            let strains = self.reports.lock().strains();
            let since = |(node, strain): (&NodeId, &Strain)| Some(strain.since(*spell.strains.get(node)?));
            let strain = strains.iter().filter_map(since).fold(Strain::default(), |all, one| all + one);
            spell.throttle.on_look(spell.cost, now - spell.looked_at, strain);
            (spell.looked_at, spell.cost, spell.strains) = (Instant::now(), 0, strains);
        }
        if spell.paid_at > now + AHEAD_MAX {
            sleep_until(spell.paid_at).await;
        }
        spell.paid_at = spell.paid_at.max(now) + spell.throttle.time_for(amount.cost());
        spell.cost += amount.cost();
    }
}
