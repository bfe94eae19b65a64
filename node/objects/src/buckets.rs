//! Buckets as S3 sees them: they exist or not, and the holders of data keys create and list them too.
//!
//! A bucket exists if it has a record in the settings, or an object: native puts need no record.

use std::collections::BTreeMap;
use std::sync::Arc;

use holdfast_core::access::{Acl, Action, BucketPolicy, Caller, On, Verb, decide};
use holdfast_core::error::{Code, Error};
use holdfast_core::events::Filter;
use holdfast_core::feature_level::FeatureLevel;
use holdfast_core::ids::{BucketName, ObjectName};
use holdfast_core::site::Website;
use holdfast_core::versions::{UndoPolicy, Versioning};
use holdfast_proto::v1;
use node_access::authorizer::Authorizer;
use node_access::context::RequestContext;
use node_access::delegations::end_with_bucket;
use node_access::editor::SettingsEditor;
use node_backend::backend::Backend;
use node_backend::request::{check_not_reserved, invalid};
use node_settings::bucket_config::parse_bucket_config;
use node_settings::document::{Document, StoredBucket};
use node_settings::public_config::with_website;
use node_settings::public_config::{PublicEdit, with_quota};
use node_settings::store::{FRESH_FOR, SettingsStore};
use node_settings::undo_config::UndoEdit;

use crate::multipart::UnfinishedUploads;
use crate::object_api::ObjectApi;

/// Records that can be made here. A data key must not be able to fill the settings.
const BUCKETS_MAX: usize = 1000;
const ATTRIBUTE_BYTES_MAX: usize = 32 << 10;

/// The calls on buckets, for one request.
pub struct Buckets<'a> {
    context: &'a RequestContext,
    authorizer: &'a Authorizer,
    settings: &'a Arc<SettingsStore>,
    backend: &'a Arc<dyn Backend>,
    editor: SettingsEditor<'a>,
    is_minio: bool,
}

/// What an ACL would mean for an object.
#[derive(Clone, Copy, Debug)]
pub struct Exposure {
    /// Its bucket has `object_acls`.
    pub has_acls: bool,
    /// Its bucket's own ACL.
    pub of_bucket: Acl,
    /// Anybody can read it without one.
    pub is_public: bool,
}

impl<'a> Buckets<'a> {
    pub(crate) fn new(
        context: &'a RequestContext,
        ObjectApi { authorizer, settings, backend, .. }: &'a ObjectApi,
    ) -> Self {
        Self {
            context,
            authorizer,
            settings,
            backend,
            editor: SettingsEditor::new(context, authorizer, None),
            is_minio: false,
        }
    }

    /// With `is_minio`, the buckets that it creates drop a key's leading slash, as MinIO's do.
    pub fn in_mode(self, is_minio: bool) -> Self {
        Self { is_minio, ..self }
    }

    /// Whether the S3 key `/a` means `a` in this bucket. It is not authorized.
    pub async fn drops_slash(&self, bucket: &BucketName) -> Result<bool, Error> {
        let drops = |document: &Document| document.buckets.get(bucket.as_str()).map(|it| it.drops_slash);
        match drops(&self.authorizer.settings_for(&self.context.principal, bucket).await?.document) {
            Some(drops) => Ok(drops),
            // It may have been created a moment ago, on another node.
            None => Ok(drops(&self.settings.read(self.context.deadline).await?.document) == Some(true)),
        }
    }

    /// The buckets that the caller's key reaches, or that have a rule for the user.
    pub async fn list(&self) -> Result<Vec<v1::Bucket>, Error> {
        let caller = self.authorizer.caller(self.context);
        let refusal = || {
            self.authorizer.logged(
                &self.context.principal,
                Error::new(
                    Code::Forbidden,
                    "listing buckets needs a data or admin key, or the action s3:ListAllMyBuckets",
                ),
            )
        };
        let mut buckets = match caller {
            Caller::Admin | Caller::Backup | Caller::Key(_) => self.editor.list_buckets().await?.buckets,
            Caller::User { .. } => {
                let settings = self.settings.current().await?;
                let own = settings
                    .document
                    .buckets
                    .iter()
                    .filter(|(name, _)| caller.has_rule_in(settings.policy(name)));
                own.map(|(name, it)| v1::Bucket {
                    name: name.clone(),
                    config: String::new(),
                    created_unix_ms: it.created_unix_ms,
                })
                .collect()
            }
            _ => return Err(refusal()),
        };
        if let Caller::Key(rights) = caller {
            let lists_all = rights.allows(&["ListAllMyBuckets"], "", On::Bucket);
            let is_shown = |name: &str| {
                rights.allows(&["ListBucket"], name, On::Listing(""))
                    || rights.allows(&["GetBucketLocation"], name, On::Bucket)
            };
            buckets.retain(|bucket| {
                rights.reaches(&bucket.name, &Verb::ALL) && (lists_all || is_shown(&bucket.name))
            });
            if buckets.is_empty() && !lists_all {
                return Err(refusal());
            }
        }
        Ok(buckets.into_iter().map(|bucket| v1::Bucket { config: String::new(), ..bucket }).collect())
    }

    /// Errors unless the caller has some right to the bucket.
    pub async fn check_visible(&self, bucket: &BucketName) -> Result<(), Error> {
        self.check_somewhere(bucket, &Verb::ALL).await
    }

    /// Whether the caller's key has one of `verbs` without a public rule: on `key`, or else anywhere in the bucket.
    pub fn is_in_scope(&self, bucket: &BucketName, key: Option<&str>, verbs: &[Verb]) -> bool {
        match (key, self.authorizer.caller(self.context)) {
            (None, Caller::Key(rights)) => rights.reaches(bucket.as_str(), verbs),
            _ => self.authorizer.is_in_scope(self.context, bucket, key.unwrap_or_default(), verbs),
        }
    }

    /// Errors unless a rule for signed-in users lets the caller replace the object.
    pub async fn check_rule_to_replace(&self, name: &ObjectName) -> Result<(), Error> {
        let principal = &self.context.principal;
        let settings = self.authorizer.settings_for(principal, &name.bucket).await?;
        let action = Action::new(name.bucket.as_str(), name.key.as_str(), Verb::Replace);
        let rules = settings.policy(action.bucket).rules.iter();
        let allowing =
            rules.filter(|rule| rule.issuer.is_some() && rule.judge(principal.caller(), &action).is_ok());
        let is_allowed = match allowing.min_by_key(|rule| rule.owner) {
            Some(rule) if rule.owner => {
                let record = self.backend.head(name.clone(), self.context.deadline).await?;
                record.object().is_some_and(|object| principal.owns(object))
            }
            rule => rule.is_some(),
        };
        if is_allowed {
            return Ok(());
        }
        let message = format!("no rule for signed-in users allows this user to replace {name}");
        Err(self.authorizer.logged(principal, Error::owned(Code::Forbidden, message)))
    }

    /// Whether the bucket exists. Tell only a caller who has passed another check on it.
    pub async fn exists(&self, bucket: &BucketName) -> Result<bool, Error> {
        Ok(self.has_record(bucket).await? || self.editor.has_objects(bucket).await?)
    }

    /// As [`Self::exists`], before a change of `key`. Gives the bucket a record, so that it outlives its last object.
    pub async fn exists_for_write(
        &self,
        bucket: &BucketName,
        key: &str,
        verbs: &[Verb],
    ) -> Result<bool, Error> {
        self.authorizer.permit(self.context, bucket, key, verbs).await?;
        if self.has_record(bucket).await? {
            return Ok(true);
        }
        let exists = self.editor.has_objects(bucket).await?;
        if exists && let Err(error) = self.add_record(bucket, "", "").await {
            tracing::debug!(%bucket, %error, "the bucket stays without a record");
        }
        Ok(exists)
    }

    /// Creates a bucket unless it exists. A caller who may create objects in it may do so, as with a native put.
    pub async fn create(&self, bucket: &BucketName, region: &str) -> Result<(), Error> {
        self.authorizer.check_page(&self.context.principal)?;
        self.check_somewhere(bucket, &[Verb::Create]).await?;
        // Only a bucket that exists has rules, and users must not keep the settings busy.
        if matches!(self.authorizer.caller(self.context), Caller::User { .. }) {
            return Ok(());
        }
        self.add_record(bucket, region, "").await
    }

    /// The region that it was created in, if one was named. Tell only those whom [`Self::exists`] may be told.
    pub async fn region(&self, bucket: &BucketName) -> Result<Option<String>, Error> {
        let settings = self.settings.read(self.context.deadline).await?;
        let is_anonymous = matches!(self.authorizer.caller(self.context), Caller::Anonymous);
        if is_anonymous && settings.policy(bucket.as_str()).denies_all_listings() {
            return Err(Error::new(Code::Forbidden, "the bucket's policy denies this to anonymous callers"));
        }
        Ok(settings
            .document
            .buckets
            .get(bucket.as_str())
            .map(|stored| stored.region.clone())
            .filter(|region| !region.is_empty()))
    }

    /// Deletes a bucket. Errors with `ConditionFailed` unless it is empty. Only an administrator may drop settings.
    pub async fn delete(&self, bucket: &BucketName) -> Result<(), Error> {
        self.authorizer.check_page(&self.context.principal)?;
        self.authorizer.check(self.context, bucket, "", &[Verb::Delete]).await?;
        if self.editor.has_objects(bucket).await? {
            return Err(Error::new(Code::ConditionFailed(None), "the bucket is not empty"));
        }
        let uploads = UnfinishedUploads::new(self.backend.clone());
        let unfinished = uploads.list_all(bucket).await?;
        let remove = |document: &mut Document| match document.remove_bucket(bucket.as_str()) {
            None => Err(Error::new(Code::NotFound, "there is no such bucket")),
            Some(stored) if stored.config.is_empty() && stored.attributes.is_empty() => Ok(()),
            Some(_) => self.authorizer.check_editor(self.context),
        };
        let deleted = self.editor.change("delete bucket", bucket.as_str(), &self.request_id(), &remove).await;
        end_with_bucket(self.backend.clone(), bucket, deleted.map(drop)).await?;
        uploads.abort_listed(unfinished).await
    }

    /// A document on the bucket, from the cached settings. It is not authorized: CORS preflights have no caller.
    pub async fn attribute(&self, bucket: &BucketName, name: &str) -> Result<Option<String>, Error> {
        let settings = self.authorizer.settings_for(&self.context.principal, bucket).await?;
        Ok(settings
            .document
            .buckets
            .get(bucket.as_str())
            .and_then(|stored| stored.attributes.get(name).cloned()))
    }

    /// Sets or removes such a document. Needs an administrator.
    pub async fn set_attribute(
        &self,
        bucket: &BucketName,
        name: &str,
        text: Option<&str>,
    ) -> Result<(), Error> {
        self.authorizer.check_editor(self.context)?;
        check_not_reserved(bucket)?;
        if text.is_some_and(|text| text.len() > ATTRIBUTE_BYTES_MAX) {
            return Err(invalid(format!("a bucket's {name} configuration has at most 32 KiB")));
        }
        let set = |document: &mut Document| {
            let attributes = &mut document.buckets.entry(bucket.to_string()).or_default().attributes;
            attributes.remove(name);
            attributes.extend(text.map(|text| (name.to_owned(), text.to_owned())));
            Ok(())
        };
        self.editor.change("configure bucket", bucket.as_str(), &self.request_id(), &set).await.map(drop)
    }

    /// The filters of a bucket's enabled hooks, by their destinations. Each has at least one.
    pub async fn hook_filters(&self, bucket: &BucketName) -> Result<BTreeMap<String, Vec<Filter>>, Error> {
        let hooks = self.editor.document().await?.hooks.into_iter();
        let enabled = hooks.filter(|(_, hook)| hook.bucket == bucket.as_str() && !hook.disabled);
        Ok(enabled
            .map(|(name, hook)| {
                (
                    hook.destination(&name),
                    if hook.filters.is_empty() { vec![Filter::default()] } else { hook.filters },
                )
            })
            .collect())
    }

    /// Its settings, linearizable. They are for keys only: a policy names prefixes that may be hard to guess.
    pub async fn settings(&self, bucket: &BucketName) -> Result<BucketPolicy, Error> {
        let is_its_key = matches!(self.authorizer.caller(self.context), Caller::Key(rights) if rights.reaches(bucket.as_str(), &Verb::ALL));
        if self.authorizer.is_enforced && !is_its_key {
            self.authorizer.check_role(self.context, &Caller::Admin)?;
        }
        Ok(self.settings.read(self.context.deadline).await?.policy(bucket.as_str()).clone())
    }

    /// From the cached settings. Tell only a caller who has passed another check on the key.
    pub async fn exposure(&self, name: &ObjectName) -> Result<Exposure, Error> {
        let settings = self.authorizer.settings_for(&self.context.principal, &name.bucket).await?;
        let (bucket, key) = (name.bucket.as_str(), name.key.as_str());
        let (policy, read) = (
            settings.policy(bucket),
            Action { bucket, key, verb: Verb::Read, size: 0, content_type: None, origin: None },
        );
        Ok(Exposure {
            has_acls: policy.object_acls,
            of_bucket: policy.acl,
            is_public: !self.authorizer.is_enforced || decide(policy, &Caller::Anonymous, &read).is_ok(),
        })
    }

    /// Its website, linearizable. Tell only those whom [`Self::exists`] may be told.
    pub async fn website(&self, bucket: &BucketName) -> Result<Option<Website>, Error> {
        Ok(self.settings.read(self.context.deadline).await?.policy(bucket.as_str()).website.clone())
    }

    /// Its settings for versions, locks and expiry, linearizable. Tell only those whom [`Self::exists`] may be told.
    pub async fn undo_policy(&self, bucket: &BucketName) -> Result<UndoPolicy, Error> {
        Ok(self.settings.read(self.context.deadline).await?.policy(bucket.as_str()).undo.clone())
    }

    /// Rewrites one of those, and sets or removes the document `source` with it. Needs an administrator. Errors with
    /// `ConditionFailed` if the bucket's other settings rule it out.
    pub async fn edit_undo(
        &self,
        bucket: &BucketName,
        edit: &UndoEdit,
        source: Option<(&str, Option<&str>)>,
    ) -> Result<(), Error> {
        let rewrite = |config: &str| {
            check_state(&parse_bucket_config(config)?.undo, edit).and_then(|()| edit.applied_to(config))
        };
        self.edit(bucket, &rewrite, source).await
    }

    /// The same for what everybody may do.
    pub async fn edit_public(
        &self,
        bucket: &BucketName,
        edit: &PublicEdit,
        source: Option<(&str, Option<&str>)>,
    ) -> Result<(), Error> {
        self.edit(bucket, &|config| edit.applied_to(config), source).await
    }

    /// The same for the index and the error page of its website. `None` removes that.
    pub async fn edit_website(
        &self,
        bucket: &BucketName,
        pages: Option<(String, Option<String>)>,
    ) -> Result<(), Error> {
        let rewrite = |config: &str| {
            let old = parse_bucket_config(config)?.website.unwrap_or_else(|| Website::of(bucket.as_str()));
            with_website(
                config,
                pages.clone().map(|(index, not_found)| Website { index, not_found, ..old }).as_ref(),
                false,
            )
        };
        self.edit(bucket, &rewrite, None).await
    }

    /// The same for its quota.
    pub async fn edit_quota(&self, bucket: &BucketName, bytes: Option<u64>) -> Result<(), Error> {
        self.edit(bucket, &|config| with_quota(config, bytes), None).await
    }

    async fn edit(
        &self,
        bucket: &BucketName,
        rewrite: &(dyn Fn(&str) -> Result<String, Error> + Sync),
        source: Option<(&str, Option<&str>)>,
    ) -> Result<(), Error> {
        self.authorizer.check_editor(self.context)?;
        check_not_reserved(bucket)?;
        let set = |document: &mut Document| {
            let stored = document.buckets.entry(bucket.to_string()).or_default();
            stored.configure(rewrite(&stored.config)?)?;
            if let Some((name, text)) = source {
                stored.attributes.remove(name);
                let text = text.filter(|text| text.len() <= ATTRIBUTE_BYTES_MAX);
                stored.attributes.extend(text.map(|text| (name.to_owned(), text.to_owned())));
            }
            Ok(())
        };
        self.editor.change("configure bucket", bucket.as_str(), &self.request_id(), &set).await.map(drop)
    }

    /// Creates a bucket with Object Lock or a public ACL. Needs an administrator. Errors with
    /// `ConditionFailed` if it exists without.
    pub async fn create_with(
        &self,
        bucket: &BucketName,
        region: &str,
        has_lock: bool,
        acl: Acl,
    ) -> Result<(), Error> {
        self.authorizer.check_editor(self.context)?;
        check_not_reserved(bucket)?;
        if !self.exists(bucket).await? {
            let config = if has_lock { UndoEdit::Lock(None).applied_to("")? } else { String::new() };
            self.add_record(bucket, region, &PublicEdit::Acl(acl).applied_to(&config)?).await?;
        }
        tokio::time::sleep(FRESH_FOR).await;
        let conflict = match self.settings(bucket).await? {
            found if has_lock && !found.undo.has_lock => "the bucket exists without Object Lock",
            found if found.acl != acl => "the bucket exists with another ACL",
            _ => return Ok(()),
        };
        Err(Error::new(Code::ConditionFailed(None), conflict))
    }

    /// Reads through the cache on a miss, so a new bucket is usable at once on every node.
    async fn has_record(&self, bucket: &BucketName) -> Result<bool, Error> {
        let has = |document: &Document| document.buckets.contains_key(bucket.as_str());
        Ok(has(&self.authorizer.settings_for(&self.context.principal, bucket).await?.document)
            || has(&self.settings.read(self.context.deadline).await?.document))
    }

    async fn add_record(&self, bucket: &BucketName, region: &str, config: &str) -> Result<(), Error> {
        // A native put makes a bucket without a record, and its keys keep their meaning.
        let drops_slash = self.is_minio
            && self.backend.feature_level() >= FeatureLevel::MERGE
            && !self.has_record(bucket).await?
            && !self.editor.has_objects(bucket).await?;
        let add = |document: &mut Document| {
            let created = StoredBucket {
                drops_slash,
                region: region.to_owned(),
                config: config.to_owned(),
                created_unix_ms: self.backend.ambient().unix_ms(),
                ..StoredBucket::default()
            };
            match document.buckets.insert(bucket.to_string(), created) {
                Some(_) => Err(Error::new(Code::ConditionFailed(None), "the bucket exists")),
                None if document.buckets.len() > BUCKETS_MAX => {
                    Err(Error::new(Code::QuotaExceeded, "S3 creates at most 1000 buckets"))
                }
                None => Ok(()),
            }
        };
        match self.editor.write("create bucket", bucket.as_str(), &self.request_id(), &add).await {
            Err(Error { code: Code::ConditionFailed(_), .. }) => Ok(()),
            written => written,
        }
    }

    /// Errors unless the caller has one of `verbs` somewhere in the bucket, or is a user with a rule there.
    async fn check_somewhere(&self, bucket: &BucketName, verbs: &[Verb]) -> Result<(), Error> {
        let (principal, caller) = (&self.context.principal, self.authorizer.caller(self.context));
        let settings = self.authorizer.settings_for(principal, bucket).await?;
        let policy = settings.policy(bucket.as_str());
        let is_its_page = principal.origin().is_none_or(|origin| {
            policy.cors_origins.is_empty() || policy.cors_origins.iter().any(|own| own == origin)
        });
        if is_its_page && (self.is_in_scope(bucket, None, verbs) || caller.has_rule_in(policy)) {
            return Ok(());
        }
        self.authorizer.check(self.context, bucket, "", verbs).await
    }

    fn request_id(&self) -> [u8; 16] {
        self.backend.fresh_upload_id().to_bytes()
    }
}

fn check_state(policy: &UndoPolicy, edit: &UndoEdit) -> Result<(), Error> {
    let conflict = match edit {
        UndoEdit::Versioning(false) if policy.has_lock => {
            "versioning cannot be suspended in a bucket with Object Lock"
        }
        UndoEdit::Versioning(false) if policy.trash.is_some() => {
            "versioning cannot be suspended while the bucket's settings have `trash`"
        }
        UndoEdit::Lock(_) if policy.keep.versioning != Versioning::Enabled => {
            "Object Lock needs versioning: enable that first"
        }
        _ => return Ok(()),
    };
    Err(Error::new(Code::ConditionFailed(None), conflict))
}
