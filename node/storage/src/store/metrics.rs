//! The store's counters, read whenever Prometheus asks.

use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric as _};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;

use super::Store;

impl Collector for Store {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> std::fmt::Result {
        let (stats, space) = (self.stats(), self.space());
        let counters = [
            ("store_operations", "Operations on registers", stats.operations),
            ("store_commits", "Group commits: writes and syncs of the log", stats.commits),
            ("store_log_bytes", "Bytes appended to the log", stats.log_bytes),
            ("store_checkpoints", "Checkpoints written", stats.checkpoints),
            ("store_integrity_errors", "Corruption detected in stored data", stats.integrity_errors),
            ("store_disk_full", "Writes that failed for lack of free space", stats.disk_full),
            (
                "store_relocated_bytes",
                "Bytes of bodies copied by compaction and migration",
                space.relocated_bytes,
            ),
            ("store_reclaimed_bytes", "Bytes of segments deleted by compaction", space.reclaimed_bytes),
        ];
        for (name, help, value) in counters {
            let counter = ConstCounter::new(value);
            counter.encode(encoder.encode_descriptor(name, help, None, MetricType::Counter)?)?;
        }
        let gauges = [
            ("store_pending_log_bytes", "Log bytes that are not checkpointed yet", stats.pending_log_bytes),
            ("store_segment_bytes", "Bytes of checkpointed log segments", space.segment_bytes),
            ("store_garbage_bytes", "Bytes of those that no record references", space.garbage_bytes),
            ("store_compacting", "1 while compaction or migration has work", space.is_compacting.into()),
            (
                "store_compaction_paused",
                "1 while deleting segments returns no free space",
                space.is_withheld.into(),
            ),
            ("store_unmigrated_bodies", "Bodies still stored in an older format", space.unmigrated_bodies),
        ];
        for (name, help, value) in gauges {
            let gauge = ConstGauge::new(i64::try_from(value).unwrap_or(i64::MAX));
            gauge.encode(encoder.encode_descriptor(name, help, None, MetricType::Gauge)?)?;
        }
        Ok(())
    }
}
