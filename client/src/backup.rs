//! What a backup needs beyond the ordinary verbs: objects' attributes, and the access settings. All of it needs an admin
//! key on a secured cluster, and feature level 3.

use bytes::Bytes;
use holdfast_core::feature_level::FeatureLevel;
use holdfast_proto::v1;
use holdfast_proto::v1::access_client::AccessClient;
use holdfast_proto::v1::grants_client::GrantsClient;
use holdfast_proto::v1::shares_client::SharesClient;

use crate::access::{CHANGE_WORK_MS, changed};
use crate::client::Client;
use crate::error::Error;
use crate::grants::{GRANT_WORK_MS, Grant};
use crate::keyless::call;
use crate::shares::ShareLink;

/// What [`Client::import_settings`] takes of a backup's settings.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct ImportOptions {
    /// Only this bucket's settings. Empty: all buckets, access keys and issuers.
    pub bucket: String,
    /// Replace the settings of buckets that have other ones.
    pub overwrite: bool,
    /// Only tell what would happen.
    pub dry_run: bool,
    /// Another export of the same cluster, for [`ImportedSettings::differing`]. Nothing is taken from it.
    pub compared_json: String,
}

/// What became of a backup's settings.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct ImportedSettings {
    /// One for each bucket, issuer and access key.
    pub items: Vec<ImportedSetting>,
    /// Sentences for people.
    pub warnings: Vec<String>,
    /// The credentials that have changed since [`ImportOptions::compared_json`]. Nodes before 0.4.0 name none.
    pub differing: Vec<ImportedSetting>,
    /// The credentials that are certainly as in that export: `key ID`, `issuer NAME` or `policy NAME`. Nodes before 0.4.0 name none.
    pub agreeing: Vec<String>,
}

/// What became of one bucket, issuer or access key.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct ImportedSetting {
    /// Such as `bucket photos`.
    pub name: String,
    /// It was added or replaced.
    pub restored: bool,
    /// Why it was left out. `None` if it was restored, or was there already.
    pub skipped: Option<String>,
    /// What has changed, or what it would have changed, for people. Nodes before 0.4.0 tell nothing.
    pub changes: Vec<String>,
    /// It was left out because nothing shows which side is right.
    pub conflict: bool,
    /// The cluster's own change has won.
    pub kept: bool,
}

impl Client {
    /// From now on the gets and listings of this client and its clones show S3's attributes, such as `s3:etag` and
    /// `s3:tags`, among an object's headers, and [`Self::with_object_headers`] may set them. `s3:modified` sets the
    /// modification time, in Unix milliseconds.
    pub fn use_attributes(&self) {
        self.with_attributes().get_or_init(|| "1");
    }

    /// The settings of one bucket as JSON or, if `bucket` is empty, all buckets, access keys and issuers. They hold no
    /// token and no readable secret. Needs [`Self::use_attributes`].
    pub async fn export_settings(&self, bucket: &str) -> Result<String, Error> {
        let request = v1::ExportSettingsRequest { bucket: bucket.to_owned(), ..Default::default() };
        Ok(call!(self, AccessClient, export_settings, request, CHANGE_WORK_MS)?.json)
    }

    /// One page of the grants under `prefix`, as opaque records, and the next page's token, which is empty at the end.
    pub async fn export_grants(
        &self,
        bucket: &str,
        prefix: &str,
        page_token: String,
    ) -> Result<(Vec<Bytes>, String), Error> {
        if self.state().router.feature_level() < Some(FeatureLevel::PINS)
            && self.learn_topology(self.timeout_or(None)).await? < FeatureLevel::PINS
        {
            return Ok(Default::default());
        }
        let request =
            v1::ListGrantsRequest { bucket: bucket.to_owned(), prefix: prefix.to_owned(), page_token };
        let page = call!(self, GrantsClient, export, request, GRANT_WORK_MS)?;
        Ok((page.records, page.next_page_token))
    }

    /// As [`Self::export_grants`], for share links. A cluster below feature level 5 exports none.
    pub async fn export_shares(
        &self,
        bucket: &str,
        prefix: &str,
        page_token: String,
    ) -> Result<(Vec<Bytes>, String), Error> {
        if self.state().router.feature_level() < Some(FeatureLevel::MERGE)
            && self.learn_topology(self.timeout_or(None)).await? < FeatureLevel::MERGE
        {
            return Ok(Default::default());
        }
        let request =
            v1::ListSharesRequest { bucket: bucket.to_owned(), prefix: prefix.to_owned(), page_token };
        let page = call!(self, SharesClient, export, request, GRANT_WORK_MS)?;
        Ok((page.records, page.next_page_token))
    }

    /// As [`Self::import_grants`], for share links. The URLs in the result have no token.
    pub async fn import_shares(
        &self,
        bucket: &str,
        prefix: &str,
        records: Vec<Bytes>,
        dry_run: bool,
    ) -> Result<Vec<ShareLink>, Error> {
        let request = v1::ImportSharesRequest {
            bucket: bucket.to_owned(),
            prefix: prefix.to_owned(),
            records,
            dry_run,
        };
        let restored = changed(call!(self, SharesClient, import, request, CHANGE_WORK_MS))?.restored;
        Ok(restored.into_iter().map(|link| self.link_of(bucket, link)).collect())
    }

    /// Adds those of up to 100 exported grants that are under `prefix` and that the bucket lacks, even if they were revoked.
    pub async fn import_grants(
        &self,
        bucket: &str,
        prefix: &str,
        records: Vec<Bytes>,
        dry_run: bool,
    ) -> Result<Vec<Grant>, Error> {
        let request = v1::ImportGrantsRequest {
            bucket: bucket.to_owned(),
            prefix: prefix.to_owned(),
            records,
            dry_run,
        };
        changed(call!(self, GrantsClient, import, request, CHANGE_WORK_MS))?
            .restored
            .into_iter()
            .map(Grant::from_wire)
            .collect()
    }

    /// Tells the cluster, for its metrics, that a backup of `bucket` has succeeded; if that is empty, of everything.
    pub async fn record_backup(&self, bucket: &str) -> Result<(), Error> {
        let request = v1::RecordBackupRequest { request_id: self.request_id(), bucket: bucket.to_owned() };
        changed(call!(self, AccessClient, record_backup, request, CHANGE_WORK_MS)).map(drop)
    }

    /// Adds the exported settings that the cluster lacks, in one change. It replaces no key or issuer, and revives none
    /// that was removed. Keys that the export lists as revoked are revoked. Needs [`Self::use_attributes`].
    pub async fn import_settings(
        &self,
        json: &str,
        options: &ImportOptions,
    ) -> Result<ImportedSettings, Error> {
        let ImportOptions { bucket, overwrite, dry_run, compared_json } = options.clone();
        self.import(v1::ImportSettingsRequest {
            json: json.to_owned(),
            bucket,
            overwrite,
            dry_run,
            compared_json,
            ..Default::default()
        })
        .await
    }

    pub(crate) async fn import(&self, request: v1::ImportSettingsRequest) -> Result<ImportedSettings, Error> {
        let (dry_run, request) =
            (request.dry_run, v1::ImportSettingsRequest { request_id: self.request_id(), ..request });
        let answer = call!(self, AccessClient, import_settings, request, CHANGE_WORK_MS);
        let answer = if dry_run { answer } else { changed(answer) }?;
        let setting = |item: v1::import_settings_response::Item| ImportedSetting {
            name: item.name,
            restored: item.restored,
            skipped: Some(item.skipped).filter(|why| !why.is_empty()),
            changes: item.changes,
            conflict: item.conflict,
            kept: item.kept,
        };
        Ok(ImportedSettings {
            items: answer.items.into_iter().map(setting).collect(),
            warnings: answer.warnings,
            agreeing: answer.agreeing,
            differing: answer.differing.into_iter().map(setting).collect(),
        })
    }
}
