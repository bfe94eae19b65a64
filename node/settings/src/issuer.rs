//! An issuer of JWTs and its keys: given with it, or fetched by OIDC discovery and cached.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use holdfast_core::error::{Code, Error};
use jsonwebtoken::{Algorithm, AlgorithmFamily, DecodingKey, DecodingKeyKind};
use node_backend::request::{invalid, unauthenticated};
use node_env::tasks;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use crate::sign_in::SignIn;

/// Gets the body at an issuer's URL, or says why not.
pub type Fetch = Arc<dyn Fn(String) -> BoxFuture<'static, Result<Bytes, String>> + Send + Sync>;

/// Fetched keys are refreshed after this time, which is how long a withdrawn key stays valid.
const KEYS_FRESH_FOR: Duration = Duration::from_secs(300);
/// However many tokens name an unknown key, the issuer is asked at most this often.
const FETCH_EVERY: Duration = Duration::from_secs(2);
const FETCH_TIMEOUT: Duration = Duration::from_secs(3);
const KEYS_MAX: usize = 32;
/// The RSA moduli that ring verifies with: 2048 to 8192 bits.
const RSA_BYTES: std::ops::RangeInclusive<usize> = 256..=1024;
const SECRET_BYTES_MIN: usize = 32;
const FIELD_BYTES_MAX: usize = 16 << 10;

/// The fields of `Issuer` and `IssuerDetails` in access.proto.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct StoredIssuer {
    pub url: String,
    pub audience: String,
    pub jwks_url: String,
    pub public_key: String,
    pub secret: String,
    pub algorithms: Vec<String>,
    /// From feature level 5.
    #[serde(default, skip_serializing_if = "SignIn::is_unset")]
    pub sign_in: SignIn,
}

/// An issuer's keys.
pub(crate) type KeySet = Arc<[IssuerKey]>;

/// A key that verifies tokens.
pub struct IssuerKey {
    pub key: DecodingKey,
    /// Its `kid`.
    id: Option<String>,
    /// The only one that its JWK permits.
    algorithm: Option<Algorithm>,
}

impl IssuerKey {
    pub fn has_id(&self, kid: Option<&String>) -> bool {
        self.id.is_none() || kid.is_none() || self.id.as_ref() == kid
    }

    pub fn allows(&self, algorithm: Algorithm) -> bool {
        self.algorithm.is_none_or(|own| own == algorithm)
            && self.key.family().algorithms().contains(&algorithm)
    }
}

impl StoredIssuer {
    /// Errors if no token could be verified with it.
    pub fn check(&self) -> Result<(), Error> {
        let sources = [&self.jwks_url, &self.public_key, &self.secret];
        if self.url.is_empty() || self.audience.is_empty() {
            return Err(invalid("an issuer needs its url (the tokens' iss) and an audience"));
        }
        if sources.into_iter().chain([&self.url, &self.audience]).any(|field| field.len() > FIELD_BYTES_MAX) {
            return Err(invalid("each field of an issuer can be at most 16 KiB"));
        }
        if sources.iter().filter(|source| !source.is_empty()).count() > 1 {
            return Err(invalid("give only one of a JWKS URL, a public key and a secret"));
        }
        if (1..SECRET_BYTES_MIN).contains(&self.secret.len()) || self.secret.contains("-----BEGIN") {
            return Err(invalid("an issuer's secret must be random text of at least 32 bytes"));
        }
        self.check_sign_in()?;
        match self.algorithms.iter().find(|name| !name.parse().is_ok_and(|algorithm| self.allows(algorithm)))
        {
            Some(name) => {
                Err(invalid(format!("the algorithm {name:?} is unknown, or does not fit the issuer's key")))
            }
            None => Ok(()),
        }
    }

    pub fn allows(&self, algorithm: Algorithm) -> bool {
        let is_symmetric = AlgorithmFamily::Hmac.algorithms().contains(&algorithm);
        let is_listed = if self.algorithms.is_empty() {
            !is_symmetric || algorithm == Algorithm::HS256
        } else {
            self.algorithms.iter().any(|name| name.parse().ok() == Some(algorithm))
        };
        is_listed && is_symmetric != self.secret.is_empty()
    }

    /// Its keys, if they need no fetching.
    fn own_keys(&self) -> Option<Result<KeySet, String>> {
        let pem = self.public_key.trim().as_bytes();
        let key = match pem.first() {
            None if self.secret.is_empty() => return None,
            None => DecodingKey::from_secret(self.secret.as_bytes()),
            Some(b'{') => return Some(parse_key_set(pem)),
            Some(_) if self.public_key.contains("PRIVATE KEY") => {
                return Some(Err("this is a private key: give the public one".to_owned()));
            }
            Some(_) => DecodingKey::from_rsa_pem(pem)
                .or_else(|_| DecodingKey::from_ec_pem(pem))
                .or_else(|_| DecodingKey::from_ed_pem(pem)),
        };
        Some(
            key.map(|key| [IssuerKey { key, id: None, algorithm: None }].into())
                .map_err(|_| "the public key is not an RSA, EC or Ed25519 key in PEM".to_owned()),
        )
    }

    /// Errors unless its keys can be loaded now, and one of them could verify a token.
    pub async fn check_keys(&self, fetch: &Fetch) -> Result<(), Error> {
        let keys = self.load_keys(fetch).await.map_err(invalid)?;
        let is_usable = |key: &IssuerKey| {
            key.key
                .family()
                .algorithms()
                .iter()
                .any(|algorithm| key.allows(*algorithm) && self.allows(*algorithm))
        };
        match keys.iter().any(is_usable) {
            true => Ok(()),
            false => Err(invalid(
                "the issuer has no usable signing key: one is needed of RSA with 2048 to 8192 bits, P-256, P-384 or \
                 Ed25519, for an allowed algorithm",
            )),
        }
    }

    /// Its keys as they are now.
    async fn load_keys(&self, fetch: &Fetch) -> Result<KeySet, String> {
        if let Some(keys) = self.own_keys() {
            return keys;
        }
        let get = async |url: String| {
            check_fetchable(&url)?;
            let fetched = timeout(FETCH_TIMEOUT, fetch(url.clone()))
                .await
                .unwrap_or_else(|_| Err("timeout".to_owned()));
            fetched.map_err(|error| format!("cannot fetch {url}: {error}"))
        };
        let mut jwks_url = self.jwks_url.clone();
        if jwks_url.is_empty() {
            let found =
                get(format!("{}/.well-known/openid-configuration", self.url.trim_end_matches('/'))).await?;
            let found: Value =
                serde_json::from_slice(&found).map_err(|_| "the issuer's discovery document is not JSON")?;
            if found["issuer"] != self.url {
                return Err(format!(
                    "the issuer identifies itself as {}, not {:?}",
                    found["issuer"], self.url
                ));
            }
            found["jwks_uri"]
                .as_str()
                .ok_or("the issuer's discovery document has no jwks_uri")?
                .clone_into(&mut jwks_url);
            if self.url.starts_with("https:") && !jwks_url.starts_with("https:") {
                return Err("the issuer's jwks_uri is not an https URL".to_owned());
            }
        }
        parse_key_set(&get(jwks_url).await?)
    }
}

pub(crate) fn check_fetchable(url: &str) -> Result<(), String> {
    let uri: http::Uri = url.parse().unwrap_or_default();
    let is_loopback = |host: &str| {
        host == "localhost" || host.trim_matches(['[', ']']).parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
    };
    match uri.scheme_str() {
        Some("https") => Ok(()),
        Some("http") if uri.host().is_some_and(is_loopback) => Ok(()),
        _ => Err(format!("{url:?} is not an https URL, nor an http URL on loopback")),
    }
}

/// Skips the keys that cannot verify a token here. A well-formed set may have none left: the issuer has withdrawn them.
pub fn parse_key_set(json: &[u8]) -> Result<KeySet, String> {
    let set: Value = serde_json::from_slice(json).map_err(|_| "the key set is not JSON")?;
    let keys = set["keys"].as_array().ok_or("the key set has no list named keys")?;
    Ok(keys.iter().filter_map(parse_key).take(KEYS_MAX).collect())
}

fn parse_key(jwk: &Value) -> Option<IssuerKey> {
    let key = DecodingKey::from_jwk(&serde_json::from_value(jwk.clone()).ok()?).ok()?;
    let is_supported = match key.kind() {
        DecodingKeyKind::RsaModulusExponent { n, .. } => {
            RSA_BYTES.contains(&n.strip_prefix(&[0]).unwrap_or(n).len())
        }
        _ => jwk["crv"].as_str().is_some_and(|curve| ["P-256", "P-384", "Ed25519"].contains(&curve)),
    };
    let verifies =
        jwk["key_ops"].as_array().is_none_or(|operations| operations.iter().any(|name| name == "verify"));
    let algorithm = jwk["alg"].as_str().map(str::parse).transpose().ok()?;
    (is_supported && verifies && jwk["use"] != "enc" && key.family() != AlgorithmFamily::Hmac)
        .then(|| IssuerKey { key, id: jwk["kid"].as_str().map(str::to_owned), algorithm })
}

/// The fetched keys of all issuers.
pub struct KeyCache {
    fetch: Fetch,
    by_urls: Mutex<BTreeMap<(String, String), watch::Sender<Fetched>>>,
}

#[derive(Clone, Default)]
struct Fetched {
    /// The last good set, kept while the issuer is unreachable.
    keys: KeySet,
    /// When the latest fetch began.
    tried_at: Option<Instant>,
    is_fetching: bool,
    error: Option<String>,
}

impl KeyCache {
    pub fn new(fetch: Fetch) -> Self {
        Self { fetch, by_urls: Mutex::default() }
    }

    /// An issuer's keys, fetched again if they are old or lack `kid`. Errors with `Unavailable` if that fails and `kid`
    /// is not known.
    pub async fn keys(&self, issuer: &StoredIssuer, kid: Option<&String>) -> Result<KeySet, Error> {
        if let Some(keys) = issuer.own_keys() {
            return keys.map_err(unauthenticated);
        }
        let cell =
            self.by_urls.lock().entry((issuer.url.clone(), issuer.jwks_url.clone())).or_default().clone();
        let has_key = |fetched: &Fetched| fetched.keys.iter().any(|key| key.has_id(kid));
        let known = cell.borrow().clone();
        if has_key(&known) && known.tried_at.is_some_and(|at| at.elapsed() < KEYS_FRESH_FOR) {
            return Ok(known.keys);
        }
        if cell.send_if_modified(|fetched| !std::mem::replace(&mut fetched.is_fetching, true)) {
            let (cell, issuer, fetch) = (cell.clone(), issuer.clone(), self.fetch.clone());
            tasks::spawn(async move {
                let tried_at = cell.borrow().tried_at;
                sleep(tried_at.map_or(Duration::ZERO, |at| FETCH_EVERY.saturating_sub(at.elapsed()))).await;
                let (began, loaded) = (Instant::now(), issuer.load_keys(&fetch).await);
                let error = loaded
                    .clone()
                    .err()
                    .inspect(|error| tracing::warn!(error, "an issuer's keys cannot be fetched"));
                cell.send_modify(|fetched| {
                    *fetched = Fetched {
                        keys: loaded.unwrap_or_else(|_| fetched.keys.clone()),
                        tried_at: Some(began),
                        is_fetching: false,
                        error,
                    };
                });
            });
        }
        // A known key does not wait for an issuer that failed last time.
        if has_key(&known) && known.error.is_some() {
            return Ok(known.keys);
        }
        drop(cell.subscribe().wait_for(|fetched| !fetched.is_fetching).await);
        let fetched = cell.borrow();
        match &fetched.error {
            Some(error) if !has_key(&fetched) => {
                Err(Error::owned(Code::Unavailable, format!("the token's issuer is unreachable: {error}")))
            }
            _ => Ok(fetched.keys.clone()),
        }
    }
}
