//! The [hashes of parts](holdfast_core::part_hashes) that wait for their join. They are only in memory, so they have no stored
//! format and cannot be torn. A replica that has restarted, or has got a part by repair, reads that part instead.

use std::collections::BTreeMap;

use holdfast_core::ids::UploadId;
use holdfast_core::limit::Limit;
use holdfast_core::part_hashes::PartHashes;

use super::LargeBody;

/// Enough for 130 GiB in parts of 5 MiB, and 250 GiB in large ones. The oldest, such as those of abandoned uploads, go first.
const BYTES_MAX: Limit = Limit::new("bytes of parts' hashes", 8 << 20, 1 << 10);
/// The memory of both maps for one part.
const ENTRY_BYTES: usize = 40;

/// By the part's upload.
#[derive(Default)]
pub(super) struct KeptHashes {
    encoded: BTreeMap<UploadId, (u64, Box<[u8]>)>,
    by_age: BTreeMap<u64, UploadId>,
    inserted: u64,
    bytes: usize,
}

impl KeptHashes {
    pub(super) fn insert(&mut self, part: UploadId, encoded: &[u8]) {
        self.remove(part);
        self.inserted += 1;
        self.bytes += ENTRY_BYTES + encoded.len();
        self.encoded.insert(part, (self.inserted, encoded.into()));
        self.by_age.insert(self.inserted, part);
        while self.bytes > BYTES_MAX.get()
            && let Some((_, oldest)) = self.by_age.first_key_value()
        {
            self.remove(*oldest);
        }
    }

    /// `None` also if their checksum is wrong for this part.
    pub(super) fn get(&self, part: &LargeBody) -> Option<PartHashes> {
        PartHashes::decode(&self.encoded.get(&part.upload)?.1, &part.hash)
    }

    pub(super) fn remove(&mut self, part: UploadId) {
        if let Some((age, encoded)) = self.encoded.remove(&part) {
            self.by_age.remove(&age);
            self.bytes -= ENTRY_BYTES + encoded.len();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_make_way_and_a_repetition_counts_once() {
        let mut kept = KeptHashes::default();
        let third = vec![0; BYTES_MAX.get() / 3];
        for part in [1, 2, 2, 1, 3] {
            kept.insert(UploadId(part), &third);
        }
        assert_eq!(Vec::from_iter(kept.encoded.keys().map(|part| part.0)), [1, 3]);
        for part in [1, 3] {
            kept.remove(UploadId(part));
        }
        assert_eq!((kept.bytes, kept.by_age.len()), (0, 0));
    }
}
