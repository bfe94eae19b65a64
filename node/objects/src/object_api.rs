//! Every call that a front end can make on objects. Each is authorized here, before the backend sees it.

mod chunks;
mod credentials;
mod find;
mod folder_pages;
mod hooks;
mod reads;
mod released;
mod site_contents;
pub(crate) mod sites;

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::stream::BoxStream;
use holdfast_core::access::{Verb, View};
use holdfast_core::attribute::Attribute;
use holdfast_core::condition::Condition;
use holdfast_core::error::{Code, Error};
use holdfast_core::ids::{NodeId, ObjectName, OpId, UploadId};
use holdfast_core::listing::{Listing, Query};
use holdfast_core::record::Record;
use holdfast_core::versions::VersionId;
use holdfast_proto::v1;
use node_access::AccessOptions;
use node_access::admission::Budgets;
use node_access::admission::limiter::{Admission, Limiter};
use node_access::authorizer::{Authorizer, Intent};
use node_access::context::RequestContext;
use node_access::link::UrlRead;
use node_access::principal::Principal;
use node_access::reach::Reach;
use node_access::redact::redact;
use node_backend::backend::Backend;
use node_backend::request::Put;
use node_env::{Blocking, trail};
use node_hooks::Hooks;
use node_replication::{Deleted, OutcomeAnswer};
use node_settings::store::SettingsStore;

use crate::buckets::Buckets;
use crate::copier::{Copier, CopyObject};
use crate::images::Images;
use crate::mirror_epochs::MirrorEpochs;
use crate::multipart::Multipart;
use crate::open_uploads::OpenUploads;
use crate::permits::Permits;
use crate::resources::Resources;
use crate::sharing::Sharing;
use crate::stream_writer::{NewBody, StreamWriter, StreamedPut, Trailer};
use crate::usage::quota::{Growth, Quotas, Step};
use crate::versions::VersionApi;
use crate::versions::current_uploads::CurrentUploads;
use crate::versions::expirer::Expirer;
use crate::watch::Watches;

const WRITES: &[Verb] = &[Verb::Create, Verb::Replace];

/// The only way from a front end to objects.
pub struct ObjectApi {
    pub(crate) settings: Arc<SettingsStore>,
    pub(crate) authorizer: Arc<Authorizer>,
    pub(crate) permits: Arc<Permits>,
    pub(crate) backend: Arc<dyn Backend>,
    copier: Copier,
    streams: Arc<StreamWriter>,
    multipart: Multipart,
    watches: Arc<Watches>,
    budgets: Budgets,
    pub(crate) limiter: Arc<Limiter>,
    pub(crate) images: Arc<Images>,
    blocking: Blocking,
    pub(crate) caches: crate::Caches,
    sharing: Sharing,
    hooks: Option<Arc<Hooks>>,
    open_uploads: Arc<OpenUploads>,
    current_uploads: CurrentUploads,
    mirror_epochs: MirrorEpochs,
}

impl ObjectApi {
    /// Over the engine, within the resources of its process. Without `access` everybody may do everything.
    #[doc(hidden)]
    pub fn over(
        backend: Arc<dyn Backend>,
        access: Option<&AccessOptions>,
        Resources { budgets, limiter, images, blocking, caches }: Resources,
    ) -> Self {
        let (data_key, is_enforced) =
            access.map(|it| (it.data_key.clone(), it.is_enforced)).unwrap_or_default();
        let settings = Arc::new(
            SettingsStore::new(backend.clone(), data_key, is_enforced).sharing(caches.settings.clone()),
        );
        let authorizer = Arc::new(Authorizer::new(&backend, settings.clone(), access));
        let permits = Arc::new(Permits {
            authorizer: authorizer.clone(),
            quotas: Quotas::new(backend.clone(), caches.meters.clone()),
        });
        let limits = access.map(|access| access.limits).unwrap_or_default();
        let open_uploads = Arc::new(OpenUploads::new(backend.clone(), limits.uploads));
        let streams = Arc::new(StreamWriter::new(backend.clone()));

        Self {
            copier: Copier::new(backend.clone(), permits.clone(), open_uploads.clone()),
            multipart: Multipart::new(
                backend.clone(),
                permits.clone(),
                streams.clone(),
                open_uploads.clone(),
            ),
            streams,
            caches,
            images,
            blocking,
            sharing: Sharing::new(permits.clone(), limiter.clone()),
            hooks: access.and_then(|access| Hooks::new(&backend, settings.clone(), access)).map(Arc::new),
            limiter,
            watches: Arc::new(Watches::new(
                backend.clone(),
                authorizer.clone(),
                settings.clone(),
                budgets.watches.clone(),
            )),
            budgets,
            open_uploads,
            current_uploads: CurrentUploads::new(),
            mirror_epochs: MirrorEpochs::default(),
            settings,
            permits,
            authorizer,
            backend,
        }
    }

    /// Where a front end may run work that takes a processor for long.
    pub fn blocking(&self) -> Blocking {
        self.blocking
    }

    /// Authenticates a request, and charges it to its caller as `slots` requests in flight, for which it may wait. Where
    /// access is not enforced, a token that is not valid may be meant for a proxy, and is ignored. A principal that is
    /// authenticated gets its identity even if it is then refused.
    pub async fn admit(
        &self,
        principal: &mut Principal,
        token: Option<&str>,
        slots: u32,
    ) -> Result<Admission, Error> {
        self.admit_url(principal, token, None, slots).await
    }

    /// As [`Self::admit`]. The token of a signer or of a share link holds only with the `read` that its URL names.
    pub async fn admit_read(
        &self,
        principal: &mut Principal,
        token: Option<&str>,
        read: Option<&(ObjectName, View)>,
        slots: u32,
    ) -> Result<Admission, Error> {
        self.admit_url(
            principal,
            token,
            read.map(|(name, view)| UrlRead::Object(name.clone(), *view)).as_ref(),
            slots,
        )
        .await
    }

    /// The same, for folder links too.
    pub async fn admit_url(
        &self,
        principal: &mut Principal,
        token: Option<&str>,
        read: Option<&UrlRead>,
        slots: u32,
    ) -> Result<Admission, Error> {
        self.authorizer.admit(&self.limiter, principal, token, read, slots).await
    }

    /// Lets an administrator's request see and set attributes, as a backup must. An older node would leave them out
    /// silently, so this needs feature level 3.
    pub fn allow_attributes(&self, principal: &mut Principal) -> Result<(), Error> {
        self.authorizer.allow_attributes(principal)
    }

    /// The memory budgets, which front ends charge their requests to.
    pub fn budgets(&self) -> &Budgets {
        &self.budgets
    }

    /// Logs a request or a connection that the front end has refused for its limits.
    pub fn log_overload(&self, principal: &Principal, reason: String) -> Error {
        self.authorizer.logged(principal, Error::owned(Code::Overloaded, reason))
    }

    /// The usage of a prefix, and the limits on the caller's writes there.
    pub async fn usage(
        &self,
        context: &RequestContext,
        request: v1::UsageRequest,
    ) -> Result<v1::UsageResponse, Error> {
        crate::usage::usage(&self.permits, context, request).await
    }

    /// Whether every member's data folder is encrypted.
    pub fn is_encrypted(&self) -> bool {
        self.backend.is_encrypted()
    }

    /// Logs a request whose signature the front end has refused.
    pub fn log_refusal(&self, principal: &Principal, reason: String) {
        self.authorizer.logged(principal, Error::owned(Code::Unauthenticated, reason));
    }

    /// Live listings.
    pub fn watches(&self) -> &Arc<Watches> {
        &self.watches
    }

    /// The calls on multipart uploads.
    pub fn multipart(&self) -> &Multipart {
        &self.multipart
    }

    /// The calls on signed URLs, share links and grants.
    #[doc(hidden)]
    pub fn delegations(&self) -> &Sharing {
        &self.sharing
    }

    /// The calls on old versions, the trash and locks.
    pub fn versions<'a>(self: &'a Arc<Self>, context: &'a RequestContext) -> VersionApi<'a> {
        VersionApi::new(self, context)
    }

    /// The worker that applies the buckets' expiry rules.
    pub fn expiry_worker(&self) -> impl Future<Output = ()> + use<> {
        self.expirer().run()
    }

    pub(crate) fn expirer(&self) -> Expirer {
        Expirer { backend: self.backend.clone(), settings: self.settings.clone() }
    }

    /// The calls on buckets that S3 needs.
    pub fn buckets<'a>(&'a self, context: &'a RequestContext) -> Buckets<'a> {
        Buckets::new(context, self)
    }

    /// Charges the items of a batch to its caller's rate.
    pub fn admit_batch(&self, context: &RequestContext, items: usize) -> Result<(), Error> {
        let Some(account) = self.authorizer.account(&context.principal) else { return Ok(()) };
        let charged = self.limiter.charge(&context.principal, account, items as u32);
        charged.map_err(|error| self.authorizer.logged(&context.principal, error))
    }

    /// The size of a page whose items are charged to the caller's rate. `asked` is 0 for the default.
    pub(crate) fn charged_page_size(&self, context: &RequestContext, asked: u32) -> u32 {
        match (self.authorizer.account(&context.principal), asked) {
            (None, _) => asked,
            (Some(_), 0) => self.limiter.page_items_max(),
            (Some(_), _) => asked.min(self.limiter.page_items_max()),
        }
    }

    /// Charges work that is already done to its caller's rate. Only later requests wait for it.
    pub(crate) fn owe(&self, context: &RequestContext, operations: u32) {
        if let Some(account) = self.authorizer.account(&context.principal) {
            self.limiter.owe(account, operations);
        }
    }

    /// One page of a listing. Its whole prefix must be granted: a filtered page's token would reveal other keys.
    pub async fn list(&self, context: &RequestContext, query: Query) -> Result<Listing, Error> {
        self.authorizer.check(context, query.bucket(), query.prefix(), &[Verb::List]).await?;
        let bucket = query.bucket().clone();
        let mut listing = self.backend.list(query, context.deadline).await?;
        redact(
            &self.authorizer,
            &context.principal,
            &bucket,
            listing.objects.iter_mut().map(|(key, _, object)| (&*key, object)),
        );
        Ok(listing)
    }

    /// Writes an object, from its body or from an upload. Answers the new record's head.
    pub async fn put(&self, context: &RequestContext, mut put: Put) -> Result<Record, Error> {
        put.object.upload =
            put.object.upload.map(|(upload, size)| (context.principal.own_upload(upload), size));
        let (upload, size) = put.object.upload.unzip();
        let intent = Intent {
            name: &put.name,
            condition: put.condition,
            size: size.unwrap_or(put.object.body.len() as u64),
            content_type: Some(&put.object.content_type),
        };
        let step = if upload.is_some() { Step::Commit } else { Step::Body };
        let shares_body = context.principal.has_attributes()
            && Box::pin(self.is_current_body(context, &put.name, upload)).await;
        let growth = Growth { shares_body, ..step.into() };
        let permit = match self.permits.check_write(context, intent, Some(growth)).await {
            Ok(permit) => permit,
            Err(refusal) => {
                return Box::pin(self.settle(context, &put.name, put.op.filter(|_| put.retry), refusal))
                    .await;
            }
        };
        self.check_op_id(context, &put.name, put.op).await?;
        self.authorizer.record_owner(&context.principal, &mut put.object.headers);
        // A mismatch of an upload ends the client's operation, so a retry that meets one must find or fence earlier attempts.
        let retried = put.op.filter(|_| put.retry && upload.is_some()).map(|op| (put.name.clone(), op));
        let record = match (permit.put(&self.backend, put, context.deadline).await, retried) {
            (Err(refusal), Some((name, op))) if refusal.code == Code::ChecksumMismatch => {
                Box::pin(self.backend.settle(&name, Some(op), refusal, context.deadline)).await?
            }
            (stored, _) => stored?,
        };
        if let Some((account, upload)) = self.authorizer.account(&context.principal).zip(upload) {
            self.open_uploads.on_ended(account, upload).await;
        }
        Ok(record)
    }

    /// Stores all of a body, or nothing. `trailer` is called after its last byte. Each step has its own timeout, in place
    /// of the context's deadline.
    pub async fn put_body(
        &self,
        context: &RequestContext,
        put: StreamedPut,
        body: NewBody<'_>,
        trailer: &(dyn Fn() -> Trailer + Sync),
    ) -> Result<Record, Error> {
        match body {
            NewBody::Whole(body) => self.put(&context.renewed(), put.with_body(body, trailer())?).await,
            // Boxed, or each small put would copy its state.
            NewBody::Chunks(pieces) => Box::pin(self.put_chunks(context, put, pieces, trailer)).await,
        }
    }

    async fn put_chunks(
        &self,
        context: &RequestContext,
        mut put: StreamedPut,
        pieces: BoxStream<'_, Result<Bytes, Error>>,
        trailer: &(dyn Fn() -> Trailer + Sync),
    ) -> Result<Record, Error> {
        let (name, content_type, retried) =
            (put.name.clone(), put.head.content_type.clone(), put.op.filter(|_| put.retry));
        let intent =
            Intent { name: &name, condition: put.condition, size: 0, content_type: Some(&content_type) };
        self.permits.check_write(&context.renewed(), intent, None).await?;
        self.check_op_id(&context.renewed(), &name, put.op).await?;
        self.authorizer.record_owner(&context.principal, &mut put.head.headers);
        let admit = |size, growth| async move {
            self.permits.check_write(&context.renewed(), Intent { size, ..intent }, Some(growth)).await
        };
        match self.streams.put(put, pieces, trailer, admit).await {
            Err(refusal) => self.settle(&context.renewed(), &name, retried, refusal).await,
            stored => stored,
        }
    }

    /// Gives an object another head and a new version, and keeps its body and attributes. Errors with `ConditionFailed` if
    /// the object changes meanwhile.
    pub async fn edit_head(&self, context: &RequestContext, put: StreamedPut) -> Result<Record, Error> {
        self.replace_head_and(context, put, &[]).await
    }

    /// As [`Self::edit_head`], but the tags and the ACL are those of the new head.
    pub async fn replace_head(&self, context: &RequestContext, put: StreamedPut) -> Result<Record, Error> {
        self.replace_head_and(context, put, &[Attribute::TAGS, Attribute::ACL]).await
    }

    async fn replace_head_and(
        &self,
        context: &RequestContext,
        put: StreamedPut,
        replaced: &[Attribute],
    ) -> Result<Record, Error> {
        self.check(context, &put.name, &[Verb::Replace]).await?;
        let reach = self.authorizer.reach(context, &put.name, Verb::Read).await?;
        self.check_op_id(context, &put.name, put.op).await?;
        self.copier.replace_head(put, replaced, &reach, context).await
    }

    /// Errors if a put of `size` bytes would be denied, to spare the client an upload. The put checks again.
    pub async fn check_put(
        &self,
        context: &RequestContext,
        put: &StreamedPut,
        size: u64,
    ) -> Result<(), Error> {
        let intent = Intent {
            name: &put.name,
            condition: put.condition,
            size,
            content_type: Some(&put.head.content_type),
        };
        // An earlier attempt may have met the size limit or used the quota up. Only the put finds that out.
        let intent = if put.retry { Intent { size: 0, ..intent } } else { intent };
        let growth = (!put.retry).then(|| Step::Announce.into());
        let permit = self.permits.check_write(context, intent, growth).await?;
        if put.retry || permit.limit.is_none() {
            return Ok(());
        }
        self.backend
            .check_condition(&put.name, permit.condition, context.deadline)
            .await
            .map_err(permit.name_cause())
    }

    /// Errors if `condition` fails now, to spare the client an upload. The put checks again.
    pub async fn check_condition(
        &self,
        context: &RequestContext,
        name: &ObjectName,
        condition: Condition,
    ) -> Result<(), Error> {
        let permit = self
            .permits
            .check_write(context, Intent { name, condition, size: 0, content_type: None }, None)
            .await?;
        permit.reach.pin(name, permit.condition, context.deadline).await?;
        self.backend.check_condition(name, permit.condition, context.deadline).await
    }

    /// Deletes an object. Without `op` the node makes an op id.
    pub async fn delete(
        &self,
        context: &RequestContext,
        name: ObjectName,
        op: Option<OpId>,
        condition: Condition,
        retry: bool,
    ) -> Result<Deleted, Error> {
        self.delete_and(context, name, (op, retry), condition, false).await.map(|(deleted, _)| deleted)
    }

    /// Deletes as S3 does: in a bucket with versions a key without an object gets a marker too, if the
    /// caller may purge. Answers the marker's id.
    pub async fn mark_deleted(
        &self,
        context: &RequestContext,
        name: ObjectName,
        condition: Condition,
    ) -> Result<Option<VersionId>, Error> {
        // No quota is checked for a marker, and a stack of them can push versions out of `keep_versions`.
        let marks_absent = self.authorizer.account(&context.principal).is_none()
            && self.authorizer.has(context, &name.bucket, name.key.as_str(), Verb::Purge).await?;
        self.delete_and(context, name, (None, false), condition, marks_absent).await.map(|(_, marker)| marker)
    }

    async fn delete_and(
        &self,
        context: &RequestContext,
        name: ObjectName,
        (op, retry): (Option<OpId>, bool),
        condition: Condition,
        marks_absent: bool,
    ) -> Result<(Deleted, Option<VersionId>), Error> {
        let reach = self.authorizer.reach(context, &name, Verb::Delete).await?;
        self.check_op_id(context, &name, op).await?;
        trail::note(|notes| notes.deletes += 1);
        let keep = (&self.permits.write_policy(context, &name).await?, marks_absent);
        let delete = |condition| self.backend.delete(&name, (op, retry), condition, keep, context.deadline);
        reach.guard(&name, condition, retry, context.deadline, delete).await
    }

    /// Copies an object within its bucket.
    pub async fn copy(&self, context: &RequestContext, copy: CopyObject) -> Result<Record, Error> {
        let read = self.check_copy(context, &copy).await?;
        self.copier.copy(&copy, &read, None, context).await
    }

    /// Copies an object, then deletes the version that was copied.
    pub async fn rename(&self, context: &RequestContext, copy: CopyObject) -> Result<Record, Error> {
        let delete = self.authorizer.reach(context, &copy.from, Verb::Delete).await?;
        let read = self.check_copy(context, &copy).await?;
        self.copier.rename(copy, &read, &delete, context).await
    }

    /// Settles what became of `op`.
    pub async fn outcome(
        &self,
        context: &RequestContext,
        name: ObjectName,
        op: OpId,
    ) -> Result<OutcomeAnswer, Error> {
        self.check_fence(context, &name, op).await?;
        self.backend.outcome(name, op, context.deadline).await
    }

    /// A random upload id.
    pub fn fresh_upload_id(&self) -> UploadId {
        self.backend.fresh_upload_id()
    }

    /// Errors unless the cluster's feature level allows these stored headers.
    pub fn check_headers(&self, headers: &BTreeMap<String, String>) -> Result<(), Error> {
        self.backend.check_headers(headers)
    }

    /// The replicas of a name's partition, which the topology tells anybody.
    pub fn replicas(&self, name: &ObjectName) -> Vec<NodeId> {
        self.backend.replicas(name)
    }

    /// This process's number in the topology.
    pub fn life(&self) -> u64 {
        self.backend.life()
    }

    /// For a call that touches no object, or whose later step checks the owner.
    async fn check(&self, context: &RequestContext, name: &ObjectName, verbs: &[Verb]) -> Result<(), Error> {
        self.authorizer.permit(context, &name.bucket, name.key.as_str(), verbs).await.map(drop)
    }

    /// The copier checks the size, type and quota once it has read the source.
    async fn check_copy(&self, context: &RequestContext, copy: &CopyObject) -> Result<Reach, Error> {
        self.authorizer.settings_for_write(context, &copy.to.bucket).await?;
        let read = self.authorizer.reach(context, &copy.from, Verb::Read).await?;
        self.check(context, &copy.to, WRITES).await?;
        if copy.from.bucket != copy.to.bucket {
            // A retry could reach an older node, whose refusal would hide that this attempt took effect.
            let checked = self.backend.feature_level().check_copy_between_buckets();
            checked.map_err(|invalid| Error::owned(Code::Unavailable, invalid.to_string()))?;
        }
        self.check_op_id(context, &copy.to, copy.op).await.map(|()| read)
    }

    /// Clients take a refusal by size or quota as final. If a retry meets one, an earlier attempt must be found or fenced.
    async fn settle(
        &self,
        context: &RequestContext,
        name: &ObjectName,
        retried: Option<OpId>,
        refusal: Error,
    ) -> Result<Record, Error> {
        let Some(op) = retried.filter(|_| matches!(refusal.code, Code::TooLarge(_) | Code::QuotaExceeded))
        else {
            return Err(refusal);
        };
        self.check_fence(context, name, op).await?;
        self.backend.settle(name, retried, refusal, context.deadline).await
    }

    /// A fence is a write, so it needs a right to change the key.
    async fn check_fence(&self, context: &RequestContext, name: &ObjectName, op: OpId) -> Result<(), Error> {
        self.check(context, name, &[Verb::Create, Verb::Replace, Verb::Delete]).await?;
        self.check_op_id(context, name, Some(op)).await
    }

    pub(crate) async fn check_op_id(
        &self,
        context: &RequestContext,
        name: &ObjectName,
        op: Option<OpId>,
    ) -> Result<(), Error> {
        if let Some(epoch) = context.principal.mirror_epoch() {
            Box::pin(self.mirror_epochs.check(&self.backend, name, epoch, context.deadline)).await?;
        }
        let is_user = self.authorizer.account(&context.principal).is_some();
        self.backend.check_op_id(name, op, is_user, context.deadline).await
    }
}
