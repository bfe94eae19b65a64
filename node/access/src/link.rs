//! The released encoding of a [`Delegation`], and the two tokens that carry one. Rows hold it too.
//!
//! A signed URL's is `hfs_`, then the keyed BLAKE3 of the content and the content, in base64url. A signer's is `hfg_`, the content
//! in base64url, a dot and the URL's MAC. Its content needs no MAC of its own, because the signer's secret is derived from it.

use std::collections::BTreeMap;
use std::sync::Arc;

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use holdfast_core::access::{
    Audience, Authority, Caller, Delegation, LentRules, Link, Path, Pin, View, folder_mac,
};
use holdfast_core::error::Error;
use holdfast_core::ids::{BucketName, ObjectName, UploadId};
use node_settings::data_key::DataKey;
use node_settings::data_key::{FormerKey, OWNER};
use node_settings::document::parse_verbs;
use prost::Message as _;

use crate::delegations::check::noun;
use crate::principal::Identity;

pub(crate) const LINK_PREFIX: &str = "hfs_";
pub(crate) const GRANT_PREFIX: &str = "hfg_";
const PURPOSE: &str = "holdfast signed URL";
const SECRET_PURPOSE: &str = "holdfast signer secret";

/// See [`Delegation`] and [`Identity`] for the fields.
#[derive(Clone, prost::Message)]
pub struct LinkToken {
    #[prost(string, tag = "1")]
    pub bucket: String,
    /// In a signer's grant, the prefix.
    #[prost(string, tag = "2")]
    pub key: String,
    #[prost(string, repeated, tag = "3")]
    pub verbs: Vec<String>,
    #[prost(uint64, tag = "4")]
    pub expires_unix_ms: u64,
    #[prost(uint64, optional, tag = "5")]
    pub max_size: Option<u64>,
    /// An [`Authority`] as text.
    #[prost(string, tag = "6")]
    pub authority: String,
    #[prost(bytes = "vec", tag = "7")]
    pub signer: Vec<u8>,
    #[prost(bool, tag = "8")]
    pub rests_on_rules: bool,
    #[prost(btree_map = "fixed64, uint32", tag = "9")]
    pub rules: BTreeMap<u64, u32>,
    #[prost(string, optional, tag = "10")]
    pub owner: Option<String>,
    /// Empty: any. `e7ac530` ignores this and the next, so a link works on every node during an upgrade.
    #[prost(string, tag = "11")]
    pub version: String,
    /// As a query string.
    #[prost(string, tag = "12")]
    pub image: String,
    /// The BLAKE3 of the only body that a pinned share link reads. Empty: any.
    #[prost(bytes = "vec", tag = "13")]
    pub hash: Vec<u8>,
    /// In place of `owner`, from feature level 4.
    #[prost(bytes = "vec", optional, tag = "14")]
    pub sealed_owner: Option<Vec<u8>>,
    /// The id of the grant through which it was signed.
    #[prost(string, optional, tag = "15")]
    pub through: Option<String>,
    #[prost(bool, tag = "16")]
    pub is_folder: bool,
}

/// What a GET or HEAD names.
pub enum UrlRead {
    /// Under `/o/`.
    Object(ObjectName, View),
    /// Under `/_s/`, where only the token tells the folder.
    Folder(BucketName, View),
}

impl UrlRead {
    pub(crate) fn bucket(&self) -> &BucketName {
        let (Self::Object(ObjectName { bucket, .. }, _) | Self::Folder(bucket, _)) = self;
        bucket
    }

    pub fn is_resized(&self) -> bool {
        let (Self::Object(_, view) | Self::Folder(_, view)) = self;
        !view.image.is_empty()
    }
}

impl LinkToken {
    pub(crate) fn sign(&self, key: &DataKey) -> String {
        let content = self.encode_to_vec();
        let signed = [key.mac(PURPOSE, &content).as_bytes(), &content[..]].concat();
        format!("{LINK_PREFIX}{}", BASE64_URL_SAFE_NO_PAD.encode(signed))
    }

    /// `None`: this cluster did not sign it.
    pub(crate) fn verify(token: &str, key: &DataKey) -> Option<Self> {
        let signed = BASE64_URL_SAFE_NO_PAD.decode(token.strip_prefix(LINK_PREFIX)?).ok()?;
        let (mac, content) = signed.split_first_chunk::<32>()?;
        key.each().any(|key| key.mac(PURPOSE, content) == *mac).then(|| Self::decode(content).ok())?
    }

    /// As a signer's grant, with its secret.
    pub(crate) fn grant(&self, key: &DataKey) -> (String, [u8; 32]) {
        let content = self.encode_to_vec();
        let secret = key.mac(SECRET_PURPOSE, &content).into();
        (format!("{GRANT_PREFIX}{}", BASE64_URL_SAFE_NO_PAD.encode(content)), secret)
    }

    /// The rights of one URL of a signer. `None`: no holder of the grant's secret made this URL, or it is outside the prefix.
    pub(crate) fn verify_granted(token: &str, key: &DataKey, read: &UrlRead) -> Option<Self> {
        let (content, mac) = token.strip_prefix(GRANT_PREFIX)?.split_once('.')?;
        let content = BASE64_URL_SAFE_NO_PAD.decode(content).ok()?;
        let secret = key.mac(SECRET_PURPOSE, &content);
        let (mac, expected, key, view) = match read {
            UrlRead::Object(name, view) => {
                (mac, view.mac(secret.as_bytes(), name.key.as_str()), name.key.to_string(), *view)
            }
            UrlRead::Folder(..) => {
                let (mac, folder) = mac.split_once('.')?;
                let folder = String::from_utf8(BASE64_URL_SAFE_NO_PAD.decode(folder).ok()?)
                    .ok()
                    .filter(|folder| folder.ends_with('/'))?;
                (mac, folder_mac(secret.as_bytes(), &folder), folder, View::default())
            }
        };
        if expected != blake3::Hash::from_hex(mac).ok()? {
            return None;
        }
        let grant = Self::decode(&*content).ok()?;
        let is_within = grant.bucket == read.bucket().as_str() && key.starts_with(&grant.key);
        is_within
            .then(|| Self { key, is_folder: matches!(read, UrlRead::Folder(..)), ..grant }.viewing(&view))
    }

    /// The same, for only this version and variant.
    pub fn viewing(self, view: &View) -> Self {
        let version = view.version.map(|version| version.to_text()).unwrap_or_default();
        Self { version, image: view.image.to_query(), ..self }
    }

    /// Hides the owner from the URL's holder. A signer's URLs stay equal, and so cacheable.
    pub(crate) fn seal_owner(&mut self, key: &DataKey) {
        self.sealed_owner =
            self.owner.take().map(|owner| key.derived(OWNER).seal_repeatably(owner.into_bytes()));
    }

    /// The same, for a stored link whose data key may have been replaced.
    pub(crate) fn with_owner_from(mut self, former: &[FormerKey]) -> Self {
        let unsealed =
            former.iter().find_map(|key| DataKey::new(key.owners).unseal(self.sealed_owner.as_ref()?));
        self.owner = self.owner.or_else(|| String::from_utf8(unsealed?).ok());
        self
    }

    pub(crate) fn set_rules(&mut self, rules: Option<LentRules>) {
        self.rests_on_rules = rules.is_some();
        self.rules = rules.into_iter().flatten().map(|(id, length)| (id, length as u32)).collect();
    }

    /// The rights that it gives its bearer.
    pub(crate) fn delegation(&self) -> Result<Delegation, Error> {
        let rules = self.rules.iter().map(|(id, length)| (*id, *length as usize));
        Ok(Delegation {
            authority: Authority::decode(&self.authority),
            rules: self.rests_on_rules.then(|| rules.collect()),
            bucket: self.bucket.clone(),
            path: Path::new(self.key.clone(), self.is_folder),
            verbs: parse_verbs(&self.verbs)?,
            pin: Pin {
                view: parse_view(&self.version, &self.image)?,
                hash: self.hash.first_chunk().copied(),
            },
            max_size: self.max_size,
            audience: Audience::Bearer,
            expires_unix_ms: self.expires_unix_ms,
        })
    }

    /// The identity of its bearer, who has `delegation`.
    pub(crate) fn into_identity(self, delegation: Arc<Delegation>, key: &DataKey) -> Result<Identity, Error> {
        let label = format!("{} of {}", noun(&delegation), UploadId::from_slice(&self.signer)?);
        let owner =
            self.owner.or_else(|| String::from_utf8(key.derived(OWNER).unseal(&self.sealed_owner?)?).ok());
        let authority = delegation.authority.clone();
        let identity = Identity::new(Caller::Link(Link { delegation, grant: None }), label, authority, owner);
        Ok(Identity { expires_unix_ms: self.expires_unix_ms, through: self.through, ..identity })
    }
}

/// From a version and a query string, each of which may be empty.
pub fn parse_view(version: &str, image: &str) -> Result<View, Error> {
    let version = Some(version).filter(|text| !text.is_empty()).map(str::parse).transpose()?;
    Ok(View { version, image: image.parse()? })
}

#[cfg(test)]
mod tests {
    use holdfast_core::image::ImageOptions;

    use super::*;

    #[test]
    fn a_signers_secret_opens_only_its_prefix() {
        let key = DataKey::new([7; 32]);
        let (grant, secret) =
            LinkToken { bucket: "b".into(), key: "ann/".into(), ..Default::default() }.grant(&key);
        let view = View { version: None, image: ImageOptions::default().width(9) };
        let opens = |grant: &str, bucket, object| {
            let token = format!("{grant}.{}", view.mac(&secret, object));
            let link = LinkToken::verify_granted(
                &token,
                &key,
                &UrlRead::Object(ObjectName::new(bucket, object).unwrap(), view),
            );
            link.map(|link| (link.key, link.image))
        };
        assert_eq!(opens(&grant, "b", "ann/cat"), Some(("ann/cat".into(), "width=9".into())));
        assert_eq!(opens(&grant, "b", "bob/cat"), None);
        assert_eq!(opens(&grant, "c", "ann/cat"), None);
        let (wider, _) = LinkToken { bucket: "b".into(), ..Default::default() }.grant(&key);
        assert_eq!(opens(&wider, "b", "bob/cat"), None);
        let opens_folder = |folder: &str, mac| {
            let token = format!("{grant}.{mac}.{}", BASE64_URL_SAFE_NO_PAD.encode(folder));
            LinkToken::verify_granted(&token, &key, &UrlRead::Folder(BucketName::new("b").unwrap(), view))
                .is_some()
        };
        assert_eq!(
            ["ann/film/", "ann/film", "bob/"].map(|folder| opens_folder(folder, folder_mac(&secret, folder))),
            [true, false, false]
        );
        assert!(!opens_folder("ann/film/", View::default().mac(&secret, "ann/film/")));
        assert!(!opens_folder("ann/", folder_mac(&secret, "ann/film/")));
    }
}
