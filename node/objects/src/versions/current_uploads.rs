//! Keeps the chunks of old versions from callers without `history`.
//!
//! A chunk is asked for by its upload's id, and an old version's file stays. Whoever once saw that id could read it for ever.

use std::time::Duration;

use holdfast_core::ids::{ObjectName, UploadId};
use node_backend::cache::new_cache;
use node_storage::LargeBody;
use quick_cache::sync::Cache;
use tokio::time::Instant;

/// As long as a replica keeps a replaced file for its readers in a bucket without versions.
const READABLE_FOR: Duration = Duration::from_secs(600);
const UPLOADS_MAX: usize = 4096;

/// When this node last saw each upload as its key's current object.
pub(crate) struct CurrentUploads(Cache<(ObjectName, UploadId), Instant>);

impl CurrentUploads {
    pub(crate) fn new() -> Self {
        Self(new_cache(UPLOADS_MAX))
    }

    pub(crate) fn on_current(&self, body: &LargeBody) {
        self.0.insert((body.name.clone(), body.upload), Instant::now());
    }

    pub(crate) fn is_readable(&self, body: &LargeBody) -> bool {
        self.0.get(&(body.name.clone(), body.upload)).is_some_and(|at| at.elapsed() < READABLE_FOR)
    }
}
