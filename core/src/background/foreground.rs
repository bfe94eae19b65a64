//! Whether clients wait longer than they do while nothing moves.

use core::ops::Add;
use core::time::Duration;

/// Operations of which one 99th percentile is taken.
const WINDOW: usize = 1000;
/// The slowest of a window, of which the quickest is that percentile.
const SLOWEST: usize = WINDOW / 100;
/// A window counts for one part in so many of what is usual.
const WINDOWS: u32 = 8;

/// Operations of clients, and those of them that were slow.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Strain {
    /// All that could be judged.
    pub operations: u64,
    /// Those that took over 1.25 times the usual 99th percentile.
    pub slow: u64,
}

impl Strain {
    /// What was counted after `before`. A node that has started again counts from 0: nothing is known then.
    pub fn since(self, before: Self) -> Self {
        match (self.operations.checked_sub(before.operations), self.slow.checked_sub(before.slow)) {
            (Some(operations), Some(slow)) => Self { operations, slow },
            _ => Self::default(),
        }
    }

    /// Whether the 99th percentile is too high. One slow operation says nothing.
    pub fn is_high(self) -> bool {
        self.slow > (self.operations / 100).max(1)
    }

    /// Whether it takes more operations to tell: the slower they are, the fewer end between two looks.
    pub fn is_open(self) -> bool {
        self.slow == 1 && self.operations < 100
    }
}

impl Add for Strain {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        let operations = self.operations.saturating_add(other.operations);
        Self { operations, slow: self.slow.saturating_add(other.slow) }
    }
}

/// The operations that one node answers. None counts until it has answered a thousand while nothing moved.
#[derive(Clone, Debug, Default)]
pub struct Foreground {
    /// The 99th percentile while nothing moves.
    usual: Option<Duration>,
    /// Of the window under way, the quickest first.
    slowest: [Duration; SLOWEST],
    in_window: usize,
    strain: Strain,
}

impl Foreground {
    /// An operation was answered after so long. `is_calm`: nothing moves, and nothing is copied. What is usual is learnt
    /// only then: else it would follow what these cause.
    pub fn on_operation(&mut self, took: Duration, is_calm: bool) {
        if let Some(usual) = self.usual {
            self.strain.operations += 1;
            self.strain.slow += u64::from(took > usual + usual / 4);
        }
        if !is_calm {
            return;
        }
        if took > self.slowest[0] {
            self.slowest[0] = took;
            self.slowest.sort_unstable();
        }
        self.in_window += 1;
        if self.in_window == WINDOW {
            // Neither one stall of the disk nor an import that is over may make everything look quick for long.
            let last = self.slowest[0];
            let follow = |usual: Duration| {
                (usual.min(last + last / 2) * (WINDOWS - 1) + last.min(2 * usual)) / WINDOWS
            };
            self.usual = Some(self.usual.map_or(last, follow).max(Duration::from_micros(1)));
            (self.slowest, self.in_window) = Default::default();
        }
    }

    /// Since the node's start.
    pub fn strain(&self) -> Strain {
        self.strain
    }
}
