//! A request's query, decoded once.

use std::borrow::Cow;

use http::Uri;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC};
use s3s::{S3Result, s3_error};

/// What AWS percent-encodes in a query, and in a path.
pub(crate) const IN_QUERY: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');
pub(crate) const IN_PATH: &AsciiSet = &IN_QUERY.remove(b'/');
/// Far more than a request has use for, and far fewer than a header map holds.
const PARAMETERS_MAX: usize = 200;

/// Sorted by name, each name but `events` once.
#[derive(Clone, Default)]
pub(crate) struct Parameters(Vec<(String, String)>);

impl Parameters {
    pub(crate) fn of(uri: &Uri) -> S3Result<Self> {
        let pairs = form_urlencoded::parse(uri.query().unwrap_or_default().as_bytes());
        let mut pairs = Vec::from_iter(pairs.into_owned().take(PARAMETERS_MAX + 1));
        pairs.sort_unstable();
        if pairs.len() > PARAMETERS_MAX
            || !pairs.is_sorted_by(|one, next| one.0 < next.0 || one.0 == "events")
        {
            return Err(s3_error!(
                InvalidArgument,
                "a URL has at most {PARAMETERS_MAX} parameters, each once"
            ));
        }
        Ok(Self(pairs))
    }

    pub(crate) fn get(&self, wanted: &str) -> Option<&str> {
        self.iter().find(|(name, _)| *name == wanted).map(|(_, value)| value)
    }

    /// The SHA-256 that a presigned URL demands of its body.
    pub(crate) fn payload_hash(&self) -> Option<&str> {
        let (_, hash) = self.iter().find(|(name, _)| name.eq_ignore_ascii_case("x-amz-content-sha256"))?;
        Some(hash).filter(|hash| *hash != "UNSIGNED-PAYLOAD")
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(name, value)| (&**name, &**value))
    }
}

/// The parameters that may choose an operation. It spares decoding those of a presigned URL, which are most of its query.
pub(crate) fn without_signature(uri: &Uri) -> impl Iterator<Item = (Cow<'_, str>, Cow<'_, str>)> {
    let pairs = uri.query().unwrap_or_default().split('&');
    pairs.filter(|pair| !pair.starts_with("X-Amz-")).flat_map(|pair| form_urlencoded::parse(pair.as_bytes()))
}
