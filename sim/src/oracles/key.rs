//! One key across all nodes: what was proposed, who holds it, what is chosen.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use holdfast_core::history::{Effect, Seen};
use holdfast_core::ids::{NodeId, ObjectName, OpId, Partition};
use holdfast_core::record::{Object, Record, State};
use holdfast_core::term::{Ballot, ConfigVersion, Term, Version};
use node::uploads::LargeBody;

use super::{LINEAGE, MAJORITIES, NEVER, NO_INVENTION, ONE_RECORD, ONLY_CHOSEN, Wrong, wrong};
use crate::hooks::now;

/// One key.
#[derive(Clone)]
pub(super) struct Key {
    partition: Partition,
    proposals: BTreeMap<Ballot, Proposal>,
    /// The ballots of `proposals` that are known to be chosen.
    chosen: BTreeSet<Ballot>,
    /// The last of its tombstones that some replica has dropped.
    purged: Option<Ballot>,
    /// Operations of which a client was told that they never take effect.
    never: BTreeSet<OpId>,
    /// The last question of each term, and when it was first asked.
    asked: BTreeMap<Term, (u64, u64)>,
}

#[derive(Clone)]
struct Proposal {
    /// Without its body.
    record: Record,
    /// Who ever held it.
    holders: BTreeSet<NodeId>,
    /// Of these, who was given it because it was chosen.
    given: BTreeSet<NodeId>,
    proposed_at: Duration,
    /// When a node first knew that it is chosen.
    chosen_at: Option<Duration>,
}

impl Key {
    pub(super) fn new(name: &ObjectName) -> Self {
        let (proposals, chosen, purged, never, asked) = Default::default();
        Self { partition: name.partition(), proposals, chosen, purged, never, asked }
    }

    pub(super) fn partition(&self) -> Partition {
        self.partition
    }

    /// The last that is known to be chosen, and has not been dropped since.
    pub(super) fn last_chosen(&self) -> Option<Ballot> {
        self.chosen.last().copied().filter(|chosen| Some(*chosen) > self.purged)
    }

    /// A delete marker is none, nor is a record with events.
    pub(super) fn is_tombstone(&self, ballot: Ballot) -> bool {
        self.proposals.get(&ballot).is_some_and(|known| {
            known.record.object().is_none()
                && known.record.versions.is_none()
                && known.record.outbox.is_empty()
        })
    }

    /// Of a ballot that was proposed.
    pub(super) fn record(&self, ballot: Ballot) -> &Record {
        &self.proposals[&ballot].record
    }

    pub(super) fn proposed_since(&self, ballot: Ballot) -> impl Iterator<Item = &Record> {
        self.proposals.range(ballot..).map(|(_, known)| &known.record)
    }

    /// Those that are known to be chosen, in their order.
    pub(super) fn chosen_records(&self) -> impl Iterator<Item = &Record> {
        self.chosen.iter().map(|ballot| self.record(*ballot))
    }

    /// The last ballot that was known to be chosen at `time`, unless the key was purged since.
    pub(super) fn chosen_by(&self, time: Duration) -> Option<Ballot> {
        let is_known = |ballot: &Ballot| self.proposals[ballot].chosen_at.is_some_and(|at| at <= time);
        self.chosen.iter().rev().copied().find(is_known).filter(|chosen| Some(*chosen) > self.purged)
    }

    pub(super) fn proposed_at(&self, ballot: Ballot) -> Duration {
        self.proposals[&ballot].proposed_at
    }

    /// The objects that the key may have held from this ballot on. [`Ballot::ZERO`] stands for its first absence.
    pub(super) fn objects_since(&self, ballot: Ballot) -> impl Iterator<Item = Option<&Object>> {
        self.proposed_since(ballot).map(Record::object).chain((ballot == Ballot::ZERO).then_some(None))
    }

    pub(super) fn on_purged(&mut self, tombstone: Ballot) {
        self.purged = self.purged.max(Some(tombstone));
    }

    /// Whether nobody may remember that it was ever written.
    pub(super) fn is_purged(&self) -> bool {
        self.purged.is_some()
    }

    /// A client was told that an operation never takes effect.
    pub(super) fn on_never(&mut self, op: OpId) -> Result<(), Wrong> {
        self.never.insert(op);
        let took = |ballot: &&Ballot| {
            let record = &self.proposals[*ballot].record;
            record.history.entries().iter().filter_map(effective).any(|other| other == op)
        };
        match self.chosen.iter().find(took) {
            None => Ok(()),
            Some(ballot) => Err(took_effect(*ballot, op)),
        }
    }

    /// A leader asks, perhaps not for the first time.
    pub(super) fn on_asks(&mut self, term: Term, question: u64, now: u64) {
        let last = self.asked.entry(term).or_insert((question, now));
        if last.0 != question {
            *last = (question, now);
        }
    }

    /// When the question was first asked; `None`: another one is asked now, or none.
    pub(super) fn asked(&self, term: Term, question: u64) -> Option<u64> {
        self.asked.get(&term).filter(|(last, _)| *last == question).map(|(_, at)| *at)
    }

    /// Its leader proposes it, perhaps not for the first time.
    pub(super) fn on_proposed(&mut self, ballot: Ballot, record: &Record) -> Result<(), Wrong> {
        if record.version.0 > ballot {
            return Err(wrong(
                LINEAGE,
                format!("proposes {:?} under the lower ballot {ballot:?}", record.version),
            ));
        }
        let new = || Proposal {
            record: record.head(),
            holders: BTreeSet::new(),
            given: BTreeSet::new(),
            proposed_at: now(),
            chosen_at: None,
        };
        let known = self.proposals.entry(ballot).or_insert_with(new);
        check_same(known, ballot, record)
    }

    /// `node` has it on its disk.
    pub(super) fn on_held(&mut self, node: NodeId, ballot: Ballot, record: &Record) -> Result<(), Wrong> {
        let Some(known) = self.proposals.get_mut(&ballot) else {
            return Err(wrong(NO_INVENTION, format!("holds {ballot:?}, which nobody proposed")));
        };
        check_same(known, ballot, record)?;
        known.holders.insert(node);
        Ok(())
    }

    /// `node` has been given it because it is chosen: some majority holds it.
    pub(super) fn on_given(
        &mut self,
        node: NodeId,
        ballot: Ballot,
        is_majority: impl Fn(&[NodeId]) -> bool,
    ) -> Result<(), Wrong> {
        let Some(known) = self.proposals.get_mut(&ballot) else { return Ok(()) };
        let holders: Vec<_> = known.holders.iter().copied().filter(|holder| *holder != node).collect();
        if !self.chosen.contains(&ballot) && !is_majority(&holders) {
            let sentence = format!("is given {ballot:?} as chosen, which only {holders:?} hold");
            return Err(wrong(ONLY_CHOSEN, sentence));
        }
        known.given.insert(node);
        Ok(())
    }

    /// Whether all of these have accepted it: then the term's majority is theirs.
    pub(super) fn have_accepted(&self, ballot: Ballot, by: &[NodeId]) -> bool {
        self.proposals.get(&ballot).is_some_and(|known| !by.iter().any(|node| known.given.contains(node)))
    }

    /// Where the body of a record is, if it is a large object's.
    pub(super) fn large_body(&self, name: &ObjectName, ballot: Ballot) -> Option<LargeBody> {
        LargeBody::of(name, self.proposals.get(&ballot)?.record.object()?)
    }

    pub(super) fn record_at(&self, ballot: Ballot) -> Option<&Record> {
        Some(&self.proposals.get(&ballot)?.record)
    }

    pub(super) fn has_had_large_body(&self) -> bool {
        self.proposals
            .values()
            .any(|proposal| proposal.record.object().is_some_and(|object| object.upload.is_some()))
    }

    /// Whether `by` hold the ballot and are a majority; where nobody was counted, whether any majority does.
    pub(super) fn check_holders(
        &self,
        ballot: Ballot,
        by: &[NodeId],
        check_majority: impl Fn(&[NodeId]) -> Result<(), String>,
    ) -> Result<(), Wrong> {
        let Some(known) = self.proposals.get(&ballot) else {
            return Err(wrong(NO_INVENTION, format!("takes {ballot:?} for chosen, which nobody proposed")));
        };
        if let Some(node) = by.iter().find(|node| !known.holders.contains(node)) {
            return Err(wrong(
                MAJORITIES,
                format!("takes {ballot:?} for chosen and counts {node}, which never held it"),
            ));
        }
        let holders: Vec<_> = known.holders.iter().copied().collect();
        check_majority(if by.is_empty() { &holders } else { by })
            .map_err(|why| wrong(MAJORITIES, format!("takes {ballot:?} for chosen: {why}")))
    }

    /// It is chosen: does it follow from what was chosen before, and does what was chosen above it follow from it?
    pub(super) fn on_chosen(&mut self, ballot: Ballot, record: &Record) -> Result<(), Wrong> {
        let Some(known) = self.proposals.get_mut(&ballot) else {
            return Err(wrong(NO_INVENTION, format!("takes {ballot:?} for chosen, which nobody proposed")));
        };
        known.chosen_at.get_or_insert_with(now);
        let known = &self.proposals[&ballot];
        check_same(known, ballot, record)?;
        if !self.chosen.insert(ballot) {
            return Ok(());
        }
        let effects = known.record.history.entries().iter().filter_map(effective);
        if let Some(op) = effects.into_iter().find(|op| self.never.contains(op)) {
            return Err(took_effect(ballot, op));
        }
        let of = |ballot: &Ballot| (*ballot, &self.proposals[ballot].record);
        let before = self.chosen.range(..ballot).next_back().map(of);
        let after =
            self.chosen.range((std::ops::Bound::Excluded(ballot), std::ops::Bound::Unbounded)).next().map(of);
        let this = (ballot, &known.record);
        let pairs = [before.map(|before| (before, this)), after.map(|after| (this, after))];
        for (older, newer) in pairs.into_iter().flatten() {
            check_follows(older, newer).map_err(|why| {
                wrong(
                    LINEAGE,
                    format!(
                        "takes {ballot:?} for chosen, but {:?} is not built on {:?}: {why}",
                        newer.0, older.0
                    ),
                )
            })?;
        }
        Ok(())
    }

    /// Whether a record with this version is chosen, known to be or not, and is this object.
    pub(super) fn check_shown(
        &self,
        version: Version,
        object: &Object,
        is_majority: impl Fn(ConfigVersion, &[NodeId]) -> bool,
    ) -> Result<(), Wrong> {
        let of_version = || self.proposals.iter().rev().filter(|(_, known)| known.record.version == version);
        let is_chosen = |(ballot, known): &(&Ballot, &Proposal)| {
            let holders: Vec<_> = known.holders.iter().copied().collect();
            self.chosen.contains(ballot) || is_majority(ballot.term.config, &holders)
        };
        let Some((_, known)) = of_version().find(is_chosen) else {
            let sentence = match of_version().next() {
                Some(_) => "shows {version:?}, which no majority holds",
                None => "shows {version:?}, which nobody proposed",
            };
            return Err(wrong(ONLY_CHOSEN, sentence.replace("{version:?}", &format!("{version:?}"))));
        };
        match &known.record.state {
            State::Object(chosen) if same_object(chosen, object) => Ok(()),
            _ => Err(wrong(ONLY_CHOSEN, format!("shows {version:?} as something else than was chosen"))),
        }
    }

    /// Whether some chosen record is of this version, or remembers a write of it.
    pub(super) fn has_in_lineage(&self, version: Version) -> bool {
        self.chosen.iter().rev().any(|ballot| {
            let record = &self.proposals[ballot].record;
            let wrote = |effect: &Effect| effect.version() == Some(version);
            // An edit keeps the version, and a full history forgets it at once if its op id is the oldest.
            let is_revision = record.versions.as_ref().is_some_and(|versions| versions.revision == version.0);
            record.version == version
                || is_revision
                || record.history.entries().iter().any(|(_, effect)| wrote(effect))
        })
    }
}

/// The operation, if it changed the key.
fn effective((op, effect): &(OpId, Effect)) -> Option<OpId> {
    (*effect != Effect::Fenced).then_some(*op)
}

fn took_effect(ballot: Ballot, op: OpId) -> Wrong {
    let sentence = format!(
        "has the chosen {ballot:?}, in which operation {op} took effect; its client was told that it never does"
    );
    wrong(NEVER, sentence)
}

fn check_same(known: &Proposal, ballot: Ballot, record: &Record) -> Result<(), Wrong> {
    let of = &known.record;
    let same_state = match (&of.state, &record.state) {
        (State::Object(one), State::Object(other)) => same_object(one, other),
        (one, other) => one == other,
    };
    if of.version == record.version
        && of.history == record.history
        && of.versions == record.versions
        && of.outbox == record.outbox
        && same_state
    {
        return Ok(());
    }
    Err(wrong(
        ONE_RECORD,
        format!("has {:?} under {ballot:?}, which is another record with {:?}", record.version, of.version),
    ))
}

/// But for the body.
fn same_object(one: &Object, other: &Object) -> bool {
    let Object { size, content_type, metadata, headers, hash, modified_unix_ms, upload, body: _ } = one;
    *size == other.size
        && *content_type == other.content_type
        && *metadata == other.metadata
        && *headers == other.headers
        && *hash == other.hash
        && *modified_unix_ms == other.modified_unix_ms
        && *upload == other.upload
}

/// Whether the newer record can be built on the older one.
fn check_follows((ballot, older): (Ballot, &Record), (_, newer): (Ballot, &Record)) -> Result<(), String> {
    if newer.version == older.version {
        let same = match (&older.state, &newer.state) {
            (State::Object(one), State::Object(other)) => same_object(one, other),
            (one, other) => one == other,
        };
        if !same {
            return Err(format!("{:?} has another value in it", newer.version));
        }
    } else if newer.version < older.version {
        return Err(format!("its version went back from {:?} to {:?}", older.version, newer.version));
    } else if newer.version.0 <= ballot {
        // A new write gets a version above everything that it is built on.
        return Err(format!("{:?} was decided before it", newer.version));
    }
    if newer.history.floor() < older.history.floor() {
        return Err("its floor went back".to_owned());
    }
    for (op, effect) in older.history.entries() {
        match newer.history.seen(*op) {
            Seen::Known(now) if now == *effect => {}
            Seen::Forgotten(_) => {}
            other => return Err(format!("operation {op} became {other:?}, and was {effect:?}")),
        }
    }
    Ok(())
}
