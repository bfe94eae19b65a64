//! Share links: URLs that read one object or folder until they are revoked. Each use looks its link up, so a revocation needs no wait.

use std::collections::BTreeSet;
use std::sync::Arc;

use holdfast_core::access::{Action, Caller, Denial, Verb, View, decide};
use holdfast_core::error::{Code, Error};
use holdfast_core::feature_level::FeatureLevel;
use holdfast_core::ids::{BucketName, ObjectName, OpId};
use holdfast_core::limit::Period;
use holdfast_core::record::Record;
use holdfast_core::sometimes;
use holdfast_proto::v1;
use node_access::admission::limiter::Limiter;
use node_access::authenticator::lasting_authority;
use node_access::authorizer::Authorizer;
use node_access::context::RequestContext;
use node_access::delegations::link_row::{by_id, token_of};
use node_access::delegations::{Import, Page, Row as _, StoredLink, Sweeper, Table};
use node_access::link::{LinkToken, parse_view};
use node_access::principal::Principal;
use node_access::refusal::refusal;
use node_access::signer::{check_level, check_level_4, check_level_5, delegate};
use node_backend::page_token::{decode_page_token, encode_page_token};
use node_backend::request::{VERSION_GONE, invalid};
use node_env::Workers;
use tokio::time::sleep;

use crate::images::check_resizable;

/// Of one user in one bucket: a page of a listing. Requests in flight can exceed it. Access keys have no limit.
const USER_SHARES_MAX: usize = 1000;
const LIFETIME_S_MAX: u64 = 3653 * 86_400;
/// The hex digits of an id: of its creator, of its request, and random ones.
const ID_DIGITS: [usize; 3] = [20, 12, 12];
/// So many listed links count as one operation.
const LISTED_PER_OPERATION: usize = 50;
/// The same for links that are read one by one.
const READ_PER_OPERATION: usize = 4;
const SWEEP_EVERY: Period = Period::of_seconds("sweep of links", 3600, 15);

/// The calls on share links.
pub struct Shares {
    pub(super) authorizer: Arc<Authorizer>,
    pub(super) limiter: Arc<Limiter>,
}

impl Shares {
    /// The background worker that deletes ended links and grants, and the leases of renames that crashed.
    pub fn sweeper(&self) -> impl Future<Output = ()> + use<> {
        let sweeper = Sweeper::new(&self.authorizer);
        let backend = self.authorizer.backend.clone();
        async move {
            loop {
                sleep(SWEEP_EVERY.get()).await;
                if let Err(error) = sweeper.sweep().await.and(crate::rename_lease::sweep(&backend).await) {
                    tracing::debug!(%error, "the sweep of expired share links failed; the next one repeats it");
                }
                Workers::did("looked for expired links");
            }
        }
    }

    /// One sweep of links and grants, for a simulator that cannot wait an hour. Answers how many registers of grants remain.
    pub async fn sweep_grants(&self) -> Result<usize, Error> {
        Sweeper::new(&self.authorizer).sweep().await
    }

    /// Makes a link to an existing object.
    pub async fn create(
        &self,
        context: &RequestContext,
        request: v1::CreateShareRequest,
    ) -> Result<v1::Share, Error> {
        self.make(context, request, None).await
    }

    /// Makes a link to all present and later objects under a prefix.
    pub async fn create_folder(
        &self,
        context: &RequestContext,
        request: v1::CreateFolderShareRequest,
    ) -> Result<v1::Share, Error> {
        self.make_folder(context, request, String::new()).await
    }

    /// Makes a folder link that opens only one variant of each picture.
    pub async fn create_resized_folder(
        &self,
        context: &RequestContext,
        request: v1::CreateResizedFolderShareRequest,
    ) -> Result<v1::Share, Error> {
        check_level_5(&self.authorizer, "a folder link with image options")?;
        if parse_view("", &request.image)?.image.is_empty() {
            return Err(invalid("a resized folder link needs image options, such as width=1600"));
        }
        self.make_folder(context, request.folder.unwrap_or_default(), request.image).await
    }

    async fn make_folder(
        &self,
        context: &RequestContext,
        request: v1::CreateFolderShareRequest,
        image: String,
    ) -> Result<v1::Share, Error> {
        let v1::CreateFolderShareRequest { request_id, bucket, prefix: key, expires_in_s, list } = request;
        check_level_4(&self.authorizer)?;
        if !key.ends_with('/') {
            return Err(invalid("a folder's prefix ends with /"));
        }
        if list && !self.authorizer.is_enforced {
            return Err(invalid("a folder link with a listing needs a cluster that enforces access"));
        }
        self.make(
            context,
            v1::CreateShareRequest { request_id, bucket, key, expires_in_s, image, ..Default::default() },
            Some(list),
        )
        .await
    }

    /// `folder`: if the key is a prefix, whether the link lists it.
    async fn make(
        &self,
        context: &RequestContext,
        request: v1::CreateShareRequest,
        folder: Option<bool>,
    ) -> Result<v1::Share, Error> {
        let v1::CreateShareRequest { request_id, bucket, key, version, expires_in_s, image, pin } = request;
        let (name, mut view) = (ObjectName::new(&bucket, &key)?, parse_view(&version, &image)?);
        let (authorizer, principal, backend) =
            (&self.authorizer, &context.principal, &self.authorizer.backend);
        // First, because no rule can have the verb before that.
        check_level(authorizer)?;
        let (folder, lists) = (folder.is_some(), folder == Some(true));
        let verbs = Vec::from_iter([Verb::Share, Verb::Read].into_iter().chain(lists.then_some(Verb::List)));
        let delegated = delegate(authorizer, context, &name.bucket, &key, &verbs).await?;
        if folder && !view.image.is_empty() && !authorizer.is_enforced {
            return Err(invalid("a folder link with image options needs a cluster that enforces access"));
        }
        let request_id =
            OpId::from_slice(&request_id).map_err(|_| invalid("request_id must have 16 bytes"))?;
        if expires_in_s > LIFETIME_S_MAX {
            return Err(invalid("a share link expires within ten years, or never"));
        }
        // An older node would ignore the pin, and would not find a keyed id among its creator's.
        let has_pins = backend.feature_level() >= FeatureLevel::PINS;
        let [keyed, unkeyed] = self.id_starts(principal);
        let start = if has_pins { keyed } else { unkeyed }
            + &blake3::hash(&request_id.to_bytes()).to_hex()[..ID_DIGITS[1]];
        let table = self.table(context, &name.bucket).await?;
        if let Some(share) = by_id(&table, &start, "").await?.items.into_iter().next() {
            sometimes!("a repeated request finds its share link");
            return Ok(self.with_token(&name.bucket, share));
        }

        let pinned = pin && has_pins && delegated.is_some() && authorizer.is_enforced;
        let mut hash = Vec::new();
        if folder {
            for verb in verbs {
                authorizer.check(context, &name.bucket, &key, &[verb]).await?;
            }
        } else {
            let record = self.shared_object(context, &name, &view).await?;
            hash.extend(record.object().filter(|_| pinned).into_iter().flat_map(|object| object.hash));
            if pin {
                view.version = (!pinned).then_some(record.version);
            }
        }
        self.make_space(context, &table).await?;
        let created_unix_ms = backend.clock(&name).stamp_unix_ms;
        let expires = (expires_in_s > 0).then(|| created_unix_ms + 1000 * expires_in_s);
        let expires = Some(expires.unwrap_or(u64::MAX).min(principal.key_expires_unix_ms()))
            .filter(|at| *at < u64::MAX);
        // Without an authority, a link that was made while access was open opens nothing later.
        let rights = delegated.map(|(rights, _)| rights).unwrap_or_default();
        let authority = principal.identity().map(lasting_authority).unwrap_or_default().to_string();
        let rights = LinkToken {
            authority,
            hash,
            is_folder: folder,
            expires_unix_ms: expires.unwrap_or(u64::MAX),
            ..rights
        }
        .viewing(&view);
        let share = v1::Share {
            id: start + &blake3::hash(&backend.fresh_upload_id().to_bytes()).to_hex()[..ID_DIGITS[2]],
            key,
            version: rights.version.clone(),
            pinned,
            folder,
            lists,
            image: view.image.to_query(),
            creator: principal.owner().unwrap_or_default().to_owned(),
            expires_unix_ms: expires.unwrap_or(0),
            created_unix_ms,
            ..v1::Share::default()
        };
        if !table.insert(&StoredLink::new(share.clone(), rights)).await? {
            return Err(Error::new(Code::Unavailable, "another link has this random id: retry"));
        }
        Ok(self.with_token(&name.bucket, share))
    }

    /// Errors unless the caller may share the object in this view.
    async fn shared_object(
        &self,
        context: &RequestContext,
        name: &ObjectName,
        view: &View,
    ) -> Result<Record, Error> {
        let (authorizer, backend) = (&self.authorizer, &self.authorizer.backend);
        let record = backend.head(name.clone(), context.deadline).await?;
        for verb in [Verb::Share, Verb::Read] {
            authorizer.reach(context, name, verb).await?.check(name, &record)?;
        }
        if view.version.is_some_and(|version| version != record.version) {
            return Err(VERSION_GONE);
        }
        if !view.image.is_empty() {
            check_resizable(&**backend, name, context.deadline).await?;
        }
        Ok(record)
    }

    /// One page of everybody's links, for a holder of `grant`, who may lack the right to read them.
    pub async fn list_all(
        &self,
        context: &RequestContext,
        request: v1::ListSharesRequest,
    ) -> Result<v1::ListSharesResponse, Error> {
        self.authorizer
            .check(context, &BucketName::new(&request.bucket)?, &request.prefix, &[Verb::Grant])
            .await?;
        let mut page = self.list_among(context, request, Default::default()).await?;
        for share in page.shares.iter_mut().filter(|share| Some(&*share.creator) != context.principal.owner())
        {
            share.token.clear();
        }
        Ok(page)
    }

    /// One page of the caller's links, or of everybody's for an administrator.
    pub async fn list(
        &self,
        context: &RequestContext,
        request: v1::ListSharesRequest,
    ) -> Result<v1::ListSharesResponse, Error> {
        let starts = self.visible_to(context, &BucketName::new(&request.bucket)?).await?;
        self.list_among(context, request, starts).await
    }

    async fn list_among(
        &self,
        context: &RequestContext,
        request: v1::ListSharesRequest,
        starts: [String; 2],
    ) -> Result<v1::ListSharesResponse, Error> {
        let bucket = BucketName::new(&request.bucket)?;
        let table = self.table(context, &bucket).await?;
        let scope = table.key(&starts[1]);
        let after = match &*request.page_token {
            "" => String::new(),
            token => decode_page_token(&scope, &request.prefix, "", token)?,
        };
        // Only a cluster at this level has an index, and an older node would misread a page token that points into it.
        let is_by_path = starts[0].is_empty()
            && !request.prefix.is_empty()
            && self.authorizer.backend.feature_level() >= FeatureLevel::MERGE;
        let Page { items, next_after } = if is_by_path {
            let page = table.under(&request.prefix, &after).await?;
            self.charge(context, page.items.len() / READ_PER_OPERATION)?;
            Page {
                items: page.items.into_iter().map(|link| link.shown).collect(),
                next_after: page.next_after,
            }
        } else {
            self.page(context, &table, &starts, &after).await?
        };
        let now_unix_ms = self.authorizer.backend.ambient().unix_ms();
        let shares = items
            .into_iter()
            .filter(|share| share.key.starts_with(&request.prefix) && !has_expired(share, now_unix_ms))
            .map(|share| self.with_token(&bucket, share));
        let next = next_after.map(|after| encode_page_token(&scope, &request.prefix, "", &after));
        Ok(v1::ListSharesResponse { shares: shares.collect(), next_page_token: next.unwrap_or_default() })
    }

    /// Ends a link. Its creator needs no rule for that.
    pub async fn revoke(
        &self,
        context: &RequestContext,
        v1::RevokeShareRequest { bucket, id }: v1::RevokeShareRequest,
    ) -> Result<v1::RevokeShareResponse, Error> {
        let (bucket, principal) = (BucketName::new(&bucket)?, &context.principal);
        let visible = self.visible_to(context, &bucket).await?;
        self.authorizer.check_sharing(principal, &bucket).await?;
        let table = self.table(context, &bucket).await?;
        let Some(link) = table.read(&id).await?.row else {
            return Ok(v1::RevokeShareResponse { revoked: false });
        };
        let is_own = visible.iter().any(|start| id.starts_with(start));
        if !is_own && !table.is_managed_by(&self.authorizer, context, &link).await? {
            let refusal = Error::new(
                Code::Forbidden,
                "only its creator, an admin key or a holder of the verb grant may revoke a share link",
            );
            return Err(self.authorizer.logged(principal, refusal));
        }
        table.end(&link).await?;
        if visible[0].is_empty() {
            principal.log_action("revoke share link", &format!("{bucket} {id}"));
        }
        Ok(v1::RevokeShareResponse { revoked: true })
    }

    /// One page of links for a backup.
    pub async fn export(
        &self,
        context: &RequestContext,
        request: v1::ListSharesRequest,
    ) -> Result<v1::ExportedShares, Error> {
        let table = self.table(context, &BucketName::new(&request.bucket)?).await?;
        let (records, next_page_token) =
            table.export(&self.authorizer, context, &request.prefix, &request.page_token).await?;
        Ok(v1::ExportedShares { records, next_page_token })
    }

    /// Restores the links of a backup.
    pub async fn import(
        &self,
        context: &RequestContext,
        request: v1::ImportSharesRequest,
    ) -> Result<v1::ImportSharesResponse, Error> {
        let v1::ImportSharesRequest { bucket, records, prefix, dry_run } = request;
        let table = self.table(context, &BucketName::new(&bucket)?).await?;
        let restored = table.import(&self.authorizer, context, Import { records, prefix, dry_run }).await?;
        for link in restored.iter().filter(|_| !dry_run) {
            context.principal.log_action("restore share link", &format!("{bucket} {}", link.shown.id));
        }
        Ok(v1::ImportSharesResponse { restored: restored.into_iter().map(|link| link.shown).collect() })
    }

    async fn table(&self, context: &RequestContext, bucket: &BucketName) -> Result<Table<StoredLink>, Error> {
        let settings = self.authorizer.settings_for(&context.principal, bucket).await?;
        Ok(Table::new(&self.authorizer.backend, bucket.clone(), &settings.document, context.deadline))
    }

    /// The starts of the ids that the caller may list and revoke.
    async fn visible_to(&self, context: &RequestContext, bucket: &BucketName) -> Result<[String; 2], Error> {
        let (principal, caller) = (&context.principal, self.authorizer.caller(context));
        let settings = self.authorizer.settings_for(principal, bucket).await?;
        let (bucket, origin) = (bucket.as_str(), principal.origin());
        let action = Action { bucket, key: "", verb: Verb::Share, size: 0, content_type: None, origin };
        let refused = match (decide(settings.policy(bucket), caller, &action), caller) {
            (Err(Denial::Origin), _) => refusal(caller, &action, Denial::Origin),
            (_, Caller::Admin) => return Ok(Default::default()),
            (_, Caller::User { .. } | Caller::Key { .. }) => return Ok(self.id_starts(principal)),
            (_, Caller::Anonymous) => {
                Error::new(Code::Unauthenticated, "a token is needed to manage share links")
            }
            (_, Caller::Link(_) | Caller::Monitor | Caller::Backup) => {
                Error::new(Code::Forbidden, "this token has no share links")
            }
        };
        Err(self.authorizer.logged(principal, refused))
    }

    /// Errors if a user has too many links, unless an expired one can be deleted.
    async fn make_space(&self, context: &RequestContext, table: &Table<StoredLink>) -> Result<(), Error> {
        if self.authorizer.account(&context.principal).is_none() {
            return Ok(());
        }
        let starts = self.id_starts(&context.principal);
        let now_unix_ms = self.authorizer.backend.clock(&StoredLink::TABLE.name("")?).past_unix_ms;
        let (mut count, mut expired, mut next) = (0, Vec::new(), Some(String::new()));
        while let Some(after) = next {
            let page = self.page(context, table, &starts, &after).await?;
            (count, next) = (count + page.items.len(), page.next_after);
            expired.extend(page.items.into_iter().filter(|share| has_expired(share, now_unix_ms)));
        }
        for share in expired {
            if count < USER_SHARES_MAX {
                break;
            }
            table.end(&StoredLink::new(share, LinkToken::default())).await?;
            count -= 1;
        }
        if count < USER_SHARES_MAX {
            return Ok(());
        }
        let message = format!("a user has at most {USER_SHARES_MAX} share links in a bucket: revoke some");
        Err(self.authorizer.logged(&context.principal, Error::owned(Code::QuotaExceeded, message)))
    }

    async fn page(
        &self,
        context: &RequestContext,
        table: &Table<StoredLink>,
        starts: &[String; 2],
        after: &str,
    ) -> Result<Page<v1::Share>, Error> {
        let mut page = Page { items: Vec::new(), next_after: None };
        for start in BTreeSet::from_iter(starts) {
            let scope = table.key(start);
            if page.next_after.is_none() && (after < &*scope || after.starts_with(&scope)) {
                let more = by_id(table, start, after).await?;
                page.items.extend(more.items);
                page.next_after = more.next_after;
            }
        }
        self.charge(context, page.items.len() / LISTED_PER_OPERATION).map(|()| page)
    }

    fn charge(&self, context: &RequestContext, operations: usize) -> Result<(), Error> {
        let Some(account) = self.authorizer.account(&context.principal) else { return Ok(()) };
        self.limiter.charge(&context.principal, account, operations as u32)
    }

    /// How the ids of a creator's links begin: from feature level 4, and before.
    fn id_starts(&self, principal: &Principal) -> [String; 2] {
        let ids =
            [self.authorizer.pseudonym(principal), principal.identity().map_or(0, |identity| identity.id)];
        ids.map(|id| format!("{id:032x}")[..ID_DIGITS[0]].to_owned())
    }

    fn with_token(&self, bucket: &BucketName, share: v1::Share) -> v1::Share {
        let authenticator = self.authorizer.authenticator.as_ref().filter(|_| !share.creator.is_empty());
        let token = authenticator.map(|authenticator| token_of(&authenticator.data_key(), bucket, &share.id));
        v1::Share { token: token.unwrap_or_default(), ..share }
    }
}

fn has_expired(share: &v1::Share, now_unix_ms: u64) -> bool {
    (1..=now_unix_ms).contains(&share.expires_unix_ms)
}
