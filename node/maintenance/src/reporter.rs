//! What nodes tell of themselves when they are asked: how much they hold, when they have checked it, how their clients
//! fare. For people and for the pace of copying; nothing that is safe or unsafe depends on it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures_util::future::join_all;
use holdfast_core::background::Amount;
use holdfast_core::ids::{NodeId, Partition};
use holdfast_core::partition_set::PartitionSet;
use holdfast_core::placement::{PartitionBytes, receivable_bytes};
use holdfast_proto::v1;
use node_cluster::Cluster;
use node_env::Disk;
use node_replication::{Coder, CopyPacer, PeerReports, Proposer, in_ms};
use node_storage::store::Store;
use parking_lot::Mutex;

use crate::anti_entropy::AntiEntropy;
use crate::corruption::Corruption;
use crate::rebalancer::Rebalancer;
use crate::scrub::Scrubber;
use crate::scrub::on_demand::OnDemandScrub;

/// A report names at most this many corrupt objects. The node's log names all.
const NAMED_MAX: usize = 10;

/// What a node holds, and how fast it takes more.
pub(crate) struct Holdings {
    /// By partition, with coded bodies as shards.
    pub(crate) amounts: Vec<Amount>,
    /// By partition. Empty from releases before 0.4.0.
    pub(crate) sizes: Vec<PartitionBytes>,
    /// The partitions in which it may have full copies that await shrinking.
    pub(crate) unshrunk: PartitionSet,
    /// Bytes a second that it copies at most.
    pub(crate) copy_rate_max: Option<u64>,
    /// The bytes that it can receive and still take puts.
    pub(crate) usable_bytes: u64,
    /// The machine and device of its index, if that is not in its data folder.
    pub(crate) index_device: Option<(u64, u64)>,
}

/// Makes this node's report, and collects those of all nodes.
pub(crate) struct Reporter {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) store: Store,
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) proposer: Arc<Proposer>,
    pub(crate) pacer: Arc<CopyPacer>,
    pub(crate) reports: Arc<PeerReports>,
    pub(crate) anti_entropy: Arc<AntiEntropy>,
    pub(crate) rebalancer: Arc<Rebalancer>,
    pub(crate) corruption: Arc<Corruption>,
    pub(crate) coder: Arc<Coder>,
    pub(crate) scrubber: Arc<Scrubber>,
    pub(crate) on_demand: Arc<OnDemandScrub>,
    /// From the controller: why it does not repair away from a zone.
    pub(crate) repair_holds: Mutex<BTreeMap<String, String>>,
}

impl Reporter {
    /// What a peer asks.
    pub(crate) fn on_report(&self, asked: v1::Report) -> v1::ReportReply {
        if asked.copying {
            self.pacer.on_copying();
        }
        let mut amounts = self.store.amounts();
        let sizes = if asked.by_partition || self.coder.is_in_use() { self.sizes() } else { Vec::new() };
        if let Some(view) = self.cluster.view() {
            for ((amount, size), place) in amounts.iter_mut().zip(&sizes).zip(&view.layout.partitions) {
                let spared_bytes = size.on_replica(None) - size.on_replica(place.coding.code());
                amount.bytes = amount.bytes.saturating_sub(spared_bytes);
            }
        }
        let Amount { records, bytes } = amounts.iter().copied().sum();
        let strain = self.pacer.strain();
        let scrubbed = self.scrubber.scrub_status();
        let space = self.store.space();
        let (machine, device) = self.disk.location();
        let report = v1::NodeReport {
            machine,
            device,
            index_device: self.store.index_disk().map(|disk| disk.location().1),
            index_free_bytes: self.store.index_disk().map(|disk| disk.free().unwrap_or(0)),
            reserve_bytes: Some(self.store.reserve_bytes()),
            compaction: Some(v1::Compaction {
                garbage_bytes: space.garbage_bytes,
                running: space.is_compacting,
                unmigrated_bodies: space.unmigrated_bodies,
            }),
            records,
            bytes,
            // A disk that does not tell has failed, and so will the node.
            free_bytes: self.disk.free().unwrap_or(0),
            census_ms_ago: self.anti_entropy.last_round().map(|at| in_ms(at.elapsed())),
            scrubbed_ms_ago: scrubbed.ended_ms_ago,
            scrub_percent: scrubbed.percent,
            scrub_late: scrubbed.is_late,
            clock_jump_ms: self.cluster.own_clock.read().err().unwrap_or(0),
            clock_offset_ms: self.cluster.machine_clock_offset_ms().unwrap_or(0),
            copied_bytes: self.pacer.copied_bytes(),
            copy_rate_max: self.pacer.bytes_per_s_max(),
            operations: strain.operations,
            slow_operations: strain.slow,
            leads: Some(
                Partition::all().map(|partition| u32::from(self.proposer.is_leader(partition))).sum(),
            ),
        };
        let each = amounts.iter().filter(|_| asked.by_partition);
        let (records, bytes) = each.map(|amount| (amount.records, amount.bytes)).unzip();
        let (small_bytes, large_bytes) =
            sizes.iter().filter(|_| asked.by_partition).map(|size| (size.small, size.large)).unzip();
        let unshrunk = asked.by_partition.then(|| self.coder.unshrunk().partitions.as_bytes().to_vec());
        let scrub = (asked.scrub != 0).then(|| self.on_demand.on_scrub(asked.scrub));
        v1::ReportReply {
            report: Some(report),
            records,
            bytes,
            small_bytes,
            large_bytes,
            unshrunk: unshrunk.unwrap_or_default().into(),
            scrub,
            details: self.details_of(self.cluster.me).map(Box::new),
        }
    }

    /// The store counts no large bodies, but knows the total of the small ones. Keys hash evenly, so each partition has about the same share.
    fn sizes(&self) -> Vec<PartitionBytes> {
        let amounts = self.store.amounts();
        let space = self.store.space();
        let inline_bytes = space.segment_bytes.saturating_sub(space.garbage_bytes);
        PartitionBytes::estimate(&amounts, inline_bytes)
    }

    fn unshrunk_bytes(&self) -> u64 {
        let unshrunk = self.coder.unshrunk();
        let Some(view) = self.cluster.view().filter(|_| !unshrunk.partitions.is_empty()) else { return 0 };
        let sizes = self.sizes();
        let coded = unshrunk
            .unwalked
            .iter()
            .filter(|partition| view.layout.partition(*partition).coding.code().is_some());
        unshrunk.queued_bytes + coded.map(|partition| sizes[partition.index()].large).sum::<u64>()
    }

    /// The latest details of a node.
    pub(crate) fn details_of(&self, node: NodeId) -> Option<v1::NodeDetails> {
        if node != self.cluster.me {
            return self.reports.details_of(node);
        }
        let repair_holds = self.repair_holds.lock().clone();
        let corrupt_partitions = self.anti_entropy.corrupt().iter().count() as u32;
        let unix_ms = Some(self.cluster.unix_ms());
        let stuck = self.cluster.view().map(|view| self.rebalancer.stuck(&view)).unwrap_or_default();
        // An old version is known to users by its key.
        let corrupt = self.corruption.objects().into_iter();
        let corrupt = BTreeSet::from_iter(corrupt.map(|name| name.origin().map_or(name, |(key, _)| key)));
        let lost = self.store.lost();
        let non_voting = lost.as_ref().map(|lost| &lost.promises).filter(|partitions| !partitions.is_empty());
        Some(v1::NodeDetails {
            refilling_partitions: lost.as_ref().map_or(0, |lost| lost.partitions.iter().count() as u32),
            non_voting: non_voting
                .map(|partitions| partitions.as_bytes().to_vec())
                .unwrap_or_default()
                .into(),
            corrupt_partitions,
            corrupt_objects: corrupt.len() as u64,
            corrupt_names: corrupt.iter().take(NAMED_MAX).map(ToString::to_string).collect(),
            stuck_partitions: stuck.iter().count() as u32,
            unshrunk_bytes: self.unshrunk_bytes(),
            repair_holds,
            unix_ms,
            ..self.cluster.details()
        })
    }

    /// The latest report of a node.
    pub(crate) fn of(&self, node: NodeId) -> Option<v1::NodeReport> {
        if node == self.cluster.me {
            self.on_report(v1::Report::default()).report
        } else {
            self.reports.of(node)
        }
    }

    /// Of those of these nodes that answer.
    pub(crate) async fn ask_holdings(
        &self,
        nodes: impl Iterator<Item = NodeId>,
    ) -> BTreeMap<NodeId, Holdings> {
        let asked = nodes.map(async |node| {
            let v1::ReportReply { report, records, bytes, small_bytes, large_bytes, unshrunk, .. } =
                self.ask_report(node, v1::Report { by_partition: true, ..v1::Report::default() }).await?;
            let amounts: Vec<_> =
                records.into_iter().zip(bytes).map(|(records, bytes)| Amount { records, bytes }).collect();
            let v1::NodeReport { copy_rate_max, free_bytes, reserve_bytes, machine, index_device, .. } =
                report?;
            let sizes = small_bytes
                .into_iter()
                .zip(large_bytes)
                .map(|(small, large)| PartitionBytes { small, large })
                .collect();
            let unshrunk = PartitionSet::from_bytes(&unshrunk).unwrap_or_default();
            let index_device = index_device.map(|device| (machine, device));
            let usable_bytes =
                receivable_bytes(free_bytes, reserve_bytes.unwrap_or(self.store.reserve_bytes()));
            (amounts.len() == usize::from(Partition::COUNT)).then_some((
                node,
                Holdings { amounts, sizes, unshrunk, copy_rate_max, usable_bytes, index_device },
            ))
        });
        join_all(asked).await.into_iter().flatten().collect()
    }

    /// Has all nodes scrub for this request, unless they do already. Answers how far those are that tell.
    pub(crate) async fn ask_scrubs(&self, request: u64) -> BTreeMap<NodeId, v1::ScrubProgress> {
        let nodes = self.cluster.view().map(|view| view.known_nodes()).unwrap_or_default();
        let asked = nodes.into_iter().map(async |node| {
            let reply = self.ask_report(node, v1::Report { scrub: request, ..v1::Report::default() }).await?;
            Some((node, reply.scrub?))
        });
        join_all(asked).await.into_iter().flatten().collect()
    }

    async fn ask_report(&self, node: NodeId, asked: v1::Report) -> Option<v1::ReportReply> {
        if node == self.cluster.me {
            return Some(self.on_report(asked));
        }
        self.reports.ask_peer_report(node, asked).await
    }
}
