//! The console at `/`: static files, embedded when the binary is built.

use std::sync::OnceLock;

use bytes::Bytes;
use http::header::{
    ACCEPT_ENCODING, CACHE_CONTROL, CONTENT_ENCODING, CONTENT_SECURITY_POLICY, CONTENT_TYPE, ETAG,
    IF_NONE_MATCH, REFERRER_POLICY, VARY, X_CONTENT_TYPE_OPTIONS,
};
use http::{HeaderMap, HeaderValue, Response, StatusCode};
use http_body_util::Full;
use tonic::body::Body;

use crate::negotiation::lists;

/// Path from `/` and content, sorted by path.
pub type Files = &'static [(&'static str, &'static [u8])];

/// Lists the issuers that the console offers. The front end answers it from the settings.
pub const SIGN_IN: &str = "/_console/sign-in.json";

static FILES: OnceLock<Files> = OnceLock::new();

/// The console's build compresses its files beforehand. Each coding with its file ending, the smaller first.
const CODINGS: [(&str, &str); 2] = [("br", "br"), ("gzip", "gz")];
/// The rest of such a folder's name is a hash of its files.
const HASHED: &str = "/_console/v-";

/// What `/` says when there is nothing to show.
const NOT_BUILT: &str =
    "The console is not in this binary: run `cargo xtask page`, then build the node again.\n";
/// Own scripts only, and wasm; the page talks to every node of the cluster and shows pictures from there.
const PAGE_POLICY: HeaderValue = HeaderValue::from_static(
    "default-src 'self'; script-src 'self' 'wasm-unsafe-eval'; connect-src *; img-src * blob: data:; \
     media-src * blob:; object-src 'none'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
);

/// Sets the console of this process, once. The binary's crate embeds it, so that an edit of the console rebuilds only that.
pub fn install(files: Files) {
    FILES.get_or_init(|| files);
}

/// Whether `path` is the page's. Browsers ask for the icon by themselves.
pub fn has(path: &str) -> bool {
    matches!(path, "/" | "/favicon.ico" | SIGN_IN) || file(path).is_some()
}

/// Answers `GET` or `HEAD` of `path`.
pub fn answer(path: &str, headers: &HeaderMap) -> Response<Body> {
    let wanted = if path == "/" { "/index.html" } else { path };
    let Some(plain) = file(wanted) else {
        let text = if path == "/" { NOT_BUILT } else { "Not found. Objects are at /o/{bucket}/{key}.\n" };
        let mut response = Response::new(Body::new(Full::new(Bytes::from_static(text.as_bytes()))));
        *response.status_mut() = StatusCode::NOT_FOUND;
        response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("text/plain; charset=utf-8"));
        return response;
    };
    let mut codings = CODINGS.into_iter().filter(|(coding, _)| lists(headers, &ACCEPT_ENCODING, coding));
    let compressed =
        codings.find_map(|(coding, ending)| Some((coding, file(&format!("{wanted}.{ending}"))?)));
    let content = compressed.map_or(plain, |(_, content)| content);
    let tag = format!("\"{}\"", &blake3::hash(content).to_hex()[..16]);
    let known = headers.get(IF_NONE_MATCH).and_then(|value| value.to_str().ok());
    let mut response = if known.is_some_and(|known| known.contains(&tag)) {
        let mut response = Response::new(Body::empty());
        *response.status_mut() = StatusCode::NOT_MODIFIED;
        response
    } else {
        Response::new(Body::new(Full::new(Bytes::from_static(content))))
    };
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(content_type(wanted)));
    headers.insert(ETAG, HeaderValue::from_str(&tag).expect("hex in quotes is a header value"));
    let caching = if wanted.starts_with(HASHED) { "public, max-age=31536000, immutable" } else { "no-cache" };
    headers.insert(CACHE_CONTROL, HeaderValue::from_static(caching));
    headers.extend(compressed.map(|(coding, _)| (CONTENT_ENCODING, HeaderValue::from_static(coding))));
    headers.insert(VARY, HeaderValue::from_static("accept-encoding"));
    headers.insert(CONTENT_SECURITY_POLICY, PAGE_POLICY);
    headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    headers.insert(REFERRER_POLICY, HeaderValue::from_static("no-referrer"));
    response
}

fn file(path: &str) -> Option<&'static [u8]> {
    let files = FILES.get()?;
    files.binary_search_by(|(name, _)| (*name).cmp(path)).ok().map(|at| files[at].1)
}

fn content_type(name: &str) -> &'static str {
    match name.rsplit_once('.').map_or("", |(_, extension)| extension) {
        "html" => "text/html; charset=utf-8",
        "js" | "mjs" => "text/javascript; charset=utf-8",
        "css" => "text/css; charset=utf-8",
        // Browsers compile while it streams only with exactly this type.
        "wasm" => "application/wasm",
        "json" | "map" => "application/json",
        "svg" => "image/svg+xml",
        "txt" => "text/plain; charset=utf-8",
        _ => mime_guess::from_path(name).first_raw().unwrap_or("application/octet-stream"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_root_always_answers() {
        assert_eq!(answer("/", &HeaderMap::new()).status(), StatusCode::NOT_FOUND);
        install(&[("/index.html", b"<p>")]);
        assert_eq!(answer("/", &HeaderMap::new()).status(), StatusCode::OK);
        assert_eq!(answer("/no/such", &HeaderMap::new()).status(), StatusCode::NOT_FOUND);
    }
}
