//! Whether a generation continues the one before it. After a rollback, a later generation has the older credentials.

use holdfast::{Client, MirrorCalls};
use holdfast_proto::v1::{ExportSettingsRequest, MarkRequest};
use serde::{Deserialize, Serialize};

use crate::error::Error;

/// Each backup raises a mark in its cluster, as a mirror does.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Lineage {
    /// Names the folder in the cluster's marks.
    reader: String,
    mark: u64,
    /// Counts the backups that have found a lower mark than their predecessor left, or could not read that.
    pub era: u64,
}

impl Lineage {
    /// Raises the mark, after `settings` were exported. `None`: the cluster is below feature level 5.
    pub async fn next(
        client: &Client,
        previous: Option<&Self>,
        settings: &str,
    ) -> Result<Option<Self>, Error> {
        let Self { reader, mark: known, era } = previous.cloned().unwrap_or_else(|| Self::begin(0, settings));
        let request = MarkRequest { reader: reader.clone(), known, raise_to: 1, ..Default::default() };
        let request = ExportSettingsRequest { mark: Some(request), ..Default::default() };
        let Some(mark) = MirrorCalls::new(client).export(request).await?.mark else { return Ok(None) };
        if mark >= known {
            return Ok(Some(Self { reader, mark, era }));
        }
        Box::pin(Self::next(client, Some(&Self::begin(era + 1, settings)), settings)).await
    }

    /// The start of an era, under a name that no abandoned history had: an export has its time in it.
    pub(crate) fn begin(era: u64, settings: &str) -> Self {
        Self { reader: blake3::hash(settings.as_bytes()).to_hex()[..16].to_owned(), mark: 0, era }
    }
}
