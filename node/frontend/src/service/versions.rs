//! The `Versions` service.

use std::sync::Arc;

use holdfast_core::condition::Condition;
use holdfast_core::error::{Error, Invalid};
use holdfast_core::ids::ObjectName;
use holdfast_core::record::Record;
use holdfast_core::versions::VersionId;
use holdfast_proto::convert::condition_from_wire;
use holdfast_proto::v1;
use node_http::answer_room::AnswerRoom;
use node_objects::{AdminApi, Extent, Operation, RequestContext, info_for, op_id, version_info};
use tonic::{Request, Response, Status};

use super::ObjectsService;
use super::objects::{answer, open};

/// Old versions, the trash, locks and expiry.
pub(crate) struct VersionsService {
    pub(crate) objects: ObjectsService,
    pub(crate) admin: Arc<AdminApi>,
}

/// A checked `VersionRequest`.
struct Asked {
    context: RequestContext,
    operation: Operation,
    id: Option<VersionId>,
    condition: Condition,
    wire: v1::VersionRequest,
}

impl VersionsService {
    /// Carries out a mutation once, however often it arrives.
    async fn mutate<T, F: Future<Output = Result<T, Error>>>(
        &self,
        request: Request<v1::VersionRequest>,
        carry_out: impl FnOnce(Asked) -> F,
        did_nothing: impl Fn(&T) -> bool,
    ) -> Result<Response<T>, Status> {
        let (wire, context) = open(request)?;
        let arrival = self.objects.note(&wire.op_id, wire.to_life, wire.attempt, wire.retry);
        answer(arrival.check())?;
        let retry = wire.retry || arrival.may_be_copy();
        let carried_out = async {
            let name = ObjectName::new(&wire.bucket, &wire.key)?;
            let operation = Operation { op: op_id(&wire.op_id)?, retry, ..Operation::new(name) };
            let (id, condition) =
                (version_id(&wire.version_id)?, condition_from_wire(wire.condition.as_ref())?);
            carry_out(Asked { context, operation, id, condition, wire }).await
        };
        answer(arrival.settle(carried_out.await, did_nothing))
    }
}

impl Asked {
    /// A mirror's condition on a purge or an edit is about the version that it names.
    fn with_named_condition(mut self) -> Self {
        if self.id.is_some() && self.context.principal.is_mirror() {
            self.operation.named = std::mem::take(&mut self.condition);
        }
        self
    }

    fn written(&self, record: &Record) -> Result<v1::PutResponse, Error> {
        Ok(v1::PutResponse {
            info: Some(info_for(&self.context.principal, &self.operation.name.key, record)?),
        })
    }
}

/// `None`: it is empty.
pub(super) fn version_id(text: &str) -> Result<Option<VersionId>, Invalid> {
    (!text.is_empty()).then(|| text.parse()).transpose()
}

#[tonic::async_trait]
impl v1::versions_server::Versions for VersionsService {
    async fn list(
        &self,
        request: Request<v1::ListVersionsRequest>,
    ) -> Result<Response<v1::ListVersionsResponse>, Status> {
        let (request, ref context) = open(request)?;
        answer(self.objects.api.versions(context).list_wire(request).await)
    }

    async fn list_trash(
        &self,
        request: Request<v1::ListRequest>,
    ) -> Result<Response<v1::ListTrashResponse>, Status> {
        let (request, ref context) = open(request)?;
        answer(self.objects.api.versions(context).list_trash(request).await)
    }

    async fn get(
        &self,
        request: Request<v1::GetVersionRequest>,
    ) -> Result<Response<v1::GetResponse>, Status> {
        let room = AnswerRoom::of(&request);
        let (v1::GetVersionRequest { bucket, key, range, if_none_match, version_id }, ref context) =
            open(request)?;
        let get = async {
            let (request, id) = (v1::GetRequest { bucket, key, range, if_none_match }, version_id.parse()?);
            self.objects.get_version(request, Some(id), u64::MAX, context, &room).await
        };
        answer(get.await)
    }

    async fn restore(
        &self,
        request: Request<v1::VersionRequest>,
    ) -> Result<Response<v1::PutResponse>, Status> {
        let restore = |asked: Asked| async move {
            let id = asked.id.ok_or(Invalid::new("version_id is empty: name the version to restore"))?;
            let versions = self.objects.api.versions(&asked.context);
            asked.written(&versions.restore(&asked.operation, id, asked.condition).await?)
        };
        self.mutate(request, restore, |_| false).await
    }

    async fn undelete(
        &self,
        request: Request<v1::VersionRequest>,
    ) -> Result<Response<v1::PutResponse>, Status> {
        let undelete = |asked: Asked| async move {
            if asked.id.is_some() || asked.condition != Condition::Always {
                return Err(Invalid::new("undelete takes no version id and no condition").into());
            }
            asked.written(&self.objects.api.versions(&asked.context).undelete(&asked.operation).await?)
        };
        self.mutate(request, undelete, |_| false).await
    }

    async fn purge(
        &self,
        request: Request<v1::VersionRequest>,
    ) -> Result<Response<v1::PurgeResponse>, Status> {
        let purge = |asked: Asked| async move {
            let Asked { context, operation, id, condition, wire } = asked.with_named_condition();
            let (versions, bypasses) = (self.objects.api.versions(&context), wire.bypass_governance);
            let purged = match (id, condition, wire.with_current) {
                (Some(id), Condition::Always, false) => {
                    versions.purge_version(&operation, id, bypasses).await?
                }
                (None, Condition::Always, false) => versions.purge(&operation, Extent::Old, bypasses).await?,
                (None, Condition::Always, true) => versions.purge(&operation, Extent::All, bypasses).await?,
                (None, Condition::IfAbsent, false) => {
                    versions.purge(&operation, Extent::Trash, bypasses).await?
                }
                _ => {
                    return Err(Invalid::new(
                        "a purge takes at most one of a version id, with_current and the condition if-absent",
                    )
                    .into());
                }
            };
            Ok(v1::PurgeResponse { removed: purged.removed })
        };
        self.mutate(request, purge, |purged| purged.removed == 0).await
    }

    async fn set_lock(
        &self,
        request: Request<v1::VersionRequest>,
    ) -> Result<Response<v1::VersionInfo>, Status> {
        let set = |asked: Asked| async move {
            let Asked { context, operation, id, condition, wire } = asked.with_named_condition();
            let is_lock = (wire.retention.is_some() || wire.legal_hold.is_some())
                && wire.tags.is_none()
                && wire.is_public.is_none();
            if !(is_lock || context.principal.is_mirror()) || condition != Condition::Always {
                return Err(Invalid::new(
                    "setting a lock takes a retention or a legal hold, and no condition",
                )
                .into());
            }
            let entry = self.objects.api.versions(&context).edit(&operation, id, &wire.edit()?).await?;
            Ok(version_info(&context.principal, &operation.name.key, entry))
        };
        self.mutate(request, set, |_| false).await
    }

    async fn rewind(
        &self,
        request: Request<v1::RewindRequest>,
    ) -> Result<Response<v1::RewindResponse>, Status> {
        let (request, ref context) = open(request)?;
        answer(self.objects.api.versions(context).rewind(request).await)
    }

    async fn expire(
        &self,
        request: Request<v1::ExpireRequest>,
    ) -> Result<Response<v1::ExpireResponse>, Status> {
        let (request, ref context) = open(request)?;
        answer(self.admin.expire(context, request).await)
    }
}
