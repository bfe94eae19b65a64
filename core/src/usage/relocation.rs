//! What renaming one file does to the usage under a quota.

use super::OBJECT_BYTES_MIN;

/// A file whose new key is under a quota.
#[derive(Clone, Copy, Debug)]
pub struct Relocation {
    /// The file's size.
    pub size: u64,
    /// The bucket keeps what is deleted or replaced.
    pub keeps_versions: bool,
    /// The old key is under the same quota.
    pub is_within: bool,
    /// The new key holds a copy already.
    pub replaces_copy: bool,
}

impl Relocation {
    /// The most by which the charged bytes have grown afterwards.
    pub fn added_bytes(self) -> i64 {
        let charged = self.size.max(OBJECT_BYTES_MIN) as i64;
        if self.keeps_versions {
            let delete_marker = if self.is_within { OBJECT_BYTES_MIN as i64 } else { 0 };
            return charged + delete_marker;
        }
        charged * (1 - i64::from(self.is_within) - i64::from(self.replaces_copy))
    }
}
