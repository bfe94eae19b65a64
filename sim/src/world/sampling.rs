//! Samples what is wrong in a world, for [`crate::troubles`].

use std::collections::BTreeSet;
use std::time::Duration;

use super::{REGISTRY, World};
use crate::troubles::{self, Host, Span, Trouble};

/// Once its disk reads again, a running node has repaired or reread what it took for corrupt within this time.
const REPAIRED_WITHIN: Duration = Duration::from_secs(5);

impl World {
    /// Called before time passes. Faults begin and end only in between.
    pub(super) fn sample_troubles(&self) {
        if !troubles::is_recording() {
            return;
        }
        let mut current = BTreeSet::from_iter(self.fabric.link_troubles());
        current.extend((!self.registry_up).then(|| Trouble::Down(REGISTRY.into())));
        current.extend(self.registry.lock().is_faulty().then(|| Trouble::Impaired(REGISTRY.into())));
        for place in self.nodes.values() {
            let name = || Host::from(&*place.name);
            match self.fabric.process(place.host) {
                None => drop(current.insert(Trouble::Down(name()))),
                Some(process) => current.extend(process.is_frozen().then(|| Trouble::Frozen(name()))),
            }
            let is_slowed = place.disk.latency().is_some_and(|own| Some(own) != self.disk_latency);
            if place.disk.is_impaired() || is_slowed || place.end.lock().stop.is_cancelled() {
                current.insert(Trouble::Impaired(name()));
            }
            let was_impaired =
                || troubles::during(Span::last(REPAIRED_WITHIN)).contains(&Trouble::Impaired(name()));
            let has_unread_data =
                place.disk.has_misread() && (was_impaired() || place.oracles.is_refilling(&place.name));
            if place.disk.has_destroyed() || has_unread_data {
                current.insert(Trouble::Corrupt(name()));
            }
        }
        troubles::on_sampled(current);
    }
}
