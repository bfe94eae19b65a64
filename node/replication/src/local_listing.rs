//! One replica's answer to a listing: its heads in key order, without most of each large folder. Also their wire form.

use std::time::Duration;

use holdfast_core::error::{Error, Invalid};
use holdfast_core::ids::{BucketName, ObjectKey};
use holdfast_core::limit::Limit;
use holdfast_core::listing::{Entry, FOLDER_OBJECTS, Query, Run};
use holdfast_proto::v1;
use node_storage::store::{SCAN_ENTRIES_MAX, ScanPage, ScanStart, Store};
use tokio::time::Instant;

/// Ranges of version numbers in one replica's answer. With its largest heads that stays within a peer frame.
const PAGE_RANGES_MAX: usize = 200_000;
/// What an edit of tags counts as among them.
const EDIT_RANGES: usize = 1000;
/// Folders that one answer skips. Each costs a seek in an uncached index.
const SKIPS_MAX: Limit = Limit::new("skipped folders", 64, 1);
/// A slow disk skips fewer, so that its answer still travels with those of its siblings.
const READ_FOR_MAX: Duration = Duration::from_millis(20);

/// Reads the answer to `list`. Its first run begins at `list.from`. Blocks.
pub(crate) fn read(store: &Store, list: &v1::ListLocal) -> Result<Vec<Run>, Error> {
    let bucket = BucketName::new(&list.bucket)?;
    let query = Query::new(bucket.clone(), &list.prefix, Some(&list.delimiter), None, 1)?;
    let scan = if list.split && !list.with_versions { Store::scan_split } else { Store::scan };
    let limit = usize::try_from(list.limit).unwrap_or(usize::MAX).clamp(1, SCAN_ENTRIES_MAX);
    let skips_max = usize::try_from(list.folders).unwrap_or(usize::MAX).min(SKIPS_MAX.get());
    let mut runs: Vec<Run> = Vec::new();
    let mut from = list.from.to_vec();
    let mut rows = limit;
    let mut kept = 0;
    let mut skips = 0;
    let mut ranges = 0;
    let began = Instant::now();
    loop {
        let ScanPage { entries, tombstones, complete } =
            scan(store, &bucket, &list.prefix, ScanStart::From(&from), rows)?;
        let mut run = Run { from, entries, tombstones, complete };
        let is_too_large = trim_versions(&mut run, list, &mut ranges);
        // An asker that comes back into a folder has found its first objects deleted.
        let folder = run.last_key().and_then(|key| query.common_prefix(key));
        let is_revisited = folder.is_some_and(|folder| list.from.starts_with(folder.as_bytes()));
        let folder_end = (skips < skips_max && !is_revisited).then(|| run.cut_last_folder(&query)).flatten();
        let keys = run.entries.len() + run.tombstones.iter().len();
        let after_last = run.last_key().map(|key| [key.as_bytes(), b"\0"].concat());
        let is_last = is_too_large || run.complete || skips == skips_max || began.elapsed() >= READ_FOR_MAX;
        if runs.is_empty() || run.complete || keys > 0 {
            runs.push(run);
        }
        // The objects of a skipped folder stand for one entry of the listing, and are counted as that.
        kept += keys.saturating_sub(if folder_end.is_some() { FOLDER_OBJECTS } else { 0 });
        let Some(after_last) = after_last.filter(|_| !is_last && kept < limit) else { return Ok(runs) };
        skips += usize::from(folder_end.is_some());
        rows = if folder_end.is_some() { 2 * FOLDER_OBJECTS } else { (4 * rows).min(limit - kept) };
        from = folder_end.unwrap_or(after_last);
    }
}

/// Drops the versions unless they are asked for, and ends the run once the answer has too many `ranges`. Returns whether it has.
fn trim_versions(run: &mut Run, list: &v1::ListLocal, ranges: &mut usize) -> bool {
    let too_large = run.entries.iter_mut().position(|Entry { record, .. }| {
        record.versions.take_if(|_| !list.with_versions);
        *ranges += record
            .versions
            .as_ref()
            .map_or(0, |it| it.kept.ranges() + it.edit.as_ref().map_or(0, |_| EDIT_RANGES));
        *ranges > PAGE_RANGES_MAX
    });
    if let Some(end) = too_large {
        run.entries.truncate(end);
        run.complete = false;
    }
    too_large.is_some()
}

pub(crate) fn to_wire(runs: Vec<Run>) -> v1::ListLocalReply {
    let mut pages = runs.into_iter().map(|Run { from, entries, tombstones, complete }| {
        let entries = entries.into_iter().map(|entry| v1::list_local_reply::Entry {
            key: entry.key.as_str().to_owned(),
            ballot: Some(entry.ballot.into()),
            record: Some((&entry.record).into()),
        });
        v1::ListLocalReply {
            from: from.into(),
            entries: entries.collect(),
            tombstones: Some((&tombstones).into()),
            complete,
            ..v1::ListLocalReply::default()
        }
    });
    let first = pages.next().unwrap_or_default();
    v1::ListLocalReply { later: pages.collect(), ..first }
}

pub(crate) fn from_wire(mut reply: v1::ListLocalReply) -> Result<Vec<Run>, Invalid> {
    let entry = |entry: v1::list_local_reply::Entry| {
        Ok(Entry {
            key: ObjectKey::new(&entry.key)?,
            ballot: entry.ballot.ok_or(Invalid::new("an entry without a ballot"))?.try_into()?,
            record: entry.record.ok_or(Invalid::new("an entry without a record"))?.try_into()?,
        })
    };
    let run = |page: v1::ListLocalReply| {
        Ok(Run {
            from: page.from.into(),
            entries: page.entries.into_iter().map(entry).collect::<Result<_, Invalid>>()?,
            tombstones: page.tombstones.unwrap_or_default().try_into()?,
            complete: page.complete,
        })
    };
    let later = std::mem::take(&mut reply.later);
    std::iter::once(reply).chain(later).map(run).collect()
}
