//! Backups of a cluster in a folder of plain files; `docs/backup.md` has the format. Like the CLI it serves, this crate uses
//! only the client and the real file system. A restore reads an [`Archive`], so that the simulator can run it too.
//!
//! Listings and manifests are both sorted by bucket and key, so every comparison is a merge of two streams, and memory does
//! not grow with the number of objects.

mod archive;
mod backup;
mod bodies;
mod bucket_settings;
mod edits;
mod error;
mod exposure;
mod fetcher;
mod folder;
mod generation;
mod history;
mod later;
mod lineage;
mod listing;
mod manifest;
mod progress;
mod prune;
mod restore;
mod reverted;
mod scope;
mod sharing;
mod strictest;
mod timeline;
mod unfinished;
mod unreadable;
mod verify;
mod window;
mod witnesses;

pub use archive::{Archive, GrantPage, Sibling, Siblings, Stored};
pub use backup::{BackedUp, backup};
pub use bucket_settings::ParseConfig;
pub use error::Error;
pub use folder::Folder;
pub use generation::{Generation, Summary};
pub use lineage::Lineage;
pub use manifest::Entry;
pub use progress::{Observer, Progress};
pub use prune::{Pruned, Retention, prune};
pub use restore::{RestoreOptions, Restored, restore};
pub use scope::Scope;
pub use sharing::SharingKind;
pub use verify::{Verified, verify};
