//! The calls that only `holdfast mirror` makes. They speak in wire types, and are not a stable interface.

use std::sync::Arc;

use futures_util::stream::BoxStream;
use holdfast_core::headers::AS_MIRROR;
use holdfast_core::mirror::Epoch;
use holdfast_proto::v1;
use holdfast_proto::v1::access_client::AccessClient;
use holdfast_proto::v1::versions_client::VersionsClient;
use tonic::Streaming;

use crate::access::CHANGE_WORK_MS;
use crate::keyless::call;
use crate::{Client, Error, ImportedSettings, VersionInfo, VersionOptions};

/// Gives each attempt at a mirror's write its epoch.
pub trait WriteEpoch: Send + Sync {
    /// The epoch for an attempt that is sent now.
    fn epoch(&self) -> Epoch;
    /// A node has refused an attempt. The client repeats it until its timeout.
    fn on_refused(&self, minimum: Epoch);
}

/// A client whose requests are a mirror's. Each method is the RPC of its name.
pub struct MirrorCalls(Client);

#[allow(missing_docs, reason = "the .proto files document them")]
impl MirrorCalls {
    /// It also changes `client` and its clones, unless they have used attributes before.
    pub fn new(client: &Client) -> Self {
        client.with_attributes().get_or_init(|| AS_MIRROR);
        Self(client.clone())
    }

    /// A clone of `client` that reaches the mirrors' hidden records. `client` itself stays as it is.
    pub fn for_records(client: &Client) -> Client {
        client.as_mirror()
    }

    /// A clone of `client` whose requests carry this epoch.
    pub fn with_epoch(client: &Client, epoch: Arc<dyn WriteEpoch>) -> Client {
        client.with_write_epoch(epoch)
    }

    pub async fn export_settings(&self, known_version: String) -> Result<v1::ExportedSettings, Error> {
        self.export(v1::ExportSettingsRequest { known_version, ..Default::default() }).await
    }

    pub async fn export(&self, request: v1::ExportSettingsRequest) -> Result<v1::ExportedSettings, Error> {
        call!(&self.0, AccessClient, export_settings, request, CHANGE_WORK_MS)
    }

    /// `None` from nodes before 0.4.0.
    pub async fn trace(&self, bucket: String, key: String) -> Result<Option<v1::KeyTrace>, Error> {
        let request =
            v1::ListVersionsRequest { bucket, key, page_size: 1, trace: true, ..Default::default() };
        Ok(call!(&self.0, VersionsClient, list, request, CHANGE_WORK_MS)?.trace)
    }

    pub async fn import_settings(
        &self,
        request: v1::ImportSettingsRequest,
    ) -> Result<ImportedSettings, Error> {
        self.0.import(request).await
    }

    pub fn list_versions(
        &self,
        request: v1::ListVersionsRequest,
    ) -> BoxStream<'static, Result<VersionInfo, Error>> {
        self.0.list_versions(request)
    }

    pub async fn set_lock(&self, request: v1::VersionRequest) -> Result<VersionInfo, Error> {
        self.0.edit_version(request, VersionOptions::default()).await
    }

    pub async fn watch(&self, request: v1::WatchRequest) -> Result<Streaming<v1::WatchResponse>, Error> {
        crate::watch::connect(&self.0, request).await
    }
}
