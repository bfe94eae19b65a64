//! Ends the pages of gRPC listings below 4 MiB, the largest message that clients accept by default.
//!
//! A head with its key and attributes can exceed 15 kB, so the limit on a page's entries does not ensure that.

use holdfast_core::ids::ObjectKey;
use holdfast_core::record::Object;
use holdfast_proto::v1;
use prost::Message as _;

/// The margin is for the page token, the other fields of a response, and the last head of a [`SearchBytes`].
const PAGE_BYTES_MAX: usize = (4 << 20) - (64 << 10);
/// The tag and the length before a field of less than 2 MiB.
const FRAMING_BYTES: usize = 4;
/// An upper bound for a head's version, hash, numbers and public attributes, which take about 500 bytes.
const HEAD_FIXED_BYTES_MAX: usize = 1024;

/// An upper bound for the size of a search's answer, whichever of its matches turn out to be the best.
pub(crate) struct SearchBytes {
    results_max: usize,
    total: usize,
    largest: usize,
}

/// Shortens a page that is too large, and returns the key after which the next page must then start.
pub fn shorten_page(page: &mut v1::ListResponse) -> Option<String> {
    let last = last_fitting(page.objects.iter().map(v1::ObjectInfo::encoded_len), &page.prefixes)?;
    let after = page.objects[last].key.clone();
    page.objects.truncate(last + 1);
    page.prefixes.retain(|prefix| *prefix < after);
    Some(after)
}

/// The index of the last entry that fits a page beside `prefixes`, or `None` if all fit. The first entry always stays.
pub(crate) fn last_fitting(
    mut entry_bytes: impl Iterator<Item = usize>,
    prefixes: &[String],
) -> Option<usize> {
    let mut total: usize = prefixes.iter().map(|prefix| FRAMING_BYTES + prefix.len()).sum();
    let first_excess = entry_bytes.position(|bytes| {
        total += FRAMING_BYTES + bytes;
        total > PAGE_BYTES_MAX
    })?;
    Some(first_excess.saturating_sub(1))
}

impl SearchBytes {
    pub(crate) fn new(results_max: usize) -> Self {
        Self { results_max, total: 0, largest: 0 }
    }

    pub(crate) fn on_match(&mut self, key: &ObjectKey, object: &Object) {
        let pairs = object.metadata.iter().chain(&object.headers);
        let pair_bytes: usize = pairs.map(|(name, value)| 3 * FRAMING_BYTES + name.len() + value.len()).sum();
        let bytes = HEAD_FIXED_BYTES_MAX + key.as_str().len() + object.content_type.len() + pair_bytes;
        self.total += bytes;
        self.largest = self.largest.max(bytes);
    }

    /// Whether the scan must end, because one more match could make the answer too large.
    pub(crate) fn is_full(&self) -> bool {
        self.total.min(self.results_max * self.largest) > PAGE_BYTES_MAX
    }
}
