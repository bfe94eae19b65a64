//! Orders and renews the node's certificate by ACME, answering TLS-ALPN-01 on the client port.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use http_body_util::{BodyExt as _, Full};
use instant_acme::{
    Account, AuthorizationStatus, BodyWrapper, BytesResponse, ChallengeType, HttpClient, Identifier,
    NewAccount, NewOrder, Order, OrderStatus, RetryPolicy,
};
use node_env::{Ambient, Disk, Workers};
use parking_lot::Mutex;
use rcgen::{CertificateParams, CustomExtension, KeyPair};
use rustls::sign::CertifiedKey;
use tokio::time::sleep;

use crate::client_port::{Certificates, PEM_BYTES_MAX, parse_pair};
use crate::outbound::{BoxError, Outbound, pause_until};
use crate::provider;

/// The pause after a failed order grows fourfold between these. Public CAs allow about five failures an hour.
const RETRY_AFTER: (Duration, Duration) = (Duration::from_secs(15), Duration::from_secs(3600));
/// The wall clock may jump, so a renewal is not one long sleep.
const CHECK_EVERY: Duration = Duration::from_secs(3600);

/// A CA may take minutes to validate a name or issue a certificate.
const POLLING: RetryPolicy = RetryPolicy::new().backoff(1.25).timeout(Duration::from_secs(300));
/// Let's Encrypt's longest rate limit.
const ASKED_PAUSE_MAX: Duration = Duration::from_secs(7 * 86_400);
/// RFC 8555, section 6.7. A private CA answers so after it was set up again.
const NO_ACCOUNT: &str = "urn:ietf:params:acme:error:accountDoesNotExist";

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

/// Keeps the node's certificate valid, and those of its websites.
pub struct Acme {
    settings: AcmeSettings,
    /// The account and the certificate, apart for each directory and domain.
    folder: String,
    /// A website uses the node's account.
    account_folder: String,
    disk: Arc<dyn Disk>,
    outbound: Outbound,
    certificates: Arc<Certificates>,
}

impl Acme {
    /// Presents the certificate that is stored on `disk`, if there is one.
    pub fn new(
        settings: AcmeSettings,
        disk: Arc<dyn Disk>,
        outbound: Outbound,
        certificates: Arc<Certificates>,
    ) -> Self {
        let folder = format!(
            "acme/{}/{}",
            &blake3::hash(settings.directory.as_bytes()).to_hex()[..16],
            settings.domain
        );
        *certificates.current.write() =
            read(&*disk, &format!("{folder}/pair.pem")).and_then(|pem| parse_pair(&pem, &pem).ok());
        Self { account_folder: folder.clone(), settings, folder, disk, outbound, certificates }
    }

    /// Never returns.
    pub async fn run(self, ambient: Arc<dyn Ambient>) {
        tokio::join!(self.renew(ambient.clone()), self.renew_sites(ambient));
    }

    async fn renew_sites(&self, ambient: Arc<dyn Ambient>) {
        // Its order makes the account.
        while self.renewal_unix_s().is_none() {
            sleep(Duration::from_secs(1)).await;
        }
        let (mut wanted, mut running) =
            (self.certificates.sites.subscribe(), Vec::<(Arc<Certificates>, Workers)>::new());
        loop {
            let mut sites = wanted.borrow_and_update().clone();
            running.retain(|(own, _)| sites.extract_if(.., |_, site| Arc::ptr_eq(site, own)).count() > 0);
            for (domain, certificates) in sites {
                let site = Self::new(
                    AcmeSettings { domain, ..self.settings.clone() },
                    self.disk.clone(),
                    self.outbound.clone(),
                    certificates.clone(),
                );
                let (site, ambient, mut worker) = (
                    Self { account_folder: self.folder.clone(), ..site },
                    ambient.clone(),
                    Workers::default(),
                );
                worker.spawn(async move { site.renew(ambient).await });
                running.push((certificates, worker));
            }
            wanted.changed().await.expect("it holds the sender");
        }
    }

    /// Orders a certificate whenever there is none, or two thirds of its lifetime have passed.
    async fn renew(&self, ambient: Arc<dyn Ambient>) {
        let mut pause = RETRY_AFTER.0;
        loop {
            let due_in = self.renewal_unix_s().unwrap_or(0).saturating_sub(ambient.unix_ms() / 1000);
            if due_in > 0 {
                pause = RETRY_AFTER.0;
                sleep(Duration::from_secs(due_in).min(CHECK_EVERY)).await;
                continue;
            }
            let client = Client { outbound: self.outbound.clone(), retry_after: Arc::default() };
            let (ordered, domain) = (self.order(&client).await, &self.settings.domain);
            *self.certificates.challenge.write() = None;
            Workers::did("ordered a certificate");
            let asked = client.retry_after.lock().as_deref().and_then(|text| pause_until(text, &*ambient));
            let wait = asked.filter(|_| ordered.is_err()).unwrap_or_default().clamp(pause, ASKED_PAUSE_MAX);
            match ordered {
                Ok(()) => tracing::info!(domain, "ACME: a new certificate is in use"),
                Err(error) => {
                    tracing::error!(domain, %error, retry_s = wait.as_secs(), "ACME: the order failed");
                }
            }
            // Also after a success: with a wrong clock every certificate is due at once.
            sleep(wait).await;
            pause = (4 * pause).min(RETRY_AFTER.1);
        }
    }

    fn renewal_unix_s(&self) -> Option<u64> {
        let (from, until) = self.certificates.validity_unix_s()?;
        u64::try_from(from + (until - from) / 3 * 2).ok()
    }

    async fn order(&self, client: &Client) -> Result<(), BoxError> {
        let identifiers = [Identifier::Dns(self.settings.domain.clone())];
        let new_order = NewOrder::new(&identifiers);
        let mut order = match self.account(client).await?.new_order(&new_order).await {
            Err(instant_acme::Error::Api(problem)) if problem.r#type.as_deref() == Some(NO_ACCOUNT) => {
                tracing::warn!("the ACME CA no longer knows this node's account; registering a new one");
                self.register(client).await?.new_order(&new_order).await?
            }
            order => order?,
        };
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
        match order.poll_ready(&POLLING).await {
            Ok(OrderStatus::Ready) => {}
            Ok(_) => {
                return Err(refusal(&mut order)
                    .await
                    .unwrap_or("the CA refused the order, and gave no reason".into())
                    .into());
            }
            Err(error @ instant_acme::Error::Api(_)) => {
                return Err(refusal(&mut order).await.unwrap_or(error.to_string()).into());
            }
            Err(error) => return Err(error.into()),
        }
        let pem = order.finalize().await? + &order.poll_certificate(&POLLING).await?;
        *self.certificates.current.write() = Some(parse_pair(pem.as_bytes(), pem.as_bytes())?);
        self.store(&self.folder, "pair.pem", pem).await
    }

    async fn account(&self, client: &Client) -> Result<Account, BoxError> {
        let path = format!("{}/account.json", self.account_folder);
        let Some(stored) = read(&*self.disk, &path) else { return self.register(client).await };
        let credentials = serde_json::from_slice(&stored)
            .map_err(|_| format!("{path} is corrupt: delete it to register a new account"))?;
        Ok(Account::builder_with_http(Box::new(client.clone())).from_credentials(credentials).await?)
    }

    /// Creates an account, and stores it in place of any other.
    async fn register(&self, client: &Client) -> Result<Account, BoxError> {
        let builder = Account::builder_with_http(Box::new(client.clone()));
        let contact = self.settings.contact.as_ref().map(|address| format!("mailto:{address}"));
        let contact = contact.as_deref();
        let new = NewAccount {
            contact: contact.as_slice(),
            terms_of_service_agreed: true,
            only_return_existing: false,
        };
        let (account, credentials) = builder.create(&new, self.settings.directory.clone(), None).await?;
        self.store(&self.account_folder, "account.json", serde_json::to_string(&credentials)?).await?;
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

    /// Replaces a file atomically.
    async fn store(&self, folder: &str, name: &'static str, text: String) -> Result<(), BoxError> {
        let (disk, folder) = (self.disk.clone(), folder.to_owned());
        let write = move || {
            let draft = format!("{folder}/{name}.new");
            disk.create_dir(&folder)?;
            let file = disk.open(&draft, true)?;
            file.set_len(0)?;
            file.write_at(0, text.as_bytes())?;
            file.sync_data()?;
            disk.rename(&draft, &format!("{folder}/{name}"))?;
            Path::new(&folder).ancestors().try_for_each(|folder| disk.sync_dir(&folder.to_string_lossy()))
        };
        Ok(tokio::task::spawn_blocking(write).await??)
    }
}

fn read(disk: &dyn Disk, path: &str) -> Option<Vec<u8>> {
    let file = disk.open(path, false).ok()?;
    file.read(0, file.len().ok()?.min(PEM_BYTES_MAX) as usize).ok()
}

/// Why the CA could not validate the name, in its own words. An order often says only that it is invalid.
async fn refusal(order: &mut Order) -> Option<String> {
    let mut authorizations = order.authorizations();
    let mut authorization = authorizations.next().await?.ok()?;
    let challenges = &authorization.refresh().await.ok()?.challenges;
    let problem = challenges.iter().find_map(|challenge| challenge.error.as_ref())?;
    let kind = problem.r#type.as_deref().and_then(|urn| urn.rsplit(':').next()).unwrap_or_default();
    let hint = match kind {
        "connection" | "tls" | "unauthorized" => {
            ". Port 443 of the name must lead to this node's client port"
        }
        _ => "",
    };
    Some(format!(
        "the CA could not validate the name ({kind}): {}{hint}",
        problem.detail.as_deref().unwrap_or_default()
    ))
}

/// The requests of one attempt.
#[derive(Clone)]
struct Client {
    outbound: Outbound,
    /// Of the last response. The library drops an error's headers.
    retry_after: Arc<Mutex<Option<String>>>,
}

impl HttpClient for Client {
    fn request(
        &self,
        request: http::Request<BodyWrapper<Bytes>>,
    ) -> BoxFuture<'static, Result<BytesResponse, instant_acme::Error>> {
        let (this, (parts, body)) = (self.clone(), request.into_parts());
        Box::pin(async move {
            let Ok(body) = body.collect().await;
            let answer = this
                .outbound
                .send(http::Request::from_parts(parts, body.to_bytes()))
                .await
                .map_err(instant_acme::Error::Other)?;
            let retry_after =
                answer.headers().get(http::header::RETRY_AFTER).and_then(|value| value.to_str().ok());
            *this.retry_after.lock() = retry_after.map(str::to_owned);
            Ok(answer.map(Full::new).into())
        })
    }
}
