//! Stored delegations: share links and grants. Both are [`Row`]s of a [`Table`], so they are found, listed, moved, ended, swept and
//! backed up by the same code. [`holdfast_core::access::Delegation`] decides what they allow.

mod backup;
pub(crate) mod check;
mod control;
mod folder;
mod grant_row;
mod index;
pub mod link_row;
pub(crate) mod maker;
mod pending;
mod sweep;
mod table;
pub(crate) mod uploads;

pub use backup::Import;
pub use folder::{FolderSharing, Position, Report, Step};
pub(crate) use grant_row::StoredGrant;
pub use link_row::StoredLink;
pub use pending::list_files;
pub use sweep::{Sweeper, end_with_bucket};
pub use table::{PAGE_ROWS, Page, Row, Table};
