//! The corrupt bodies of this replica, small and large, that are known and not repaired yet.

use std::collections::BTreeSet;
use std::sync::Arc;

use holdfast_core::ids::ObjectName;
use holdfast_core::partition_set::PartitionSet;
use holdfast_core::placement::Layout;
use node_replication::BlobRepair;
use node_storage::store::Store;

/// Reports what both kinds of repair know.
pub(crate) struct Corruption {
    pub(crate) store: Store,
    pub(crate) large: Arc<BlobRepair>,
}

impl Corruption {
    pub(crate) fn objects(&self) -> BTreeSet<ObjectName> {
        let mut names = self.large.damage.objects();
        names.extend(self.store.corrupt_bodies());
        names
    }

    pub(crate) fn partitions(&self) -> PartitionSet {
        &self.large.damage.partitions() | &self.store.partitions_with_corrupt_bodies()
    }

    /// The partitions in which another voter may still have an intact copy of a corrupt body.
    pub(crate) fn repairable_partitions(&self, layout: &Layout) -> PartitionSet {
        &self.large.damage.repairable_partitions(layout)
            | &self.store.partitions_with_repairable_bodies(layout)
    }

    /// The partitions whose moves must not end, because a leaving node may have the last good copy of a body.
    pub(crate) fn holding_moves(&self, layout: &Layout) -> PartitionSet {
        let corrupt = self.partitions();
        let given_up: PartitionSet = corrupt.iter().filter(|at| layout.gives_up_unrecoverable(*at)).collect();
        if given_up.is_empty() {
            return corrupt;
        }
        &corrupt - &(&given_up - &self.repairable_partitions(layout))
    }
}
