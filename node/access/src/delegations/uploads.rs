//! The unfinished uploads of a grant's editors. They use the sharer's quota, and only their editor could finish or abort them.
//!
//! An upload has no owner on disk, so its id begins with a tag of the grant. A resumable upload's record names the grant.

use std::time::Duration;

use futures_util::{StreamExt as _, TryFutureExt as _, future, stream};
use holdfast_core::access::{Path, Role};
use holdfast_core::condition::Condition;
use holdfast_core::error::Error;
use holdfast_core::ids::{ObjectName, UploadId};
use holdfast_core::listing::LIST_LIMIT_MAX;
use holdfast_core::resumable::GRANT_ATTRIBUTE;
use holdfast_core::system_table::SystemTable;
use holdfast_proto::v1;
use tokio::time::Instant;

use super::table::{Row, Table};

const TAG_MASK: u128 = (u32::MAX as u128) << 96;
/// A revocation waits this long for a node that hangs: for the listing, and again for the aborts.
const WAIT_MAX: Duration = Duration::from_secs(1);
const ABORTS_AT_ONCE: usize = 16;

/// The id of an upload that is made through a grant.
pub(crate) fn tagged(upload: UploadId, grant_id: &str) -> UploadId {
    let tag = u128::from_be_bytes(
        *blake3::hash(grant_id.as_bytes()).as_bytes().first_chunk().expect("a hash is longer"),
    );
    UploadId(tag & TAG_MASK | upload.0 & !TAG_MASK)
}

/// Aborts the uploads that `old` allowed, and `new` does not. One that is missed gives way later, as any abandoned upload does.
pub(super) async fn abort_stranded<R: Row>(table: &Table<R>, old: &R, new: Option<&R>) {
    let writable = |row: &R| row.delegation().ok().filter(|it| it.role() == Role::Editor).map(|it| it.path);
    let Some(path) = writable(old).filter(|path| new.and_then(writable).as_ref() != Some(path)) else {
        return;
    };
    future::join(
        abort_chunked(table, old, &path),
        abort_resumable(table, old).unwrap_or_else(|error| log(&error)),
    )
    .await;
}

/// Deletes the open records, as an abort does. Their parts are swept once a quota needs the space, or within the hour.
async fn abort_resumable<R: Row>(table: &Table<R>, grant: &R) -> Result<(), Error> {
    let deadline = table.deadline.min(Instant::now() + 2 * WAIT_MAX);
    let prefix = format!("{}{}:", SystemTable::UPLOADS.prefix, table.bucket);
    let mut next = Some(String::new());
    while let Some(after) = next {
        let page = table.backend.some_rows(&prefix, &after, LIST_LIMIT_MAX, deadline).await?;
        for (key, version, record) in page.objects {
            if record.headers.get(GRANT_ATTRIBUTE).is_some_and(|id| id == grant.id()) {
                let name = ObjectName { bucket: SystemTable::bucket(), key };
                drop(
                    table
                        .backend
                        .delete_row(name, Condition::IfVersion(version), deadline)
                        .await
                        .inspect_err(log),
                );
            }
        }
        next = page.next_after;
    }
    Ok(())
}

async fn abort_chunked<R: Row>(table: &Table<R>, old: &R, path: &Path) {
    let Some(reader) = table.backend.usage() else { return };
    let soon = || table.deadline.min(Instant::now() + WAIT_MAX);
    let request =
        v1::ListUploadsRequest { bucket: table.bucket.to_string(), prefix: path.as_str().to_owned() };
    let mut uploads = reader.uploads(request, soon()).await.inspect_err(log).unwrap_or_default().uploads;
    uploads.retain(|upload| path.contains(&upload.key));
    let deadline = soon();
    let abort = |upload: v1::UnfinishedUpload| async move {
        let Ok(name) = ObjectName::new(table.bucket.as_str(), &upload.key) else { return };
        if let Ok(id) = upload.id.parse()
            && tagged(id, old.id()) == id
        {
            drop(table.backend.abort(name, id, deadline).await.inspect_err(log));
        }
    };
    stream::iter(uploads).for_each_concurrent(ABORTS_AT_ONCE, abort).await;
}

fn log(error: &Error) {
    tracing::debug!(%error, "could not abort the unfinished uploads of a grant");
}
