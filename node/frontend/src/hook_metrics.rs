//! The metrics of webhooks.

use std::fmt;
use std::sync::Weak;

use node_objects::ObjectApi;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric as _};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;

/// Reads the counts at each scrape.
#[derive(Debug)]
pub(crate) struct HookCollector(pub(crate) Weak<ObjectApi>);

impl Collector for HookCollector {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let Some(stats) = self.0.upgrade().map(|api| api.hook_stats()) else { return Ok(()) };
        let seconds = |ms: u64| ConstGauge::new(ms as f64 / 1000.0);

        let (name, help) =
            ("hook_oldest_unqueued_event_seconds", "Age of the oldest event that this node fails to queue");
        seconds(stats.unqueued_ms).encode(encoder.encode_descriptor(
            name,
            help,
            None,
            MetricType::Gauge,
        )?)?;

        let (name, help) =
            ("hook_oldest_event_seconds", "Age of the oldest queued event that this node is to deliver");
        let mut family = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
        for (hook, ages_ms) in &stats.oldest_ms {
            for (state, age_ms) in ["pending", "failed"].into_iter().zip(*ages_ms) {
                seconds(age_ms).encode(family.encode_family(&[("hook", &**hook), ("state", state)])?)?;
            }
        }

        let (name, help) = ("hook_attempts", "Attempts of this node to deliver an event");
        let mut family = encoder.encode_descriptor(name, help, None, MetricType::Counter)?;
        for (hook, counts) in &stats.attempts {
            for (result, count) in ["delivered", "failed"].into_iter().zip(*counts) {
                ConstCounter::new(count)
                    .encode(family.encode_family(&[("hook", &**hook), ("result", result)])?)?;
            }
        }
        Ok(())
    }
}
