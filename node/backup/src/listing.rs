//! A bucket's objects and old versions, with the next page fetched while this one is worked on.

use futures_util::StreamExt as _;
use holdfast::{Client, VersionInfo};
use tokio::sync::mpsc;
use tokio_util::task::AbortOnDropHandle;

use crate::error::Error;

/// One page.
const AHEAD: usize = 1000;

/// In the order of their keys, and the newest first.
pub(crate) struct Listing {
    pub(crate) bucket: String,
    next: Option<VersionInfo>,
    listed: mpsc::Receiver<Result<VersionInfo, holdfast::Error>>,
    _fetching: AbortOnDropHandle<()>,
}

impl Listing {
    pub(crate) fn begin(client: &Client, bucket: &str, prefix: &str) -> Self {
        let (mut versions, (sender, listed)) = (client.versions_under(bucket, prefix), mpsc::channel(AHEAD));
        let fetching = holdfast::tasks::spawn(async move {
            while let Some(version) = versions.next().await {
                if sender.send(version).await.is_err() {
                    return;
                }
            }
        });
        Self { bucket: bucket.to_owned(), next: None, listed, _fetching: AbortOnDropHandle::new(fetching) }
    }

    /// The next version, if `is_wanted`; otherwise it stays the next.
    pub(crate) async fn next_if(
        &mut self,
        is_wanted: impl Fn(&VersionInfo) -> bool,
    ) -> Result<Option<VersionInfo>, Error> {
        if self.next.is_none() {
            self.next = self.listed.recv().await.transpose()?;
        }
        Ok(self.next.take_if(|next| is_wanted(next)))
    }

    /// The versions of this key. Keys must be asked for in order.
    pub(crate) async fn seek(&mut self, key: &str) -> Result<Vec<VersionInfo>, Error> {
        while self.next_if(|version| *version.info.key < *key).await?.is_some() {}
        let mut versions = Vec::new();
        while let Some(version) = self.next_if(|version| version.info.key == key).await? {
            versions.push(version);
        }
        Ok(versions)
    }
}
