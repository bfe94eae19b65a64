//! Shows the node's background workers in its status and its metrics.

use std::fmt;

use holdfast_proto::v1;
use node_cluster::in_ms;
use node_env::Roster;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric as _};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;

pub(crate) fn to_wire(roster: &Roster) -> Vec<v1::WorkerStatus> {
    let workers = roster.all().into_iter().map(|(name, status)| v1::WorkerStatus {
        name: name.to_owned(),
        ended: status.has_ended,
        steps: status.steps,
        last_step: status.last.map_or("", |(step, _)| step).to_owned(),
        last_step_ms_ago: status.last.map(|(_, at)| in_ms(at.elapsed())),
    });
    workers.collect()
}

#[derive(Debug)]
pub(crate) struct WorkerCollector(pub(crate) Roster);

impl Collector for WorkerCollector {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let (workers, help) = (self.0.all(), "Steps that a background worker has finished");
        let mut family = encoder.encode_descriptor("worker_steps", help, None, MetricType::Counter)?;
        for (name, status) in &workers {
            ConstCounter::new(status.steps).encode(family.encode_family(&[("worker", *name)])?)?;
        }
        let help = "Whether a background worker is running";
        let mut family = encoder.encode_descriptor("worker_running", help, None, MetricType::Gauge)?;
        for (name, status) in &workers {
            ConstGauge::new(i64::from(!status.has_ended))
                .encode(family.encode_family(&[("worker", *name)])?)?;
        }
        Ok(())
    }
}
