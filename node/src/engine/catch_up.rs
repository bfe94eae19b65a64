//! Copies partitions that move to this node: what it must hold before their moves may end.
//!
//! First more than half of the old replicas promise to follow no leader of an older config any more. From then on all
//! that was chosen before the move is on one of these, and all that is chosen since comes here by itself. So this node
//! compares what it holds with what they list, and fetches what it lacks ([`super::fetch`]).

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures_util::future::join_all;
use holdfast_core::error::Invalid;
use holdfast_core::ids::{NodeId, OpId, Partition};
use holdfast_core::partition_set::PartitionSet;
use holdfast_core::register::ranges::KeyRange;
use holdfast_core::register::{Digest, Purge};
use holdfast_core::sometimes;
use holdfast_core::term::Term;
use holdfast_proto::v1;
use holdfast_proto::v1::peer_reply::Body as Reply;
use holdfast_proto::v1::peer_request::Body as Ask;
use tokio::time::{Instant, sleep, timeout};

use super::fetch::{RETRY_EVERY, Refusals, Sources};
use super::{ClusterView, Inner};
use crate::store::{ReplicaAnswer, ReplicaOp};

/// How long a replica may take for its promises.
const PATIENCE: Duration = Duration::from_secs(5);
/// A replica that stays compares digests so often, with such pauses, before it walks over all keys: mostly they differ
/// only by a write that is under way.
const LOOKS: usize = 4;
const LOOK_AGAIN_AFTER: Duration = Duration::from_millis(30);
/// Partitions that are copied together. All keys are walked over for them; and what has arrived counts at once, also
/// when the rest is broken off.
const PARTITIONS_MAX: usize = 128;

/// What a replica answers to a leader, or to somebody who asks in its place.
#[derive(Clone, Copy, Debug)]
pub(super) struct Promise {
    pub(super) partition: Partition,
    /// The highest that it has promised.
    pub(super) term: Term,
    /// What it holds.
    pub(super) holds: Digest,
    /// Which tombstones have gone from it.
    pub(super) purged: Purge,
}

impl TryFrom<v1::prepare_reply::Item> for Promise {
    type Error = Invalid;

    fn try_from(item: v1::prepare_reply::Item) -> Result<Self, Invalid> {
        let digest = item.digest.as_ref().try_into().map_err(|_| Invalid::new("a digest has 16 bytes"))?;
        let purged = match item.purged {
            Some(term) => Purge { term: term.try_into()?, forgotten: OpId::from_slice(&item.forgotten)? },
            None => Purge::default(),
        };
        Ok(Self {
            partition: Partition::new(item.partition)?,
            term: item.promised.ok_or(Invalid::new("a promise without a term"))?.try_into()?,
            holds: Digest(u128::from_be_bytes(digest)),
            purged,
        })
    }
}

/// Goes on as long as partitions move here.
pub(super) async fn follow_moves(inner: Weak<Inner>) {
    let Some(moving) = inner.upgrade().map(|inner| inner.moving.clone()) else { return };
    let mut refusals = Refusals::default();
    loop {
        moving.notified().await;
        loop {
            let Some(inner) = inner.upgrade() else { return };
            if inner.store.failed().is_some() {
                return;
            }
            // One after the other: what is given up is never what was just copied. What cannot arrive for want of room
            // may be able to then.
            let arriving = inner.arriving();
            if refusals.is_over() {
                let mut is_refused = false;
                for some in arriving.chunks(PARTITIONS_MAX) {
                    is_refused |= inner.catch_up(some).await;
                }
                refusals.on_fetched(is_refused);
            }
            if inner.give_up_left_behind().await && arriving.is_empty() {
                break;
            }
            drop(inner);
            sleep(RETRY_EVERY).await;
        }
    }
}

impl Inner {
    /// Partitions that move here and of which this node does not hold everything yet.
    fn arriving(&self) -> Vec<Partition> {
        let Some(view) = self.view().filter(|view| !view.layout.paused) else { return Vec::new() };
        let caught_up = self.caught_up.lock();
        let is_arriving = |partition: &Partition| {
            let place = view.layout.partition(*partition);
            place.next.as_ref().is_some_and(|next| next.contains(&self.me))
                && caught_up.get(partition) != Some(&place.config)
        };
        Partition::all().filter(is_arriving).collect()
    }

    /// The moving partitions that this node holds everything of, under that layout.
    pub(super) fn has_caught_up(&self, view: &ClusterView) -> PartitionSet {
        if self.store.has_damage() {
            return PartitionSet::default();
        }
        let caught_up = self.caught_up.lock();
        let has = |partition: &Partition| {
            let place = view.layout.partition(*partition);
            place.next.is_some() && caught_up.get(partition) == Some(&place.config)
        };
        // What moves here has arrived when the bytes of its large objects are whole, too: others remove theirs then.
        &caught_up.keys().copied().filter(has).collect() - &self.bodies.damage.partitions()
    }

    /// Copies what is lacking of these partitions, as far as that is possible now. Answers whether the disk has refused
    /// some of it for lack of room.
    async fn catch_up(self: &Arc<Self>, partitions: &[Partition]) -> bool {
        let Some(view) = self.view() else { return false };
        let began = Instant::now();
        // Others may have taken the time until there was another layout.
        let still = self.arriving();
        let partitions: Vec<_> = partitions.iter().copied().filter(|one| still.contains(one)).collect();
        // From before the move it follows nobody either, though it may have had the partition then.
        let opening =
            |partition: &Partition| (*partition, Term::opening(view.layout.partition(*partition).config));
        let promised = self.promise(partitions.iter().map(opening).collect()).await;
        let partitions: Vec<_> = promised.into_iter().map(|promise| promise.partition).collect();
        let (mut held, sources) = self.sort_out(&view, partitions).await;
        let (copied, mut is_refused) = (sources.len(), false);
        if copied > 0 {
            // All keys: others give up their copies on this word, which short digests are not good enough for.
            let copied = self.copy(&view, sources, vec![KeyRange::default()]).await;
            held.extend(copied.complete);
            is_refused = copied.is_refused;
        }
        if !held.is_empty() {
            tracing::info!(
                partitions = held.len(),
                compared = copied,
                ms = began.elapsed().as_millis(),
                "this node holds everything of partitions that move here"
            );
        }
        let config = |partition: Partition| view.layout.partition(partition).config;
        self.caught_up.lock().extend(held.into_iter().map(|partition| (partition, config(partition))));
        is_refused
    }

    /// Those of which this node holds what the old replicas do, and whom it must compare the others with. In neither:
    /// too few of them answer.
    async fn sort_out(
        self: &Arc<Self>,
        view: &ClusterView,
        mut partitions: Vec<Partition>,
    ) -> (Vec<Partition>, Sources) {
        let (mut held, mut sources) = (Vec::new(), Sources::new());
        for looks_left in (0..LOOKS).rev() {
            for (partition, digests) in self.close_older_configs(view, &std::mem::take(&mut partitions)).await
            {
                let replicas = &view.layout.partition(partition).replicas;
                if digests.len() * 2 <= replicas.len() {
                    sometimes!("too few of a moving partition's replicas answer for it to be copied");
                    continue;
                }
                // The own digest last: it may have more by then, never less.
                let own = self.store.digest(partition);
                if digests.values().all(|digest| *digest == own) {
                    held.push(partition);
                } else if looks_left > 0 && digests.len() == replicas.len() && replicas.contains(&self.me) {
                    partitions.push(partition);
                } else {
                    sources.insert(partition, digests.into_keys().collect());
                }
            }
            if partitions.is_empty() {
                break;
            }
            sleep(LOOK_AGAIN_AFTER).await;
        }
        (held, sources)
    }

    /// Has the old replicas promise to follow no leader of an older config any more. Answers who did, and what each
    /// held then.
    pub(super) async fn close_older_configs(
        self: &Arc<Self>,
        view: &ClusterView,
        partitions: &[Partition],
    ) -> BTreeMap<Partition, BTreeMap<NodeId, Digest>> {
        let opening = |partition: Partition| Term::opening(view.layout.partition(partition).config);
        let mut asked: BTreeMap<NodeId, Vec<(Partition, Term)>> = BTreeMap::new();
        for partition in partitions {
            for node in &view.layout.partition(*partition).replicas {
                asked.entry(*node).or_default().push((*partition, opening(*partition)));
            }
        }
        let promises = asked.into_iter().map(async |(node, terms)| {
            let answers = if node == self.me {
                self.promise(terms).await
            } else {
                self.ask_promises(node, terms).await
            };
            (node, answers)
        });
        let promises = join_all(promises).await;
        if !self.note_purges(promises.iter().flat_map(|(_, answers)| answers)).await {
            return BTreeMap::new();
        }
        let mut holds: BTreeMap<Partition, BTreeMap<NodeId, Digest>> = BTreeMap::new();
        for (node, answers) in promises {
            for Promise { partition, term, holds: digest, .. } in answers {
                self.note_term(partition, term);
                // Whoever has promised a later config tells of a layout that is not known here yet.
                if term.config == opening(partition).config {
                    holds.entry(partition).or_default().insert(node, digest);
                }
            }
        }
        holds
    }

    /// Takes note of tombstones that have gone from other replicas: from now on nobody who has missed that hands on
    /// what was before them.
    pub(super) async fn note_purges(&self, told: impl IntoIterator<Item = &Promise>) -> bool {
        let mut purges: BTreeMap<Partition, Purge> = BTreeMap::new();
        for Promise { partition, purged, .. } in told {
            let known = purges.entry(*partition).or_insert_with(|| self.store.purged(*partition));
            *known = known.and(*purged);
        }
        let note = |(partition, purge)| ReplicaOp::NotePurge { partition, purge };
        let news = purges.into_iter().filter(|(partition, purge)| self.store.purged(*partition) != *purge);
        self.store.apply_all(news.map(note).collect()).await.iter().all(Result::is_ok)
    }

    pub(super) async fn promise(&self, terms: Vec<(Partition, Term)>) -> Vec<Promise> {
        let ops =
            terms.iter().map(|(partition, term)| ReplicaOp::Prepare { partition: *partition, term: *term });
        let answers = self.store.apply_all(ops.collect()).await;
        let promised = terms.iter().zip(answers).filter_map(|((partition, _), answer)| match answer {
            Ok(ReplicaAnswer::Promised { term, holds, purged }) => {
                Some(Promise { partition: *partition, term, holds, purged })
            }
            _ => None,
        });
        promised.collect()
    }

    pub(super) async fn ask_promises(
        self: &Arc<Self>,
        node: NodeId,
        terms: Vec<(Partition, Term)>,
    ) -> Vec<Promise> {
        let items = terms.into_iter().map(|(partition, term)| v1::prepare::Item {
            partition: u32::from(partition.number()),
            term: Some(term.into()),
        });
        let Some(link) = self.links.get(node) else { return Vec::new() };
        let prepare = Ask::Prepare(v1::Prepare { items: items.collect() });
        let reply = match timeout(PATIENCE, link.ask(prepare)).await {
            Ok(Ok(Reply::Prepare(reply))) => reply,
            _ => return Vec::new(),
        };
        if reply.config_unknown {
            self.exchange_layouts(node);
        }
        reply.items.into_iter().filter_map(|item| item.try_into().ok()).collect()
    }
}
