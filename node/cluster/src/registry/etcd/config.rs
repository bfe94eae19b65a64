//! How to reach an etcd: checked before the first try, so that a wrong setting is an error and not an outage.

use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use etcd_client::{Certificate, ConnectOptions, Identity, TlsOptions};
use holdfast_core::error::Invalid;
use tonic::transport::Endpoint;

use super::answer::chain;
use crate::registry::store::StoreError;

/// How to get a certificate that rustls accepts.
const REISSUE: &str =
    "issue an X.509 v3 certificate with a subjectAltName and CA:FALSE, signed by a separate CA";

/// An etcd cluster has 3 to 7 members; more names than this are a mistake.
const ENDPOINTS_MAX: usize = 32;
/// etcd disconnects clients that ping more often than every 5 s.
const KEEP_ALIVE: (Duration, Duration) = (Duration::from_secs(10), Duration::from_secs(3));

/// How to reach an etcd.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct EtcdConfig {
    /// Members, such as `http://10.0.0.1:2379`; all `http` or all `https`.
    pub endpoints: Vec<String>,
    /// Needed for `https`.
    pub tls: Option<EtcdTls>,
    /// Where etcd asks who it is.
    pub user: Option<EtcdUser>,
    /// A member that does not answer within it is left for the next one. Less than
    /// [`crate::registry::RegistryTiming::call_timeout`].
    pub request_timeout: Duration,
}

/// PEM files. Read anew for each connection: certificates are renewed while nodes run.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct EtcdTls {
    /// Whom to trust.
    pub ca: PathBuf,
    /// This client's certificate and its key.
    pub identity: Option<(PathBuf, PathBuf)>,
}

impl EtcdTls {
    /// Errors when a file cannot be read.
    fn options(&self) -> Result<TlsOptions, Invalid> {
        let read = |path: &PathBuf| {
            std::fs::read(path)
                .map(|pem| holdfast_core::pem::without_byte_order_marks(&pem))
                .map_err(|error| Invalid::owned(format!("{} cannot be read: {error}", path.display())))
        };
        let options = TlsOptions::new().ca_certificate(Certificate::from_pem(read(&self.ca)?));
        let Some((certificate, key)) = &self.identity else { return Ok(options) };
        let options = options.identity(Identity::from_pem(read(certificate)?, read(key)?));
        // This only parses them: nothing connects.
        match Endpoint::from_static("https://localhost").tls_config(options.clone()) {
            Ok(_) => Ok(options),
            Err(error) => Err(Invalid::owned(format!(
                "etcd-cert {} with etcd-key {} cannot be used ({}): they must be a matching pair in PEM; if they are, {REISSUE}",
                certificate.display(),
                key.display(),
                chain(&error)
            ))),
        }
    }
}

/// A user of etcd's.
#[derive(Clone, PartialEq, Eq)]
pub struct EtcdUser {
    /// Its name.
    pub name: String,
    /// Its password. Never shown.
    pub password: String,
}

impl fmt::Debug for EtcdUser {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "EtcdUser {{ name: {:?} }}", self.name)
    }
}

impl EtcdConfig {
    /// From what `--etcd` takes: endpoints, separated by commas.
    pub fn new(endpoints: &str) -> Self {
        Self {
            endpoints: endpoints.split(',').map(|one| one.trim().trim_end_matches('/').to_string()).collect(),
            tls: None,
            user: None,
            request_timeout: Duration::from_millis(1500),
        }
    }

    pub(super) fn check(&self) -> Result<(), Invalid> {
        if self.endpoints.is_empty() || self.endpoints.len() > ENDPOINTS_MAX {
            return Err(Invalid::owned(format!("give 1 to {ENDPOINTS_MAX} etcd endpoints")));
        }
        let secure = self.endpoints.iter().filter(|one| one.starts_with("https://")).count();
        for endpoint in &self.endpoints {
            let uri = endpoint.parse::<http::Uri>().ok();
            let host = uri.as_ref().and_then(http::Uri::host);
            let scheme = uri.as_ref().and_then(http::Uri::scheme_str);
            if !matches!(scheme, Some("http" | "https")) || host.is_none_or(str::is_empty) {
                return Err(Invalid::owned(format!(
                    "{endpoint:?} is not an etcd endpoint: write it like http://10.0.0.1:2379"
                )));
            }
        }
        if secure != 0 && secure != self.endpoints.len() {
            return Err(Invalid::new("the etcd endpoints must be all http or all https"));
        }
        match (&self.tls, secure) {
            (None, 1..) => Err(Invalid::new("https to etcd needs the CA that signed its certificate")),
            (Some(_), 0) => Err(Invalid::new("there are certificates for etcd, but its endpoints are http")),
            // So that a wrong path is an error at the start.
            _ => self.options().map(drop),
        }
    }

    /// A certificate that is rejected is no outage: says which file is concerned, and the remedy.
    pub(super) fn explain(&self, error: StoreError) -> StoreError {
        let (StoreError::Unreachable(text), Some(tls)) = (&error, &self.tls) else { return error };
        if text.contains("invalid peer certificate") {
            return StoreError::Refused(format!(
                "etcd's certificate (its --cert-file) does not verify against etcd-ca {} ({text}): if it is self-signed or \
                 X.509 v1, {REISSUE}, and give that CA as etcd-ca",
                tls.ca.display()
            ));
        }
        if text.contains("received fatal alert") {
            let shown = tls
                .identity
                .as_ref()
                .map_or("(none)".into(), |(certificate, _)| certificate.to_string_lossy());
            return StoreError::Refused(format!(
                "etcd rejects etcd-cert {shown} ({text}): give one that its --trusted-ca-file has signed"
            ));
        }
        error
    }

    /// For one connection. Errors when a certificate cannot be read.
    #[doc(hidden)]
    pub fn options(&self) -> Result<ConnectOptions, Invalid> {
        // A member that lost its leader ends its watches then, instead of going on in silence.
        let mut options =
            ConnectOptions::new().with_require_leader(true).with_keep_alive(KEEP_ALIVE.0, KEEP_ALIVE.1);

        if let Some(tls) = &self.tls {
            options = options.with_tls(tls.options()?);
        }
        Ok(options)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn endpoints_are_checked() {
        for good in ["http://127.0.0.1:2379", "http://a:1, http://b:2/"] {
            assert!(EtcdConfig::new(good).check().is_ok(), "{good}");
        }
        for bad in ["", "127.0.0.1:2379", "http://", "ftp://a", "http://a,https://b", "https://a"] {
            assert!(EtcdConfig::new(bad).check().is_err(), "{bad}");
        }
        let tls = Some(EtcdTls { ca: PathBuf::new(), identity: None });
        assert!(EtcdConfig { tls, ..EtcdConfig::new("http://a") }.check().is_err());
    }

    #[test]
    fn secrets_are_not_shown() {
        let user = EtcdUser { name: "root".into(), password: "hunter2".into() };
        assert_eq!(format!("{user:?}"), "EtcdUser { name: \"root\" }");
    }
}
