//! What came of a run, and why it failed.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::excuses::{Excuse, Use};
use crate::finale::NOT_PROMPT;
use crate::played::Played;
use crate::report::RunRecord;
use crate::tally::Tally;

/// The kind of failure of a run that had to be ended from outside.
pub(crate) const OUT_OF_TIME: &str = "out of time";
/// And of one whose history no checker could judge.
pub(crate) const UNDECIDED: &str = "undecided";
pub(super) const NOT_LINEARIZABLE: &str = "not linearizable";
/// Followed by the oracle's name.
pub(super) const ORACLE: &str = "oracle: ";

/// What came of a run.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Outcome {
    /// `None`: it passed.
    pub failure: Option<Failure>,
    /// The trace's hash.
    pub hash: String,
    /// Events in the trace.
    pub events: u64,
    /// Simulated milliseconds.
    pub sim_ms: u64,
    /// Processor microseconds.
    pub cpu_us: u64,
    /// Operations that clients asked for, and those with an answer that tells what became of them.
    pub ops: usize,
    /// The latter.
    pub settled: usize,
    /// How often each kind of fault had an effect.
    pub fired: BTreeMap<String, u64>,
    /// How often each excuse applied, and was needed.
    pub excuses: BTreeMap<Excuse, Use>,
    /// The refusals and callers that occurred.
    pub tally: Tally,
    /// Milliseconds that the slowest client needed after the core was healed.
    pub recovery_ms: u64,
    /// Points of the product's code that were reached.
    #[serde(default)]
    pub reached: Vec<String>,
    /// How far it came with what its plan does not write out.
    pub played: Played,
    /// What a page shows, where lines were kept.
    pub record: Option<Box<RunRecord>>,
}

/// Why a run failed.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Failure {
    /// What was violated, in a word or two: runs that fail alike have the same.
    pub kind: String,
    /// What happened, for a person.
    pub sentence: String,
    /// The operations that cannot be, by their number in the history.
    pub guilty: Vec<usize>,
    /// The end of the trace, where lines were kept.
    pub lines: Vec<String>,
}

impl Failure {
    /// Whether the run had to be ended from outside: it may have been in a loop without end.
    pub fn is_out_of_time(&self) -> bool {
        self.kind == OUT_OF_TIME
    }

    /// Whether something happened that never may, as against something that did not happen in time.
    pub fn is_of_safety(&self) -> bool {
        self.kind == NOT_LINEARIZABLE || self.kind.starts_with(ORACLE)
    }

    /// Whether something did not happen in time.
    pub(super) fn is_of_time(&self) -> bool {
        self.kind == NOT_PROMPT || self.kind == "liveness"
    }

    pub(crate) fn of_oracle(oracle: &str, sentence: String) -> Self {
        Self::new(&format!("{ORACLE}{oracle}"), sentence)
    }

    /// Without operations.
    pub fn new(kind: &str, sentence: impl Into<String>) -> Self {
        Self { kind: kind.to_owned(), sentence: sentence.into(), guilty: Vec::new(), lines: Vec::new() }
    }
}
