//! The S3 API. The `gate` verifies and normalizes requests, `s3s` parses them, and the handlers map its calls to
//! [`ObjectApi`]. `docs/s3.md` lists the calls and the differences.

mod absent;
mod acl;
mod actions;
mod addressing;
mod attributes;
mod buckets;
mod calls;
mod checksum;
mod chunked;
mod complete;
mod conditions;
mod copy;
mod cors;
mod delete;
mod encryption;
mod error;
mod form;
mod gate;
mod get;
mod intake;
mod keep_alive;
mod leading_slash;
mod lifecycle;
mod list;
mod list_metadata;
mod list_versions;
mod lock;
mod minio;
mod multipart;
mod normalize;
mod notification;
mod parameters;
mod payload;
mod policy;
mod put;
mod signature;
mod skipped_xml;
mod sts;
mod tags;
mod unsupported;
mod version;
mod website;

use std::ops::ControlFlow::{Break, Continue};
use std::panic::AssertUnwindSafe;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, UNIX_EPOCH};

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use http::header::{CONNECTION, CONTENT_TYPE};
use http::{HeaderMap, HeaderValue, Method, Request, Response, Version, request};
use node_env::Ambient;
use node_http::body::{Guarded, until_sent};
use node_http::connection_limit::ConnectionLimit;
use node_http::metrics::{MethodMetrics, Metrics};
use node_http::read::sandbox;
use node_http::reply::ascii;
use node_objects::{AdminApi, Admission, ObjectApi, Principal, RequestContext};
use s3s::config::{S3Config, StaticConfigProvider};
use s3s::service::{S3Service, S3ServiceBuilder};
use s3s::{HttpResponse, S3Result, s3_error};
use tonic::body::Body;

use addressing::{Addressing, Service};
use calls::Backend;
use error::OrS3 as _;
use form::Form;
use gate::{Gate, Routed};
use intake::{DOCUMENT_BYTES_MAX, Intake};
use signature::{SigningKeys, Verifier, is_signed};

pub use unsupported::is_subresource;

/// An unsigned document counts as this many requests in flight: it is buffered before it is authorized.
const BUFFERED_SLOTS: u32 = 16;

/// A node's settings for S3.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct S3Options {
    /// `BUCKET.DOMAIN` names a bucket, for each of these. In lower case.
    pub domains: Vec<String>,
    /// Whether Signature Version 2 is accepted in headers too.
    pub allows_sigv2: bool,
    /// Whether it is refused in URLs and forms.
    pub refuses_presigned_v2: bool,
    /// Whether the client port has TLS, for the URLs in responses.
    pub is_https: bool,
    /// Of the buckets that were created without one.
    pub region: Option<String>,
    /// A public ACL is accepted and has no effect, unless the bucket has `object_acls`.
    pub is_minio: bool,
    /// Of the buckets without CORS rules. `None`: any.
    pub cors_origins: Option<Vec<String>>,
}

/// The S3 side of the client port.
pub struct S3Port {
    backend: Backend,
    addressing: Addressing,
    ambient: Arc<dyn Ambient>,
    method: MethodMetrics,
    service: S3Service,
    signing_keys: SigningKeys,
    admin: minio::Admin,
    connections: Arc<OnceLock<Arc<ConnectionLimit>>>,
}

impl S3Port {
    /// `connections` is set once the port listens.
    pub fn new(
        api: Arc<ObjectApi>,
        admin: Arc<AdminApi>,
        ambient: Arc<dyn Ambient>,
        metrics: Metrics,
        connections: Arc<OnceLock<Arc<ConnectionLimit>>>,
        options: &S3Options,
    ) -> Self {
        let addressing = Addressing::new(&options.domains);
        let backend = Backend { api, metrics, options: Arc::new(options.clone()) };
        let (mut config, mut builder) = (S3Config::default(), S3ServiceBuilder::new(backend.clone()));
        config.xml_max_body_size = DOCUMENT_BYTES_MAX;
        // Signatures and guards go by the subresource, so the parameter `x-id` must not choose another call.
        config.operation_id_routing = false;
        // The intake limits and measures bodies.
        config.put_object_max_size = None;
        config.normalize_content_length = false;
        builder.set_config(Arc::new(StaticConfigProvider::new(Arc::new(config))));
        builder.set_host(addressing.clone());
        builder.set_validation(addressing.clone());
        // It sees no signature, but without any keys it would skip the next hook.
        builder.set_auth(s3s::auth::SimpleAuth::new());
        builder.set_access(Routed(backend.clone()));
        Self {
            admin: minio::Admin::new(backend.api.clone(), admin, ambient.clone()),
            method: backend.metrics.method("s3"),
            backend,
            addressing,
            ambient,
            service: builder.build(),
            signing_keys: SigningKeys::default(),

            connections,
        }
    }

    /// Whether a request is for S3.
    pub fn takes<B>(&self, request: &Request<B>) -> bool {
        self.addressing.takes(request)
    }

    /// Answers a request of `sender`, who is not authenticated yet. `id` names it in the response.
    pub async fn answer(&self, request: Request<Body>, sender: Principal, id: String) -> Response<Body> {
        let (began, _in_flight) = (tokio::time::Instant::now(), self.backend.metrics.begin_request());
        let (parts, body) = request.into_parts();
        let (is_head, is_http1) = (parts.method == Method::HEAD, parts.version < Version::HTTP_2);
        let budgets = self.backend.api.budgets();
        // Anybody can send a wrong signature, so what a refusal costs is charged to the address.
        let of_refusal = budgets.requests.charge(&sender);
        let body = Guarded::uncounted(body, &of_refusal);
        let (intake, body) = Intake::new(&parts.headers, body, budgets.s3.charge(&sender));
        let (mut admission, mut cors) = (None, HeaderMap::new());
        let service = self.addressing.service_of(&parts.method, &parts.uri, &parts.headers);
        let guarded = async {
            let (parts, body) = (parts, body);
            if self.backend.options.is_minio {
                self.admin.started().await;
            }
            admission = self.admit(&parts, &sender).await?;
            let context = RequestContext::new(sender.clone());
            cors = cors::headers(&self.backend, &context, self.addressing.bucket_of(&parts), &parts).await?;
            if parts.method == Method::OPTIONS {
                return Ok(Break(HttpResponse::default()));
            }
            let verifier = Verifier {
                api: &self.backend.api,
                options: &self.backend.options,
                sender: &sender,
                session_token: None,
                service: if service == Some(Service::Sts) { "sts" } else { "s3" },
                signing_keys: &self.signing_keys,
                now_unix_s: self.ambient.unix_ms() / 1000,
            };
            let connections = self.connections.get().map(Arc::as_ref);
            let mut gate = Gate {
                verifier,
                addressing: &self.addressing,
                intake: &intake,
                is_minio: self.backend.options.is_minio,
                connections,
                admission: &mut admission,
            };
            if let Some(service) = service {
                let whole = Box::pin(gate.pass_whole(parts, body, sender.clone())).await?;
                return match service {
                    Service::Sts => Box::pin(sts::answer(&self.backend.api, whole, &id)).await.map(Break),
                    Service::Admin => Box::pin(self.admin.answer(whole)).await.map(Break),
                };
            }
            let (mut request, form) = gate.pass(parts, body, sender.clone()).await?;
            if self.backend.options.is_minio && leading_slash::may_have(&request) {
                request = Box::pin(leading_slash::rewrite(&self.backend, &self.addressing, request)).await?;
            }
            if minio::is_listen(&request) {
                return Box::pin(minio::listen(
                    &self.backend.api,
                    &self.ambient,
                    &self.addressing,
                    request.into_parts().0,
                ))
                .await
                .map(Break);
            }
            Ok(Continue((request, form)))
        };
        let response = match guarded.await {
            Ok(Break(response)) => response,
            Ok(Continue((request, form))) => {
                let is_read = request.method().is_safe();
                let call = self.call(request, form, intake.clone(), id.clone());
                if is_read { call.await } else { keep_alive::respond(call, || intake.is_slow()).await }
            }
            Err(refusal) => {
                let (response, code) = error::refuse(refusal, service, &id);
                if signature::REFUSALS.contains(&&*code) {
                    self.backend.api.log_refusal(&sender, format!("S3: {code}"));
                }
                response
            }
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
        self.method.answered(node_http::code_label::code_label(&response), began.elapsed().as_secs_f64());
        response.extensions_mut().get_or_insert(of_refusal);
        if is_head { response.map(|_| Body::empty()) } else { until_sent(response, admission) }
    }

    fn call(
        &self,
        request: s3s::HttpRequest,
        form: Option<Form>,
        intake: Intake,
        id: String,
    ) -> BoxFuture<'static, HttpResponse> {
        let service = self.service.clone();
        Box::pin(async move {
            // Its parsers have panicked on bad input before.
            let answered = AssertUnwindSafe(std::pin::pin!(service.call(request)))
                .catch_unwind()
                .await
                .ok()
                .and_then(Result::ok);
            let answered = answered.ok_or_else(|| s3_error!(InternalError));
            let answered = form.into_iter().fold(answered, |put, form| form.answer(put?));
            let (response, _) = error::finish(answered, intake.take_failure(), &id);
            list_versions::name_markers(list_metadata::insert(get::unquote_etag(response)))
        })
    }

    /// Charges a request without a signature to its address, before its body is read.
    async fn admit(&self, parts: &request::Parts, sender: &Principal) -> S3Result<Admission> {
        if parts.method != Method::OPTIONS && is_signed(&parts.uri, &parts.headers) {
            return Ok(None);
        }

        self.connections.get().map_or(Ok(()), |limit| limit.admit(&parts.extensions, sender)).or_s3()?;
        self.backend.api.admit(&mut sender.clone(), None, slots(parts)).await.or_s3()
    }
}

/// How many requests in flight it counts as. A part is streamed.
fn slots(parts: &request::Parts) -> u32 {
    let is_buffered = parts.method == Method::POST && !is_form(&parts.method, &parts.headers)
        || parts.method == Method::PUT
            && parameters::without_signature(&parts.uri)
                .any(|(name, _)| is_subresource(&name) && name != "uploadId" && name != "partNumber");
    if is_buffered { BUFFERED_SLOTS } else { 1 }
}

fn is_form(method: &Method, headers: &HeaderMap) -> bool {
    method == Method::POST
        && headers.get_all(CONTENT_TYPE).iter().any(|value| {
            value.as_bytes().trim_ascii().to_ascii_lowercase().starts_with(b"multipart/form-data")
        })
}

fn response(content_type: &'static str, body: impl Into<s3s::Body>) -> HttpResponse {
    let mut response = HttpResponse::new(body.into());
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}

/// RFC 3339.
fn time_text(unix_ms: u64) -> String {
    let time = UNIX_EPOCH + Duration::from_millis(unix_ms.min(node_http::caching::YEAR_9999_UNIX_MS));
    if unix_ms.is_multiple_of(1000) {
        humantime::format_rfc3339_seconds(time)
    } else {
        humantime::format_rfc3339_millis(time)
    }
    .to_string()
}

/// As the client has addressed this node.
fn absolute_url(is_https: bool, headers: &HeaderMap, path: &str) -> String {
    let scheme = text(headers, "x-forwarded-proto").unwrap_or(if is_https { "https" } else { "http" });
    text(headers, "host").map_or(path.to_owned(), |host| format!("{scheme}://{host}{path}"))
}

/// A request has few headers, so a scan is faster than parsing and hashing the name.
fn text<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    let (_, value) = headers.iter().find(|(own, _)| own.as_str().eq_ignore_ascii_case(name))?;
    Some(str::from_utf8(value.as_bytes()).unwrap_or("\u{fffd}"))
}
