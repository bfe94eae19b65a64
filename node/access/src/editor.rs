//! An administrator's changes to buckets, access keys and issuers. access.proto describes each call.

use std::sync::Arc;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use holdfast_core::access::{Caller, DEFAULT_ISSUER, Review, review};
use holdfast_core::error::{Code, Error};
use holdfast_core::feature_level::FeatureLevel;
use holdfast_core::ids::{BucketName, KEY_BYTES_MAX, SYSTEM_BUCKET};
use holdfast_core::listing::{Keys, Query};
use holdfast_proto::v1;
use node_backend::backend::Backend;
use node_backend::request::{check_not_reserved, invalid};
use node_settings::backup::remember_removal;
use node_settings::bucket_config::parse_bucket_config;
use node_settings::credentials::Credentials;
use node_settings::data_key::DataKey;
use node_settings::document::{Document, StoredBucket};
use node_settings::issuer::{Fetch, StoredIssuer};
use node_settings::key::{NAME_BYTES_MAX, ROOT, StoredKey, StoredScope};
use node_settings::sign_in::SignIn;
use node_settings::store::FRESH_FOR;
use node_settings::undo_config::YEAR_MS;
use node_settings::undo_config::dated_rules;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::authenticator::{issued_token, key_token};
use crate::authorizer::Authorizer;
use crate::context::RequestContext;
use crate::delegations::end_with_bucket;
use crate::deputy::check_change;
use crate::explain::explain;
use crate::transfer::Transfer;

/// Buckets that are checked for an object at a time.
const PROBES: usize = 16;
/// Buckets whose last backup is remembered. Each is a time series.
const BACKUPS_MAX: usize = 100;
/// So that a read-only key cannot keep the settings changing.
const BACKUP_PRECISION_MS: u64 = 60_000;

/// Edits the settings for one request. Only `AdminApi::settings` hands one out, after checking the caller.
pub struct SettingsEditor<'a> {
    context: &'a RequestContext,
    authorizer: &'a Authorizer,
    backend: &'a Arc<dyn Backend>,
    fetch: Option<&'a Fetch>,
}

impl<'a> SettingsEditor<'a> {
    /// For a caller that was checked.
    pub fn new(context: &'a RequestContext, authorizer: &'a Authorizer, fetch: Option<&'a Fetch>) -> Self {
        Self { context, authorizer, backend: &authorizer.backend, fetch }
    }

    /// The created buckets and those that hold an object, by name.
    pub async fn list_buckets(&self) -> Result<v1::ListBucketsResponse, Error> {
        let document = self.document().await?;
        let standbys = document.buckets.keys().filter(|name| document.is_standby(name)).cloned().collect();
        let mut buckets = document.buckets;
        let mut others = self.backend.buckets(self.context.deadline).await?;
        others.retain(|name| name.as_str() != SYSTEM_BUCKET && !buckets.contains_key(name.as_str()));
        let probes = stream::iter(others)
            .map(|name| async move { Ok::<_, Error>(self.has_objects(&name).await?.then_some(name)) });
        let used: Vec<_> = probes.buffered(PROBES).try_collect().await?;
        buckets.extend(used.into_iter().flatten().map(|name| (name.to_string(), StoredBucket::default())));
        let buckets = buckets.into_iter().map(|(name, StoredBucket { config, created_unix_ms, .. })| {
            v1::Bucket { name, config, created_unix_ms }
        });
        Ok(v1::ListBucketsResponse { buckets: buckets.collect(), standbys })
    }

    /// Creates a bucket, or replaces its settings.
    pub async fn put_bucket(&self, request: v1::PutBucketRequest) -> Result<v1::Changed, Error> {
        let v1::PutBucketRequest { request_id, name, config, create_only } = request;
        check_not_reserved(&BucketName::new(&name)?)?;
        parse_bucket_config(&config)?;
        let reviewed = Mutex::new(Review::default());
        self.change("configure bucket", &name, &request_id, &|document| {
            let created = document.buckets.get(&name).map(|bucket| bucket.created_unix_ms);
            if create_only && created.is_some() {
                return Err(Error::owned(
                    Code::ConditionFailed(None),
                    format!("bucket {name} already exists"),
                ));
            }
            let created_unix_ms = created.unwrap_or_else(|| self.backend.ambient().unix_ms());
            let bucket = document.buckets.entry(name.clone()).or_default();
            let [old, policy] = bucket.configure(config.clone())?;
            bucket.created_unix_ms = created_unix_ms;
            let issuers: Vec<_> = document.issuers.keys().map(String::as_str).collect();
            let mut review = review(&old, &policy, &issuers);
            review.warnings.extend(dated_rules(&policy.undo, self.backend.ambient().unix_ms()));
            if document.is_standby(&name) {
                review.warnings.push(format!("bucket {name} is a mirror's standby: these settings are off until its promotion, and merge with a source cluster's"));
            }
            if created.is_none() {
                review.changes.insert(0, format!("created bucket {name}"));
            }
            *reviewed.lock() = review;
            Ok(())
        })
        .await?;
        let Review { changes, warnings, .. } = reviewed.into_inner();
        Ok(v1::Changed { changes, warnings })
    }

    /// Deletes an empty bucket and its share links. A concurrent put may still land in it, and keeps its object.
    pub async fn delete_bucket(
        &self,
        v1::DeleteByName { request_id, name }: v1::DeleteByName,
    ) -> Result<v1::Changed, Error> {
        self.check_bucket_is_empty(&BucketName::new(&name)?).await?;
        let changed = self
            .change("delete bucket", &name, &request_id, &|document| {
                removed(document.remove_bucket(&name), "bucket")
            })
            .await;
        end_with_bucket(self.backend.clone(), &BucketName::new(&name)?, changed).await
    }

    /// Errors if the bucket has objects or old versions, which prevent its deletion.
    pub async fn check_bucket_is_empty(&self, bucket: &BucketName) -> Result<(), Error> {
        if self.has_objects(bucket).await? {
            return Err(invalid(format!(
                "bucket {bucket} is not empty: delete its objects, and purge any old versions, first"
            )));
        }
        Ok(())
    }

    /// Creates an access key.
    pub async fn create_key(&self, request: v1::CreateKeyRequest) -> Result<v1::CreateKeyResponse, Error> {
        self.add_key(request, None).await
    }

    /// The same, with given S3 credentials. Importing the same key again changes nothing.
    pub async fn import_key(&self, request: v1::ImportKeyRequest) -> Result<v1::CreateKeyResponse, Error> {
        let v1::ImportKeyRequest {
            request_id,
            key,
            access_key_id,
            secret_access_key,
            expires_unix_ms,
            more_scopes,
        } = request;
        if self.backend.feature_level() < FeatureLevel::USAGE {
            return Err(invalid("importing a key needs feature level 3: upgrade every node first"));
        }
        let credentials = Credentials::new(&access_key_id, &secret_access_key)?;
        self.authorizer.authenticator.iter().try_for_each(|it| it.check_import(&credentials))?;
        self.add_key(
            v1::CreateKeyRequest { request_id, key, expires_unix_ms, more_scopes },
            Some(credentials),
        )
        .await
    }

    async fn add_key(
        &self,
        request: v1::CreateKeyRequest,
        s3: Option<Credentials>,
    ) -> Result<v1::CreateKeyResponse, Error> {
        let data_key = self.data_key()?;
        let v1::AccessKey { name, role, bucket, prefix, verbs, .. } = request.key.unwrap_or_default();
        if !(1..=NAME_BYTES_MAX).contains(&name.len())
            || prefix.len() > KEY_BYTES_MAX
            || [&name, &prefix].iter().any(|text| text.contains(char::is_control))
        {
            return Err(invalid(
                "a key's name must have 1 to 128 bytes and its prefix at most 1024, without control \
                 characters",
            ));
        }
        let key = StoredKey {
            name,
            role,
            bucket,
            prefix,
            verbs,
            expires_unix_ms: Some(request.expires_unix_ms).filter(|at| *at > 0),
            iam: None,
            data_key: None,
            more_scopes: request
                .more_scopes
                .into_iter()
                .map(|v1::KeyScope { bucket, prefix, verbs }| StoredScope { bucket, prefix, verbs })
                .collect(),
            s3,
            created_unix_ms: self.backend.ambient().unix_ms(),
        };
        key.caller()?;
        if key
            .expires_unix_ms
            .is_some_and(|at| at <= key.created_unix_ms || at - key.created_unix_ms > 100 * YEAR_MS)
        {
            return Err(invalid("a key must expire in the future, and within 100 years"));
        }
        // From the request, so that a retry gives the same key.
        let id_under =
            |key: &DataKey| key.mac("holdfast access key id", &request.request_id).to_hex()[..20].to_owned();
        let id = id_under(&data_key);
        let namesake = |document: &Document| Some(document.key_named(&key.s3.as_ref()?.id)?.0.clone());
        let id = if key.s3.is_some() { namesake(&self.document().await?).unwrap_or(id) } else { id };
        self.change("create key", &id, &request.request_id, &|document| {
            let is_same = |known: &StoredKey| {
                key == StoredKey { created_unix_ms: key.created_unix_ms, data_key: None, ..known.clone() }
            };
            if namesake(document).is_some_and(|other| other != id || !is_same(&document.keys[&other])) {
                return Err(invalid("another key has this access key id: revoke that first"));
            }
            if document.removed.contains_key(&format!("key {id}")) {
                return Err(invalid("this key was revoked meanwhile"));
            }
            document.keys.entry(id.clone()).or_insert_with(|| key.clone());
            Ok(())
        })
        .await?;
        if self.data_key()?.each().count() == 1 {
            return Ok(v1::CreateKeyResponse { token: key_token(&data_key, &id), id });
        }
        // During a rotation, an earlier attempt may have been made by a node with another first key.
        let settings = self.authorizer.settings.read(self.context.deadline).await?;
        let id = data_key
            .each()
            .map(|key| id_under(&key))
            .find(|id| settings.document.keys.contains_key(id))
            .unwrap_or(id);
        Ok(v1::CreateKeyResponse { token: issued_token(&id, &settings), id })
    }

    /// The access keys, without their tokens.
    pub async fn list_keys(&self) -> Result<v1::ListKeysResponse, Error> {
        let document = self.document().await?;
        let stored = &document.keys;
        let details = stored.iter().map(|(id, key)| (id.clone(), key.details())).collect();
        let imported_ids =
            stored.iter().filter_map(|(id, key)| Some((id.clone(), key.s3.as_ref()?.id.clone()))).collect();
        let expires_unix_ms =
            stored.iter().filter_map(|(id, key)| Some((id.clone(), key.expires_unix_ms?))).collect();
        let keys = stored.iter().map(|(id, key)| {
            let (id, StoredKey { name, role, bucket, prefix, verbs, created_unix_ms, .. }) =
                (id.clone(), key.clone());
            let role =
                if document.caller_of(key, ROOT) == Ok(Caller::Admin) { "admin".to_owned() } else { role };
            v1::AccessKey { id, name, role, bucket, prefix, verbs, created_unix_ms }
        });
        let is_retired = |key: &StoredKey| self.data_key().is_ok_and(|data_key| key.is_retired(&data_key));
        let retired = stored.iter().filter(|(_, key)| {
            is_retired(key) || document.parent_of(key).ok().flatten().is_some_and(is_retired)
        });
        let retired_ids = retired.map(|(id, _)| id.clone()).collect();
        Ok(v1::ListKeysResponse { keys: keys.collect(), retired_ids, imported_ids, expires_unix_ms, details })
    }

    /// Revokes an access key and its service accounts.
    pub async fn revoke_key(
        &self,
        v1::DeleteByName { request_id, name }: v1::DeleteByName,
    ) -> Result<v1::Changed, Error> {
        self.change("revoke key", &name, &request_id, &|document| {
            self.remember_removal(document, format!("key {name}"));
            document.keys.retain(|_, key| key.parent() != Some(&name));
            removed(document.keys.remove(&name), "key id")
        })
        .await
    }

    /// Adds or replaces an issuer, if its keys can be loaded now.
    pub async fn put_issuer(&self, request: v1::PutIssuerRequest) -> Result<v1::Changed, Error> {
        self.data_key()?;
        let v1::Issuer { name, url, audience, jwks_url, public_key, secret, algorithms } =
            request.issuer.unwrap_or_default();
        let name = if name.is_empty() { DEFAULT_ISSUER.to_owned() } else { name };
        BucketName::new(&name)
            .map_err(|_| invalid("an issuer's name must be 1 to 63 of a-z, 0-9, '-' and '.'"))?;
        let v1::IssuerDetails { more_audiences, console, console_scopes, admin, monitor } =
            request.details.unwrap_or_default();
        let sign_in = SignIn { more_audiences, console, console_scopes, admin, monitor };
        let issuer = StoredIssuer { url, audience, jwks_url, public_key, secret, algorithms, sign_in };
        issuer.check()?;
        if let Some(fetch) = self.fetch {
            issuer.check_keys(fetch).await?;
        }
        self.change("set issuer", &name, &request.request_id, &|document| {
            issuer.check_place(&name, &document.issuers).map_err(invalid)?;
            document.issuers.insert(name.clone(), issuer.clone());
            document.removed.remove(&format!("issuer {name}"));
            Ok(())
        })
        .await
    }

    /// The issuers, without their secrets.
    pub async fn list_issuers(&self) -> Result<v1::ListIssuersResponse, Error> {
        let stored = self.document().await?.issuers;
        let with_secret = stored.iter().filter(|(_, issuer)| !issuer.secret.is_empty());
        let with_secret = with_secret.map(|(name, _)| name.clone()).collect();
        let with_details = stored.iter().filter(|(_, issuer)| !issuer.sign_in.is_unset());
        let details = with_details.map(|(name, issuer)| {
            let SignIn { more_audiences, console, console_scopes, admin, monitor } = issuer.sign_in.clone();
            (name.clone(), v1::IssuerDetails { more_audiences, console, console_scopes, admin, monitor })
        });
        let details = details.collect();
        let issuers = stored.into_iter().map(|(name, issuer)| {
            let StoredIssuer { url, audience, jwks_url, public_key, algorithms, .. } = issuer;
            v1::Issuer { name, url, audience, jwks_url, public_key, secret: String::new(), algorithms }
        });
        Ok(v1::ListIssuersResponse { issuers: issuers.collect(), with_secret, details })
    }

    /// Removes an issuer, which ends its users' tokens and signed URLs.
    pub async fn delete_issuer(
        &self,
        v1::DeleteByName { request_id, name }: v1::DeleteByName,
    ) -> Result<v1::Changed, Error> {
        self.change("delete issuer", &name, &request_id, &|document| {
            self.remember_removal(document, format!("issuer {name}"));
            removed(document.issuers.remove(&name), "issuer")
        })
        .await
    }

    /// Why a request would be allowed or denied.
    pub async fn explain(&self, request: v1::ExplainRequest) -> Result<v1::ExplainResponse, Error> {
        explain(self.authorizer, request, None, self.context.deadline).await
    }

    /// The same for a request that names a grant.
    pub async fn explain_grant(
        &self,
        v1::ExplainGrantRequest { request, id }: v1::ExplainGrantRequest,
    ) -> Result<v1::ExplainResponse, Error> {
        explain(self.authorizer, request.unwrap_or_default(), Some(&id), self.context.deadline).await
    }

    /// The settings for a backup or a mirror.
    pub async fn export_settings(
        &self,
        request: v1::ExportSettingsRequest,
    ) -> Result<v1::ExportedSettings, Error> {
        Box::pin(Transfer::new(self.context, self.authorizer)?.export(&request)).await
    }

    /// Notes that a backup has just succeeded.
    pub async fn record_backup(&self, request: v1::RecordBackupRequest) -> Result<v1::Changed, Error> {
        let v1::RecordBackupRequest { request_id, bucket } = request;
        let (known, now) = (self.document().await?, self.backend.ambient().unix_ms());
        if !(bucket.is_empty()
            || known.buckets.contains_key(&bucket)
            || self.has_objects(&BucketName::new(&bucket)?).await?)
        {
            return Err(Error::new(Code::NotFound, "there is no such bucket"));
        }
        if known.backups.get(&bucket).is_some_and(|at| at.abs_diff(now) < BACKUP_PRECISION_MS) {
            return Ok(v1::Changed::default());
        }
        let record = |Document { backups, .. }: &mut Document| {
            backups.insert(bucket.clone(), now);
            if backups.len() > BACKUPS_MAX
                && let Some((oldest, _)) = backups.iter().min_by_key(|(name, at)| (name.is_empty(), **at))
            {
                backups.remove(&oldest.clone());
            }
            Ok(())
        };
        self.write("record backup", &bucket, &request_id, &record).await.map(|()| v1::Changed::default())
    }

    /// Merges the settings of a backup, or of a mirror's source.
    pub async fn import_settings(
        &self,
        request: v1::ImportSettingsRequest,
    ) -> Result<v1::ImportSettingsResponse, Error> {
        Box::pin(Transfer::new(self.context, self.authorizer)?.import(self, &request)).await
    }

    /// Below feature level 3 there are no backups, and no older node may meet the field.
    pub(crate) fn remember_removal(&self, document: &mut Document, name: String) {
        if self.backend.feature_level() >= FeatureLevel::USAGE {
            remember_removal(document, name, self.backend.ambient().unix_ms());
        }
    }

    pub async fn document(&self) -> Result<Document, Error> {
        Ok(self.authorizer.settings.read(self.context.deadline).await?.document.clone())
    }

    /// Returns once every node follows the change.
    pub async fn change(
        &self,
        action: &'static str,
        name: &str,
        request: &[u8],
        change: &(dyn Fn(&mut Document) -> Result<(), Error> + Sync),
    ) -> Result<v1::Changed, Error> {
        self.write(action, name, request, change).await?;
        tokio::time::sleep(FRESH_FOR).await;
        Ok(v1::Changed::default())
    }

    pub async fn write(
        &self,
        action: &'static str,
        name: &str,
        request: &[u8],
        change: &(dyn Fn(&mut Document) -> Result<(), Error> + Sync),
    ) -> Result<(), Error> {
        let (principal, name) = (self.context.principal.clone(), name.to_owned());
        // The cache that admitted the caller may be older than the revocation of its key.
        let change = |document: &mut Document| {
            if let (Some(authenticator), Some(identity)) =
                (&self.authorizer.authenticator, &self.context.principal.identity)
            {
                authenticator.check_authority(&identity.authority, document)?;
            }
            let domains = document.domains();
            let before = self.context.principal.deputy.map(|_| document.clone());
            change(document)?;
            before.iter().try_for_each(|before| check_change(before, document))?;
            document.check_domains(&domains, |name| self.authorizer.is_node_name(name))
        };
        self.authorizer
            .settings
            .update(request, self.context.deadline, &change, move || principal.log_action(action, &name))
            .await
    }

    pub async fn has_objects(&self, bucket: &BucketName) -> Result<bool, Error> {
        has_objects(self.backend, bucket, self.context.deadline).await
    }

    fn data_key(&self) -> Result<DataKey, Error> {
        let authenticator = self.authorizer.authenticator.as_ref();
        authenticator
            .map(|authenticator| authenticator.data_key())
            .ok_or_else(|| invalid("keys and issuers need a secured cluster: see `holdfast init`"))
    }
}

/// Old versions and delete markers count.
pub async fn has_objects(
    backend: &Arc<dyn Backend>,
    bucket: &BucketName,
    deadline: Instant,
) -> Result<bool, Error> {
    let mut after = None;
    loop {
        let query = Query::new(bucket.clone(), "", None, after.as_deref(), 1)?;
        let page = match backend.versions() {
            Some(versions) => versions.list(query.of(Keys::Versioned), deadline).await?.0,
            None => backend.list(query, deadline).await?,
        };
        after = page.next_after;
        if !page.objects.is_empty() || after.is_none() {
            return Ok(!page.objects.is_empty());
        }
    }
}

fn removed<T>(entry: Option<T>, what: &str) -> Result<(), Error> {
    entry.map(drop).ok_or_else(|| Error::owned(Code::NotFound, format!("there is no such {what}")))
}
