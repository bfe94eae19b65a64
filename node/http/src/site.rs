//! A website's responses. Its pages run without the sandbox of `/o/`, so nothing else is served at its domain.

use std::sync::Arc;

use holdfast_core::error::Error;
use holdfast_core::record::Object;
use holdfast_core::site::{Answer, Request, is_domain, is_hashed, sniffed_type};
use http::header::{
    ACCEPT, ACCEPT_ENCODING, ALLOW, CACHE_CONTROL, CONTENT_TYPE, ETAG, HOST, IF_MATCH, IF_NONE_MATCH,
    LOCATION, RANGE, VARY, X_CONTENT_TYPE_OPTIONS,
};
use http::{HeaderMap, HeaderName, HeaderValue, Method, Response, StatusCode, Uri, request};
use node_objects::{Charge, Found, ObjectApi, Opened, Site, SiteReply};
use percent_encoding::percent_decode_str;
use tonic::body::Body;

use crate::caching::stored;
use crate::caller::context_of;
use crate::conditional::{Tags, is_modified};
use crate::negotiation::lists;
use crate::read::{content_headers, contents, hex, wanted_spans};
use crate::reply::{self, ascii};

/// What a response's cache headers may come from.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Caching {
    /// `_headers` overrides the node's choice.
    ByPath,
    /// A page stands in for a missing one. `_headers` counts, unless it would keep that page for good.
    StandIn,
    /// The response is not what its path names, such as a 404 under `/assets/*`, so that path's lifetime must not apply.
    Own,
}

/// The request's host, if a site can have that.
pub fn domain_of<B>(request: &http::Request<B>) -> Option<String> {
    domain_in(request.uri(), request.headers())
}

/// `charge` has [`crate::read::OBJECT_BYTES`] reserved.
pub async fn answer(
    api: &Arc<ObjectApi>,
    site: &Site,
    parts: &request::Parts,
    charge: &Arc<Charge>,
) -> Result<Response<Body>, Error> {
    if !matches!(parts.method, Method::GET | Method::HEAD) {
        let mut response = reply::text(StatusCode::METHOD_NOT_ALLOWED, "This is a static website.\n");
        response.headers_mut().insert(ALLOW, HeaderValue::from_static("GET, HEAD"));
        return Ok(response);
    }
    let headers = &parts.headers;
    let request = Request {
        host: &domain_in(&parts.uri, headers).unwrap_or_default(),
        path: &percent_decode_str(parts.uri.path().trim_start_matches('/')).decode_utf8_lossy(),
        query: parts.uri.query().unwrap_or_default(),
        is_navigation: lists(headers, &ACCEPT, "text/html")
            .then_some(true)
            .or(headers.get("sec-fetch-dest").map(|dest| dest == "document")),
        takes_gzip: lists(headers, &ACCEPT_ENCODING, "gzip") && !headers.contains_key(RANGE),
    };
    let SiteReply { found, headers: of_path } =
        api.open_site(&context_of(&parts.extensions), site, request).await?;
    let (mut response, caching) = match found {
        Found::Nothing => (reply::text(StatusCode::NOT_FOUND, "Not found.\n"), Caching::Own),
        Found::Redirect { location, status } => (redirect(status_of(status), &location), Caching::Own),
        Found::Object(_, Answer::Folder) => (to_other_slash(&parts.uri, "./", "/"), Caching::Own),
        Found::Object(_, Answer::Page) => (to_other_slash(&parts.uri, "../", ""), Caching::Own),
        Found::Object(opened, answer) => {
            let response =
                Box::pin(file(api, parts, charge, &opened, Served { request, answer, of_path: &of_path }))
                    .await?;
            let is_served = response.status().is_success() || response.status() == StatusCode::NOT_MODIFIED;
            let stands_in = answer != Answer::File && is_html(opened.object());
            let caching = match (is_served, stands_in) {
                (true, false) => Caching::ByPath,
                (true, true) if request.names_page() => Caching::StandIn,
                _ => Caching::Own,
            };
            (response, caching)
        }
    };
    add_headers(response.headers_mut(), of_path, caching);
    Ok(response)
}

/// Why a file is served.
struct Served<'a> {
    request: Request<'a>,
    answer: Answer,
    /// What `_headers` gives the path.
    of_path: &'a [(String, String)],
}

async fn file(
    api: &Arc<ObjectApi>,
    parts: &request::Parts,
    charge: &Arc<Charge>,
    opened: &Opened,
    Served { request, answer, of_path }: Served<'_>,
) -> Result<Response<Body>, Error> {
    let status = if let Answer::Substitute(status) = answer { status_of(status) } else { StatusCode::OK };
    let is_found = status == StatusCode::OK;
    let is_head = parts.method == Method::HEAD;
    let object = opened.object();
    // Dates do not count: a rollback takes them back.
    let hash = tag_of(object, of_path);
    let matches = |name, weak| {
        Tags::parse(&parts.headers, name)
            .map(|tags| tags.filter(|_| is_found).map(|tags| tags.matches(&hash, weak)))
    };
    let mut response = match is_modified(matches(&IF_MATCH, false)?, matches(&IF_NONE_MATCH, true)?, |_| None)
    {
        None => return Ok(reply::empty(StatusCode::PRECONDITION_FAILED)),
        Some(false) => reply::empty(StatusCode::NOT_MODIFIED),
        Some(true) => {
            let spans = wanted_spans(&parts.headers, &hash).filter(|_| is_found && !is_head);
            let mut response =
                contents(api, &context_of(&parts.extensions), opened, spans, is_head, charge).await?;
            let is_untyped = object.content_type == "application/octet-stream";
            if is_untyped && let Some(sniffed) = sniffed_type(request.path, &object.body().inline_or_empty())
            {
                response.headers_mut().entry(CONTENT_TYPE).or_insert(HeaderValue::from_static(sniffed));
            }
            content_headers(response.headers_mut(), object);
            response
        }
    };
    let caching = if is_found {
        response.headers_mut().insert(ETAG, ascii(["\"", &hash, "\""].concat()));
        let is_fixed = answer == Answer::File && is_hashed(request.path) && !is_html(object);
        let default = if is_fixed { "public, max-age=31536000, immutable" } else { "no-cache" };
        stored(object, "cache-control").unwrap_or(HeaderValue::from_static(default))
    } else {
        *response.status_mut() = status;
        HeaderValue::from_static("no-store")
    };
    let headers = response.headers_mut();
    headers.insert(CACHE_CONTROL, caching);
    headers.insert(VARY, HeaderValue::from_static("accept-encoding"));
    headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    Ok(response)
}

/// The contents' hash, which outlasts a deploy. It also covers the path's headers, since a 304 cannot take one back.
fn tag_of(object: &Object, of_path: &[(String, String)]) -> String {
    if of_path.is_empty() {
        return hex(&object.hash);
    }
    let mut hasher = blake3::Hasher::new();
    hasher.update(&object.hash);
    for (name, value) in of_path {
        hasher.update(format!("{name}: {value}\n").as_bytes());
    }
    hex(hasher.finalize().as_bytes())
}

/// Adds what `_headers` gives the path. Its `Vary` adds to the node's, and its other headers replace the node's.
fn add_headers(headers: &mut HeaderMap, of_path: Vec<(String, String)>, caching: Caching) {
    let has_ranges =
        headers.get(CONTENT_TYPE).is_some_and(|it| it.as_bytes().starts_with(b"multipart/byteranges"));
    for (name, value) in of_path {
        let is_lifetime = name.ends_with("cache-control") || name == "expires";
        let is_type = name == "content-type";
        let is_skipped = match caching {
            Caching::ByPath => false,
            Caching::StandIn => is_lifetime && value.contains("immutable"),
            Caching::Own => is_lifetime || is_type || name == "content-disposition",
        };
        if is_skipped || is_type && has_ranges {
            continue;
        }
        let (Ok(name), Some(value)) = (HeaderName::try_from(name), reply::utf8(&value)) else {
            continue;
        };
        if name == VARY || name == http::header::SET_COOKIE {
            headers.append(name, value);
        } else {
            headers.insert(name, value);
        }
    }
}

/// Relative, so that no path can name another host; and temporary, since a later release may have another file there.
fn to_other_slash(uri: &Uri, before: &str, after: &str) -> Response<Body> {
    let name = uri.path().trim_end_matches('/').rsplit('/').next().unwrap_or_default();
    let query = uri.query().map(|query| format!("?{query}")).unwrap_or_default();
    redirect(StatusCode::FOUND, &format!("{before}{name}{after}{query}"))
}

/// Browsers would keep a permanent redirect for good, also after the rule is removed.
fn redirect(status: StatusCode, location: &str) -> Response<Body> {
    let mut response = reply::empty(status);
    response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-cache"));
    response.headers_mut().extend(reply::utf8(location).map(|value| (LOCATION, value)));
    response
}

fn domain_in(uri: &Uri, headers: &HeaderMap) -> Option<String> {
    let host = uri.host().or_else(|| headers.get(HOST)?.to_str().ok()?.split(':').next())?;
    Some(host.trim_end_matches('.')).filter(|host| is_domain(host)).map(str::to_ascii_lowercase)
}

fn is_html(object: &Object) -> bool {
    object.content_type.starts_with("text/html")
}

fn status_of(number: u16) -> StatusCode {
    StatusCode::from_u16(number).expect("the rules have only known statuses")
}
