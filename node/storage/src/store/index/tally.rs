//! What a replica holds of one partition, summed up: kept in memory, and written by each checkpoint.
//!
//! Stored form, big-endian: the digest u128, records u64, bytes u64. Folders of format 3 have the digest alone; all is
//! counted anew then.

use holdfast_core::background::Amount;
use holdfast_core::ids::Partition;
use holdfast_core::register::{Digest, DigestKey};
use holdfast_core::term::Ballot;
use holdfast_core::usage::Usage;

use crate::store::format;

const DIGEST_BYTES: usize = size_of::<u128>();
const TALLY_BYTES: usize = DIGEST_BYTES + 2 * size_of::<u64>();

/// Of all records of a partition.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(in crate::store) struct Tally {
    pub(in crate::store) digest: Digest,
    pub(in crate::store) amount: Amount,
}

/// What one record counts for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(in crate::store) struct Counted {
    ballot: Ballot,
    amount: Amount,
    pub(in crate::store) usage: Usage,
}

impl Counted {
    /// By a head's value, which is not checked here. `None`: it is too short to be one.
    pub(in crate::store) fn of(key: &[u8], head: &[u8]) -> Option<Self> {
        let usage = format::says_usage(head);
        let elsewhere = (!format::says_body(head, format::Place::Inside)).then_some(usage.bytes);
        let bytes = ((key.len() + head.len()) as u64).saturating_add(elsewhere.unwrap_or(0));
        Some(Self { ballot: format::says_ballot(head)?, amount: Amount::record(bytes), usage })
    }

    pub(in crate::store) fn ballot(self) -> Ballot {
        self.ballot
    }
}

impl Tally {
    /// Of each partition, where nothing is held.
    pub(in crate::store) fn none() -> Box<[Self]> {
        vec![Self::default(); usize::from(Partition::COUNT)].into_boxed_slice()
    }

    /// The key had `old` and has `new` now.
    pub(in crate::store) fn replace(
        &mut self,
        secret: &DigestKey,
        key: &[u8],
        old: Option<Counted>,
        new: Option<Counted>,
    ) {
        self.digest.replace_keyed(secret, key, old.map(|old| old.ballot), new.map(|new| new.ballot));
        let amount = |counted: Option<Counted>| counted.map_or(Amount::default(), |counted| counted.amount);
        self.amount = self.amount - amount(old) + amount(new);
    }

    pub(in crate::store) fn encode(self) -> Vec<u8> {
        let Amount { records, bytes } = self.amount;
        [&self.digest.0.to_be_bytes()[..], &records.to_be_bytes(), &bytes.to_be_bytes()].concat()
    }

    /// Whether a stored value is of format 3.
    pub(in crate::store) fn is_digest_alone(value: &[u8]) -> bool {
        value.len() == DIGEST_BYTES
    }

    pub(in crate::store) fn decode(value: &[u8]) -> Result<Self, redb::Error> {
        let read = || {
            let (digest, rest) = value.split_first_chunk()?;
            let (records, bytes) = rest.split_first_chunk()?;
            let (records, bytes) = (u64::from_be_bytes(*records), u64::from_be_bytes(bytes.try_into().ok()?));
            Some(Self { digest: Digest(u128::from_be_bytes(*digest)), amount: Amount { records, bytes } })
        };
        let wrong = || format!("the tally of a partition has {} bytes, not {TALLY_BYTES}", value.len());
        read().ok_or_else(|| redb::Error::Corrupted(wrong()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn its_stored_form_stays() {
        let tally = Tally { digest: Digest(0x0102), amount: Amount { records: 3, bytes: 0x0405 } };
        let golden = b"\0\0\0\0\0\0\0\0\0\0\0\0\0\0\x01\x02\0\0\0\0\0\0\0\x03\0\0\0\0\0\0\x04\x05";
        assert_eq!(tally.encode(), golden);
        assert_eq!(Tally::decode(golden).unwrap(), tally);
        assert!((0..TALLY_BYTES).all(|len| Tally::decode(&golden[..len]).is_err()));
    }
}
