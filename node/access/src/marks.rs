//! The counters by which a mirror notices that its source has gone back in time.
//!
//! A mirror raises a mark after it has read something new, and stores the result at its target. Any state of this cluster that
//! lacks what was read also has a lower mark, whatever is written to it afterwards.

use std::collections::BTreeMap;
use std::sync::Arc;

use holdfast_core::condition::Condition;
use holdfast_core::error::{Code, Error};
use holdfast_core::ids::{BucketName, ObjectName};
use holdfast_core::system_table::SystemTable;
use node_backend::backend::Backend;
use node_backend::request::{Head, invalid, object_of};
use node_backend::system_rows::row_name;
use tokio::time::Instant;

const FOLDER: &str = "marks/";
const FIELD: &str = "mark";
/// Fifty mirrors with the most buckets. It bounds what a backup key can store.
const MARKS_MAX: usize = 10_000;

/// One mark, as it was read.
pub(crate) struct Mark {
    pub(crate) value: u64,
    name: ObjectName,
    unchanged: Condition,
}

impl Mark {
    /// An empty `bucket` stands for the settings.
    pub(crate) async fn read(
        backend: &Arc<dyn Backend>,
        reader: &str,
        bucket: &str,
        deadline: Instant,
    ) -> Result<Self, Error> {
        if reader.len() != 16 || !reader.bytes().all(|byte| byte.is_ascii_hexdigit()) {
            return Err(invalid("a mark's reader has 16 hex digits"));
        }
        if !bucket.is_empty() {
            BucketName::new(bucket)?;
        }
        let name = SystemTable::MIRRORS.name(&format!("{FOLDER}{reader}:{bucket}"))?;
        let record = match backend.head(name.clone(), deadline).await {
            Err(error) if error.code == Code::NotFound => {
                return Ok(Self { value: 0, name, unchanged: Condition::IfAbsent });
            }
            record => record?,
        };
        let value = object_of(&record)?.metadata.get(FIELD).and_then(|text| text.parse().ok()).unwrap_or(0);
        Ok(Self { value, name, unchanged: Condition::IfVersion(record.version) })
    }

    /// Answers the new value. `None`: another request has raised it since it was read.
    pub(crate) async fn raise(
        self,
        backend: &Arc<dyn Backend>,
        at_least: u64,
        deadline: Instant,
    ) -> Result<Option<u64>, Error> {
        if self.unchanged == Condition::IfAbsent {
            make_space(backend, deadline).await?;
        }
        let value =
            self.value.checked_add(1).ok_or_else(|| invalid("the mark cannot rise further"))?.max(at_least);
        let head =
            Head { metadata: BTreeMap::from([(FIELD.to_owned(), value.to_string())]), ..Head::default() };
        match backend.put_row(self.name, self.unchanged, head, Vec::new(), deadline).await {
            Err(Error { code: Code::ConditionFailed(_), .. }) => Ok(None),
            written => written.map(|_| Some(value)),
        }
    }
}

/// Drops the least recently raised marks beyond the limit. A mirror that still uses one stops, and loses nothing.
async fn make_space(backend: &Arc<dyn Backend>, deadline: Instant) -> Result<(), Error> {
    let prefix = SystemTable::MIRRORS.key(FOLDER);
    let mut marks = Vec::new();
    let mut next = Some(String::new());
    while let Some(after) = next {
        let page = backend.rows(&prefix, &after, deadline).await?;
        marks.extend(page.objects.into_iter().map(|(key, _, head)| (head.modified_unix_ms, key)));
        next = page.next_after;
    }
    marks.sort();
    for (_, key) in marks.iter().rev().skip(MARKS_MAX - 1) {
        backend.delete_row(row_name(key.as_str())?, Condition::Always, deadline).await?;
    }
    Ok(())
}
