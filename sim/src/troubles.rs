//! What was wrong with each node and link, and when. An excuse must name such a trouble: a fault in the plan is not enough.
//!
//! The world samples its own state whenever it lets time pass, so no fault has to report itself. Only runs of a plan record.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use crate::hooks::now;

thread_local! {
    static TIMELINE: RefCell<Option<BTreeMap<Trouble, Vec<Span>>>> = const { RefCell::new(None) };
}

/// The name of a node, a client or the registry.
pub(crate) type Host = Arc<str>;

/// One thing that is wrong.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Trouble {
    /// The host has no process.
    Down(Host),
    Frozen(Host),
    /// The host's process is stopping, its disk fails or is slow, or one of its calls was disturbed.
    Impaired(Host),
    /// The node's disk has corrupted data, or has failed a read that the node has not yet made up for.
    Corrupt(Host),
    /// No packet gets from one host to the other.
    Cut {
        from: Host,
        to: Host,
    },
    /// Packets are late or lost, or reset their connection.
    Unreliable {
        from: Host,
        to: Host,
    },
}

/// A stretch of simulated time. One that has not ended ends at [`Duration::MAX`].
#[derive(Clone, Copy, Debug)]
pub(crate) struct Span {
    pub(crate) began: Duration,
    pub(crate) ended: Duration,
}

impl Span {
    /// From `began` until now.
    pub(crate) fn since(began: Duration) -> Self {
        Self { began, ended: now() }
    }

    /// The last `time`.
    pub(crate) fn last(time: Duration) -> Self {
        Self::since(now().saturating_sub(time))
    }

    /// The span, with `time` added before it.
    pub(crate) fn with_lead(self, time: Duration) -> Self {
        Self { began: self.began.saturating_sub(time), ..self }
    }

    pub(crate) fn overlaps(self, other: Self) -> bool {
        self.began <= other.ended && other.began <= self.ended
    }
}

impl Trouble {
    /// The one or two hosts that it concerns.
    pub(crate) fn hosts(&self) -> [&str; 2] {
        match self {
            Self::Down(host) | Self::Frozen(host) | Self::Impaired(host) | Self::Corrupt(host) => {
                [host, host]
            }
            Self::Cut { from, to } | Self::Unreliable { from, to } => [from, to],
        }
    }

    /// Whether it concerns only these hosts.
    pub(crate) fn is_among(&self, hosts: &[&str]) -> bool {
        self.hosts().iter().all(|host| hosts.contains(host))
    }

    /// Notes a trouble that the world cannot sample.
    pub(crate) fn note(self, lasts: Duration) {
        let span = Span { began: now(), ended: now() + lasts };
        TIMELINE.with_borrow_mut(|timeline| {
            if let Some(timeline) = timeline {
                timeline.entry(self).or_default().insert(0, span);
            }
        });
    }

    /// The times at which it held.
    pub(crate) fn spans(&self) -> Vec<Span> {
        TIMELINE.with_borrow(|timeline| timeline.as_ref()?.get(self).cloned()).unwrap_or_default()
    }

    /// Whether it held without a break during all of `span`.
    pub(crate) fn covers(&self, span: Span) -> bool {
        self.spans().iter().any(|own| own.began <= span.began && span.ended <= own.ended)
    }
}

pub(crate) fn begin_recording() {
    TIMELINE.set(Some(BTreeMap::new()));
}

pub(crate) fn is_recording() -> bool {
    TIMELINE.with_borrow(Option::is_some)
}

/// Begins these troubles unless they last, and ends all others.
pub(crate) fn on_sampled(mut current: BTreeSet<Trouble>) {
    TIMELINE.with_borrow_mut(|timeline| {
        let Some(timeline) = timeline else { return };
        for (trouble, spans) in &mut *timeline {
            if let Some(open) = spans.last_mut().filter(|span| span.ended == Duration::MAX)
                && !current.remove(trouble)
            {
                open.ended = now();
            }
        }
        for trouble in current {
            timeline.entry(trouble).or_default().push(Span { began: now(), ended: Duration::MAX });
        }
    });
}

/// The troubles that held at some time during `span`.
pub(crate) fn during(span: Span) -> Vec<Trouble> {
    TIMELINE.with_borrow(|timeline| {
        let overlapping =
            timeline.iter().flatten().filter(|(_, spans)| spans.iter().any(|it| it.overlaps(span)));
        overlapping.map(|(trouble, _)| trouble.clone()).collect()
    })
}

/// Whether anything was wrong during `span`.
pub(crate) fn any_during(span: Span) -> bool {
    !during(span).is_empty()
}
