//! The truth behind a mirror's lag: which changes of its source have not reached its target.

use std::time::Duration;

use holdfast_core::ids::ObjectName;
use holdfast_core::record::Object;
use holdfast_core::term::Ballot;

use super::{MIRRORED, Oracles};

impl Oracles {
    /// A key of the source of `target` that changed by `time`, and whose copy has shown neither that state nor a later one.
    pub(crate) fn uncopied(&self, target: &str, time: Duration) -> Option<ObjectName> {
        let state = self.0.lock();
        let hash = |object: Option<&Object>| object.map(|object| object.hash);
        let mut originals = state.keys_under(target.strip_suffix(MIRRORED)?, "");
        let (name, _) = originals.find(|(name, original)| {
            let Some(due) = original.chosen_by(time).filter(|_| name.origin().is_none()) else {
                return false;
            };
            let copy = ObjectName::new(target, name.key.as_str()).ok().and_then(|name| state.keys.get(&name));
            let shown = copy.map_or(vec![None], |copy| {
                let since = copy.chosen_by(original.proposed_at(due)).unwrap_or(Ballot::ZERO);
                copy.objects_since(since).map(hash).collect()
            });
            !original.objects_since(due).any(|object| shown.contains(&hash(object)))
        })?;
        Some(name.clone())
    }
}
