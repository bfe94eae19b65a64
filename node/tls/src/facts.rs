//! Reads what the status and a rotation need from certificates.

use std::net::IpAddr;
use std::path::Path;
use std::time::Duration;

use rustls::RootCertStore;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::WebPkiClientVerifier;
use x509_parser::extensions::GeneralName;

use crate::client_port::{parse_pair, read_pem};
use crate::{CertificateFiles, Certificates, provider};

/// The public facts of one certificate.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct CertificateFacts {
    /// A hash of the certificate.
    pub id: String,
    /// The start of its validity.
    pub issued_unix_s: u64,
    /// The end of its validity.
    pub expires_unix_s: u64,
    /// The common name of its CA.
    pub issuer: String,
    /// The DNS names and addresses that it covers.
    pub names: Vec<String>,
    /// Its raw public key.
    pub public_key: Vec<u8>,
}

impl CertificateFacts {
    /// Reads each certificate of a PEM file. Errors unless there is at least one, and all are intact. Blocks.
    pub fn read(file: &Path) -> Result<Vec<Self>, String> {
        let all: Option<Vec<_>> =
            CertificateDer::pem_slice_iter(&read_pem(file)?).map(|der| Self::of(&der.ok()?)).collect();
        all.filter(|all| !all.is_empty())
            .ok_or_else(|| format!("{} is not a list of certificates in PEM", file.display()))
    }

    fn of(der: &[u8]) -> Option<Self> {
        let (_, certificate) = x509_parser::parse_x509_certificate(der).ok()?;
        let issuer = certificate.issuer().iter_common_name().find_map(|name| name.as_str().ok());
        let names = certificate.subject_alternative_name().ok().flatten();
        Some(Self {
            id: blake3::hash(der).to_hex()[..16].to_owned(),
            issued_unix_s: certificate.validity().not_before.timestamp().max(0).cast_unsigned(),
            expires_unix_s: certificate.validity().not_after.timestamp().max(0).cast_unsigned(),
            issuer: issuer.unwrap_or_default().to_owned(),
            public_key: certificate.public_key().subject_public_key.data.to_vec(),
            names: names.iter().flat_map(|it| &it.value.general_names).filter_map(name_text).collect(),
        })
    }
}

fn name_text(name: &GeneralName<'_>) -> Option<String> {
    match *name {
        GeneralName::DNSName(name) => Some(name.to_owned()),
        GeneralName::IPAddress(&[a, b, c, d]) => Some(IpAddr::from([a, b, c, d]).to_string()),
        GeneralName::IPAddress(bytes) => Some(IpAddr::from(<[u8; 16]>::try_from(bytes).ok()?).to_string()),
        _ => None,
    }
}

impl Certificates {
    /// The certificate that is presented. `None`: there is none yet.
    pub fn facts(&self) -> Option<CertificateFacts> {
        CertificateFacts::of(self.current.read().clone()?.cert.first()?)
    }

    /// The certificate of each website's domain.
    pub fn site_facts(&self) -> Vec<(String, Option<CertificateFacts>)> {
        self.sites.borrow().iter().map(|(domain, site)| (domain.clone(), site.facts())).collect()
    }
}

impl CertificateFiles {
    /// Errors unless a server that trusts `ca` would accept this pair from a client at `unix_s`. Blocks.
    pub fn verify(&self, ca: &Path, unix_s: u64) -> Result<(), String> {
        let refused =
            |why: String| format!("{} does not work with {}: {why}", self.cert.display(), ca.display());
        let pair = parse_pair(&read_pem(&self.cert)?, &read_pem(&self.key)?).map_err(refused)?;
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(CertificateDer::pem_slice_iter(&read_pem(ca)?).flatten());
        let verifier = WebPkiClientVerifier::builder_with_provider(roots.into(), provider()).build();
        let now = UnixTime::since_unix_epoch(Duration::from_secs(unix_s));
        let verified = verifier.map_err(|error| refused(error.to_string()))?.verify_client_cert(
            &pair.cert[0],
            &pair.cert[1..],
            now,
        );
        verified.map(drop).map_err(|error| refused(error.to_string()))
    }
}
