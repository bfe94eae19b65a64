//! Applies a bucket's expiry rules to its unfinished uploads, one page at a time: first the multipart ones, then the chunked ones.

use std::collections::BTreeSet;

use futures_util::{StreamExt as _, TryStreamExt as _};
use holdfast_core::error::Error;
use holdfast_core::ids::{BucketName, UploadId};
use holdfast_core::listing::LIST_LIMIT_MAX;
use holdfast_core::versions::{Clock, Due, UndoPolicy};
use holdfast_proto::v1;
use holdfast_proto::v1::expire_response::Entry as Expired;
use node_backend::deadline::soon;
use node_backend::page_token::{decode_page_token, encode_page_token};
use node_backend::request::invalid;

use crate::multipart::{OpenUpload, UnfinishedUploads};

/// Begins the page tokens of uploads, where those of keys have a version's id.
const TOKEN_PREFIX: &str = "uploads:";
const CROWDED: &str = "crowded";

/// The uploads under one prefix, under one policy.
pub(super) struct UploadExpiry<'a> {
    pub(super) uploads: UnfinishedUploads,
    pub(super) bucket: &'a BucketName,
    pub(super) scope: &'a str,
    pub(super) policy: &'a UndoPolicy,
    pub(super) clock: Clock,
    pub(super) dry_run: bool,
}

/// Where a page of uploads begins.
#[derive(Clone, Copy)]
pub(super) enum UploadPosition {
    /// After the multipart upload with this id. An id includes its time, and so is never 0.
    After(UploadId),
    /// A listing of chunked uploads was not whole. This page is an error, so that the one before it can report what it has aborted.
    Crowded,
}

impl UploadExpiry<'_> {
    /// Aborts the due uploads of one page. Answers them, and the next page's position.
    pub(super) async fn page(
        &self,
        from: UploadPosition,
    ) -> Result<(Vec<Expired>, Option<UploadPosition>), Error> {
        let UploadPosition::After(after) = from else {
            return Err(invalid(format!(
                "there are over 1000 unfinished native uploads under {}/{}, and only the largest were judged: give a longer prefix",
                self.bucket, self.scope
            )));
        };
        let prefixes = self.prefixes();
        let mut found = Vec::new();
        if prefixes.is_empty() {
            return Ok((found, None));
        }
        let is_due = |upload: &OpenUpload| {
            upload.id > after
                && upload.key.starts_with(self.scope)
                && self.due(&upload.key, upload.created_unix_ms).is_some()
        };
        let multipart: Vec<_> =
            self.uploads.multipart(self.bucket, is_due).take(LIST_LIMIT_MAX).try_collect().await?;
        let last = multipart.get(LIST_LIMIT_MAX - 1).map(|upload| upload.id.parse()).transpose()?;
        self.expire(multipart, &mut found).await?;
        if let Some(last) = last {
            return Ok((found, Some(UploadPosition::After(last))));
        }
        let mut next = None;
        let mut covered: Option<&str> = None;
        // A listing has only the largest uploads. So a wider prefix stands for those within it only if its listing was whole.
        for prefix in prefixes {
            if covered.is_some_and(|wider| prefix.starts_with(wider)) {
                continue;
            }
            match self.chunked_under(prefix, &mut found).await? {
                true => covered = Some(prefix),
                false => next = Some(UploadPosition::Crowded),
            }
        }
        Ok((found, next))
    }

    /// The parts of the scope that have a rule for uploads.
    fn prefixes(&self) -> BTreeSet<&str> {
        let rules = self.policy.rules().filter(|rule| rule.uploads_after_ms.is_some());
        let narrowed = rules.filter_map(|rule| match &*rule.prefix {
            prefix if prefix.starts_with(self.scope) => Some(prefix),
            prefix => self.scope.starts_with(prefix).then_some(self.scope),
        });
        narrowed.collect()
    }

    /// Adds the due chunked uploads under a prefix to `found`. Answers whether it has seen every upload there.
    async fn chunked_under(&self, prefix: &str, found: &mut Vec<Expired>) -> Result<bool, Error> {
        loop {
            let request =
                v1::ListUploadsRequest { bucket: self.bucket.to_string(), prefix: prefix.to_owned() };
            let mut listed = self.uploads.chunked(request, soon()).await?;
            let seen = BTreeSet::from_iter(found.iter().map(|entry| &entry.id));
            listed.uploads.retain(|upload| !seen.contains(&upload.id));
            let found_before = found.len();
            self.expire(listed.uploads, found).await?;
            let has_progressed = !self.dry_run && found.len() > found_before;
            if !(listed.truncated && has_progressed) {
                return Ok(!listed.truncated);
            }
        }
    }

    /// Aborts those of the uploads that are due, and adds them to `found`.
    async fn expire(
        &self,
        uploads: Vec<v1::UnfinishedUpload>,
        found: &mut Vec<Expired>,
    ) -> Result<(), Error> {
        let mut doomed = Vec::new();
        for upload in uploads {
            let began_unix_ms = UnfinishedUploads::began_unix_ms(&upload, self.clock.stamp_unix_ms);
            let Some(due) = self.due(&upload.key, began_unix_ms) else { continue };
            found.push(Expired {
                key: upload.key.clone(),
                kind: "upload".to_owned(),
                id: upload.id.clone(),
                size: upload.bytes,
                rule: due.rule.to_owned(),
            });
            doomed.push(upload);
        }
        if self.dry_run { Ok(()) } else { self.uploads.abort_all(doomed).await }
    }

    fn due(&self, key: &str, began_unix_ms: u64) -> Option<Due<'_>> {
        self.policy.upload_due(key, began_unix_ms).filter(|due| due.has_come(self.clock))
    }
}

impl UploadPosition {
    pub(super) const FIRST: Self = Self::After(UploadId(0));

    /// `None`: it is not the token of a page of uploads.
    pub(super) fn of_token(bucket: &str, scope: &str, token: &str) -> Result<Option<Self>, Error> {
        let Some(token) = token.strip_prefix(TOKEN_PREFIX) else { return Ok(None) };
        Ok(Some(match &*decode_page_token(bucket, scope, TOKEN_PREFIX, token)? {
            CROWDED => Self::Crowded,
            id => Self::After(id.parse()?),
        }))
    }

    pub(super) fn to_token(self, bucket: &str, scope: &str) -> String {
        let text = match self {
            Self::After(id) => id.to_string(),
            Self::Crowded => CROWDED.to_owned(),
        };
        format!("{TOKEN_PREFIX}{}", encode_page_token(bucket, scope, TOKEN_PREFIX, &text))
    }
}
