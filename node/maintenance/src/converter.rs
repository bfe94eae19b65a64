//! Gathers what [`Conversion`] needs to turn erasure coding on or off, and checks an operator's wish for that.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_core::error::Invalid;
use holdfast_core::ids::{NodeId, Partition};
use holdfast_core::partition_set::PartitionSet;
use holdfast_core::placement::{Conversion, Layout, PartitionBytes, Survival};
use holdfast_proto::v1;

use crate::reporter::{Holdings, Reporter};

/// The planner's view of a conversion.
pub(crate) struct Converter<'a> {
    /// The layout in force.
    pub(crate) layout: &'a Layout,
    pub(crate) answering: &'a BTreeSet<NodeId>,
    /// For each node, the partitions with which it has caught up.
    pub(crate) caught_up: &'a BTreeMap<NodeId, PartitionSet>,
    pub(crate) wave: u16,
}

impl Converter<'_> {
    /// Adds the next steps of the conversion to a layout that is to follow the one in force.
    pub(crate) async fn advance(&self, reporter: &Reporter, next: Layout) -> Layout {
        let Self { layout, answering, caught_up, wave } = *self;
        if layout.unconverted() == 0 {
            return next;
        }
        let holdings = reporter.ask_holdings(answering.iter().copied()).await;
        let has_caught_up = |partition: &Partition| {
            let nodes = layout.partition(*partition).must_catch_up();
            !nodes.is_empty()
                && nodes.iter().all(|node| caught_up.get(node).is_some_and(|it| it.contains(*partition)))
        };
        let conversion = Conversion {
            caught_up: Partition::all().filter(has_caught_up).collect(),
            unshrunk: holdings.values().fold(PartitionSet::default(), |all, it| &all | &it.unshrunk),
            sizes: &sizes(layout, &holdings),
            usable_bytes: holdings.iter().map(|(node, it)| (*node, it.usable_bytes)).collect(),
            silent: layout.nodes.keys().copied().filter(|node| !answering.contains(node)).collect(),
            wave,
        };
        next.converted(layout, &conversion)
    }
}

/// Each partition's size, by the replica that has most of it.
pub(crate) fn sizes(layout: &Layout, holdings: &BTreeMap<NodeId, Holdings>) -> Vec<PartitionBytes> {
    let size = |partition: Partition| {
        let reported = |node| holdings.get(node)?.sizes.get(partition.index()).copied();
        let sizes = layout.partition(partition).replicas.iter().filter_map(reported);
        sizes.max_by_key(|size| size.on_replica(None)).unwrap_or_default()
    };
    Partition::all().map(size).collect()
}

/// What going from `layout` to the coding of `next` does. Errors if a disk lacks the space, or has not said what it has.
pub(crate) fn plan(
    layout: &Layout,
    next: &Layout,
    holdings: &BTreeMap<NodeId, Holdings>,
    wave: u16,
) -> Result<v1::CodingPlan, Invalid> {
    let space = layout.space_plan(next, &sizes(layout, holdings), wave);
    for (node, needed_bytes) in space.needed_bytes.iter().filter(|_| next.code != layout.code) {
        let Some(Holdings { usable_bytes, .. }) = holdings.get(node) else {
            return Err(Invalid::owned(format!(
                "node {node} has not reported its free space, and a conversion needs every replica: start it, or drain it. \
                 If its disk is gone and no other can take its place, first run `holdfast cluster lost {node}`"
            )));
        };
        if needed_bytes > usable_bytes {
            return Err(Invalid::owned(format!(
                "node {node} needs {} MiB more free space for this conversion: add a disk or a machine, or delete objects first",
                (needed_bytes - usable_bytes).div_ceil(1 << 20)
            )));
        }
    }
    Ok(v1::CodingPlan {
        unconverted: next.unconverted() as u32,
        bytes_before: space.before_bytes,
        bytes_peak: space.peak_bytes,
        bytes_after: space.after_bytes,
        before: Some(survival_to_wire(layout.survival())),
        after: Some(survival_to_wire(next.final_survival())),
    })
}

fn survival_to_wire(survival: Survival) -> v1::Survival {
    v1::Survival {
        serves_without_disks: survival.serves_without_disks as u32,
        serves_without_zones: survival.serves_without_zones as u32,
        recovers_without_disks: survival.recovers_without_disks as u32,
    }
}
