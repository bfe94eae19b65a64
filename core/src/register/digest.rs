//! What a replica holds of a partition, in 16 bytes: two replicas with equal digests hold the same keys under the same
//! ballots.

use crate::term::Ballot;

/// The sum of a hash of every key with the ballot that is accepted for it, modulo 2^128. The order in which records
/// came does not matter, and one is replaced without looking at the others.
///
/// Two sets that differ by chance have one digest as rarely as 128 bits are guessed. Somebody who may write and can
/// foresee ballots could search for keys whose sum is a given one, while a replica is away. A secured cluster
/// therefore hashes with a [`DigestKey`].
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
pub struct Digest(pub u128);

/// The secret that a cluster's digests are made with. The default is none.
#[derive(Clone, Copy, PartialEq, Eq, Default)]
pub struct DigestKey(pub Option<[u8; 32]>);

impl DigestKey {
    /// Tells stored digests of different keys apart, without revealing the key. Empty for none.
    pub fn fingerprint(&self) -> impl Iterator<Item = u8> {
        self.0.iter().flat_map(|key| blake3::derive_key("holdfast digest key fingerprint", key)).take(8)
    }
}

impl core::fmt::Debug for DigestKey {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.write_str("DigestKey(..)")
    }
}

impl Digest {
    /// The key (`bucket 0x00 key`) had `old` and has `new` now; `None`: nothing.
    pub fn replace(&mut self, key: &[u8], old: Option<Ballot>, new: impl Into<Option<Ballot>>) {
        self.replace_keyed(&DigestKey(None), key, old, new.into());
    }

    /// The same under a secret.
    pub fn replace_keyed(
        &mut self,
        secret: &DigestKey,
        key: &[u8],
        old: Option<Ballot>,
        new: Option<Ballot>,
    ) {
        if let Some(old) = old {
            self.0 = self.0.wrapping_sub(hash(secret, key, old));
        }
        if let Some(new) = new {
            self.0 = self.0.wrapping_add(hash(secret, key, new));
        }
    }
}

/// The digest of everything together, where no key is in two of them.
impl core::iter::Sum for Digest {
    fn sum<I: Iterator<Item = Self>>(digests: I) -> Self {
        Self(digests.fold(0, |sum, digest| sum.wrapping_add(digest.0)))
    }
}

fn hash(secret: &DigestKey, key: &[u8], ballot: Ballot) -> u128 {
    let mut hasher = secret.0.as_ref().map_or_else(blake3::Hasher::new, blake3::Hasher::new_keyed);
    hasher.update(&ballot.term.config.0.to_be_bytes());
    hasher.update(&ballot.term.round.to_be_bytes());
    hasher.update(&ballot.term.node.to_bytes());
    hasher.update(&ballot.seq.to_be_bytes());
    hasher.update(key);
    let mut half = [0; 16];
    half.copy_from_slice(&hasher.finalize().as_bytes()[..16]);
    u128::from_be_bytes(half)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::NodeId;
    use crate::term::{ConfigVersion, Term};

    fn ballot(seq: u64) -> Ballot {
        Ballot { term: Term { config: ConfigVersion(1), round: 2, node: NodeId(3) }, seq }
    }

    #[test]
    fn only_what_is_held_counts() {
        let (mut one, mut other) = (Digest::default(), Digest::default());
        one.replace(b"b\0k", None, ballot(1));
        one.replace(b"b\0l", None, ballot(2));
        one.replace(b"b\0k", Some(ballot(1)), ballot(3));
        other.replace(b"b\0k", None, ballot(3));
        assert_ne!(one, other);
        other.replace(b"b\0l", None, ballot(2));
        assert_eq!(one, other);
        one.replace(b"b\0l", Some(ballot(2)), ballot(4));
        assert_ne!(one, other);
        let mut alone = [Digest::default(); 2];
        alone[0].replace(b"b\0k", None, ballot(3));
        alone[1].replace(b"b\0l", None, ballot(4));
        assert_eq!(one, alone.into_iter().sum());
        one.replace(b"b\0l", Some(ballot(4)), None);
        other.replace(b"b\0l", Some(ballot(2)), None);
        assert_eq!(one, other);
    }
}
