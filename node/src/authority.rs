//! The private CA of `holdfast init`.

use std::time::Duration;

use node_env::Ambient as _;
use node_env::real::RealAmbient;
use node_tls::CertificateFacts;
use rcgen::ExtendedKeyUsagePurpose::{ClientAuth, ServerAuth};
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair, KeyUsagePurpose};

use crate::config::{PRIVATE_CA, random_secret};

const DAY: Duration = Duration::from_secs(86_400);

/// Apple's systems refuse a longer lifetime, also from a private CA.
const CERTIFICATE_DAYS: u32 = 825;

/// No browser sees etcd's certificates.
const ETCD_DAYS: u32 = 3650;

/// A CA that can sign. Errors are for people.
#[derive(serde::Serialize, serde::Deserialize)]
pub(crate) struct Authority {
    /// Its subject.
    pub(crate) name: String,
    pub(crate) key_pem: String,
}

impl Authority {
    /// With its certificate.
    pub(crate) fn new() -> Result<(Self, String), String> {
        let key = KeyPair::generate().map_err(failed)?;
        let this =
            Self { name: format!("{PRIVATE_CA} {}", &random_secret()[..8]), key_pem: key.serialize_pem() };
        let certificate = this.params().self_signed(&key).map_err(failed)?.pem();
        Ok((this, certificate))
    }

    /// A certificate for these hosts and localhost, and its key. Only one for etcd is also a client's.
    pub(crate) fn issue(&self, hosts: &[String], is_for_etcd: bool) -> Result<[String; 2], String> {
        let issue = || {
            let mut names = Vec::from(["localhost", "127.0.0.1", "::1"].map(str::to_owned));
            names.retain(|name| !hosts.contains(name));
            let (days, usages) = if is_for_etcd {
                (ETCD_DAYS, vec![ServerAuth, ClientAuth])
            } else {
                (CERTIFICATE_DAYS, vec![ServerAuth])
            };
            let mut leaf = dated(CertificateParams::new([&names, hosts].concat())?, "Holdfast node", days);
            (leaf.use_authority_key_identifier_extension, leaf.extended_key_usages) = (true, usages);
            let (issuer, key) =
                (Issuer::new(self.params(), KeyPair::from_pem(&self.key_pem)?), KeyPair::generate()?);
            Ok::<_, rcgen::Error>([leaf.signed_by(&key, &issuer)?.pem(), key.serialize_pem()])
        };
        issue().map_err(failed)
    }

    /// A machine's certificates and keys, each with its file's name and mode.
    pub(crate) fn for_machine(&self, host: &str) -> Result<[(&'static str, u32, String); 4], String> {
        let [cert, key] = self.issue(&[host.to_owned()], false)?;
        let [etcd_cert, etcd_key] = self.issue(&[host.to_owned()], true)?;
        Ok([
            ("cert.pem", 0o644, cert),
            ("key.pem", 0o600, key),
            ("etcd-cert.pem", 0o644, etcd_cert),
            ("etcd-key.pem", 0o600, etcd_key),
        ])
    }

    fn params(&self) -> CertificateParams {
        let mut ca = dated(CertificateParams::default(), &self.name, 3 * ETCD_DAYS);
        (ca.is_ca, ca.key_usages) =
            (IsCa::Ca(BasicConstraints::Constrained(0)), vec![KeyUsagePurpose::KeyCertSign]);
        ca
    }
}

/// Whether a certificate's issuer is a CA from `holdfast init`.
pub(crate) fn is_private(issuer: &str) -> bool {
    issuer.starts_with(PRIVATE_CA)
}

/// Whether `key_pem` is the private key of this certificate, which is from `holdfast init`.
pub(crate) fn is_key_of(certificate: &CertificateFacts, key_pem: &str) -> bool {
    KeyPair::from_pem(key_pem).is_ok_and(|key| key.public_key_raw() == certificate.public_key)
}

fn dated(mut params: CertificateParams, name: &str, days: u32) -> CertificateParams {
    let from = rcgen::date_time_ymd(1970, 1, 1) + Duration::from_millis(RealAmbient.unix_ms()) - DAY;
    params.distinguished_name.push(DnType::CommonName, name);
    (params.not_before, params.not_after) = (from, from + days * DAY);
    params
}

fn failed(error: impl std::fmt::Display) -> String {
    format!("cannot generate a certificate: {error}")
}
