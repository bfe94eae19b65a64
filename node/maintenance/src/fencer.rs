//! Collects promises on behalf of no leader, to fence older terms before data is copied or dropped.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use holdfast_core::ids::{NodeId, Partition};
use holdfast_core::partition_set::PartitionSet;
use holdfast_core::register::{Digest, Purge};
use holdfast_core::term::Term;
use holdfast_proto::v1;
use holdfast_proto::v1::peer_reply::Body as Reply;
use holdfast_proto::v1::peer_request::Body as Ask;
use node_cluster::{Cluster, ClusterView};
use node_replication::Promise;
use node_storage::store::{ReplicaAnswer, ReplicaOp, Store};
use tokio::time::timeout;

/// How long a replica may take for its promises.
const PATIENCE: Duration = Duration::from_secs(5);

/// What one replica has answered. It is empty if there was no answer.
#[derive(Default)]
pub(crate) struct Answer {
    pub(crate) promises: BTreeMap<Partition, Promise>,
    /// Where it gives none, because it has lost its earlier one.
    pub(crate) promise_lost: PartitionSet,
}

/// Asks acceptors for promises.
pub(crate) struct Fencer {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) store: Store,
}

impl Fencer {
    /// Has the old replicas promise to follow no leader of an older config any more. Answers who did, and what each
    /// held then.
    pub(crate) async fn close_older_configs(
        &self,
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
            let answers = if node == self.cluster.me {
                self.promise(terms).await
            } else {
                self.ask_promises(node, terms).await.promises.into_values().collect()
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
                self.cluster.note_term(partition, term);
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
    pub(crate) async fn note_purges(&self, told: impl IntoIterator<Item = &Promise>) -> bool {
        let mut purges: BTreeMap<Partition, Purge> = BTreeMap::new();
        for Promise { partition, purged, .. } in told {
            let known = purges.entry(*partition).or_insert_with(|| self.store.purged(*partition));
            *known = known.and(*purged);
        }
        let note = |(partition, purge)| ReplicaOp::NotePurge { partition, purge };
        let news = purges.into_iter().filter(|(partition, purge)| self.store.purged(*partition) != *purge);
        self.store.apply_all(news.map(note).collect()).await.iter().all(Result::is_ok)
    }

    pub(crate) async fn promise(&self, terms: Vec<(Partition, Term)>) -> Vec<Promise> {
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

    async fn ask_promises(&self, node: NodeId, terms: Vec<(Partition, Term)>) -> Answer {
        let items = terms.into_iter().map(|(partition, term)| v1::prepare::Item {
            partition: u32::from(partition.number()),
            term: Some(term.into()),
        });
        let Some(link) = self.cluster.peers.links.get(node) else { return Answer::default() };
        let prepare = Ask::Prepare(v1::Prepare { items: items.collect() });
        let reply = match timeout(PATIENCE, link.ask(prepare)).await {
            Ok(Ok(Reply::Prepare(reply))) => reply,
            _ => return Answer::default(),
        };
        if reply.config_unknown {
            self.cluster.exchange_layouts(node);
        }
        let promises = reply.items.into_iter().filter_map(|item| Promise::try_from(item).ok());
        Answer {
            promises: promises.map(|promise| (promise.partition, promise)).collect(),
            promise_lost: reply.promise_lost.into_iter().flat_map(Partition::new).collect(),
        }
    }

    /// Asks the other voters of each partition for a promise. Answers what they have promised then.
    pub(crate) async fn ask_others(
        &self,
        view: &ClusterView,
        terms: &BTreeMap<Partition, Term>,
    ) -> BTreeMap<NodeId, Answer> {
        let mut asked: BTreeMap<NodeId, Vec<(Partition, Term)>> = BTreeMap::new();
        for (partition, term) in terms {
            for node in view.quorum(*partition).voters().iter().filter(|node| **node != self.cluster.me) {
                asked.entry(*node).or_default().push((*partition, *term));
            }
        }
        let answers =
            asked.into_iter().map(async |(node, terms)| (node, self.ask_promises(node, terms).await));
        join_all(answers).await.into_iter().collect()
    }
}
