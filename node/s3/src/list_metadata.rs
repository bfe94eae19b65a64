//! MinIO's `metadata=true`, which adds each object's metadata and tags to a listing. s3s has no fields for them.

use std::fmt::Write as _;

use holdfast_core::access::Verb;
use holdfast_core::headers::without_attributes;
use holdfast_core::ids::{BucketName, ObjectKey};
use holdfast_core::record::Object;

use super::calls::Call;
use super::tags;

/// The closing tag of a listing's entries, and the XML to put before each.
#[derive(Clone)]
pub(crate) struct ListedMetadata(pub(crate) &'static str, pub(crate) Vec<String>);

/// The XML for one entry. `None`: the request does not ask for it.
pub(crate) fn of(
    call: &Call,
    bucket: &BucketName,
    key: &ObjectKey,
    object: Option<&Object>,
) -> Option<String> {
    call.aside.parameters.get("metadata").filter(|value| value.eq_ignore_ascii_case("true"))?;
    let Some(object) = object.filter(|object| !object.is_marker()) else { return Some(String::new()) };
    let mut fields = without_attributes(object.headers.clone());
    fields.insert("content-type".to_owned(), object.content_type.clone());
    fields.extend(
        object.metadata.iter().filter_map(|(name, value)| Some((element_name(name)?, value.clone()))),
    );
    let mut xml = "<UserMetadata>".to_owned();
    for (name, value) in fields {
        write!(xml, "<{name}>{}</{name}>", escaped(&value)).ok();
    }
    xml += "</UserMetadata>";
    if call.buckets().is_in_scope(bucket, Some(key.as_str()), &[Verb::Read])
        && call.may("GetObjectTagging", bucket, key.as_str())
    {
        let tags = tags::of_object(object).into_iter().filter_map(|tag| tag.key.zip(tag.value));
        let query = form_urlencoded::Serializer::new(String::new()).extend_pairs(tags).finish();
        xml.extend((!query.is_empty()).then(|| format!("<UserTags>{}</UserTags>", escaped(&query))));
    }
    Some(xml)
}

/// Keys are escaped, so they hold no closing tag.
pub(crate) fn insert(mut response: s3s::HttpResponse) -> s3s::HttpResponse {
    let added = response.extensions_mut().remove::<ListedMetadata>().filter(|added| !added.1.is_empty());
    let Some(ListedMetadata(end, added)) = added else { return response };
    response.map(|body| {
        let xml = String::from_utf8_lossy(&body.bytes().unwrap_or_default()).into_owned();
        let ends = added.into_iter().map(|added| added + end).chain([String::new()]);
        xml.split(end).zip(ends).map(|(entry, end)| entry.to_owned() + &end).collect::<String>().into()
    })
}

/// In Go's spelling of headers, by which clients look it up. `None`: XML has no such name.
fn element_name(name: &str) -> Option<String> {
    name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte)).then_some(())?;
    let words = name.split_inclusive('-').map(|word| word[..1].to_ascii_uppercase() + &word[1..]);
    Some("X-Amz-Meta-".to_owned() + &words.collect::<String>())
}

pub(crate) fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace(char::is_control, " ")
}
