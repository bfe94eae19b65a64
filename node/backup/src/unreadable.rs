//! Finds the saved versions that the cluster lists, but cannot read. Their records equal the backup's, so only a read tells.

use holdfast::{Client, VersionInfo};

use crate::error::Error;
use crate::restore::RestoreOptions;
use crate::window::Window;

/// Reads the cluster's copies, if this restore has a reason to.
pub(crate) struct Prober<'a> {
    client: &'a Client,
    is_on: bool,
}

impl<'a> Prober<'a> {
    /// A healthy cluster is trusted without `overwrite`, so that resuming a restore does not download all that it has written.
    pub(crate) async fn new(client: &'a Client, options: &RestoreOptions) -> Result<Self, Error> {
        let (_, status) = client.wire_status(None).await?;
        let is_whole = status.partitions.is_some_and(|counts| counts.whole == counts.total);
        let has_corruption =
            status.nodes.iter().flat_map(|node| &node.details).any(|it| it.corrupt_objects > 0);
        Ok(Self { client, is_on: options.overwrite || has_corruption || !is_whole })
    }

    pub(crate) async fn is_unreadable(
        &self,
        bucket: &str,
        copy: &VersionInfo,
        window: &Window,
    ) -> Result<bool, Error> {
        if !self.is_on || copy.delete_marker || copy.lost {
            return Ok(false);
        }
        let _memory = window.admit(copy.info.size).await;
        let read = node_mirror::is_readable(self.client, (bucket, &copy.info.key), &copy.version_id);
        Ok(!Box::pin(read).await?)
    }
}
