//! Lets a simulation fail or delay single calls between the layers of a node, as FoundationDB's BUGGIFY does.
//!
//! A fault of the network or the disk hits many calls at once, and rarely just the third step of an operation. In production
//! nothing is installed, and a call pays one load and branch.

use std::sync::OnceLock;
use std::time::Duration;

static CHOOSER: OnceLock<fn(&'static str) -> Option<Mishap>> = OnceLock::new();

/// What happens to one call.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Mishap {
    /// It fails without an effect.
    Fail,
    /// It begins this much later.
    Delay(Duration),
    /// It takes effect, and its answer comes this much later.
    DelayAnswer(Duration),
    /// It takes effect, and its caller is not told.
    LoseAnswer,
}

/// For the simulator. A process has one chooser; later ones are ignored.
pub fn install(chooser: fn(&'static str) -> Option<Mishap>) {
    CHOOSER.get_or_init(|| chooser);
}

/// What happens to this call of a kind, such as `put` or `peer/Accept`.
#[inline]
pub fn mishap(kind: &'static str) -> Option<Mishap> {
    CHOOSER.get()?(kind)
}
