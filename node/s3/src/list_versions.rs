//! ListObjectVersions.

use holdfast_core::listing::Query;
use holdfast_core::versions::{Entry, UndoPolicy, VersionId};
use node_objects::{ListedVersion, Position, VersionPage};
use s3s::dto::*;
use s3s::{S3Result, s3_error};
use tokio::time::Instant;

use super::attributes::{etag, precise_timestamp};
use super::buckets::owner;
use super::calls::Call;
use super::error::OrS3 as _;
use super::list::Scope;
use super::list_metadata::{self, ListedMetadata};

/// Which of a response's `Version` elements are delete markers. s3s would write all markers before all versions, and clients
/// rely on one order.
#[derive(Clone)]
struct Markers(Vec<bool>);

pub(crate) async fn list_object_versions(
    call: &mut Call,
    input: ListObjectVersionsInput,
) -> S3Result<ListObjectVersionsOutput> {
    let scope = Scope::new(
        &input.bucket,
        input.prefix,
        input.delimiter,
        input.max_keys,
        input.encoding_type.as_ref(),
    )?;
    let (key_marker, id_marker) =
        (input.key_marker.unwrap_or_default(), input.version_id_marker.unwrap_or_default());
    let version = (!id_marker.is_empty()).then(|| id_marker.parse()).transpose().or_s3()?;
    if key_marker.is_empty() && version.is_some_and(|id| id != VersionId::Null) {
        return Err(s3_error!(InvalidArgument, "a version-id-marker needs a key-marker"));
    }
    let from = (!key_marker.is_empty()).then(|| Position { after: key_marker.clone(), version });
    let VersionPage { versions, prefixes, next } = full_page(call, &scope, from).await?;
    let next_id = |next: &Position| {
        let last = versions.last().filter(|last| last.key.as_str() == next.after);
        next.version.or(last.map(|last| last.id)).unwrap_or_default().to_string()
    };
    call.response_extensions
        .insert(Markers(versions.iter().map(|it| it.entry.as_ref().is_some_and(Entry::is_marker)).collect()));
    let metadata = versions
        .iter()
        .filter_map(|it| {
            list_metadata::of(call, &scope.bucket, &it.key, it.entry.as_ref().map(|entry| &entry.object))
        })
        .collect();
    call.response_extensions.insert(ListedMetadata("</Version>", metadata));
    Ok(ListObjectVersionsOutput {
        name: Some(input.bucket),
        prefix: Some(scope.encode(&scope.prefix)),
        delimiter: scope.shown_delimiter(),
        key_marker: Some(scope.encode(&key_marker)),
        version_id_marker: Some(id_marker),
        max_keys: Some(scope.max as i32),
        encoding_type: input.encoding_type,
        is_truncated: Some(next.is_some()),
        next_version_id_marker: next.as_ref().map(next_id),
        next_key_marker: next.map(|next| scope.encode(&next.after)),
        versions: Some(versions.iter().map(|version| element(&scope, version)).collect()),
        common_prefixes: Some(
            prefixes.iter().map(|prefix| CommonPrefix { prefix: Some(scope.encode(prefix)) }).collect(),
        ),
        ..Default::default()
    })
}

/// Gives the delete markers of a listing their element's name. Keys are escaped, so they hold no tags.
pub(crate) fn name_markers(response: s3s::HttpResponse) -> s3s::HttpResponse {
    let Some(Markers(markers)) =
        response.extensions().get().filter(|it: &&Markers| it.0.contains(&true)).cloned()
    else {
        return response;
    };
    response.map(|body| {
        let xml = String::from_utf8_lossy(&body.bytes().unwrap_or_default()).into_owned();
        let elements = xml.split_inclusive("</Version>").zip(markers.into_iter().chain([false]));
        let renamed = elements.map(|(text, is_marker)| match is_marker {
            true => text.replace("<Version>", "<DeleteMarker>").replace("</Version>", "</DeleteMarker>"),
            false => text.to_owned(),
        });
        renamed.collect::<String>().into()
    })
}

/// Native pages may be short or empty. Many S3 clients expect a full page, and no marker after the last version.
async fn full_page(call: &Call, scope: &Scope, from: Option<Position>) -> S3Result<VersionPage> {
    let mut page = VersionPage { next: from, ..VersionPage::default() };
    loop {
        let wanted = scope.max - page.versions.len() - page.prefixes.len();
        let more = native_page(call, scope, page.next.as_ref(), wanted.max(1)).await?;
        if wanted == 0 && more.versions.len() + more.prefixes.len() > 0 {
            break;
        }
        page.versions.extend(more.versions);
        page.prefixes.extend(more.prefixes);
        page.next = more.next;
        if page.next.is_none() || Instant::now() >= call.context.deadline {
            break;
        }
    }
    if page.versions.is_empty() && page.prefixes.is_empty() {
        call.check_exists(&scope.bucket).await?;
    }
    Ok(VersionPage { next: page.next.filter(|_| scope.max > 0), ..page })
}

/// A bucket without versions is listed as usual, which needs no `history`.
async fn native_page(
    call: &Call,
    scope: &Scope,
    from: Option<&Position>,
    limit: usize,
) -> S3Result<VersionPage> {
    let (after, context) = (from.map(|from| &*from.after), call.context.renewed());
    let query =
        Query::new(scope.bucket.clone(), &scope.prefix, Some(&scope.delimiter), after, limit).or_s3()?;
    if call.policy(&scope.bucket, UndoPolicy::has_versions).await? {
        return call
            .backend
            .api
            .versions(&context)
            .list(query, from.and_then(|from| from.version))
            .await
            .or_s3();
    }
    let listing = call.api().list(&context, query).await.or_s3()?;
    let versions = listing.objects.into_iter().map(|(key, version, mut object)| {
        // Whole seconds, as in its other listings.
        object.modified_unix_ms -= object.modified_unix_ms % 1000;
        ListedVersion {
            key,
            id: VersionId::of(&object),
            entry: Some(Entry { number: 0, version, object, is_current: true }),
        }
    });
    let next = listing.next_after.map(|after| Position { after, version: None });
    Ok(VersionPage { versions: versions.collect(), prefixes: listing.prefixes, next })
}

/// Times have milliseconds here, because clients order and name versions by them.
fn element(scope: &Scope, ListedVersion { key, id, entry }: &ListedVersion) -> ObjectVersion {
    let object = entry.as_ref().map(|entry| &entry.object);
    let has_body = object.is_none_or(|object| !object.is_marker());
    ObjectVersion {
        key: Some(scope.encode(key.as_str())),
        version_id: Some(id.to_string()),
        is_latest: Some(entry.as_ref().is_some_and(|entry| entry.is_current)),
        last_modified: Some(precise_timestamp(object.map_or(0, |object| object.modified_unix_ms))),
        owner: Some(owner()),
        e_tag: object.filter(|_| has_body).map(etag),
        size: has_body.then(|| object.map_or(0, |object| object.size as i64)),
        storage_class: has_body
            .then(|| ObjectVersionStorageClass::from_static(ObjectVersionStorageClass::STANDARD)),
        ..Default::default()
    }
}
