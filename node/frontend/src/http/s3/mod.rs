//! The S3 API. `s3s` parses requests and verifies signatures; this module guards it, and maps its calls to
//! [`ObjectApi`]. `docs/s3.md` lists the calls and the differences.

mod addressing;
mod attributes;
mod buckets;
mod calls;
mod checksum;
mod complete;
mod conditions;
mod copy;
mod cors;
mod delete;
mod error;
mod form;
mod get;
mod intake;
mod keep_alive;
mod lifecycle;
mod list;
mod list_versions;
mod lock;
mod multipart;
mod notification;
mod payload;
mod put;
mod signature;
mod tags;
mod unsupported;
mod version;

use std::panic::AssertUnwindSafe;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;

use http::header::{AUTHORIZATION, CONNECTION, CONTENT_TYPE};
use http::{HeaderMap, HeaderValue, Method, Request, Response, Version, request};
use node_env::Ambient;
use node_objects::{Admission, ObjectApi, Principal, RequestContext};
use s3s::config::{S3Config, StaticConfigProvider};
use s3s::service::{S3Service, S3ServiceBuilder};
use s3s::{HttpResponse, S3Result, s3_error};
use tonic::body::Body;

use super::body::{Guarded, until_sent};
use super::connection_limit::ConnectionLimit;
use super::read::sandbox;
use super::reply::ascii;
use crate::metrics::{MethodMetrics, Metrics};
use addressing::Addressing;
use calls::Backend;
use error::OrS3 as _;
use intake::{DOCUMENT_BYTES_MAX, Intake};
use signature::{Gatekeeper, PRESIGNED_S_MAX, SKEW_S_MAX, is_signed};

/// An unsigned form or document counts as this many requests in flight: it is buffered before it is authorized.
const BUFFERED_SLOTS: u32 = 16;

/// A node's settings for S3.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct S3Options {
    /// `BUCKET.DOMAIN` names a bucket, for each of these. In lower case.
    pub domains: Vec<String>,
    /// Whether Signature Version 2 is accepted.
    pub allows_sigv2: bool,
    /// Whether the client port has TLS, for the URLs in responses.
    pub is_https: bool,
}

/// The S3 side of the client port.
pub(super) struct S3Port {
    backend: Backend,
    addressing: Addressing,
    ambient: Arc<dyn Ambient>,
    method: MethodMetrics,
    requests: S3Service,
    forms: S3Service,
    connections: Arc<OnceLock<Arc<ConnectionLimit>>>,
}

impl S3Port {
    pub(super) fn new(
        api: Arc<ObjectApi>,
        ambient: Arc<dyn Ambient>,
        metrics: Metrics,
        connections: Arc<OnceLock<Arc<ConnectionLimit>>>,
        options: &S3Options,
    ) -> Self {
        let addressing = Addressing::new(&options.domains);
        let backend =
            Backend { api, metrics, allows_sigv2: options.allows_sigv2, is_https: options.is_https };
        let service = |skew_s| {
            let mut config = S3Config::default();
            config.xml_max_body_size = DOCUMENT_BYTES_MAX;
            config.post_object_max_file_size = form::FILE_BYTES_MAX as u64;
            (config.form_max_field_size, config.form_max_fields_size) =
                (form::HEAD_BYTES_MAX, 2 * form::HEAD_BYTES_MAX);
            config.presigned_url_max_skew_time_secs = skew_s;
            let mut builder = S3ServiceBuilder::new(backend.clone());
            builder.set_config(Arc::new(StaticConfigProvider::new(Arc::new(config))));
            builder.set_host(addressing.clone());
            builder.set_validation(addressing.clone());
            // On an open cluster too: without it, s3s skips the access check.
            builder.set_auth(Gatekeeper(backend.api.clone()));
            builder.set_access(Gatekeeper(backend.api.clone()));
            builder.build()
        };
        // s3s takes a form's age for clock skew. Its policy says when it expires.
        let (requests, forms) = (service(SKEW_S_MAX), service(PRESIGNED_S_MAX));
        Self {
            method: backend.metrics.method("s3"),
            backend,
            addressing,
            ambient,
            requests,
            forms,
            connections,
        }
    }

    /// Whether a request is for S3.
    pub(super) fn takes<B>(&self, request: &Request<B>) -> bool {
        self.addressing.takes(request)
    }

    /// Answers a request of `sender`, who is not authenticated yet. `id` names it in the response.
    pub(super) async fn answer(
        &self,
        request: Request<Body>,
        sender: Principal,
        id: String,
    ) -> Response<Body> {
        let (began, _in_flight) = (tokio::time::Instant::now(), self.backend.metrics.begin_request());
        let (parts, body) = request.into_parts();
        let (is_head, is_http1) = (parts.method == Method::HEAD, parts.version < Version::HTTP_2);
        let budgets = self.backend.api.budgets();
        // Anybody can send a wrong signature, so what a refusal costs is charged to the address.
        let of_refusal = budgets.requests.charge(&sender);
        let body = Guarded::uncounted(body, &of_refusal);
        let sender = match is_signed(&parts.uri, &parts.headers) || is_form(&parts.method, &parts.headers) {
            true => sender.signed(!parts.headers.contains_key(AUTHORIZATION)),
            false => sender,
        };
        let lifetime = signature::lifetime(&parts.uri, self.ambient.unix_ms() / 1000);
        let sender = sender.expiring_in(lifetime.unwrap_or(Duration::MAX));
        let (intake, body) = Intake::new(&parts, body, budgets.s3.charge(&sender));
        let charge = budgets.reads.charge(&sender);
        let (mut admission, mut cors) = (None, HeaderMap::new());
        let guarded = async {
            let (mut parts, body) = (parts, body);
            admission = self.admit(&parts, &sender).await?;
            let context = RequestContext::new(sender.clone());
            cors = cors::headers(&self.backend, &context, self.addressing.bucket_of(&parts), &parts).await?;
            if parts.method != Method::OPTIONS {
                signature::guard(&mut parts, self.backend.allows_sigv2, self.ambient.unix_ms() / 1000)?;
            }
            Ok(Request::from_parts(parts, body))
        };
        let response = match guarded.await {
            Ok(request) if request.method() == Method::OPTIONS => HttpResponse::default(),
            Ok(request) => {
                keep_alive::respond(self.call(request, sender, intake.clone(), id.clone()), || {
                    intake.is_slow()
                })
                .await
            }
            Err(refusal) => error::finish(Err(refusal), None, &id).0,
        };
        let mut response = response.map(Body::new);
        if response.status().is_success() && response.headers().contains_key(http::header::CONTENT_RANGE) {
            *response.status_mut() = http::StatusCode::PARTIAL_CONTENT;
        }
        let headers = response.headers_mut();
        for (name, value) in &cors {
            headers.append(name, value.clone());
        }
        headers.insert("x-amz-request-id", ascii(id));
        let content_type = text(headers, "content-type").unwrap_or_default().to_owned();
        sandbox(headers, &content_type);
        if is_http1 && intake.was_not_continued() {
            headers.insert(CONNECTION, HeaderValue::from_static("close"));
        }
        self.method.answered(super::code_label::code_label(&response), began.elapsed().as_secs_f64());
        let charge = if response.status().is_success() { charge } else { of_refusal };
        response.extensions_mut().get_or_insert(charge);
        if is_head { response.map(|_| Body::empty()) } else { until_sent(response, admission) }
    }

    fn call(
        &self,
        mut request: s3s::HttpRequest,
        sender: Principal,
        intake: Intake,
        id: String,
    ) -> BoxFuture<'static, HttpResponse> {
        let service = if is_form(request.method(), request.headers()) { &self.forms } else { &self.requests };
        let (service, api) = (service.clone(), self.backend.api.clone());
        request.extensions_mut().insert(sender.clone());
        request.extensions_mut().insert(intake.clone());
        Box::pin(async move {
            // Its parsers have panicked on bad input before.
            let answered =
                AssertUnwindSafe(service.call(request)).catch_unwind().await.ok().and_then(Result::ok);
            let (response, code) =
                error::finish(answered.ok_or_else(|| s3_error!(InternalError)), intake.take_failure(), &id);
            if signature::REFUSALS.contains(&&*code) {
                api.log_refusal(&sender, format!("S3: {code}"));
            }
            list_versions::name_markers(get::unquote_etag(response))
        })
    }

    /// Charges a request without a signature to its address, before its body is read.
    async fn admit(&self, parts: &request::Parts, sender: &Principal) -> S3Result<Admission> {
        if parts.method != Method::OPTIONS && is_signed(&parts.uri, &parts.headers) {
            return Ok(None);
        }
        let is_buffered =
            parts.method == Method::POST || parts.method == Method::PUT && parts.uri.query().is_some();
        let slots = if is_buffered { BUFFERED_SLOTS } else { 1 };
        self.connections.get().map_or(Ok(()), |limit| limit.admit(&parts.extensions, sender)).or_s3()?;
        self.backend.api.admit(&mut sender.clone(), None, slots).await.or_s3()
    }
}

fn is_form(method: &Method, headers: &HeaderMap) -> bool {
    method == Method::POST
        && headers.get_all(CONTENT_TYPE).iter().any(|value| {
            value.as_bytes().trim_ascii().to_ascii_lowercase().starts_with(b"multipart/form-data")
        })
}

fn text<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    headers.get(name).map(|value| str::from_utf8(value.as_bytes()).unwrap_or("\u{fffd}"))
}

fn parameters(uri: &http::Uri) -> form_urlencoded::Parse<'_> {
    form_urlencoded::parse(uri.query().unwrap_or_default().as_bytes())
}
