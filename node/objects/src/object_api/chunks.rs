//! The calls on the chunks of large objects and of their uploads.

use std::ops::Range;
use std::sync::Arc;

use holdfast_core::access::Verb;
use holdfast_core::condition::Condition;
use holdfast_core::error::{Code, Error};
use holdfast_core::hash_tree::{CHUNK_BYTES, Hash};
use holdfast_core::ids::{ObjectName, UploadId};
use holdfast_core::versions::VersionId;
use node_access::authorizer::Intent;
use node_access::context::RequestContext;
use node_backend::request::object_of;
use node_replication::NewChunk;
use node_storage::{LargeBody, Proved};

use super::{ObjectApi, WRITES};
use crate::usage::quota::{Growth, Step};

impl ObjectApi {
    /// One verified chunk of a large object. The replica checks that the upload belongs to the name.
    pub async fn read_chunk(
        &self,
        context: &RequestContext,
        body: &LargeBody,
        index: u64,
    ) -> Result<Proved, Error> {
        let is_all = !self.authorizer.depends_on_acl(context, &body.name).await?
            && self.authorizer.reach(context, &body.name, Verb::Read).await?.is_all();
        let bucket = &body.name.bucket;
        let is_guarded = self.authorizer.is_enforced
            && self
                .authorizer
                .settings_for(&context.principal, bucket)
                .await?
                .policy(bucket.as_str())
                .undo
                .has_versions();
        if !is_all || is_guarded && !self.current_uploads.is_readable(body) {
            let record = self.head(context, body.name.clone()).await?;
            if object_of(&record)?.body().upload() != Some(body.upload) {
                return Err(Error::new(Code::NotFound, "the object was replaced"));
            }
            self.current_uploads.on_current(body);
        }
        self.backend.read_chunk(body, index, context.deadline).await
    }

    /// The same, of the version `id` if there is one.
    pub async fn read_version_chunk(
        self: &Arc<Self>,
        context: &RequestContext,
        body: &LargeBody,
        id: Option<VersionId>,
        index: u64,
    ) -> Result<Proved, Error> {
        let Some(id) = id else { return self.read_chunk(context, body, index).await };
        Box::pin(self.versions(context).check_chunk(body, id)).await?;
        self.backend.read_chunk(body, index, context.deadline).await
    }

    /// The same for a response that has read the object's record. It ends with its caller's right, not with the object.
    pub(crate) async fn read_opened_chunk(
        self: &Arc<Self>,
        context: &RequestContext,
        body: &LargeBody,
        id: Option<VersionId>,
        index: u64,
    ) -> Result<Proved, Error> {
        if id.is_some() {
            return self.read_version_chunk(context, body, id, index).await;
        }
        if self.authorizer.depends_on_acl(context, &body.name).await? {
            self.head(context, body.name.clone()).await?;
        } else {
            self.check(context, &body.name, &[Verb::Read]).await?;
        }
        self.backend.read_chunk(body, index, context.deadline).await
    }

    /// Whether the key's object has this upload, as when a restore writes the versions that edits of its metadata made.
    pub(super) async fn is_current_body(
        &self,
        context: &RequestContext,
        name: &ObjectName,
        upload: Option<UploadId>,
    ) -> bool {
        upload.is_some()
            && self
                .head(context, name.clone())
                .await
                .is_ok_and(|record| record.object().is_some_and(|it| it.body().upload() == upload))
    }

    /// Adds a chunk to an upload, on a majority but not yet durably. Answers its hash.
    pub async fn write_chunk(
        &self,
        context: &RequestContext,
        name: ObjectName,
        upload: UploadId,
        chunk: NewChunk,
    ) -> Result<Hash, Error> {
        let (index, bytes, upload) =
            (chunk.index, chunk.bytes.len() as u64, context.principal.own_upload(upload));
        let size = index.saturating_mul(CHUNK_BYTES).saturating_add(bytes);
        let intent = Intent { name: &name, condition: Condition::Always, size, content_type: None };
        let growth = Growth { upload: Some(upload), ..Step::Chunk { index, bytes }.into() };
        let permit = self.permits.check_write(context, intent, Some(growth)).await?;
        if let Some(account) = self.authorizer.account(&context.principal) {
            self.open_uploads.on_chunk(account, &name, upload, context.deadline).await?;
        }
        let (backend, deadline) = (self.backend.clone(), context.deadline);
        permit.during(async move { backend.write_chunk(name, upload, chunk, deadline).await }).await
    }

    /// The chunks of an upload that a majority has.
    pub async fn uploaded(
        &self,
        context: &RequestContext,
        name: ObjectName,
        upload: UploadId,
    ) -> Result<Vec<Range<u64>>, Error> {
        self.check(context, &name, WRITES).await?;
        self.backend.uploaded(name, context.principal.own_upload(upload), context.deadline).await
    }

    /// Frees an upload's space, unless it has become an object.
    pub async fn abort(
        &self,
        context: &RequestContext,
        name: ObjectName,
        upload: UploadId,
    ) -> Result<(), Error> {
        self.check(context, &name, WRITES).await?;
        let upload = context.principal.own_upload(upload);
        self.backend.abort(name, upload, context.deadline).await?;
        if let Some(account) = self.authorizer.account(&context.principal) {
            self.open_uploads.on_ended(account, upload).await;
        }
        Ok(())
    }
}
