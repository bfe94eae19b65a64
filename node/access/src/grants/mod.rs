//! Grants: files and folders that are shared with other users. This file has the calls that change them.

mod listing;
mod role;

use std::sync::Arc;

use holdfast_core::access::{
    Action, Backing, Caller, Claims, DEFAULT_ISSUER, Denial, GrantClaims, Recipient, Role, Verb, decide,
};
use holdfast_core::condition::Condition;
use holdfast_core::error::{Code, Error};
use holdfast_core::ids::{BucketName, ObjectName, OpId};
use holdfast_core::sometimes;
use holdfast_proto::v1;
use node_backend::request::{VERSION_GONE, invalid, object_of};
use node_backend::system_rows::Scan;
use node_settings::data_key::DataKey;
use node_settings::document::Snapshot;
use prost::Message as _;

use crate::admission::limiter::Limiter;
use crate::authenticator::lasting_authority;
use crate::authorizer::Authorizer;
use crate::context::RequestContext;
use crate::delegations::{Import, Row as _, StoredGrant, Table};
use crate::link::{LinkToken, parse_view};
use crate::refusal::refusal;
use crate::signer::{check_level_4, delegate};
use crate::standby::check_sharing;

const ID_DIGITS: usize = StoredGrant::ID_DIGITS;
/// Of one user in one bucket. Requests in flight can exceed it. Access keys have no limit.
const USER_GRANTS_MAX: usize = 1000;
/// With those that have ended, and wait for the sweep.
const USER_REGISTERS_MAX: usize = 5 * USER_GRANTS_MAX;
/// So many counted grants are charged as one operation.
const COUNTED_PER_OPERATION: usize = 50;
const LIFETIME_S_MAX: u64 = 3653 * 86_400;
const INVITATION_MS: u64 = 7 * 86_400_000;
const INVITATION_PREFIX: &str = "hfi_";

/// One caller's calls on the grants of one bucket.
pub struct Grants<'a> {
    authorizer: &'a Authorizer,
    limiter: &'a Limiter,
    context: &'a RequestContext,
    settings: Arc<Snapshot>,
    store: Table<StoredGrant>,
}

impl<'a> Grants<'a> {
    /// Errors if the bucket does not allow the caller's page.
    pub async fn for_call(
        authorizer: &'a Authorizer,
        limiter: &'a Limiter,
        context: &'a RequestContext,
        bucket: &str,
    ) -> Result<Self, Error> {
        let name = BucketName::new(bucket)?;
        let settings = authorizer.settings_for(&context.principal, &name).await?;
        let store = Table::new(&authorizer.backend, name, &settings.document, context.deadline);
        let (caller, origin) = (authorizer.caller(context), context.principal.origin());
        let action = Action { bucket, key: "", verb: Verb::Grant, size: 0, content_type: None, origin };
        if decide(settings.policy(bucket), caller, &action) == Err(Denial::Origin) {
            return Err(authorizer.logged(&context.principal, refusal(caller, &action, Denial::Origin)));
        }
        Ok(Self { authorizer, limiter, context, settings, store })
    }

    pub async fn create(&self, request: v1::CreateGrantRequest) -> Result<v1::Grant, Error> {
        let (name, pin) =
            (ObjectName::new(&request.bucket, &request.path)?, parse_view(&request.pin_version, "")?.version);
        // An outdated cache would refuse an issuer or a claim that has been configured since.
        let bucket = &self.store.bucket;
        self.authorizer.settings_for_write(self.context, bucket).await?;
        let confirmed = Self::for_call(self.authorizer, self.limiter, self.context, bucket.as_str()).await?;
        let mut stored = confirmed.draft(request).await?;
        let id = &stored.shown.id;
        if self.store.get(id).await?.unchanged == Condition::IfAbsent {
            if !stored.shown.path.ends_with('/') {
                let record =
                    self.authorizer.backend.head(name, self.context.deadline).await.map_err(|error| {
                        match error.code {
                            Code::NotFound => Error::new(
                                Code::NotFound,
                                "there is no such file; a folder's path ends with /",
                            ),
                            _ => error,
                        }
                    })?;
                match pin {
                    Some(version) if version != record.version => return Err(VERSION_GONE),
                    Some(_) => stored.shown.pinned_hash = hex::encode(object_of(&record)?.hash),
                    None => {}
                }
            }
            self.check_count(&id[..ID_DIGITS / 2]).await?;
            if self.store.insert(&stored).await? {
                self.log("create grant", &stored);
                return Ok(self.shown(stored));
            }
        }
        sometimes!("a repeated request finds its grant");
        let made = self
            .store
            .get(id)
            .await?
            .row
            .ok_or_else(|| self.forbid("the grant of this request was revoked"))?;
        Ok(self.shown(made))
    }

    pub async fn accept(&self, request: v1::AcceptGrantRequest) -> Result<v1::Grant, Error> {
        let (issuer, claims) = self.user()?;
        check_sharing(&self.settings.document, &self.store.bucket)?;
        let id = request.invitation.split('_').nth(1).unwrap_or_default();
        if !self
            .authorizer
            .authenticator
            .as_ref()
            .is_some_and(|it| it.data_key().has_made(&request.invitation, |key| self.invitation(key, id)))
        {
            return Err(invalid("not an invitation to this bucket: check that it was copied completely"));
        }
        loop {
            let read = self.store.get(id).await?;
            let mut stored = match read.row.clone() {
                None => Err("the invitation was revoked, or has expired"),
                Some(stored) if stored.expires_unix_ms() <= self.now_unix_ms() => {
                    Err("the invitation has expired")
                }
                Some(stored) if self.is_recipient(&stored) => {
                    return Ok(stored.shown);
                }
                Some(stored) if stored.shown.to.is_some() => Err("another user has accepted this invitation"),
                Some(stored) if stored.shown.issuer != issuer => {
                    Err("the invitation is for the users of another issuer")
                }
                Some(stored) if self.is_creator(&stored) => {
                    Err("this is your own invitation: send it to somebody else")
                }
                Some(stored) if !self.stands(&stored) => {
                    Err("the rule or key behind this invitation is gone")
                }
                Some(stored) => Ok(stored),
            }
            .map_err(|why| self.forbid(why))?;
            stored.shown.to = self.trusted().recipients(claims).next().map(Into::into);
            stored.shown.accepted_email = self.email();
            stored.shown.expires_unix_ms = stored.rights.expires_unix_ms;
            self.charge(3).await?;
            if self.store.replace(&read, &stored).await? {
                self.log("accept grant", &stored);
                return Ok(stored.shown);
            }
            sometimes!("an invitation changes while it is accepted");
        }
    }

    pub async fn revoke(&self, request: v1::RevokeGrantRequest) -> Result<v1::RevokeGrantResponse, Error> {
        self.check_manager()?;
        let Some(stored) = self.store.read(&request.id).await?.row else {
            return Ok(v1::RevokeGrantResponse::default());
        };

        if !self.is_named(&stored)
            && !self.is_creator(&stored)
            && !self.store.is_managed_by(self.authorizer, self.context, &stored).await?
        {
            return Err(self.forbid(
                "only its creator, its named recipient or a holder of the verb grant may revoke a grant",
            ));
        }
        self.store.end(&stored).await?;
        self.log("revoke grant", &stored);
        Ok(v1::RevokeGrantResponse { revoked: true })
    }

    pub async fn import(&self, request: v1::ImportGrantsRequest) -> Result<v1::ImportGrantsResponse, Error> {
        let v1::ImportGrantsRequest { records, prefix, dry_run, .. } = request;
        let restored =
            self.store.import(self.authorizer, self.context, Import { records, prefix, dry_run }).await?;
        if !dry_run {
            restored.iter().for_each(|stored| self.log("restore grant", stored));
        }
        Ok(v1::ImportGrantsResponse { restored: restored.into_iter().map(|stored| stored.shown).collect() })
    }

    /// The grant that a request asks for, without its pin. Errors unless it is within the caller's own rights.
    async fn draft(&self, request: v1::CreateGrantRequest) -> Result<StoredGrant, Error> {
        let (principal, hash) = (&self.context.principal, blake3::hash(&request.encode_to_vec()));
        let v1::CreateGrantRequest { request_id, bucket, path, role, to, expires_in_s, pin_version, issuer } =
            request;
        check_level_4(self.authorizer)?;
        let (role, pinned): (Role, _) = (role.parse()?, !pin_version.is_empty());
        let verbs = Vec::from_iter([Verb::Grant].into_iter().chain(role.verbs(&path)));
        let delegated = delegate(self.authorizer, self.context, &self.store.bucket, &path, &verbs).await?;
        let Some(((LinkToken { rests_on_rules, rules, .. }, _), creator)) =
            delegated.zip(principal.identity()).filter(|_| self.authorizer.is_enforced)
        else {
            return Err(invalid(
                "grants need a cluster that enforces access: here everybody may do everything",
            ));
        };
        OpId::from_slice(&request_id).map_err(|_| invalid("request_id must have 16 bytes"))?;
        if expires_in_s > LIFETIME_S_MAX {
            return Err(invalid("a grant expires within ten years, or never"));
        }
        if pinned && (role != Role::Viewer || path.ends_with('/')) {
            return Err(invalid("only a viewer's grant on a file can be pinned"));
        }
        let to = to.map(|to| self.trusted().checked(to.try_into()?)).transpose()?;
        let now = self.now_unix_ms();
        let ends = principal.key_expires_unix_ms().min(if expires_in_s == 0 {
            u64::MAX
        } else {
            now + 1000 * expires_in_s
        });
        let expires_unix_ms = if ends == u64::MAX { 0 } else { ends };
        let stored = StoredGrant {
            shown: v1::Grant {
                id: format!(
                    "{:016x}{}",
                    self.authorizer.pseudonym(principal) as u64,
                    &hash.to_hex()[..ID_DIGITS / 2]
                ),
                role: role.name().to_owned(),
                expires_unix_ms: if to.is_some() { expires_unix_ms } else { ends.min(now + INVITATION_MS) },
                to: to.map(Into::into),
                issuer: self.issuer(&issuer)?,
                creator: principal.actor().to_owned(),
                creator_email: self.email(),
                created_unix_ms: now,
                path,
                pinned,
                ..v1::Grant::default()
            },
            rights: LinkToken {
                bucket,
                authority: lasting_authority(creator).to_string(),
                rests_on_rules,
                rules,
                expires_unix_ms,
                ..LinkToken::default()
            },
            ..StoredGrant::default()
        };
        if self.is_named(&stored) {
            return Err(invalid("you cannot share with yourself"));
        }
        let settings = self.authorizer.settings.last_known();
        let policy = settings.policy(self.store.bucket.as_str());
        role::check_website(policy, role)?;
        if stored.delegation()?.backing(policy) != Backing::All {
            return Err(self.forbid(
                "a grant needs all its verbs from the key's own scope, or from rules without owner = true; a rule with claims must have the verb grant itself",
            ));
        }
        Ok(stored)
    }

    /// The issuer of a new grant's recipient.
    fn issuer(&self, given: &str) -> Result<String, Error> {
        let own = if let Caller::User { issuer, .. } = self.context.principal.caller() {
            Some(&**issuer)
        } else {
            None
        };
        match if given.is_empty() { own.unwrap_or(DEFAULT_ISSUER) } else { given } {
            name if own.is_some_and(|own| own != name) => {
                Err(self.forbid("users share only with users of their own issuer"))
            }
            name if self.settings.document.issuers.contains_key(name) => Ok(name.to_owned()),
            _ => Err(invalid("the recipient's issuer is not configured: see `holdfast issuer list`")),
        }
    }

    /// Errors if a user, whose ids begin so, has too many grants.
    async fn check_count(&self, start: &str) -> Result<(), Error> {
        if self.authorizer.account(&self.context.principal).is_none() {
            return Ok(());
        }
        let mut rows = Scan::new(&self.store.backend, self.store.key(start));
        let mut live = 0;
        let mut all = 0;
        while let Some((.., head)) = rows.next().await? {
            live += usize::from(StoredGrant::ends_unix_ms(&head) > self.now_unix_ms());
            all += 1;
        }
        self.charge(3 + all / COUNTED_PER_OPERATION).await?;
        let message = match (live, all) {
            (USER_GRANTS_MAX.., _) => {
                format!("a user has at most {USER_GRANTS_MAX} grants in a bucket: revoke some")
            }
            (_, USER_REGISTERS_MAX..) => {
                "too many of this user's grants have ended recently: try again in two hours".to_owned()
            }
            _ => return Ok(()),
        };
        Err(self.authorizer.logged(&self.context.principal, Error::owned(Code::QuotaExceeded, message)))
    }

    async fn charge(&self, operations: usize) -> Result<(), Error> {
        let Some(account) = self.authorizer.account(&self.context.principal) else { return Ok(()) };
        self.limiter.pace(&self.context.principal, account, operations as u32).await
    }

    /// Errors unless the caller is a user or key, and the bucket's grants can change.
    fn check_manager(&self) -> Result<(), Error> {
        if !matches!(self.authorizer.caller(self.context), Caller::Admin | Caller::Key { .. }) {
            self.user()?;
        }
        check_sharing(&self.settings.document, &self.store.bucket)
    }

    /// The caller's issuer and claims.
    fn user(&self) -> Result<(&str, &Claims), Error> {
        let code = match self.context.principal.caller() {
            Caller::User { issuer, claims, .. } => return Ok((issuer, claims)),
            Caller::Anonymous => Code::Unauthenticated,
            _ => Code::Forbidden,
        };
        Err(self
            .authorizer
            .logged(&self.context.principal, Error::new(code, "this call needs a signed-in user")))
    }

    /// The caller's verified address, or nothing.
    fn email(&self) -> String {
        let Caller::User { claims, .. } = self.context.principal.caller() else { return String::new() };
        self.trusted()
            .email_of(claims)
            .filter(|address| self.trusted().checked(Recipient::Email(address.clone())).is_ok())
            .unwrap_or_default()
    }

    fn trusted(&self) -> &GrantClaims {
        &self.settings.policy(self.store.bucket.as_str()).grants
    }

    fn is_recipient(&self, stored: &StoredGrant) -> bool {
        let policy = self.settings.policy(self.store.bucket.as_str());
        stored.delegation().is_ok_and(|grant| grant.is_for(policy, self.context.principal.caller()))
    }

    /// Whether the rule, key or issuer behind the grant is still there.
    fn stands(&self, stored: &StoredGrant) -> bool {
        let Ok(grant) = stored.delegation() else { return false };
        let Some(authenticator) = &self.authorizer.authenticator else { return false };
        grant.stands(self.settings.policy(&grant.bucket))
            && authenticator.check_authority(&grant.authority, &self.settings.document).is_ok()
    }

    /// Whether the caller is its only recipient.
    fn is_named(&self, stored: &StoredGrant) -> bool {
        self.is_recipient(stored) && !matches!(stored.recipient(), Some(Recipient::Group { .. }))
    }

    fn is_creator(&self, stored: &StoredGrant) -> bool {
        self.context.principal.owner() == Some(&stored.shown.creator)
    }

    /// Another holder of `grant` may lack the verbs that an invitation would give it.
    fn shown(&self, stored: StoredGrant) -> v1::Grant {
        let invitation = self
            .authorizer
            .authenticator
            .as_ref()
            .map(|it| self.invitation(&it.data_key(), &stored.shown.id))
            .filter(|_| stored.shown.to.is_none() && self.is_creator(&stored));
        v1::Grant { invitation: invitation.unwrap_or_default(), ..stored.shown }
    }

    fn invitation(&self, key: &DataKey, id: &str) -> String {
        let mac = key.mac("holdfast invitation", self.store.key(id).as_bytes());
        format!("{INVITATION_PREFIX}{id}_{}", &mac.to_hex()[..32])
    }

    fn now_unix_ms(&self) -> u64 {
        self.authorizer.backend.ambient().unix_ms()
    }

    fn forbid(&self, why: &'static str) -> Error {
        self.authorizer.logged(&self.context.principal, Error::new(Code::Forbidden, why))
    }

    fn log(&self, action: &str, stored @ StoredGrant { shown, .. }: &StoredGrant) {
        if self.context.principal.account().is_none() || self.authorizer.may_log() {
            let to = stored.recipient().map_or("an invitation".to_owned(), |to| to.to_string());
            self.context.principal.log_action(
                action,
                &format!("{}: {to} as {} of {}/{}", shown.id, shown.role, self.store.bucket, shown.path),
            );
        }
    }
}
