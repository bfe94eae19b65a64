//! Reads and writes the rows of a [`SystemTable`]. They have no versions, events or quotas.

use std::sync::Arc;

use bytes::Bytes;
use holdfast_core::condition::Condition;
use holdfast_core::error::Error;
use holdfast_core::ids::{ObjectKey, ObjectName, SYSTEM_BUCKET};
use holdfast_core::listing::{LIST_LIMIT_MAX, Listing, Query};
use holdfast_core::record::{Object, Record};
use holdfast_core::system_table::SystemTable;
use holdfast_core::term::Version;
use tokio::time::Instant;

use crate::backend::Backend;
use crate::deadline::soon;
use crate::request::{Head, Put, new_object};
use crate::writer::WritePolicy;

/// Walks the heads of all rows under a prefix. Each page has a timeout of its own.
pub struct Scan {
    backend: Arc<dyn Backend>,
    prefix: String,
    page: std::vec::IntoIter<(ObjectKey, Version, Object)>,
    after: Option<String>,
}

/// The register with this key in the reserved bucket.
pub fn row_name(key: &str) -> Result<ObjectName, Error> {
    Ok(ObjectName::new(SYSTEM_BUCKET, key)?)
}

impl Scan {
    pub fn new(backend: &Arc<dyn Backend>, prefix: String) -> Self {
        Self { backend: backend.clone(), prefix, page: Vec::new().into_iter(), after: Some(String::new()) }
    }

    pub async fn next(&mut self) -> Result<Option<(ObjectKey, Version, Object)>, Error> {
        while self.page.len() == 0
            && let Some(after) = &self.after
        {
            let page = self.backend.rows(&self.prefix, after, soon()).await?;
            self.page = page.objects.into_iter();
            self.after = page.next_after;
        }
        Ok(self.page.next())
    }
}

impl dyn Backend {
    /// Writes a row without a head or body, unconditionally.
    pub async fn put_empty_row(&self, key: &str, deadline: Instant) -> Result<(), Error> {
        self.put_row(row_name(key)?, Condition::Always, Head::default(), Vec::new(), deadline).await.map(drop)
    }

    pub async fn put_row(
        &self,
        name: ObjectName,
        condition: Condition,
        head: Head,
        body: impl Into<Bytes>,
        deadline: Instant,
    ) -> Result<Record, Error> {
        debug_assert!(SystemTable::of(&name).is_some());
        let put =
            Put { name, op: None, retry: false, condition, object: new_object(head, body.into(), None)? };
        self.put(put, &WritePolicy::default(), deadline).await
    }

    /// Whether there was one.
    pub async fn delete_row(
        &self,
        name: ObjectName,
        condition: Condition,
        deadline: Instant,
    ) -> Result<bool, Error> {
        debug_assert!(SystemTable::of(&name).is_some());
        Ok(self
            .delete(&name, (None, false), condition, (&WritePolicy::default(), false), deadline)
            .await?
            .0
            .found)
    }

    /// One page of the rows whose keys begin with `prefix`, up to the next `/`.
    pub async fn rows(&self, prefix: &str, after: &str, deadline: Instant) -> Result<Listing, Error> {
        self.some_rows(prefix, after, LIST_LIMIT_MAX, deadline).await
    }

    /// As `rows`, with at most `limit` rows.
    pub async fn some_rows(
        &self,
        prefix: &str,
        after: &str,
        limit: usize,
        deadline: Instant,
    ) -> Result<Listing, Error> {
        let query = Query::new(SystemTable::bucket(), prefix, Some("/"), Some(after), limit)?;
        self.list(query, deadline).await
    }
}
