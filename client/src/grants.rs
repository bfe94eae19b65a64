//! Grants: files and folders that are shared with other users, who reach them [through](Client::through) the grant.

use std::time::Duration;

use holdfast_core::access::{Recipient, Role};
use holdfast_core::term::Version;
use holdfast_proto::v1;
use holdfast_proto::v1::grants_client::GrantsClient;

use crate::access::{ExplainRequest, Explanation, changed};
use crate::client::Client;
use crate::error::Error;
use crate::keyless::call;
use crate::urls::whole_seconds;

/// A node lists grants, or writes three registers, before it answers.
pub(crate) const GRANT_WORK_MS: u64 = 2_000;

/// Whom a grant is for, and what it allows.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct GrantOptions {
    /// `None`: an invitation, for the first user who accepts it within 7 days.
    pub to: Option<Recipient>,
    /// What the recipient may do.
    pub role: Role,
    /// At most ten years.
    pub expires_in: Option<Duration>,
    /// A viewer reads the file only while it has the bytes of this version, which must be current.
    pub pin: Option<Version>,
    /// The recipient's. Default: the caller's own, or `default` for an access key.
    pub issuer: Option<String>,
}

/// One grant or open invitation.
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Grant {
    /// It is not secret.
    pub id: String,
    /// A folder if it ends with `/`, otherwise a file.
    pub path: String,
    /// What the recipient may do.
    pub role: Role,
    /// `None`: an open invitation.
    pub to: Option<Recipient>,
    /// The recipient's.
    pub issuer: String,
    /// As an object's owner.
    pub creator: String,
    /// The creator's verified address.
    pub creator_email: Option<String>,
    /// That of the user who accepted the invitation.
    pub accepted_email: Option<String>,
    /// When it was made.
    pub created_unix_ms: u64,
    /// `None`: never.
    pub expires_unix_ms: Option<u64>,
    /// See [`GrantOptions::pin`].
    pub pinned: bool,
    /// The secret for [`Client::accept_grant`]. Only the creator of an open invitation gets it.
    pub invitation: Option<String>,
}

/// A client's caller, as a bucket sees it.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct WhoAmI {
    /// `anonymous`, `user`, `key`, `link`, `monitor`, `backup` or `admin`.
    pub kind: String,
    /// The owner of the objects that it puts.
    pub owner: Option<String>,
    /// The name of a user's issuer.
    pub issuer: Option<String>,
    /// A user's `sub`.
    pub user: Option<String>,
    /// Only if the bucket trusts addresses, and this one is verified.
    pub email: Option<String>,
    /// Why a user has no `email`, although the bucket trusts addresses. The sentence names the claim.
    pub email_problem: Option<String>,
    /// The groups whose grants it receives.
    pub groups: Vec<Recipient>,
    /// Of its token.
    pub expires_unix_ms: Option<u64>,
    /// `false`: everybody may do everything.
    pub enforced: bool,
}

impl GrantOptions {
    /// For this recipient, until it is revoked.
    pub fn to(to: Recipient, role: Role) -> Self {
        Self { to: Some(to), ..Self::invitation(role) }
    }

    /// For an invitation.
    pub fn invitation(role: Role) -> Self {
        Self { to: None, role, expires_in: None, pin: None, issuer: None }
    }
}

impl Client {
    /// Shares a file, or a folder if `path` ends with `/`. Needs the verb `grant`, and those of the role.
    pub async fn grant(&self, bucket: &str, path: &str, options: GrantOptions) -> Result<Grant, Error> {
        let request = v1::CreateGrantRequest {
            request_id: self.request_id(),
            bucket: bucket.to_owned(),
            path: path.to_owned(),
            role: options.role.name().to_owned(),
            to: options.to.map(Into::into),
            expires_in_s: whole_seconds(options.expires_in)?,
            pin_version: options.pin.map(|version| version.to_text()).unwrap_or_default(),
            issuer: options.issuer.unwrap_or_default(),
        };
        Grant::from_wire(changed(call!(self, GrantsClient, create, request, GRANT_WORK_MS))?)
    }

    /// Makes this user an invitation's recipient. Errors with `Forbidden` if it is used, expired or revoked.
    pub async fn accept_grant(&self, bucket: &str, invitation: &str) -> Result<Grant, Error> {
        let request = v1::AcceptGrantRequest { bucket: bucket.to_owned(), invitation: invitation.to_owned() };
        Grant::from_wire(changed(call!(self, GrantsClient, accept, request, GRANT_WORK_MS))?)
    }

    /// Everybody's grants on paths under `prefix`, the oldest first. Needs the verb `grant` there.
    pub async fn grants(&self, bucket: &str, prefix: &str) -> Result<Vec<Grant>, Error> {
        self.list_grants(bucket, prefix, false).await
    }

    /// The grants for this user on paths under `prefix`, the oldest first.
    pub async fn received_grants(&self, bucket: &str, prefix: &str) -> Result<Vec<Grant>, Error> {
        self.list_grants(bucket, prefix, true).await
    }

    /// Changes a grant's role. Its id and expiry stay. Errors with `NotFound` if it has ended.
    pub async fn set_grant_role(&self, bucket: &str, id: &str, role: Role) -> Result<Grant, Error> {
        let request = v1::SetGrantRoleRequest {
            request_id: self.request_id(),
            bucket: bucket.to_owned(),
            id: id.to_owned(),
            role: role.name().to_owned(),
        };
        Grant::from_wire(changed(call!(self, GrantsClient, set_role, request, GRANT_WORK_MS))?)
    }

    /// Ends a grant on every node. `false`: there was none, perhaps because an earlier attempt of this call revoked it.
    pub async fn revoke_grant(&self, bucket: &str, id: &str) -> Result<bool, Error> {
        let request = v1::RevokeGrantRequest { bucket: bucket.to_owned(), id: id.to_owned() };
        Ok(changed(call!(self, GrantsClient, revoke, request, GRANT_WORK_MS))?.revoked)
    }

    /// As [`Self::explain`], for a request through a grant.
    pub async fn explain_grant(&self, request: ExplainRequest, id: &str) -> Result<Explanation, Error> {
        let request = v1::ExplainGrantRequest { request: Some(request), id: id.to_owned() };
        call!(self, GrantsClient, explain, request, 0)
    }

    /// Who this client's token stands for.
    pub async fn whoami(&self, bucket: &str) -> Result<WhoAmI, Error> {
        let who = call!(self, GrantsClient, who_am_i, v1::WhoAmIRequest { bucket: bucket.to_owned() }, 0)?;
        Ok(WhoAmI {
            kind: who.kind,
            owner: given(who.owner),
            issuer: given(who.issuer),
            user: given(who.user),
            email: given(who.email),
            email_problem: given(who.email_problem),
            groups: who.groups.into_iter().filter_map(|group| group.try_into().ok()).collect(),
            expires_unix_ms: given(who.expires_unix_ms),
            enforced: who.enforced,
        })
    }

    /// The settings that a deploy must check, for the CLI. `None`: the caller may not deploy, or the node is older than 0.4.0.
    #[doc(hidden)]
    pub async fn site_settings(&self, bucket: &str) -> Result<Option<v1::SiteSettings>, Error> {
        let who = call!(self, GrantsClient, who_am_i, v1::WhoAmIRequest { bucket: bucket.to_owned() }, 0)?;
        Ok(who.site)
    }

    async fn list_grants(&self, bucket: &str, prefix: &str, received: bool) -> Result<Vec<Grant>, Error> {
        let (mut grants, mut next) = (Vec::new(), Some(String::new()));
        while let Some(page_token) = next {
            let request =
                v1::ListGrantsRequest { bucket: bucket.to_owned(), prefix: prefix.to_owned(), page_token };
            let page = if received {
                call!(self, GrantsClient, received, request, GRANT_WORK_MS)?
            } else {
                call!(self, GrantsClient, list, request, GRANT_WORK_MS)?
            };
            grants.extend(page.grants);
            next = given(page.next_page_token);
        }
        grants.sort_by_key(|grant| grant.created_unix_ms);
        grants.into_iter().map(Grant::from_wire).collect()
    }
}

impl Grant {
    pub(crate) fn from_wire(grant: v1::Grant) -> Result<Self, Error> {
        Ok(Self {
            id: grant.id,
            path: grant.path,
            role: grant.role.parse()?,
            to: grant.to.map(Recipient::try_from).transpose()?,
            issuer: grant.issuer,
            creator: grant.creator,
            creator_email: given(grant.creator_email),
            accepted_email: given(grant.accepted_email),
            created_unix_ms: grant.created_unix_ms,
            expires_unix_ms: given(grant.expires_unix_ms),
            pinned: grant.pinned,
            invitation: given(grant.invitation),
        })
    }
}

impl std::fmt::Debug for Grant {
    /// Without the invitation, which is a credential.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Grant")
            .field("id", &self.id)
            .field("path", &self.path)
            .field("to", &self.to)
            .finish_non_exhaustive()
    }
}

fn given<T: Default + PartialEq>(value: T) -> Option<T> {
    (value != T::default()).then_some(value)
}
