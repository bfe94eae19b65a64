//! What the callers know of one key's stack of versions, and which listings of it are possible.

use std::collections::BTreeMap;
use std::time::Duration;

use holdfast::VersionInfo;

use crate::excuses::{Check, Excuse};
use crate::troubles::Span;

/// An oracle's name, and what it has found.
pub(super) type Wrong = (&'static str, String);
pub(super) const VERSIONS: &str = "versions";
pub(super) const RETENTION: &str = "retention";

/// One key. Every put has a body of its own.
#[derive(Default)]
pub(super) struct Stack {
    /// A put's end is `MAX` until it is acknowledged.
    pub(super) puts: BTreeMap<[u8; 32], Put>,
    /// By id, except `null`.
    seen: BTreeMap<String, Seen>,
    /// With the id that each names. `None`: any.
    purges: Vec<(Span, Option<String>)>,
    /// When an acknowledged purge of this id ended.
    purged: BTreeMap<String, Duration>,
    /// From when to when a lock protects a version.
    locks: Vec<(String, Span)>,
    /// When each call on the key has run.
    pub(super) calls: Vec<Span>,
    /// The restores and rewinds, with the body that each may have written again. `None`: any.
    repeats: Vec<(Span, Option<[u8; 32]>)>,
}

pub(super) struct Put {
    pub(super) span: Span,
    /// It was refused for good.
    pub(super) is_refused: bool,
}

struct Seen {
    /// `None`: a delete marker.
    hash: Option<[u8; 32]>,
    at: Duration,
}

/// What may remove a key's versions besides a purge.
#[derive(Clone, Copy)]
pub(super) struct Fate {
    /// The age at which versions expire.
    pub(super) age: Duration,
    /// No version expires before this age, whatever the clocks. `stays_for <= age`.
    pub(super) stays_for: Duration,
    /// A put may have replaced the null version.
    pub(super) may_be_null: bool,
}

impl Stack {
    pub(super) fn begin_purge(&mut self, id: Option<&str>, now: Duration) -> usize {
        self.purges.push((Span { began: now, ended: Duration::MAX }, id.map(str::to_owned)));
        self.purges.len() - 1
    }

    /// It is acknowledged, so it removes no later put.
    pub(super) fn end_purge(&mut self, index: usize, now: Duration) {
        self.purges[index].0.ended = now;
    }

    pub(super) fn begin_repeat(&mut self, body: Option<[u8; 32]>, now: Duration) -> usize {
        self.repeats.push((Span { began: now, ended: Duration::MAX }, body));
        self.repeats.len() - 1
    }

    /// It is acknowledged, so it repeats no later put, and lies beneath it.
    pub(super) fn end_repeat(&mut self, index: usize, now: Duration) {
        self.repeats[index].0.ended = now;
    }

    pub(super) fn on_purged(&mut self, id: &str, now: Duration) {
        self.purged.entry(id.to_owned()).or_insert(now);
    }

    pub(super) fn on_locked(&mut self, id: &str, span: Span) {
        self.locks.push((id.to_owned(), span));
    }

    /// A listing of all its versions, the newest first.
    pub(super) fn check(&mut self, listed: &[VersionInfo], call: Span, fate: Fate) -> Result<(), Wrong> {
        let has = |id: &str| listed.iter().any(|version| version.version_id == id);
        if let Some((id, _)) = self
            .locks
            .iter()
            .find(|(id, lock)| lock.began < call.began && call.ended < lock.ended && !has(id))
        {
            return Err((RETENTION, format!("the locked version {id} is gone")));
        }
        for (at, version) in listed.iter().enumerate() {
            self.check_listed(version, call)
                .map_err(|why| (VERSIONS, format!("version {} {why}", version.version_id)))?;
            if at > 0 && (version.current || !self.may_precede(version, &listed[at - 1])) {
                return Err((
                    VERSIONS,
                    format!("version {} is listed beneath an older one, or as current", version.version_id),
                ));
            }
        }
        let may_be_purged = |id: Option<&str>, hash: &[u8; 32]| {
            let written = self.puts[hash].span.began;
            self.purges.iter().any(|(purge, of)| {
                purge.began < call.ended && written <= purge.ended && (of.is_none() || of.as_deref() == id)
            })
        };
        let oracle = if fate.stays_for == Duration::MAX { VERSIONS } else { RETENTION };
        for (hash, put) in self.puts.iter().filter(|(_, put)| put.span.ended < call.began) {
            let count = listed.iter().filter(|version| version.info.hash == *hash).count();
            let mut ids = self
                .seen
                .iter()
                .filter(|(_, seen)| seen.hash == Some(*hash))
                .map(|(id, _)| Some(id.as_str()))
                .chain([None]);
            let age = call.ended - put.span.began;
            let holds = count > 0 || age >= fate.age || ids.any(|id| may_be_purged(id, hash));
            let is_kept = match fate.may_be_null {
                true => Excuse::NullVersion.passes(Check { holds, is_excused: true }),
                false => Excuse::ClockSkew
                    .passes(Check { holds, is_excused: (fate.stays_for..fate.age).contains(&age) }),
            };
            let repeats = self.repeats_of(hash).count() + self.rewound_again(hash);
            let is_once = Check { holds: count <= 1, is_excused: repeats > 0 && count <= 1 + repeats };
            if !is_kept || !Excuse::RepeatedBody.passes(is_once) {
                return Err((
                    oracle,
                    format!("a put that was acknowledged at {:?} is listed {count} times", put.span.ended),
                ));
            }
        }
        let is_lost = |(id, seen): &(&String, &Seen)| {
            seen.at < call.began && !has(id) && seen.hash.is_some_and(|hash| !may_be_purged(Some(id), &hash))
        };
        match self.seen.iter().find(is_lost).filter(|_| fate.stays_for == Duration::MAX) {
            Some((id, _)) => Err((VERSIONS, format!("version {id} is gone, and nobody has purged it"))),
            None => Ok(()),
        }
    }

    fn check_listed(&mut self, version: &VersionInfo, call: Span) -> Result<(), &'static str> {
        let (id, hash) = (&version.version_id, (!version.delete_marker).then_some(version.info.hash));
        if version.lost {
            return Err("has no copy");
        }
        if hash.is_some_and(|hash| self.puts.get(&hash).is_none_or(|put| put.is_refused)) {
            return Err("has a body that no put has stored");
        }
        if id == "null" {
            return Ok(());
        }
        if self.purged.get(id).is_some_and(|at| *at < call.began) {
            return Err("is back after its purge");
        }
        let seen = self.seen.entry(id.clone()).or_insert(Seen { hash, at: call.ended });
        if seen.hash == hash { Ok(()) } else { Err("had another body before") }
    }

    fn may_precede(&self, older: &VersionInfo, newer: &VersionInfo) -> bool {
        let span = |version: &VersionInfo| Some(self.puts.get(&version.info.hash)?.span);
        let Some((older, put)) = span(older).zip(span(newer)) else { return true };
        Excuse::RepeatedBody.passes(Check {
            holds: older.began <= put.ended,
            is_excused: self.repeats_of(&newer.info.hash).any(|repeat| older.began <= repeat.ended),
        })
    }

    /// The calls that may have written this body again.
    /// A rewind repeats a page whose answer it has not got, and then undoes the puts that have come between.
    fn rewound_again(&self, hash: &[u8; 32]) -> usize {
        let written = self.puts[hash].span.began;
        let rewinds = self.repeats.iter().filter(|(span, body)| body.is_none() && written <= span.ended);
        let puts_during = |rewind: Span| {
            let is_between = |put: &&Put| rewind.began < put.span.ended && put.span.began < rewind.ended;
            self.puts.iter().filter(|(other, put)| *other != hash && is_between(put)).count()
        };
        rewinds.map(|(span, _)| puts_during(*span)).sum()
    }

    fn repeats_of(&self, hash: &[u8; 32]) -> impl Iterator<Item = Span> {
        let written = self.puts.get(hash).map_or(Duration::MAX, |put| put.span.began);
        let fits = move |(span, body): &&(Span, Option<[u8; 32]>)| {
            written <= span.ended && body.is_none_or(|body| body == *hash)
        };
        self.repeats.iter().filter(fits).map(|(span, _)| *span)
    }
}
