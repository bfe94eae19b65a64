//! What Prometheus reads at `/metrics`.
//!
//! A request on the hot path touches only counters that were looked up beforehand.

use std::sync::atomic::AtomicI64;
use std::sync::{Arc, OnceLock};

use holdfast_proto::v1;
use node_objects::{BucketUsage, Budgets};
use parking_lot::Mutex;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::text::encode;
use prometheus_client::encoding::{DescriptorEncoder, EncodeLabelSet, EncodeMetric as _};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::{ConstCounter, Counter};
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::{ConstGauge, Gauge};
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::Registry;

use crate::limit_metrics::LimitCollector;
pub use crate::metrics_group::{Membership, MetricsGroup};
use crate::status_metrics::StatusCollector;

/// Upper bounds of the latency histogram, in seconds: from a memory hit to the default deadline.
const LATENCY_BOUNDS_S: [f64; 16] =
    [0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0];

#[derive(Clone, PartialEq, Eq, Hash, Debug, EncodeLabelSet)]
struct RequestLabels {
    method: &'static str,
    code: &'static str,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug, EncodeLabelSet)]
struct MethodLabels {
    method: &'static str,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug, EncodeLabelSet)]
struct StateLabels {
    state: &'static str,
}

/// The cluster, as the node saw it when it was asked last.
#[derive(Default)]
struct ClusterGauges {
    partitions: Family<StateLabels, Gauge>,
    nodes: Family<StateLabels, Gauge>,
    layout_version: Gauge,
    registry_connected: Gauge,
    registry_writable: Gauge,
    feature_level: Gauge,
    settings_bytes: Gauge,
    moves_paused: Gauge,
    repairs: Gauge,
    moves_left_seconds: Gauge,
}

impl ClusterGauges {
    fn register(&self, registry: &mut Registry) {
        registry.register("partitions", "Partitions, by health state", self.partitions.clone());
        registry.register("nodes", "Nodes, by state", self.nodes.clone());
        registry.register("layout_version", "Current layout version", self.layout_version.clone());
        let connected = self.registry_connected.clone();
        registry.register("registry_connected", "1 while the registry is reachable", connected);
        let writable = self.registry_writable.clone();
        registry.register(
            "registry_writable",
            "0 while the registry refuses writes, such as when over its space quota",
            writable,
        );
        registry.register("feature_level", "The cluster's feature level", self.feature_level.clone());
        registry.register(
            "settings_bytes",
            "Size of the settings, which are limited to 1 MiB",
            self.settings_bytes.clone(),
        );
        let paused = self.moves_paused.clone();
        registry.register("moves_paused", "1 while rebalancing is paused", paused);
        registry.register("repairs", "Repairs of lagging replicas in progress", self.repairs.clone());
        let left = self.moves_left_seconds.clone();
        registry.register("moves_left_seconds", "Estimated rebalancing time remaining; 0 if unknown", left);
    }

    fn set(&self, status: &v1::StatusResponse) {
        let set = |family: &Family<StateLabels, Gauge>, state, count: usize| {
            family.get_or_create(&StateLabels { state }).set(i64::try_from(count).unwrap_or(i64::MAX));
        };
        let counts = status.partitions.unwrap_or_default();
        let v1::PartitionCounts { whole, degraded, unavailable, moving, .. } = counts;
        for (state, count) in
            [("whole", whole), ("degraded", degraded), ("unavailable", unavailable), ("moving", moving)]
        {
            set(&self.partitions, state, count as usize);
        }
        let count =
            |is_so: fn(&v1::NodeStatus) -> bool| status.nodes.iter().filter(|node| is_so(node)).count();
        set(&self.nodes, "member", count(|node| node.member));
        set(&self.nodes, "registered", count(|node| node.registered));
        set(&self.nodes, "full", count(|node| node.full));
        self.layout_version.set(i64::try_from(status.layout_version).unwrap_or(i64::MAX));
        self.registry_connected.set(status.registry_connected.into());
        self.registry_writable.set(status.registry_alarm.is_empty().into());
        self.feature_level.set(status.feature_level.into());
        self.settings_bytes.set(status.settings_bytes.cast_signed());
        self.moves_paused.set(status.paused.into());
        self.repairs.set(status.repairs.into());
        self.moves_left_seconds.set(i64::try_from(status.moves_left_ms.div_ceil(1000)).unwrap_or(i64::MAX));
    }
}

/// What the node told of itself when it was asked last. What it does not know is left out.
#[derive(Clone, Debug, Default)]
struct ReportCollector(Arc<Mutex<Option<v1::NodeReport>>>);

impl Collector for ReportCollector {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> std::fmt::Result {
        let Some(report) = *self.0.lock() else { return Ok(()) };
        let seconds = |ms: Option<u64>| ms.map(|ms| ms / 1000);
        let gauges = [
            ("held_records", "Records on this node, tombstones included", Some(report.records)),
            ("held_bytes", "Bytes of keys, heads and bodies on this node", Some(report.bytes)),
            ("disk_free_bytes", "Free space on the data directory's disk", Some(report.free_bytes)),
            ("index_free_bytes", "Free space on the device of index-dir", report.index_free_bytes),
            ("census_age_seconds", "Time since the last anti-entropy round", seconds(report.census_ms_ago)),
            ("scrub_age_seconds", "Time since the last completed scrub", seconds(report.scrubbed_ms_ago)),
            (
                "clock_jump_seconds",
                "Unconfirmed jump of this node's clock",
                Some(report.clock_jump_ms / 1000),
            ),
            (
                "clock_offset_seconds",
                "Distance to the nearest clock of another machine",
                Some(report.clock_offset_ms / 1000),
            ),
            ("scrub_late", "1 while a scrub takes longer than scrub-every-s", Some(report.scrub_late.into())),
        ];
        for (name, help, value) in gauges {
            let Some(value) = value else { continue };
            let gauge = ConstGauge::new(i64::try_from(value).unwrap_or(i64::MAX));
            gauge.encode(encoder.encode_descriptor(name, help, None, MetricType::Gauge)?)?;
        }
        let help = "Bytes of bodies copied here from other replicas";
        let copied = encoder.encode_descriptor("copied_bytes", help, None, MetricType::Counter)?;
        ConstCounter::new(report.copied_bytes).encode(copied)
    }
}

/// All metrics of one node. Cheap to clone.
#[derive(Clone)]
pub struct Metrics {
    inner: Arc<Inner>,
}

struct Inner {
    registry: Mutex<Registry>,
    requests: Family<RequestLabels, Counter>,
    latency: Family<MethodLabels, Histogram, fn() -> Histogram>,
    in_flight: Gauge,
    connections: Gauge,
    bytes_in: Counter,
    bytes_out: Counter,
    cluster: ClusterGauges,
    report: ReportCollector,
    status: StatusCollector,
    group: OnceLock<MetricsGroup>,
    limits: LimitCollector,
    connections_refused: Counter,
}

/// One method's metrics, looked up once.
#[derive(Clone)]
pub struct MethodMetrics {
    metrics: Metrics,
    method: &'static str,
    ok: Counter,
    latency: Histogram,
}

/// Counts one down when dropped.
pub struct InFlight(Gauge<i64, AtomicI64>);

impl Drop for InFlight {
    fn drop(&mut self) {
        self.0.dec();
    }
}

impl Default for Metrics {
    fn default() -> Self {
        Self::new()
    }
}

impl Metrics {
    /// Empty ones.
    pub fn new() -> Self {
        let mut registry = Registry::with_prefix("holdfast");
        let requests = Family::default();
        let latency: Family<_, _, fn() -> Histogram> =
            Family::new_with_constructor(|| Histogram::new(LATENCY_BOUNDS_S));
        let (in_flight, connections) = (Gauge::default(), Gauge::default());
        let (bytes_in, bytes_out) = (Counter::default(), Counter::default());
        registry.register("requests", "Requests answered, by method and code", requests.clone());
        registry.register(
            "request_seconds",
            "Request latency, from request headers to response",
            latency.clone(),
        );
        registry.register("requests_in_flight", "Requests in flight", in_flight.clone());
        registry.register("client_connections", "Open connections on the client port", connections.clone());
        registry.register(
            "object_bytes_in",
            "Bytes of object bodies received from clients",
            bytes_in.clone(),
        );
        registry.register("object_bytes_out", "Bytes of object bodies sent to clients", bytes_out.clone());
        let cluster = ClusterGauges::default();
        cluster.register(&mut registry);
        let report = ReportCollector::default();
        registry.register_collector(Box::new(report.clone()));
        let status = StatusCollector::default();
        registry.register_collector(Box::new(status.clone()));
        let (limits, connections_refused) = (LimitCollector::default(), Counter::default());
        registry.register_collector(Box::new(limits.clone()));
        let help = "Connections refused because their caller or address had too many";
        registry.register("connections_refused", help, connections_refused.clone());
        let registry = Mutex::new(registry);
        let inner = Inner {
            registry,
            requests,
            latency,
            in_flight,
            connections,
            bytes_in,
            bytes_out,
            cluster,
            report,
            status,
            group: OnceLock::new(),
            limits,
            connections_refused,
        };
        Self { inner: Arc::new(inner) }
    }

    /// Lets another module register its own metrics; names get the prefix `holdfast_`.
    pub fn register(&self, add: impl FnOnce(&mut Registry)) {
        add(&mut self.inner.registry.lock());
    }

    /// The text that Prometheus reads (OpenMetrics 1.0), with the cluster as it is now.
    pub fn encode(&self, status: &v1::StatusResponse) -> String {
        let Some(group) = self.inner.group.get() else { return self.encode_own(status, &status.node_id) };
        let buckets = self.inner.limits.buckets.lock().clone();
        group.encode(status, &buckets)
    }

    pub(crate) fn set_group(&self, group: &MetricsGroup) {
        self.inner.group.get_or_init(|| group.clone());
    }

    pub(crate) fn encode_own(&self, status: &v1::StatusResponse, node_id: &str) -> String {
        self.inner.cluster.set(status);
        self.inner.status.0.lock().clone_from(status);
        let own = status.nodes.iter().find(|node| node.node_id == node_id);
        *self.inner.report.0.lock() = own.and_then(|node| node.report);
        let mut text = String::new();
        encode(&mut text, &self.inner.registry.lock()).expect("writing to a String cannot fail");
        text
    }

    /// Adds what the store has done and holds.
    pub fn register_store(&self, store: impl Collector) {
        self.inner.registry.lock().register_collector(Box::new(store));
    }

    pub fn register_budgets(&self, budgets: Budgets) {
        *self.inner.limits.budgets.lock() = Some(budgets);
    }

    /// For the next [`Self::encode`].
    pub fn set_buckets(&self, buckets: Vec<BucketUsage>) {
        *self.inner.limits.buckets.lock() = buckets;
    }

    pub fn connections_refused(&self) -> Counter {
        self.inner.connections_refused.clone()
    }

    /// Counts bytes of bodies that came in.
    pub fn count_bytes_in(&self, bytes: usize) {
        self.inner.bytes_in.inc_by(bytes as u64);
    }

    /// Counts bytes of bodies that went out.
    pub fn count_bytes_out(&self, bytes: usize) {
        self.inner.bytes_out.inc_by(bytes as u64);
    }

    /// One more request is being answered, until the guard is dropped.
    pub fn begin_request(&self) -> InFlight {
        self.inner.in_flight.inc();
        InFlight(self.inner.in_flight.clone())
    }

    /// One more connection is open, until the guard is dropped.
    pub(crate) fn begin_connection(&self) -> InFlight {
        self.inner.connections.inc();
        InFlight(self.inner.connections.clone())
    }

    pub fn method(&self, method: &'static str) -> MethodMetrics {
        let ok = self.inner.requests.get_or_create(&RequestLabels { method, code: "OK" }).clone();
        let latency = self.inner.latency.get_or_create(&MethodLabels { method }).clone();
        MethodMetrics { metrics: self.clone(), method, ok, latency }
    }
}

impl MethodMetrics {
    /// Counts one answer. `code` is from a short, fixed list: each makes a time series.
    pub fn answered(&self, code: &'static str, seconds: f64) {
        if code == "OK" {
            self.ok.inc();
        } else {
            let labels = RequestLabels { method: self.method, code };
            self.metrics.inner.requests.get_or_create(&labels).inc();
        }
        self.latency.observe(seconds);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encodes_what_was_counted() {
        let metrics = Metrics::new();
        let put = metrics.method("Put");
        put.answered("OK", 0.002);
        put.answered("NOT_FOUND", 0.002);
        let guard = metrics.begin_request();
        let partitions =
            Some(v1::PartitionCounts { whole: 1000, degraded: 24, ..v1::PartitionCounts::default() });
        let status = v1::StatusResponse { partitions, paused: true, ..v1::StatusResponse::default() };
        let text = metrics.encode(&status);
        assert!(text.contains("holdfast_partitions{state=\"degraded\"} 24"), "{text}");
        assert!(text.contains("holdfast_moves_paused 1"), "{text}");
        assert!(text.contains("holdfast_requests_total{method=\"Put\",code=\"OK\"} 1"), "{text}");
        assert!(text.contains("code=\"NOT_FOUND\"} 1"), "{text}");
        assert!(text.contains("holdfast_requests_in_flight 1"), "{text}");
        drop(guard);
        assert!(metrics.encode(&status).contains("holdfast_requests_in_flight 0"));
    }
}
