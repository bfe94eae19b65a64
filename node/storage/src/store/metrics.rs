//! The store's counters, read whenever Prometheus asks.

use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric as _};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;

use super::Store;

impl Collector for Store {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> std::fmt::Result {
        let stats = self.stats();
        let counters = [
            ("store_operations", "Operations on registers", stats.operations),
            ("store_commits", "Group commits: writes and syncs of the log", stats.commits),
            ("store_log_bytes", "Bytes appended to the log", stats.log_bytes),
            ("store_checkpoints", "Checkpoints written", stats.checkpoints),
            ("store_integrity_errors", "Corruption detected in stored data", stats.integrity_errors),
            ("store_disk_full", "Writes that failed for lack of free space", stats.disk_full),
        ];
        for (name, help, value) in counters {
            let counter = ConstCounter::new(value);
            counter.encode(encoder.encode_descriptor(name, help, None, MetricType::Counter)?)?;
        }
        let pending = ConstGauge::new(i64::try_from(stats.pending_log_bytes).unwrap_or(i64::MAX));
        let help = "Log bytes that are not checkpointed yet";
        let kind = MetricType::Gauge;
        pending.encode(encoder.encode_descriptor("store_pending_log_bytes", help, None, kind)?)
    }
}
