//! The metrics of the memory budgets, and of the buckets' usage.

use std::fmt;
use std::sync::Arc;

use node_objects::{BucketUsage, Budget, Budgets};
use parking_lot::Mutex;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric as _};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::gauge::ConstGauge;

/// Reads the budgets at each scrape, and shows the buckets as they were last told. Cheap to clone.
#[derive(Clone, Default)]
pub(crate) struct LimitCollector {
    pub(crate) budgets: Arc<Mutex<Option<Budgets>>>,
    pub(crate) buckets: Arc<Mutex<Vec<BucketUsage>>>,
}

impl Collector for LimitCollector {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let (budgets, buckets) = (self.budgets.lock(), self.buckets.lock());
        let mut of_budgets = |name, help, value: fn(&Budget) -> usize| {
            let values =
                budgets.iter().flat_map(Budgets::all).map(|budget| (budget.name(), value(budget) as u64));
            gauges(&mut encoder, (name, help), "budget", values)
        };
        of_budgets("budget_held_bytes", "Memory that requests hold of each budget", Budget::held_bytes)?;
        of_budgets("budget_capacity_bytes", "The size of each memory budget", Budget::capacity_bytes)?;
        let mut of_buckets = |name, help, value: fn(&BucketUsage) -> Option<u64>| {
            let values = buckets.iter().filter_map(|bucket| Some((bucket.bucket.as_str(), value(bucket)?)));
            gauges(&mut encoder, (name, help), "bucket", values)
        };
        of_buckets("bucket_objects", "Objects in each bucket, in the whole cluster", |of| {
            Some(of.usage.objects)
        })?;
        of_buckets("bucket_bytes", "The sum of their sizes", |of| Some(of.usage.bytes))?;
        of_buckets("bucket_upload_bytes", "Bytes of unfinished uploads", |of| Some(of.usage.upload_bytes))?;
        of_buckets("bucket_charged_bytes", "Bytes that count towards a quota", |of| {
            Some(of.usage.charged_bytes())
        })?;
        of_buckets("bucket_quota_bytes", "The quota of each bucket that has one", |of| of.quota)
    }
}

impl fmt::Debug for LimitCollector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("LimitCollector")
    }
}

pub(crate) fn gauges<'a>(
    encoder: &mut DescriptorEncoder<'_>,
    (name, help): (&str, &str),
    label: &str,
    values: impl Iterator<Item = (&'a str, u64)>,
) -> fmt::Result {
    let mut family = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
    for (of, value) in values {
        ConstGauge::new(i64::try_from(value).unwrap_or(i64::MAX)).encode(family.encode_family(&[(
            label,
            of.replace('\\', r"\\").replace('"', "\\\"").replace('\n', r"\n"),
        )])?)?;
    }
    Ok(())
}
