//! Restoring a prefix to a time.

use holdfast_core::error::{Code, Error as CoreError};
use holdfast_proto::v1;
use holdfast_proto::v1::versions_client::VersionsClient;

use super::PAGE_WORK_MS;
use crate::client::Client;
use crate::error::Error;
use crate::keyless::call;

/// A rewind under way. After an error, [`Self::next_page`] continues it, and so does a new rewind to the same time.
#[derive(Clone)]
pub struct Rewinder {
    client: Client,
    request: v1::RewindRequest,
    began_unix_ms: u64,
    is_done: bool,
}

/// What became of some keys.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct RewindPage {
    /// The keys that differed.
    pub changes: Vec<RewindChange>,
    /// The keys that are as they were. After a retry, that includes what the earlier attempt changed.
    pub unchanged: u64,
}

/// What became of one key.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct RewindChange {
    /// Which.
    pub key: String,
    /// What.
    pub action: RewindAction,
}

/// What a rewind does to a key.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum RewindAction {
    /// The version with this id is written again.
    Restore(String),
    /// It did not exist then, and gets a delete marker.
    Delete,
    /// Its version of that time is no longer kept, so it stays as it is.
    Gone,
    /// It was refused.
    Fail(Error),
}

impl Client {
    /// Prepares to put the keys under a prefix back as they were at a time. That only adds versions and delete markers, key by
    /// key. With `dry_run` the pages only tell what would change. Needs `list`, `history`, and the rights of each change.
    ///
    /// ```no_run
    /// # async fn example(client: holdfast::Client, yesterday_unix_ms: u64) -> Result<(), holdfast::Error> {
    /// let mut rewinder = client.rewind("docs", "reports/", yesterday_unix_ms, false).await?;
    /// while let Some(page) = rewinder.next_page().await? {
    ///     println!("{} keys changed", page.changes.len());
    /// }
    /// # Ok(()) }
    /// ```
    pub async fn rewind(
        &self,
        bucket: &str,
        prefix: &str,
        unix_ms: u64,
        dry_run: bool,
    ) -> Result<Rewinder, Error> {
        let request = v1::RewindRequest {
            bucket: bucket.to_owned(),
            prefix: prefix.to_owned(),
            unix_ms,
            dry_run,
            page_token: String::new(),
        };
        // A page that is retried would tell a time after its own first changes.
        let probe = call!(
            self,
            VersionsClient,
            rewind,
            v1::RewindRequest { dry_run: true, ..request.clone() },
            PAGE_WORK_MS
        )?;
        Ok(Rewinder { client: self.clone(), request, began_unix_ms: probe.began_unix_ms, is_done: false })
    }
}

impl Rewinder {
    /// By the cluster's clock, before any change. A rewind to this time undoes this one.
    pub fn began_unix_ms(&self) -> u64 {
        self.began_unix_ms
    }

    /// Rewinds the next keys. `None`: that was all.
    pub async fn next_page(&mut self) -> Result<Option<RewindPage>, Error> {
        if self.is_done {
            return Ok(None);
        }
        let page = call!(&self.client, VersionsClient, rewind, self.request.clone(), PAGE_WORK_MS)?;
        (self.is_done, self.request.page_token) = (page.next_page_token.is_empty(), page.next_page_token);
        let change = |v1::rewind_response::Change { key, action, version_id, error }| {
            let action = match &*action {
                "restore" => RewindAction::Restore(version_id),
                "delete" => RewindAction::Delete,
                "gone" => RewindAction::Gone,
                _ => {
                    let cause = error.and_then(|error| CoreError::try_from(error).ok());
                    RewindAction::Fail(
                        cause.unwrap_or(CoreError::new(Code::Internal, "the node names no cause")).into(),
                    )
                }
            };
            RewindChange { key, action }
        };
        Ok(Some(RewindPage {
            changes: page.changes.into_iter().map(change).collect(),
            unchanged: page.unchanged.into(),
        }))
    }
}

impl std::fmt::Debug for Rewinder {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Rewinder").field("request", &self.request).finish_non_exhaustive()
    }
}
