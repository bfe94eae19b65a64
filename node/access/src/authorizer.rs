//! Checks each call against the current settings, and logs denials.

use std::collections::BTreeMap;
use std::sync::Arc;

use holdfast_core::access::{
    Action, Caller, Denial, ImageDenial, Permit, TokenBucket, Verb, decide, decide_image, decide_visit,
    depends_on_acl, restrict, restricting_limit,
};
use holdfast_core::attribute::Attribute;
use holdfast_core::condition::Condition;
use holdfast_core::error::{Code, Error, Reason};
use holdfast_core::feature_level::FeatureLevel;
use holdfast_core::ids::{BucketName, ObjectName};
use holdfast_core::image::ImageOptions;
use holdfast_core::sometimes;
use node_backend::backend::Backend;
use node_backend::request::unauthenticated;
use node_env::trail;
use node_settings::data_key::PSEUDONYM;
use node_settings::document::Snapshot;
use node_settings::store::SettingsStore;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::admission::limiter::{Admission, Limiter};
use crate::authenticator::{Authenticator, NO_TOKEN, WEAK};
use crate::context::RequestContext;
use crate::delegations::check::{lend, split_token};
use crate::link::UrlRead;
use crate::pages::{AdminOrigins, FOREIGN_PAGE, foreign_page};
use crate::principal::Principal;
use crate::reach::Reach;
use crate::refusal::refusal;
use crate::standby::{check_bucket, check_sharing, check_standby};
use crate::{AUDIT, AccessOptions};

/// Denials that one node logs per second.
const LOGGED_PER_S: u32 = 50;

/// A write, as far as it is known.
#[derive(Clone, Copy)]
pub struct Intent<'a> {
    pub name: &'a ObjectName,
    pub condition: Condition,
    pub size: u64,
    pub content_type: Option<&'a str>,
}

/// What the access rules ask of a write.
pub struct AllowedWrite {
    /// It must be made under this condition, and within this reach.
    pub condition: Condition,
    pub reach: Reach,
    /// The refusal by a size or type limit that `condition` enforces.
    pub limit: Option<Box<Error>>,
    /// Each a limit in bytes, and the length of the key's prefix that it is on.
    pub quotas: [Option<(u64, usize)>; 3],
    /// Those that decided.
    pub settings: Arc<Snapshot>,
}

/// Decides for the object and admin APIs.
pub struct Authorizer {
    pub is_enforced: bool,
    pub backend: Arc<dyn Backend>,
    pub(crate) settings: Arc<SettingsStore>,
    pub authenticator: Option<Authenticator>,
    /// Off for a bare backend, which is then never asked for settings on behalf of an object.
    follows_settings: bool,
    admin_origins: AdminOrigins,
    foreign_page: Caller,
    node_names: Vec<String>,

    log_rate: Mutex<TokenBucket>,
    started: Instant,
}

impl Authorizer {
    pub fn new(
        backend: &Arc<dyn Backend>,
        settings: Arc<SettingsStore>,
        options: Option<&AccessOptions>,
    ) -> Self {
        let is_enforced = options.is_some_and(|options| options.is_enforced);

        Self {
            is_enforced,
            backend: backend.clone(),
            authenticator: options
                .and_then(|options| Authenticator::new(options, settings.clone(), backend.clone())),
            settings,
            follows_settings: options.is_some(),
            admin_origins: options.map(|options| options.admin_origins.clone()).unwrap_or_default(),
            foreign_page: foreign_page(),
            node_names: options.map(|options| options.node_names.clone()).unwrap_or_default(),

            log_rate: Mutex::default(),
            started: Instant::now(),
        }
    }

    /// Authenticates a request, and charges it to its caller. See `ObjectApi::admit_read`.
    pub async fn admit(
        &self,
        limiter: &Limiter,
        principal: &mut Principal,
        token: Option<&str>,
        read: Option<&UrlRead>,
        slots: u32,
    ) -> Result<Admission, Error> {
        let mut refused = None;
        let (named, token) = token.map(split_token).unzip();
        if let Some((authenticator, token)) = self.authenticator.as_ref().zip(token) {
            // Until its signature is verified a JWT has no user, so the work is charged to a second account of the address.
            let sender = &*principal;
            let admit = |user: Option<u128>| async move {
                let Some(address) = self.account(sender) else { return Ok(None) };
                limiter.admit(sender, !user.unwrap_or(address), 1).await
            };
            // The answer must not tell whether a guess was right.
            let barred = authenticator.barred_password(sender);
            let token =
                if barred.is_some_and(|it| blake3::hash(it.as_bytes()) == blake3::hash(token.as_bytes())) {
                    ""
                } else {
                    token
                };
            match authenticator.identify(token, read, admit).await {
                Ok(identity) => {
                    let left_ms = identity.expires_unix_ms.saturating_sub(self.backend.ambient().unix_ms());
                    principal.expire_in(std::time::Duration::from_millis(left_ms));
                    trail::note(|notes| notes.caller.clone_from(&identity.label));
                    principal.identity = Some(identity);
                }
                Err(Error { code: Code::Unauthenticated, .. })
                    if let Err(stale) = self.settings.check_knows_all() =>
                {
                    refused = Some(stale);
                }
                Err(Error { reason: Some(Reason::UnknownToken), .. }) if barred.is_some() => {
                    refused = self.is_enforced.then(|| unauthenticated(format!("{NO_TOKEN}, and {WEAK}")));
                }
                Err(error) => refused = self.is_enforced.then_some(error),
            }
        }
        let admission = match (self.account(principal), refused) {
            (None, None) => Ok(None),
            (Some(account), None) => limiter.admit(principal, account, slots).await,
            (account, Some(error)) => {
                account.map_or(Ok(()), |account| limiter.charge(principal, account, 1)).and(Err(error))
            }
        };
        let admission = admission.map_err(|error| self.logged(principal, error))?;
        // After the admission, so that the caller's limits bound these reads.
        if let Some(identity) = principal.identity().filter(|_| self.is_enforced)
            && let Some(named) = named.flatten().or(identity.signed_through())
        {
            let lent = Box::pin(lend(self, identity, named)).await;
            principal.identity = Some(Arc::new(lent.map_err(|error| self.logged(principal, error))?));
        }
        Ok(admission)
    }

    /// See `ObjectApi::allow_attributes`.
    pub fn allow_attributes(&self, principal: &mut Principal) -> Result<(), Error> {
        if *principal.caller() != Caller::Backup {
            self.check_admin(&RequestContext::new(principal.clone()))?;
        }
        self.backend.ready()?;
        if self.backend.feature_level() < FeatureLevel::USAGE {
            return Err(Error::new(
                Code::Invalid,
                "backup and restore need feature level 3: upgrade every node first",
            ));
        }
        principal.has_attributes = true;
        Ok(())
    }

    /// The same caller, whose reads are for this variant of a picture. It must not be given the source.
    pub fn for_picture(&self, context: &RequestContext, image: ImageOptions) -> RequestContext {
        let mut context = context.clone();
        context.principal.image = image;
        context
    }

    /// The same caller, for a call that any page may make.
    pub fn for_any_page(&self, context: &RequestContext) -> RequestContext {
        let mut context = context.clone();
        context.principal.origin = None;
        context
    }

    /// The same caller, for whom a website reads its files. The bucket's `cors_origins` need not list the site itself.
    pub fn for_site_visit(&self, context: &RequestContext) -> RequestContext {
        let mut context = self.for_any_page(context);
        context.principal.visits_site = true;
        context
    }

    /// Errors unless the caller has one of `verbs` on the key whoever owns it, or on the whole prefix for a listing.
    pub async fn check(
        &self,
        context: &RequestContext,
        bucket: &BucketName,
        key: &str,
        verbs: &[Verb],
    ) -> Result<(), Error> {
        if !self.permit(context, bucket, key, verbs).await?.is_own_only {
            return Ok(());
        }
        Err(self.logged(
            &context.principal,
            Error::new(Code::Forbidden, "a rule with owner = true does not allow this call"),
        ))
    }

    /// Errors unless the caller has `verb` on the key. Answers for which objects.
    pub async fn reach(
        self: &Arc<Self>,
        context: &RequestContext,
        name: &ObjectName,
        verb: Verb,
    ) -> Result<Reach, Error> {
        let permit = self.permit(context, &name.bucket, name.key.as_str(), &[verb]).await?;
        let caller = self.caller(context);
        let of_url = if let Caller::Link(link) = caller { link.delegation.pin } else { Default::default() };
        let hash = caller.grant().filter(|_| permit.is_lent).map_or(of_url.hash, |grant| grant.pin.hash);
        let version = of_url.view.version.filter(|_| verb == Verb::Read);
        Ok(Reach::new(permit.is_own_only, self, &context.principal, verb).only(version, hash))
    }

    /// Whether the caller has `verb` on the key or prefix, whoever owns it. A denial is not logged.
    pub async fn has(
        &self,
        context: &RequestContext,
        bucket: &BucketName,
        key: &str,
        verb: Verb,
    ) -> Result<bool, Error> {
        let (settings, origin) =
            (self.settings_for(&context.principal, bucket).await?, context.principal.origin.as_deref());
        let action = Action { bucket: bucket.as_str(), key, verb, size: 0, content_type: None, origin };
        Ok(decide(settings.policy(action.bucket), self.caller(context), &action)
            .is_ok_and(|permit| !permit.is_own_only))
    }

    /// Whether the caller's key has one of `verbs` here by itself. What only a public rule allows it, it does anonymously.
    pub fn is_in_scope(
        &self,
        context: &RequestContext,
        bucket: &BucketName,
        key: &str,
        verbs: &[Verb],
    ) -> bool {
        verbs.iter().any(|verb| self.caller(context).has_in_scope(bucket.as_str(), key, *verb))
    }

    /// Whether a public ACL on the object would let the caller read it, and the rules may not.
    pub async fn depends_on_acl(&self, context: &RequestContext, name: &ObjectName) -> Result<bool, Error> {
        let (caller, principal) = (self.caller(context), &context.principal);
        if matches!(caller, Caller::Admin | Caller::Link(_)) {
            return Ok(false);
        }
        let (bucket, key) = (name.bucket.as_str(), name.key.as_str());
        note_key(&name.bucket, key);
        let settings = self.settings_for(principal, &name.bucket).await?;
        let action = Action {
            bucket,
            key,
            verb: Verb::Read,
            size: 0,
            content_type: None,
            origin: principal.origin.as_deref(),
        };
        let policy = settings.policy(bucket);
        Ok(depends_on_acl(policy, caller, &action)
            && decide_image(policy, &Caller::Anonymous, &principal.image).is_ok())
    }

    /// Makes the caller the owner of a new object. A restore brings the owner along.
    pub fn record_owner(&self, principal: &Principal, headers: &mut BTreeMap<String, String>) {
        if !principal.has_attributes {
            Attribute::OWNER.set(headers, principal.owner().filter(|_| self.records_owners()));
        }
    }

    fn records_owners(&self) -> bool {
        self.backend.feature_level() >= Attribute::OWNER.level
    }

    /// Errors unless the caller has one of `verbs` on the key, perhaps only for its own objects.
    pub async fn permit(
        &self,
        context: &RequestContext,
        bucket: &BucketName,
        key: &str,
        verbs: &[Verb],
    ) -> Result<Permit, Error> {
        note_key(bucket, key);
        let writes = !matches!(verbs[0], Verb::Read | Verb::List | Verb::History);
        if writes {
            self.confirm_settings(context, bucket).await?;
        }
        let settings = self.settings_for(&context.principal, bucket).await?;
        let action = Action {
            bucket: bucket.as_str(),
            key,
            verb: verbs[0],
            size: 0,
            content_type: None,
            origin: context.principal.origin.as_deref(),
        };
        let decide = if context.principal.visits_site { decide_visit } else { decide };
        let decisions = verbs.iter().map(|&verb| {
            decide(settings.policy(action.bucket), self.caller(context), &Action { verb, ..action })
        });
        let permit = decisions
            .reduce(Result::or)
            .unwrap_or(Err(Denial::NoGrant))
            .map_err(|denial| self.refuse(context, &action, denial))?;
        check_standby(&settings.document, &context.principal, bucket, key, writes)?;
        let policy = settings.policy(action.bucket);
        let message = match decide_image(policy, self.caller(context), &context.principal.image) {
            Ok(()) => return Ok(permit),
            // A folder link that is limited to one size still lists its folder.
            Err(_) if verbs == [Verb::List] => return Ok(permit),
            Err(ImageDenial::Unsigned) => {
                sometimes!("a request is refused with ImageDenial::Unsigned");
                "this URL opens only the picture size that it was signed for".to_owned()
            }
            Err(ImageDenial::Unlisted) => {
                sometimes!("a request is refused with ImageDenial::Unlisted");
                format!(
                    "without a token or a signature for these options, bucket {bucket} needs a width or height from its image_sizes {}, at the \
                     default quality and not as format=png",
                    policy.image_sizes
                )
            }
        };
        Err(self
            .logged(&context.principal, Error::owned(Code::Forbidden, message).because(Reason::PictureSize)))
    }

    /// Errors unless the caller may make this write.
    pub async fn check_write(
        self: &Arc<Self>,
        context: &RequestContext,
        intent: Intent<'_>,
    ) -> Result<AllowedWrite, Error> {
        let Intent { name: ObjectName { bucket, key }, condition, size, content_type } = intent;
        note_key(bucket, key.as_str());
        let settings = self.settings_for_write(context, bucket).await?;
        let policy = settings.policy(bucket.as_str());
        let verb = if condition.holds(None) { Verb::Create } else { Verb::Replace };
        let action = Action {
            bucket: bucket.as_str(),
            key: key.as_str(),
            verb,
            size,
            content_type,
            origin: context.principal.origin.as_deref(),
        };
        let [create, replace] = [Verb::Create, Verb::Replace]
            .map(|verb| decide(policy, self.caller(context), &Action { verb, ..action }));
        let limit = restricting_limit(condition, create, replace)
            .map(|denial| Box::new(refusal(self.caller(context), &action, denial)));
        let (condition, [first, second]) =
            restrict(condition, create, replace).map_err(|denial| self.refuse(context, &action, denial))?;
        check_standby(&settings.document, &context.principal, bucket, key.as_str(), true)?;
        // The level rises at a slightly different time on each node. An object put here now would be nobody's for good.
        if !self.records_owners() && policy.rules.iter().any(|rule| rule.owner) {
            return Err(Error::new(
                Code::Unavailable,
                "this node has not reached feature level 3 yet, which the bucket's rules need",
            ));
        }
        let reach = Reach::new(second.is_own_only, self, &context.principal, Verb::Replace);
        let quotas = [first.quota, second.quota, policy.limits.quota.map(|limit| (limit, 0))];
        Ok(AllowedWrite { condition, reach, limit, quotas, settings })
    }

    /// Names the caller in its URLs. Their holders could find a short `sub` from an unkeyed hash.
    pub fn pseudonym(&self, principal: &Principal) -> u128 {
        let Some((authenticator, identity)) = self.authenticator.as_ref().zip(principal.identity.as_ref())
        else {
            return 0;
        };
        let mac = match self.settings.last_known().document.former_keys.first() {
            Some(original) => blake3::keyed_hash(&original.pseudonyms, &identity.id.to_be_bytes()),
            None => authenticator.data_key().mac(PSEUDONYM, &identity.id.to_be_bytes()),
        };
        u128::from_be_bytes(*mac.as_bytes().first_chunk().expect("a hash is longer"))
    }

    /// What the caller's usage is charged to, if it has limits.
    pub fn account(&self, principal: &Principal) -> Option<u128> {
        principal.account().filter(|_| self.is_enforced)
    }

    /// Errors unless the caller is an administrator, or has the role `or`.
    pub fn check_role(&self, context: &RequestContext, or: &Caller) -> Result<(), Error> {
        let needed = if *or == Caller::Admin { "an admin key" } else { "an admin or monitor key" };
        let code = match context.principal.caller() {
            caller if *caller == Caller::Admin || caller == or => return Ok(()),
            Caller::Anonymous => Code::Unauthenticated,
            _ => Code::Forbidden,
        };
        Err(self.logged(&context.principal, Error::owned(code, format!("this call needs {needed}"))))
    }

    /// Errors unless the caller may change settings. That needs an admin key as soon as the node has secrets.
    pub fn check_editor(&self, context: &RequestContext) -> Result<(), Error> {
        if self.is_enforced || self.authenticator.is_some() {
            self.check_role(context, &Caller::Admin)
        } else {
            self.check_page(&context.principal)
        }
    }

    /// Errors unless the caller is an administrator, or access is open to it.
    pub fn check_admin(&self, context: &RequestContext) -> Result<(), Error> {
        if self.is_enforced {
            self.check_role(context, &Caller::Admin)
        } else {
            self.check_page(&context.principal)
        }
    }

    /// Whether [`Self::check_admin`] would pass. Logs no refusal.
    pub fn is_admin(&self, principal: &Principal) -> bool {
        if self.is_enforced { *principal.caller() == Caller::Admin } else { !self.is_foreign_page(principal) }
    }

    /// Errors if access is open, and the caller is a page of another site.
    pub fn check_page(&self, principal: &Principal) -> Result<(), Error> {
        if self.is_foreign_page(principal) { Err(self.logged(principal, FOREIGN_PAGE)) } else { Ok(()) }
    }

    /// Whether the nodes themselves answer at this host name.
    pub fn is_node_name(&self, host: &str) -> bool {
        self.node_names
            .iter()
            .any(|name| name.trim_start_matches('.') == host || name.starts_with('.') && host.ends_with(name))
            || self.backend.advertises_host(host)
    }

    fn is_foreign_page(&self, principal: &Principal) -> bool {
        !self.is_enforced && self.admin_origins.is_foreign(principal, &*self.backend)
    }

    /// Whether the log has room for one more line that anybody can cause.
    pub(crate) fn may_log(&self) -> bool {
        self.log_rate.lock().take(1, LOGGED_PER_S, self.started.elapsed().as_micros() as u64)
    }

    /// Logs a refusal.
    pub fn logged(&self, principal: &Principal, error: Error) -> Error {
        if self.may_log() {
            let (caller, address) = (principal.label(), principal.address.map(tracing::field::display));
            tracing::info!(target: AUDIT, caller, address, code = error.code.name(), reason = &*trail::without_credentials(&error.message), "denied");
        }
        error
    }

    pub fn caller<'a>(&'a self, context: &'a RequestContext) -> &'a Caller {
        if self.is_enforced {
            context.principal.caller()
        } else if self.is_foreign_page(&context.principal) {
            &self.foreign_page
        } else {
            &Caller::Admin
        }
    }

    pub async fn settings_for(
        &self,
        principal: &Principal,
        bucket: &BucketName,
    ) -> Result<Arc<Snapshot>, Error> {
        check_bucket(principal, bucket)?;
        let settings =
            if self.follows_settings { self.settings.current().await? } else { self.settings.last_known() };
        // A revocation also ends a transfer that is under way.
        if let (Some(authenticator), Some(identity)) = (&self.authenticator, &principal.identity) {
            authenticator.check_authority(&identity.authority, &settings.document)?;
            if let Some(stored) = &identity.stored {
                check_sharing(&settings.document, bucket)?;
                if !stored.is_fresh() {
                    Box::pin(stored.recheck(authenticator, &settings, &identity.caller)).await?;
                }
            }
        }
        Ok(settings)
    }

    /// As [`Self::settings_for`]. They include every change that was answered before.
    pub async fn settings_for_write(
        &self,
        context: &RequestContext,
        bucket: &BucketName,
    ) -> Result<Arc<Snapshot>, Error> {
        self.confirm_settings(context, bucket).await?;
        let settings = self.settings_for(&context.principal, bucket).await?;
        self.confirm_delegation(&context.principal).await?;
        Ok(settings)
    }

    /// Errors if the caller's grant or share link was revoked or changed before this call. Reads trust its row for a second.
    pub async fn confirm_delegation(&self, principal: &Principal) -> Result<(), Error> {
        if let (Some(authenticator), Some(identity)) = (&self.authenticator, &principal.identity)
            && let Some(stored) = &identity.stored
        {
            Box::pin(stored.recheck(authenticator, &self.settings.last_known(), &identity.caller)).await?;
        }
        Ok(())
    }

    /// Errors if only a mirror may change the bucket's links and grants.
    pub async fn check_sharing(&self, principal: &Principal, bucket: &BucketName) -> Result<(), Error> {
        check_sharing(&self.settings_for(principal, bucket).await?.document, bucket)
    }

    /// Errors if only a mirror may write to the bucket, or the caller is a mirror.
    pub fn check_not_standby(
        &self,
        settings: &Snapshot,
        principal: &Principal,
        bucket: &BucketName,
    ) -> Result<(), Error> {
        check_standby(&settings.document, principal, bucket, "", true)?;
        check_sharing(&settings.document, bucket)
    }

    async fn confirm_settings(&self, context: &RequestContext, bucket: &BucketName) -> Result<(), Error> {
        check_bucket(&context.principal, bucket)?;
        if self.follows_settings { self.settings.for_write(context.deadline).await } else { Ok(()) }
    }

    fn refuse(&self, context: &RequestContext, action: &Action<'_>, denial: Denial) -> Error {
        self.logged(&context.principal, refusal(self.caller(context), action, denial))
    }
}

/// S3 checks the bucket before it comes to the key.
fn note_key(bucket: &BucketName, key: &str) {
    trail::note(|notes| {
        if notes.key.len() <= bucket.as_str().len() + 1 {
            notes.key = [bucket.as_str(), "/", key].concat();
        }
    });
}
