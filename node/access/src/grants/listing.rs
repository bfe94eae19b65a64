//! The calls that only read: pages of grants, and the recipients that a caller is.

use std::collections::BTreeSet;

use futures_util::future::try_join_all;
use holdfast_core::access::{Caller, Recipient, Verb};
use holdfast_core::error::Error;
use holdfast_core::limit::Limit;
use holdfast_core::listing::Query;
use holdfast_core::system_table::SystemTable;
use holdfast_proto::v1;
use node_backend::page_token::{decode_page_token, encode_page_token};
use prost::Message as _;

use super::Grants;
use super::record::StoredGrant;

/// Each is a quorum read.
pub(super) const PAGE_GRANTS_MAX: usize = 100;
const PAGE_GRANTS: Limit = Limit::new("grants in a page", PAGE_GRANTS_MAX, 1);
/// Each is a listing.
const PAGE_SCOPES: Limit = Limit::new("recipients in a page of grants", 20, 1);
const READ_PER_OPERATION: usize = 4;

impl Grants<'_> {
    pub async fn list(&self, request: v1::ListGrantsRequest) -> Result<v1::ListGrantsResponse, Error> {
        self.authorizer.check(self.context, &self.store.bucket, &request.prefix, &[Verb::Grant]).await?;
        let (found, next_page_token) =
            self.page([self.store.by_path(&request.prefix)].into(), &request).await?;
        Ok(v1::ListGrantsResponse {
            grants: found.into_iter().map(|stored| self.shown(stored)).collect(),
            next_page_token,
        })
    }

    pub async fn received(&self, request: v1::ListGrantsRequest) -> Result<v1::ListGrantsResponse, Error> {
        let (issuer, claims) = self.user()?;
        let scopes =
            self.trusted().recipients(claims).map(|to| self.store.by_recipient(issuer, to)).collect();
        let (mut found, next_page_token) = self.page(scopes, &request).await?;
        // The loser of a race for an invitation has left a pointer.
        found.retain(|stored| {
            stored.is_for(self.context.principal.caller(), self.trusted())
                && stored.stands(self.authorizer, &self.settings)
        });
        Ok(v1::ListGrantsResponse {
            grants: found.into_iter().map(|stored| stored.shown).collect(),
            next_page_token,
        })
    }

    pub async fn export(&self, request: v1::ListGrantsRequest) -> Result<v1::ExportedGrants, Error> {
        if *self.context.principal.caller() != Caller::Backup {
            self.authorizer.check_admin(self.context)?;
        }
        let (found, next_page_token) = self.page([self.store.by_id("")].into(), &request).await?;
        let records = found
            .iter()
            .filter(|stored| stored.shown.to.is_some())
            .map(|stored| stored.encode_to_vec().into());
        Ok(v1::ExportedGrants { records: records.collect(), next_page_token })
    }

    pub fn whoami(&self) -> v1::WhoAmIResponse {
        let principal = &self.context.principal;
        let mut who = v1::WhoAmIResponse {
            owner: principal.owner().filter(|_| principal.is_signed_in()).unwrap_or_default().to_owned(),
            expires_unix_ms: principal
                .identity()
                .map(|it| it.expires_unix_ms)
                .filter(|at| *at < u64::MAX)
                .unwrap_or(0),
            enforced: self.authorizer.is_enforced,
            ..Default::default()
        };
        who.kind = String::from(match principal.caller() {
            Caller::User { issuer, claims, .. } => {
                who.issuer.clone_from(issuer);
                for recipient in self.trusted().recipients(claims) {
                    match recipient {
                        Recipient::User(user) => who.user = user,
                        Recipient::Email(email) => who.email = email,
                        group => who.groups.push(group.into()),
                    }
                }
                "user"
            }
            Caller::Anonymous => "anonymous",
            Caller::Key { .. } => "key",
            Caller::Link(_) => "link",
            Caller::Monitor => "monitor",
            Caller::Backup => "backup",
            Caller::Admin => "admin",
        });
        who
    }

    /// The live grants whose ids end the keys under `scopes`, and the next page's token.
    async fn page(
        &self,
        scopes: BTreeSet<String>,
        v1::ListGrantsRequest { bucket, prefix, page_token }: &v1::ListGrantsRequest,
    ) -> Result<(Vec<StoredGrant>, String), Error> {
        Query::new(self.store.bucket.clone(), prefix, None, None, 1)?;
        let after = if page_token.is_empty() {
            String::new()
        } else {
            decode_page_token(bucket, prefix, ":", page_token)?
        };
        let (mut rows, mut next, mut listed) = (Vec::new(), None, 0);
        for scope in scopes {
            if after > scope && !after.starts_with(&scope) {
                continue;
            }
            let free = PAGE_GRANTS.get() - rows.len();
            if next.is_some() || free == 0 || listed == PAGE_SCOPES.get() {
                next.get_or_insert(scope);
                break;
            }
            let query = Query::new(SystemTable::bucket(), &scope, None, Some(&after), free)?;
            let page = self.store.backend.list(query, self.store.deadline).await?;
            rows.extend(page.objects);
            (next, listed) = (page.next_after, listed + 1);
        }
        self.charge(listed + rows.len() / READ_PER_OPERATION).await?;
        let reads = Vec::from_iter(
            rows.iter().map(|(key, ..)| self.store.get(key.as_str().rsplit(':').next().unwrap_or_default())),
        );
        let found = try_join_all(reads).await?.into_iter().filter_map(|(stored, _)| stored);
        let live = found.filter(|stored| {
            stored.shown.path.starts_with(prefix) && stored.ends_unix_ms() > self.now_unix_ms()
        });
        Ok((
            live.collect(),
            next.map(|after| encode_page_token(bucket, prefix, ":", &after)).unwrap_or_default(),
        ))
    }
}
