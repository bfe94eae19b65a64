//! What a leader has to do with tombstones that go.

use alloc::vec::Vec;

use super::Leader;
use crate::ids::{ObjectName, OpId};
use crate::register::purge::Purge;
use crate::term::Ballot;

impl Leader {
    /// A replica tells with its promise that tombstones have gone, and up to which id the histories of their keys.
    pub fn on_purged(&mut self, forgotten: OpId) {
        self.forgotten = self.forgotten.max(forgotten);
    }

    /// Is about to ask for the purge of these tombstones: `false`, where it does not lead in that term any more. Keys
    /// with something under way keep theirs: to one question a replica may have answered before it had the tombstone,
    /// and another one when that has gone.
    pub fn purge(&mut self, purge: Purge, tombstones: &mut Vec<(ObjectName, Ballot)>) -> bool {
        tombstones.retain(|(name, _)| self.slots.get(name).is_none_or(|slot| slot.is_idle()));
        let may = self.leading() == Some(purge.term) && !self.quorum.is_moving();
        if may {
            self.on_purged(purge.forgotten);
        }
        may
    }
}
