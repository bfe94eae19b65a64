//! Finds the versions that a cluster lists, but cannot read. A listing shows only their records, which look intact.

use std::collections::BTreeSet;

use holdfast::{Client, Code, GetOptions};

use crate::store::Name;

/// The objects of which some node knows a corrupt or lost body. Another replica may still have an intact one.
pub enum Suspects {
    /// As `BUCKET/KEY`.
    Named(BTreeSet<String>),
    /// They may be more than the status names.
    All,
}

impl Suspects {
    /// Asks for the cluster's status, which names objects only to an admin.
    pub(crate) async fn of(client: &Client) -> Result<Self, holdfast::Error> {
        let (_, status) = client.wire_status(None).await?;
        if status.short_of_shards > 0 {
            return Ok(Self::All);
        }
        let mut names = BTreeSet::new();
        for details in status.nodes.into_iter().filter_map(|node| node.details) {
            if details.corrupt_objects > details.corrupt_names.len() as u64 {
                return Ok(Self::All);
            }
            names.extend(details.corrupt_names);
        }
        Ok(Self::Named(names))
    }
}

/// Reads a whole version. It is `false` only if the cluster has no intact body, and so `true` if the version is gone meanwhile.
pub async fn is_readable(
    client: &Client,
    (bucket, key): Name<'_>,
    version_id: &str,
) -> Result<bool, holdfast::Error> {
    let read = async {
        let mut reading = client.read_version(bucket, key, version_id, GetOptions::default()).await?;
        while reading.next().await.transpose()?.is_some() {}
        Ok::<_, holdfast::Error>(())
    };
    match read.await {
        Ok(()) => Ok(true),
        Err(error) => match error.code() {
            Code::Integrity => Ok(false),
            Code::NotFound | Code::ConditionFailed(_) => Ok(true),
            _ => Err(error),
        },
    }
}
