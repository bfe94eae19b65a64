//! Folder links, `/_s/{bucket}/{token}/{path…}`. The token is in the path, so the relative URLs of a playlist keep it.

mod archive;
mod page;

use std::sync::Arc;

use holdfast_core::error::{Code, Error};
use holdfast_core::ids::{BucketName, ObjectName};
use holdfast_core::listing::{LIST_LIMIT_MAX, Listing, Query};
use http::{Response, StatusCode};
use node_http::reply;
use node_http::view::{parameter, view_of};
use node_objects::{Charge, ObjectApi, RequestContext};
use serde_json::json;
use tonic::body::Body;

use page::FolderPage;

/// An entry's name and links can take eleven times the bytes of its key, and the page must fit a listing's memory.
const INDEX_ENTRIES: usize = 250;
/// A folder of up to 1,000 entries whose keys have no more bytes than this is one page, so that all of it is in natural order.
const WHOLE_FOLDER_KEY_BYTES_MAX: usize = 128 << 10;

/// A request for a path that ends with a slash.
pub(super) struct FolderRequest<'a> {
    pub(super) folder: ObjectName,
    pub(super) query: Option<&'a str>,
    pub(super) is_navigation: bool,
}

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

/// One page of a folder's names, without owners, metadata or the folder's own path. With `?download`, all its files.
pub(super) async fn index(
    api: &Arc<ObjectApi>,
    context: &RequestContext,
    FolderRequest { folder, query, is_navigation }: FolderRequest<'_>,
    charge: &Arc<Charge>,
) -> Result<Response<Body>, Error> {
    if parameter(query, "download").is_some() {
        return Box::pin(archive::download(api, context, folder, query, charge)).await;
    }
    let prefix = folder.key.as_str();
    let after =
        parameter(query, "after").filter(|after| !after.is_empty()).map(|after| [prefix, &after].concat());
    let list = async |limit| {
        api.list(context, Query::new(folder.bucket.clone(), prefix, Some("/"), after.as_deref(), limit)?)
            .await
    };
    let mut page = list(LIST_LIMIT_MAX).await?;
    if is_navigation && !fits_one_page(&page) {
        drop(page);
        page = list(INDEX_ENTRIES).await?;
    }
    let folders = Vec::from_iter(page.prefixes.iter().map(|key| &key[prefix.len()..]));
    let files = page.objects.iter().map(|(key, _, object)| (&key.as_str()[prefix.len()..], object));
    let files = Vec::from_iter(files.filter(|(name, _)| !name.is_empty()));
    let next_after = page.next_after.as_ref().and_then(|after| after.strip_prefix(prefix));
    if !is_navigation {
        let files = Vec::from_iter(files.iter().map(|(name, object)| {
            json!({ "name": name, "size": object.size, "content_type": object.content_type, "modified_unix_ms": object.modified_unix_ms })
        }));
        let json = json!({ "files": files, "folders": folders, "next_after": next_after });
        return Ok(reply::with_body(StatusCode::OK, "application/json", json.to_string().into()));
    }
    let shared = context.principal.folder().unwrap_or_default();
    let parent_bytes = shared.trim_end_matches('/').rfind('/').map_or(0, |slash| slash + 1);
    let page = FolderPage {
        path: &prefix[parent_bytes..],
        folders,
        files,
        next_after,
        is_continued: after.is_some(),
        thumbnail: api.thumbnail_options(context, &folder.bucket).await?,
        opens_originals: context.principal.folder_image().is_empty(),
    };
    Ok(page.into_response())
}

fn fits_one_page(listing: &Listing) -> bool {
    let of_files = listing.objects.iter().map(|(key, ..)| key.as_str().len());
    let key_bytes: usize = listing.prefixes.iter().map(String::len).chain(of_files).sum();
    listing.next_after.is_none() && key_bytes <= WHOLE_FOLDER_KEY_BYTES_MAX
}
