//! The oracle `health`: a status, and each verdict of anti-entropy, agrees with the processes, links and disks at the time when it is made.

use std::collections::BTreeSet;
use std::time::Duration;

use holdfast::ClusterStatus;
use holdfast_core::coding::Coding;
use holdfast_core::ids::{NodeId, Partition};
use holdfast_core::partition_set::PartitionSet;
use holdfast_core::placement::{Layout, has_majority};

use super::{Oracles, State, Violation};
use crate::excuses::{Check, Excuse};
use crate::fired::fire;
use crate::hooks::now;
use crate::troubles::{self, Span, Trouble};

const HEALTH: &str = "health";
/// A node counts as reachable for a second after its last packet.
const NOTICED_WITHIN: Duration = Duration::from_millis(1_200);
/// Connections are open again this long after the last fault, whatever their backoff.
const RECONNECTED_WITHIN: Duration = Duration::from_secs(8);
/// A node shows a peer's report for 5 s. The rest is for the peer's disk and the network.
const REPORTED_WITHIN: Duration = Duration::from_secs(7);
/// The replica's third comparison finds a missed write, and another node asks it 30 s later.
const COMPARED_WITHIN: Duration = Duration::from_secs(90);

/// One status, with what is known of its node.
struct Report<'a> {
    state: &'a State,
    status: &'a ClusterStatus,
    host: &'a str,
    layout: &'a Layout,
    span: Span,
}

impl Oracles {
    /// Checks a status that was made during `span`.
    pub(crate) fn on_status(&self, status: &ClusterStatus, span: Span) {
        let state = &mut *self.0.lock();
        let Some((host, known)) = state.hosts.iter().find(|(_, host)| host.node == Some(status.node_id))
        else {
            return;
        };
        // Two layouts can share a version after the registry was set back, so only the node's present one is certain.
        let layout = state.configs.layout(known.layout).filter(|it| it.version == status.layout_version);
        let Some(layout) = layout.filter(|_| troubles::is_recording()) else { return };
        fire("status-checked", 1);
        let report = Report { state, status, host, layout, span };
        if let Err(sentence) = report.check_nodes().and_then(|()| report.check_partitions()) {
            let sentence = state.with_names(&format!("{host} {sentence}"));
            let violation = Violation { oracle: HEALTH, sentence, node: host.clone(), key: None, at: now() };
            state.violation.get_or_insert(violation);
        }
    }

    /// Checks anti-entropy's verdict that `host` holds everything that was chosen in these partitions until `age` ago.
    pub(super) fn on_confirmed(&self, host: &str, layout: &Layout, partitions: &PartitionSet, age: Duration) {
        let state = &mut *self.0.lock();
        let replica = state.hosts.get(host).and_then(|host| state.replicas.get(&host.node?));
        let Some(replica) = replica.filter(|replica| replica.known) else { return };
        // A record that was chosen in the same instant may have come after the comparison began.
        let began = now().saturating_sub(age + Duration::from_millis(1));
        // The verdict on a partition that has moved meanwhile is of no use, and its records may be gone.
        let Some(present) = state.configs.layout(state.hosts[host].layout) else { return };
        let is_checked =
            |at| partitions.contains(at) && present.partition(at).config == layout.partition(at).config;
        let mut keys = state.keys.iter().filter(|(_, key)| is_checked(key.partition()));
        let lacking = keys.find_map(|(name, key)| {
            let config = layout.partition(key.partition()).config;
            let chosen = key.chosen_by(began).filter(|chosen| chosen.term.config <= config)?;
            (replica.held(name) < chosen).then_some((name, chosen))
        });
        fire("comparison-checked", 1);
        let passes =
            Excuse::AcceptedLoss.passes(Check { holds: lacking.is_none(), is_excused: state.accepts_loss });
        let Some((name, chosen)) = lacking.filter(|_| !passes) else { return };
        let sentence = format!("{name}: {host} finds its partition in sync, and lacks {chosen:?}");
        let violation = Violation {
            oracle: HEALTH,
            sentence: state.with_names(&sentence),
            node: host.to_owned(),
            key: Some(name.to_string()),
            at: now(),
        };
        state.violation.get_or_insert(violation);
    }
}

impl Report<'_> {
    fn check_nodes(&self) -> Result<(), String> {
        let is_calm = !troubles::any_during(self.span.with_lead(RECONNECTED_WITHIN));
        for node in &self.status.nodes {
            let Some(other) = self.host_of(node.node_id) else { continue };
            if node.reachable && self.was_silent(other) {
                return Err(format!(
                    "reports {other} as reachable, which has sent it nothing for over a second"
                ));
            }
            if !node.reachable && is_calm {
                return Err(format!("reports {other} as unreachable, and nothing is wrong"));
            }
        }
        Ok(())
    }

    fn check_partitions(&self) -> Result<(), String> {
        let reachable = self.status.nodes.iter().filter(|node| node.reachable);
        let reachable = BTreeSet::from_iter(reachable.map(|node| node.node_id));
        let lacking = self.lacking();
        let mut whole_max = 0;
        let mut unavailable_min = 0;
        let mut unavailable_max = 0;
        let mut moving = 0;
        for partition in Partition::all() {
            let place = self.layout.partition(partition);
            let groups = || [Some(&place.replicas), place.next.as_ref()].into_iter().flatten();
            let votes = |group: &[NodeId]| group.iter().filter(|node| reachable.contains(node)).count();
            let is_complete =
                place.replicas.len() >= self.layout.replication.into() && !lacking.contains(&partition);
            whole_max += u32::from(is_complete && groups().all(|group| votes(group) == group.len()));
            unavailable_min += u32::from(groups().any(|group| 2 * votes(group) <= group.len()));
            let must_vote =
                |node: NodeId| reachable.contains(&node) && self.is_known_to_vote(node, partition);
            unavailable_max += u32::from(!groups().all(|group| has_majority(group, must_vote)));
            let is_converting = place.coding == Coding::Converting || place.coding.code() != self.layout.code;
            moving += u32::from(
                place.next.is_some() || self.layout.queued.contains_key(&partition) || is_converting,
            );
        }
        let counts = self.status.partitions;
        let is_true = counts.whole <= whole_max
            && (unavailable_min..=unavailable_max).contains(&counts.unavailable)
            && counts.moving == moving
            && counts.whole + counts.degraded + counts.unavailable == u32::from(Partition::COUNT)
            && self.status.paused == self.layout.paused;
        if is_true {
            return Ok(());
        }
        Err(format!(
            "reports {counts:?}, but at most {whole_max} are healthy, {unavailable_min} to {unavailable_max} unavailable and \
             {moving} moving; a replica lacks records of {lacking:?}"
        ))
    }

    /// A replica that has lost its promise is reachable, but does not vote until it has recovered that.
    fn is_known_to_vote(&self, node: NodeId, partition: Partition) -> bool {
        let Some(replica) = self.state.replicas.get(&node) else { return true };
        let is_reported = |recovered: &Duration| {
            let window = self.span.with_lead(REPORTED_WITHIN);
            // Its report may have waited in a process that was paused or slow.
            let delays = |trouble: &Trouble| matches!(trouble, Trouble::Frozen(_) | Trouble::Impaired(_));
            *recovered < window.began && !troubles::during(window).iter().any(delays)
        };
        !replica.lost_promises.contains(partition)
            && replica.recovered_promises.get(&partition).is_none_or(is_reported)
    }

    /// The partitions of which a replica lacks a chosen record, and must be known to.
    fn lacking(&self) -> BTreeSet<Partition> {
        let mut lacking = BTreeSet::new();
        let is_all_whole = self.status.partitions.whole == self.status.partitions.total;
        for (node, replica) in self.state.replicas.iter().filter(|(_, replica)| replica.known) {
            let Some(other) = self.host_of(*node) else { continue };
            let known_until = self.restarted_at(other).max(self.span.began.saturating_sub(COMPARED_WITHIN));
            let is_its = |partition| self.layout.partition(partition).replicas.contains(node);
            for (name, key) in self.state.keys.iter().filter(|(_, key)| is_its(key.partition())) {
                let lacks = |time| key.chosen_by(time).is_some_and(|chosen| replica.held(name) < chosen);
                if lacks(known_until) {
                    lacking.insert(key.partition());
                } else if lacks(self.span.began) {
                    Excuse::CachedHealth.passes(Check { holds: !is_all_whole, is_excused: true });
                }
            }
        }
        lacking
    }

    /// The start of the latest process of `other` that the reporting node must have noticed. A new process compares its replicas first.
    fn restarted_at(&self, other: &str) -> Duration {
        let delay = if other == self.host { Duration::ZERO } else { NOTICED_WITHIN };
        let is_noticed = |down: &Span| down.began + delay < self.span.began && self.hears_promptly(other);
        let downs = Trouble::Down(other.into()).spans().into_iter().filter(is_noticed);
        downs.map(|down| down.ended.min(self.span.began)).max().unwrap_or_default()
    }

    /// Whether no packet of `other` can have arrived within the time in which it would count as reachable.
    fn was_silent(&self, other: &str) -> bool {
        let window = self.span.with_lead(NOTICED_WITHIN);
        let cut = Trouble::Cut { from: other.into(), to: self.host.into() };
        let stopped = [Trouble::Down(other.into()), Trouble::Frozen(other.into())];
        let is_stopped = stopped.iter().any(|trouble| trouble.covers(window));
        other != self.host && self.hears_promptly(other) && (is_stopped || cut.covers(window))
    }

    /// Whether no old packet of `other` can have arrived late, or have waited for the reporting node.
    fn hears_promptly(&self, other: &str) -> bool {
        let window = self.span.with_lead(NOTICED_WITHIN);
        let delays = |trouble: &Trouble| match trouble {
            Trouble::Frozen(host) | Trouble::Impaired(host) => **host == *self.host,
            Trouble::Cut { .. } => trouble.hosts() == [other, self.host] && !trouble.covers(window),
            Trouble::Unreliable { .. } => trouble.hosts() == [other, self.host],
            Trouble::Down(_) | Trouble::Corrupt(_) => false,
        };
        other == self.host || !troubles::during(window.with_lead(NOTICED_WITHIN)).iter().any(delays)
    }

    fn host_of(&self, node: NodeId) -> Option<&str> {
        self.state.hosts.iter().find(|(_, host)| host.node == Some(node)).map(|(name, _)| name.as_str())
    }
}
