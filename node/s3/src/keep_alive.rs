//! Copies and completions can outlast a client's read timeout. As in S3, a slow one gets a 200 and whitespace, and then
//! its result or its error.

use std::convert::Infallible;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::{StreamExt as _, stream};
use http::HeaderValue;
use http_body::Frame;
use http_body_util::StreamBody;
use s3s::HttpResponse;
use tokio::time::timeout;

const SILENT_MAX: Duration = Duration::from_secs(5);
const DECLARATION: &[u8] = br#"<?xml version="1.0" encoding="UTF-8"?>"#;

/// `may_begin`: whether the request has been validated, and is one of those.
pub(crate) async fn respond(
    mut response: BoxFuture<'static, HttpResponse>,
    may_begin: impl Fn() -> bool,
) -> HttpResponse {
    loop {
        match timeout(SILENT_MAX, &mut response).await {
            Ok(response) => return response,
            Err(_) if may_begin() => break,
            Err(_) => {}
        }
    }
    let rest = stream::unfold(Some(response), async |response| {
        let mut response = response?;
        let Ok(ended) = timeout(SILENT_MAX, &mut response).await else {
            return Some((Bytes::from_static(b" "), Some(response)));
        };
        let xml = ended.body().bytes().unwrap_or_default();
        Some((xml.slice_ref(xml.strip_prefix(DECLARATION).unwrap_or(&xml)), None))
    });
    let frames = stream::iter([Bytes::from_static(DECLARATION)])
        .chain(rest)
        .map(|data| Ok::<_, Infallible>(Frame::data(data)));
    let mut response = HttpResponse::new(s3s::Body::http_body_unsync(StreamBody::new(frames)));
    response.headers_mut().insert("content-type", HeaderValue::from_static("application/xml"));
    response.headers_mut().insert("x-accel-buffering", HeaderValue::from_static("no"));
    response
}

#[cfg(test)]
mod tests {
    use http_body_util::BodyExt as _;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_late_error_is_one_xml_document_inside_a_200() {
        for (may_begin, status, padding) in [(true, 200, "  "), (false, 400, "")] {
            let late = async {
                tokio::time::sleep(Duration::from_secs(17)).await;
                s3s::s3_error!(InvalidPart, "late").to_http_response().unwrap()
            };
            let response = respond(Box::pin(late), || may_begin).await;
            assert_eq!(response.status(), status);
            assert_eq!(
                response.collect().await.unwrap().to_bytes(),
                [
                    DECLARATION,
                    padding.as_bytes(),
                    b"<Error><Code>InvalidPart</Code><Message>late</Message></Error>"
                ]
                .concat()
            );
        }
    }
}
