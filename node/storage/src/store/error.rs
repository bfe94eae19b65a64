//! Why a store does not open, and why an operation on it fails.

use std::io;

use holdfast_core::error::{Code, Error};

/// Why a data folder cannot be used. Nothing in it was changed, except for [`OpenError::Io`].
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// Another process has it.
    #[error(
        "the data directory is in use by another node: stop that one, or give this one a directory of its own"
    )]
    InUse,
    /// It belongs to another cluster.
    #[error(
        "the data directory belongs to cluster {found:?}, not to {asked:?}: start it with --cluster \
         {found} or with another data directory"
    )]
    OtherCluster {
        /// The cluster that the folder belongs to.
        found: String,
        /// The cluster that was asked for.
        asked: String,
    },
    /// It was secured, and the node has no secrets.
    #[error(
        "the data directory belongs to a secured cluster, and this node has no secrets: anybody could read and delete \
         every object. Give --secrets-file, or the root user that it was started with. To turn authentication off on \
         purpose, start once with --accept-secrets-change"
    )]
    NoSecrets,
    /// It was secured with another data key.
    #[error(
        "the data directory was secured with another data-key than the one in --secrets-file: its rules, issuers and \
         access keys would be lost. Give the cluster's own secrets file or cluster-secret. During a rotation, list the new key \
         and then the old one, until this node has served with both. To give the settings up, start once with --accept-secrets-change"
    )]
    OtherSecrets,
    /// A newer version of Holdfast wrote it.
    #[error(
        "the data directory has format {found}, this version reads up to {newest}: start it with the newer \
         version that wrote it"
    )]
    NewerFormat {
        /// The folder's format.
        found: u32,
        /// The newest format that this version knows.
        newest: u32,
    },
    /// What is on the disk cannot be what was written: never papered over.
    #[error(
        "the data directory is corrupt: {0}. Restore it from a backup. Or, only if other nodes have \
         replicas of all its data, start this node with an empty directory: it joins as a new node and \
         is repopulated by rebalancing"
    )]
    Damaged(String),
    /// The disk failed.
    #[error("the data directory cannot be used: {0}")]
    Io(#[from] io::Error),
}

/// Why an operation on the store failed.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum StoreError {
    /// The disk is full. It did not happen.
    #[error("the disk is full, or nearly so: delete objects, free some space, or add nodes")]
    DiskFull,
    /// The queue is full (only where the asker does not wait). It did not happen.
    #[error("the store's queue is full: retry later")]
    Overloaded,
    /// Stored bytes do not have their checksum; what they said is not known.
    #[error("checksum mismatch in stored data: {0}")]
    Integrity(String),
    /// Damage has taken what this replica held there. Other replicas have it.
    #[error(
        "this replica lost the data to disk corruption: wait for repair from other replicas, or give \
         it up with --accept-loss"
    )]
    Lost,
    /// The record does not hold what it names. It was not stored.
    #[error("the record cannot be stored: {0}")]
    NotWhole(&'static str),
    /// The disk failed, now or before: the node must stop. A write may or may not be on disk.
    #[error(
        "the store has failed and accepts no more requests: {0}. Restart the node; replace the disk \
         if it fails again"
    )]
    Failed(String),
    /// [`super::Store::close`] was called.
    #[error("the store is closed")]
    Closed,
}

impl From<StoreError> for Error {
    fn from(error: StoreError) -> Self {
        let code = match &error {
            StoreError::DiskFull => Code::DiskFull,
            StoreError::Overloaded => Code::Overloaded,
            StoreError::Integrity(_) | StoreError::Lost => Code::Integrity,
            StoreError::NotWhole(_) => Code::Invalid,
            StoreError::Failed(_) | StoreError::Closed => Code::Unavailable,
        };
        Self::owned(code, error.to_string())
    }
}
