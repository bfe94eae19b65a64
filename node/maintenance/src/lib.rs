//! A node's background workers: anti-entropy, rebalancing, scrubbing, garbage collection and layout planning, and the
//! status that reports on them. No client operation depends on this crate.
//!
//! [`Maintenance::start`] builds each type from those before it, so none can call back into a later one.

mod announcer;
mod anti_entropy;
mod arrivals;
mod body_repair;
mod bootstrap;
mod checker;
mod controller;
mod converter;
mod copy_sweeper;
mod corruption;
mod etcd_check;
mod fencer;
mod file_check;
mod garbage_collector;
mod layout_editor;
mod leader_balancer;
mod led_scan;
mod members;
mod misses;
mod presence;
mod progress;
mod range_diff;
mod rebalancer;
mod record_copier;
mod refiller;
mod repair_guard;
mod reporter;
mod risks;
mod scrub;
mod status;
mod survey;

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use holdfast_proto::v1;
use node_cluster::Cluster;
use node_env::{Env, Workers};
use node_replication::Replication;
use node_storage::store::Store;

use crate::announcer::Announcer;
use crate::anti_entropy::AntiEntropy;
use crate::body_repair::BodyRepair;
use crate::bootstrap::Bootstrap;
use crate::controller::Controller;
use crate::copy_sweeper::CopySweeper;
use crate::corruption::Corruption;
use crate::fencer::Fencer;
use crate::file_check::FileCheck;
use crate::garbage_collector::GarbageCollector;
use crate::leader_balancer::LeaderBalancer;
use crate::range_diff::RangeDiff;
use crate::rebalancer::Rebalancer;
use crate::record_copier::RecordCopier;
use crate::refiller::Refiller;
use crate::reporter::Reporter;
use crate::scrub::Scrubber;
use crate::scrub::on_demand::OnDemandScrub;
use crate::survey::Survey;

pub use checker::Checker;
pub use controller::Patience;
pub use layout_editor::LayoutEditor;
pub use status::Status;

/// The workers' settings.
pub struct MaintenanceOptions {
    /// The first layout is made when so many nodes are registered.
    pub bootstrap_nodes: usize,
    /// And only once they are in a zone for each replica.
    pub waits_for_zones: bool,
    /// The first layout's replication factor.
    pub replication: u8,
    /// The first layout's erasure code.
    pub code: Option<holdfast_core::coding::Code>,
    /// How long a tombstone is kept.
    pub tombstone_expiry: Duration,
    /// The period of the scrub.
    pub scrub_every: Duration,
    /// Whether to give up records that too few replicas can restore. Cleared after one use.
    pub accept_loss: Arc<AtomicBool>,
    /// The planner's delays.
    pub patience: Patience,
    /// A new disk that would take longer to restore redundancy waits until the other disks have done so.
    pub direct_repair_max: Duration,
}

/// The running workers. Dropping it stops them.
pub struct Maintenance {
    /// Topology, status and scrub results.
    pub status: Status,
    /// Operators' layout changes.
    pub editor: LayoutEditor,
    /// Operators' checks.
    pub checker: Arc<Checker>,
    _workers: Workers,
}

impl Maintenance {
    /// Starts all workers.
    pub fn start(
        env: &Env,
        cluster: &Arc<Cluster>,
        store: &Store,
        replication: &Replication,
        options: MaintenanceOptions,
    ) -> Self {
        let Replication { acceptor, proposer, router, reader, blobs, blob_repair, pacer, reports, .. } =
            replication;
        let (cluster, store) = (|| cluster.clone(), || store.clone());
        let mut workers = Workers::on(&cluster().roster);

        let fencer = Arc::new(Fencer { cluster: cluster(), store: store() });
        let bodies = Arc::new(BodyRepair {
            cluster: cluster(),
            store: store(),
            displaced: replication.displaced.clone(),
            pacer: pacer.clone(),
        });
        let corruption = Arc::new(Corruption { store: store(), large: blob_repair.clone() });
        let copier = Arc::new(RecordCopier {
            cluster: cluster(),
            store: store(),
            acceptor: acceptor.clone(),
            reader: reader.clone(),
            router: router.clone(),
            pacer: pacer.clone(),
            bodies: bodies.clone(),
        });
        workers.start("body-repair", bodies.run());
        let rebalancer = Arc::new(Rebalancer::new(
            cluster(),
            store(),
            fencer.clone(),
            copier.clone(),
            pacer.clone(),
            corruption.clone(),
            FileCheck {
                cluster: cluster(),
                coder: replication.coder.clone(),
                versions: replication.versions.clone(),
            },
        ));
        cluster().observe(&rebalancer, Rebalancer::on_layout);
        workers.start("rebalancing", rebalancer.clone().run());

        let ranges = RangeDiff { cluster: cluster(), store: store() };
        let anti_entropy = Arc::new(AntiEntropy::new(
            cluster(),
            store(),
            ranges,
            copier,
            rebalancer.clone(),
            corruption.clone(),
        ));
        workers.start("anti-entropy", anti_entropy.clone().run());
        workers.spawn(anti_entropy.clone().watch_damage());

        let balancer = LeaderBalancer {
            cluster: cluster(),
            store: store(),
            proposer: proposer.clone(),
            anti_entropy: anti_entropy.clone(),
        };
        workers.start("leader-balancing", balancer.run());

        let bootstrap = Arc::new(Bootstrap::new(cluster(), &options));
        cluster().observe(&bootstrap, Bootstrap::on_layout);
        workers.start("bootstrap", bootstrap.run());

        let survey = Arc::new(Survey { cluster: cluster(), anti_entropy: anti_entropy.clone() });

        let scrubber = Arc::new(Scrubber::new(
            env.clone(),
            store(),
            blob_repair.clone(),
            blobs.clone(),
            replication.coder.clone(),
            options.scrub_every,
        ));
        let on_demand = Arc::new(OnDemandScrub::new(
            store(),
            scrubber.clone(),
            anti_entropy.clone(),
            blob_repair.clone(),
        ));
        workers.start("scrub", scrubber.clone().run());
        workers.start("requested-scrub", on_demand.clone().run());

        let refiller = Refiller {
            cluster: cluster(),
            store: store(),
            proposer: proposer.clone(),
            router: router.clone(),
            fencer: fencer.clone(),
            blobs: blobs.clone(),
            accept_loss: options.accept_loss,
        };
        workers.start("record-repair", refiller.run());

        let collector = GarbageCollector {
            cluster: cluster(),
            store: store(),
            ambient: env.ambient.clone(),
            proposer: proposer.clone(),
            acceptor: acceptor.clone(),
            fencer,
        };
        workers.start("tombstone-purge", collector.run(options.tombstone_expiry));
        let versions = replication.versions.clone();
        let sweeper =
            CopySweeper { cluster: cluster(), store: store(), proposer: proposer.clone(), versions };
        workers.start("version-cleanup", sweeper.run(garbage_collector::period(options.tombstone_expiry)));

        let reporter = Arc::new(Reporter {
            cluster: cluster(),
            store: store(),
            disk: env.disk.clone(),
            proposer: proposer.clone(),
            pacer: pacer.clone(),
            reports: reports.clone(),
            anti_entropy: anti_entropy.clone(),
            rebalancer: rebalancer.clone(),
            corruption,
            coder: replication.coder.clone(),
            scrubber,
            on_demand,
            repair_holds: Default::default(),
        });
        let controller = Controller {
            cluster: cluster(),
            survey: survey.clone(),
            anti_entropy: anti_entropy.clone(),
            reporter: reporter.clone(),
            direct_repair_max: options.direct_repair_max,
        };
        workers.start("controller", controller.run(options.patience));
        let checker = Arc::new(Checker {
            cluster: cluster(),
            survey: survey.clone(),
            reports: reporter.reports.clone(),
        });
        let editor = LayoutEditor {
            announcer: Announcer {
                cluster: cluster(),
                survey: survey.clone(),
                checker: checker.clone(),
                reporter: reporter.clone(),
            },
            cluster: cluster(),
            survey,
            reporter: reporter.clone(),
            wave: options.patience.wave,
        };
        let status = Status {
            cluster: cluster(),
            ambient: env.ambient.clone(),
            proposer: proposer.clone(),
            reports: reports.clone(),
            reporter,
            anti_entropy,
            rebalancer,
        };
        Self { status, editor, checker, _workers: workers }
    }

    /// Answers a peer's anti-entropy round.
    pub fn on_census(&self, asked: &v1::Census) -> v1::CensusReply {
        self.status.anti_entropy.on_census(asked)
    }

    /// Answers a peer's request for this node's report.
    pub fn on_report(&self, asked: v1::Report) -> v1::ReportReply {
        self.status.reporter.on_report(asked)
    }
}
