//! A secured folder that is served without its data key has no access control, and with another one no settings.

use node_env::Disk;

use super::{OpenError, StoreOptions};
use crate::store::index::base::Meta;

/// Empty. It stands in for the index's fingerprint of the key when the index is unreadable.
const FILE: &str = "secured";

/// Errors unless the node has the key that the folder was secured with, or the change is meant.
pub(super) fn check(meta: &Meta, options: &StoreOptions) -> Result<(), OpenError> {
    if meta.key_fingerprint.is_empty()
        || options.digest_key.fingerprint().eq(meta.key_fingerprint.iter().copied())
    {
        return Ok(());
    }
    if !options.accept_secrets_change {
        return Err(if options.digest_key.0.is_some() {
            OpenError::OtherSecrets
        } else {
            OpenError::NoSecrets
        });
    }
    tracing::warn!(
        "the data folder was secured with another data key, and its access settings no longer apply: continuing \
         because of --accept-secrets-change. Remove that setting now"
    );
    Ok(())
}

/// What is left of [`check`] without an index.
pub(super) fn check_mark(disk: &dyn Disk, options: &StoreOptions) -> Result<(), OpenError> {
    let may_open = options.digest_key.0.is_some() || options.accept_secrets_change;
    if may_open || !disk.list("")?.iter().any(|file| file == FILE) {
        Ok(())
    } else {
        Err(OpenError::NoSecrets)
    }
}

/// Errors are ignored: every start tries again.
pub(super) fn mark(disk: &dyn Disk, options: &StoreOptions) {
    if options.digest_key.0.is_some() {
        drop(disk.open(FILE, true));
    } else if options.accept_secrets_change {
        drop(disk.remove(FILE));
    }
}
