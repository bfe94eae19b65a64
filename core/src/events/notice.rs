//! Which writes a hook wants, and the event that such a write records.

use alloc::collections::BTreeSet;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use super::{Event, EventKind, HookId};
use crate::attribute::{Attribute, is_attribute};
use crate::limit::Limit;
use crate::record::{Object, Record};
use crate::term::Ballot;

/// Events of one key that are not queued yet. Every write of the key carries them, so further ones wait.
pub const OUTBOX_EVENTS_MAX: Limit = Limit::new("outbox events", 32, 2);

/// The attributes that receivers see. The others can take 8 KiB.
const SHOWN: [Attribute; 3] = [Attribute::OWNER, Attribute::VERSION_ID, Attribute::ETAG];

/// Selects events by key and kind.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(deny_unknown_fields))]
pub struct Filter {
    /// The key begins with it.
    pub prefix: String,
    /// The key ends with it.
    pub suffix: String,
    /// Empty: all.
    pub kinds: BTreeSet<EventKind>,
    /// The id of the S3 configuration that set it: only a label.
    pub id: String,
}

/// What a write carries to its leader, which alone knows whether it creates or replaces.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Notice {
    /// Who writes.
    pub actor: String,
    /// An expiry rule does.
    pub is_expiry: bool,
    /// The kinds that each hook wants of this key.
    pub wanted: BTreeSet<(HookId, EventKind)>,
}

impl Filter {
    /// Whether it selects this kind, of any key.
    pub fn has(&self, kind: EventKind) -> bool {
        self.kinds.is_empty() || self.kinds.contains(&kind)
    }

    /// The kinds that any of the filters selects for a key. Without filters, all.
    pub fn kinds_for(filters: &[Self], key: &str) -> impl Iterator<Item = EventKind> {
        let selects =
            |it: &Self, kind| it.has(kind) && key.starts_with(&it.prefix) && key.ends_with(&it.suffix);
        EventKind::ALL
            .into_iter()
            .filter(move |kind| filters.is_empty() || filters.iter().any(|it| selects(it, *kind)))
    }
}

impl Notice {
    /// The event of the write that turns `old` into `new`. `None`: the current object stays, or no hook wants it.
    pub(crate) fn event(
        &self,
        old: Option<&Record>,
        new: &Record,
        ballot: Ballot,
        unix_ms: u64,
    ) -> Option<Event> {
        let (kind, shown) = match (old.filter(|old| old.object().is_some()), new.object()) {
            (None, None) => return None,
            (Some(old), _) if old.version == new.version => return None,
            (None, Some(_)) => (EventKind::Created, new),
            (Some(_), Some(_)) => (EventKind::Replaced, new),
            (Some(old), None) if self.is_expiry => (EventKind::Expired, old),
            (Some(old), None) => (EventKind::Deleted, old),
        };
        let hooks: Vec<_> = self.wanted.iter().filter(|(_, of)| *of == kind).map(|(hook, _)| *hook).collect();
        let mut object =
            Object { body: None, upload: None, ..shown.object().filter(|_| !hooks.is_empty())?.clone() };
        object.headers.retain(|name, _| !is_attribute(name) || SHOWN.iter().any(|shown| shown.name == name));
        if let Some(versions) =
            new.versions.as_ref().filter(|it| new.object().is_none() && it.current + 1 == it.next)
        {
            Attribute::HIDDEN_BY
                .set(&mut object.headers, Some(&versions.id_of(versions.current).to_string()));
        }
        Some(Event {
            ballot,
            kind,
            unix_ms,
            actor: self.actor.clone(),
            object,
            version: shown.version,
            hooks,
        })
    }
}
