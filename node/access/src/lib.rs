//! Access control: who the caller is, what it may do, and how much of it. The decision itself is
//! [`holdfast_core::access::decide`].

#![allow(missing_docs, reason = "most items are public only for the crates beside this one")]

pub mod admission;
pub mod authenticator;
pub mod authorizer;
pub mod context;
pub mod delegations;
mod deputy;
pub mod editor;
mod explain;
#[cfg(fuzzing)]
pub mod fuzz;
pub mod grants;
pub mod iam;
pub mod info;
mod issuer_choice;
pub mod link;
mod marks;
pub mod pages;
pub mod principal;
pub mod reach;
pub mod receivers;
pub mod redact;
pub mod refusal;
mod root_keys;
pub mod session;
pub mod signer;
mod standby;
mod transfer;

use node_settings::credentials::Credentials;
use node_settings::data_key::DataKey;
use node_settings::issuer::Fetch;

use crate::receivers::{HookHosts, Post};

/// The log target of admin actions and denials.
pub const AUDIT: &str = "node::audit";

/// A node's part of access control. It comes from the node's configuration, so that losing a record opens nothing.
pub struct AccessOptions {
    /// Without it tokens are ignored, and everybody may do everything.
    pub data_key: Option<DataKey>,
    /// The tokens of the root administrator.
    pub admin_keys: Vec<String>,
    /// The root administrator's for S3. The secret is one more of its tokens.
    pub root: Option<Credentials>,
    /// The names that no website can have, besides those that nodes advertise. One that begins with a dot stands for all under it.
    pub node_names: Vec<String>,
    /// Whether clients can reach the node beyond loopback.
    pub is_exposed: bool,
    /// Whether the node runs as `server`, and so reads a session's policy as MinIO does.
    pub is_minio: bool,
    /// Whether a weak secret works there too, for callers at private addresses.
    pub allows_weak_secrets: bool,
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
    /// Receivers that `mc event add` can name.
    pub hook_targets: receivers::HookTargets,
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
