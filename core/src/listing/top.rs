//! The best objects of a scan. A node folds listing pages into it, and a client the nodes' answers.

use alloc::vec::Vec;
use core::str::FromStr;

use super::LIST_LIMIT_MAX;
use crate::error::Invalid;

/// The order of a search's results.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub enum Sort {
    /// By the keys' bytes.
    #[default]
    Key,
    /// The last modified first, and then by key.
    Newest,
}

/// Keeps the best of the items that it is given in key order.
pub struct Top<T> {
    sort: Sort,
    limit: usize,
    best: Vec<T>,
}

impl<T> Top<T> {
    /// A screen of thumbnails.
    const LIMIT_DEFAULT: usize = 50;

    /// Errors unless the limit is 1 to 1,000.
    pub fn new(sort: Sort, limit: Option<usize>) -> Result<Self, Invalid> {
        match limit.unwrap_or(Self::LIMIT_DEFAULT) {
            limit @ 1..=LIST_LIMIT_MAX => Ok(Self { sort, limit, best: Vec::new() }),
            _ => Err(Invalid::new("a search's limit is 1 to 1000")),
        }
    }

    /// The most items that it keeps.
    pub fn limit(&self) -> usize {
        self.limit
    }

    /// Their keys follow all earlier ones, so a stable sort breaks ties by key.
    pub fn extend(&mut self, items: impl IntoIterator<Item = T>, modified: impl Fn(&T) -> u64) {
        self.best.extend(items);
        if self.sort == Sort::Newest {
            self.best.sort_by_cached_key(|item| core::cmp::Reverse(modified(item)));
        }
        self.best.truncate(self.limit);
    }

    /// The last result, if no later key can change the results.
    pub fn settled_at(&self) -> Option<&T> {
        self.best.get(self.limit - 1).filter(|_| self.sort == Sort::Key)
    }

    /// The best first.
    pub fn into_best(self) -> Vec<T> {
        self.best
    }
}

impl Sort {
    /// `key` or `newest`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Key => "key",
            Self::Newest => "newest",
        }
    }
}

impl FromStr for Sort {
    type Err = Invalid;

    fn from_str(text: &str) -> Result<Self, Invalid> {
        [Self::Key, Self::Newest]
            .into_iter()
            .find(|sort| sort.name() == text)
            .ok_or(Invalid::new("sort by key or newest"))
    }
}
