//! Orders and renews the node's certificate by ACME, answering TLS-ALPN-01 on the client port.

use std::fs;
use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use http_body_util::{BodyExt as _, Full};
use instant_acme::{
    Account, AuthorizationStatus, BodyWrapper, BytesResponse, ChallengeType, HttpClient, Identifier,
    NewAccount, NewOrder, OrderStatus, RetryPolicy,
};
use node_env::Ambient;
use rcgen::{CertificateParams, CustomExtension, KeyPair};
use rustls::sign::CertifiedKey;
use tokio::time::sleep;

use crate::client_port::{Certificates, parse_pair, read_pem};
use crate::outbound::{BoxError, Outbound};
use crate::provider;

/// The pause after a failed order grows fourfold between these. Public CAs allow about five failures an hour.
const RETRY_AFTER: (Duration, Duration) = (Duration::from_secs(15), Duration::from_secs(3600));
/// The wall clock may jump, so a renewal is not one long sleep.
const CHECK_EVERY: Duration = Duration::from_secs(3600);

/// Whom to order which name from.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct AcmeSettings {
    /// This node's own DNS name. The CA connects to its port 443.
    pub domain: String,
    /// The CA's directory URL.
    pub directory: String,
    /// An e-mail address for the account.
    pub contact: Option<String>,
}

/// Keeps one certificate valid.
pub struct Acme {
    settings: AcmeSettings,
    /// The account and the certificate, apart for each directory and domain.
    folder: PathBuf,
    outbound: Outbound,
    certificates: Arc<Certificates>,
}

impl Acme {
    /// Presents the certificate that is stored under `data_dir`, if there is one.
    pub fn new(
        settings: AcmeSettings,
        data_dir: &Path,
        outbound: Outbound,
        certificates: Arc<Certificates>,
    ) -> Self {
        let folder = data_dir
            .join("acme")
            .join(&blake3::hash(settings.directory.as_bytes()).to_hex()[..16])
            .join(&settings.domain);
        *certificates.current.write() =
            read_pem(&folder.join("pair.pem")).and_then(|pem| parse_pair(&pem, &pem)).ok();
        Self { settings, folder, outbound, certificates }
    }

    /// Orders a certificate whenever there is none, or two thirds of its lifetime have passed.
    pub async fn run(self, ambient: Arc<dyn Ambient>) {
        let mut pause = RETRY_AFTER.0;
        loop {
            let due_in = self.renewal_unix_s().unwrap_or(0).saturating_sub(ambient.unix_ms() / 1000);
            if due_in > 0 {
                pause = RETRY_AFTER.0;
                sleep(Duration::from_secs(due_in).min(CHECK_EVERY)).await;
                continue;
            }
            let (ordered, domain) = (self.order().await, &self.settings.domain);
            *self.certificates.challenge.write() = None;
            match ordered {
                Ok(()) => tracing::info!(domain, "ACME: a new certificate is in use"),
                Err(error) => {
                    tracing::error!(domain, %error, retry_s = pause.as_secs(), "ACME: the order failed");
                }
            }
            // Also after a success: with a wrong clock every certificate is due at once.
            sleep(pause).await;
            pause = (4 * pause).min(RETRY_AFTER.1);
        }
    }

    fn renewal_unix_s(&self) -> Option<u64> {
        let pair = self.certificates.current.read().clone()?;
        let (_, certificate) = x509_parser::parse_x509_certificate(pair.cert.first()?).ok()?;
        let (from, until) =
            (certificate.validity().not_before.timestamp(), certificate.validity().not_after.timestamp());
        u64::try_from(from + (until - from) / 3 * 2).ok()
    }

    async fn order(&self) -> Result<(), BoxError> {
        let identifiers = [Identifier::Dns(self.settings.domain.clone())];
        let mut order = self.account().await?.new_order(&NewOrder::new(&identifiers)).await?;
        let mut authorizations = order.authorizations();
        while let Some(mut authorization) = authorizations.next().await.transpose()? {
            if authorization.status == AuthorizationStatus::Valid {
                continue;
            }
            let mut challenge =
                authorization.challenge(ChallengeType::TlsAlpn01).ok_or("the CA offers no TLS-ALPN-01")?;
            let answer = self.challenge_certificate(challenge.key_authorization().digest().as_ref())?;
            *self.certificates.challenge.write() = Some(Arc::new(answer));
            challenge.set_ready().await?;
        }
        if order.poll_ready(&RetryPolicy::default()).await? != OrderStatus::Ready {
            return Err(
                "the CA could not validate the name: its port 443 must lead to this node's client port"
                    .into(),
            );
        }
        let pem = order.finalize().await? + &order.poll_certificate(&RetryPolicy::default()).await?;
        *self.certificates.current.write() = Some(parse_pair(pem.as_bytes(), pem.as_bytes())?);
        self.store("pair.pem", pem).await
    }

    async fn account(&self) -> Result<Account, BoxError> {
        let builder = Account::builder_with_http(Box::new(self.outbound.clone()));
        let path = self.folder.join("account.json");
        if let Ok(stored) = fs::read(&path) {
            let credentials = serde_json::from_slice(&stored)
                .map_err(|_| format!("{} is corrupt: delete it to register a new account", path.display()))?;
            return Ok(builder.from_credentials(credentials).await?);
        }
        let contact = self.settings.contact.as_ref().map(|address| format!("mailto:{address}"));
        let contact = contact.as_deref();
        let new = NewAccount {
            contact: contact.as_slice(),
            terms_of_service_agreed: true,
            only_return_existing: false,
        };
        let (account, credentials) = builder.create(&new, self.settings.directory.clone(), None).await?;
        self.store("account.json", serde_json::to_string(&credentials)?).await?;
        Ok(account)
    }

    fn challenge_certificate(&self, digest: &[u8]) -> Result<CertifiedKey, BoxError> {
        let (mut params, key) =
            (CertificateParams::new([self.settings.domain.clone()])?, KeyPair::generate()?);
        params.custom_extensions.push(CustomExtension::new_acme_identifier(digest));
        let chain = vec![params.self_signed(&key)?.der().clone()];
        // Not `from_der`, whose parser refuses the critical extension.
        Ok(CertifiedKey::new(
            chain,
            provider().key_provider.load_private_key(key.serialize_der().try_into()?)?,
        ))
    }

    /// Replaces a file atomically, readable only by this user.
    async fn store(&self, name: &'static str, text: String) -> Result<(), BoxError> {
        let folder = self.folder.clone();
        let write = move || {
            node_env::real::create_dir_durably(&folder)?;
            let mut file = fs::File::options()
                .write(true)
                .create(true)
                .truncate(true)
                .mode(0o600)
                .open(folder.join("new"))?;
            file.write_all(text.as_bytes())?;
            file.sync_all()?;
            fs::rename(folder.join("new"), folder.join(name))
        };
        Ok(tokio::task::spawn_blocking(write).await??)
    }
}

impl HttpClient for Outbound {
    fn request(
        &self,
        request: http::Request<BodyWrapper<Bytes>>,
    ) -> BoxFuture<'static, Result<BytesResponse, instant_acme::Error>> {
        let (this, (parts, body)) = (self.clone(), request.into_parts());
        Box::pin(async move {
            let Ok(body) = body.collect().await;
            let answer = this
                .send(http::Request::from_parts(parts, body.to_bytes()))
                .await
                .map_err(instant_acme::Error::Other)?;
            Ok(answer.map(Full::new).into())
        })
    }
}
