//! The [`Backend`](backend::Backend) that the settings, access, hooks and objects call, and the checked requests that it takes.
//! It knows no caller. Front ends must not depend on this crate.

#![allow(missing_docs, reason = "most items are public only for the crates beside this one")]

pub mod backend;
pub mod backend_call;
pub mod cache;
pub mod deadline;
pub mod media_type;
pub mod page_token;
pub mod released;
pub mod request;
pub mod system_rows;
pub mod writer;
