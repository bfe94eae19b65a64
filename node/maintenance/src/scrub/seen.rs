//! A Bloom filter of the uploads that records name. The search for orphans then opens only the other files.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use holdfast_core::ids::UploadId;

/// With [`PROBES`], one orphan in 400 passes for named. The next round has another salt.
const BITS_PER_UPLOAD: u64 = 16;
const PROBES: u64 = 4;
const WORDS_MIN: u64 = 1 << 10;
/// 64 MiB, for 33 million files.
const WORDS_MAX: u64 = 1 << 23;

pub(super) struct SeenUploads {
    words: Vec<u64>,
    salt: u64,
}

impl SeenUploads {
    pub(super) fn new(uploads_max: u64, salt: u64) -> Self {
        let words = (uploads_max.saturating_mul(BITS_PER_UPLOAD) / 64).clamp(WORDS_MIN, WORDS_MAX);
        Self { words: vec![0; words as usize], salt }
    }

    pub(super) fn insert(&mut self, id: UploadId) {
        for (word, bit) in self.probes(id) {
            self.words[word] |= bit;
        }
    }

    pub(super) fn contains(&self, id: UploadId) -> bool {
        self.probes(id).all(|(word, bit)| self.words[word] & bit != 0)
    }

    fn probes(&self, id: UploadId) -> impl Iterator<Item = (usize, u64)> + use<> {
        let salt = self.salt;
        let words = self.words.len() as u64;
        (0..PROBES).map(move |probe| {
            let mut hasher = DefaultHasher::new();
            (salt, probe, id.0).hash(&mut hasher);
            let hash = hasher.finish();
            ((hash / 64 % words) as usize, 1 << (hash % 64))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_has_all_that_was_inserted_and_few_others_which_change_with_the_salt() {
        let false_positives = [1, 2].map(|salt| {
            let mut seen = SeenUploads::new(10_000, salt);
            (0..10_000).for_each(|id| seen.insert(UploadId(id)));
            assert!((0..10_000).all(|id| seen.contains(UploadId(id))));
            Vec::from_iter((10_000..20_000).filter(|id| seen.contains(UploadId(*id))))
        });
        let [first, second] = false_positives;
        assert!((1..50).contains(&first.len()), "{}", first.len());
        assert!(first.iter().all(|id| !second.contains(id)));
    }
}
