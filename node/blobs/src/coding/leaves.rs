//! The hashes of a multipart upload's chunks, for a replica that has only shards of its parts.
//!
//! It keeps them from the parts' arrival. If a part is at another offset than guessed, or the process has restarted, it rebuilds and hashes the chunks.

use std::iter;
use std::time::Duration;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use holdfast_core::hash_tree::{ChunkHasher, Hash, HashTree};
use holdfast_core::part_hashes::Span;
use holdfast_core::sometimes;
use holdfast_core::upload::{Incomplete, ranges};
use node_storage::uploads::{Part, UploadError};

use crate::fetcher::ChunkFetcher;

/// Chunks that are rebuilt at a time.
const FETCHES: usize = 4;
/// For a connection that is coming up. If a voter is away, the completion copies the bytes instead.
const FETCH_PATIENCE: Duration = Duration::from_secs(1);

/// One chunk of the object.
#[derive(Clone)]
struct Leaf {
    /// The part's place in the list.
    part: usize,
    /// The chunk's index in that part.
    own_index: u64,
    /// Its index in the object.
    index: u64,
    kept: Option<Hash>,
}

/// The parts must have the object's stripes.
pub(crate) async fn leaves_of(fetcher: &ChunkFetcher, parts: &[Part]) -> Result<Vec<Hash>, UploadError> {
    let mut leaves = kept_leaves(fetcher, parts);
    // A wrong hash would make intact bytes unreadable. The replicas have taken different numbers of steps, and so check different chunks.
    let kept = Vec::from_iter(leaves.iter().filter(|leaf| leaf.kept.is_some()));
    let sample = (fetcher.files.steps() as usize).checked_rem(kept.len()).map(|at| kept[at].clone());
    if let Some(sample) = sample
        && sample.kept != Some(compute(fetcher, parts, &sample).await?)
    {
        tracing::warn!("a part does not match the hashes from its arrival, so every part is read");
        leaves.iter_mut().for_each(|leaf| leaf.kept = None);
    }
    sometimes!(
        leaves.iter().any(|leaf| leaf.kept.is_some()),
        "a join of shards uses the hashes from a part's arrival"
    );
    let hash_of = |leaf: Leaf| async move {
        match leaf.kept {
            Some(hash) => Ok(hash),
            None => compute(fetcher, parts, &leaf).await,
        }
    };
    stream::iter(leaves).map(hash_of).buffered(FETCHES).boxed().try_collect().await
}

fn kept_leaves(fetcher: &ChunkFetcher, parts: &[Part]) -> Vec<Leaf> {
    let mut leaves = Vec::new();
    let mut offset = 0;
    for (at, part) in parts.iter().enumerate() {
        let hashes = match part {
            Part::Sealed(body) => fetcher.files.part_hashes(body),
            Part::Inline(_) => None,
        };
        let hashes = hashes.filter(|hashes| Span::new(offset, part.size()) == Some(hashes.span));
        for own_index in 0..HashTree::new(part.size()).chunks() {
            let kept = hashes.as_ref().and_then(|hashes| hashes.chunks.get(own_index as usize)).copied();
            leaves.push(Leaf { part: at, own_index, index: leaves.len() as u64, kept });
        }
        offset += part.size();
    }
    leaves
}

async fn compute(fetcher: &ChunkFetcher, parts: &[Part], leaf: &Leaf) -> Result<Hash, UploadError> {
    let bytes = match &parts[leaf.part] {
        Part::Inline(bytes) => bytes.clone(),
        Part::Sealed(body) => {
            let fetched = fetcher.fetch_chunk(body, leaf.own_index, true, FETCH_PATIENCE).await;
            fetched
                .map_err(|_| UploadError::Incomplete(Incomplete::Missing(ranges(iter::once(leaf.index)))))?
                .bytes
        }
    };
    Ok(ChunkHasher::new(leaf.index).update(&bytes).finish(false))
}
