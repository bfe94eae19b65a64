//! TLS with rustls over ring: for the client port, between peers, and for a node's own requests. It wraps the
//! connections of [`node_env::Net`], so the layers above do not know of it.

mod acme;
mod client_port;
mod facts;
mod handshake;
mod outbound;
mod peer;
mod poster;
mod revocable;

use std::sync::Arc;

use rustls::crypto::CryptoProvider;

pub use acme::{Acme, AcmeSettings};
pub use client_port::{CertificateFiles, Certificates};
pub use facts::CertificateFacts;
pub use outbound::{Outbound, pause_until};
pub use peer::{PeerTls, PeerTlsMode};
pub use poster::Poster;

#[expect(deprecated, reason = "the provider with post-quantum key exchange, aws-lc, is a large C build")]
pub(crate) fn provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}
