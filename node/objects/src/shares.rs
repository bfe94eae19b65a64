//! Share links: URLs that read one object or folder until they are revoked. Each use looks its link up, so a revocation needs no wait.

use std::collections::BTreeSet;
use std::sync::Arc;

use holdfast_core::access::{Action, Caller, Denial, Verb, View, decide};
use holdfast_core::error::{Code, Error};
use holdfast_core::feature_level::FeatureLevel;
use holdfast_core::ids::{BucketName, ObjectName, OpId};
use holdfast_core::record::Record;
use holdfast_proto::v1;
use node_access::admission::limiter::Limiter;
use node_access::authenticator::lasting_authority;
use node_access::authorizer::{Authorizer, refusal};
use node_access::context::RequestContext;
use node_access::link::{LinkToken, parse_view};
use node_access::principal::Principal;
use node_access::share_store::{Page, ShareStore, has_expired, key_of, token_of};
use node_access::signer::{check_level, check_level_4, delegate};
use node_backend::page_token::{decode_page_token, encode_page_token};
use node_backend::request::{VERSION_GONE, invalid};

use crate::images::check_resizable;

/// Of one user in one bucket: a page of a listing. Requests in flight can exceed it. Access keys have no limit.
const USER_SHARES_MAX: usize = 1000;
const LIFETIME_S_MAX: u64 = 3653 * 86_400;
/// The hex digits of an id: of its creator, of its request, and random ones.
const ID_DIGITS: [usize; 3] = [20, 12, 12];
/// So many listed links count as one operation.
const LISTED_PER_OPERATION: usize = 50;

/// The calls on share links.
pub struct Shares {
    store: ShareStore,
    authorizer: Arc<Authorizer>,
    limiter: Arc<Limiter>,
}

impl Shares {
    pub(crate) fn new(store: ShareStore, authorizer: Arc<Authorizer>, limiter: Arc<Limiter>) -> Self {
        Self { store, authorizer, limiter }
    }

    /// The background worker that deletes expired links.
    pub fn sweeper(&self) -> impl Future<Output = ()> + use<> {
        self.store.clone().sweep()
    }

    /// Its step for grants, which the simulator takes without waiting an hour. Answers how many of their registers remain.
    pub async fn sweep_grants(&self) -> Result<usize, Error> {
        node_access::grants::sweep(&self.store.0).await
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
            v1::CreateShareRequest { request_id, bucket, key, expires_in_s, ..Default::default() },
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
        let (authorizer, principal, backend) = (&self.authorizer, &context.principal, &self.store.0);
        // First, because no rule can have the verb before that.
        check_level(authorizer)?;
        let (folder, lists) = (folder.is_some(), folder == Some(true));
        let verbs = Vec::from_iter([Verb::Share, Verb::Read].into_iter().chain(lists.then_some(Verb::List)));
        let delegated = delegate(authorizer, context, &name.bucket, &key, &verbs).await?;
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
        if let Some(share) = self.store.made_before(&key_of(&name.bucket, &start), context.deadline).await? {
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
        self.make_space(context, &name.bucket).await?;
        let expires = (expires_in_s > 0).then(|| self.store.0.ambient().unix_ms() + 1000 * expires_in_s);
        let expires = Some(expires.unwrap_or(u64::MAX).min(principal.key_expires_unix_ms()))
            .filter(|at| *at < u64::MAX);
        // Without an authority, a link that was made while access was open opens nothing later.
        let rights = delegated.map(|(rights, _)| rights).unwrap_or_default();
        let authority = principal.identity().map(lasting_authority).unwrap_or_default();
        let rights = LinkToken {
            authority,
            hash,
            is_folder: folder,
            expires_unix_ms: expires.unwrap_or(u64::MAX),
            ..rights
        }
        .viewing(&view);
        let share = v1::Share {
            id: start + &blake3::hash(&self.store.0.fresh_upload_id().to_bytes()).to_hex()[..ID_DIGITS[2]],
            key,
            version: rights.version.clone(),
            pinned,
            folder,
            lists,
            image: view.image.to_query(),
            creator: principal.owner().unwrap_or_default().to_owned(),
            expires_unix_ms: expires.unwrap_or(0),
            ..v1::Share::default()
        };
        let share = self.store.insert(&name.bucket, &share, &rights, context.deadline).await?;
        Ok(self.with_token(&name.bucket, share))
    }

    /// Errors unless the caller may share the object in this view.
    async fn shared_object(
        &self,
        context: &RequestContext,
        name: &ObjectName,
        view: &View,
    ) -> Result<Record, Error> {
        let (authorizer, backend) = (&self.authorizer, &self.store.0);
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
        let scope = key_of(&bucket, &starts[1]);
        let after = match &*request.page_token {
            "" => String::new(),
            token => decode_page_token(&scope, &request.prefix, "", token)?,
        };
        let Page { shares, next_after } = self.page(context, &bucket, &starts, &after).await?;
        let now_unix_ms = self.store.0.ambient().unix_ms();
        let shares = shares
            .into_iter()
            .filter(|(_, share)| share.key.starts_with(&request.prefix) && !has_expired(share, now_unix_ms))
            .map(|(_, share)| self.with_token(&bucket, share));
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
        let is_digit = |byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
        if id.len() != ID_DIGITS.iter().sum::<usize>() || !id.bytes().all(is_digit) {
            return Err(invalid("not the id of a share link: pass one exactly as it was returned"));
        }
        if !visible.iter().any(|start| id.starts_with(start)) {
            let found = self.store.page(&key_of(&bucket, &id), "", context.deadline).await?.shares;
            let Some((_, share)) = found.first() else {
                return Ok(v1::RevokeShareResponse { revoked: false });
            };
            if !self.authorizer.has(context, &bucket, &share.key, Verb::Grant).await? {
                let refusal = Error::new(
                    Code::Forbidden,
                    "only its creator, an admin key or a holder of the verb grant may revoke a share link",
                );
                return Err(self.authorizer.logged(principal, refusal));
            }
        }
        let revoked = self.store.remove(&key_of(&bucket, &id), context.deadline).await?;
        if revoked && visible[0].is_empty() {
            principal.log_action("revoke share link", &format!("{bucket} {id}"));
        }
        Ok(v1::RevokeShareResponse { revoked })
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
    async fn make_space(&self, context: &RequestContext, bucket: &BucketName) -> Result<(), Error> {
        if self.authorizer.account(&context.principal).is_none() {
            return Ok(());
        }
        let (starts, now_unix_ms) = (self.id_starts(&context.principal), self.store.past_unix_ms()?);
        let (mut count, mut expired, mut next) = (0, Vec::new(), Some(String::new()));
        while let Some(after) = next {
            let page = self.page(context, bucket, &starts, &after).await?;
            (count, next) = (count + page.shares.len(), page.next_after);
            expired.extend(page.shares.into_iter().filter(|(_, share)| has_expired(share, now_unix_ms)));
        }
        for (key, _) in &expired {
            if count < USER_SHARES_MAX {
                break;
            }
            self.store.remove(key, context.deadline).await?;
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
        bucket: &BucketName,
        starts: &[String; 2],
        after: &str,
    ) -> Result<Page, Error> {
        let mut page = Page { shares: Vec::new(), next_after: None };
        for scope in BTreeSet::from_iter(starts.iter().map(|start| key_of(bucket, start))) {
            if page.next_after.is_none() && (after < &*scope || after.starts_with(&scope)) {
                let more = self.store.page(&scope, after, context.deadline).await?;
                page.shares.extend(more.shares);
                page.next_after = more.next_after;
            }
        }
        if let Some(account) = self.authorizer.account(&context.principal) {
            self.limiter.charge(
                &context.principal,
                account,
                (page.shares.len() / LISTED_PER_OPERATION) as u32,
            )?;
        }
        Ok(page)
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
