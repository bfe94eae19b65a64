//! Mutual TLS 1.3 between nodes, with raw public keys (RFC 7250). Every node derives the same Ed25519 key from the
//! cluster's secret and pins it, so there is no CA and nothing expires.

use std::sync::Arc;
use std::{fmt, io};

use futures_util::future::BoxFuture;
use node_env::{BoxIo, Listener, Net};
use parking_lot::Mutex;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{AlwaysResolvesClientRawPublicKeys, Resumption};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::AlwaysResolvesServerRawPublicKeys;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::sign::CertifiedKey;
use rustls::version::TLS13;
use rustls::{ClientConfig, DigitallySignedStruct, DistinguishedName, Error, ServerConfig, SignatureScheme};
use tokio::io::BufReader;
use tokio::sync::oneshot;
use tokio_rustls::{TlsAcceptor, TlsConnector, TlsStream};

use crate::handshake::{self, with_handshake};
use crate::provider;
use crate::revocable::revocable;

/// What rustls writes at a time.
const READ_BYTES: usize = 64 << 10;
/// A handshake takes milliseconds of CPU, on the threads that also renew the node's lease.
const DIALS_MAX: usize = 4;
/// PKCS #8 of an Ed25519 key, up to its 32 bytes of seed (RFC 8410).
const PKCS8_PREFIX: &[u8] = b"\x30\x2e\x02\x01\x00\x30\x05\x06\x03\x2b\x65\x70\x04\x22\x04\x20";

/// The three passes that secure a running cluster, in order.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum PeerTlsMode {
    /// Accepts TLS and plaintext, and dials plaintext.
    Accept,
    /// Accepts both, and dials TLS. A failed handshake never falls back.
    Dial,
    /// Only TLS.
    Require,
}

/// The network of the peer port and its links.
pub struct PeerTls {
    net: Arc<dyn Net>,
    mode: PeerTlsMode,
    state: Arc<Mutex<State>>,
}

struct State {
    keys: Keys,
    /// The open connections, each with the key that its peer presented.
    open: Vec<(CertificateDer<'static>, oneshot::Sender<()>)>,
}

struct Keys {
    acceptor: TlsAcceptor,
    connector: TlsConnector,
    pinned: Arc<Pinned>,
}

impl PeerTls {
    /// Presents the key of the first seed, and accepts the key of any.
    pub fn new(net: Arc<dyn Net>, seeds: &[[u8; 32]], mode: PeerTlsMode) -> Result<Self, Error> {
        Ok(Self {
            net,
            mode,
            state: Arc::new(Mutex::new(State { keys: Keys::new(seeds)?, open: Vec::new() })),
        })
    }

    /// Uses other seeds for new connections.
    pub fn replace(&self, seeds: &[[u8; 32]]) -> Result<(), Error> {
        self.state.lock().keys = Keys::new(seeds)?;
        Ok(())
    }

    /// Ends one connection whose peer's key is no longer accepted. Returns how many such connections there were.
    pub fn end_one_outdated(&self) -> usize {
        let State { keys, open } = &mut *self.state.lock();
        open.retain(|(_, end)| !end.is_closed());
        let is_outdated = |(key, _): &(CertificateDer<'_>, _)| keys.pinned.check(key).is_err();
        let count = open.iter().filter(|it| is_outdated(it)).count();
        if let Some(at) = open.iter().position(is_outdated) {
            let _ = open.remove(at).1.send(());
        }
        count
    }
}

impl State {
    /// The key is checked again, since it may have been removed during the handshake.
    fn admit(&mut self, stream: TlsStream<BufReader<BoxIo>>) -> io::Result<BoxIo> {
        let presented = stream.get_ref().1.peer_certificates().and_then(<[_]>::first).cloned();
        let key = presented.ok_or_else(|| explained(Error::NoCertificatesPresented))?;
        self.keys.pinned.check(&key).map_err(explained)?;
        let (io, end) = revocable(Box::new(stream));
        self.open.retain(|(_, end)| !end.is_closed());
        self.open.push((key, end));
        Ok(io)
    }
}

impl Keys {
    fn new(seeds: &[[u8; 32]]) -> Result<Self, Error> {
        let keys = seeds.iter().map(key_of).collect::<Result<Vec<_>, _>>()?;
        let own = keys.first().ok_or(Error::NoCertificatesPresented)?;
        let pinned = Arc::new(Pinned(keys.iter().flat_map(|key| key.cert.clone()).collect()));
        let mut server = ServerConfig::builder_with_provider(provider())
            .with_protocol_versions(&[&TLS13])?
            .with_client_cert_verifier(pinned.clone())
            .with_cert_resolver(Arc::new(AlwaysResolvesServerRawPublicKeys::new(own.clone())));
        server.send_tls13_tickets = 0;
        let mut client = ClientConfig::builder_with_provider(provider())
            .with_protocol_versions(&[&TLS13])?
            .dangerous()
            .with_custom_certificate_verifier(pinned.clone())
            .with_client_cert_resolver(Arc::new(AlwaysResolvesClientRawPublicKeys::new(own.clone())));
        client.resumption = Resumption::disabled();
        Ok(Self { pinned, acceptor: Arc::new(server).into(), connector: Arc::new(client).into() })
    }
}

impl Net for PeerTls {
    fn connect(&self, address: String) -> BoxFuture<'static, io::Result<BoxIo>> {
        let connecting = self.net.connect(address);
        let state = self.state.clone();
        if self.mode == PeerTlsMode::Accept {
            return connecting;
        }
        Box::pin(async move {
            let io = buffered(connecting.await?);
            Ok(handshake::after(async move {
                let name = ServerName::try_from("peer.holdfast.invalid").expect("it is a DNS name");
                let connector = state.lock().keys.connector.clone();
                let stream = connector.connect(name, io).await.map_err(explained)?;
                state.lock().admit(stream.into())
            }))
        })
    }

    fn dials_max(&self) -> Option<usize> {
        (self.mode != PeerTlsMode::Accept).then_some(DIALS_MAX)
    }

    fn listen(&self, address: String) -> BoxFuture<'static, io::Result<Box<dyn Listener>>> {
        let listening = self.net.listen(address);
        let state = self.state.clone();
        let mode = self.mode;
        Box::pin(async move {
            Ok(with_handshake(listening.await?, move |io, is_tls| {
                let state = state.clone();
                Box::pin(async move {
                    match (is_tls, mode) {
                        (true, _) => {
                            let acceptor = state.lock().keys.acceptor.clone();
                            let stream = acceptor.accept(buffered(io)).await.map_err(not_accepted)?;
                            state.lock().admit(stream.into())
                        }
                        (false, PeerTlsMode::Require) => {
                            Err(io::Error::other("plaintext connection, but peer-tls is require"))
                        }
                        (false, _) => Ok(io),
                    }
                })
            }))
        })
    }
}

/// rustls reads 4 KiB at a time, which would be 256 system calls for a chunk.
fn buffered(io: BoxIo) -> BufReader<BoxIo> {
    BufReader::with_capacity(READ_BYTES, io)
}

fn explained(error: impl fmt::Display) -> io::Error {
    io::Error::other(format!("peer TLS failed ({error}): check that both nodes have the same secrets file"))
}

/// A dialer with another secret sends an alert. One that hangs up without any has timed out or stopped.
fn not_accepted(error: io::Error) -> io::Error {
    match error.kind() {
        io::ErrorKind::UnexpectedEof | io::ErrorKind::ConnectionReset | io::ErrorKind::BrokenPipe => {
            io::Error::other(format!("the peer hung up during the TLS handshake ({error})"))
        }
        _ => explained(error),
    }
}

fn key_of(seed: &[u8; 32]) -> Result<Arc<CertifiedKey>, Error> {
    let key = provider()
        .key_provider
        .load_private_key(PrivateKeyDer::Pkcs8([PKCS8_PREFIX, seed].concat().into()))?;
    let public = key.public_key().ok_or(Error::NoCertificatesPresented)?.to_vec();
    Ok(Arc::new(CertifiedKey::new(vec![public.into()], key)))
}

/// The accepted public keys.
#[derive(Debug)]
struct Pinned(Vec<CertificateDer<'static>>);

impl Pinned {
    fn check(&self, key: &CertificateDer<'_>) -> Result<(), Error> {
        if self.0.iter().any(|pinned| pinned == key) {
            Ok(())
        } else {
            Err(rustls::CertificateError::UnknownIssuer.into())
        }
    }
}

/// The methods that both verifier traits have.
macro_rules! verify_raw_ed25519 {
    () => {
        fn verify_tls12_signature(
            &self,
            _: &[u8],
            _: &CertificateDer<'_>,
            _: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            Err(rustls::PeerIncompatible::Tls12NotOffered.into())
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            key: &CertificateDer<'_>,
            signed: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            let (key, algorithms) = (key[..].into(), provider().signature_verification_algorithms);
            rustls::crypto::verify_tls13_signature_with_raw_key(message, &key, signed, &algorithms)
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            vec![SignatureScheme::ED25519]
        }

        fn requires_raw_public_keys(&self) -> bool {
            true
        }
    };
}

impl ServerCertVerifier for Pinned {
    verify_raw_ed25519!();

    fn verify_server_cert(
        &self,
        key: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.check(key).map(|()| ServerCertVerified::assertion())
    }
}

impl ClientCertVerifier for Pinned {
    verify_raw_ed25519!();

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        key: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.check(key).map(|()| ClientCertVerified::assertion())
    }
}
