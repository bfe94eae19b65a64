//! How large the settings may grow. They are one record, and must still fit after a rotation and after any withdrawal of access.

use holdfast_core::error::{Code, Error};
use holdfast_core::record::BODY_BYTES_MAX;

use crate::document::Document;

/// Kept for changes that add nothing, such as disabling a user or replacing a secret, and for a rotation's former data key.
const RESERVED_BYTES: usize = 16 << 10;
/// A change that adds no entry and at most this much may use the reserve.
const SMALL_CHANGE_BYTES: usize = 512;
/// What a write adds: the id of its request, and the nonce and tag of the encryption.
const WRITE_BYTES_MAX: usize = 256;
/// Once its data key is no longer the first, an access key stores that key's id of 16 digits.
const DATA_KEY_FIELD_BYTES: usize = r#","data_key":"""#.len() + 16;

impl Document {
    /// Its size after the next rotation of the data key, if it has `stored_bytes` now.
    pub fn bytes_after_rotation(&self, stored_bytes: usize) -> usize {
        stored_bytes + DATA_KEY_FIELD_BYTES * self.keys.values().filter(|key| key.data_key.is_none()).count()
    }

    /// Whether it has room for so many more bytes, beside the reserve.
    pub(crate) fn has_room_for(&self, bytes: usize) -> bool {
        bytes <= self.room_bytes()
    }

    /// By how much it can grow, beside the reserve.
    pub(crate) fn room_bytes(&self) -> usize {
        (BODY_BYTES_MAX - RESERVED_BYTES).saturating_sub(self.bytes_after_rotation(self.stored_bytes()))
    }

    /// Errors if a write of it in place of `before` would, for a preview.
    pub fn check_fits(&self, before: &Self) -> Result<(), Error> {
        self.check_size(self.stored_bytes(), before)
    }

    /// Errors unless it may be stored in place of `before`.
    pub(crate) fn check_size(&self, stored_bytes: usize, before: &Self) -> Result<(), Error> {
        let too_large = |message| Err(Error::new(Code::TooLarge(BODY_BYTES_MAX as u64), message));
        if self.bytes_after_rotation(stored_bytes) > BODY_BYTES_MAX - RESERVED_BYTES && self.adds_to(before) {
            return too_large(
                "the settings of all buckets, keys, issuers and hooks are limited to 1 MiB in total, with room for a rotation",
            );
        }
        if stored_bytes > BODY_BYTES_MAX {
            return too_large(
                "the settings are limited to 1 MiB in total. During a rotation, put the former data key first again, and remove unused keys",
            );
        }
        Ok(())
    }

    fn adds_to(&self, before: &Self) -> bool {
        self.entries() > before.entries() || self.stored_bytes() > before.stored_bytes() + SMALL_CHANGE_BYTES
    }

    /// An upper bound.
    fn stored_bytes(&self) -> usize {
        serde_json::to_vec(self).expect("it is text and numbers").len() + WRITE_BYTES_MAX
    }

    fn entries(&self) -> usize {
        let Self { buckets, keys, issuers, hooks, policies, groups, .. } = self;
        buckets.len() + keys.len() + issuers.len() + hooks.len() + policies.len() + groups.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::key::StoredKey;
    use crate::register::rebase;

    fn bytes(document: &Document) -> usize {
        serde_json::to_vec(document).unwrap().len()
    }

    #[test]
    fn settings_that_were_filled_to_their_limit_survive_a_rotation_and_take_a_withdrawal() {
        let with_keys = |count: usize| Document {
            keys: (0..count).map(|number| (format!("{number:020}"), StoredKey::default())).collect(),
            ..Document::default()
        };
        let counts = Vec::from_iter(1..50_000);
        let most = counts.partition_point(|count| {
            let document = with_keys(*count);
            document.check_size(bytes(&document), &with_keys(count - 1)).is_ok()
        });
        let full = with_keys(most);
        assert!(most > 1000 && most < counts.len());

        let mut rotated = full.clone();
        rebase(&mut rotated.keys, "0123456789abcdef", "fedcba9876543210");
        assert_eq!(bytes(&rotated), full.bytes_after_rotation(bytes(&full)));
        let mut withdrawn = rotated.clone();
        withdrawn.removed.insert("a key".to_owned(), 1);
        assert_eq!(withdrawn.check_size(bytes(&withdrawn), &rotated), Ok(()));
    }
}
