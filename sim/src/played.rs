//! What a run does that its plan does not write out, noted so that shrinking can take it away too.
//!
//! Storms and phases ask for operations of their own. Each of these is a *part* with a name, and a plan may say which
//! parts are played ([`Plan::only`](crate::plan::Plan::only)). All of it belongs to the run's thread, where a panic can
//! still get at it.

use std::cell::RefCell;
use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

/// What a run has come to.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Played {
    /// The names of its parts, in the order in which they first came.
    pub parts: Vec<String>,
    /// The plan's own operations that began, in that order.
    pub begun: Vec<Begun>,
    /// Operations that are not in the history: on uploads, and the reads of listings that have not ended well.
    pub unrecorded: usize,
    /// By the plan's clock, when something happened that never may; `None`: no such moment is known.
    pub failed_ms: Option<u64>,
    /// The coverage points that nodes passed only a few times during the faults, and how often.
    #[serde(default)]
    pub rare: Vec<(String, u64)>,
}

/// An operation of a plan waits for its client's operation before it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Begun {
    /// Whose it is, by number.
    pub client: usize,
    /// Its time in the plan.
    pub at_ms: u64,
    /// When it really began, by the same clock.
    pub began_ms: u64,
}

#[derive(Default)]
struct Notes {
    only: Option<BTreeSet<String>>,
    names: BTreeSet<String>,
    is_unprepared: bool,
    played: Played,
}

thread_local! {
    static NOTES: RefCell<Notes> = RefCell::default();
}

/// From here on only these parts are played; `None`: all.
pub(crate) fn allow(only: Option<&[String]>) {
    NOTES.with_borrow_mut(|notes| notes.only = only.map(|names| names.iter().cloned().collect()));
}

/// Whether the part is played. Its name may not depend on which other parts are; and without it, a correct product must
/// pass all the same.
pub(crate) fn plays(part: String) -> bool {
    NOTES.with_borrow_mut(|notes| {
        let is_played = notes.only.as_ref().is_none_or(|only| only.contains(&part));
        if is_played && notes.names.insert(part.clone()) {
            notes.played.parts.push(part);
        }
        is_played
    })
}

/// The same of a part without which what follows may take longer: from then on only what happens is judged, not when.
pub(crate) fn prepares(part: String) -> bool {
    let is_played = plays(part);
    NOTES.with_borrow_mut(|notes| notes.is_unprepared |= !is_played);
    is_played
}

/// Whether such a part was left out.
pub(crate) fn is_unprepared() -> bool {
    NOTES.with_borrow(|notes| notes.is_unprepared)
}

/// So many operations more are not in the history, or fewer.
pub(crate) fn unrecorded(ops: isize) {
    NOTES.with_borrow_mut(|notes| {
        notes.played.unrecorded = notes.played.unrecorded.saturating_add_signed(ops);
    });
}

pub(crate) fn begins(op: Begun) {
    NOTES.with_borrow_mut(|notes| notes.played.begun.push(op));
}

/// So far.
pub(crate) fn played() -> Played {
    NOTES.with_borrow(|notes| notes.played.clone())
}
