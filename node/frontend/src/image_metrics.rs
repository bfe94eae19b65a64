//! The metrics of image resizing.

use std::fmt;
use std::sync::Weak;

use node_objects::ObjectApi;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric};
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;

/// Reads the counts at each scrape.
#[derive(Debug)]
pub(crate) struct ImageCollector(pub(crate) Weak<ObjectApi>);

impl Collector for ImageCollector {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let Some(stats) = self.0.upgrade().map(|api| api.image_stats()) else { return Ok(()) };
        let mut encode = |name, help, metric: &dyn EncodeMetric| {
            metric.encode(encoder.encode_descriptor(name, help, None, metric.metric_type())?)
        };
        encode(
            "image_cache_hits",
            "Resized pictures that were served from the cache",
            &ConstCounter::new(stats.hits),
        )?;
        encode(
            "image_cache_misses",
            "Pictures that were read and resized",
            &ConstCounter::new(stats.misses),
        )?;
        encode(
            "image_cache_bytes",
            "Memory that cached pictures hold",
            &ConstGauge::new(stats.cached_bytes as i64),
        )
    }
}
