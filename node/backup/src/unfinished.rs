//! Records in the cluster which histories a restore has begun and not finished.
//!
//! A restore puts no delete marker over a current object. But it writes a deleted file as its object and then its marker, so an
//! interruption leaves the object current. Only this record tells that object from one that somebody has undeleted.

use std::collections::BTreeSet;

use bytes::Bytes;
use holdfast::{Client, Code, MirrorCalls};
use holdfast_core::ids::SYSTEM_BUCKET;
use holdfast_core::system_table::SystemTable;

use crate::error::Error;
use crate::listing::Listing;
use crate::manifest::Entry;

/// Begins the rows in [`SystemTable::MIRRORS`].
const ROWS: &str = "restoring/";

/// Each method names a history by its newest entry.
pub(crate) struct Unfinished {
    /// `None`: the nodes are older than 0.3.0, and refuse to list the table.
    client: Option<Client>,
    /// The records that earlier runs have left, at most one for each key that they had in flight or that failed.
    left: BTreeSet<String>,
}

impl Unfinished {
    pub(crate) async fn read(client: &Client) -> Result<Self, Error> {
        let client = MirrorCalls::for_records(client);
        let mut listing = Listing::begin(&client, SYSTEM_BUCKET, &SystemTable::MIRRORS.key(ROWS));
        let mut left = BTreeSet::new();
        loop {
            match listing.next_if(|_| true).await {
                Ok(Some(record)) => left.insert(record.info.key),
                Ok(None) => return Ok(Self { client: Some(client), left }),
                Err(Error::Cluster(error)) if *error.code() == Code::Invalid => {
                    return Ok(Self { client: None, left });
                }
                Err(error) => return Err(error),
            };
        }
    }

    /// Whether an earlier run has begun this history.
    pub(crate) fn was_begun(&self, newest: &Entry) -> bool {
        !self.left.is_empty() && self.left.contains(&record_key(newest))
    }

    pub(crate) async fn begin(&self, newest: &Entry) -> Result<(), Error> {
        if let Some(client) = &self.client {
            client.put(SYSTEM_BUCKET, &record_key(newest), Bytes::new(), Default::default()).await?;
        }
        Ok(())
    }

    pub(crate) async fn finish(&self, newest: &Entry) -> Result<(), Error> {
        if let Some(client) = &self.client {
            client.delete(SYSTEM_BUCKET, &record_key(newest), Default::default()).await?;
        }
        Ok(())
    }
}

fn record_key(newest: &Entry) -> String {
    let history = serde_json::json!([newest.bucket, newest.key, newest.id(), newest.modified_unix_ms]);
    let hash = blake3::hash(history.to_string().as_bytes());
    SystemTable::MIRRORS.key(&format!("{ROWS}{}", &hash.to_hex()[..32]))
}
