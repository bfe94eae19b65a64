//! Folder links, `/_s/{bucket}/{token}/{path…}`. The token is in the path, so the relative URLs of a playlist keep it.

use holdfast_core::error::{Code, Error};
use holdfast_core::ids::{BucketName, ObjectName};
use holdfast_core::listing::{LIST_LIMIT_MAX, Query};
use http::header::CONTENT_SECURITY_POLICY;
use http::{HeaderValue, Response, StatusCode};
use node_http::reply;
use node_http::view::{parameter, view_of};
use node_objects::{ObjectApi, RequestContext};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::json;
use tonic::body::Body;

use super::error_page::{as_page, escaped};

/// A link's text and target can take eight times the bytes of its key, and the page must fit a listing's memory.
const INDEX_ENTRIES: usize = 250;
/// A plain sandbox would block the download of a file that the browser cannot show.
const INDEX_POLICY: &str = "default-src 'none'; style-src 'unsafe-inline'; sandbox allow-downloads";

/// The key or prefix that a path below the caller's folder names. Errors for `.` and `..`, as for any key.
pub(super) fn resolve(
    context: &RequestContext,
    bucket: &BucketName,
    below: &str,
    query: Option<&str>,
) -> Result<ObjectName, Error> {
    view_of(query)?;
    let folder = context
        .principal
        .folder()
        .ok_or(Error::new(Code::Unauthenticated, "this is not a valid link to a folder"))?;
    Ok(ObjectName::new(bucket.as_str(), &[folder, below].concat())?)
}

/// One page of a folder's names, without owners, metadata or the folder's own path.
pub(super) async fn index(
    api: &ObjectApi,
    context: &RequestContext,
    folder: ObjectName,
    query: Option<&str>,
    is_navigation: bool,
) -> Result<Response<Body>, Error> {
    let (prefix, limit) = (folder.key.as_str(), if is_navigation { INDEX_ENTRIES } else { LIST_LIMIT_MAX });
    let after =
        parameter(query, "after").filter(|after| !after.is_empty()).map(|after| [prefix, &after].concat());
    let page =
        api.list(context, Query::new(folder.bucket, prefix, Some("/"), after.as_deref(), limit)?).await?;
    let folders = Vec::from_iter(page.prefixes.iter().map(|key| &key[prefix.len()..]));
    let files = page
        .objects
        .iter()
        .map(|(key, _, object)| (&key.as_str()[prefix.len()..], object))
        .filter(|(name, _)| !name.is_empty());
    let next = page.next_after.as_ref().and_then(|after| after.strip_prefix(prefix));
    if !is_navigation {
        let files = Vec::from_iter(files.map(|(name, object)| {
            json!({ "name": name, "size": object.size, "content_type": object.content_type, "modified_unix_ms": object.modified_unix_ms })
        }));
        let json = json!({ "files": files, "folders": folders, "next_after": next });
        return Ok(reply::with_body(StatusCode::OK, "application/json", json.to_string().into()));
    }
    let encoded = |name| utf8_percent_encode(name, const { &NON_ALPHANUMERIC.remove(b'/').remove(b'.') });
    let item = |name, note: &str| {
        format!("<li><a href=\"./{}\">{}</a> <small>{note}</small>", encoded(name), escaped(name))
    };
    let mut items = String::from_iter(folders.iter().map(|name| item(name, "")));
    items.extend(files.map(|(name, object)| item(name, &size_text(object.size))));
    items.extend(next.map(|after| format!("<li><a href=\"?after={}\">More…</a>", encoded(after))));
    let content = if items.is_empty() {
        "<p>There are no files here.</p>".to_owned()
    } else {
        format!("<ul>{items}</ul>")
    };
    let mut response =
        as_page(reply::empty(StatusCode::OK), prefix.rsplit('/').nth(1).unwrap_or_default(), &content);
    response.headers_mut().insert(CONTENT_SECURITY_POLICY, HeaderValue::from_static(INDEX_POLICY));
    Ok(response)
}

fn size_text(bytes: u64) -> String {
    if bytes < 1_000_000 {
        format!("{} kB", bytes.div_ceil(1000))
    } else {
        format!("{:.1} MB", bytes as f64 / 1e6)
    }
}
