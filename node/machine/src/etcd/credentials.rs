//! The CA, certificate and key with which this machine takes part in etcd.

use std::path::PathBuf;

use holdfast_proto::v1::CertificateStatus;
use node_env::Ambient as _;
use node_env::real::RealAmbient;
use node_server::certificate_status;
use node_tls::{CertificateFacts, CertificateFiles};

#[derive(Clone)]
pub(super) struct Credentials {
    pub(super) ca: PathBuf,
    pub(super) pair: CertificateFiles,
}

impl Credentials {
    /// Describes the certificate, then the CAs. Errors unless the three files work together now.
    pub(super) fn check(&self) -> Result<Vec<CertificateStatus>, String> {
        let own = certificate_status("etcd", CertificateFacts::read(&self.pair.cert)?.swap_remove(0));
        let authorities =
            CertificateFacts::read(&self.ca)?.into_iter().map(|facts| certificate_status("ca", facts));
        self.pair.verify(&self.ca, RealAmbient.unix_ms() / 1000)?;
        Ok([own].into_iter().chain(authorities).collect())
    }
}
