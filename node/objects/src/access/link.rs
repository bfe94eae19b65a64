//! The token of a signed URL: `hfs_`, then its keyed BLAKE3 and its content in base64url.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use holdfast_core::access::{Caller, Link};
use holdfast_core::error::Error;
use holdfast_core::ids::UploadId;
use prost::Message as _;

use crate::access::data_key::DataKey;
use crate::access::settings::parse_verbs;
use crate::principal::Identity;

pub(crate) const LINK_PREFIX: &str = "hfs_";
const PURPOSE: &str = "holdfast signed URL";

/// See [`Link`] and [`Identity`] for the fields.
#[derive(prost::Message)]
pub(crate) struct LinkToken {
    #[prost(string, tag = "1")]
    pub(crate) bucket: String,
    #[prost(string, tag = "2")]
    pub(crate) key: String,
    #[prost(string, repeated, tag = "3")]
    pub(crate) verbs: Vec<String>,
    #[prost(uint64, tag = "4")]
    pub(crate) expires_unix_ms: u64,
    #[prost(uint64, optional, tag = "5")]
    pub(crate) max_size: Option<u64>,
    /// The signer's.
    #[prost(string, tag = "6")]
    pub(crate) authority: String,
    #[prost(bytes = "vec", tag = "7")]
    pub(crate) signer: Vec<u8>,
    #[prost(bool, tag = "8")]
    pub(crate) rests_on_rules: bool,
    #[prost(btree_map = "fixed64, uint32", tag = "9")]
    pub(crate) rules: BTreeMap<u64, u32>,
    #[prost(string, optional, tag = "10")]
    pub(crate) owner: Option<String>,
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
        (key.mac(PURPOSE, content) == *mac).then(|| Self::decode(content).ok())?
    }

    pub(crate) fn into_identity(self) -> Result<Identity, Error> {
        let rules = self
            .rests_on_rules
            .then(|| self.rules.into_iter().map(|(id, prefix)| (id, prefix as usize)).collect());
        let link = Link {
            bucket: self.bucket,
            key: self.key,
            verbs: parse_verbs(&self.verbs)?,
            max_size: self.max_size,
            rules,
        };
        let label = format!("signed URL of {}", UploadId::from_slice(&self.signer)?);
        Ok(Identity::new(Caller::Link(link), label, self.authority, self.owner))
    }
}
