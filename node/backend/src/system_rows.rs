//! Reads and writes the rows of a [`SystemTable`]. They have no versions, events or quotas.

use bytes::Bytes;
use holdfast_core::condition::Condition;
use holdfast_core::error::Error;
use holdfast_core::ids::ObjectName;
use holdfast_core::listing::{LIST_LIMIT_MAX, Listing, Query};
use holdfast_core::record::Record;
use holdfast_core::system_table::SystemTable;
use tokio::time::Instant;

use crate::backend::Backend;
use crate::request::{Head, Put, new_object};
use crate::writer::WritePolicy;

impl dyn Backend {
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
        let query = Query::new(SystemTable::bucket(), prefix, Some("/"), Some(after), LIST_LIMIT_MAX)?;
        self.list(query, deadline).await
    }
}
