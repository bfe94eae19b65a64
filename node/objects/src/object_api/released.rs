//! Released methods of [`ObjectApi`] that a node no longer calls. They are frozen.

use std::sync::Arc;

use holdfast_core::error::Error;
use holdfast_core::memory::Memory;
use holdfast_proto::v1;
use node_backend::released::{Operations, backend_of};
use node_env::{Ambient, Blocking};

use crate::images::Images;
use crate::{AccessOptions, Grants, ImageSettings, ObjectApi, RequestContext, Resources, Shares};

impl ObjectApi {
    /// Over `operations`. Without `access` everybody may do everything, and bucket settings do not apply.
    pub fn new(
        operations: impl Operations,
        ambient: Arc<dyn Ambient>,
        access: Option<&AccessOptions>,
    ) -> Self {
        let limits = access.filter(|it| it.is_enforced).map(|it| it.limits);
        Self::sharing(
            operations,
            ambient,
            access,
            Resources::new(Memory::default(), limits, ImageSettings::default(), Blocking::Threads),
        )
    }

    /// The same, within the resources of its process.
    pub fn sharing(
        operations: impl Operations,
        ambient: Arc<dyn Ambient>,
        access: Option<&AccessOptions>,
        resources: Resources,
    ) -> Self {
        Self::over(backend_of(operations, ambient), access, resources)
    }

    /// The same, resizing pictures as these say.
    #[must_use]
    pub fn with_images(self, settings: ImageSettings, blocking: Blocking) -> Self {
        Self { images: Arc::new(Images::new(settings, Memory::default(), blocking)), blocking, ..self }
    }

    /// The calls on share links.
    pub fn shares(&self) -> &Shares {
        self.sharing.links()
    }

    /// The calls on a bucket's grants.
    pub async fn grants<'a>(
        &'a self,
        context: &'a RequestContext,
        bucket: &str,
    ) -> Result<Grants<'a>, Error> {
        self.sharing.grants(context, bucket).await
    }

    /// Makes the token of a signed URL, within the caller's rights.
    pub async fn sign(
        &self,
        context: &RequestContext,
        request: v1::SignRequest,
    ) -> Result<v1::SignResponse, Error> {
        self.sharing.sign(context, request).await
    }

    /// Gives the caller a secret with which it signs URLs that read under a prefix.
    pub async fn create_signer(
        &self,
        context: &RequestContext,
        request: v1::CreateSignerRequest,
    ) -> Result<v1::CreateSignerResponse, Error> {
        self.sharing.create_signer(context, request).await
    }
}
