//! Tells whether a data folder and a layout belong together. A layout from after the folder's backup says that replicas
//! hold partitions which they have not received, and has the real holders drop them.

use super::change::has_majority;
use super::layout::{Layout, Leaving};
use crate::ids::{NodeId, Partition};

/// What a restored folder does about the registry.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Restore {
    /// No partition has moved since the backup.
    Continue,
    /// The registry is empty. The stored layout is written to it under a new cluster id, which keeps out the folders
    /// that were not restored.
    Found,
    /// Another restored folder has done that, with this id.
    Join(u64),
    /// The same, but from an earlier time than this folder, which would undo the restore.
    Newer,
    /// The registry was emptied, but a folder that is not marked as restored has filled it again. Its later writes and deletes
    /// would mix with the restored ones.
    Preempted,
    /// The registry is from after the backup, or of another cluster.
    Refuse,
}

impl Layout {
    /// For a restored folder with this layout. `is_node_known`: the registry has a record of an earlier start of its node.
    pub fn on_restore(&self, registry: Option<&Self>, is_node_known: bool) -> Restore {
        let Some(held) = registry else { return Restore::Found };
        if held.cluster == self.cluster {
            if !is_node_known {
                return Restore::Preempted;
            }
            let has_moved = held.partitions != self.partitions && held.version >= self.version;
            return if has_moved { Restore::Refuse } else { Restore::Continue };
        }
        let is_related = held.nodes.keys().any(|node| self.nodes.contains_key(node));
        let mut places = self.partitions.iter().zip(&held.partitions);
        match is_related && !is_node_known {
            false => Restore::Refuse,
            true if places.any(|(own, held)| own.config.changes() > held.config.changes()) => Restore::Newer,
            true => Restore::Join(held.cluster),
        }
    }

    /// The partitions that have finished moving to `node` in `next`, without having begun to in this layout. A move ends
    /// only after every new replica has stored it, so the folder with this layout is not the one that received them.
    pub fn missed_moves<'a>(&'a self, next: &'a Self, node: NodeId) -> impl Iterator<Item = Partition> + 'a {
        let is_present =
            |node| next.nodes.get(&node).is_some_and(|member| member.leaving != Some(Leaving::Away));
        Partition::all().filter(move |partition| {
            let (old, new) = (self.partition(*partition), next.partition(*partition));
            // `cluster lost` assigns partitions without a move: in one step, after the loss of a majority.
            let was_moved =
                new.config.changes() >= old.config.changes() + 2 && has_majority(&old.replicas, is_present);
            let knew = old.replicas.iter().chain(old.next.iter().flatten()).any(|voter| *voter == node);
            new.replicas.contains(&node) && !knew && was_moved
        })
    }
}

#[cfg(test)]
mod tests {
    use alloc::string::ToString as _;
    use alloc::vec;

    use super::super::{Member, first_layout};
    use super::*;

    const NEW: NodeId = NodeId(9);

    fn of_nodes(ids: core::ops::Range<u128>) -> Layout {
        let member = |id: u128| (NodeId(id), Member { zone: id.to_string(), capacity: 1, leaving: None });
        first_layout(&ids.map(member).collect(), 3).unwrap()
    }

    /// The layouts during and after a move of the first partition to `NEW`.
    fn moved(first: &Layout) -> [Layout; 2] {
        let mut joint = Layout { version: first.version + 1, ..first.clone() };
        let place = &mut joint.partitions[0];
        let next = vec![place.replicas[0], place.replicas[1], NEW];
        (place.config, place.next) = (place.config.next(next.iter(), 3), Some(next.clone()));
        let mut done = Layout { version: joint.version + 1, ..joint.clone() };
        let place = &mut done.partitions[0];
        (place.config, place.replicas, place.next) = (place.config.next(next.iter(), 3), next, None);
        [joint, done]
    }

    #[test]
    fn a_restored_folder_takes_no_layout_from_after_its_backup() {
        let stored = of_nodes(1..4);
        let [joint, done] = moved(&stored);
        let paused = Layout { version: 7, paused: true, ..stored.clone() };
        let refounded = Layout { cluster: 5, ..done.clone() };
        assert_eq!(stored.on_restore(None, false), Restore::Found);
        assert_eq!(stored.on_restore(Some(&paused), true), Restore::Continue);
        assert_eq!(done.on_restore(Some(&stored), true), Restore::Continue);
        assert_eq!(stored.on_restore(Some(&joint), true), Restore::Refuse);
        assert_eq!(stored.on_restore(Some(&done), true), Restore::Refuse);
        assert_eq!(stored.on_restore(Some(&stored), false), Restore::Preempted);
        assert_eq!(stored.on_restore(Some(&refounded), false), Restore::Join(5));
        assert_eq!(done.on_restore(Some(&Layout { cluster: 5, ..stored.clone() }), false), Restore::Newer);
        assert_eq!(stored.on_restore(Some(&refounded), true), Restore::Refuse);
        assert_eq!(stored.on_restore(Some(&of_nodes(4..7)), false), Restore::Refuse);
    }

    #[test]
    fn only_a_folder_that_never_saw_a_finished_move_has_missed_it() {
        let first = of_nodes(1..4);
        let [joint, done] = moved(&first);
        let missed = |stored: &Layout, next| stored.missed_moves(next, NEW).count();
        assert_eq!([missed(&first, &done), missed(&first, &joint), missed(&joint, &done)], [1, 0, 0]);

        let lost = [NodeId(1), NodeId(2), NodeId(3)].into();
        let (inherited, _) = first.without(&lost, &[NEW], |_, _| false);
        assert!(inherited.partitions[0].replicas.contains(&NEW));
        assert_eq!(missed(&first, &inherited), 0);
    }
}
