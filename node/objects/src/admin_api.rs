//! Every call that a front end can make on the cluster and its settings.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use holdfast_core::access::Caller;
use holdfast_core::error::{Code, Error};
use holdfast_core::ids::BucketName;
use holdfast_core::retirements::Retirements;
use holdfast_proto::v1;
use node_access::AccessOptions;
use node_access::authorizer::Authorizer;
use node_access::context::RequestContext;
use node_access::editor::SettingsEditor;
use node_backend::backend::Backend;
use node_backend::deadline::soon;
use node_backend::request::invalid;
use node_env::Workers;
use node_settings::data_key::DataKey;
use node_settings::issuer::Fetch;
use node_settings::sign_in::ConsoleIssuer;
use node_settings::store::SettingsStore;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use crate::initial_buckets::{self, InitialBucket};
use crate::multipart::UnfinishedUploads;
use crate::object_api::ObjectApi;
use crate::retirements::RetirementStore;
use crate::stop_probe::{SharedCheck, check_own_stop};
use crate::usage::bucket_totals::{BucketTotals, BucketUsage};
use crate::versions::expirer::Expirer;

/// A check must answer while the settings have no quorum.
const SETTINGS_WAIT_MAX: Duration = Duration::from_millis(500);

/// The only way from a front end to the cluster's state.
pub struct AdminApi {
    backend: Arc<dyn Backend>,
    authorizer: Arc<Authorizer>,
    settings: Arc<SettingsStore>,
    fetch: Option<Fetch>,
    warning: String,
    bucket_totals: Arc<BucketTotals>,
    uploads: UnfinishedUploads,
    expirer: Expirer,
    retirements: RetirementStore,
    /// A scrub is polled under one id, and logged once.
    last_scrub: AtomicU64,
    is_creating_buckets: AtomicBool,
    is_adopting_key: AtomicBool,
    machine: Option<watch::Receiver<v1::MachineStatus>>,
    examine: fn(&mut v1::StatusResponse),
    stop_probes: SharedCheck,
}

impl AdminApi {
    /// On the backend of `objects`, which was made with the same `access`.
    pub fn new(objects: &ObjectApi, access: Option<&AccessOptions>) -> Self {
        Self {
            backend: objects.backend.clone(),
            authorizer: objects.authorizer.clone(),
            settings: objects.settings.clone(),
            fetch: access.map(|access| access.fetch.clone()),
            warning: access.and_then(|access| access.warning.clone()).unwrap_or_default(),
            bucket_totals: Arc::new(BucketTotals::new(
                objects.backend.clone(),
                objects.settings.clone(),
                objects.permits.clone(),
                objects.caches.bucket_totals.clone(),
            )),
            uploads: UnfinishedUploads::new(objects.backend.clone()),
            expirer: objects.expirer(),
            retirements: RetirementStore { backend: objects.backend.clone() },
            last_scrub: AtomicU64::new(0),
            is_creating_buckets: AtomicBool::new(false),
            is_adopting_key: AtomicBool::new(false),
            machine: None,
            examine: |_| {},
            stop_probes: SharedCheck::default(),
        }
    }

    /// The same, with its process in the status.
    #[must_use]
    pub fn on_machine(self, machine: watch::Receiver<v1::MachineStatus>) -> Self {
        Self { machine: Some(machine), ..self }
    }

    /// Has `examine` add its findings to each status.
    #[must_use]
    pub fn examined_by(self, examine: fn(&mut v1::StatusResponse)) -> Self {
        Self { examine, ..self }
    }

    /// The nodes and the placement, which every client needs; `None` until there is a layout.
    pub fn topology(&self) -> Option<v1::TopologyResponse> {
        self.backend.topology()
    }

    /// The issuers that the console offers on its sign-in page. Anybody may ask.
    pub async fn console_issuers(&self) -> Result<Vec<ConsoleIssuer>, Error> {
        let settings = self.settings.current().await?;
        let issuers = settings.document.issuers.iter();
        Ok(issuers.filter_map(|(name, issuer)| issuer.for_console(name)).collect())
    }

    /// Errors unless this node can serve.
    pub fn ready(&self) -> Result<(), Error> {
        self.backend.ready()?;
        match self.is_creating_buckets.load(Ordering::Relaxed) {
            true => Err(Error::new(Code::Unavailable, "this node is creating the buckets of its settings")),
            false if self.is_adopting_key.load(Ordering::Relaxed) => Err(Error::new(
                Code::Unavailable,
                "this node is encrypting the settings with its first data key",
            )),
            false => Ok(()),
        }
    }

    /// Whether this node reaches a quorum of most partitions. Asking for all would fail every node over one partition.
    pub async fn reaches_quorums(&self) -> bool {
        self.backend
            .status(false)
            .await
            .partitions
            .is_some_and(|counts| 2 * counts.unavailable < counts.total)
    }

    /// Whether every partition has a quorum, not counting this node if it `is_leaving`.
    pub fn has_quorums(&self, is_leaving: bool) -> bool {
        self.backend.has_quorums(is_leaving)
    }

    /// The worker that creates these buckets unless they exist. The node is not ready until it ends.
    pub fn bucket_creator(self: Arc<Self>, buckets: Vec<InitialBucket>) -> impl Future<Output = ()> {
        self.is_creating_buckets.store(true, Ordering::Relaxed);
        async move {
            initial_buckets::create(&buckets, &self.settings, &self.backend).await;
            Workers::did("created the buckets");
            self.is_creating_buckets.store(false, Ordering::Relaxed);
        }
    }

    /// The worker that makes the settings readable with this node's first data key alone. The node is ready after `then`.
    pub fn data_key_adopter(self: Arc<Self>, then: impl Future<Output = ()>) -> impl Future<Output = ()> {
        self.is_adopting_key.store(true, Ordering::Relaxed);
        async move {
            while let Err(error) = self.settings.adopt_first_key(soon()).await {
                if !error.code.is_transient() {
                    tracing::warn!(%error, "the access settings cannot be encrypted with the first data key yet");
                }
                sleep(Duration::from_millis(if error.code.is_transient() { 50 } else { 5000 })).await;
            }
            then.await;
            self.is_adopting_key.store(false, Ordering::Relaxed);
        }
    }

    /// The cluster's health, as this node sees it.
    pub async fn status(
        &self,
        context: &RequestContext,
        with_places: bool,
    ) -> Result<v1::StatusResponse, Error> {
        self.check_monitor(context)?;
        let mut status = self.backend.status(with_places).await;
        // Just after a start, the registry still has its predecessor's entry.
        for own in status.nodes.iter_mut().filter(|node| node.node_id == status.node_id) {
            own.data_keys =
                self.settings.data_key().iter().flat_map(DataKey::each).map(|key| key.id()).collect();
        }
        let settings = self.settings.last_known();
        status.access_warning.clone_from(&self.warning);
        status.backups_unix_ms = settings.document.backups.clone().into_iter().collect();
        status.settings_bytes = settings.document.bytes_after_rotation(settings.bytes) as u64;
        status.machine = self.machine.as_ref().map(|machine| machine.borrow().clone());
        if !self.authorizer.is_admin(&context.principal) {
            // A monitor may not list objects.
            let details = status.nodes.iter_mut().filter_map(|node| node.details.as_mut());
            details.for_each(|details| details.corrupt_names.clear());
        }
        (self.examine)(&mut status);
        Ok(status)
    }

    /// Asks every node whether the cluster is healthy, or would keep its quorums. `None`: this backend cannot check.
    pub async fn check(
        &self,
        context: &RequestContext,
        check: &v1::Check,
    ) -> Result<Option<v1::CheckResult>, Error> {
        self.check_monitor(context)?;
        let result = self.backend.check(check).await?;
        if check.within_ms == 0 && self.has_quorums(false) {
            // A command begins. An idle node does not read the settings, which record the backups.
            drop(timeout(SETTINGS_WAIT_MAX, self.settings.current()).await);
        }
        Ok(result)
    }

    /// Every retirement that was acknowledged before this call. Errors without a quorum.
    pub async fn retirements(&self, context: &RequestContext) -> Result<Retirements, Error> {
        self.check_monitor(context)?;
        let (retirements, _) = self.retirements.read(context.deadline).await?;
        Ok(retirements)
    }

    /// Whether the cluster would keep its quorums without the nodes of this process.
    pub async fn may_stop(&self) -> bool {
        let check = async {
            let folders =
                self.machine.as_ref().map(|machine| machine.borrow().folders.clone()).unwrap_or_default();
            // Older nodes cannot confirm anything, and their upgrade must go on.
            check_own_stop(&*self.backend, &folders).await.unwrap_or_else(|| self.has_quorums(true))
        };
        self.stop_probes.ask(check).await
    }

    /// Takes the keys of a rotation's next phase. A node without secrets stays without.
    pub fn replace_keys(&self, data_key: DataKey, admin_keys: &[String]) {
        if let Some(authenticator) = &self.authorizer.authenticator {
            authenticator.replace_keys(data_key, admin_keys);
        }
    }

    /// Makes the stored settings readable with this node's first data key alone.
    pub async fn adopt_first_key(&self) -> Result<(), Error> {
        self.settings.adopt_first_key(soon()).await
    }

    /// The usage of each bucket, as far as it is known within a moment.
    pub async fn bucket_usage(&self, context: &RequestContext) -> Result<Vec<BucketUsage>, Error> {
        self.check_monitor(context)?;
        Ok(self.bucket_totals.latest().await)
    }

    /// The largest unfinished uploads under a prefix.
    pub async fn list_uploads(
        &self,
        context: &RequestContext,
        request: v1::ListUploadsRequest,
    ) -> Result<v1::ListUploadsResponse, Error> {
        self.authorizer.check_admin(context)?;
        self.uploads.list(request, context.deadline).await
    }

    /// Deletes an empty bucket, with its share links, grants and unfinished uploads.
    pub async fn delete_bucket(
        &self,
        context: &RequestContext,
        request: v1::DeleteByName,
    ) -> Result<v1::Changed, Error> {
        let editor = self.settings(context)?;
        let bucket = BucketName::new(&request.name)?;
        let unfinished = self.uploads.list_all(&bucket).await;
        if unfinished.is_err() {
            // This refusal advises aborting the uploads, which is in vain while the bucket has objects.
            editor.check_bucket_is_empty(&bucket).await?;
        }
        let unfinished = unfinished?;
        let deleted = editor.delete_bucket(request).await;
        // If there is no such bucket, an earlier attempt may have stopped here.
        if deleted.as_ref().err().is_none_or(|error| error.code == Code::NotFound) {
            self.uploads.abort_listed(unfinished).await?;
        }
        deleted
    }

    /// Frees an unfinished upload, whoever began it.
    pub async fn abort_upload(
        &self,
        context: &RequestContext,
        upload: v1::UnfinishedUpload,
    ) -> Result<(), Error> {
        self.authorizer.check_admin(context)?;
        self.uploads.abort(&upload, context.deadline).await?;
        context
            .principal
            .log_action("abort upload", &format!("{}/{} {}", upload.bucket, upload.key, upload.id));
        Ok(())
    }

    /// Applies a bucket's expiry rules to one page of keys, or tells what they would delete.
    pub async fn expire(
        &self,
        context: &RequestContext,
        request: v1::ExpireRequest,
    ) -> Result<v1::ExpireResponse, Error> {
        self.authorizer.check_admin(context)?;
        if !request.dry_run && request.page_token.is_empty() {
            context.principal.log_action("expire", &request.bucket);
        }
        self.expirer.expire_page(request, context.deadline).await
    }

    /// Starts the scrub with this id, or reports its progress.
    pub async fn scrub(&self, context: &RequestContext, id: u64) -> Result<v1::ScrubResponse, Error> {
        self.authorizer.check_admin(context)?;
        if self.last_scrub.swap(id, Ordering::Relaxed) != id {
            context.principal.log_action("scrub", &id.to_string());
        }
        self.backend.scrub(id).await
    }

    /// Plans a layout change and, unless it is a dry run, applies it.
    pub async fn change_layout(
        &self,
        context: &RequestContext,
        change: v1::ChangeLayoutRequest,
    ) -> Result<v1::ChangeLayoutResponse, Error> {
        self.authorizer.check_admin(context)?;
        // Maintenance is polled until its check passes. Other changes are logged first, since the caller may hang up.
        let log = || context.principal.log_action("change layout", &audit_subject(&change));
        if !change.dry_run && change.maintenance.is_none() {
            log();
        }
        if let Some(retirement) = &change.retirement {
            let rest = v1::ChangeLayoutRequest { retirement: None, ..change.clone() };
            if rest != v1::ChangeLayoutRequest::default() {
                return Err(invalid("a retirement comes with no other field"));
            }
            self.retirements.add(retirement, context.deadline).await?;
            let layout_version = self.topology().map_or(0, |topology| topology.layout_version);
            return Ok(v1::ChangeLayoutResponse { layout_version, ..Default::default() });
        }
        let response = self.backend.change_layout(change.clone()).await?;
        if response.check == Some(v1::CheckResult::default()) {
            log();
        }
        Ok(response)
    }

    /// As [`SettingsEditor::list_buckets`]. Any page may list those of an open cluster, as it may their objects.
    pub async fn list_buckets(&self, context: &RequestContext) -> Result<v1::ListBucketsResponse, Error> {
        self.for_backup(&self.authorizer.for_any_page(context))?.list_buckets().await
    }

    /// As [`SettingsEditor::export_settings`], also for a backup key.
    pub async fn export_settings(
        &self,
        context: &RequestContext,
        request: v1::ExportSettingsRequest,
    ) -> Result<v1::ExportedSettings, Error> {
        self.for_backup(context)?.export_settings(request).await
    }

    /// As [`SettingsEditor::record_backup`], also for a backup key.
    pub async fn record_backup(
        &self,
        context: &RequestContext,
        request: v1::RecordBackupRequest,
    ) -> Result<v1::Changed, Error> {
        self.for_backup(context)?.record_backup(request).await
    }

    fn for_backup<'a>(&'a self, context: &'a RequestContext) -> Result<SettingsEditor<'a>, Error> {
        match context.principal.caller() {
            Caller::Backup => Ok(SettingsEditor::new(context, &self.authorizer, None)),
            _ => self.settings(context),
        }
    }

    /// The calls on buckets, keys and issuers. They need an admin key as soon as the node has secrets, also while access
    /// to objects is still open.
    pub fn settings<'a>(&'a self, context: &'a RequestContext) -> Result<SettingsEditor<'a>, Error> {
        self.authorizer.check_editor(context)?;
        Ok(SettingsEditor::new(context, &self.authorizer, self.fetch.as_ref()))
    }

    fn check_monitor(&self, context: &RequestContext) -> Result<(), Error> {
        if self.authorizer.is_enforced {
            self.authorizer.check_role(context, &Caller::Monitor)
        } else {
            Ok(())
        }
    }
}

/// The fields of a layout change that are set, as `name=value`. Empty: it only rebalances.
fn audit_subject(change: &v1::ChangeLayoutRequest) -> String {
    let lists = [("drain", &change.drain), ("undrain", &change.undrain), ("lost", &change.lost)];
    let mut parts = Vec::from_iter(
        lists
            .iter()
            .filter(|(_, ids)| !ids.is_empty())
            .map(|(name, ids)| format!("{name}={}", ids.join(","))),
    );
    parts.extend((change.replication > 0).then(|| format!("replication={}", change.replication)));
    parts.extend((!change.coding.is_empty()).then(|| format!("coding={}", change.coding)));
    parts.extend(change.paused.map(|paused| format!("paused={paused}")));
    parts.extend(change.share_zones.then(|| "share_zones=true".to_owned()));
    parts.extend(
        change.etcd_seat.iter().map(|seat| format!("etcd_seat_from={} etcd_seat_to={}", seat.from, seat.to)),
    );
    parts.extend(change.retirement.iter().map(|it| format!("retire={}", it.machine)));
    if let Some(v1::MaintenanceChange { check: Some(check), duration_ms }) = &change.maintenance {
        parts.push(format!("maintenance={} duration_ms={duration_ms}", check.stopping.join(",")));
    }
    parts.join(" ").chars().take(1000).collect()
}
