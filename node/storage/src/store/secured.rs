//! A secured folder that is served without its data key has no access control, and with another one no settings.

use holdfast_core::register::DigestKey;
use node_env::Disk;

use super::{OpenError, StoreOptions};
use crate::store::index::base::Meta;

/// Empty. It stands in for the index's fingerprint of the key when the index is unreadable.
const FILE: &str = "secured";
/// Empty. The index has a new key, and the settings may still need the old one.
const ROTATING: &str = "rotating";

/// Errors unless the node has the key that the folder was secured with, or the change is meant.
pub(super) fn check(disk: &dyn Disk, meta: &Meta, options: &StoreOptions) -> Result<(), OpenError> {
    let was_used = |key: DigestKey| key.fingerprint().eq(meta.key_fingerprint.iter().copied());
    let lacks_old =
        options.second_digest_key.0.is_none() && disk.list("")?.iter().any(|file| file == ROTATING);
    if meta.key_fingerprint.is_empty() || was_used(options.digest_key) && !lacks_old {
        return Ok(());
    }
    if was_used(options.second_digest_key) {
        disk.open(ROTATING, true)?;
        return Ok(disk.sync_dir("")?);
    }
    if !options.accept_secrets_change {
        return Err(if options.digest_key.0.is_some() {
            OpenError::OtherSecrets
        } else {
            OpenError::NoSecrets
        });
    }
    end_rotation(disk);
    tracing::warn!(
        "the data directory was secured with another data key, and its access settings no longer apply: continuing \
         because of --accept-secrets-change. Remove that setting now"
    );
    Ok(())
}

/// The settings no longer need the second key. If this fails, the next start with both keys repeats it.
pub fn end_rotation(disk: &dyn Disk) {
    drop(disk.remove(ROTATING).and_then(|()| disk.sync_dir("")));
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
