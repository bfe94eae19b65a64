//! The secret that a cluster keeps for life, and the keys derived from it.

use std::fmt;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use node_env::Ambient;
use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};

/// Encrypts the settings, signs access keys and URLs, and keys the digests.
#[derive(Clone, PartialEq, Eq)]
pub struct DataKey([u8; 32]);

impl DataKey {
    /// From 32 random bytes.
    pub fn new(bytes: [u8; 32]) -> Self {
        Self(bytes)
    }

    /// A keyed hash under the key derived for `purpose`. Its comparison takes constant time.
    pub fn mac(&self, purpose: &'static str, message: &[u8]) -> blake3::Hash {
        blake3::keyed_hash(&blake3::derive_key(purpose, &self.0), message)
    }

    /// The nonce, then the ciphertext with its tag.
    pub fn seal(&self, text: Vec<u8>, ambient: &dyn Ambient) -> Vec<u8> {
        let mut nonce = [0; NONCE_LEN];
        ambient.random(&mut nonce);
        self.seal_with(nonce, text)
    }

    /// The same with a nonce that follows from the text, so that equal texts give equal results.
    pub fn seal_repeatably(&self, text: Vec<u8>) -> Vec<u8> {
        self.seal_with(
            *self.mac("holdfast nonce", &text).as_bytes().first_chunk().expect("a hash is longer"),
            text,
        )
    }

    fn seal_with(&self, nonce: [u8; NONCE_LEN], mut text: Vec<u8>) -> Vec<u8> {
        self.cipher()
            .seal_in_place_append_tag(Nonce::assume_unique_for_key(nonce), Aad::empty(), &mut text)
            .expect("settings are far below the cipher's limit");
        [&nonce[..], &text].concat()
    }

    /// `None`: it was not sealed with this key.
    pub fn unseal(&self, sealed: &[u8]) -> Option<Vec<u8>> {
        let (nonce, text) = sealed.split_first_chunk()?;
        Some(
            self.cipher()
                .open_in_place(Nonce::assume_unique_for_key(*nonce), Aad::empty(), &mut text.to_vec())
                .ok()?
                .to_vec(),
        )
    }

    /// `seal`, in base64.
    pub fn seal_text(&self, text: String, ambient: &dyn Ambient) -> String {
        BASE64_STANDARD.encode(self.seal(text.into_bytes(), ambient))
    }

    pub fn unseal_text(&self, sealed: &str) -> Option<String> {
        String::from_utf8(self.unseal(&BASE64_STANDARD.decode(sealed).ok()?)?).ok()
    }

    /// A key that unseals nothing of this one's.
    pub fn derived(&self, purpose: &'static str) -> Self {
        Self(blake3::derive_key(purpose, &self.0))
    }

    fn cipher(&self) -> LessSafeKey {
        let key = blake3::derive_key("holdfast settings encryption", &self.0);
        LessSafeKey::new(UnboundKey::new(&CHACHA20_POLY1305, &key).expect("it has 32 bytes"))
    }
}

impl fmt::Debug for DataKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("DataKey(..)")
    }
}
