//! An upload's URL: `/_tus/BUCKET/ID/KEY`, with the key in base64url, which no proxy or client normalizes.

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use holdfast_core::error::{Code, Error};
use holdfast_core::ids::{ObjectName, UploadId};
use http::request;
use http::uri::Authority;

use super::refusal::Refusal;

const ROOT: &str = "/_tus";

/// What an upload's URL names.
#[derive(PartialEq, Debug)]
pub(super) struct UploadAddress {
    pub(super) name: ObjectName,
    pub(super) id: UploadId,
}

impl UploadAddress {
    /// `None`: the path is the endpoint itself.
    pub(super) fn parse(path: &str) -> Result<Option<Self>, Error> {
        let below = path.strip_prefix(ROOT).unwrap_or(path).trim_start_matches('/');
        if below.is_empty() {
            return Ok(None);
        }
        let parse = || {
            let (bucket, rest) = below.split_once('/')?;
            let (id, key) = rest.split_once('/')?;
            let key = String::from_utf8(BASE64_URL_SAFE_NO_PAD.decode(key).ok()?).ok()?;
            Some(Self { name: ObjectName::new(bucket, &key).ok()?, id: id.parse().ok()? })
        };
        parse().map(Some).ok_or(Error::new(Code::NotFound, "there is no such upload"))
    }

    /// `base_url` is from [`base_url`].
    pub(super) fn url_under(&self, base_url: &str) -> String {
        let key = BASE64_URL_SAFE_NO_PAD.encode(self.name.key.as_str());
        format!("{base_url}{ROOT}/{}/{}/{key}", self.name.bucket, self.id)
    }
}

/// The node as the client has addressed it. Some clients cannot resolve a relative `Location`.
///
/// A proxy's headers count whoever sends them. They change only the sender's own answer, and to ignore those of a proxy that
/// nobody has declared would make the client send its token without TLS.
pub(super) fn base_url(parts: &request::Parts, is_https: bool) -> Result<String, Refusal> {
    // Each proxy of a chain may add its own value. The first is the client's.
    let first = |name: &str| {
        let line = parts.headers.get(name)?.to_str().unwrap_or("\u{fffd}");
        line.split(',').next().map(str::trim)
    };
    let scheme =
        first("x-forwarded-proto").unwrap_or(if is_https { "https" } else { "http" }).to_ascii_lowercase();
    let own_host = parts.uri.authority().map(Authority::as_str).or_else(|| first("host"));
    let host = first("x-forwarded-host").or(own_host).unwrap_or_default();
    let prefix = first("x-forwarded-prefix").unwrap_or_default().trim_end_matches('/');

    let is_scheme = scheme == "http" || scheme == "https";
    let is_host = host.parse::<Authority>().is_ok() && !host.contains('@');
    let is_plain = prefix.bytes().all(|byte| byte.is_ascii_graphic() && !b"?#\\".contains(&byte));
    let is_prefix = is_plain && (prefix.is_empty() || prefix.starts_with('/'));
    if is_scheme && is_host && is_prefix {
        return Ok(format!("{scheme}://{host}{prefix}"));
    }
    Err(Refusal::bad_request(
        "Host, X-Forwarded-Host, X-Forwarded-Proto or X-Forwarded-Prefix is malformed".to_owned(),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_names_its_upload_whatever_the_key() {
        let address =
            UploadAddress { name: ObjectName::new("photos", "a//ü ?#%2F/").unwrap(), id: UploadId(7) };
        assert_eq!(UploadAddress::parse(&address.url_under("")), Ok(Some(address)));
        assert_eq!(UploadAddress::parse("/_tus/"), Ok(None));
        assert!(UploadAddress::parse("/_tus/photos/7/a").is_err());
    }
}
