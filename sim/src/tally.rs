//! Which refusals a run has met, and which kinds of caller have made each call. The gate fails if one never occurs.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;

use holdfast_core::error::Error;
use serde::{Deserialize, Serialize};

pub use crate::audit::{Caller, pairs};
pub use crate::upkeep::PROCEDURES;

thread_local! {
    static TALLY: RefCell<Tally> = RefCell::default();
}

/// The inputs and refusals of one run, or of many.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Tally {
    /// How often each typed refusal occurred, by names such as `Code::NotFound`.
    pub refusals: BTreeMap<String, u64>,
    /// The exact model's calls, each with a kind of caller that made it.
    pub calls: BTreeSet<(String, Caller)>,
    /// The operator's procedures that were followed to their end.
    pub procedures: BTreeSet<String>,
}

impl Tally {
    pub(crate) fn add(&mut self, other: Self) {
        for (name, times) in other.refusals {
            *self.refusals.entry(name).or_default() += times;
        }
        self.calls.extend(other.calls);
        self.procedures.extend(other.procedures);
    }
}

/// Notes a variant of the enum `of`.
pub(crate) fn on_refusal(of: &str, variant: impl Debug) {
    let text = format!("{of}::{variant:?}");
    let name = text.split('(').next().unwrap_or_default().to_owned();
    TALLY.with_borrow_mut(|tally| *tally.refusals.entry(name).or_default() += 1);
}

/// Notes the code and the reason of a node's error.
pub(crate) fn on_error(error: &Error) {
    on_refusal("Code", &error.code);
    if let Some(reason) = error.reason {
        on_refusal("Reason", reason);
    }
}

pub(crate) fn on_call(call: &str, caller: Caller) {
    TALLY.with_borrow_mut(|tally| tally.calls.insert((call.to_owned(), caller)));
}

pub(crate) fn on_procedure(name: &str) {
    TALLY.with_borrow_mut(|tally| tally.procedures.insert(name.to_owned()));
}

/// The tally of this thread's run so far.
pub(crate) fn so_far() -> Tally {
    TALLY.with_borrow(Clone::clone)
}
