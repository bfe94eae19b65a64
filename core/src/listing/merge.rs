//! The merge: judges each key by the copies of a majority, in key order, and rolls up.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::string::{String, ToString};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::mem;

use super::position::Position;
use super::query::{Keys, Query};
use super::quorum_map::{QuorumMap, Quorums};
use super::sources::Sources;
use super::tombstones::{Tombstones, Waiting};
use crate::ids::{NodeId, ObjectKey, ObjectName, Partition};
use crate::limit::Limit;
use crate::placement::Layout;
use crate::record::{Object, Record, State};
use crate::sometimes;
use crate::term::{Ballot, Version};
use crate::versions::{Versions, marker};

/// Most entries of one page of a node: with heads of some 300 bytes a message of a few hundred KiB.
const ENTRIES_PER_PAGE_MAX: Limit = Limit::new("entries per replica page", 1000, 3);
/// Entries asked for beyond the node's expected part of the page, since keys are not spread quite evenly.
const ENTRIES_PER_PAGE_SPARE: usize = 8;
/// Keys that a common prefix is taken to have at least, until pages tell: one that has a single key is rare, and a page
/// too short costs a round trip.
const FOLDER_KEYS: usize = 4;
/// Doubtful keys that are read at a time.
const RESOLVES_MAX: Limit = Limit::new("resolved keys", 16, 1);

/// What one replica holds of one key.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Entry {
    /// The key.
    pub key: ObjectKey,
    /// The ballot at which the replica accepted the record.
    pub ballot: Ballot,
    /// The record, whose body is not needed.
    pub record: Record,
}

/// What the caller must do. Effects of one call are in order and all to be performed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Effect {
    /// Ask `node` for at most `limit` heads of the bucket's keys, tombstones included, in byte order: those that start
    /// with the query's prefix and whose bytes are `>= from`. It may send fewer, but not none. Answer with
    /// [`ListMerge::on_page`], or with [`ListMerge::on_node_failed`]; [`ListMerge::on_node_slow`] may come before
    /// either.
    AskPage {
        /// Whom.
        node: NodeId,
        /// Inclusive. Not always UTF-8.
        from: Vec<u8>,
        /// At least 1.
        limit: usize,
    },
    /// Read this key through the register protocol (completing what is half written) and answer with
    /// [`ListMerge::on_resolved`]. A read that fails fails the listing: drop the merge.
    Resolve(ObjectName),
    /// The page is ready. Nothing follows.
    Done(Listing),
    /// So few replicas of this partition answer that keys could be missed. Nothing follows.
    Unavailable(Partition),
}

/// What a listing found.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Listing {
    /// Objects in key order, without bodies.
    pub objects: Vec<(ObjectKey, Version, Object)>,
    /// Common prefixes in order.
    pub prefixes: Vec<String>,
    /// The next page starts after this; `None`: there is nothing more. (A next page may turn out empty.)
    pub next_after: Option<String>,
}

/// One page of a listing under way.
///
/// The promise: a key whose write was acknowledged before the call and that is not deleted before its end is listed (or
/// its common prefix is) exactly once, and nothing is listed that was not there at some time during the call. The nodes
/// asked must all use the layout that [`ListMerge::begin`] was given, or refuse.
#[derive(Debug)]
pub struct ListMerge {
    query: Query,
    sources: Sources,
    /// Keys below are decided. Never falls.
    cursor: Position,
    /// What was told of each key above the cursor.
    found: BTreeMap<ObjectKey, Found>,
    /// Not yet in `found`. None is below the frontier when a key is judged.
    tombstones: Waiting,
    /// Doubtful keys.
    doubts: BTreeMap<ObjectKey, Doubt>,
    listing: Listing,
    /// Of the listed keys that have some, unless only live keys are listed.
    versions: BTreeMap<ObjectKey, Box<Versions>>,
    /// The last key without an object behind the last that was listed, from which another page can go on.
    passed: Option<ObjectKey>,
    /// Keys so far that are not listed themselves: without an object, or behind the first of their common prefix.
    unlisted: usize,
    /// [`Effect::Done`] or [`Effect::Unavailable`] was given.
    finished: bool,
}

/// What was told of one key.
#[derive(Debug)]
struct Found {
    /// Of its partition.
    quorums: Quorums,
    copies: Vec<Copies>,
}

impl Found {
    fn new(quorums: Quorums) -> Self {
        // Replicas mostly agree, and room for four copies would be a KiB for each key.
        Self { quorums, copies: Vec::with_capacity(1) }
    }

    /// Counts a copy that has so many votes: of the replicas, and of the next ones. One that was left behind when its
    /// partition moved away has none, and says nothing.
    fn add(&mut self, (replicas, next): (usize, usize), ballot: Ballot, record: Option<Record>) {
        if replicas + next == 0 {
            return;
        }
        match self.copies.iter_mut().find(|copies| copies.ballot == ballot) {
            Some(copies) => {
                copies.replicas += replicas;
                copies.next += next;
            }
            None => self.copies.push(Copies { ballot, record, replicas, next }),
        }
    }
}

/// Copies with equal ballots, counted together.
#[derive(Debug)]
struct Copies {
    ballot: Ballot,
    /// `None`: it came among [`Tombstones`].
    record: Option<Record>,
    /// Replicas that have it.
    replicas: usize,
    /// Next replicas that have it, where the partition moves.
    next: usize,
}

/// How far a doubtful key's read is.
#[derive(Debug)]
#[allow(clippy::large_enum_variant, reason = "there are few at a time")]
enum Doubt {
    Asked,
    Resolved(Option<Record>),
}

/// What the copies say of one key.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Verdict {
    /// There is an object: that of the copies with this index, or with `None` what a read has found.
    Live(Option<usize>),
    /// There is none.
    Gone,
    /// They do not say.
    Doubtful,
}

impl ListMerge {
    /// Starts a page. `answering`: the nodes that can be asked, the preferred first.
    pub fn begin(query: Query, layout: &Layout, answering: &[NodeId]) -> (Self, Vec<Effect>) {
        Self::begin_with(query, Arc::new(QuorumMap::new(layout)), answering)
    }

    /// The same, for a caller that keeps the map of its layout.
    pub fn begin_with(query: Query, map: Arc<QuorumMap>, answering: &[NodeId]) -> (Self, Vec<Effect>) {
        let start = query.start();
        let mut merge = Self {
            sources: Sources::new(map, answering, &start),
            cursor: start,
            query,
            found: BTreeMap::new(),
            tombstones: Waiting::default(),
            doubts: BTreeMap::new(),
            listing: Listing::default(),
            versions: BTreeMap::new(),
            passed: None,
            unlisted: 0,
            finished: false,
        };
        let effects = if merge.cursor >= merge.query.end() { merge.finish(None) } else { merge.advance() };
        (merge, effects)
    }

    /// `node` answered the last [`Effect::AskPage`]. `complete`: there is nothing after the last entry.
    pub fn on_page(&mut self, node: NodeId, entries: Vec<Entry>, complete: bool) -> Vec<Effect> {
        self.on_split_page(node, entries, Tombstones::default(), complete)
    }

    /// The same for a listing of [`Keys::Live`], with the keys that have no object apart.
    pub fn on_split_page(
        &mut self,
        node: NodeId,
        entries: Vec<Entry>,
        tombstones: Tombstones,
        complete: bool,
    ) -> Vec<Effect> {
        if self.finished {
            return Vec::new();
        }
        let Some((source, from)) = self.sources.on_page(node) else { return Vec::new() };
        let last = entries.last().map(|entry| entry.key.as_str()).max(tombstones.last_key());
        // An empty page that is not the last would be asked for again and again.
        let told = if complete { Some(Position::End) } else { last.map(Position::after) };
        let Some(told) = told.filter(|_| self.is_sound(&entries, &tombstones, &from)) else {
            return self.on_node_failed(node);
        };
        self.note(source, entries);
        self.tombstones.add(source, tombstones);
        self.sources.told(source, told);
        self.advance()
    }

    /// `node` will not answer: it cannot be reached, or refuses. What it told before still counts.
    pub fn on_node_failed(&mut self, node: NodeId) -> Vec<Effect> {
        if self.finished || !self.sources.on_failed(node) {
            return Vec::new();
        }
        sometimes!("a node fails during a listing");
        self.advance()
    }

    /// `node` takes longer than usual: others are asked besides, where there are some. Its answer stays welcome.
    pub fn on_node_slow(&mut self, node: NodeId) -> Vec<Effect> {
        if self.finished {
            return Vec::new();
        }
        sometimes!("a node is slow during a listing");
        self.sources.on_slow(node);
        self.advance()
    }

    /// What reading a doubtful key found: its record, `None` where there is none.
    pub fn on_resolved(&mut self, key: &ObjectKey, record: Option<Record>) -> Vec<Effect> {
        // Not asked for, or not needed any more since its common prefix is listed already.
        let Some(doubt) = self.doubts.get_mut(key) else { return Vec::new() };
        sometimes!(record.is_some(), "a listing settles a doubtful key by reading it");
        *doubt = Doubt::Resolved(record.filter(|record| self.query.keys().include(record)));
        if self.finished { Vec::new() } else { self.advance() }
    }

    /// Ends the page where it is, for a caller that has waited long: among many deleted keys, or at one that nobody can
    /// tell of. `None`: nothing is decided yet, and another page would begin at the same place.
    pub fn stop(&mut self) -> Option<Listing> {
        let next_after = self.passed.take().map(|key| key.as_str().to_string()).or_else(|| self.last())?;
        sometimes!("a page of a listing takes long and ends early");
        self.finished = true;
        self.listing.next_after = Some(next_after);
        Some(mem::take(&mut self.listing))
    }

    /// Whether it has passed many deleted keys, and has listed nothing yet.
    pub fn is_behind_tombstones(&self) -> bool {
        self.len() == 0 && self.unlisted >= ENTRIES_PER_PAGE_MAX.get() / 32 && self.passed.is_some()
    }

    /// The versions of the keys on the finished page.
    pub fn into_versions(self) -> BTreeMap<ObjectKey, Box<Versions>> {
        self.versions
    }

    /// Whether a page is what was asked for: else it cannot be trusted to be without gaps.
    fn is_sound(&self, entries: &[Entry], tombstones: &Tombstones, from: &Position) -> bool {
        let mut live = entries.iter().map(|entry| entry.key.as_str()).peekable();
        let mut deleted = tombstones.iter().map(|(key, _)| key).peekable();
        let mut previous = None;
        while let Some(key) =
            live.next_if(|key| deleted.peek().is_none_or(|other| key < other)).or_else(|| deleted.next())
        {
            let ascends = previous.replace(key).map_or_else(|| from.is_below(key), |previous| previous < key);
            if !ascends || !key.starts_with(self.query.prefix()) {
                return false;
            }
        }
        self.query.keys() == Keys::Live || tombstones.last_key().is_none()
    }

    /// Keeps a replica's copies of undecided keys, which are in order.
    fn note(&mut self, source: usize, entries: Vec<Entry>) {
        let (sources, bucket) = (&self.sources, self.query.bucket());
        let nothing = |key: &ObjectKey| Found::new(sources.quorums_of(bucket, key.as_str()));
        let votes = |quorums| sources.votes_of(source, quorums);
        let undecided = entries.into_iter().skip_while(|entry| !self.cursor.is_below(entry.key.as_str()));
        if self.found.is_empty() {
            // Nothing has to be searched for.
            let alone = undecided.map(|Entry { key, ballot, record }| {
                let mut found = nothing(&key);
                found.add(votes(found.quorums), ballot, Some(record));
                (key, found)
            });
            self.found = alone.collect();
            self.listing.objects.reserve(self.found.len().min(self.query.limit() - self.len()));
            return;
        }
        for Entry { key, ballot, record } in undecided {
            let found = self.found.entry(key).or_insert_with_key(nothing);
            found.add(votes(found.quorums), ballot, Some(record));
        }
    }

    /// Drops the chosen tombstones below the frontier: their replicas then count as holding nothing, which gives the same
    /// verdict. The others are judged like any copy, and so is the last of each run from which a stopped page can go on.
    fn sift_tombstones(&mut self, frontier: &Position) {
        let (sources, bucket) = (&self.sources, self.query.bucket());
        let all = self.tombstones.take(&self.cursor, frontier);
        let mut has_resume_point = false;
        for votes in all.chunk_by(|one, next| one.key == next.key).rev() {
            let quorums = sources.quorums_of(bucket, votes[0].key);
            let agreed = votes.iter().filter(|vote| vote.ballot == votes[0].ballot);
            let agreed = agreed.map(|vote| sources.votes_of(vote.source, quorums));
            let is_chosen =
                sources.is_chosen(quorums, agreed.fold((0, 0), |sum, one| (sum.0 + one.0, sum.1 + one.1)));
            if is_chosen && has_resume_point {
                self.unlisted += 1;
            } else if let Ok(key) = ObjectKey::stored(bucket.as_str(), votes[0].key) {
                has_resume_point = is_chosen && self.query.can_resume_after(key.as_str());
                let found = self.found.entry(key).or_insert_with(|| Found::new(quorums));
                votes
                    .iter()
                    .for_each(|vote| found.add(sources.votes_of(vote.source, quorums), *vote.ballot, None));
            }
        }
    }

    /// Decides what can be decided and asks for what is missing.
    fn advance(&mut self) -> Vec<Effect> {
        let frontier = self.sources.frontier().clone();
        self.sift_tombstones(&frontier);
        let mut effects = Vec::new();
        loop {
            let Some((key, verdict)) = self.next(&frontier) else {
                self.cursor = frontier.max(mem::replace(&mut self.cursor, Position::End));
                if self.cursor >= self.query.end() {
                    return self.finish(None);
                }
                if self.is_full() {
                    return self.finish(self.last());
                }
                break;
            };
            match verdict {
                Verdict::Gone => {
                    self.pass(Position::after(key.as_str()));
                    self.unlisted += 1;
                    if self.query.can_resume_after(key.as_str()) {
                        self.passed = Some(key);
                    }
                }
                _ if self.is_full() => return self.finish(self.last()),
                Verdict::Live(copies) => self.list(key, copies),
                Verdict::Doubtful => {
                    self.resolve_ahead(&frontier, &mut effects);
                    break;
                }
            }
        }
        for (node, held) in self.sources.ask(&self.cursor) {
            let Position::At(from) = self.cursor.clone() else { unreachable!("finished at the end") };
            effects.push(Effect::AskPage { node, from, limit: self.page_limit(held) });
        }
        if self.doubts.is_empty()
            && let Some(partition) = self.sources.stuck_at(&self.cursor)
        {
            self.finished = true;
            sometimes!("a listing finds too few nodes that answer");
            return alloc::vec![Effect::Unavailable(partition)];
        }
        effects
    }

    /// The first undecided key below the frontier, judged.
    fn next(&self, frontier: &Position) -> Option<(ObjectKey, Verdict)> {
        let (key, found) = self.found.first_key_value()?;
        (!frontier.is_below(key.as_str())).then(|| (key.clone(), self.judge(key, found)))
    }

    /// Judges a key below the frontier.
    fn judge(&self, key: &ObjectKey, found: &Found) -> Verdict {
        if let Some(Doubt::Resolved(found)) = self.doubts.get(key) {
            return if found.is_some() { Verdict::Live(None) } else { Verdict::Gone };
        }
        let Quorums { replicas, next } = found.quorums;
        let holders: usize = found.copies.iter().map(|copies| copies.replicas).sum();
        let absent = self.sources.told_about(replicas, key.as_str()) - holders;
        if absent >= self.sources.quorum(replicas).majority {
            sometimes!(holders > 0, "a listing leaves out a key that only a minority holds");
            // A write that is on a minority at most was not acknowledged before the call.
            return Verdict::Gone;
        }
        // A ballot on a majority (of the next replicas too) is chosen; and nothing newer was acknowledged before the
        // call, or one of these replicas, which were all read since, would have it.
        let is_chosen =
            |copies: &Copies| self.sources.is_chosen(found.quorums, (copies.replicas, copies.next));
        match found.copies.iter().position(is_chosen) {
            Some(at) => {
                sometimes!(next.is_some(), "a listing meets a moving key that the next replicas hold too");
                if found.copies[at].record.as_ref().is_some_and(|record| self.query.keys().include(record)) {
                    Verdict::Live(Some(at))
                } else {
                    Verdict::Gone
                }
            }
            None => {
                sometimes!("a listing meets a key whose replicas disagree");
                Verdict::Doubtful
            }
        }
    }

    /// Lists the first undecided key's object, or its common prefix.
    fn list(&mut self, key: ObjectKey, copies: Option<usize>) {
        self.passed = None;
        match self.query.common_prefix(key.as_str()) {
            Some(common) => {
                let common = common.to_string();
                let before = self.found.len();
                self.pass(Position::after_prefix(&common));
                self.unlisted += (before - self.found.len()).saturating_sub(1);
                self.listing.prefixes.push(common);
            }
            None => {
                let found = self.found.pop_first();
                let record = match (copies, self.doubts.remove(&key)) {
                    (Some(at), _) => found.and_then(|(_, mut found)| found.copies.swap_remove(at).record),
                    (None, Some(Doubt::Resolved(record))) => record,
                    (None, _) => None,
                };
                self.cursor.move_after(key.as_str());
                let Record { version, state, versions, .. } = record.expect("it was judged to be there");
                if let Some(versions) = versions.filter(|_| self.query.keys() != Keys::Live) {
                    self.versions.insert(key.clone(), versions);
                }
                self.listing.objects.push((key, version, head_of(state)));
            }
        }
    }

    /// Everything below `position` is decided.
    fn pass(&mut self, position: Position) {
        debug_assert!(position > self.cursor);
        while let Some(entry) = self.found.first_entry() {
            if position.is_below(entry.key().as_str()) {
                break;
            }
            self.doubts.remove(entry.key());
            entry.remove();
        }
        self.cursor = position;
    }

    /// The first undecided key is doubtful: has it read, and with it others that the page will probably need.
    fn resolve_ahead(&mut self, frontier: &Position, effects: &mut Vec<Effect>) {
        let mut room = self.query.limit() - self.len();
        let mut open = self.doubts.values().filter(|doubt| matches!(doubt, Doubt::Asked)).count();
        let mut rolled_into: Option<&str> = None;
        let mut asked = Vec::new();
        let mut too_many = None;
        for (key, found) in &self.found {
            if room == 0 || frontier.is_below(key.as_str()) {
                break;
            }
            if rolled_into.is_some_and(|common| key.as_str().starts_with(common)) {
                continue;
            }
            match self.judge(key, found) {
                Verdict::Gone => continue,
                Verdict::Doubtful if self.doubts.contains_key(key) => {}
                Verdict::Doubtful if open == RESOLVES_MAX.get() => {
                    too_many = Some(found.quorums);
                    break;
                }
                Verdict::Doubtful => {
                    asked.push(key.clone());
                    open += 1;
                }
                Verdict::Live(..) => {}
            }
            // One key is enough for a common prefix, if it turns out to be live.
            rolled_into = self.query.common_prefix(key.as_str());
            room -= 1;
        }
        if let Some(quorums) = too_many {
            // So many doubts mean a replica that was away for a while: one page of another replica settles what
            // would take many reads.
            self.sources.count_on_all(quorums);
        }
        for key in asked {
            self.doubts.insert(key.clone(), Doubt::Asked);
            effects.push(Effect::Resolve(ObjectName { bucket: self.query.bucket().clone(), key }));
        }
    }

    /// Entries to ask a node for that holds so many partitions: its part of the page, and some.
    fn page_limit(&self, held: usize) -> usize {
        // One more than the rest of the page, to see whether there is a next one.
        let wanted = self.query.limit() - self.len() + 1;
        // Between them are as many others as so far.
        let others = self.unlisted / (self.len() + 1);
        let least = if self.query.rolls_up() { FOLDER_KEYS - 1 } else { 0 };
        let wanted = wanted * (1 + others.max(least));
        let part = (wanted * held).div_ceil(Partition::COUNT.into());
        (part + part / 4 + ENTRIES_PER_PAGE_SPARE).min(ENTRIES_PER_PAGE_MAX.get())
    }

    /// Objects and common prefixes listed.
    fn len(&self) -> usize {
        self.listing.objects.len() + self.listing.prefixes.len()
    }

    fn is_full(&self) -> bool {
        self.len() == self.query.limit()
    }

    /// The last that was listed.
    fn last(&self) -> Option<String> {
        let object = self.listing.objects.last().map(|(key, ..)| key.as_str());
        let prefix = self.listing.prefixes.last().map(String::as_str);
        object.max(prefix).map(ToString::to_string)
    }

    fn finish(&mut self, next_after: Option<String>) -> Vec<Effect> {
        self.finished = true;
        self.listing.next_after = next_after;
        alloc::vec![Effect::Done(mem::take(&mut self.listing))]
    }
}

fn head_of(state: State) -> Object {
    match state {
        State::Object(object) => Object { body: None, ..object },
        State::Tombstone { deleted_unix_ms } => marker(deleted_unix_ms),
    }
}
