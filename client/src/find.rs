//! Finds objects by name and age. A node scans one stretch of keys for each request, and the client merges the answers.

use holdfast_core::listing::{Sort, Top};
use holdfast_proto::v1;
use holdfast_proto::v1::search_client::SearchClient;

use crate::client::Client;
use crate::error::Error;
use crate::keyless::call;
use crate::object::Details;

/// A node scans for up to 2 s.
const SCAN_WORK_MS: u64 = 3_000;
const SCANNED_MAX: u64 = 500_000;

/// The default finds the first 50 keys.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct FindOptions {
    /// Which objects come first.
    pub sort: Sort,
    /// 1 to 1,000.
    pub limit: Option<u32>,
    /// A part of the key after the prefix, in any case.
    pub name: String,
}

/// The result of a search.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Found {
    /// The best first.
    pub objects: Vec<Details>,
    /// `false`: the search stopped after 500,000 keys, and later ones might be better.
    pub complete: bool,
}

impl FindOptions {
    /// In this order.
    #[must_use]
    pub fn sort(self, sort: Sort) -> Self {
        Self { sort, ..self }
    }

    /// For at most so many objects.
    #[must_use]
    pub fn limit(self, limit: u32) -> Self {
        Self { limit: Some(limit), ..self }
    }

    /// For keys that contain this.
    #[must_use]
    pub fn name(self, name: &str) -> Self {
        Self { name: name.to_owned(), ..self }
    }
}

impl Client {
    /// Searches all keys under `prefix`. Every object that is unchanged during the call is considered once. Needs the verb `list`.
    pub async fn find(&self, bucket: &str, prefix: &str, options: FindOptions) -> Result<Found, Error> {
        let FindOptions { sort, limit, name } = options;
        let (mut top, mut scanned) = (Top::new(sort, limit.map(|limit| limit as usize))?, 0);
        let mut request = v1::FindRequest {
            bucket: bucket.to_owned(),
            prefix: prefix.to_owned(),
            sort: sort.name().to_owned(),
            limit: limit.unwrap_or(0),
            name,
            cursor: String::new(),
        };
        loop {
            let part = call!(self, SearchClient, find, request.clone(), SCAN_WORK_MS)?;
            top.extend(part.objects, |info| info.modified_unix_ms);
            (scanned, request.cursor) = (scanned + u64::from(part.scanned), part.cursor);
            let complete = request.cursor.is_empty() || top.settled_at().is_some();
            if complete || scanned >= SCANNED_MAX {
                let objects = top.into_best().into_iter().map(|info| Details::from_wire(Some(info), &[]));
                return Ok(Found { objects: objects.collect::<Result<_, _>>()?, complete });
            }
        }
    }
}
