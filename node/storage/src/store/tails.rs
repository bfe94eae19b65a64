//! Bodies that do not fill redb's pages. A large value gets a page of its own, whose size is a power of two, and its key
//! lies beside it: one of exactly 64 KiB takes 128 KiB. So the end of a body that is only a little too long for a page is
//! kept apart, where such ends share their pages. Nothing is saved where the page is shared: redb may put a large value
//! beside bodies below 4 KiB that its key comes after.

/// What redb has in a page besides one key and its value.
const PAIR_BYTES: usize = 12;
/// redb's smallest page, which pairs share.
const PAGE_BYTES: usize = 4096;

/// Longer ends would have pages that others share grow.
const APART_MAX: usize = PAGE_BYTES / 4;

/// How many bytes of a body with a key of so many are kept apart.
pub(super) fn bytes_apart(key: usize, body: usize) -> usize {
    let bytes = PAIR_BYTES + key + body;
    let smaller = bytes.next_power_of_two() / 2;
    let apart = bytes - smaller;
    if smaller >= PAGE_BYTES && apart <= APART_MAX { apart } else { 0 }
}

/// Whether the end of a body may be kept apart of which so many bytes are there.
pub(super) fn may_be_apart(key: usize, body: usize) -> bool {
    let bytes = PAIR_BYTES + key + body;
    bytes >= PAGE_BYTES && bytes.is_power_of_two()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn round_sizes_fill_their_pages() {
        for page in (12..=20).map(|power| 1 << power) {
            assert_eq!(bytes_apart(40, page), 52);
            assert_eq!(bytes_apart(40, page - 52), 0);
        }
        assert_eq!(bytes_apart(40, 3000), 0);
    }

    proptest! {
        #[test]
        fn what_is_kept_apart_is_looked_for(key in 1_usize..1_100, body in 513_usize..=1 << 20) {
            let apart = bytes_apart(key, body);
            prop_assert!(apart < body);
            prop_assert!(apart == 0 || may_be_apart(key, body - apart));
        }
    }
}
