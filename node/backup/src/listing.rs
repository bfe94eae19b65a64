//! A bucket's objects, with the next page fetched while this one is worked on.

use holdfast::{Client, ListOptions, ObjectInfo};
use tokio::sync::mpsc;
use tokio_util::task::AbortOnDropHandle;

use crate::error::Error;

/// In the order of their keys.
pub(crate) struct Listing {
    pub(crate) bucket: String,
    page: std::iter::Peekable<std::vec::IntoIter<ObjectInfo>>,
    pages: mpsc::Receiver<Result<Vec<ObjectInfo>, holdfast::Error>>,
    _fetching: AbortOnDropHandle<()>,
}

impl Listing {
    pub(crate) fn begin(client: &Client, bucket: &str, prefix: &str) -> Result<Self, Error> {
        let mut lister =
            client.list(bucket, ListOptions { prefix: prefix.to_owned(), ..ListOptions::default() })?;
        let (sender, pages) = mpsc::channel(1);
        let fetching = tokio::spawn(async move {
            while let Some(page) = lister.next_page().await.transpose() {
                let has_failed = page.is_err();
                if sender.send(page.map(|page| page.objects)).await.is_err() || has_failed {
                    return;
                }
            }
        });
        let page = Vec::new().into_iter().peekable();
        Ok(Self { bucket: bucket.to_owned(), page, pages, _fetching: AbortOnDropHandle::new(fetching) })
    }

    /// The next object, if `is_wanted`; otherwise it stays the next.
    pub(crate) async fn next_if(
        &mut self,
        is_wanted: impl Fn(&ObjectInfo) -> bool,
    ) -> Result<Option<ObjectInfo>, Error> {
        while self.page.peek().is_none() {
            let Some(page) = self.pages.recv().await else { return Ok(None) };
            self.page = page?.into_iter().peekable();
        }
        Ok(self.page.next_if(is_wanted))
    }

    /// The object with this key. Keys must be asked for in order.
    pub(crate) async fn seek(&mut self, key: &str) -> Result<Option<ObjectInfo>, Error> {
        while self.next_if(|info| *info.key < *key).await?.is_some() {}
        self.next_if(|info| info.key == key).await
    }
}
