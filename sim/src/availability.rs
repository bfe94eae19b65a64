//! The oracle `available`: a call may fail only if its own key, or the settings that it needs, lacked a quorum while it ran. Faults elsewhere excuse nothing.
//!
//! Calls are noted as they end, and judged after the run, when all layouts are known.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use holdfast::Code;
use holdfast_core::ids::Partition;

use crate::excuses::{Check, Excuse};
use crate::history::{Action, Op};
use crate::hooks::now;
use crate::plan::Plan;
use crate::troubles::{self, Span, Trouble};
use crate::world::{World, partition_of};

/// A node has started, and connections are open again, this long after a fault.
pub(crate) const SETTLES_WITHIN: Duration = Duration::from_secs(2);
/// A call that has had a quorum for this long must have ended.
const ENDS_WITHIN: Duration = Duration::from_secs(5);
/// A failover past a hung node takes most of this.
const TIMEOUT_MS_MIN: u64 = 2_000;
/// A key remembers this many operations, by their clients' clocks. Those are up to 2 s ahead.
const REMEMBERED: usize = 16;
const CLOCK_SKEW: Duration = Duration::from_secs(2);

thread_local! {
    static CALLS: RefCell<Vec<Call>> = const { RefCell::new(Vec::new()) };
}

tokio::task_local! {
    static CURRENT: RefCell<Call>;
}

/// A call of a client that retries, or several that belong together.
#[derive(Clone, Debug)]
pub(crate) struct Call {
    client: String,
    /// `None`: it may need any partition.
    key: Option<String>,
    is_write: bool,
    /// The nodes that it cannot avoid.
    through: Vec<String>,
    /// The oldest layout that a node used at its start.
    layout_version: u64,
    span: Span,
    /// The first error that tells of an outage.
    failure: Option<(Code, String)>,
    /// See [`on_rivals`].
    rivals: usize,
}

impl Call {
    /// A call that begins now, and may need any partition.
    pub(crate) fn begin(client: &str, layout_version: u64) -> Self {
        let span = Span::since(now());
        Self {
            client: client.to_owned(),
            key: None,
            is_write: false,
            through: Vec::new(),
            layout_version,
            span,
            failure: None,
            rivals: 0,
        }
    }

    pub(crate) fn reading(self, key: &str) -> Self {
        Self { key: Some(key.to_owned()), ..self }
    }

    pub(crate) fn writing(self, key: &str) -> Self {
        Self { is_write: true, ..self.reading(key) }
    }

    /// Runs the call, and notes its result.
    pub(crate) async fn of<T>(
        mut self,
        call: impl Future<Output = Result<T, holdfast::Error>>,
    ) -> Result<T, holdfast::Error> {
        let result = call.await;
        if let Err(error) = &result {
            self.on_error(error);
        }
        self.end();
        result
    }

    /// Runs an operation of several calls, which report to [`on_error`] and [`on_pinned`].
    pub(crate) async fn around<T>(self, operation: impl Future<Output = T>) -> T {
        let noted = async {
            let result = operation.await;
            CURRENT.with(|call| call.borrow().clone().end());
            result
        };
        CURRENT.scope(self.into(), noted).await
    }

    fn on_error(&mut self, error: &holdfast::Error) {
        let is_outage = matches!(
            error.code(),
            Code::Unavailable | Code::Timeout | Code::OutcomeUnknown | Code::DiskFull | Code::Integrity
        );
        // The cluster has answered the retry of a lost request.
        let is_denied = matches!(error.last_code(), Some(Code::Unauthenticated | Code::Forbidden));
        if is_outage && !is_denied && self.failure.is_none() {
            self.failure = Some((error.code().clone(), error.to_string()));
            self.span.ended = now();
        }
    }

    fn end(mut self) {
        if self.failure.is_none() {
            self.span.ended = now();
        }
        if troubles::is_recording() {
            CALLS.with_borrow_mut(|calls| calls.push(self));
        }
    }
}

/// The current operation has met an error.
pub(crate) fn on_error(error: &holdfast::Error) {
    let _outside_an_operation = CURRENT.try_with(|call| call.borrow_mut().on_error(error));
}

/// The current operation has run during `own`, on a key that the history does not cover and that had these `calls`.
pub(crate) fn on_rivals(own: Span, calls: &[Span]) {
    let rivals = calls.iter().filter(|call| call.overlaps(own.with_lead(CLOCK_SKEW))).count();
    let _outside_an_operation = CURRENT.try_with(|call| call.borrow_mut().rivals = rivals);
}

/// The current operation calls only this node.
pub(crate) fn on_pinned(node: &str) {
    let _outside_an_operation = CURRENT.try_with(|call| call.borrow_mut().through.push(node.to_owned()));
}

/// Judges the calls that have ended since the last time.
pub(crate) fn check(world: &World, plan: &Plan) -> Result<(), String> {
    let ops = world.history().ops();
    let nodes = world.nodes();
    // Purging a tombstone also forgets its operations, for the whole partition. In production those are long over by then.
    let expires_early = Duration::from_millis(plan.upload_expiry_ms) < CLOCK_SKEW;
    let purged = world.purged_keys().into_iter().filter(|_| expires_early);
    let early_purges = BTreeSet::from_iter(purged.map(|key| partition_of(&key)));
    let mut voters = BTreeMap::new();
    for call in CALLS.take() {
        let own = call.key.as_deref().map(partition_of);
        let needs_settings = call.is_write || plan.enforced;
        let groups = voters.entry((call.layout_version, own, needs_settings)).or_insert_with(|| {
            let mut partitions = own.map_or_else(|| Vec::from_iter(Partition::all()), |own| vec![own]);
            if needs_settings {
                partitions.extend(world.system_partitions());
            }
            world.voters_since(call.layout_version, &partitions).unwrap_or_default()
        });
        let excuse = if !call.had_quorum(&nodes, groups) {
            Some(Excuse::NoQuorum)
        } else if plan.timeout_ms < TIMEOUT_MS_MIN && call.key.is_some() {
            Some(Excuse::ShortDeadline)
        } else {
            call.may_be_forgotten(&ops, &early_purges).then_some(Excuse::ForgottenOutcome)
        };
        let holds = call.failure.is_none();
        if !excuse.map_or(holds, |excuse| excuse.passes(Check { holds, is_excused: true })) {
            let troubles = troubles::during(call.window());
            return Err(format!("a call fails although it had a quorum: {call:?}, with {troubles:?}"));
        }
    }
    Ok(())
}

impl Call {
    /// The time in which a fault may have made it fail.
    fn window(&self) -> Span {
        let began = self.span.began.max(self.span.ended.saturating_sub(ENDS_WITHIN));
        Span { began, ..self.span }.with_lead(SETTLES_WITHIN)
    }

    /// Whether a majority of each group had no trouble, with each other or with the client.
    fn had_quorum(&self, nodes: &[String], groups: &[Vec<String>]) -> bool {
        let troubles = troubles::during(self.window());
        let is_steady = |hosts: &[&str]| !troubles.iter().any(|trouble: &Trouble| trouble.is_among(hosts));
        let mut steady_sets =
            vec![Vec::from_iter(self.through.iter().chain([&self.client]).map(String::as_str))];
        steady_sets.retain(|hosts| is_steady(hosts));
        for node in nodes {
            let larger = steady_sets.iter().map(|hosts| [&hosts[..], &[node.as_str()]].concat());
            let larger = Vec::from_iter(larger.filter(|hosts| is_steady(hosts)));
            if troubles.iter().all(|trouble| !trouble.hosts().contains(&node.as_str())) {
                steady_sets.clear();
            }
            steady_sets.extend(larger);
        }
        steady_sets.iter().any(|hosts| {
            let votes = |group: &[String]| group.iter().filter(|node| hosts.contains(&node.as_str())).count();
            groups.iter().all(|group| 2 * votes(group) > group.len())
        })
    }

    fn may_be_forgotten(&self, ops: &[Op], early_purges: &BTreeSet<Partition>) -> bool {
        let has_other_failure = self.failure.as_ref().is_some_and(|(code, _)| *code != Code::OutcomeUnknown);
        let Some(key) = self.key.as_ref().filter(|_| self.is_write && !has_other_failure) else {
            return !has_other_failure && self.rivals > REMEMBERED;
        };
        let writes = || ops.iter().filter(|op| op.key == *key && op.action != Action::Read);
        let span_of = |op: &Op| Span { began: op.began, ended: op.ended.unwrap_or(Duration::MAX) };
        // The call may repeat the op id of an earlier one, as part of the same operation.
        let own = writes().filter(|op| op.client == self.client && span_of(op).overlaps(self.span));
        let began = own.map(|op| op.began).fold(self.span.began, Duration::min);
        let span = Span { began, ..self.span }.with_lead(CLOCK_SKEW);
        let rivals = writes().filter(|op| span_of(op).overlaps(span));
        rivals.count() > REMEMBERED || early_purges.contains(&partition_of(key))
    }
}

/// Whether a read may have met only corrupt copies just now: one disk has corrupted data, and another host had a fault.
pub(crate) fn may_be_corrupt() -> bool {
    let troubles = troubles::during(Span::last(ENDS_WITHIN + SETTLES_WITHIN));
    let has_second_fault = |node: &str| troubles.iter().any(|other| !other.is_among(&[node]));
    troubles.iter().any(|trouble| matches!(trouble, Trouble::Corrupt(node) if has_second_fault(node)))
}
