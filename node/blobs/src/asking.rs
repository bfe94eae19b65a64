//! One question about bytes to all replicas of a key, until a majority has done what it asks.
//!
//! Who refuses, or cannot be reached, is asked again while others are still at it: a replica that has just started may
//! take minutes to hash what it has before it takes a chunk.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _};
use holdfast_core::error::{Code, Error};
use holdfast_core::hash_tree::Hash;
use holdfast_core::ids::NodeId;
use holdfast_core::register::Quorum;
use holdfast_core::sometimes;
use holdfast_proto::convert::hash_from_slice;
use holdfast_proto::v1::peer_reply::Body as Reply;
use node_cluster::peer::LinkError;
use tokio::time::{Instant, sleep, timeout_at};

use crate::{RETRY_PAUSE, RETRY_PAUSE_MAX};

/// When a majority refuses for different reasons, the other replicas have this long to settle which one is reported.
/// It covers a busy replica's lag, and is the most that a hung replica adds to a request that fails anyway.
const TIE_BREAK_TIMEOUT: Duration = Duration::from_millis(500);

/// Asks until `deadline`. Once a majority has answered well, the others are waited for so long as `patience` says.
/// `quorum`: the replicas of now. They may change meanwhile.
pub(crate) async fn ask_majority<A: Future<Output = Result<Reply, LinkError>>>(
    quorum: impl Fn() -> Result<Arc<Quorum>, Error>,
    ask: impl Fn(NodeId) -> A,
    patience: Duration,
    deadline: Instant,
) -> Result<Vec<(NodeId, Reply)>, Error> {
    let mut done: BTreeMap<NodeId, Reply> = BTreeMap::new();
    // Whose last answer was so.
    let mut refused: BTreeMap<NodeId, Error> = BTreeMap::new();
    let (mut overloaded, mut until) = (None, deadline);
    // Who has not answered yet, and how long each is left alone before it is asked again.
    let (mut asked, mut busy, mut pauses) = (FuturesUnordered::new(), BTreeSet::new(), BTreeMap::new());
    let mut tie_break_deadline = None;
    let ask_after = |pause: Duration, node| {
        let ask = &ask;
        async move {
            if !pause.is_zero() {
                sleep(pause).await;
                sometimes!("too few replicas take a chunk, and are asked again");
            }
            (node, ask(node).await)
        }
    };
    loop {
        let quorum = quorum()?;
        let is_enough = quorum.is_majority(|node| done.contains_key(&node));
        // One replica may lack what the others have: who has refused may do it yet.
        let is_hopeless = !is_enough && !quorum.is_majority(|node| !refused.contains_key(&node));
        if is_enough {
            until = until.min(Instant::now() + patience);
        } else if !is_hopeless {
            for node in quorum.voters().iter().copied().filter(|node| !done.contains_key(node)) {
                let pause: &mut Duration = pauses.entry(node).or_default();
                if Instant::now() + *pause < deadline && busy.insert(node) {
                    asked.push(ask_after(*pause, node));
                    *pause = (2 * *pause).clamp(RETRY_PAUSE, RETRY_PAUSE_MAX);
                }
            }
        }
        // Without a majority against it, a refusal says nothing of what the others may do later.
        let refusal = most_common(&refused).filter(|_| is_hopeless);
        let is_refusal_agreed = is_hopeless && !quorum.is_majority(|node| refused.get(&node) != refusal);
        let wait_until = if is_hopeless {
            until.min(*tie_break_deadline.get_or_insert_with(|| Instant::now() + TIE_BREAK_TIMEOUT))
        } else {
            tie_break_deadline = None;
            until
        };
        let is_over = is_refusal_agreed || is_enough && patience.is_zero();
        let answer = if is_over { None } else { timeout_at(wait_until, asked.next()).await.ok().flatten() };
        let Some((node, reply)) = answer else {
            return match is_enough {
                true => Ok(done.into_iter().collect()),
                false => Err(refusal.cloned().or(overloaded).unwrap_or_else(unanswered)),
            };
        };
        let was_asked = busy.remove(&node);
        assert!(was_asked && !done.contains_key(&node), "a replica counts once, for one open request");
        refused.remove(&node);
        match reply {
            Ok(Reply::Error(detail)) => {
                let error = Error::try_from(detail)?;
                match error.code {
                    // What only time can mend is no reason to stop.
                    Code::Unavailable => {}
                    Code::Overloaded => overloaded = Some(error),
                    _ => drop(refused.insert(node, error)),
                }
            }
            Ok(reply) => drop(done.insert(node, reply)),
            Err(LinkError) => {}
        }
    }
}

/// The refusal that most replicas gave, by its code and then by its message. The lowest node id breaks a tie.
fn most_common(refused: &BTreeMap<NodeId, Error>) -> Option<&Error> {
    refused.values().rev().max_by_key(|&error| {
        let same_code = refused.values().filter(|other| other.code == error.code).count();
        let identical = refused.values().filter(|&other| other == error).count();
        (same_code, identical)
    })
}

/// Asks each replica once to write a chunk, and answers the hash that a majority reports. Gives up at the first refusal:
/// that replica would otherwise fetch every chunk at the seal.
pub(crate) async fn agreed_hash<A: Future<Output = Result<Reply, LinkError>>>(
    quorum: &Quorum,
    ask: impl Fn(NodeId) -> A,
) -> Option<Hash> {
    let mut asked = FuturesUnordered::from_iter(
        quorum.voters().iter().map(|&node| ask(node).map(move |reply| (node, reply))),
    );
    let mut hashes = BTreeMap::new();
    while let Some((node, reply)) = asked.next().await {
        let hash = match reply {
            Ok(Reply::WriteChunk(written)) => hash_from_slice(&written.hash).ok()?,
            Ok(Reply::Error(detail)) => match Error::try_from(detail).ok()?.code {
                // The bytes would not help it.
                Code::Overloaded | Code::Unavailable | Code::DiskFull => continue,
                _ => return None,
            },
            _ => continue,
        };
        hashes.insert(node, hash);
        if quorum.is_majority(|node| hashes.get(&node) == Some(&hash)) {
            return Some(hash);
        }
    }
    None
}

fn unanswered() -> Error {
    Error::new(
        Code::Unavailable,
        "no quorum of the key's replicas answered in time: check the nodes with `holdfast cluster status`",
    )
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use holdfast_core::placement::PartitionLayout;
    use holdfast_core::term::ConfigVersion;
    use holdfast_proto::v1;

    use super::*;

    const MINUTES: Duration = Duration::from_secs(300);

    /// What each of three replicas answers, and after how many seconds: `None` is well done. The last answer stays.
    type Script = [Vec<(u64, Option<Code>)>; 3];

    /// The result, how long it took, and how often each was asked.
    async fn ask(script: Script, patience: Duration) -> (Result<usize, Code>, Duration, [usize; 3]) {
        let replicas = [0, 1, 2].map(NodeId).to_vec();
        let layout = PartitionLayout::new(ConfigVersion(1), replicas);
        let (quorum, asked) = (Arc::new(Quorum::new(&layout)), RefCell::new([0; 3]));
        let replica = |node: NodeId| {
            let (at, mut asked) = (node.0 as usize, asked.borrow_mut());
            let (after, refusal) = script[at][asked[at].min(script[at].len() - 1)].clone();
            asked[at] += 1;
            async move {
                sleep(Duration::from_secs(after)).await;
                Ok(match refusal {
                    Some(code) => Reply::Error((&Error::new(code, "no")).into()),
                    None => Reply::Seal(v1::SealReply {}),
                })
            }
        };
        let began = Instant::now();
        let result = ask_majority(|| Ok(quorum.clone()), replica, patience, began + MINUTES).await;
        let result = result.map(|done| done.len()).map_err(|error| error.code);
        (result, began.elapsed(), asked.into_inner())
    }

    #[tokio::test(start_paused = true)]
    async fn a_local_copy_counts_once_a_majority_reports_one_hash() {
        let replicas = [0, 1, 2].map(NodeId).to_vec();
        let quorum = Quorum::new(&PartitionLayout::new(ConfigVersion(1), replicas));
        for (answers, expected) in [
            ([Ok(7), Ok(7), Err(Code::NotFound)], Some(7)),
            ([Ok(8), Ok(7), Ok(7)], Some(7)),
            ([Err(Code::Overloaded), Ok(7), Ok(7)], Some(7)),
            ([Ok(8), Ok(7), Err(Code::DiskFull)], None),
            ([Err(Code::NotFound), Ok(7), Ok(7)], None),
            // As an older release answers.
            ([Err(Code::Invalid), Ok(7), Ok(7)], None),
        ] {
            let replica = async |node: NodeId| {
                sleep(Duration::from_secs(node.0 as u64)).await;
                Ok(match answers[node.0 as usize].clone() {
                    Ok(byte) => Reply::WriteChunk(v1::WriteChunkResponse { hash: vec![byte; 32].into() }),
                    Err(code) => Reply::Error((&Error::new(code, "no")).into()),
                })
            };
            assert_eq!(agreed_hash(&quorum, replica).await, expected.map(|byte| [byte; 32]), "{answers:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn who_refuses_is_asked_again_while_another_is_slow() {
        let busy = Some(Code::Overloaded);
        let script = [vec![(0, busy.clone()), (0, busy), (0, None)], vec![(0, None)], vec![(200, None)]];
        let (result, took, asked) = ask(script, Duration::ZERO).await;
        assert_eq!((result, asked), (Ok(2), [3, 1, 1]));
        assert!(took < Duration::from_secs(1), "{took:?}");
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_majority_is_waited_for_and_asked_once() {
        let script = [0, 200, 250].map(|after| vec![(after, None)]);
        let (result, took, asked) = ask(script, Duration::ZERO).await;
        assert_eq!((result, took.as_secs(), asked), (Ok(2), 200, [1, 1, 1]));
    }

    #[tokio::test(start_paused = true)]
    async fn the_last_of_them_is_waited_for_as_long_as_there_is_patience() {
        let script = [0, 1, 2].map(|after| vec![(after, None)]);
        assert_eq!(ask(script.clone(), Duration::from_secs(5)).await.0, Ok(3));
        assert_eq!(ask(script, Duration::from_millis(500)).await.0, Ok(2));
    }

    #[tokio::test(start_paused = true)]
    async fn what_a_majority_refuses_ends_at_once() {
        let no = Some(Code::Invalid);
        let script = [vec![(0, no.clone())], vec![(0, no)], vec![(200, None)]];
        let (result, took, _) = ask(script, Duration::ZERO).await;
        assert_eq!((result, took.as_secs()), (Err(Code::Invalid), 0));
        let busy = Some(Code::Unavailable);
        let script = [vec![(0, busy.clone())], vec![(0, busy)], vec![(0, None)]];
        let (result, took, _) = ask(script, Duration::ZERO).await;
        assert_eq!(result, Err(Code::Unavailable));
        assert!(took <= MINUTES && took > MINUTES - Duration::from_secs(1), "{took:?}");
    }

    #[tokio::test(start_paused = true)]
    async fn one_that_refuses_does_not_speak_for_one_that_is_busy() {
        for busy in [Code::Overloaded, Code::Unavailable] {
            let script = [vec![(0, Some(Code::DiskFull))], vec![(0, Some(busy.clone()))], vec![(0, None)]];
            assert_eq!(ask(script, Duration::ZERO).await.0, Err(busy));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_refusal_of_most_replicas_is_reported_in_any_order() {
        for dissenter in 0..3 {
            let mut script = [0; 3].map(|after| vec![(after, Some(Code::Invalid))]);
            script[dissenter] = vec![(0, Some(Code::ChecksumMismatch))];
            assert_eq!(ask(script, Duration::ZERO).await.0, Err(Code::Invalid), "{dissenter}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn different_refusals_do_not_wait_for_a_hung_replica() {
        let script = [vec![(0, Some(Code::Invalid))], vec![(0, Some(Code::DiskFull))], vec![(200, None)]];
        let (result, took, _) = ask(script, Duration::ZERO).await;
        assert_eq!((result, took.as_secs()), (Err(Code::Invalid), 0));
    }
}
