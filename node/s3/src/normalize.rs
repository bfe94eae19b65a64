//! Rewrites what AWS or MinIO accepts into what s3s does. It runs after the signature is verified, and removes that.

use bytes::Bytes;
use holdfast_core::headers::STORED_HEADERS;
use http::header::{AUTHORIZATION, RANGE};
use http::uri::PathAndQuery;
use http::{HeaderMap, HeaderName, request};
use node_http::reply::utf8;
use percent_encoding::{CONTROLS, utf8_percent_encode};
use s3s::dto::{Range, Timestamp, TimestampFormat};
use s3s::{S3Result, s3_error};

use super::parameters::Parameters;
use super::text;

/// The `x-amz-*` parameters of a presigned URL that belong to its signature.
const OF_SIGNATURE: [&str; 7] =
    ["algorithm", "content-sha256", "credential", "date", "expires", "signature", "signedheaders"];
/// Without a value, these mean nothing.
const OPTIONAL: [&str; 9] = [
    "encoding-type",
    "fetch-owner",
    "max-buckets",
    "max-keys",
    "max-parts",
    "max-uploads",
    "part-number-marker",
    "version-id-marker",
    "versionId",
];
const DATES: [&str; 4] = [
    "if-modified-since",
    "if-unmodified-since",
    "x-amz-copy-source-if-modified-since",
    "x-amz-copy-source-if-unmodified-since",
];

/// What goes to the handlers around s3s.
#[derive(Clone, Default)]
pub(crate) struct Aside {
    pub(crate) parameters: Parameters,
    /// The values of [`STORED_HEADERS`]. Empty: it has none.
    pub(crate) stored_headers: [String; 5],
}

pub(crate) fn request(parts: &mut request::Parts, parameters: Parameters, is_minio: bool) -> S3Result<Aside> {
    let headers = &mut parts.headers;
    if ["X-Amz-Signature", "Signature"].iter().any(|name| parameters.get(name).is_some()) {
        lift_parameters(headers, &parameters)?;
    }
    headers.remove(AUTHORIZATION);
    latin1_to_utf8(headers);
    let stored_headers = STORED_HEADERS.map(|name| {
        if text(headers, name).is_none() {
            return String::new();
        }
        let value = Vec::from_iter(
            headers.get_all(name).iter().map(|value| String::from_utf8_lossy(value.as_bytes())),
        )
        .join(",");
        headers.remove(name);
        value
    });
    // HTTP ignores a range or a date that it cannot use.
    if text(headers, "range").is_some_and(|range| Range::parse(range).is_err()) {
        headers.remove(RANGE);
    }
    for name in DATES {
        rewrite(headers, name, http_date);
    }
    // AWS reads a plus as a space, and MinIO as itself.
    let plus = if is_minio { "%2B" } else { "%20" };
    rewrite(headers, "x-amz-copy-source", |source| {
        Some(utf8_percent_encode(&source.replace('+', plus), CONTROLS).to_string())
    });
    if parts.uri.query().is_some() {
        let kept = parameters.iter().filter(|(name, value)| is_for_s3s(name, value));
        let query = form_urlencoded::Serializer::new(String::new()).extend_pairs(kept).finish();
        let target = [parts.uri.path(), if query.is_empty() { "" } else { "?" }, &query].concat();
        parts.uri = PathAndQuery::try_from(target).map_err(|_| s3_error!(InvalidURI))?.into();
    }
    Ok(Aside { parameters, stored_headers })
}

/// SDKs move `x-amz-*` headers into a presigned URL, where the signature covers them.
pub(crate) fn lift_parameters(headers: &mut HeaderMap, parameters: &Parameters) -> S3Result {
    for (name, value) in parameters.iter() {
        let is_header =
            amz_name(name).is_some_and(|rest| !OF_SIGNATURE.iter().any(|own| own.eq_ignore_ascii_case(rest)));
        // The JavaScript SDK presigns uploads with the checksum of an empty body.
        if is_header && !(name.eq_ignore_ascii_case("x-amz-checksum-crc32") && value == "AAAAAA==") {
            let (Ok(header), Some(value)) = (HeaderName::try_from(name), utf8(value)) else {
                return Err(s3_error!(InvalidArgument, "the parameter {name:?} is not a valid header"));
            };
            headers.entry(header).or_insert(value);
        }
    }
    Ok(())
}

/// Node.js and Python send header text as Latin-1. Answers whether there was any.
pub(crate) fn latin1_to_utf8(headers: &mut HeaderMap) -> bool {
    let mut has_any = false;
    for value in headers.values_mut().filter(|value| str::from_utf8(value.as_bytes()).is_err()) {
        let text = String::from_iter(value.as_bytes().iter().copied().map(char::from));
        (*value, has_any) = (utf8(&text).expect("only bytes above ASCII have changed"), true);
    }
    has_any
}

/// Clients send the parts of a Complete as ListParts gave them. Its XML has no free text, and CDATA is refused.
pub(crate) fn completion(xml: &[u8]) -> Bytes {
    let without = |xml: String, (start, end): (&str, &str)| {
        xml.split(start).map(|piece| piece.split_once(end).map_or(piece, |(_, rest)| rest)).collect()
    };
    [("<Size>", "</Size>"), ("<LastModified>", "</LastModified>")]
        .into_iter()
        .fold(String::from_utf8_lossy(xml).into_owned(), without)
        .into()
}

fn is_for_s3s(name: &str, value: &str) -> bool {
    let is_read_here = amz_name(name).is_some()
        || name.starts_with("response-")
        || ["AWSAccessKeyId", "Expires", "Signature"].contains(&name);
    !(is_read_here || value.is_empty() && OPTIONAL.contains(&name))
}

fn amz_name(name: &str) -> Option<&str> {
    name.split_at_checked(6).filter(|(start, _)| start.eq_ignore_ascii_case("x-amz-")).map(|(_, rest)| rest)
}

/// Removes the header if `change` gives no value. A repeated one stays, for s3s to refuse.
fn rewrite(headers: &mut HeaderMap, name: &'static str, change: impl FnOnce(&str) -> Option<String>) {
    let Some(old) = text(headers, name).filter(|_| headers.get_all(name).iter().count() == 1) else { return };
    match change(old).and_then(|new| utf8(&new)) {
        Some(new) => headers.insert(name, new),
        None => headers.remove(name),
    };
}

/// From any of HTTP's three forms, also with a day of one digit or another name for GMT, or from RFC 3339.
fn http_date(text: &str) -> Option<String> {
    let word = |word: &str| {
        if ["UTC", "UT", "+0000", "-0000"].contains(&word) { "GMT".to_owned() } else { format!("{word:0>2}") }
    };
    let usual = Vec::from_iter(text.split_whitespace().map(word)).join(" ");
    if Timestamp::parse(TimestampFormat::HttpDate, &usual).is_ok() {
        return Some(usual);
    }
    httpdate::parse_http_date(text)
        .ok()
        .or_else(|| humantime::parse_rfc3339(text).ok())
        .map(httpdate::fmt_http_date)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_form_of_a_date_means_the_same() {
        for text in [
            "Fri, 1 Sep 2028 01:01:01 +0000",
            "Friday, 01-Sep-28 01:01:01 GMT",
            "Fri Sep  1 01:01:01 2028",
            "2028-09-01T01:01:01Z",
        ] {
            assert_eq!(http_date(text).as_deref(), Some("Fri, 01 Sep 2028 01:01:01 GMT"), "{text}");
        }
        assert_eq!(http_date("0"), None);
    }
}
