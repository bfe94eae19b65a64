//! The cluster's buckets, access keys, issuers and hooks: how they are written, stored and cached. It decides no request.

#![allow(missing_docs, reason = "most items are public only for the crates beside this one")]

pub mod backup;
mod batch;
pub mod bucket_config;
pub mod byte_count;
pub mod credentials;
pub mod data_key;
pub mod document;
pub mod group;
pub mod hook;
pub mod iam_import;
pub mod iam_policy;
pub mod issuer;
pub mod jwt;
pub mod key;
mod level;
pub mod moment;
pub mod public_config;
mod register;
pub mod sign_in;
mod size;
pub mod store;
pub mod undo_config;
pub mod website;
