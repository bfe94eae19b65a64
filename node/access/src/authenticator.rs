//! Turns a bearer token into an [`Identity`]: the root key, an access key, the token of a URL, or a JWT.

use std::sync::Arc;

use holdfast_core::access::{Authority, Caller, Dialect};
use holdfast_core::error::{Code, Error, Reason};
use holdfast_core::feature_level::FeatureLevel;
use holdfast_core::term::Version;
use jsonwebtoken::dangerous::insecure_decode;
use node_backend::backend::Backend;
use node_backend::cache::weighed_cache;
use node_backend::request::{invalid, unauthenticated};
use node_env::Ambient;
use node_env::trail::{Stage, timed};
use node_settings::credentials::{Credentials, S3Key};
use node_settings::data_key::DataKey;
use node_settings::document::{Document, Snapshot};
use node_settings::issuer::{KeyCache, StoredIssuer};
use node_settings::jwt::{Verified, claims_bytes, verify_jwt};
use node_settings::key::{ROOT, StoredKey};
use node_settings::sign_in::App;
use node_settings::store::SettingsStore;
use parking_lot::RwLock;
use quick_cache::Weighter;
use quick_cache::sync::Cache;

use crate::AccessOptions;
use crate::admission::limiter::Admission;
use crate::delegations::StoredLink;
use crate::delegations::check::{InUse, check};
use crate::delegations::link_row::{SHARE_PREFIX, verified_id};
use crate::issuer_choice::issuer_of;
use crate::link::{GRANT_PREFIX, LINK_PREFIX, LinkToken, UrlRead};
use crate::principal::{Identity, Principal};
use crate::root_keys::RootKeys;
use crate::session::{SESSION_PREFIX, Session};

/// The longest token. Entra ID's largest, with 200 groups, has about 15 kB.
pub const TOKEN_BYTES_MAX: usize = 24 << 10;
/// Of claims that take more memory, only those are kept that a rule uses. Nested names multiply a token's bytes.
const CLAIMS_BYTES_MAX: usize = 16 << 10;
const KEY_PREFIX: &str = "hfk_";
pub(crate) const WEAK: &str = "a weak password or secret works only from loopback and private addresses, and not from the pages of other sites: choose one of 16 random characters";
pub(crate) const NO_TOKEN: &str = "the token is not a signed JWT, an access key or a signed URL's token";
const ALTERED: Error = Error::new(
    Code::Unauthenticated,
    "the signed URL was altered, or is not from this cluster and its current data key",
);
/// A verified token is trusted for this long, unless it expires or the settings change.
const VERIFIED_FOR_MS: u64 = 60_000;

/// The memory for verified tokens, which holds about this many ordinary ones.
const VERIFIED_BYTES_MAX: usize = 32 << 20;
const VERIFIED_TOKENS: usize = 10_000;

/// The bearer token of the access key with this id, as it was handed out. An S3 signature does not say which secret has made it.
pub(crate) fn issued_token(id: &str, settings: &Snapshot) -> String {
    let data_key = settings.data_key.as_ref().expect("a secured node reads its settings with its keys");
    let own = settings.document.keys.get(id).and_then(|key| data_key.with_id(key.data_key.as_ref()?));
    key_token(own.as_ref().unwrap_or(data_key), id)
}

pub(crate) fn secret_id(data_key: &DataKey, imported: &Credentials) -> String {
    data_key.mac("holdfast secret id", imported.secret.as_bytes()).to_hex()[..16].to_owned()
}

pub(crate) fn key_token(data_key: &DataKey, id: &str) -> String {
    format!("{KEY_PREFIX}{id}_{}", data_key.mac("holdfast access key", id.as_bytes()))
}

/// Whether a token is of a kind that belongs in a URL.
pub fn is_url_token(token: &str) -> bool {
    [LINK_PREFIX, GRANT_PREFIX, SHARE_PREFIX].iter().any(|prefix| token.starts_with(prefix))
}

/// What vouches for a share link. A link can be listed and revoked, so it outlives the rotation of a root key or of an issuer's keys.
pub fn lasting_authority(creator: &Identity) -> Authority {
    match &creator.caller {
        Caller::User { issuer, .. } => Authority::Issuer(issuer.clone()),
        _ if matches!(creator.authority, Authority::RootKey(_)) => Authority::Root,
        _ => creator.authority.clone(),
    }
}

/// A token's identity, until when it need not be verified again, and the settings and keys that it was verified under.
type Known = (Arc<Identity>, u64, (Option<Version>, u64));

/// Weighs a verified token by its memory: users can edit some of their claims.
#[derive(Clone)]
struct ByBytes;

impl Weighter<[u8; 32], Known> for ByBytes {
    fn weight(&self, _: &[u8; 32], (identity, ..): &Known) -> u64 {
        identity.bytes() as u64
    }
}

/// Verifies tokens.
pub struct Authenticator {
    keys: RwLock<RootKeys>,
    settings: Arc<SettingsStore>,
    ambient: Arc<dyn Ambient>,
    issuer_keys: KeyCache,
    pub(crate) backend: Arc<dyn Backend>,
    /// How the policies of sessions are read.
    pub(crate) session_dialect: Dialect,
    verified: Cache<[u8; 32], Known, ByBytes>,
    pub(crate) root: Option<Credentials>,
    is_exposed: bool,
    allows_weak_secrets: bool,
    /// The root password works only from private addresses.
    has_weak_root: bool,
}

impl Authenticator {
    /// `None` without a data key.
    pub(crate) fn new(
        options: &AccessOptions,
        settings: Arc<SettingsStore>,
        backend: Arc<dyn Backend>,
    ) -> Option<Self> {
        let tokens = options.admin_keys.iter().chain(options.root.as_ref().map(|root| &root.secret));
        let keys = RwLock::new(RootKeys::new(options.data_key.clone()?, tokens, 0));
        let (ambient, issuer_keys) = (backend.ambient().clone(), KeyCache::new(options.fetch.clone()));
        Some(Self {
            keys,
            settings,
            ambient,
            issuer_keys,
            backend,
            session_dialect: if options.is_minio { Dialect::Minio } else { Dialect::Aws },
            verified: weighed_cache(VERIFIED_TOKENS, VERIFIED_BYTES_MAX, ByBytes),
            root: options.root.clone(),
            is_exposed: options.is_exposed,
            allows_weak_secrets: options.allows_weak_secrets,
            has_weak_root: options
                .root
                .as_ref()
                .is_some_and(|root| root.check_strength(options.allows_weak_secrets).is_err()),
        })
    }

    /// The node's present data keys.
    pub fn data_key(&self) -> DataKey {
        self.keys.read().data_key.clone()
    }

    /// Takes the keys of a rotation's next phase. Tokens that rest on a removed key stop working at once.
    pub fn replace_keys(&self, data_key: DataKey, admin_keys: &[String]) {
        let tokens = admin_keys.iter().chain(self.root.as_ref().map(|root| &root.secret));
        let mut keys = self.keys.write();
        self.settings.replace_data_key(data_key.clone());
        *keys = RootKeys::new(data_key, tokens, keys.generation + 1);
    }

    /// Errors with `Unauthenticated` and the cause, or with `Unavailable` if the settings or the issuer are.
    /// `admit` is asked before a JWT is verified, which costs CPU and may wait for the issuer, and before a share link is
    /// looked up. It is told the user's id if the token was valid before.
    pub(crate) async fn identify<A: Future<Output = Result<Admission, Error>>>(
        &self,
        token: &str,
        read: Option<&UrlRead>,
        admit: impl FnOnce(Option<u128>) -> A,
    ) -> Result<Arc<Identity>, Error> {
        if token.len() > TOKEN_BYTES_MAX {
            return Err(unauthenticated(format!("the token is longer than {TOKEN_BYTES_MAX} bytes")));
        }
        let hash = blake3::hash(token.as_bytes());
        // Operators need the root key, and their monitoring, most when the settings are unavailable.
        if let Some(root) = self.keys.read().with_token(hash) {
            return Ok(root);
        }
        let settings = match self.settings.current().await {
            Ok(settings) => settings,
            Err(error) => {
                let monitor = self
                    .access_key(token, &self.settings.last_known())
                    .ok()
                    .filter(|key| key.caller == Caller::Monitor);
                return monitor.map(Arc::new).ok_or(error);
            }
        };
        let now = self.ambient.unix_ms();
        // Neither is cached: one holds only for its URL, and the other until it is revoked.
        if token.starts_with(GRANT_PREFIX) || token.starts_with(SHARE_PREFIX) {
            let read =
                read.ok_or_else(|| unauthenticated("this token only reads the URL that it came with"))?;
            let identity = match verified_id(&self.data_key(), read.bucket(), token) {
                Some(id) => {
                    let _admission = admit(None).await?;
                    Box::pin(self.share_link(id, read, &settings, now)).await?
                }
                None => {
                    let rights =
                        self.data_key().each().find_map(|key| LinkToken::verify_granted(token, &key, read));
                    self.signed_url(rights.ok_or(ALTERED)?, &settings, now)?
                }
            };
            return Ok(Arc::new(identity));
        }
        let basis = (settings.version, self.keys.read().generation);
        let known = match self.verified.get(hash.as_bytes()).filter(|(.., known)| *known == basis) {
            Some((identity, until, _)) if now < until => return Ok(identity),
            known => known.map(|(identity, ..)| identity.id),
        };
        let (identity, expires) = if token.starts_with(KEY_PREFIX) {
            let key = self.access_key(token, &settings)?;
            let expires = key.expires_unix_ms;
            (key, expires)
        } else if token.starts_with(SESSION_PREFIX) {
            let identity =
                Session::of_bearer(token, &self.data_key(), now)?.identity(self, &settings.document)?;
            let expires = identity.expires_unix_ms;
            (identity, expires)
        } else if token.starts_with(LINK_PREFIX) {
            let rights = LinkToken::verify(token, &self.data_key()).ok_or(ALTERED)?;
            let identity = self.signed_url(rights, &settings, now)?;
            let expires = identity.expires_unix_ms;
            (identity, expires)
        } else {
            let _admission = admit(known).await?;
            timed(Stage::Auth, "issuer keys", Box::pin(self.user(token, &settings, now))).await?
        };
        self.check_authority(&identity.authority, &settings.document)?;
        let identity = Arc::new(Identity { expires_unix_ms: expires, ..identity });
        self.verified.insert(hash.into(), (identity.clone(), expires.min(now + VERIFIED_FOR_MS), basis));
        Ok(identity)
    }

    /// The bearer of a signed delegation.
    fn signed_url(&self, rights: LinkToken, settings: &Snapshot, now: u64) -> Result<Identity, Error> {
        let delegation = Arc::new(rights.delegation()?);
        check(self, settings, &delegation, &Caller::Anonymous, now)?;
        rights.into_identity(delegation, &self.data_key())
    }

    /// The bearer of a stored delegation.
    async fn share_link(
        &self,
        id: &str,
        read: &UrlRead,
        settings: &Snapshot,
        now: u64,
    ) -> Result<Identity, Error> {
        let (link, in_use) = InUse::find::<StoredLink>(self, settings, (read.bucket().as_str(), id)).await?;
        check(self, settings, &in_use.delegation, &Caller::Anonymous, now)?;
        let names_former_key = matches!(read, UrlRead::Object(name, _) if link.was_at(name.key.as_str()));
        let rights = link.rights.with_owner_from(&settings.document.former_keys);
        let identity = rights.into_identity(in_use.delegation.clone(), &self.data_key())?;
        Ok(Identity { stored: Some(Arc::new(in_use)), names_former_key, ..identity })
    }

    /// `None`: there is no access key with this id.
    pub async fn s3_key(&self, id: &str, sender: &Principal) -> Result<Option<S3Key>, Error> {
        if let Some(Credentials { secret, .. }) = self.root.as_ref().filter(|root| root.id == id) {
            if self.barred_password(sender).is_some() {
                return Err(unauthenticated(WEAK));
            }
            return Ok(Some(S3Key { secret: secret.clone(), token: secret.clone() }));
        }
        let settings = self.settings.current().await?;
        let Some((own_id, imported)) = settings.document.key_named(id) else {
            return self.settings.check_knows_all().map(|()| None);
        };
        // It may have been imported while the node was on loopback.
        let is_exposed = if self.allows_weak_secrets { !sender.is_near() } else { self.is_exposed };
        if let Some(Err(weak)) = imported.map(|imported| imported.check_strength(is_exposed)) {
            return Err(unauthenticated(if self.allows_weak_secrets {
                WEAK.to_owned()
            } else {
                weak.to_string()
            }));
        }
        let token = issued_token(own_id, &settings);
        Ok(Some(S3Key { secret: imported.map_or(&token, |imported| &imported.secret).clone(), token }))
    }

    /// The root user's name in policies.
    pub(crate) fn root_name(&self) -> &str {
        self.root.as_ref().map_or(ROOT, |root| &root.id)
    }

    /// Whether the node was started as `holdfast server`.
    pub(crate) fn acts_as_minio(&self) -> bool {
        self.session_dialect == Dialect::Minio
    }

    /// Whether a new account's or session's policies also decide on the settings of buckets.
    pub(crate) fn lets_accounts_configure(&self) -> bool {
        self.acts_as_minio() && self.backend.feature_level() >= FeatureLevel::MERGE
    }

    /// The root password, if it is too weak for this sender.
    pub(crate) fn barred_password(&self, sender: &Principal) -> Option<&str> {
        self.root.as_ref().filter(|_| self.has_weak_root && !sender.is_near()).map(|root| &*root.secret)
    }

    /// The root key or access key that is this authority.
    pub(crate) fn key_of(&self, authority: &Authority, document: &Document) -> Result<Identity, Error> {
        if let Some(root) = self.keys.read().with_authority(authority) {
            return Ok(Identity::clone(root));
        }
        let id = authority.key_id().unwrap_or_default();
        let key = document
            .keys
            .get(id)
            .ok_or_else(|| unauthenticated("the access key was revoked").because(Reason::Revoked))?;
        let identity = Identity::new(
            document.caller_of(key, self.root_name())?,
            format!("key {id}"),
            authority.clone(),
            Some(authority.to_string()),
        );
        let secret_id = key.s3.as_ref().map(|it| secret_id(&self.data_key(), it));
        Ok(Identity {
            secret_id,
            key_name: Some(key.name.clone()),
            expires_unix_ms: self.expiry_of(key, document)?,
            ..identity
        })
    }

    /// Errors if this node would not accept them for an access key.
    pub(crate) fn check_import(&self, credentials: &Credentials) -> Result<(), Error> {
        if self
            .root
            .as_ref()
            .is_some_and(|root| root.id == credentials.id || root.secret == credentials.secret)
        {
            return Err(invalid("an access key cannot have the root user's name or password"));
        }
        Ok(credentials.check_strength(self.is_exposed && !self.allows_weak_secrets)?)
    }

    /// Errors if the key or issuer that vouches for a token or grant is gone.
    pub(crate) fn check_authority(&self, authority: &Authority, document: &Document) -> Result<(), Error> {
        let stands = match authority {
            Authority::Key(id) => {
                document.keys.get(id).map(|key| self.expiry_of(key, document)).transpose()?.is_some()
            }
            Authority::IssuerKeys(_) => {
                document.issuers.iter().any(|(name, issuer)| self.is_authority_of(name, issuer, authority))
            }
            Authority::Issuer(name) => document.issuers.contains_key(name),
            Authority::Role(..) => {
                document.issuers.iter().any(|(name, issuer)| issuer.has_role_authority(name, authority))
            }
            Authority::Root => true,
            Authority::Nobody => false,
            Authority::RootKey(_) => self.keys.read().with_authority(authority).is_some(),
        };
        if stands {
            Ok(())
        } else {
            Err(unauthenticated("the key or issuer behind this token was revoked").because(Reason::Revoked))
        }
    }

    fn is_authority_of(&self, name: &str, issuer: &StoredIssuer, authority: &Authority) -> bool {
        self.data_key().each().any(|key| {
            let mut apps = issuer.apps().map(Some).chain([None]);
            apps.any(|app| Self::issuer_authority(&key, name, issuer, app) == *authority)
        })
    }

    /// Depends on where the keys come from and on the token's app, so that replacing a leaked secret or removing an app ends
    /// the URLs, sessions and watches that began under it. Below feature level 5 it has no app, since older nodes check none.
    fn issuer_authority(
        data_key: &DataKey,
        name: &str,
        issuer: &StoredIssuer,
        app: Option<App<'_>>,
    ) -> Authority {
        let app = app.map(App::source);
        let mut parts = vec![name, &issuer.url, &issuer.jwks_url, &issuer.public_key, &issuer.secret];
        parts.extend(app.as_deref());
        let source = parts.join("\0");
        Authority::IssuerKeys(data_key.mac("holdfast issuer id", source.as_bytes()).to_hex()[..16].to_owned())
    }

    fn access_key(&self, token: &str, settings: &Snapshot) -> Result<Identity, Error> {
        let id = token.split('_').nth(1).unwrap_or_default();
        if !self.data_key().has_made(token, |key| key_token(key, id)) {
            return Err(unauthenticated(
                "the access key does not belong to this cluster, or is from before its data key was rotated",
            ));
        }
        self.key_of(&Authority::Key(id.to_owned()), &settings.document)
    }

    /// Errors if it has passed, or the key is disabled or retired. All that holds of its parent too.
    fn expiry_of(&self, key: &StoredKey, document: &Document) -> Result<u64, Error> {
        let of_parent =
            document.parent_of(key)?.map_or(Ok(u64::MAX), |parent| self.expiry_of(parent, document))?;
        match key.expires_unix_ms {
            _ if key.iam.as_ref().is_some_and(|iam| iam.disabled) => {
                Err(unauthenticated("the access key is disabled"))
            }
            _ if key.is_retired(&self.data_key()) => {
                Err(unauthenticated("the access key is from before the data key was rotated"))
            }
            Some(at) if at <= self.ambient.unix_ms() => {
                Err(unauthenticated("the access key has expired").because(Reason::Expired))
            }
            at => Ok(at.unwrap_or(u64::MAX).min(of_parent)),
        }
    }

    async fn user(&self, token: &str, settings: &Snapshot, now: u64) -> Result<(Identity, u64), Error> {
        // Only to choose the issuer and the key.
        let unverified = insecure_decode::<serde_json::Value>(token)
            .map_err(|_| unauthenticated(NO_TOKEN).because(Reason::UnknownToken))?;
        let (name, issuer) = issuer_of(&unverified.claims, &settings.document)?;
        let (algorithm, kid) = (unverified.header.alg, unverified.header.kid);
        if !issuer.allows(algorithm) {
            return Err(unauthenticated(format!(
                "the token's algorithm {algorithm:?} is not allowed for its issuer"
            )));
        }
        let keys = self.issuer_keys.keys(issuer, kid.as_ref()).await?;
        for key in keys.iter().filter(|key| key.has_id(kid.as_ref()) && key.allows(algorithm)) {
            if let Some(Verified { mut claims, expires_unix_ms }) =
                verify_jwt(token, algorithm, &key.key, issuer, now)?
            {
                if let Some((role, authority)) = issuer.role_of(name, &claims) {
                    return Ok((Identity::of_staff(name, claims, role, authority), expires_unix_ms));
                }
                let binds_app = self.backend.feature_level() >= FeatureLevel::MERGE;
                let app = issuer.app_of(&claims).filter(|_| binds_app);
                if claims_bytes(&claims) > CLAIMS_BYTES_MAX {
                    claims.retain(|name, _| settings.uses_claim(name));
                }
                let authority = Self::issuer_authority(&self.data_key(), name, issuer, app);
                return Ok((Identity::of_user(name.to_owned(), claims, authority), expires_unix_ms));
            }
        }
        Err(unauthenticated(format!("the token's signature matches no key of its issuer for {algorithm:?}")))
    }
}
