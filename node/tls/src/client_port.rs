//! TLS on the client port, with a certificate that can be replaced while the node runs.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use std::{fs, io};

use node_env::{BoxIo, Listener, Workers};
use parking_lot::RwLock;
use rustls::ServerConfig;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::sync::watch;
use tokio::time::sleep;
use tokio_rustls::TlsAcceptor;

use crate::handshake::with_handshake;
use crate::provider;

/// The protocol of ACME's TLS-ALPN-01 challenge (RFC 8737).
const ACME_ALPN: &[u8] = b"acme-tls/1";
const RELOAD_EVERY: Duration = Duration::from_secs(2);
pub(crate) const PEM_BYTES_MAX: u64 = 1 << 20;
const USE_HTTPS: &[u8] =
    b"HTTP/1.1 400 Bad Request\r\nconnection: close\r\ncontent-length: 23\r\n\r\nThis port needs https.\n";

/// What the client port presents. Handshakes fail until it has a certificate.
#[derive(Debug, Default)]
pub struct Certificates {
    pub(crate) current: RwLock<Option<Arc<CertifiedKey>>>,
    pub(crate) challenge: RwLock<Option<Arc<CertifiedKey>>>,
    /// Why the last reload of the files failed. A restart would fail for that reason.
    pub reload_error: RwLock<Option<String>>,
    /// Those of websites, by domain. Each is ordered by itself, so that one wrong name fails no other.
    pub(crate) sites: watch::Sender<BTreeMap<String, Arc<Self>>>,
}

impl Certificates {
    /// Has ACME keep a certificate for each of these names too.
    pub fn cover(&self, mut domains: Vec<String>) {
        domains.retain(|domain| !domain.ends_with(".localhost"));
        self.sites.send_modify(|sites| {
            *sites = domains
                .into_iter()
                .map(|domain| (domain.clone(), sites.remove(&domain).unwrap_or_default()))
                .collect();
        });
    }

    /// From when until when the presented certificate is valid, in Unix seconds.
    pub fn validity_unix_s(&self) -> Option<(i64, i64)> {
        let pair = self.current.read().clone()?;
        let (_, certificate) = x509_parser::parse_x509_certificate(pair.cert.first()?).ok()?;
        Some((certificate.validity().not_before.timestamp(), certificate.validity().not_after.timestamp()))
    }

    /// Serves TLS on `listener`, offering HTTP/2 and HTTP/1.1.
    pub fn secure(self: Arc<Self>, listener: Box<dyn Listener>) -> Box<dyn Listener> {
        let mut config = ServerConfig::builder_with_provider(provider())
            .with_safe_default_protocol_versions()
            .expect("ring supports them")
            .with_no_client_auth()
            .with_cert_resolver(self);
        config.alpn_protocols = [b"h2", &b"http/1.1"[..], ACME_ALPN].map(<[u8]>::to_vec).into();
        let acceptor = TlsAcceptor::from(Arc::new(config));
        with_handshake(listener, move |mut io, is_tls| {
            let acceptor = acceptor.clone();
            Box::pin(async move {
                if is_tls {
                    return Ok(Box::new(acceptor.accept(io).await?) as BoxIo);
                }
                io.write_all(USE_HTTPS).await?;
                io.shutdown().await?;
                // Closing with unread bytes would reset the connection before the client has the answer.
                tokio::io::copy(&mut io.take(64 << 10), &mut tokio::io::sink()).await?;
                Err(io::Error::other("plain HTTP on a TLS port"))
            })
        })
    }
}

impl ResolvesServerCert for Certificates {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        if let Some(site) = hello.server_name().and_then(|name| self.sites.borrow().get(name).cloned()) {
            return site.resolve(hello);
        }
        let is_challenge = hello.alpn().is_some_and(|protocols| protocols.eq([ACME_ALPN]));
        if is_challenge { &self.challenge } else { &self.current }.read().clone()
    }
}

/// A certificate chain and its key, in PEM files.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct CertificateFiles {
    /// The node's certificate, then its intermediates.
    pub cert: PathBuf,
    /// Its private key.
    pub key: PathBuf,
}

impl CertificateFiles {
    /// Presents the pair from now on, unless it is invalid. Answers whether it is a new one. Blocks.
    pub fn load(&self, into: &Certificates) -> Result<bool, String> {
        let pair = parse_pair(&read_pem(&self.cert)?, &read_pem(&self.key)?).map_err(|why| {
            format!("tls-cert {} and tls-key {}: {why}", self.cert.display(), self.key.display())
        })?;
        Ok(into.current.write().replace(pair.clone()).is_none_or(|old| old.cert != pair.cert))
    }

    /// When the certificate expires, in Unix seconds. Errors unless the files are a pair that is valid at `unix_s`. Blocks.
    pub fn valid_until(&self, unix_s: u64) -> Result<u64, String> {
        let pair = parse_pair(&read_pem(&self.cert)?, &read_pem(&self.key)?)
            .map_err(|why| format!("{}: {why}", self.cert.display()))?;
        let (from, until) = Certificates { current: Some(pair).into(), ..Default::default() }
            .validity_unix_s()
            .unwrap_or_default();
        match unix_s.cast_signed() {
            now if now < from => {
                Err(format!("{} is not valid yet by this machine's clock", self.cert.display()))
            }
            now if now > until => Err(format!("{} has expired", self.cert.display())),
            _ => Ok(until.cast_unsigned()),
        }
    }

    /// Polls the files. The old pair stays while the new one is invalid, as between the writes of the two.
    pub async fn reload(self, into: Arc<Certificates>) {
        loop {
            sleep(RELOAD_EVERY).await;
            let files = self.clone();
            let certificates = into.clone();
            let Ok(loaded) = tokio::task::spawn_blocking(move || files.load(&certificates)).await else {
                return;
            };
            match &loaded {
                Ok(true) => tracing::info!("the TLS certificate was reloaded"),
                Err(error) if into.reload_error.read().as_ref() != Some(error) => {
                    tracing::error!(error, "keeping the previous TLS certificate");
                }
                _ => {}
            }
            *into.reload_error.write() = loaded.err();
            Workers::did("read the certificate files");
        }
    }
}

pub(crate) fn read_pem(path: &Path) -> Result<Vec<u8>, String> {
    use std::io::Read;
    let mut pem = Vec::new();
    fs::File::open(path)
        .and_then(|file| Read::take(file, PEM_BYTES_MAX).read_to_end(&mut pem))
        .map_err(|error| format!("cannot read {}: {error}", path.display()))?;
    Ok(holdfast_core::pem::without_byte_order_marks(&pem))
}

pub(crate) fn parse_pair(cert: &[u8], key: &[u8]) -> Result<Arc<CertifiedKey>, String> {
    let chain = CertificateDer::pem_slice_iter(cert)
        .collect::<Result<Vec<_>, _>>()
        .ok()
        .filter(|chain| !chain.is_empty())
        .ok_or("there is no certificate in PEM")?;
    let key = PrivateKeyDer::from_pem_slice(key).map_err(|_| "there is no unencrypted private key in PEM")?;
    CertifiedKey::from_der(chain, key, &provider()).map(Arc::new).map_err(|error| match error {
        rustls::Error::InconsistentKeys(_) => "the key does not match the certificate".to_owned(),
        error => error.to_string(),
    })
}
