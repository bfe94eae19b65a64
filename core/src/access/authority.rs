//! The credential that vouches for a token, a link or a grant. Tokens and rows hold it as text, whose forms are released.

use alloc::borrow::ToOwned as _;
use alloc::string::String;
use core::fmt;

use super::StaffRole;

/// Access ends when its authority is revoked.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub enum Authority {
    /// Nothing vouches, as for a link that was made while the cluster was open.
    #[default]
    Nobody,
    /// The root key with this id.
    RootKey(String),
    /// The root administrator, whichever keys it has.
    Root,
    /// The access key with this id.
    Key(String),
    /// The issuer whose name and source of keys have this fingerprint, from feature level 5 together with the app that held the token.
    IssuerKeys(String),
    /// The issuer with this name, whichever keys it has.
    Issuer(String),
    /// The condition of an issuer's role, which has this fingerprint together with the issuer's source of keys.
    Role(StaffRole, String),
}

impl Authority {
    /// Reads the stored form. An unknown one vouches for nothing.
    pub fn decode(text: &str) -> Self {
        match text.split_once(':') {
            Some(("root", id)) => Self::RootKey(id.to_owned()),
            Some(("key", id)) => Self::Key(id.to_owned()),
            Some(("issuer", fingerprint)) => Self::IssuerKeys(fingerprint.to_owned()),
            Some(("issuer-name", name)) => Self::Issuer(name.to_owned()),
            Some(("admin-role", fingerprint)) => Self::Role(StaffRole::Admin, fingerprint.to_owned()),
            Some(("monitor-role", fingerprint)) => Self::Role(StaffRole::Monitor, fingerprint.to_owned()),
            None if text == "root" => Self::Root,
            _ => Self::Nobody,
        }
    }

    /// The id, if the authority is an access key.
    pub fn key_id(&self) -> Option<&str> {
        if let Self::Key(id) = self { Some(id) } else { None }
    }
}

impl fmt::Display for Authority {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Nobody => Ok(()),
            Self::RootKey(id) => write!(f, "root:{id}"),
            Self::Root => f.write_str("root"),
            Self::Key(id) => write!(f, "key:{id}"),
            Self::IssuerKeys(fingerprint) => write!(f, "issuer:{fingerprint}"),
            Self::Issuer(name) => write!(f, "issuer-name:{name}"),
            Self::Role(role, fingerprint) => write!(f, "{}-role:{fingerprint}", role.name()),
        }
    }
}
