//! One partition's leaderships and majorities, across all nodes; and whose majorities they are.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_core::ids::{NodeId, Partition};
use holdfast_core::placement::{Layout, PartitionLayout};
use holdfast_core::term::{ConfigVersion, Term};

use super::{LAYOUTS, MAJORITIES, NO_INVENTION, PROMISES, Wrong, wrong};

/// Every config that any node ever counted by.
#[derive(Clone, Default)]
pub(super) struct Configs {
    by_config: BTreeMap<(Partition, ConfigVersion), PartitionLayout>,
    /// The layouts that were looked at: nodes name the same ones again and again.
    seen: BTreeMap<LayoutId, Layout>,
}

/// A layout's version, and which one of that version: where the registry loses one, there may be another. Zeros: none.
pub(super) type LayoutId = (u64, usize);

impl Configs {
    /// Which layout this is, and the partitions that others hold than in the last one before it, when it is seen for
    /// the first time.
    pub(super) fn on_layout(&mut self, layout: &Layout) -> Result<(LayoutId, BTreeSet<Partition>), Wrong> {
        let version = layout.version;
        let mut alike = self.seen.range((version, 0)..(version + 1, 0));
        if let Some((id, _)) = alike.find(|(_, seen)| *seen == layout) {
            return Ok((*id, BTreeSet::new()));
        }
        let id = (version, self.seen.range((version, 0)..(version + 1, 0)).count());
        let before = self.seen.range(..(version, 0)).next_back().map(|(_, before)| before);
        let has_moved = |partition: &Partition| {
            before.is_some_and(|before| {
                before.partition(*partition).replicas != layout.partition(*partition).replicas
            })
        };
        let moved = Partition::all().filter(has_moved).collect();
        self.seen.insert(id, layout.clone());
        for (partition, place) in Partition::all().zip(&layout.partitions) {
            let known = self.by_config.entry((partition, place.config)).or_insert_with(|| place.clone());
            if (&known.replicas, &known.next) != (&place.replicas, &place.next) {
                let (config, other) = (place.config.0, &place.replicas);
                let known = &known.replicas;
                return Err(wrong(
                    MAJORITIES,
                    format!(
                        "counts by {other:?} in config {config} of partition {partition}, others by {known:?}"
                    ),
                ));
            }
        }
        Ok((id, moved))
    }

    /// A layout that some node has counted by.
    pub(super) fn layout(&self, id: LayoutId) -> Option<&Layout> {
        self.seen.get(&id)
    }

    /// Whether a partition counts on a node, by a layout.
    pub(super) fn is_voter(&self, layout: LayoutId, partition: Partition, node: NodeId) -> bool {
        self.seen.get(&layout).is_none_or(|layout| layout.partition(partition).counts_on(node))
    }

    /// All of a config.
    pub(super) fn voters(&self, partition: Partition, config: ConfigVersion) -> Vec<NodeId> {
        let place = self.by_config.get(&(partition, config));
        let voters =
            place.into_iter().flat_map(|place| place.replicas.iter().chain(place.next.iter().flatten()));
        voters.copied().collect()
    }

    /// The voters that hold the partition already.
    pub(super) fn replicas(&self, partition: Partition, config: ConfigVersion) -> Option<&[NodeId]> {
        Some(&self.by_config.get(&(partition, config))?.replicas)
    }

    /// Whether a node has a partition only from this config on, so that nothing counts that it holds from before.
    pub(super) fn is_new(&self, partition: Partition, config: ConfigVersion, node: NodeId) -> bool {
        let place = self.by_config.get(&(partition, config));
        place.is_some_and(|place| !place.replicas.contains(&node))
    }

    /// The last version.
    pub(super) fn newest(&self) -> u64 {
        self.seen.last_key_value().map_or(0, |((version, _), _)| *version)
    }

    /// Whether who counts by a layout knows the config of a term that it binds itself to: else the layout could get
    /// lost with the one who asked.
    pub(super) fn check_known(
        &self,
        layout: LayoutId,
        partition: Partition,
        term: Term,
    ) -> Result<(), Wrong> {
        let known = self.seen.get(&layout).map(|layout| layout.partition(partition).config);
        if known.is_some_and(|known| known >= term.config) {
            return Ok(());
        }
        Err(wrong(
            LAYOUTS,
            format!(
                "binds itself to term {term:?} of partition {partition}, whose config its layout {} has not",
                layout.0
            ),
        ))
    }

    /// Whether `nodes` are a majority in this config, or in a later one: what a majority of it holds, every leader
    /// finds that follows, also where the config in which it was proposed needed more.
    pub(super) fn is_majority_since(
        &self,
        partition: Partition,
        config: ConfigVersion,
        nodes: &[NodeId],
    ) -> bool {
        let later = self.by_config.range((partition, config)..=(partition, ConfigVersion(u64::MAX)));
        later.into_iter().any(|((_, config), _)| self.check_majority(partition, *config, nodes).is_ok())
    }

    /// Whether what `nodes` hold is chosen in a config, under a ballot of config `since`: what is older than a move is
    /// on its old replicas, and need not be on the next ones yet.
    pub(super) fn check_chosen(
        &self,
        partition: Partition,
        config: ConfigVersion,
        since: ConfigVersion,
        nodes: &[NodeId],
    ) -> Result<(), String> {
        let by_replicas = self.by_config.get(&(partition, config)).is_some_and(|place| {
            let counted = place.replicas.iter().filter(|node| nodes.contains(node)).count();
            since < config && counted * 2 > place.replicas.len()
        });
        if by_replicas { Ok(()) } else { self.check_majority(partition, config, nodes) }
    }

    /// Whether what `nodes` hold, proposed in config `since`, is chosen by that config or a later one.
    pub(super) fn holds_chosen(&self, partition: Partition, since: ConfigVersion, nodes: &[NodeId]) -> bool {
        let later = self.by_config.range((partition, since)..=(partition, ConfigVersion(u64::MAX)));
        later.into_iter().any(|((_, config), _)| self.check_chosen(partition, *config, since, nodes).is_ok())
    }

    /// Whether `nodes` are more than half of a config's replicas, and of the next ones while there are some. Else what
    /// they are.
    pub(super) fn check_majority(
        &self,
        partition: Partition,
        config: ConfigVersion,
        nodes: &[NodeId],
    ) -> Result<(), String> {
        let Some(place) = self.by_config.get(&(partition, config)) else {
            return Err(format!("nobody knows config {}", config.0));
        };
        for list in [Some(&place.replicas), place.next.as_ref()].into_iter().flatten() {
            let counted: BTreeSet<_> = nodes.iter().filter(|node| list.contains(node)).collect();
            if counted.len() * 2 <= list.len() {
                return Err(format!("{nodes:?} are no majority of {list:?}"));
            }
        }
        Ok(())
    }
}

/// One partition.
#[derive(Clone, Default)]
pub(super) struct Terms {
    led: BTreeMap<Term, Leadership>,
    /// The majorities by which records were chosen, each once for each term.
    chosen_by: BTreeSet<(Term, Vec<NodeId>)>,
}

#[derive(Clone)]
struct Leadership {
    life: u64,
    promised_by: Vec<NodeId>,
}

impl Terms {
    pub(super) fn on_led(
        &mut self,
        me: NodeId,
        life: u64,
        term: Term,
        promised_by: &[NodeId],
    ) -> Result<(), Wrong> {
        if term.node != me || !promised_by.contains(&me) {
            return Err(wrong(PROMISES, format!("leads in term {term:?} without a promise of its own")));
        }
        if self.led.contains_key(&term) {
            return Err(wrong(PROMISES, format!("leads a second time in term {term:?}")));
        }
        for (chosen_in, by) in self.chosen_by.range(..(term, Vec::new())) {
            check_meet((term, promised_by), (*chosen_in, by))?;
        }
        self.led.insert(term, Leadership { life, promised_by: promised_by.to_vec() });
        Ok(())
    }

    /// An operator goes on without most of the replicas: a later leader need not have heard of what these chose.
    pub(super) fn forget_majorities(&mut self) {
        self.chosen_by.clear();
    }

    /// Whether the node leads in the term, in this life of its own.
    pub(super) fn check_leads(&self, me: NodeId, life: u64, term: Term) -> Result<(), Wrong> {
        match self.led.get(&term) {
            Some(leadership) if term.node == me && leadership.life == life => Ok(()),
            Some(_) if term.node == me => Err(wrong(
                PROMISES,
                format!("proposes in term {term:?}, which it led before it was restarted"),
            )),
            _ => Err(wrong(NO_INVENTION, format!("proposes in term {term:?}, which it does not lead"))),
        }
    }

    /// A record was chosen in a term by these replicas.
    pub(super) fn on_chosen(&mut self, term: Term, by: &[NodeId]) -> Result<(), Wrong> {
        let mut by = by.to_vec();
        by.sort_unstable();
        if self.chosen_by.contains(&(term, by.clone())) {
            return Ok(());
        }
        let above = (std::ops::Bound::Excluded(term), std::ops::Bound::Unbounded);
        for (led, leadership) in self.led.range(above) {
            check_meet((*led, &leadership.promised_by), (term, &by))?;
        }
        self.chosen_by.insert((term, by));
        Ok(())
    }
}

/// A leader has heard of everything that was chosen in lower terms: one of those that promised holds it. Across more
/// than one change of the config another leader stands between the two.
fn check_meet(
    (led, promised_by): (Term, &[NodeId]),
    (chosen_in, by): (Term, &[NodeId]),
) -> Result<(), Wrong> {
    if led.config.changes() > chosen_in.config.changes() + 1
        || promised_by.iter().any(|node| by.contains(node))
    {
        return Ok(());
    }
    Err(wrong(
        MAJORITIES,
        format!(
            "sees a majority of term {chosen_in:?}, {by:?}, that none of the promises of term {led:?}, {promised_by:?}, is of"
        ),
    ))
}
