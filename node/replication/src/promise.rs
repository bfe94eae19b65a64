//! An acceptor's answer to a prepare.

use holdfast_core::error::Invalid;
use holdfast_core::ids::{OpId, Partition};
use holdfast_core::register::{Digest, Purge};
use holdfast_core::term::Term;
use holdfast_proto::v1;

/// What a replica answers to a leader, or to somebody who asks in its place.
#[derive(Clone, Copy, Debug)]
pub struct Promise {
    /// The partition.
    pub partition: Partition,
    /// The highest that it has promised.
    pub term: Term,
    /// What it holds.
    pub holds: Digest,
    /// Which tombstones have gone from it.
    pub purged: Purge,
}

impl TryFrom<v1::prepare_reply::Item> for Promise {
    type Error = Invalid;

    fn try_from(item: v1::prepare_reply::Item) -> Result<Self, Invalid> {
        let digest = item.digest.as_ref().try_into().map_err(|_| Invalid::new("a digest has 16 bytes"))?;
        let purged = match item.purged {
            Some(term) => Purge { term: term.try_into()?, forgotten: OpId::from_slice(&item.forgotten)? },
            None => Purge::default(),
        };
        Ok(Self {
            partition: Partition::new(item.partition)?,
            term: item.promised.ok_or(Invalid::new("a promise without a term"))?.try_into()?,
            holds: Digest(u128::from_be_bytes(digest)),
            purged,
        })
    }
}
