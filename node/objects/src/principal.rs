//! The caller of a request.

use std::net::IpAddr;
use std::sync::Arc;

use holdfast_core::access::Caller;
use holdfast_core::ids::UploadId;

use crate::access::AUDIT;

/// Who makes a request, and from where. Only [`crate::ObjectApi::admit`] makes one that is not anonymous.
#[derive(Clone, Debug, Default)]
pub struct Principal {
    pub(crate) identity: Option<Arc<Identity>>,
    pub(crate) address: Option<IpAddr>,
    pub(crate) origin: Option<Arc<str>>,
}

/// What a verified token stands for.
#[derive(Debug)]
pub(crate) struct Identity {
    pub(crate) caller: Caller,
    /// Names it in the log. The same for all tokens of one user.
    pub(crate) label: String,
    /// A hash of the label.
    pub(crate) id: u128,
    /// What vouches for it: `root:ID`, `key:ID` or `issuer:ID`.
    pub(crate) authority: String,
    /// When its token expires.
    pub(crate) expires_unix_ms: u64,
}

impl Identity {
    pub(crate) fn new(caller: Caller, label: String, authority: String) -> Self {
        Self { caller, id: hash128(&[label.as_bytes()]), label, authority, expires_unix_ms: u64::MAX }
    }
}

impl Principal {
    /// A caller without credentials, at this address, from a page of this origin.
    pub fn anonymous(address: Option<IpAddr>, origin: Option<&str>) -> Self {
        Self { identity: None, address, origin: origin.map(Arc::from) }
    }

    /// Whether it sent a valid token. Shared caches must not keep what it is told.
    pub fn is_authenticated(&self) -> bool {
        self.identity.is_some()
    }

    pub(crate) fn caller(&self) -> &Caller {
        self.identity.as_ref().map_or(&Caller::Anonymous, |identity| &identity.caller)
    }

    pub(crate) fn label(&self) -> &str {
        self.identity.as_ref().map_or("anonymous", |identity| &identity.label)
    }

    /// What its usage is charged to; `None` for an access key. Anybody may hold a signed URL, so that counts by address.
    pub(crate) fn account(&self) -> Option<u128> {
        match self.caller() {
            Caller::User { .. } => self.identity.as_ref().map(|identity| identity.id),
            Caller::Anonymous | Caller::Link(_) => Some(self.address.map_or(0, network_of)),
            Caller::Key { .. } | Caller::Monitor | Caller::Admin => None,
        }
    }

    /// The stored id of this caller's upload. Other writers of the key may guess `upload`, and still reach another one.
    pub(crate) fn own_upload(&self, upload: UploadId) -> UploadId {
        self.identity
            .as_ref()
            .map_or(upload, |identity| UploadId(hash128(&[&identity.id.to_be_bytes(), &upload.to_bytes()])))
    }

    pub(crate) fn log_action(&self, action: &str, subject: &str) {
        let (caller, address) = (self.label(), self.address.map(tracing::field::display));
        tracing::info!(target: AUDIT, caller, address, action, subject, "admin action");
    }
}

/// An IPv4 address, or the /64 of an IPv6 address, since one customer has all of that.
pub fn network_of(address: IpAddr) -> u128 {
    match address.to_canonical() {
        IpAddr::V4(address) => address.to_bits().into(),
        IpAddr::V6(address) => address.to_bits() >> 64 << 64,
    }
}

fn hash128(parts: &[&[u8]]) -> u128 {
    u128::from_be_bytes(
        *blake3::derive_key("holdfast principal", &parts.concat()).first_chunk().expect("a hash is longer"),
    )
}
