//! The settings for the request log and for traces, resolved and checked.

use std::time::Duration;

use http::{HeaderName, HeaderValue, Uri};
use node_env::trace::ALL_PER_MILLION;
use node_frontend::http::RequestLogOptions;

use super::check::{ConfigError, in_range, wrong};
use super::input::SettingsInput;

/// Where OTLP over HTTP takes traces.
const TRACES_PATH: &str = "/v1/traces";
/// Where collectors take OTLP over gRPC, which a node does not send.
const GRPC_PORT: u16 = 4317;

/// What a node tells of its requests.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Telemetry {
    /// Which are logged.
    pub requests: RequestLogOptions,
    /// `None`: none are traced.
    pub otlp: Option<Otlp>,
}

/// Where traces go.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Otlp {
    /// With the path for traces.
    pub url: Uri,
    /// Sent with each export. Their values are marked as sensitive, so that `Debug` hides them.
    pub headers: Vec<(HeaderName, HeaderValue)>,
    /// Of the requests without a `traceparent`.
    pub sampled_per_million: u32,
}

impl Telemetry {
    pub(super) fn check(input: &SettingsInput) -> Result<Self, ConfigError> {
        let slow_ms = in_range("slow-request-ms", input.slow_request_ms, 1000, 1..=3_600_000)?;
        let requests = RequestLogOptions {
            logs_all: input.access_log.unwrap_or(false),
            slow: Duration::from_millis(slow_ms.into()),
        };
        let Some(endpoint) = input.otlp_endpoint.as_deref().map(str::trim).filter(|url| !url.is_empty())
        else {
            return Ok(Self { requests, otlp: None });
        };
        let ratio = input.otlp_sample_ratio.unwrap_or(1.0);
        if !(0.0..=1.0).contains(&ratio) {
            return Err(wrong(format!("otlp-sample-ratio is {ratio}: it must be 0 to 1")));
        }
        let otlp = Otlp {
            url: traces_url(endpoint)?,
            headers: headers(input.otlp_headers.as_ref().map_or("", |headers| headers.reveal()))?,
            sampled_per_million: (ratio * f64::from(ALL_PER_MILLION)).round() as u32,
        };
        Ok(Self { requests, otlp: Some(otlp) })
    }
}

fn traces_url(endpoint: &str) -> Result<Uri, ConfigError> {
    let base = endpoint.trim_end_matches('/').trim_end_matches(TRACES_PATH);
    let url = format!("{base}{TRACES_PATH}")
        .parse::<Uri>()
        .ok()
        .filter(|url| matches!(url.scheme_str(), Some("http" | "https")) && !base.contains(['?', '@', '#']));
    match url {
        Some(url) if url.port_u16() == Some(GRPC_PORT) => Err(wrong(
            "otlp-endpoint has port 4317, which is for gRPC: give the collector's HTTP port, usually 4318",
        )),
        Some(url) => Ok(url),
        None => {
            Err(wrong("otlp-endpoint must look like http://127.0.0.1:4318; credentials go into otlp-headers"))
        }
    }
}

/// An error never quotes the text, which holds credentials.
fn headers(text: &str) -> Result<Vec<(HeaderName, HeaderValue)>, ConfigError> {
    let parse = |pair: &str| {
        let (name, value) = pair.split_once('=')?;
        // Vendors give values percent-encoded, as OTEL_EXPORTER_OTLP_HEADERS wants them.
        let mut value =
            HeaderValue::try_from(Vec::from_iter(percent_encoding::percent_decode_str(value.trim()))).ok()?;
        value.set_sensitive(true);
        Some((name.trim().parse().ok()?, value))
    };
    let pairs = text.split(',').filter(|pair| !pair.trim().is_empty());
    pairs
        .map(parse)
        .collect::<Option<_>>()
        .ok_or_else(|| wrong("otlp-headers must be NAME=VALUE, separated by commas"))
}
