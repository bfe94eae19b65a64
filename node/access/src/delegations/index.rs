//! The indexes of a [`Table`]: empty registers `grant-pointers/BUCKET:INDEX:VALUE:ID`.
//!
//! A pointer is written before its row, and readers check it against that row. So one too many does no harm.

use holdfast_core::error::{Code, Error};
use holdfast_core::feature_level::FeatureLevel;
use holdfast_core::listing::LIST_LIMIT_MAX;
use holdfast_core::record::Object;
use holdfast_core::system_table::SystemTable;
use node_backend::request::Head;
use node_backend::system_rows::row_name;

use super::table::{Page, Row, Table};

/// The part of a path that a pointer holds. In hex it must fit into a key's 1,024 bytes, with the bucket and the id.
const PATH_BYTES_MAX: usize = 400;
/// The metadata with the start of a pending move's target.
const MOVING_TO: &str = "moving-to";

/// The start of the keys in one index.
pub(super) fn scope(bucket: &str, index: &str, value: &str) -> String {
    SystemTable::GRANT_POINTERS.key(&format!("{bucket}:{index}:{value}"))
}

pub(super) fn path_pointer<R: Row>(bucket: &str, path: &str, id: &str) -> String {
    format!("{}:{id}", path_scope::<R>(bucket, path))
}

/// The id that ends the key of a row or pointer.
pub(super) fn id_in(key: &str) -> &str {
    key.rsplit(':').next().unwrap_or_default()
}

/// The keys of all pointers to the row with this head.
pub(super) fn pointers<R: Row>(bucket: &str, id: &str, head: &Head) -> Vec<String> {
    let mut pointers = R::pointers(bucket, id, head);
    pointers.extend(
        head.metadata
            .get(MOVING_TO)
            .filter(|path| !path.is_empty())
            .map(|path| path_pointer::<R>(bucket, path, id)),
    );
    pointers.dedup();
    pointers
}

/// Gives a row a pointer at the target of its pending move.
pub(super) fn note_target(head: &mut Head, path: &str) {
    head.metadata.insert(MOVING_TO.to_owned(), path[..path.ceil_char_boundary(PATH_BYTES_MAX)].to_owned());
}

pub(super) fn is_moving(head: &Object) -> bool {
    head.metadata.contains_key(MOVING_TO)
}

/// The key of [`Row::INDEX_MARKER`]. It lies among the pointers, so an older node's sweep deletes it with them.
pub(super) fn marker<R: Row>(bucket: &str) -> Option<String> {
    R::INDEX_MARKER.map(|name| scope(bucket, name, ""))
}

/// Marks the index of a bucket without rows as complete. The sweep marks the others.
pub(super) async fn mark_if_empty<R: Row>(table: &Table<R>) -> Result<(), Error> {
    let Some(marker) = marker::<R>(table.bucket.as_str()) else { return Ok(()) };
    if table.backend.feature_level() < FeatureLevel::MERGE || is_complete(table).await? {
        return Ok(());
    }
    let first = table.backend.some_rows(&table.key(""), "", 1, table.deadline).await?;
    if first.objects.is_empty() && first.next_after.is_none() {
        table.backend.put_empty_row(&marker, table.deadline).await?;
    }
    Ok(())
}

/// Up to `limit` keys that end with the ids of rows whose paths may begin with `prefix`. Without a complete index it scans the rows.
pub(super) async fn by_path<R: Row>(
    table: &Table<R>,
    prefix: &str,
    after: &str,
    limit: usize,
) -> Result<Page<String>, Error> {
    let bucket = table.bucket.as_str();
    let scope = path_scope::<R>(bucket, prefix);
    let scans =
        if after.is_empty() { !is_complete(table).await? } else { after.starts_with(R::TABLE.prefix) };
    if !scans {
        let listing = table.backend.some_rows(&scope, after, limit, table.deadline).await?;
        let items = listing.objects.iter().map(|(key, ..)| key.to_string()).collect();
        return Ok(Page { items, next_after: listing.next_after });
    }
    let listing = table.backend.some_rows(&table.key(""), after, LIST_LIMIT_MAX, table.deadline).await?;
    let matches = listing.objects.iter().filter(|(key, _, object)| {
        pointers::<R>(bucket, id_in(key.as_str()), &Head::of(object))
            .iter()
            .any(|pointer| pointer.starts_with(&scope))
    });
    let items = Vec::from_iter(matches.take(limit).map(|(key, ..)| key.to_string()));
    let next_after = if items.len() == limit { items.last().cloned() } else { listing.next_after };
    Ok(Page { items, next_after })
}

async fn is_complete<R: Row>(table: &Table<R>) -> Result<bool, Error> {
    let Some(marker) = marker::<R>(table.bucket.as_str()) else { return Ok(true) };
    if table.backend.feature_level() < FeatureLevel::MERGE {
        return Ok(false);
    }
    match table.backend.head(row_name(&marker)?, table.deadline).await {
        Err(error) if error.code == Code::NotFound => Ok(false),
        head => head.map(|_| true),
    }
}

fn path_scope<R: Row>(bucket: &str, path: &str) -> String {
    scope(bucket, R::INDEXES[0], &hex::encode(&path.as_bytes()[..path.len().min(PATH_BYTES_MAX)]))
}
