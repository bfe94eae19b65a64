//! Resumable uploads at `/_tus`: tus 1.0.0, with `creation`, `creation-with-upload`, `termination` and `expiration`.
//!
//! An upload's URL is no credential: every request is authorized. `node_objects::Resumable` stores the uploads.

mod address;
mod body;
mod metadata;
mod refusal;

use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use holdfast_core::access::Verb;
use holdfast_core::error::{Code, Error};
use holdfast_core::upload::OBJECT_BYTES_MAX;
use http::header::{ACCESS_CONTROL_REQUEST_METHOD, CONTENT_TYPE, LOCATION};
use http::{HeaderMap, HeaderName, HeaderValue, Method, Request, Response, StatusCode, request};
use http_body::Body as _;
use node_http::caller::context_of;
use node_http::framing::discard;
use node_http::metrics::Metrics;
use node_http::reply::{self, ascii};
use node_objects::{Charge, ObjectApi, RequestContext, ResumableUpload, Terms};
use tonic::body::Body;

use address::{UploadAddress, base_url};
use body::{Appender, IfBroken};
use metadata::NewFile;
use refusal::Refusal;

const TUS_RESUMABLE: HeaderName = HeaderName::from_static("tus-resumable");
const TUS_VERSION: HeaderName = HeaderName::from_static("tus-version");
const TUS_EXTENSION: HeaderName = HeaderName::from_static("tus-extension");
const TUS_MAX_SIZE: HeaderName = HeaderName::from_static("tus-max-size");
const UPLOAD_OFFSET: HeaderName = HeaderName::from_static("upload-offset");
const UPLOAD_LENGTH: HeaderName = HeaderName::from_static("upload-length");
const UPLOAD_METADATA: HeaderName = HeaderName::from_static("upload-metadata");
const UPLOAD_EXPIRES: HeaderName = HeaderName::from_static("upload-expires");
const METHOD_OVERRIDE: HeaderName = HeaderName::from_static("x-http-method-override");

/// The response headers that pages of other origins need.
pub(super) const EXPOSED: [HeaderName; 9] = [
    LOCATION,
    TUS_RESUMABLE,
    TUS_VERSION,
    TUS_EXTENSION,
    TUS_MAX_SIZE,
    UPLOAD_OFFSET,
    UPLOAD_LENGTH,
    UPLOAD_METADATA,
    UPLOAD_EXPIRES,
];

const VERSION: HeaderValue = HeaderValue::from_static("1.0.0");
const EXTENSIONS: HeaderValue =
    HeaderValue::from_static("creation,creation-with-upload,termination,expiration");
const BODY_TYPE: &str = "application/offset+octet-stream";
/// The headers of extensions that are not served. To ignore one would make another object than the client means.
const UNSUPPORTED: [&str; 3] = ["upload-concat", "upload-defer-length", "upload-checksum"];

/// Serves tus for one node.
pub(super) struct Tus {
    pub(super) api: Arc<ObjectApi>,
    pub(super) metrics: Metrics,
    /// Whether the client port has TLS.
    pub(super) is_https: bool,
}

/// One request. Its body stays here until a handler takes it.
struct Call<'a> {
    parts: request::Parts,
    body: Option<Body>,
    context: RequestContext,
    charge: &'a Arc<Charge>,
}

/// The CORS layer takes every `OPTIONS` for a preflight. This lets any other one through to tus.
pub(super) fn pass_cors(request: &mut Request<Body>) {
    if !request.headers().contains_key(ACCESS_CONTROL_REQUEST_METHOD) {
        *request.method_mut() = Method::POST;
        request.headers_mut().insert(METHOD_OVERRIDE, HeaderValue::from_static("OPTIONS"));
    }
}

/// The answer to a request that was not admitted.
pub(super) fn refusal(error: &Error) -> Response<Body> {
    with_version(Refusal::from(error.clone()).into_response())
}

impl Tus {
    pub(super) async fn answer(&self, request: Request<Body>, charge: &Arc<Charge>) -> Response<Body> {
        let (parts, body) = request.into_parts();
        let mut call = Call { context: context_of(&parts.extensions), parts, body: Some(body), charge };
        let answered = self.handle(&mut call).await;
        if let Some(unread) = call.body.take().filter(|body| !body.is_end_stream()) {
            discard(&call.parts, unread, charge).await;
        }
        with_version(answered.unwrap_or_else(Refusal::into_response))
    }

    async fn handle(&self, call: &mut Call<'_>) -> Result<Response<Body>, Refusal> {
        let headers = &call.parts.headers;
        let method = match headers.get(METHOD_OVERRIDE).filter(|_| call.parts.method == Method::POST) {
            Some(name) => Method::from_bytes(name.as_bytes()).map_err(|_| Refusal::METHOD)?,
            None => call.parts.method.clone(),
        };
        if method == Method::OPTIONS {
            return Ok(capabilities());
        }
        if headers.get(TUS_RESUMABLE) != Some(&VERSION) {
            return Err(Refusal::VERSION);
        }
        if let Some(name) = UNSUPPORTED.iter().find(|name| headers.contains_key(**name)) {
            return Err(Refusal::bad_request(format!("the header {name} is not supported")));
        }
        match (method, UploadAddress::parse(call.parts.uri.path())?) {
            (Method::POST, None) => self.create(call).await,
            (Method::HEAD, Some(address)) => self.describe(&call.context, &address).await,
            (Method::PATCH, Some(address)) => self.patch(call, &address).await,
            (Method::DELETE, Some(UploadAddress { name, id })) => {
                self.api.multipart().resumable().abort(&call.context, &name, id).await?;
                Ok(reply::empty(StatusCode::NO_CONTENT))
            }
            _ => Err(Refusal::METHOD),
        }
    }

    async fn create(&self, call: &mut Call<'_>) -> Result<Response<Body>, Refusal> {
        if let Some(unannounced) = call.body.take_if(|body| body.size_hint().exact().is_none()) {
            call.body = Some(body::empty_or_begun(unannounced).await?);
        }
        let headers = &call.parts.headers;
        let length = number(headers, &UPLOAD_LENGTH)?;
        let NewFile { name, head, description } = NewFile::parse(headers)?;
        let terms = Terms { length, may_replace: is_upsert(headers)?, description };
        let base_url = base_url(&call.parts, self.is_https)?;
        let has_body = call.announced_bytes() != Some(0);
        if has_body {
            check_body_type(headers)?;
        }
        // An empty upload becomes an object before any body is read.
        if call.announced_bytes().map_or(length == 0, |bytes| bytes > length) {
            return Err(Error::new(Code::TooLarge(length), "the body goes beyond the upload's length").into());
        }
        let buckets = self.api.buckets(&call.context);
        if !buckets.exists_for_write(&name.bucket, name.key.as_str(), &[Verb::Create, Verb::Replace]).await? {
            let message = format!("there is no bucket {}: see `holdfast bucket create`", name.bucket);
            return Err(Error::owned(Code::NotFound, message).into());
        }
        let uploads = self.api.multipart().resumable();
        let mut upload = uploads.create(&call.context, &name, head, terms).await?;
        let address = UploadAddress { name, id: upload.id() };
        if has_body {
            upload = self.append(call, upload, IfBroken::Abort).await?;
        }
        let mut response = self.with_offset(StatusCode::CREATED, &upload);
        response.headers_mut().insert(LOCATION, ascii(address.url_under(&base_url)));
        Ok(response)
    }

    async fn describe(
        &self,
        context: &RequestContext,
        address: &UploadAddress,
    ) -> Result<Response<Body>, Refusal> {
        let upload = self.api.multipart().resumable().find(context, &address.name, address.id).await?;
        let mut response = reply::empty(StatusCode::OK);
        let headers = response.headers_mut();
        headers.insert(UPLOAD_OFFSET, upload.progress().offset.into());
        headers.insert(UPLOAD_LENGTH, upload.progress().length.into());
        headers
            .extend(HeaderValue::from_str(&upload.terms().description).map(|value| (UPLOAD_METADATA, value)));
        Ok(response)
    }

    async fn patch(&self, call: &mut Call<'_>, address: &UploadAddress) -> Result<Response<Body>, Refusal> {
        let offset = number(&call.parts.headers, &UPLOAD_OFFSET)?;
        check_body_type(&call.parts.headers)?;
        let upload = self.api.multipart().resumable().find(&call.context, &address.name, address.id).await?;
        let progress = upload.progress();
        // Supabase's Kotlin client takes a 409 for success, so nothing else may get one here.
        if offset != progress.offset {
            return Err(Refusal::wrong_offset(progress.offset));
        }
        progress.check_fits(call.announced_bytes().unwrap_or(0))?;
        let upload = self.append(call, upload, IfBroken::KeepBytes).await?;
        Ok(self.with_offset(StatusCode::NO_CONTENT, &upload))
    }

    async fn append(
        &self,
        call: &mut Call<'_>,
        upload: ResumableUpload,
        if_broken: IfBroken,
    ) -> Result<ResumableUpload, Error> {
        let appender = Appender {
            api: self.api.clone(),
            context: call.context.clone(),
            charge: call.charge.clone(),
            metrics: self.metrics.clone(),
            if_broken,
        };
        appender.run(upload, call.body.take().unwrap_or_default()).await
    }

    /// The answer to a request that has used the upload.
    fn with_offset(&self, status: StatusCode, upload: &ResumableUpload) -> Response<Body> {
        let mut response = reply::empty(status);
        response.headers_mut().insert(UPLOAD_OFFSET, upload.progress().offset.into());
        let expires_unix_ms = self.api.multipart().resumable().expires_unix_ms();
        if let Some(unix_ms) = expires_unix_ms.filter(|_| !upload.progress().is_full()) {
            let date = httpdate::fmt_http_date(UNIX_EPOCH + Duration::from_millis(unix_ms));
            response.headers_mut().insert(UPLOAD_EXPIRES, ascii(date));
        }
        response
    }
}

impl Call<'_> {
    /// The body's size. `None`: the client has not said it.
    fn announced_bytes(&self) -> Option<u64> {
        let body = self.body.as_ref()?;
        if body.is_end_stream() { Some(0) } else { body.size_hint().exact() }
    }
}

fn capabilities() -> Response<Body> {
    let mut response = reply::empty(StatusCode::NO_CONTENT);
    let headers = response.headers_mut();
    headers.insert(TUS_VERSION, VERSION);
    headers.insert(TUS_EXTENSION, EXTENSIONS);
    headers.insert(TUS_MAX_SIZE, OBJECT_BYTES_MAX.into());
    response
}

fn with_version(mut response: Response<Body>) -> Response<Body> {
    response.headers_mut().insert(TUS_RESUMABLE, VERSION);
    response
}

/// A number too large for 64 bits counts as the largest, which every limit then refuses.
fn number(headers: &HeaderMap, name: &HeaderName) -> Result<u64, Refusal> {
    let mut values = headers.get_all(name).iter().map(|value| value.to_str().unwrap_or_default());
    match (values.next(), values.next()) {
        (Some(text), None) if !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit()) => {
            Ok(text.parse().unwrap_or(u64::MAX))
        }
        _ => {
            Err(Refusal::bad_request(format!("this request needs one header {name}, with a number of bytes")))
        }
    }
}

fn is_upsert(headers: &HeaderMap) -> Result<bool, Refusal> {
    match headers.get("x-upsert").map(|value| value.as_bytes().to_ascii_lowercase()).as_deref() {
        Some(b"true") => Ok(true),
        Some(b"false") | None => Ok(false),
        Some(_) => Err(Refusal::bad_request("x-upsert is true or false".to_owned())),
    }
}

fn check_body_type(headers: &HeaderMap) -> Result<(), Refusal> {
    let given = headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok()).unwrap_or_default();
    let essence = given.split(';').next().unwrap_or_default().trim();
    if essence.eq_ignore_ascii_case(BODY_TYPE) { Ok(()) } else { Err(Refusal::BODY_TYPE) }
}
