//! Tells peers which ballots and range digests this replica holds, for anti-entropy and rebalancing.

use holdfast_core::error::Error;
use holdfast_core::ids::Partition;
use holdfast_core::partition_set::PartitionSet;
use holdfast_core::register::Digest;
use holdfast_core::register::compare::Listed;
use holdfast_core::register::ranges::{ShortDigest, Summary};
use holdfast_core::term::Ballot;
use holdfast_proto::v1;
use node_storage::store::Store;

/// What a peer asks of this replica.
pub(crate) fn list_ballots(store: &Store, asked: &v1::ListBallots) -> Result<v1::ListBallotsReply, Error> {
    let partitions = PartitionSet::from_bytes(&asked.partitions)?;
    let until = (!asked.until.is_empty()).then_some(&asked.until[..]);
    let page = if asked.skip_deleted {
        store.live_ballots(&partitions, &asked.after)?
    } else {
        store.ballots(&partitions, &asked.after, until, asked.despite_loss)?
    };
    if page.reached.is_none()
        && digest_of(store, &page.entries, &partitions).0.to_be_bytes()[..] == asked.digest[..]
    {
        return Ok(v1::ListBallotsReply { same: true, ..v1::ListBallotsReply::default() });
    }
    let entries = page
        .entries
        .into_iter()
        .map(|(key, ballot)| v1::list_ballots_reply::Entry { key, ballot: ballot.map(Into::into) });
    Ok(v1::ListBallotsReply {
        same: false,
        entries: entries.collect(),
        reached: page.reached.unwrap_or_default(),
    })
}

/// What a peer asks of this replica.
pub(crate) fn list_ranges(store: &Store, asked: &v1::ListRanges) -> Result<v1::ListRangesReply, Error> {
    let page = store.ranges(&PartitionSet::from_bytes(&asked.partitions)?, &asked.from)?;
    let range = |Summary { after, digest }| v1::list_ranges_reply::Range {
        after,
        digest: digest.map(ShortDigest::number),
    };
    let ranges = page.ranges.into_iter().map(range).collect();
    Ok(v1::ListRangesReply { ranges, next: page.next.unwrap_or_default() })
}

/// As replicas keep it for whole partitions, of what is listed of some.
pub fn digest_of(store: &Store, entries: &[Listed], partitions: &PartitionSet) -> Digest {
    let secret = store.current_digest_key();
    let mut digest = Digest::default();
    for (key, ballot) in entries.iter().filter(|(key, _)| partitions.contains(Partition::of_name(key))) {
        // What cannot be read is the same as nothing else.
        digest.replace_keyed(&secret, key, None, Some(ballot.unwrap_or(Ballot::ZERO)));
    }
    digest
}
