//! The metrics whose labels come and go with the status.

use std::fmt;
use std::sync::Arc;

use holdfast_proto::v1;
use parking_lot::Mutex;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::DescriptorEncoder;

use crate::limit_metrics::gauges;

/// Shows the status that it was last given.
#[derive(Clone, Debug, Default)]
pub(crate) struct StatusCollector(pub(crate) Arc<Mutex<v1::StatusResponse>>);

impl Collector for StatusCollector {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let (status, encoder) = (self.0.lock(), &mut encoder);
        let backups = status.backups_unix_ms.iter().map(|(bucket, ms)| (&**bucket, ms / 1000));
        gauges(encoder, ("backup_timestamp_seconds", "When the last backup ended"), "bucket", backups)
    }
}
