//! What one watcher has yet to be told. It is bounded: too many changes turn into a new listing.

use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec::Vec;

use crate::ids::ObjectKey;
use crate::limit::Limit;
use crate::listing::Query;

/// The memory of one watcher's backlog, and what an entry takes besides its name.
const BYTES_MAX: Limit = Limit::new("watch backlog bytes", 128 << 10, 128);
const ENTRY_BYTES: usize = 64;
/// Entries that are read for one message.
const BATCH_MAX: Limit = Limit::new("watch batch", 128, 1);

/// A line of a listing that may have changed.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Entry {
    /// An object.
    Key(ObjectKey),
    /// A common prefix.
    Prefix(String),
}

/// The work on one scope.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Due {
    /// List all of it.
    Listing,
    /// Read these.
    Entries(BTreeSet<Entry>),
}

/// The work on all scopes of one stream.
#[derive(Debug)]
pub struct Backlog {
    scopes: Vec<Due>,
    /// Of all entries. `<= BYTES_MAX`.
    bytes: usize,
}

impl Entry {
    /// The key or the prefix.
    pub fn name(&self) -> &str {
        match self {
            Self::Key(key) => key.as_str(),
            Self::Prefix(prefix) => prefix,
        }
    }

    fn bytes(&self) -> usize {
        self.name().len() + ENTRY_BYTES
    }
}

impl Backlog {
    /// With a listing due for each scope.
    pub fn new(scopes: usize) -> Self {
        Self { scopes: alloc::vec![Due::Listing; scopes], bytes: 0 }
    }

    /// A key of the scope's bucket may have changed. Returns whether that is new work.
    pub fn on_hint(&mut self, scope: usize, query: &Query, key: &ObjectKey) -> bool {
        let Due::Entries(entries) = &mut self.scopes[scope] else { return false };
        if !key.as_str().starts_with(query.prefix()) {
            return false;
        }
        let entry = query
            .common_prefix(key.as_str())
            .map_or_else(|| Entry::Key(key.clone()), |prefix| Entry::Prefix(prefix.into()));
        let (bytes, is_new) = (entry.bytes(), entries.insert(entry));
        self.bytes += if is_new { bytes } else { 0 };
        if self.bytes > BYTES_MAX.get() {
            self.on_gap(scope);
        }
        is_new
    }

    /// Changes of the scope may have been missed.
    pub fn on_gap(&mut self, scope: usize) {
        if let Due::Entries(entries) = core::mem::replace(&mut self.scopes[scope], Due::Listing) {
            self.bytes -= entries.iter().map(Entry::bytes).sum::<usize>();
        }
    }

    /// The next work on a scope. Its reads must begin after this call, so that they see what was hinted. Entries come in
    /// turn, from the one `after` the last batch, so that busy keys starve no other.
    pub fn take(&mut self, scope: usize, after: Option<&Entry>) -> Option<Due> {
        let Due::Entries(entries) = &mut self.scopes[scope] else {
            return Some(core::mem::replace(&mut self.scopes[scope], Due::Entries(BTreeSet::new())));
        };
        let after = after.filter(|after| entries.last() > Some(after));
        let batch: BTreeSet<_> =
            entries.extract_if(.., |entry| Some(entry) > after).take(BATCH_MAX.get()).collect();
        self.bytes -= batch.iter().map(Entry::bytes).sum::<usize>();
        (!batch.is_empty()).then_some(Due::Entries(batch))
    }
}

#[cfg(test)]
mod tests {
    use alloc::format;

    use super::*;
    use crate::ids::BucketName;

    #[test]
    fn hints_are_coalesced_and_too_many_become_a_listing() {
        let query = Query::new(BucketName::new("b").unwrap(), "a/", Some("/"), None, 1).unwrap();
        let (mut backlog, key) = (Backlog::new(1), |text: &str| ObjectKey::new(text).unwrap());
        assert_eq!([backlog.take(0, None), backlog.take(0, None)], [Some(Due::Listing), None]);
        assert_eq!(
            ["a/x", "a/x", "b", "a/d/1", "a/d/2"].map(|text| backlog.on_hint(0, &query, &key(text))),
            [true, false, false, true, false]
        );
        assert_eq!(
            backlog.take(0, None),
            Some(Due::Entries([Entry::Key(key("a/x")), Entry::Prefix("a/d/".into())].into()))
        );
        for number in 0..10_000 {
            backlog.on_hint(0, &query, &key(&format!("a/{number}")));
            assert!(backlog.bytes <= BYTES_MAX.get());
        }
        assert_eq!((backlog.take(0, None), backlog.bytes), (Some(Due::Listing), 0));
    }
}
