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
    /// The copy of the folder that may raise this mark.
    #[serde(default)]
    copy_id: String,
    mark: u64,
    /// Rises when a backup finds a lower mark than its predecessor left, or cannot read that.
    pub era: u64,
    /// The ids of the data keys that the cluster accepted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) data_key_ids: Vec<String>,
}

impl Lineage {
    /// Raises the mark, after `settings` were exported. `None`: the cluster is below feature level 5.
    pub async fn next(
        client: &Client,
        previous: Option<&Self>,
        copy_id: &str,
        settings: &str,
    ) -> Result<Option<Self>, Error> {
        let Some(previous) = previous else { return Self::begin(client, 0, copy_id, settings).await };
        // If two copies of a folder raised one mark, each could hide a rollback from the other.
        let is_own = previous.copy_id == copy_id;
        let request = MarkRequest {
            reader: previous.reader.clone(),
            known: previous.mark,
            raise_to: is_own.into(),
            ..Default::default()
        };
        match ask(client, request).await? {
            None => Ok(None),
            Some((mark, _)) if mark < previous.mark => {
                Self::begin(client, previous.era + 1, copy_id, settings).await
            }
            Some((mark, data_key_ids)) if is_own => Ok(Some(Self { mark, data_key_ids, ..previous.clone() })),
            Some(_) => Self::begin(client, previous.era, copy_id, settings).await,
        }
    }

    /// Raises a new mark, under a name that no abandoned history had: an export has its time in it.
    pub(crate) async fn begin(
        client: &Client,
        era: u64,
        copy_id: &str,
        settings: &str,
    ) -> Result<Option<Self>, Error> {
        let reader = blake3::hash([copy_id, settings].concat().as_bytes()).to_hex()[..16].to_owned();
        let answer =
            ask(client, MarkRequest { reader: reader.clone(), raise_to: 1, ..Default::default() }).await?;
        Ok(answer.map(|(mark, data_key_ids)| Self {
            reader,
            copy_id: copy_id.to_owned(),
            mark,
            era,
            data_key_ids,
        }))
    }
}

/// The mark, and the ids of the cluster's data keys.
async fn ask(client: &Client, mark: MarkRequest) -> Result<Option<(u64, Vec<String>)>, Error> {
    let request = ExportSettingsRequest { mark: Some(mark), ..Default::default() };
    let answer = MirrorCalls::new(client).export(request).await?;
    Ok(answer.mark.map(|mark| (mark, answer.data_key_ids)))
}
