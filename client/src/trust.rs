//! Which certificates a client accepts from `https` nodes.

use std::io;

use holdfast_net::{BoxIo, Roots};

use crate::error::Error;

/// A set of root certificates. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Trust(Roots);

impl Trust {
    /// The operating system's roots, or those that `SSL_CERT_FILE` names. They are read at the first handshake.
    pub fn system() -> Self {
        Self(Roots::system())
    }

    /// Only the CA certificates in `pem`. Errors if there is none.
    pub fn ca(pem: &[u8]) -> Result<Self, Error> {
        Roots::ca(pem).map(Self).map_err(|cause| Error::invalid(cause.to_owned()))
    }

    /// These and the system's.
    #[must_use]
    pub fn and_system(self) -> Self {
        Self(self.0.and_system())
    }

    /// Also accepts expired certificates from the CAs in `pem`, for the CLI's command that renews them.
    #[doc(hidden)]
    pub fn and_expired_from(self, pem: &[u8]) -> Result<Self, Error> {
        Ok(Self(self.0.and_expired_from(Self::ca(pem)?.0)))
    }

    /// Starts TLS with `host` on a connection, offering the protocol `alpn`.
    pub async fn handshake(&self, io: BoxIo, host: &str, alpn: &[u8]) -> io::Result<BoxIo> {
        self.0.handshake(io, host, alpn).await
    }
}
