//! Applying expiry rules now, or trying them.

use std::time::Duration;

use futures_util::stream::BoxStream;
use holdfast_proto::v1;
use holdfast_proto::v1::versions_client::VersionsClient;

use super::{PAGE_WORK_MS, paged};
use crate::client::Client;
use crate::error::Error;
use crate::keyless::call;

/// What [`Client::expire`] looks at.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct ExpireOptions {
    /// Of the keys.
    pub prefix: String,
    /// Only tell what would be deleted.
    pub dry_run: bool,
    /// In a dry run: settings to try in place of the bucket's, as TOML or JSON.
    pub config: Option<String>,
    /// In a dry run: judge as if this much time had passed.
    pub ahead: Duration,
}

/// Something that a rule deletes.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Expired {
    /// Its key.
    pub key: String,
    /// `object`, `version`, `marker` or `upload`.
    pub kind: String,
    /// The version id, or the id of an upload.
    pub id: String,
    /// In bytes.
    pub size: u64,
    /// The rule's id.
    pub rule: String,
}

impl Client {
    /// Applies a bucket's expiry rules as the stream is read. Nodes also do that by themselves. Needs an admin key.
    pub fn expire(&self, bucket: &str, options: ExpireOptions) -> BoxStream<'static, Result<Expired, Error>> {
        let ExpireOptions { prefix, dry_run, config, ahead } = options;
        let ahead_ms = u64::try_from(ahead.as_millis()).unwrap_or(u64::MAX);
        let request = v1::ExpireRequest {
            bucket: bucket.to_owned(),
            prefix,
            dry_run,
            config,
            ahead_ms,
            page_token: String::new(),
        };
        paged(self, request, |client, request, page_token| async move {
            let page = call!(
                &client,
                VersionsClient,
                expire,
                v1::ExpireRequest { page_token, ..request },
                PAGE_WORK_MS
            )?;
            let entries =
                page.entries.into_iter().map(|v1::expire_response::Entry { key, kind, id, size, rule }| {
                    Expired { key, kind, id, size, rule }
                });
            Ok((entries.collect(), page.next_page_token))
        })
    }
}
