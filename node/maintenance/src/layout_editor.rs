//! What operators want of the layout.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use holdfast_core::background::{Amount, copy_time};
use holdfast_core::coding::{self, parse_setting};
use holdfast_core::error::{Code, Error, Invalid};
use holdfast_core::feature_level::FeatureLevel;
use holdfast_core::ids::{NodeId, Partition};
use holdfast_core::placement::{
    Conversion, Crowding, Layout, Leaving, Loss, Member, PlanError, check_code, next_layout_sparing,
};
use holdfast_proto::v1;
use node_cluster::registry::{LayoutWrite, RegistryError, RegistryView};
use node_cluster::{Cluster, ClusterView, no_layout};
use node_replication::in_ms;

use crate::announcer::Announcer;
use crate::arrivals::{Arrivals, check_room};
use crate::controller::LOOK_EVERY;
use crate::converter;
use crate::members::{follow, new_member, refuse_zones};
use crate::reporter::{Holdings, Reporter};
use crate::survey::{Moves, Survey};

pub(crate) const NOT_ACCEPTED: Error = Error::new(
    Code::Unavailable,
    "too few nodes respond, or one has a newer layout than the registry: this change was not made. Retry shortly, \
     start more nodes, or check that this node has the cluster's current secrets",
);

/// The replication factor after `--coding off`, unless the operator gives one.
const REPLICATION_UNCODED: u32 = 3;

/// Plans and applies operators' layout changes.
pub struct LayoutEditor {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) survey: Arc<Survey>,
    pub(crate) reporter: Arc<Reporter>,
    pub(crate) announcer: Announcer,
    pub(crate) wave: u16,
}

impl LayoutEditor {
    /// Plans what an operator wants, and has it begin.
    pub async fn change_layout(
        &self,
        change: &v1::ChangeLayoutRequest,
    ) -> Result<v1::ChangeLayoutResponse, Error> {
        if change.maintenance.is_some() || change.etcd_seat.is_some() {
            return Box::pin(self.announcer.announce(change)).await;
        }
        let held = self.cluster.registry.layout().await.map_err(away)?;
        let (layout, revision) = held.ok_or_else(no_layout)?;
        if change.layout_version != 0 && change.layout_version != layout.version {
            return Err(Invalid::owned(format!(
                "this was planned for layout {}, but the current layout is {}: review it and plan again",
                change.layout_version, layout.version
            ))
            .into());
        }
        let lost = change.lost.iter().map(|id| id.parse()).collect::<Result<BTreeSet<NodeId>, _>>()?;
        let (mut next, loss) = match change {
            change if !change.coding.is_empty() => (self.recoded(&layout, change)?, Loss::default()),
            change if !lost.is_empty() => self.without_lost(&layout, change, &lost).await?,
            // Nothing else is wanted, not even what is due.
            v1::ChangeLayoutRequest { paused: Some(_), drain, undrain, replication: 0, .. }
                if drain.is_empty() && undrain.is_empty() =>
            {
                (Layout::clone(&layout), Loss::default())
            }
            change => (self.planned(&layout, change, layout.code)?, Loss::default()),
        };
        let mut coding = None;
        if !change.coding.is_empty() {
            let holdings = self.reporter.ask_holdings(next.nodes.keys().copied()).await;
            coding = Some(converter::plan(&layout, &next, &holdings, self.wave)?);
        }
        if !change.drain.is_empty() || next.replication > layout.replication && next.code == layout.code {
            check_room(&layout, &next, &self.reporter.ask_holdings(next.nodes.keys().copied()).await)?;
        }
        if lost.is_empty() && next != *layout {
            let holdings = self.reporter.ask_holdings(next.nodes.keys().copied()).await;
            // A node that is down judges the layout when it starts.
            let is_late =
                |node: &&NodeId| self.cluster.peers.links.is_healthy(**node) && !holdings.contains_key(node);
            let may_expose = next.replication == 1 && layout.replication > 1
                || Crowding::of(&next).is_worse_than(Crowding::of(&layout));
            if let Some(late) = next.nodes.keys().find(is_late).filter(|_| may_expose && !change.dry_run) {
                let why = format!("node {late} has not reported in time where its index is: try again");
                return Err(Error::owned(Code::Unavailable, why));
            }
            check_indexes(&layout, &next, &holdings)?;
        }
        if let Some(paused) = change.paused.filter(|paused| *paused != next.paused) {
            next.paused = paused;
            next.version = layout.version + 1;
        }
        if !change.dry_run && next != *layout {
            next = self
                .survey
                .undisputed(&layout, next, &lost)
                .await
                .filter(|left| *left != *layout)
                .ok_or(NOT_ACCEPTED)?;
            match self.cluster.registry.replace_layout(revision, &next).await.map_err(away)? {
                LayoutWrite::Done(_) => {
                    tracing::info!(version = next.version, "an operator has changed the layout");
                }
                LayoutWrite::Conflict(_) => {
                    return Err(Error::new(
                        Code::Unavailable,
                        "the layout was changed concurrently, so this change was not made: try again",
                    ));
                }
            }
        }
        let holdings = self.reporter.ask_holdings(next.nodes.keys().copied()).await;
        let version = if change.dry_run { layout.version } else { next.version };
        let undecodable = layout.undecodable_without(&lost);
        let sizes = converter::sizes(&layout, &holdings);
        Ok(v1::ChangeLayoutResponse {
            layout_version: version,
            coding,
            undecodable: undecodable.iter().count() as u32,
            undecodable_bytes: undecodable
                .iter()
                .map(|partition| sizes[partition.index()].large)
                .fold(0, u64::saturating_add),
            ..told(&next, &holdings, self.wave, loss)
        })
    }

    /// The layout that begins a conversion to the wanted coding.
    fn recoded(&self, layout: &Layout, change: &v1::ChangeLayoutRequest) -> Result<Layout, Invalid> {
        let code = parse_setting(&change.coding)?;
        if [&change.drain, &change.undrain, &change.lost].iter().any(|nodes| !nodes.is_empty()) {
            return Err(Invalid::new("change the coding and the nodes one after the other"));
        }
        if self.cluster.peers.identity.gate.level() < FeatureLevel::MERGE {
            return Err(Invalid::new("erasure coding needs cluster feature level 5: upgrade every node"));
        }
        let replication = match code {
            Some(code) if change.replication == 0 => code.replication().into(),
            None if change.replication == 0 && layout.code.is_some() => REPLICATION_UNCODED,
            _ => change.replication,
        };
        self.planned(layout, &v1::ChangeLayoutRequest { replication, ..change.clone() }, code)
    }

    /// The layout that an operator's change leads to, with all nodes that are registered.
    fn planned(
        &self,
        layout: &Layout,
        change: &v1::ChangeLayoutRequest,
        code: Option<coding::Code>,
    ) -> Result<Layout, Invalid> {
        let seen = self.cluster.registry.view().borrow().clone();
        let mut nodes = with_registered(layout, &seen);
        for (id, entry) in &seen.nodes {
            nodes.entry(*id).and_modify(|member| follow(member, entry));
        }
        for (ids, leaving) in [(&change.drain, Some(Leaving::Drained)), (&change.undrain, None)] {
            for id in ids {
                let id = id.parse::<NodeId>()?;
                let member = nodes.get_mut(&id).ok_or_else(|| no_such_node(id))?;
                // Draining a machine must not take back the loss of one of its disks.
                if leaving.is_none() || !member.is_removed() {
                    member.leaving = leaving;
                }
            }
        }
        let replication = match change.replication {
            0 => layout.replication,
            copies => u8::try_from(copies).unwrap_or(u8::MAX),
        };
        if let Some(code) = code.filter(|code| code.replication() != replication) {
            return Err(Invalid::owned(format!(
                "coding {code} has one replica for each of its {} shards: for another number, add --coding off",
                code.shards()
            )));
        }
        let new_code = code.filter(|_| code != layout.code);
        if let Some(code) = new_code {
            check_code(&nodes, code).map_err(|error| Invalid::owned(error.to_string()))?;
        }
        let refused = if change.share_zones { None } else { refuse_zones(layout, &mut nodes, replication) };
        // A drain goes on with the old zones: a failing disk must not wait for another node's settings.
        if change.drain.is_empty()
            && change.undrain.is_empty()
            && let Some(refusal) = refused
        {
            return Err(Invalid::owned(refusal));
        }
        let answering = self.survey.nodes_answering(layout, &seen);
        let is_there = |node| answering.contains(&node);
        let full = self.survey.full_nodes(&seen);
        let next = match next_layout_sparing(
            &Layout { code, ..layout.clone() },
            &nodes,
            replication,
            &full,
            is_there,
        ) {
            Err(PlanError::TooFewNodes { needed, have }) if !change.drain.is_empty() => {
                return Err(Invalid::owned(format!(
                    "after this drain {have} nodes would be left for {needed} replicas of every \
                     object: start {} more first{}",
                    needed - have,
                    if have == 0 {
                        String::new()
                    } else if code.is_some() {
                        ", or choose a narrower code with `holdfast cluster apply --coding`".to_owned()
                    } else {
                        format!(", or `holdfast cluster apply --replication {have}`")
                    }
                )));
            }
            next => next.map_err(|error| Invalid::owned(error.to_string()))?,
        };
        // What is so already is not this change's doing.
        let (before, after) = (Crowding::of(layout), Crowding::of(&next));
        let fills_a_zone = after.most_in_a_zone > before.most_in_a_zone;
        if let Some(code) = code.filter(|code| fills_a_zone && after.most_in_a_zone > code.parity_shards()) {
            return Err(Invalid::owned(overcrowded(code, after)));
        }
        // A code's shards share zones by design, so only the fullest zone counts.
        let is_worse = if code.is_some() { fills_a_zone } else { after.is_worse_than(before) };
        if !change.share_zones && new_code.is_none() && is_worse {
            // That word would count for them too.
            let besides = refused.map(|refusal| format!(". Before you do: {refusal}")).unwrap_or_default();
            return Err(Invalid::owned(crowded(replication, before, after) + &besides));
        }
        let next = next.in_waves(layout, self.wave, is_there, |node| !is_there(node) || full.contains(&node));
        // Only the controller begins to convert partitions, since it watches the free space.
        Ok(next.converted(layout, &Conversion::default()))
    }

    /// The layout that goes on without nodes whose disks are gone for good. What is left is copied later: that is the
    /// planner's part.
    async fn without_lost(
        &self,
        layout: &Layout,
        change: &v1::ChangeLayoutRequest,
        lost: &BTreeSet<NodeId>,
    ) -> Result<(Layout, Loss), Invalid> {
        let is_all = change.drain.is_empty() && change.undrain.is_empty() && change.replication == 0;
        if !is_all || change.paused.is_some() {
            return Err(Invalid::new("declare the lost nodes first, then change the layout"));
        }
        let seen = self.cluster.registry.view().borrow().clone();
        for id in lost {
            if !layout.nodes.contains_key(id) {
                return Err(no_such_node(*id));
            }
            if *id == self.cluster.me
                || seen.nodes.contains_key(id)
                || self.cluster.peers.links.is_healthy(*id)
            {
                return Err(Invalid::owned(format!(
                    "node {id} is not lost: it is up, or was a moment ago. If its disk works, use \
                     `holdfast cluster drain`; otherwise stop it and retry when `holdfast cluster \
                     status` shows `down`"
                )));
            }
        }
        let there = self.survey.nodes_there(&seen);
        // It may have the last writes of what the lost ones held, or know where that has gone since.
        let is_silent = |id: &&NodeId| {
            let holds = || layout.partitions.iter().any(|place| place.counts_on(**id));
            !lost.contains(id) && !there.contains(id) && holds()
        };
        if let Some(silent) = layout.nodes.keys().find(is_silent) {
            return Err(Invalid::owned(format!(
                "node {silent} is also unreachable and may have data that the others lack: start it, \
                 or declare it lost too"
            )));
        }
        let known = Layout { nodes: with_registered(layout, &seen), ..layout.clone() };
        let heirs: Vec<NodeId> = there.into_iter().collect();
        let Moves { caught_up, .. } = self.survey.moves(layout).await;
        let has_all = |node: NodeId, partition: Partition| {
            caught_up.get(&node).is_some_and(|partitions| partitions.contains(partition))
        };
        let (mut next, loss) = known.without(lost, &heirs, has_all);
        // Unlike a node that is merely away, a lost one leaves the status in the end.
        for node in lost {
            next.nodes.entry(*node).and_modify(|member| member.leaving = Some(Leaving::Lost));
        }
        next.version += u64::from(next != *layout);
        Ok((next, loss))
    }
}

/// The layout's members, and who is registered besides: whoever changes the layout by hand does not want new nodes to
/// wait.
fn with_registered(layout: &Layout, seen: &RegistryView) -> BTreeMap<NodeId, Member> {
    let mut nodes = layout.nodes.clone();
    for (id, entry) in &seen.nodes {
        nodes.entry(*id).or_insert_with(|| new_member(entry));
    }
    nodes
}

/// Why a change that brings copies together is refused, and what to do instead.
fn crowded(replication: u8, before: Crowding, after: Crowding) -> String {
    let zones = usize::from(replication) - after.zones_lacking;
    let instead = match after.zones_lacking.saturating_sub(before.zones_lacking) {
        0 => "start a node in one of the smaller zones".to_owned(),
        more => format!("start nodes in {more} more"),
    };
    format!(
        "{replication} replicas would be in {zones} zone{}, so a zone failure loses {} replicas: \
         {instead}, choose fewer replicas, or add --share-zones",
        if zones == 1 { "" } else { "s" },
        after.most_in_a_zone
    )
}

/// Why a change is refused even with `--share-zones`.
fn overcrowded(code: coding::Code, after: Crowding) -> String {
    format!(
        "one zone would hold {} shards of an object, and coding {code} can lose only {}, so a zone failure would destroy data. \
         --share-zones cannot allow that: add disks in another zone first, or run `holdfast cluster apply --coding off`",
        after.most_in_a_zone,
        code.parity_shards()
    )
}

/// Parses node ids. Errors unless the cluster has each.
pub(crate) fn known_ids(view: &ClusterView, ids: &[String]) -> Result<BTreeSet<NodeId>, Invalid> {
    let nodes = ids.iter().map(|id| id.parse()).collect::<Result<BTreeSet<NodeId>, _>>()?;
    match nodes.difference(&view.known_nodes()).next() {
        Some(unknown) => Err(no_such_node(*unknown)),
        None => Ok(nodes),
    }
}

/// Refuses a change after which the loss of an index-dir's device would lose more than before.
fn check_indexes(
    layout: &Layout,
    next: &Layout,
    holdings: &BTreeMap<NodeId, Holdings>,
) -> Result<(), Invalid> {
    let devices = || holdings.iter().filter_map(|(node, it)| Some((*node, it.index_device?)));
    match crate::risks::exposed_by_indexes(next, devices()) {
        Some(partitions) if Some(partitions) > crate::risks::exposed_by_indexes(layout, devices()) => {
            Err(Invalid::owned(format!(
                "after this change the loss of one index-dir's device would lose acknowledged writes in {partitions} \
             partitions: first restart the machines without index-dir"
            )))
        }
        _ => Ok(()),
    }
}

fn no_such_node(id: NodeId) -> Invalid {
    Invalid::owned(format!("the cluster has no node {id}: `holdfast cluster status` shows its nodes"))
}

/// What a layout has move, for people.
fn told(
    layout: &Layout,
    holdings: &BTreeMap<NodeId, Holdings>,
    wave: u16,
    loss: Loss,
) -> v1::ChangeLayoutResponse {
    let Arrivals { by_node: arriving, copies, copies_unmeasured } = Arrivals::of(layout, holdings);
    let rate_of = |node| holdings.get(node).and_then(|holdings| holdings.copy_rate_max);
    let time = copy_time(arriving.iter().map(|(node, amount)| (*amount, rate_of(node))));
    let Amount { records, bytes } = arriving.values().copied().sum();
    let count = |is_so: &dyn Fn(Partition) -> bool| Partition::all().map(|at| u32::from(is_so(at))).sum();
    // Each wave that is queued begins at a look of the controller.
    let between = LOOK_EVERY * u32::div_ceil(count(&|at| layout.queued.contains_key(&at)), wave.into());
    let nodes = layout.nodes.keys().map(|id| v1::NodeShare {
        node_id: id.to_string(),
        holds: count(&|at| layout.partition(at).replicas.contains(id)),
        will_hold: count(&|at| layout.goal_of(at).contains(id)),
    });
    v1::ChangeLayoutResponse {
        layout_version: layout.version,
        moving: count(&|at| layout.is_to_move(at)),
        copies,
        nodes: nodes.collect(),
        outdated: loss.outdated,
        gone: loss.gone,
        records,
        bytes,
        copies_unmeasured,
        idle_ms: in_ms(time.idle.saturating_add(between)),
        busy_ms: in_ms(time.busy.saturating_add(between)),
        ..v1::ChangeLayoutResponse::default()
    }
}

fn away(error: RegistryError) -> Error {
    match error {
        RegistryError::Invalid(invalid) => invalid.into(),
        error => Error::owned(Code::Unavailable, error.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refusal_asks_for_no_more_zones_than_there_were() {
        let crowding = |zones_lacking, most_in_a_zone| Crowding { zones_lacking, most_in_a_zone };
        let said = crowded(5, crowding(2, 2), crowding(2, 3));
        assert!(said.contains("3 zones, so a zone failure loses 3 replicas: start a node in one"), "{said}");
        let said = crowded(5, crowding(2, 2), crowding(3, 3));
        assert!(
            said.contains("2 zones, so a zone failure loses 3 replicas: start nodes in 1 more"),
            "{said}"
        );
    }
}
