//! The root administrator's tokens, and the data keys that they are named under. A rotation replaces them as a whole.

use std::sync::Arc;

use holdfast_core::access::{Authority, Caller};
use node_settings::data_key::DataKey;

use crate::principal::Identity;

pub(crate) struct RootKeys {
    pub(crate) data_key: DataKey,
    /// Counts the replacements, so that a token which was verified under earlier keys is verified again.
    pub(crate) generation: u64,
    /// By their tokens' hashes, once for each data key.
    roots: Vec<(blake3::Hash, Arc<Identity>)>,
}

impl RootKeys {
    pub(crate) fn new<'a>(
        data_key: DataKey,
        tokens: impl Iterator<Item = &'a String>,
        generation: u64,
    ) -> Self {
        let mut roots = Vec::new();
        for token in tokens {
            for key in data_key.each() {
                let id = &key.mac("holdfast root key id", token.as_bytes()).to_hex()[..16];
                let root = Identity::new(
                    Caller::Admin,
                    "root key".to_owned(),
                    Authority::RootKey(id.to_owned()),
                    Some("root".to_owned()),
                );
                let key_name = Some(format!("root-{}", &id[..6]));
                roots.push((blake3::hash(token.as_bytes()), Arc::new(Identity { key_name, ..root })));
            }
        }
        Self { data_key, generation, roots }
    }

    pub(crate) fn with_token(&self, hash: blake3::Hash) -> Option<Arc<Identity>> {
        self.roots.iter().find(|(own, _)| *own == hash).map(|(_, root)| root.clone())
    }

    pub(crate) fn with_authority(&self, authority: &Authority) -> Option<&Identity> {
        self.roots.iter().map(|(_, root)| &**root).find(|root| root.authority == *authority)
    }
}
