//! The check of every delegation, signed or stored, and the recheck of a stored one during a long request.
//!
//! No row is cached, so the first request after a revocation is refused on every node.

use std::sync::Arc;

use holdfast_core::access::{Caller, Delegation, Lapse, Link, Verb};
use holdfast_core::error::{Code, Error, Reason};
use holdfast_core::feature_level::FeatureLevel;
use holdfast_core::ids::BucketName;
use node_backend::deadline::soon;
use node_settings::document::Snapshot;
use node_settings::store::FRESH_FOR;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::pending::PendingMove;
use super::{Row, StoredGrant, StoredLink, Table};
use crate::authenticator::Authenticator;
use crate::authorizer::Authorizer;
use crate::principal::Identity;

/// A bucket, and a grant's id.
type Named<'a> = (&'a str, &'a str);

/// A stored delegation that a request uses.
#[derive(Debug)]
pub(crate) struct InUse {
    pub(crate) id: String,
    pub(crate) delegation: Arc<Delegation>,
    /// When the latest read of its row began.
    read_at: Mutex<Instant>,
    /// Lets the items of a batch share one read.
    rechecking: tokio::sync::Mutex<()>,
}

/// The grant in `hfa_BUCKET_ID_TOKEN`, and the token proper.
pub(crate) fn split_token(token: &str) -> (Option<Named<'_>>, &str) {
    let split = || {
        let (bucket, rest) = token.strip_prefix("hfa_")?.split_once('_')?;
        rest.split_once('_').map(|(id, token)| (Some((bucket, id)), token))
    };
    split().unwrap_or((None, token))
}

/// Errors unless `holder` may use the delegation. A grant is refused with `Forbidden`, since a fresh token would not help.
pub(crate) fn check(
    authenticator: &Authenticator,
    settings: &Snapshot,
    delegation: &Delegation,
    holder: &Caller,
    now_unix_ms: u64,
) -> Result<(), Error> {
    const STRANGER: &str =
        "this grant is for another user or group, or for an address that this user has not verified";
    let gone = || Error::new(Code::Forbidden, "the rule, key or issuer behind this grant is gone");
    delegation.check(settings.policy(&delegation.bucket), holder, now_unix_ms).map_err(
        |lapse| match lapse {
            Lapse::Audience => Error::new(Code::Forbidden, STRANGER),
            Lapse::Rules => gone(),
            Lapse::Expired => {
                let code = if delegation.is_grant() { Code::Forbidden } else { Code::Unauthenticated };
                Error::owned(code, format!("the {} has expired", noun(delegation))).because(Reason::Expired)
            }
        },
    )?;
    let vouched = authenticator.check_authority(&delegation.authority, &settings.document);
    vouched.map_err(|error| if delegation.is_grant() { gone() } else { error })
}

/// Names a delegation's kind in messages and logs.
pub(crate) fn noun(delegation: &Delegation) -> &'static str {
    if delegation.is_grant() {
        StoredGrant::NOUN
    } else if delegation.verbs.contains(&Verb::Share) {
        StoredLink::NOUN
    } else {
        "signed URL"
    }
}

/// The identity with the rights of the grant that it names.
pub(crate) async fn lend(
    authorizer: &Authorizer,
    identity: &Identity,
    named: Named<'_>,
) -> Result<Identity, Error> {
    const NO_USER: Error = Error::new(Code::Forbidden, "only a signed-in user can use a grant");
    let mut lent = identity.clone();
    let slot = match &mut lent.caller {
        Caller::User { grant, .. } => grant,
        Caller::Link(Link { grant, .. }) if identity.signed_through() == Some(named) => grant,
        _ => return Err(NO_USER),
    };
    let authenticator = authorizer.authenticator.as_ref().ok_or(NO_USER)?;
    let settings = authorizer.settings.current().await?;
    let (_, grant) = InUse::find::<StoredGrant>(authenticator, &settings, named).await?;
    check(
        authenticator,
        &settings,
        &grant.delegation,
        &identity.caller,
        authorizer.backend.ambient().unix_ms(),
    )?;
    *slot = Some(grant.delegation.clone());
    lent.through = Some(grant.id.clone());
    lent.tags_uploads = authorizer.backend.feature_level() >= FeatureLevel::MERGE;
    lent.stored = Some(Arc::new(grant));
    Ok(lent)
}

impl Identity {
    /// The grant through which its URL was signed.
    pub(crate) fn signed_through(&self) -> Option<Named<'_>> {
        let Caller::Link(link) = &self.caller else { return None };
        Some((&link.delegation.bucket, self.through.as_ref()?))
    }
}

impl InUse {
    /// Reads a row. Errors if it was revoked.
    pub(crate) async fn find<R: Row>(
        authenticator: &Authenticator,
        settings: &Snapshot,
        (bucket, id): Named<'_>,
    ) -> Result<(R, Self), Error> {
        let read_at = Mutex::new(Instant::now());
        let table =
            Table::<R>::new(&authenticator.backend, BucketName::new(bucket)?, &settings.document, soon());
        let revoked =
            || Error::owned(R::REFUSAL, format!("the {} was revoked", R::NOUN)).because(Reason::Revoked);
        let read = table.get(id).await?;
        if read.is_suspended && read.row.as_ref().and_then(R::pending).is_some_and(PendingMove::is_delete) {
            return Err(Error::owned(R::REFUSAL, format!("the {} has ended with its folder", R::NOUN))
                .because(Reason::Revoked));
        }
        if read.is_suspended {
            let advice = "if that was interrupted, its owner must repeat it";
            let message = format!("the {} is suspended while its folder is renamed: {advice}", R::NOUN);
            return Err(Error::owned(Code::Forbidden, message).because(Reason::Suspended));
        }
        let row = read.row.ok_or_else(revoked)?;
        let delegation = Arc::new(row.delegation()?);
        Ok((row, Self { id: id.to_owned(), delegation, read_at, rechecking: Default::default() }))
    }

    pub(crate) fn is_fresh(&self) -> bool {
        self.read_at.lock().elapsed() < FRESH_FOR
    }

    /// Errors if the row has changed before this call. It is for a write, for a request that has waited in a queue, and for a
    /// running transfer or watch.
    pub(crate) async fn recheck(
        &self,
        authenticator: &Authenticator,
        settings: &Snapshot,
        holder: &Caller,
    ) -> Result<(), Error> {
        let called_at = Instant::now();
        let _alone = self.rechecking.lock().await;
        if *self.read_at.lock() >= called_at {
            return Ok(());
        }
        let named = (&*self.delegation.bucket, &*self.id);
        let is_grant = self.delegation.is_grant();
        let latest = if is_grant {
            Self::find::<StoredGrant>(authenticator, settings, named).await?.1
        } else {
            Self::find::<StoredLink>(authenticator, settings, named).await?.1
        };
        // A download that began before its URL expired may finish.
        let now_unix_ms = if is_grant { authenticator.backend.ambient().unix_ms() } else { 0 };
        check(authenticator, settings, &latest.delegation, holder, now_unix_ms)?;
        if latest.delegation != self.delegation {
            let message =
                format!("the {} has moved or changed during this request: retry", noun(&self.delegation));
            return Err(Error::owned(Code::Unavailable, message).because(Reason::Changed));
        }
        *self.read_at.lock() = latest.read_at.into_inner();
        Ok(())
    }
}
