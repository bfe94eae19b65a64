//! An error as a page, for a person who has followed a link to an object.

use holdfast_core::error::{Code, Error, Reason};
use http::header::{ACCEPT, CONTENT_SECURITY_POLICY, CONTENT_TYPE, REFERRER_POLICY, X_CONTENT_TYPE_OPTIONS};
use http::{HeaderValue, Method, Request, Response};
use http_body_util::Full;
use node_env::trail::without_credentials;
use node_http::negotiation::lists;
use tonic::body::Body;

const POLICY: &str = "default-src 'none'; style-src 'unsafe-inline'; sandbox";
const STYLE: &str = ":root{color-scheme:light dark}body{font:1.1rem/1.5 system-ui,sans-serif;max-width:34rem;margin:20vh auto;\
    padding:0 1.5rem;overflow-wrap:anywhere}li{margin:.5rem 0}h1{font-size:1.5rem}small{opacity:.75}";

/// Whether a browser will show the response. `Accept` alone does not tell: Java's HTTP client lists HTML too.
pub(super) fn is_navigation<B>(request: &Request<B>) -> bool {
    let headers = request.headers();
    // Browsers send the first only over HTTPS and to localhost.
    let is_browser = headers.get("sec-fetch-mode").is_some_and(|mode| mode == "navigate")
        || headers.contains_key("upgrade-insecure-requests");
    is_browser && request.method() == Method::GET && lists(headers, &ACCEPT, "text/html")
}

/// The usual JSON, or for a navigation a page with the same status and headers.
pub(super) fn reply(error: &Error, is_navigation: bool) -> Response<Body> {
    let response = node_http::reply::error(error);
    if is_navigation {
        let (title, content) = page(error);
        as_page(response, title, &content)
    } else {
        response
    }
}

/// Makes a page without scripts the response's body. `content` is HTML.
pub(super) fn as_page(mut response: Response<Body>, title: &str, content: &str) -> Response<Body> {
    for (name, value) in [
        (CONTENT_TYPE, "text/html; charset=utf-8"),
        (CONTENT_SECURITY_POLICY, POLICY),
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (REFERRER_POLICY, "no-referrer"),
    ] {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    let title = escaped(title);
    let page = format!(
        "<!doctype html><html lang=\"en\"><meta charset=\"utf-8\"><meta name=\"viewport\" content=\"width=device-width\">\
         <title>{title}</title><style>{STYLE}</style><h1>{title}</h1>{content}</html>\n"
    );
    response.map(|_| Body::new(Full::from(page)))
}

/// For an element's content.
pub(super) fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
}

fn page(error: &Error) -> (&'static str, String) {
    const ASK: &str = "Ask the person who sent it for a new one.";
    let (title, advice) = match error.code {
        _ if error.reason == Some(Reason::Expired) => ("This link has expired", ASK),
        _ if error.reason == Some(Reason::Revoked) => ("This link was withdrawn", ASK),
        _ if error.reason == Some(Reason::Suspended) => {
            ("These files are being moved", "Try again later, or tell the person who sent the link.")
        }
        _ if error.reason == Some(Reason::PictureSize) => {
            ("This picture size is not available", "Open the link as you received it.")
        }
        Code::Unauthenticated | Code::Forbidden => {
            ("This link does not give access", "Check that it was copied completely, or ask for a new one.")
        }
        Code::NotFound => ("This file is not here", "It may have been deleted, renamed or replaced."),
        _ if error.code.retryable() => ("This file is not available right now", "Try again in a moment."),
        _ => ("This file cannot be shown", "The reason is below."),
    };
    // The message can contain a key, which the link's author chose.
    let cause = escaped(&without_credentials(&error.message));
    (title, format!("<p>{advice}</p><p><small>{}: {cause}</small></p>", error.code.name()))
}
