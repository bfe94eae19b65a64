//! The oracle `usage`, for one answer: each key counts with a state that it had during the call.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use holdfast::Usage;
use holdfast_core::ids::ObjectName;
use holdfast_core::record::Object;
use holdfast_core::term::Ballot;

use super::key::Key;
use super::{Oracles, State, Violation};
use crate::excuses::{Check, Excuse};
use crate::fired::fire;
use crate::hooks::now;

/// The keys under a prefix when a call for their usage began.
pub(crate) struct Before {
    bucket: &'static str,
    prefix: String,
    newest_layout: u64,
    chosen: Floors,
    /// What the replica that lagged most held.
    held: Floors,
}

/// The oldest ballot that may count of each key. Any may of the others.
type Floors = BTreeMap<ObjectName, Ballot>;

impl Oracles {
    pub(crate) fn before_usage(&self, bucket: &'static str, prefix: &str) -> Before {
        let state = self.0.lock();
        let keys = || state.keys_under(bucket, prefix);
        Before {
            bucket,
            prefix: prefix.to_owned(),
            newest_layout: state.configs.newest(),
            chosen: keys().filter_map(|(name, key)| Some((name.clone(), key.last_chosen()?))).collect(),
            held: keys().map(|(name, key)| (name.clone(), state.least_held(name, key))).collect(),
        }
    }

    /// Checks the answer that `client` has just got.
    pub(crate) fn on_usage(&self, client: &str, before: &Before, usage: &Usage) {
        let state = &mut *self.0.lock();
        let bounds = |floors: &Floors| {
            [state.bounds(before, floors, |_| 1), state.bounds(before, floors, |object| object.size)]
        };
        let fits = |[objects, bytes]: &[RangeInclusive<u64>; 2]| {
            objects.contains(&usage.objects) && bytes.contains(&usage.bytes)
        };
        let exact = bounds(&before.chosen);
        // A new replica may hold anything that is older.
        let has_moved = state.configs.newest() != before.newest_layout;
        let lagging = bounds(if has_moved { const { &Floors::new() } } else { &before.held });
        fire("usage-checked", 1);
        if Excuse::LaggingReplica
            .passes(Check { holds: fits(&exact), is_excused: lagging != exact && fits(&lagging) })
        {
            return;
        }
        let Usage { objects, bytes, .. } = usage;
        let sentence = format!(
            "{:?} is said to hold {objects} objects of {bytes} bytes, and its replicas hold {lagging:?}",
            before.prefix
        );
        let violation =
            Violation { oracle: "usage", sentence, node: client.to_owned(), key: None, at: now() };
        state.violation.get_or_insert(violation);
    }
}

impl State {
    pub(super) fn keys_under<'a>(
        &'a self,
        bucket: &'a str,
        prefix: &'a str,
    ) -> impl Iterator<Item = (&'a ObjectName, &'a Key)> {
        self.keys
            .iter()
            .filter(move |(name, _)| name.bucket.as_str() == bucket && name.key.as_str().starts_with(prefix))
    }

    /// The oldest record of a key on a node that votes for it, by any node's layout.
    fn least_held(&self, name: &ObjectName, key: &Key) -> Ballot {
        let votes =
            |node| self.hosts.values().any(|host| self.configs.is_voter(host.layout, key.partition(), node));
        let voters = self.hosts.values().filter(|host| host.node.is_some_and(votes));
        let held = voters.map(|host| {
            let replica = host.node.and_then(|node| self.replicas.get(&node)).filter(|_| !host.misreads);
            replica.map_or(Ballot::ZERO, |replica| replica.held(name))
        });
        held.chain(key.last_chosen()).min().unwrap_or(Ballot::ZERO)
    }

    fn bounds(&self, before: &Before, floors: &Floors, weight: fn(&Object) -> u64) -> RangeInclusive<u64> {
        let mut least = 0;
        let mut most = 0;
        for (name, key) in self.keys_under(before.bucket, &before.prefix) {
            let objects = key.objects_since(floors.get(name).copied().unwrap_or(Ballot::ZERO));
            let weights = Vec::from_iter(objects.map(|object| object.map_or(0, weight)));
            least += weights.iter().min().unwrap_or(&0);
            most += weights.iter().max().unwrap_or(&0);
        }
        least..=most
    }
}
