//! Buckets, access keys, issuers and signed URLs. All but [`Client::sign`] need an admin key on a secured cluster.
//!
//! A change returns after about a second, when it is in force on the nodes.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use holdfast_core::error::{Code, Invalid};
use holdfast_core::feature_level::FeatureLevel;
use holdfast_proto::v1;
use holdfast_proto::v1::access_client::AccessClient;

use crate::client::Client;
use crate::error::Error;
use crate::issuer_options::IssuerOptions;
use crate::keyless::call;
use crate::urls::{UrlOptions, object_url};
use crate::verb::Verb;

pub use holdfast_proto::v1::{
    AccessKey, Bucket, CreateKeyResponse as NewKey, ExplainRequest, ExplainResponse as Explanation, Issuer,
    KeyDetails, KeyScope,
};

/// A node waits for the other nodes' caches to expire, and perhaps for an issuer.
pub(crate) const CHANGE_WORK_MS: u64 = 4_000;

/// What a signed URL allows. The default is reading, for an hour.
#[derive(Clone, Debug, Default)]
pub struct SignOptions {
    /// Any but [`Verb::List`]. Empty: read.
    pub verbs: Vec<Verb>,
    /// At most 7 days.
    pub expires_in: Option<Duration>,
    /// The largest upload, in bytes.
    pub max_size: Option<u64>,
}

/// Access to one object for whoever holds it.
#[derive(Clone)]
pub struct SignedUrl {
    /// At the client's public URL, or else its first endpoint.
    pub url: String,
    /// The same for [`Client::set_token`]. Empty where none is needed.
    pub token: String,
    /// When it stops working.
    pub expires_unix_ms: u64,
}

/// What new bucket settings did, in sentences for people. Nodes before 0.2.0 tell nothing.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct BucketChange {
    /// One for each setting or rule that differs.
    pub changes: Vec<String>,
    /// Settings that are valid, but probably not what was meant.
    pub warnings: Vec<String>,
}

/// What [`AccessKey`] has no fields for.
#[derive(Clone, Default)]
#[non_exhaustive]
pub struct KeyOptions<'a> {
    /// The id and secret of [`Client::import_key`].
    pub imported: Option<(&'a str, &'a str)>,
    /// When it stops working.
    pub expires_unix_ms: Option<u64>,
    /// Up to 99, besides its own bucket, prefix and verbs.
    pub more_scopes: Vec<KeyScope>,
}

impl Client {
    /// The buckets that were created or hold an object, by name.
    pub async fn buckets(&self) -> Result<Vec<Bucket>, Error> {
        Ok(self.buckets_and_standbys().await?.0)
    }

    /// The buckets, and the names of those that a mirror fills. Nodes before 0.4.0 name none.
    pub async fn buckets_and_standbys(&self) -> Result<(Vec<Bucket>, Vec<String>), Error> {
        let listed = call!(self, AccessClient, list_buckets, v1::ListBucketsRequest {}, CHANGE_WORK_MS)?;
        Ok((listed.buckets, listed.standbys))
    }

    /// Creates a bucket with settings and rules in TOML or JSON, which may be empty. Errors with `ConditionFailed` if it
    /// was created before.
    pub async fn create_bucket(&self, name: &str, config: &str) -> Result<(), Error> {
        self.put_bucket(name, config, true).await.map(drop)
    }

    /// Replaces a bucket's settings and rules, creating it if needed.
    pub async fn configure_bucket(&self, name: &str, config: &str) -> Result<(), Error> {
        self.put_bucket(name, config, false).await.map(drop)
    }

    /// Deletes an empty bucket.
    pub async fn delete_bucket(&self, name: &str) -> Result<(), Error> {
        changed(call!(self, AccessClient, delete_bucket, self.deletion(name), CHANGE_WORK_MS)).map(drop)
    }

    /// Creates an access key. Its token is not shown again.
    pub async fn create_key(&self, key: AccessKey) -> Result<NewKey, Error> {
        self.create_key_with(key, KeyOptions::default()).await
    }

    /// Creates an access key with S3 credentials that an app already has. Importing the same key again changes nothing.
    pub async fn import_key(
        &self,
        key: AccessKey,
        access_key_id: &str,
        secret_access_key: &str,
    ) -> Result<NewKey, Error> {
        self.create_key_with(
            key,
            KeyOptions { imported: Some((access_key_id, secret_access_key)), ..KeyOptions::default() },
        )
        .await
    }

    /// Creates a key that stops working at this time, with its signed URLs and share links. `imported`: the id and secret of
    /// [`Self::import_key`].
    pub async fn create_expiring_key(
        &self,
        key: AccessKey,
        imported: Option<(&str, &str)>,
        expires_unix_ms: u64,
    ) -> Result<NewKey, Error> {
        self.create_key_with(
            key,
            KeyOptions { imported, expires_unix_ms: Some(expires_unix_ms), ..KeyOptions::default() },
        )
        .await
    }

    /// Creates a key with all options.
    pub async fn create_key_with(&self, key: AccessKey, options: KeyOptions<'_>) -> Result<NewKey, Error> {
        let KeyOptions { imported, expires_unix_ms, more_scopes } = options;
        // An older node would ignore both.
        if (expires_unix_ms.is_some() || !more_scopes.is_empty())
            && self.cluster_status().await?.feature_level < FeatureLevel::PINS.number()
        {
            return Err(Invalid::new(
                "a key that expires or has several scopes needs feature level 4: upgrade every node first",
            )
            .into());
        }
        let expires_unix_ms = expires_unix_ms.map_or(0, |at| at.max(1));
        let (request_id, key) = (self.request_id(), Some(key));
        let Some((id, secret)) = imported else {
            let request = v1::CreateKeyRequest { request_id, key, expires_unix_ms, more_scopes };
            return changed(call!(self, AccessClient, create_key, request, CHANGE_WORK_MS));
        };
        let request = v1::ImportKeyRequest {
            request_id,
            key,
            access_key_id: id.to_owned(),
            secret_access_key: secret.to_owned(),
            expires_unix_ms,
            more_scopes,
        };
        changed(call!(self, AccessClient, import_key, request, CHANGE_WORK_MS))
    }

    /// The further scopes and the policies of the keys, by their ids.
    pub async fn key_details(&self) -> Result<BTreeMap<String, KeyDetails>, Error> {
        Ok(call!(self, AccessClient, list_keys, v1::ListKeysRequest {}, 0)?.details)
    }

    /// The ids of the keys that no longer work, because the data key behind their token was rotated out.
    pub async fn retired_keys(&self) -> Result<Vec<String>, Error> {
        Ok(call!(self, AccessClient, list_keys, v1::ListKeysRequest {}, 0)?.retired_ids)
    }

    /// When the keys that expire do so, in Unix milliseconds, by their ids.
    pub async fn key_expiries(&self) -> Result<BTreeMap<String, u64>, Error> {
        Ok(call!(self, AccessClient, list_keys, v1::ListKeysRequest {}, 0)?
            .expires_unix_ms
            .into_iter()
            .collect())
    }

    /// The access keys, each with its access key id for S3: the imported one, or else its own.
    pub async fn keys_with_s3_ids(&self) -> Result<Vec<(AccessKey, String)>, Error> {
        let v1::ListKeysResponse { keys, imported_ids, .. } =
            call!(self, AccessClient, list_keys, v1::ListKeysRequest {}, 0)?;
        Ok(keys
            .iter()
            .map(|key| (key.clone(), imported_ids.get(&key.id).unwrap_or(&key.id).clone()))
            .collect())
    }

    /// The access keys.
    pub async fn keys(&self) -> Result<Vec<AccessKey>, Error> {
        Ok(call!(self, AccessClient, list_keys, v1::ListKeysRequest {}, 0)?.keys)
    }

    /// Revokes an access key, and the URLs that it has signed.
    pub async fn revoke_key(&self, id: &str) -> Result<(), Error> {
        changed(call!(self, AccessClient, revoke_key, self.deletion(id), CHANGE_WORK_MS)).map(drop)
    }

    /// Adds or replaces an issuer of users' tokens. It then has one audience, and no roles.
    pub async fn set_issuer(&self, issuer: Issuer) -> Result<(), Error> {
        self.set_issuer_with(issuer, IssuerOptions::default()).await
    }

    /// Adds or replaces an issuer, with further audiences, the console's sign-in or roles.
    pub async fn set_issuer_with(&self, issuer: Issuer, options: IssuerOptions) -> Result<(), Error> {
        let has_options = options != IssuerOptions::default();
        // An older node would ignore them.
        if has_options && self.cluster_status().await?.feature_level < FeatureLevel::MERGE.number() {
            return Err(Invalid::new(
                "an issuer with several audiences, the console or roles needs feature level 5: upgrade every node first",
            )
            .into());
        }
        let details = has_options.then(|| options.into());
        let request = v1::PutIssuerRequest { request_id: self.request_id(), issuer: Some(issuer), details };
        changed(call!(self, AccessClient, put_issuer, request, CHANGE_WORK_MS)).map(drop)
    }

    /// The issuers, without their secrets.
    pub async fn issuers(&self) -> Result<Vec<Issuer>, Error> {
        Ok(self.issuers_with_options().await?.into_iter().map(|(issuer, _)| issuer).collect())
    }

    /// The issuers, without their secrets, each with its options.
    pub async fn issuers_with_options(&self) -> Result<Vec<(Issuer, IssuerOptions)>, Error> {
        let mut listed = call!(self, AccessClient, list_issuers, v1::ListIssuersRequest {}, 0)?;
        let with_options = listed.issuers.into_iter().map(|issuer| {
            let options = listed.details.remove(&issuer.name).unwrap_or_default().into();
            (issuer, options)
        });
        Ok(with_options.collect())
    }

    /// Removes an issuer.
    pub async fn delete_issuer(&self, name: &str) -> Result<(), Error> {
        changed(call!(self, AccessClient, delete_issuer, self.deletion(name), CHANGE_WORK_MS)).map(drop)
    }

    /// Why a request would be allowed or denied.
    pub async fn explain(&self, request: ExplainRequest) -> Result<Explanation, Error> {
        call!(self, AccessClient, explain, request, 0)
    }

    /// A URL for one object, within this client's own rights.
    pub async fn sign(&self, bucket: &str, key: &str, options: SignOptions) -> Result<SignedUrl, Error> {
        self.sign_url(bucket, key, options, UrlOptions::default()).await
    }

    /// As [`Self::sign`], for a URL that reads only one version or one picture size.
    pub async fn sign_url(
        &self,
        bucket: &str,
        key: &str,
        options: SignOptions,
        url: UrlOptions,
    ) -> Result<SignedUrl, Error> {
        let view = url.checked()?;
        if options.max_size == Some(0) || options.expires_in.is_some_and(|time| time.as_secs() == 0) {
            return Err(Error::invalid(
                "a signed URL must last at least a second and allow at least a byte".to_owned(),
            ));
        }
        let request = v1::SignRequest {
            bucket: bucket.to_owned(),
            key: key.to_owned(),
            verbs: options.verbs.iter().map(|verb| verb.name().to_owned()).collect(),
            expires_in_s: options.expires_in.map_or(0, |time| time.as_secs()),
            max_size: options.max_size.unwrap_or(0),
            version: view.version.map(|version| version.to_text()).unwrap_or_default(),
            image: view.image.to_query(),
        };
        let v1::SignResponse { token, expires_unix_ms, knows_options } =
            call!(self, AccessClient, sign, request, 0)?;
        if !knows_options && !view.image.is_empty() {
            return Err(Error::invalid(
                "image options need cluster feature level 3: upgrade every node".to_owned(),
            ));
        }
        let url = object_url(self.public_url(), bucket, key) + &view.query_with(&token);
        Ok(SignedUrl { url, token, expires_unix_ms })
    }

    /// As [`Self::configure_bucket`], or with `create_only` as [`Self::create_bucket`], and tells what has changed.
    pub async fn put_bucket(
        &self,
        name: &str,
        config: &str,
        create_only: bool,
    ) -> Result<BucketChange, Error> {
        let request = v1::PutBucketRequest {
            request_id: self.request_id(),
            name: name.to_owned(),
            config: config.to_owned(),
            create_only,
        };
        let v1::Changed { changes, warnings } =
            changed(call!(self, AccessClient, put_bucket, request, CHANGE_WORK_MS))?;
        Ok(BucketChange { changes, warnings })
    }

    pub(crate) fn deletion(&self, name: &str) -> v1::DeleteByName {
        v1::DeleteByName { request_id: self.request_id(), name: name.to_owned() }
    }

    pub(crate) fn request_id(&self) -> Bytes {
        let mut id = vec![0; 16];
        self.ambient().random(&mut id);
        id.into()
    }
}

/// An attempt that got no answer may have made the change.
pub(crate) fn changed<T>(result: Result<T, Error>) -> Result<T, Error> {
    result.map_err(|error| match error.code().is_transient() && !error.is_unsent() {
        true => {
            let message = format!("the change may or may not have been made: {}", error.message());
            Error::from(holdfast_core::error::Error::owned(Code::OutcomeUnknown, message))
                .caused_by(Some(&error))
        }
        false => error,
    })
}
