//! The calls that only read: pages of grants, and the recipients that a caller is.

use std::collections::BTreeSet;

use holdfast_core::access::{Caller, Recipient, Verb, may_visit};
use holdfast_core::error::Error;
use holdfast_core::limit::Limit;
use holdfast_core::listing::Query;
use holdfast_core::site::{CURRENT, expiring_rule};
use holdfast_proto::v1;
use node_backend::page_token::{decode_page_token, encode_page_token};

use super::Grants;
use crate::delegations::{PAGE_ROWS, Page, StoredGrant};

/// Each is a listing.
const PAGE_SCOPES: Limit = Limit::new("recipients in a page of grants", 20, 1);
const READ_PER_OPERATION: usize = 4;

impl Grants<'_> {
    pub async fn list(&self, request: v1::ListGrantsRequest) -> Result<v1::ListGrantsResponse, Error> {
        self.authorizer.check(self.context, &self.store.bucket, &request.prefix, &[Verb::Grant]).await?;
        let page = self.store.under(&request.prefix, &self.start_of(&request)?).await?;
        self.charge(1 + page.items.len() / READ_PER_OPERATION).await?;
        Ok(self.response(&request, page))
    }

    pub async fn received(&self, request: v1::ListGrantsRequest) -> Result<v1::ListGrantsResponse, Error> {
        let (issuer, claims) = self.user()?;
        let scopes = self
            .trusted()
            .recipients(claims)
            .map(|to| StoredGrant::recipient_scope(self.store.bucket.as_str(), issuer, to));
        let pointers = self.pointers(scopes.collect(), self.start_of(&request)?).await?;
        let mut items = self.store.get_all(&pointers.items, &request.prefix).await?;
        // The loser of a race for an invitation has left a pointer.
        items.retain(|stored| self.is_recipient(stored) && self.stands(stored));
        Ok(self.response(&request, Page { items, next_after: pointers.next_after }))
    }

    pub async fn export(&self, request: v1::ListGrantsRequest) -> Result<v1::ExportedGrants, Error> {
        let (records, next_page_token) =
            self.store.export(self.authorizer, self.context, &request.prefix, &request.page_token).await?;
        Ok(v1::ExportedGrants { records, next_page_token })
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
            site: self.site_settings(),
            ..Default::default()
        };
        who.kind = String::from(match principal.caller() {
            Caller::User { issuer, claims, .. } => {
                who.issuer.clone_from(issuer);
                who.email_problem = self.trusted().email_problem(claims).unwrap_or_default();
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

    /// `None`: the caller may not deploy into the bucket.
    fn site_settings(&self) -> Option<v1::SiteSettings> {
        let bucket = self.store.bucket.as_str();
        let may_deploy = self.context.principal.caller().has_in_scope(bucket, CURRENT, Verb::Replace);
        if self.authorizer.is_enforced && !may_deploy {
            return None;
        }
        let policy = self.settings.policy(bucket);
        let Some(site) = &policy.website else { return Some(v1::SiteSettings::default()) };
        let is_denied = |page: &&String| self.authorizer.is_enforced && !may_visit(policy, bucket, page);
        Some(v1::SiteSettings {
            domains: site.domains.clone(),
            pages: site.pages().cloned().collect(),
            denied_pages: site.pages().filter(is_denied).cloned().collect(),
            expiry_rule: expiring_rule(&policy.undo.expiry).map(|rule| rule.id.clone()),
        })
    }

    /// One page of the keys under `scopes`.
    async fn pointers(&self, scopes: BTreeSet<String>, after: String) -> Result<Page<String>, Error> {
        let mut page = Page { items: Vec::new(), next_after: None };
        let mut listed = 0;
        for scope in scopes {
            if after > scope && !after.starts_with(&scope) {
                continue;
            }
            let free = PAGE_ROWS.get() - page.items.len();
            if page.next_after.is_some() || free == 0 || listed == PAGE_SCOPES.get() {
                page.next_after.get_or_insert(scope);
                break;
            }
            let more = self.store.backend.some_rows(&scope, &after, free, self.store.deadline).await?;
            page.items.extend(more.objects.iter().map(|(key, ..)| key.to_string()));
            page.next_after = more.next_after;
            listed += 1;
        }
        self.charge(listed + page.items.len() / READ_PER_OPERATION).await?;
        Ok(page)
    }

    /// The key after which the requested page begins.
    fn start_of(&self, request: &v1::ListGrantsRequest) -> Result<String, Error> {
        Query::new(self.store.bucket.clone(), &request.prefix, None, None, 1)?;
        match &*request.page_token {
            "" => Ok(String::new()),
            token => decode_page_token(&request.bucket, &request.prefix, ":", token),
        }
    }

    fn response(&self, request: &v1::ListGrantsRequest, page: Page<StoredGrant>) -> v1::ListGrantsResponse {
        let next =
            page.next_after.map(|after| encode_page_token(&request.bucket, &request.prefix, ":", &after));
        v1::ListGrantsResponse {
            grants: page.items.into_iter().map(|stored| self.shown(stored)).collect(),
            next_page_token: next.unwrap_or_default(),
        }
    }
}
