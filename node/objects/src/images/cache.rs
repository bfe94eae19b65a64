//! The variants that this node has made, in memory. They are keyed by their source's hash, so none is ever stale, and a request
//! reaches one only through the head of an object that it may read.

use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use holdfast_core::error::Error;
use holdfast_core::hash_tree::Hash;
use holdfast_core::image::{ImageOptions, QUALITY_DEFAULT};
use node_backend::cache::weighed_cache;
use quick_cache::Weighter;
use quick_cache::sync::Cache;

/// Of a thumbnail, to size the cache's tables.
const USUAL_BYTES: usize = 16 << 10;
/// An entry's key and bookkeeping, or an error's message.
const ENTRY_BYTES: usize = 512;

/// A resized picture.
#[derive(Clone, Debug)]
pub struct Variant {
    /// Its file.
    pub bytes: Bytes,
    /// Its media type.
    pub content_type: &'static str,
}

/// Counts since the node started.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct ImageStats {
    /// Requests that were answered from the cache.
    pub hits: u64,
    /// Sources that were read and decoded.
    pub misses: u64,
    /// What the cache holds now.
    pub cached_bytes: u64,
}

/// A damaged source stays damaged, so its error is kept too.
type Made = Result<Variant, Error>;
type Key = (Hash, ImageOptions);

pub(super) struct Variants {
    cache: Cache<Key, Made, ByBytes>,
    hits: AtomicU64,
    misses: AtomicU64,
}

#[derive(Clone)]
struct ByBytes;

impl Weighter<Key, Made> for ByBytes {
    fn weight(&self, _: &Key, made: &Made) -> u64 {
        (ENTRY_BYTES + made.as_ref().map_or(0, |variant| variant.bytes.len())) as u64
    }
}

impl Variants {
    pub(super) fn new(bytes_max: usize) -> Self {
        let cache = weighed_cache(bytes_max.div_ceil(USUAL_BYTES), bytes_max, ByBytes);
        Self { cache, hits: AtomicU64::new(0), misses: AtomicU64::new(0) }
    }

    /// `None`: it is not cached.
    pub(super) fn size_of(&self, source: Hash, options: ImageOptions) -> Option<usize> {
        self.cache.peek(&key(source, options)).map(|made| made.map_or(0, |variant| variant.bytes.len()))
    }

    pub(super) fn get(&self, source: Hash, options: ImageOptions) -> Option<Made> {
        self.cache.get(&key(source, options)).inspect(|_| _ = self.hits.fetch_add(1, Ordering::Relaxed))
    }

    /// Only one `make` runs for a variant at a time. Its outer error may pass, and is not kept.
    pub(super) async fn get_or_make(
        &self,
        source: Hash,
        options: ImageOptions,
        make: impl Future<Output = Result<Made, Error>>,
    ) -> Made {
        match self.cache.get_value_or_guard_async(&key(source, options)).await {
            Ok(made) => {
                self.hits.fetch_add(1, Ordering::Relaxed);
                made
            }
            Err(guard) => {
                let made = make.await?;
                self.misses.fetch_add(1, Ordering::Relaxed);
                drop(guard.insert(made.clone()));
                made
            }
        }
    }

    pub(super) fn stats(&self) -> ImageStats {
        let [hits, misses] = [&self.hits, &self.misses].map(|count| count.load(Ordering::Relaxed));
        ImageStats { hits, misses, cached_bytes: self.cache.weight() }
    }
}

/// Options that mean the same share an entry.
fn key(source: Hash, mut options: ImageOptions) -> Key {
    options.fit = options.width.and(options.height).map(|_| options.fit.unwrap_or_default());
    options.quality.get_or_insert(QUALITY_DEFAULT);
    (source, options)
}
