//! The operator's keys. They only wrap a folder's key, so replacing one rewrites no data.

use std::fmt;

use node_env::Ambient;
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::hmac;

const KEYS_MAX: usize = 8;
const PURPOSE: &str = "holdfast folder key";

pub(crate) type Key = [u8; 32];

/// The first wraps, and any unwraps. There is at least one.
#[derive(Clone, PartialEq, Eq)]
pub struct OperatorKeys(Vec<Key>);

impl OperatorKeys {
    /// One key a line, and comments after `#`. An error never quotes the text.
    pub fn parse(text: &str) -> Result<Self, String> {
        let lines = text
            .lines()
            .map(|line| line.trim_start_matches('\u{feff}').split('#').next().unwrap_or_default().trim());
        let keys = (1..).zip(lines).filter(|(_, line)| !line.is_empty()).map(|(number, line)| {
            hex::FromHex::from_hex(line).map_err(|_| {
                format!(
                    "line {number} is not a key of 64 hexadecimal digits: `openssl rand -hex 32` makes one"
                )
            })
        });
        match keys.collect::<Result<Vec<Key>, _>>()? {
            keys if (1..=KEYS_MAX).contains(&keys.len()) => Ok(Self(keys)),
            keys => Err(format!(
                "it has {} keys: give 1 to {KEYS_MAX}, one a line and the newest first",
                keys.len()
            )),
        }
    }

    /// Names each key without revealing it.
    pub fn ids(&self) -> Vec<String> {
        let id = |key: &Key| hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), b"holdfast operator key id");
        self.0.iter().map(|key| hex::encode(&id(key).as_ref()[..8])).collect()
    }

    /// These keys with the first of `other` in front. `None`: that key is not among them.
    pub fn led_by(&self, other: &Self) -> Option<Self> {
        let mut keys = self.0.clone();
        keys.swap(0, self.0.iter().position(|key| *key == other.0[0])?);
        Some(Self(keys))
    }

    /// The nonce, the ciphertext and its tag, in hex.
    pub(crate) fn wrap(&self, key: &Key, ambient: &dyn Ambient) -> String {
        let (mut nonce, mut wrapped) = ([0; NONCE_LEN], key.to_vec());
        ambient.random(&mut nonce);
        cipher(&self.0[0])
            .seal_in_place_append_tag(Nonce::assume_unique_for_key(nonce), Aad::from(PURPOSE), &mut wrapped)
            .expect("it is short");
        hex::encode([&nonce[..], &wrapped].concat())
    }

    /// With whether the first key has wrapped it.
    pub(crate) fn unwrapped(&self, text: &str) -> Option<(Key, bool)> {
        let bytes = hex::decode(text).ok()?;
        let (nonce, wrapped) = bytes.split_first_chunk()?;
        self.0.iter().enumerate().find_map(|(at, own)| {
            let mut wrapped = wrapped.to_vec();
            let key = cipher(own)
                .open_in_place(Nonce::assume_unique_for_key(*nonce), Aad::from(PURPOSE), &mut wrapped)
                .ok()?;
            Some((key.try_into().ok()?, at == 0))
        })
    }
}

fn cipher(key: &Key) -> LessSafeKey {
    LessSafeKey::new(UnboundKey::new(&AES_256_GCM, key).expect("it has 32 bytes"))
}

impl fmt::Debug for OperatorKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("OperatorKeys(..)")
    }
}
