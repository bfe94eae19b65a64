//! The client's side of TLS.

use std::io;
use std::sync::{Arc, OnceLock};

use holdfast_core::pem::without_byte_order_marks;
use rustls::client::WebPkiServerVerifier;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, RootCertStore};
use tokio_rustls::TlsConnector;

use crate::BoxIo;
use crate::expired::ExpiryWaiver;

/// Starts the message of a handshake that a retry would not help.
pub const TLS_REFUSED: &str = "TLS with ";

/// A set of root certificates. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Roots {
    given: Arc<RootCertStore>,
    has_system_roots: bool,
    /// The CAs whose expired certificates are accepted too.
    for_expired: Option<Arc<RootCertStore>>,
}

impl Roots {
    /// The operating system's roots, or those that `SSL_CERT_FILE` names. They are read at the first handshake.
    pub fn system() -> Self {
        Self { given: Arc::new(RootCertStore::empty()), has_system_roots: true, for_expired: None }
    }

    /// Only the CA certificates in `pem`. Errors if there is none.
    pub fn ca(pem: &[u8]) -> Result<Self, &'static str> {
        let (mut roots, pem) = (RootCertStore::empty(), without_byte_order_marks(pem));
        roots.add_parsable_certificates(CertificateDer::pem_slice_iter(&pem).map_while(Result::ok));
        if roots.is_empty() {
            return Err("there is no CA certificate in PEM");
        }
        Ok(Self { given: Arc::new(roots), has_system_roots: false, for_expired: None })
    }

    /// These and the system's.
    #[must_use]
    pub fn and_system(self) -> Self {
        Self { has_system_roots: true, ..self }
    }

    /// Also accepts expired certificates from the CAs that were given to `issuers`, and never from the system's.
    #[must_use]
    pub fn and_expired_from(self, issuers: Self) -> Self {
        Self { for_expired: Some(issuers.given), ..self }
    }

    /// Starts TLS with `host` on a connection, offering the protocol `alpn`.
    pub async fn handshake(&self, io: BoxIo, host: &str, alpn: &[u8]) -> io::Result<BoxIo> {
        static SYSTEM: OnceLock<Vec<CertificateDer<'static>>> = OnceLock::new();
        let mut roots = RootCertStore::clone(&self.given);
        if self.has_system_roots {
            roots.add_parsable_certificates(
                SYSTEM.get_or_init(|| rustls_native_certs::load_native_certs().certs).clone(),
            );
        }
        let roots = Arc::new(roots);
        #[expect(
            deprecated,
            reason = "the provider with post-quantum key exchange, aws-lc, is a large C build"
        )]
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let mut config = ClientConfig::builder_with_provider(provider.clone())
            .with_safe_default_protocol_versions()
            .map_err(io::Error::other)?
            .with_root_certificates(roots.clone())
            .with_no_client_auth();
        if let Some(issuers) = &self.for_expired {
            let verifier = |roots| {
                WebPkiServerVerifier::builder_with_provider(roots, provider.clone())
                    .build()
                    .map_err(io::Error::other)
            };
            let waiver = ExpiryWaiver { usual: verifier(roots)?, for_expired: verifier(issuers.clone())? };
            config.dangerous().set_certificate_verifier(Arc::new(waiver));
        }
        config.alpn_protocols = vec![alpn.to_vec()];
        let name =
            ServerName::try_from(host.trim_matches(['[', ']']).to_owned()).map_err(io::Error::other)?;
        match TlsConnector::from(Arc::new(config)).connect(name, io).await {
            Ok(stream) => Ok(Box::new(stream)),
            Err(error) if error.kind() == io::ErrorKind::InvalidData => Err(io::Error::other(format!(
                "{TLS_REFUSED}{host} failed: {error}. Check the URL, and the CA that is trusted"
            ))),
            Err(error) => Err(error),
        }
    }
}
