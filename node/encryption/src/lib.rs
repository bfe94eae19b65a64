//! Encrypts a whole data folder, as a wrapper of its `Disk`. `docs/encryption.md` says what that protects against, and
//! `docs/storage.md` has the format.

mod cipher;
mod disk;
mod file;
mod folder;
mod keys;
#[cfg(test)]
mod tests;

pub use folder::{CONVERTING, KEY_FILES, RETIRED, UnlockError, open, rewrap, unlock, unlock_draft};
pub use keys::OperatorKeys;
