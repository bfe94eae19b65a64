//! Sends finished spans to a collector, by OTLP over HTTP in protobuf. A batch that fails is dropped and counted: a
//! collector that is slow or down costs traces, never requests.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use holdfast_core::ids::NodeId;
use http::header::CONTENT_TYPE;
use node_env::Ambient;
use node_env::trace::{Span, SpanKind, Tracer};
use node_tls::Outbound;
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::tonic::common::v1::{AnyValue, InstrumentationScope, KeyValue, any_value};
use opentelemetry_proto::tonic::resource::v1::Resource;
use opentelemetry_proto::tonic::trace::v1 as wire;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric as _};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::ConstCounter;
use prost::Message as _;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout};

use crate::config::Otlp;
use crate::metrics::Metrics;

/// Below 4 MiB even with the longest keys and causes.
const BATCH_SPANS_MAX: usize = 1024;
/// How long a batch that is not full gathers.
const GATHER: Duration = Duration::from_millis(500);
const EXPORT_TIMEOUT: Duration = Duration::from_secs(10);
/// A stop waits this long for the last spans.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

/// Drains one [`Tracer`].
pub(crate) struct Exporter {
    settings: Otlp,
    outbound: Outbound,
    resource: Resource,
    finished: mpsc::Receiver<Span>,
    batch: Vec<Span>,
    /// Spans that found the queue full, or whose export failed.
    dropped: Arc<AtomicU64>,
    is_failing: bool,
}

impl Exporter {
    pub(crate) fn new(
        settings: &Otlp,
        outbound: Outbound,
        ambient: Arc<dyn Ambient>,
        (cluster, node): (&str, NodeId),
    ) -> (Tracer, Self) {
        let dropped = Arc::<AtomicU64>::default();
        let (tracer, finished) = Tracer::new(ambient, settings.sampled_per_million, dropped.clone());
        let attributes = [
            ("service.name", "holdfast".to_owned()),
            ("service.namespace", cluster.to_owned()),
            ("service.instance.id", node.to_string()),
            ("service.version", env!("CARGO_PKG_VERSION").to_owned()),
        ];
        let resource = Resource { attributes: attributes.map(attribute).into(), ..Resource::default() };
        let settings = settings.clone();
        (
            tracer,
            Self { settings, outbound, resource, finished, batch: Vec::new(), dropped, is_failing: false },
        )
    }

    pub(crate) fn register(&self, metrics: &Metrics) {
        let dropped = Dropped(self.dropped.clone());
        metrics.register(|registry| registry.register_collector(Box::new(dropped)));
    }

    /// Until the tracer is gone. Cancelling it loses at most the batch that is being sent.
    pub(crate) async fn run(&mut self) {
        while self.finished.recv_many(&mut self.batch, BATCH_SPANS_MAX).await > 0 {
            if self.batch.len() < BATCH_SPANS_MAX {
                sleep(GATHER).await;
            }
            self.export().await;
        }
    }

    /// Sends what is left, as far as that is quick.
    pub(crate) async fn flush(&mut self) {
        let all = async {
            while !self.batch.is_empty() || !self.finished.is_empty() {
                self.export().await;
            }
        };
        drop(timeout(FLUSH_TIMEOUT, all).await);
    }

    async fn export(&mut self) {
        let more =
            std::iter::from_fn(|| self.finished.try_recv().ok()).take(BATCH_SPANS_MAX - self.batch.len());
        let spans: Vec<_> = std::mem::take(&mut self.batch).into_iter().chain(more).collect();
        let count = spans.len() as u64;
        let sent =
            timeout(EXPORT_TIMEOUT, self.post(self.encode(spans))).await.unwrap_or(Err("timeout".to_owned()));
        match (&sent, std::mem::replace(&mut self.is_failing, sent.is_err())) {
            (Err(error), false) => {
                tracing::warn!(url = %self.settings.url, error, "traces cannot be exported");
            }
            (Ok(()), true) => tracing::info!("traces are exported again"),
            _ => {}
        }
        if sent.is_err() {
            self.dropped.fetch_add(count, Ordering::Relaxed);
        }
    }

    async fn post(&self, body: Vec<u8>) -> Result<(), String> {
        let mut request =
            http::Request::post(&self.settings.url).header(CONTENT_TYPE, "application/x-protobuf");
        for (name, value) in &self.settings.headers {
            request = request.header(name, value);
        }
        let request = request.body(body.into()).map_err(|error| error.to_string())?;
        let status = self.outbound.send(request).await.map_err(|error| error.to_string())?.status();
        if status.is_success() { Ok(()) } else { Err(format!("HTTP {status}")) }
    }

    fn encode(&self, spans: Vec<Span>) -> Vec<u8> {
        // The node's own wall clock has milliseconds, which most spans are shorter than.
        let (now, unix) = (Instant::now(), SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default());
        let unix_ns = |at: Instant| unix.saturating_sub(now - at).as_nanos() as u64;
        let convert = |span: Span| wire::Span {
            trace_id: span.id.trace.into(),
            span_id: span.id.span.into(),
            parent_span_id: span.parent.map(Vec::from).unwrap_or_default(),
            name: span.name.into_owned(),
            kind: match span.kind {
                SpanKind::Server => wire::span::SpanKind::Server,
                SpanKind::Client => wire::span::SpanKind::Client,
                SpanKind::Internal => wire::span::SpanKind::Internal,
            }
            .into(),
            start_time_unix_nano: unix_ns(span.began),
            end_time_unix_nano: unix_ns(span.ended),
            attributes: span.attributes.into_iter().map(attribute).collect(),
            status: span
                .error
                .map(|message| wire::Status { message, code: wire::status::StatusCode::Error.into() }),
            ..wire::Span::default()
        };
        let scope =
            Some(InstrumentationScope { name: "holdfast".to_owned(), ..InstrumentationScope::default() });
        let spans = spans.into_iter().map(convert).collect();
        let scope_spans = vec![wire::ScopeSpans { scope, spans, ..wire::ScopeSpans::default() }];
        let resource = Some(self.resource.clone());
        let resource_spans =
            vec![wire::ResourceSpans { resource, scope_spans, ..wire::ResourceSpans::default() }];
        ExportTraceServiceRequest { resource_spans }.encode_to_vec()
    }
}

fn attribute((key, value): (&str, String)) -> KeyValue {
    let value = Some(AnyValue { value: Some(any_value::Value::StringValue(value)) });
    KeyValue { key: key.to_owned(), value, ..KeyValue::default() }
}

#[derive(Debug)]
struct Dropped(Arc<AtomicU64>);

impl Collector for Dropped {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> std::fmt::Result {
        let help = "Spans that did not reach the collector";
        let metric = encoder.encode_descriptor("spans_dropped", help, None, MetricType::Counter)?;
        ConstCounter::new(self.0.load(Ordering::Relaxed)).encode(metric)
    }
}
