//! Changes a grant's role in place, so that its id, invitation and expiry stay.

use holdfast_core::access::{Backing, BucketPolicy, Role, Verb};
use holdfast_core::error::{Code, Error};
use holdfast_core::ids::OpId;
use holdfast_proto::v1;
use node_backend::request::invalid;

use super::Grants;
use crate::delegations::maker::remake;
use crate::delegations::{Row as _, StoredGrant};
use crate::signer::{check_level_5, delegate};

/// A grant remembers so many requests. That is more changes than anybody makes while a copy of one is delayed.
const REQUESTS_MAX: usize = 16;

impl Grants<'_> {
    pub async fn set_role(&self, request: v1::SetGrantRoleRequest) -> Result<v1::Grant, Error> {
        self.check_manager()?;
        check_level_5(self.authorizer, "changing a grant's role")?;
        let role: Role = request.role.parse()?;
        OpId::from_slice(&request.request_id).map_err(|_| invalid("request_id must have 16 bytes"))?;
        loop {
            let read = self.store.get(&request.id).await?;
            let is_live =
                |stored: &StoredGrant| stored.expires_unix_ms() > self.now_unix_ms() && !stored.is_ending();
            let live = read.row.clone().filter(is_live);
            let mut stored = live.ok_or(Error::new(
                Code::NotFound,
                "there is no such grant: it was revoked, or has expired",
            ))?;
            if !self.is_creator(&stored)
                && !self.authorizer.has(self.context, &self.store.bucket, stored.path(), Verb::Grant).await?
            {
                return Err(
                    self.forbid("only its creator or a holder of the verb grant may change a grant's role")
                );
            }
            if stored.role_requests.iter().any(|known| *known == request.request_id) {
                return Ok(self.shown(stored));
            }
            role.name().clone_into(&mut stored.shown.role);
            if role == Role::Editor {
                self.back_editor(&mut stored).await?;
            }
            stored.role_requests.push(request.request_id.to_vec());
            if stored.role_requests.len() > REQUESTS_MAX {
                stored.role_requests.remove(0);
            }
            self.charge(2).await?;
            if self.store.replace(&read, &stored).await? {
                self.log("change grant", &stored);
                return Ok(self.shown(stored));
            }
        }
    }

    /// Gives the grant its creator's present rules. Errors unless both the caller and the creator could make it.
    async fn back_editor(&self, stored: &mut StoredGrant) -> Result<(), Error> {
        if self.is_named(stored) {
            return Err(self.forbid("you cannot make yourself an editor"));
        }
        let grant = stored.delegation()?;
        let verbs = [&[Verb::Grant], &*grant.verbs].concat();
        delegate(self.authorizer, self.context, &self.store.bucket, stored.path(), &verbs).await?;
        if stored.shown.pinned {
            return Err(invalid("a pinned grant can only view: revoke it, and share the file without a pin"));
        }
        let settings = self.authorizer.settings.last_known();
        let policy = settings.policy(&grant.bucket);
        check_website(policy, Role::Editor)?;
        let caller = self.authorizer.caller(self.context);
        let remade_at = |path: &str| {
            remake(self.authorizer, &settings, &self.context.principal, &stored.shown.creator, &grant, path)
                .filter(|remade| remade.backing(policy) == Backing::All)
                .filter(|remade| remade.held_by(policy, caller) == Backing::All)
                .filter(|remade| remade.is_within_limits_of(policy, caller))
        };
        let Some(remade) = remade_at(&stored.shown.path) else {
            return Err(self.forbid("the grant's creator and the caller both need an editor's verbs, from rules without owner = true, and the caller's limits on types, sizes and quota must be as wide as the creator's"));
        };
        if let Some(pending) = &mut stored.pending
            && let Some(path) = pending.destination()
        {
            let refusal = "the grant is moving to a folder where it cannot be an editor's";
            pending.set_rules(&remade_at(path).ok_or_else(|| self.forbid(refusal))?);
        }
        stored.rights.set_rules(remade.rules);
        Ok(())
    }
}

/// Errors if a grant with this role would let a user write a website's pages.
pub(super) fn check_website(policy: &BucketPolicy, role: Role) -> Result<(), Error> {
    if policy.website.is_some() && role == Role::Editor {
        return Err(invalid(
            "a website's bucket cannot have editors, since their files would run as its pages: keep those in another bucket",
        ));
    }
    Ok(())
}
