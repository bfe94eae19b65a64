//! The encrypted bodies of MinIO's admin API, under the secret key of the request's signer.
//!
//! A body is a salt of 32 bytes, a suite's id, 8 bytes of nonce, and sealed fragments. Their nonces end with their number from 1,
//! little-endian. Their associated data is a flag for the last one, and the tag of an empty fragment number 0.

use std::num::NonZeroU32;

use argon2::{Algorithm, Argon2, Params, Version};
use node_env::Ambient;
use ring::aead::{AES_256_GCM, Aad, CHACHA20_POLY1305, LessSafeKey, MAX_TAG_LEN, Nonce, UnboundKey};
use ring::pbkdf2;

const SALT_BYTES: usize = 32;
const HEADER_BYTES: usize = SALT_BYTES + 1 + 8;
const FRAGMENT_BYTES: usize = 16 << 10;
const ARGON2_AES: u8 = 0;
const ARGON2_CHACHA: u8 = 1;
const PBKDF2_AES: u8 = 2;

struct Cipher {
    key: LessSafeKey,
    nonce: [u8; 8],
}

/// May take 64 MiB and a tenth of a second. `None`: it was not sealed with this secret.
pub(super) fn open(secret: &str, body: &[u8]) -> Option<Vec<u8>> {
    let (header, sealed) = body.split_first_chunk().filter(|(_, sealed)| !sealed.is_empty())?;
    let (cipher, fragments, mut text) =
        (Cipher::new(secret, header)?, sealed.chunks(FRAGMENT_BYTES + MAX_TAG_LEN), Vec::new());
    for ((nonce, data), fragment) in cipher.steps(fragments.len()).zip(fragments) {
        text.extend_from_slice(cipher.key.open_in_place(nonce, data, &mut fragment.to_vec()).ok()?);
    }
    Some(text)
}

/// With the suite that needs no memory. `text` is not empty.
pub(super) fn seal(secret: &str, text: &[u8], ambient: &dyn Ambient) -> Vec<u8> {
    let mut header = [0; HEADER_BYTES];
    ambient.random(&mut header);
    header[SALT_BYTES] = PBKDF2_AES;
    let (cipher, fragments, mut body) = (
        Cipher::new(secret, &header).expect("the suite is known"),
        text.chunks(FRAGMENT_BYTES),
        header.to_vec(),
    );
    for ((nonce, data), mut fragment) in cipher.steps(fragments.len()).zip(fragments.map(<[u8]>::to_vec)) {
        cipher.key.seal_in_place_append_tag(nonce, data, &mut fragment).expect("a fragment is short");
        body.extend(fragment);
    }
    body
}

impl Cipher {
    fn new(secret: &str, header: &[u8; HEADER_BYTES]) -> Option<Self> {
        let (salt, suite, mut key) = (&header[..SALT_BYTES], header[SALT_BYTES], [0; 32]);
        match suite {
            ARGON2_AES | ARGON2_CHACHA => {
                Argon2::new(Algorithm::Argon2id, Version::V0x13, Params::new(64 << 10, 1, 4, None).ok()?)
                    .hash_password_into(secret.as_bytes(), salt, &mut key)
                    .ok()?;
            }
            PBKDF2_AES => pbkdf2::derive(
                pbkdf2::PBKDF2_HMAC_SHA256,
                NonZeroU32::new(8192)?,
                salt,
                secret.as_bytes(),
                &mut key,
            ),
            _ => return None,
        }
        let key =
            UnboundKey::new(if suite == ARGON2_CHACHA { &CHACHA20_POLY1305 } else { &AES_256_GCM }, &key)
                .ok()?;
        Some(Self { key: LessSafeKey::new(key), nonce: *header.last_chunk()? })
    }

    /// The nonce and the associated data of each fragment.
    fn steps(&self, count: usize) -> impl Iterator<Item = (Nonce, Aad<Vec<u8>>)> {
        let nonce = |number: usize| {
            Nonce::try_assume_unique_for_key(&[&self.nonce[..], &(number as u32).to_le_bytes()].concat())
                .expect("it has 12 bytes")
        };
        let tag = self.key.seal_in_place_separate_tag(nonce(0), Aad::empty(), &mut []).expect("it is empty");
        (1..=count).map(move |number| {
            (nonce(number), Aad::from([&[u8::from(number == count) << 7], tag.as_ref()].concat()))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_body_of_mc_opens_and_a_truncated_one_does_not() {
        let sent = "50028ef6c6e3cbb8063ac0b581f4c06aefd5d3cbeecf753fb6c0722efe734c1700b1f709577343cee16c02b02a3e68ade52ea8d7\
                    7af98750d5f7470ce04ee91faf92028c0d0fb41556833f314d21d7f02b3a553950e4187eb72c1a45c8c255aa2d852459b9";
        assert_eq!(
            open("minioadmin", &hex::decode(sent).unwrap()).unwrap(),
            br#"{"secretKey":"password1","status":"enabled"}"#
        );
        let text = vec![7; 2 * FRAGMENT_BYTES];
        let body = seal("secret", &text, &node_env::real::RealAmbient);
        assert_eq!((open("secret", &body), open("other", &body)), (Some(text), None));
        assert_eq!(open("secret", &body[..HEADER_BYTES + FRAGMENT_BYTES + MAX_TAG_LEN]), None);
    }
}
