//! Finds the saved objects that were private when they were backed up, and that anybody could read once they are restored.

use std::collections::BTreeMap;

use holdfast::Client;
use holdfast_core::access::BucketPolicy;
use holdfast_core::attribute::Attribute;
use serde_json::Value;

use crate::archive::Archive;
use crate::bucket_settings::{ParseConfig, policies_in};
use crate::error::Error;
use crate::manifest::Entry;

/// The policies by bucket. A bucket without one is private, so the default finds nothing.
#[derive(Default)]
pub(crate) struct Exposure {
    /// As they are while the objects are written. Restored settings come later.
    present: BTreeMap<String, BucketPolicy>,
    saved: BTreeMap<String, BucketPolicy>,
}

impl Exposure {
    /// An empty `bucket` stands for all.
    pub(crate) async fn read(
        client: &Client,
        archive: &dyn Archive,
        bucket: &str,
        parse: ParseConfig,
    ) -> Result<Self, Error> {
        let policies =
            |json: &str| policies_in(&serde_json::from_str::<Value>(json).unwrap_or_default(), parse);
        Ok(Self {
            present: policies(&client.export_settings(bucket).await?),
            saved: policies(&archive.settings()?),
        })
    }

    pub(crate) fn would_publish(&self, entry: &Entry) -> bool {
        let has_public_acl = Attribute::ACL.of(&entry.attributes).is_some();
        let is_public_in = |policies: &BTreeMap<String, BucketPolicy>| {
            let policy = policies.get(&entry.bucket);
            policy.is_some_and(|policy| policy.publishes(&entry.bucket, &entry.key, has_public_acl))
        };
        is_public_in(&self.present) && !is_public_in(&self.saved)
    }
}
