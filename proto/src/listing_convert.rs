//! The packed tombstones of a replica's page.

use bytes::{Buf as _, BufMut as _};
use holdfast_core::error::Invalid;
use holdfast_core::ids::NodeId;
use holdfast_core::listing::Tombstones;
use holdfast_core::term::{Ballot, ConfigVersion, Term};

use crate::v1;

/// A key's length and its ballot.
const ROW_BYTES: usize = 2 + 40;

impl From<&Tombstones> for v1::PackedTombstones {
    fn from(tombstones: &Tombstones) -> Self {
        let mut rows = bytes::BytesMut::with_capacity(ROW_BYTES * tombstones.iter().len());
        for (key, Ballot { term, seq }) in tombstones.iter() {
            rows.put_u16(key.len().try_into().expect("a stored key is far shorter"));
            rows.put_u64(term.config.0);
            rows.put_u64(term.round);
            rows.put_u128(term.node.0);
            rows.put_u64(seq);
        }
        Self { keys: tombstones.iter().map(|(key, _)| key).collect(), rows: rows.freeze() }
    }
}

impl TryFrom<v1::PackedTombstones> for Tombstones {
    type Error = Invalid;

    fn try_from(packed: v1::PackedTombstones) -> Result<Self, Invalid> {
        let malformed = || Invalid::new("the keys and rows of packed tombstones do not match");
        let (mut tombstones, mut keys, mut rows) = (Self::default(), &*packed.keys, &*packed.rows);
        while rows.len() >= ROW_BYTES {
            let (key, rest) = keys.split_at_checked(rows.get_u16().into()).ok_or_else(malformed)?;
            let term = Term {
                config: ConfigVersion(rows.get_u64()),
                round: rows.get_u64(),
                node: NodeId(rows.get_u128()),
            };
            tombstones.push(key, Ballot { term, seq: rows.get_u64() });
            keys = rest;
        }
        (keys.is_empty() && rows.is_empty()).then_some(tombstones).ok_or_else(malformed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn packed_tombstones_round_trip_and_refuse_lengths_that_do_not_fit() {
        let mut tombstones = Tombstones::default();
        tombstones
            .push("a", Ballot { term: Term { config: ConfigVersion(2), round: 3, node: NodeId(4) }, seq: 5 });
        tombstones.push("ü", Ballot::ZERO);
        let packed = v1::PackedTombstones::from(&tombstones);
        assert_eq!([1, 9, 17, 33, 41, 43].map(|at| packed.rows[at]), [1, 2, 3, 4, 5, 2]);
        assert_eq!(Tombstones::try_from(packed.clone()), Ok(tombstones));
        for (keys, row_bytes) in [("üa", 84), ("a", 84), ("aüb", 84), ("a", 83)] {
            let wrong = v1::PackedTombstones { keys: keys.into(), rows: packed.rows.slice(..row_bytes) };
            assert!(Tombstones::try_from(wrong).is_err(), "{keys}, {row_bytes}");
        }
    }
}
