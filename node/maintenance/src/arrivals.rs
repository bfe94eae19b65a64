//! What a layout's moves send to each node, and whether that fits.

use std::collections::BTreeMap;

use holdfast_core::background::Amount;
use holdfast_core::error::Invalid;
use holdfast_core::ids::{NodeId, Partition};
use holdfast_core::placement::Layout;

use crate::reporter::Holdings;

pub(crate) struct Arrivals {
    pub(crate) by_node: BTreeMap<NodeId, Amount>,
    pub(crate) copies: u32,
    /// The copies whose size no replica has reported.
    pub(crate) copies_unmeasured: u32,
}

impl Arrivals {
    pub(crate) fn of(layout: &Layout, holdings: &BTreeMap<NodeId, Holdings>) -> Self {
        let mut copies = 0;
        let mut copies_unmeasured = 0;
        let mut by_node: BTreeMap<NodeId, Amount> = BTreeMap::new();
        for partition in Partition::all() {
            let place = layout.partition(partition);
            let held_by = |node: &NodeId| Some(holdings.get(node)?.amounts[partition.index()]);
            let amount = place.replicas.iter().filter_map(held_by).max_by_key(|amount| amount.cost());
            for node in layout.goal_of(partition).iter().filter(|node| !place.replicas.contains(node)) {
                copies += 1;
                copies_unmeasured += u32::from(amount.is_none());
                // Of a move that is under way, a part is there.
                let lacking = amount.unwrap_or_default() - held_by(node).unwrap_or_default();
                let all = by_node.entry(*node).or_default();
                *all = *all + lacking;
            }
        }
        Self { by_node, copies, copies_unmeasured }
    }
}

/// Errors if going from `layout` to `next` would fill a disk. Moves that are planned already are not this change's fault.
pub(crate) fn check_room(
    layout: &Layout,
    next: &Layout,
    holdings: &BTreeMap<NodeId, Holdings>,
) -> Result<(), Invalid> {
    let planned = Arrivals::of(layout, holdings).by_node;
    for (node, Amount { bytes, .. }) in Arrivals::of(next, holdings).by_node {
        let Some(usable_bytes) = holdings.get(&node).map(|it| it.usable_bytes) else { continue };
        if bytes > usable_bytes && bytes > planned.get(&node).map_or(0, |it| it.bytes) {
            return Err(Invalid::owned(format!(
                "this would fill node {node}, which needs {} MiB more free space for its share: add a disk or a machine, \
                 or delete objects first",
                (bytes - usable_bytes).div_ceil(1 << 20)
            )));
        }
    }
    Ok(())
}
