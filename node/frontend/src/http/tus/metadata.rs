//! `Upload-Metadata`: which object an upload becomes. The names are Supabase's, and unknown ones are the client's own.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::alphabet::STANDARD;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use holdfast_core::error::Error;
use holdfast_core::ids::ObjectName;
use http::HeaderMap;
use node_objects::{Head, check_head};
use serde_json::Value;

use super::UPLOAD_METADATA;
use super::refusal::Refusal;

/// Above the longest key with the most metadata that an object can have, in base64.
const HEADER_BYTES_MAX: usize = 16 << 10;
/// The directives of a response's `Cache-Control`.
const DIRECTIVES: [&str; 12] = [
    "max-age",
    "s-maxage",
    "no-cache",
    "no-store",
    "no-transform",
    "public",
    "private",
    "immutable",
    "must-revalidate",
    "proxy-revalidate",
    "stale-while-revalidate",
    "stale-if-error",
];
/// Some clients leave the padding out.
const BASE64: GeneralPurpose = GeneralPurpose::new(
    &STANDARD,
    GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent),
);

/// The object that a creation describes.
pub(super) struct NewFile {
    pub(super) name: ObjectName,
    pub(super) head: Head,
    /// The header as it came, which a `HEAD` must repeat.
    pub(super) description: String,
}

/// The header's decoded values, by name.
struct Pairs<'a>(BTreeMap<&'a str, Vec<u8>>);

impl NewFile {
    pub(super) fn parse(headers: &HeaderMap) -> Result<Self, Refusal> {
        let lines = headers.get_all(UPLOAD_METADATA).iter().map(|line| line.to_str());
        let lines: Vec<_> = lines.collect::<Result<_, _>>().map_err(|_| malformed("it is not ASCII"))?;
        let description = lines.join(",");
        if description.len() > HEADER_BYTES_MAX {
            return Err(malformed("it is over 16 KiB"));
        }
        let pairs = Pairs::parse(&description)?;
        let (Some(bucket), Some(key)) = (pairs.text("bucketName")?, pairs.text("objectName")?) else {
            return Err(malformed("it needs bucketName and objectName"));
        };
        let name = ObjectName::new(bucket, key).map_err(Error::from)?;
        let content_type = pairs.text("contentType")?.or(pairs.text("filetype")?).unwrap_or_default();
        let metadata = pairs.text("metadata")?.map(user_metadata).transpose()?;
        let cache_control = pairs.text("cacheControl")?.map(cache_control).transpose()?;
        let stored = cache_control.map(|value| ("cache-control".to_owned(), value));
        let head = check_head(
            &name,
            content_type.to_owned(),
            metadata.unwrap_or_default(),
            stored.into_iter().collect(),
        );
        Ok(Self { head: head.map_err(Error::from)?, name, description })
    }
}

impl<'a> Pairs<'a> {
    fn parse(header: &'a str) -> Result<Self, Refusal> {
        let mut pairs = BTreeMap::new();
        for pair in header.split(',').map(str::trim).filter(|pair| !pair.is_empty()) {
            let (name, encoded) = pair.split_once(' ').unwrap_or((pair, ""));
            let value = BASE64.decode(encoded).map_err(|_| malformed(&format!("{name:?} is not base64")))?;
            if pairs.insert(name, value).is_some() {
                return Err(malformed(&format!("it has {name:?} twice")));
            }
        }
        Ok(Self(pairs))
    }

    /// An empty value counts as none: browsers give unknown files an empty type.
    fn text(&self, name: &str) -> Result<Option<&str>, Refusal> {
        let value = self.0.get(name).filter(|value| !value.is_empty());
        value
            .map(|value| str::from_utf8(value).map_err(|_| malformed(&format!("{name} is not UTF-8"))))
            .transpose()
    }
}

/// Supabase's apps send numbers, booleans and names in camel case. Names are stored in lower case, as S3's are.
fn user_metadata(json: &str) -> Result<BTreeMap<String, String>, Refusal> {
    let given: BTreeMap<String, Value> =
        serde_json::from_str(json).map_err(|_| malformed("metadata is not a JSON object"))?;
    let mut metadata = BTreeMap::new();
    for (name, value) in given {
        let text = if let Value::String(text) = value { text } else { value.to_string() };
        if metadata.insert(name.to_ascii_lowercase(), text).is_some() {
            return Err(malformed(&format!("metadata has {name:?} twice, in another case")));
        }
    }
    Ok(metadata)
}

/// From seconds, or from the header's own value.
fn cache_control(text: &str) -> Result<String, Refusal> {
    let is_directive =
        |directive: &str| DIRECTIVES.contains(&directive.trim().split('=').next().unwrap_or_default());
    match text.parse::<u32>() {
        Ok(seconds) => Ok(format!("max-age={seconds}")),
        Err(_) if text.split(',').all(is_directive) => Ok(text.to_owned()),
        Err(_) => Err(malformed("cacheControl is neither a number of seconds, nor a value such as no-cache")),
    }
}

fn malformed(cause: &str) -> Refusal {
    Refusal::bad_request(format!("bad Upload-Metadata: {cause}"))
}
