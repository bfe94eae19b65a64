//! `Search.Find`: folds ordinary listing pages. A top-k on each replica would let stale copies crowd out live keys.

use std::time::Duration;

use holdfast_core::access::Verb;
use holdfast_core::error::Error;
use holdfast_core::ids::KEY_BYTES_MAX;
use holdfast_core::limit::Limit;
use holdfast_core::listing::{LIST_LIMIT_MAX, Sort, Top};
use holdfast_proto::v1;
use node_access::context::RequestContext;
use node_access::info::infos_for;
use node_access::redact::redact;
use node_backend::page_token::encode_page_token;
use node_backend::request::{invalid, list_query};
use tokio::time::Instant;

use super::ObjectApi;
use crate::name_search::NameSearch;
use crate::page_bytes::SearchBytes;

const PAGE_KEYS: Limit = Limit::new("keys in a page of a search", LIST_LIMIT_MAX, 1);
const PAGES_MAX: Limit = Limit::new("pages of a search", 20, 2);
/// Well within a client's timeout for a stalled call.
const SCAN_TIME_MAX: Duration = Duration::from_secs(2);

impl ObjectApi {
    /// The best objects of one stretch of keys.
    pub async fn find(
        &self,
        context: &RequestContext,
        request: v1::FindRequest,
    ) -> Result<v1::FindResponse, Error> {
        let v1::FindRequest { bucket, prefix, sort, limit, name, cursor } = request;
        let mut query = list_query(&bucket, &prefix, "", &cursor, PAGE_KEYS.get() as u32)?;
        let sort = if sort.is_empty() { Sort::Key } else { sort.parse()? };
        let mut top = Top::new(sort, (limit > 0).then_some(limit as usize))?;
        if name.len() > KEY_BYTES_MAX {
            return Err(invalid("a name to search for has at most 1024 bytes"));
        }
        let wanted = NameSearch::new(&name);
        let began = Instant::now();
        let principal = &context.principal;
        let ends = began + SCAN_TIME_MAX.min(context.deadline.saturating_duration_since(began) / 2);
        let (mut scanned, mut pages) = (0, 0);
        let mut bytes = SearchBytes::new(top.limit());
        let next = loop {
            self.authorizer.check(context, query.bucket(), &prefix, &[Verb::List]).await?;
            let mut page = self.backend.list(query.clone(), context.deadline).await?;
            pages += 1;
            let mut matches = Vec::new();
            for (key, version, object) in page.objects {
                scanned += 1;
                if wanted.matches(&key.as_str()[prefix.len()..]) {
                    bytes.on_match(&key, &object);
                    matches.push((key, version, object));
                }
                // Dropping results afterwards would lose them: the cursor is a key, and they may be sorted by age.
                if bytes.is_full() {
                    page.next_after = matches.last().map(|(key, ..)| key.to_string());
                    break;
                }
            }
            top.extend(matches, |(.., object)| object.modified_unix_ms);
            match (top.settled_at(), page.next_after) {
                (Some((key, ..)), _) => break Some(key.to_string()),
                (_, Some(after)) if !bytes.is_full() && pages < PAGES_MAX.get() && Instant::now() < ends => {
                    query = query.continued(after);
                }
                (_, next) => break next,
            }
            if let Some(account) = self.authorizer.account(principal) {
                self.limiter.pace(principal, account, 1).await?;
            }
        };
        let mut best = top.into_best();
        redact(
            &self.authorizer,
            principal,
            query.bucket(),
            best.iter_mut().map(|(key, _, object)| (&*key, object)),
        );
        let cursor = next.map(|after| encode_page_token(&bucket, &prefix, "", &after)).unwrap_or_default();
        Ok(v1::FindResponse { objects: infos_for(principal, best), cursor, scanned })
    }
}
