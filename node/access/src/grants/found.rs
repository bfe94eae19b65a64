//! The grant that a request names. Nothing is cached, so the first request after a revocation is refused on every node.

use std::sync::Arc;

use holdfast_core::access::{Caller, Link};
use holdfast_core::error::{Code, Error};
use holdfast_core::hash_tree::Hash;
use holdfast_core::ids::BucketName;
use node_backend::deadline::soon;
use node_settings::document::Snapshot;
use node_settings::store::FRESH_FOR;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::record::StoredGrant;
use super::store::GrantStore;
use crate::authorizer::Authorizer;
use crate::principal::Identity;

/// A bucket, and a grant's id.
type Named<'a> = (&'a str, &'a str);

/// The grant in `hfa_BUCKET_ID_TOKEN`, and the token proper.
pub(crate) fn split_token(token: &str) -> (Option<Named<'_>>, &str) {
    let split = || {
        let (bucket, rest) = token.strip_prefix("hfa_")?.split_once('_')?;
        rest.split_once('_').map(|(id, token)| (Some((bucket, id)), token))
    };
    split().unwrap_or((None, token))
}

impl Identity {
    /// The grant through which its URL was signed.
    pub(crate) fn signed_through(&self) -> Option<Named<'_>> {
        let Caller::Link(link) = &self.caller else { return None };
        Some((&link.bucket, self.through.as_ref()?))
    }
}

#[derive(Debug)]
pub(crate) struct FoundGrant {
    stored: StoredGrant,
    /// When the latest read that found it began.
    at: Mutex<Instant>,
}

impl FoundGrant {
    /// The identity with the grant's rights. Errors with `Forbidden`, since a fresh token would not help.
    pub(crate) async fn lend(
        authorizer: &Authorizer,
        identity: &Identity,
        named: Named<'_>,
    ) -> Result<Identity, Error> {
        let (mut lent, at) = (identity.clone(), Mutex::new(Instant::now()));
        let slot = match &mut lent.caller {
            Caller::User { grant, .. } => grant,
            Caller::Link(Link { grant, .. }) if identity.signed_through() == Some(named) => grant,
            _ => return Err(Error::new(Code::Forbidden, "only a signed-in user can use a grant")),
        };
        let found = Self { stored: read(authorizer, named).await?, at };
        found.check(authorizer, &identity.caller, &*authorizer.settings.current().await?)?;
        *slot = Some(found.stored.grant()?);
        Ok(Identity { through: Some(named.1.to_owned()), grant: Some(Arc::new(found)), ..lent })
    }

    /// Of the only body that it reads, if it is pinned.
    pub(crate) fn hash(&self) -> Option<Hash> {
        let shown = &self.stored.shown;
        shown.pinned.then(|| hex::FromHex::from_hex(&shown.pinned_hash).unwrap_or_default())
    }

    /// Looks it up again for a transfer or watch that is still running.
    pub(crate) async fn confirm(
        &self,
        authorizer: &Authorizer,
        caller: &Caller,
        settings: &Snapshot,
    ) -> Result<(), Error> {
        let now = Instant::now();
        if now >= *self.at.lock() + FRESH_FOR {
            read(authorizer, (&self.stored.rights.bucket, &self.stored.shown.id)).await?;
            self.check(authorizer, caller, settings)?;
            *self.at.lock() = now;
        }
        Ok(())
    }

    fn check(&self, authorizer: &Authorizer, caller: &Caller, settings: &Snapshot) -> Result<(), Error> {
        let (stored, policy) = (&self.stored, settings.policy(&self.stored.rights.bucket));
        let is_recipient = match caller {
            // Its signer was, as long as the bucket trusts the claim.
            Caller::Link(_) => stored.recipient().is_some_and(|to| policy.grants.checked(to).is_ok()),
            _ => stored.is_for(caller, &policy.grants),
        };
        let why = if !is_recipient {
            "this grant is for another user or group, or for an address that this user has not verified"
        } else if stored.ends_unix_ms() <= authorizer.backend.ambient().unix_ms() {
            "the grant has expired"
        } else if !stored.stands(authorizer, settings) {
            "the rule, key or issuer behind this grant is gone"
        } else {
            return Ok(());
        };
        Err(Error::new(Code::Forbidden, why))
    }
}

async fn read(authorizer: &Authorizer, (bucket, id): Named<'_>) -> Result<StoredGrant, Error> {
    let store =
        GrantStore { backend: &authorizer.backend, bucket: BucketName::new(bucket)?, deadline: soon() };
    store.get(id).await?.0.ok_or(Error::new(Code::Forbidden, "the grant was revoked"))
}
