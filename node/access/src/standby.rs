//! The fence between a mirror and everybody else: only a mirror writes to a standby bucket, and it writes to no other.
//! So a mirror that still runs after a promotion cannot undo the new primary's writes.

use holdfast_core::error::{Code, Error};
use holdfast_core::ids::{BucketName, SYSTEM_BUCKET};
use holdfast_core::system_table::SystemTable;
use node_backend::request::check_not_reserved;
use node_settings::document::Document;

use crate::principal::Principal;

/// A mirror's reach into the reserved bucket depends on the key, so [`check_standby`] decides it.
pub(crate) fn check_bucket(principal: &Principal, bucket: &BucketName) -> Result<(), Error> {
    if principal.is_mirror() { Ok(()) } else { check_not_reserved(bucket) }
}

pub(crate) fn check_standby(
    document: &Document,
    principal: &Principal,
    bucket: &BucketName,
    key: &str,
    writes: bool,
) -> Result<(), Error> {
    let name = match bucket.as_str() {
        SYSTEM_BUCKET if key.starts_with(SystemTable::MIRRORS.prefix) => return Ok(()),
        SYSTEM_BUCKET if let Some(name) = SystemTable::shared_bucket(key) => name,
        name => check_not_reserved(bucket).map(|()| name)?,
    };
    let why = match (writes, document.is_standby(name), principal.is_mirror()) {
        (true, true, false) => {
            "is a mirror's standby, and takes no other writes until `holdfast mirror --promote`"
        }
        (true, false, true) => "is not a standby, so no mirror may write to it",
        _ => return Ok(()),
    };
    Err(Error::owned(Code::Forbidden, format!("bucket {name} {why}")))
}

/// Links and grants are copies at a standby. They open nothing there, and the next pass would undo a change to them.
pub(crate) fn check_sharing(document: &Document, bucket: &BucketName) -> Result<(), Error> {
    if !document.is_standby(bucket.as_str()) {
        return Ok(());
    }
    let message = format!(
        "bucket {bucket} is a mirror's standby: its share links and grants are used and changed only at the primary"
    );
    Err(Error::owned(Code::Forbidden, message))
}
