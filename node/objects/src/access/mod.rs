//! Access control: who the caller is, what it may do, and how much of it. The decision itself is
//! [`holdfast_core::access::decide`].

pub(crate) mod authenticator;
pub(crate) mod authorizer;
pub(crate) mod backup;
pub(crate) mod bucket_config;
pub(crate) mod credentials;
pub(crate) mod data_key;
pub(crate) mod editor;
pub(crate) mod explain;
#[cfg(fuzzing)]
pub mod fuzz;
pub(crate) mod issuer;
pub(crate) mod jwt;
pub(crate) mod link;
pub(crate) mod open_uploads;
pub(crate) mod pages;
pub(crate) mod public_config;
pub(crate) mod reach;
pub(crate) mod redact;
pub(crate) mod settings;
pub(crate) mod settings_batch;
pub(crate) mod settings_level;
pub(crate) mod settings_store;
pub(crate) mod signer;
pub(crate) mod undo_config;

use std::hash::Hash;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use holdfast_core::error::{Code, Error};
use quick_cache::Weighter;
use quick_cache::sync::Cache;

use crate::access::credentials::Credentials;
use crate::access::data_key::DataKey;
use crate::hooks::{HookHosts, Post};

/// The log target of admin actions and denials.
pub(crate) const AUDIT: &str = "node::audit";

/// Gets the body at an issuer's URL, or says why not.
pub type Fetch = Arc<dyn Fn(String) -> BoxFuture<'static, Result<Bytes, String>> + Send + Sync>;

/// A node's part of access control. It comes from the node's configuration, so that losing a record opens nothing.
pub struct AccessOptions {
    /// Without it tokens are ignored, and everybody may do everything.
    pub data_key: Option<DataKey>,
    /// The tokens of the root administrator.
    pub admin_keys: Vec<String>,
    /// The root administrator's for S3. The secret is one more of its tokens.
    pub root: Option<Credentials>,
    /// Whether clients can reach the node beyond loopback.
    pub is_exposed: bool,
    /// Whether objects and the cluster's state are protected. The settings are whenever there is a data key.
    pub is_enforced: bool,
    /// Applied while access is enforced.
    pub limits: UserLimits,
    /// Shown in the status.
    pub warning: Option<String>,
    /// Reaches issuers.
    pub fetch: Fetch,
    /// Reaches the receivers of webhooks.
    pub post: Post,
    /// Where those may be.
    pub hook_hosts: HookHosts,
    /// The pages that may administer the cluster while that needs no key.
    pub admin_origins: pages::AdminOrigins,
}

/// What one user, or one anonymous address, may use of one node. Access keys have no limits.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct UserLimits {
    /// Operations per second.
    pub rate: u32,
    /// Requests in flight.
    pub requests: u32,
    /// Unfinished chunked uploads.
    pub uploads: u32,
}

impl Default for UserLimits {
    fn default() -> Self {
        Self { rate: 500, requests: 128, uploads: 32 }
    }
}

pub(crate) fn unauthenticated(why: impl Into<String>) -> Error {
    Error::owned(Code::Unauthenticated, why.into())
}

pub(crate) fn invalid(why: impl Into<String>) -> Error {
    Error::owned(Code::Invalid, why.into())
}

/// A cache of `capacity` entries.
pub(crate) fn new_cache<K: Eq + Hash, V: Clone>(capacity: usize) -> Cache<K, V> {
    weighed_cache(capacity, capacity, quick_cache::UnitWeighter)
}

/// With one shard: the default asks the operating system for its CPUs, which the simulator forbids.
pub(crate) fn weighed_cache<K: Eq + Hash, V: Clone, W: Weighter<K, V> + Clone>(
    entries: usize,
    weight_max: usize,
    weighter: W,
) -> Cache<K, V, W> {
    let options = quick_cache::OptionsBuilder::new()
        .shards(1)
        .estimated_items_capacity(entries)
        .weight_capacity(weight_max as u64)
        .build();
    Cache::with_options(
        options.expect("both capacities are set"),
        weighter,
        quick_cache::DefaultHashBuilder::default(),
        quick_cache::sync::DefaultLifecycle::default(),
    )
}
