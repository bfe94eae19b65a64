//! What administrators have granted and withdrawn, and which of it a site or a backup has heard of.

use std::collections::{BTreeMap, BTreeSet};

use super::site::{Caller, Site};
use super::{Checked, ensure};

/// One condition of access, such as a user's being enabled.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct Right {
    /// A part of the name under which commands list its entry.
    pub(super) entry: String,
    pub(super) aspect: String,
}

/// Indices of [`Record::events`].
pub(super) type Known = BTreeSet<usize>;

#[derive(Default)]
pub(super) struct Record {
    events: Vec<(Right, Event)>,
    /// Each caller, with the rights that its read needs.
    pub(super) callers: BTreeMap<Caller, Vec<Right>>,
    /// The bodies that anybody could read at some time.
    pub(super) public: BTreeSet<[u8; 32]>,
    numbers: usize,
}

enum Event {
    Granted,
    /// With the events that its site knew of.
    Withdrawn(Known),
}

impl Right {
    pub(super) fn new(entry: impl Into<String>, aspect: impl Into<String>) -> Self {
        Self { entry: entry.into(), aspect: aspect.into() }
    }
}

impl Record {
    /// A number for a new body, name or secret.
    pub(super) fn fresh(&mut self) -> usize {
        self.numbers += 1;
        self.numbers
    }

    pub(super) fn set(&mut self, known: &mut Known, right: Right, is_granted: bool) {
        let event = if is_granted { Event::Granted } else { Event::Withdrawn(known.clone()) };
        known.insert(self.events.len());
        self.events.push((right, event));
    }

    /// Withdraws every secret of an entry, and grants the `new` one.
    pub(super) fn replace_secret(&mut self, known: &mut Known, entry: &str, new: Option<usize>) {
        for old in self.rights(|right| right.entry == entry && right.aspect.starts_with("secret")) {
            self.set(known, old, false);
        }
        if let Some(number) = new {
            self.set(known, secret(entry, number), true);
        }
    }

    /// A command has listed this, and a flag has accepted it.
    pub(super) fn accept(&mut self, known: &mut Known, listed: &str) {
        for right in self.rights(|right| listed.contains(&right.entry)) {
            self.set(known, right, true);
        }
    }

    /// A pass has brought the target up to date. A link that came and went in between has left nothing to copy.
    pub(super) fn cross(&self, source: &Known, target: &mut Known) {
        let is_traceless = |right: &Right| {
            right.aspect == "shared" && self.is_withdrawn(source, right) && !self.has_heard_of(target, right)
        };
        let crossed = Vec::from_iter(source.iter().filter(|at| !is_traceless(&self.events[**at].0)));
        target.extend(crossed);
    }

    pub(super) fn has_heard_of(&self, known: &Known, right: &Right) -> bool {
        known.iter().any(|at| self.events[*at].0 == *right)
    }

    pub(super) async fn check_withdrawals(&self, site: &Site) -> Checked {
        for (caller, rights) in &self.callers {
            if let Some(right) = rights.iter().find(|right| self.is_withdrawn(&site.known, right)) {
                ensure(!site.admits(caller).await?, "withdrawn", || {
                    format!("{site} admits {caller:?} after the withdrawal of {right:?}")
                })?;
            }
        }
        Ok(())
    }

    /// Whether a known withdrawal came after every time that anybody asked for the right.
    fn is_withdrawn(&self, known: &Known, right: &Right) -> bool {
        let events = || self.events.iter().enumerate().filter(|(_, (own, _))| own == right);
        let grants = Known::from_iter(
            events().filter(|(_, (_, event))| matches!(event, Event::Granted)).map(|(at, _)| at),
        );
        events().any(|(at, (_, event))| {
            known.contains(&at) && matches!(event, Event::Withdrawn(seen) if grants.is_subset(seen))
        })
    }

    fn rights(&self, is_wanted: impl Fn(&Right) -> bool) -> BTreeSet<Right> {
        self.events.iter().map(|(right, _)| right.clone()).filter(is_wanted).collect()
    }
}

pub(super) fn secret(entry: &str, number: usize) -> Right {
    Right::new(entry, format!("secret {number}"))
}
