//! What the node knows of a stored delegation's maker, who may be absent when it moves or changes.

use holdfast_core::access::{Authority, Caller, Delegation};
use node_settings::document::Snapshot;

use crate::authorizer::Authorizer;
use crate::principal::Principal;

/// The delegation as its `creator` would make it at `path` today. `None`: the key or issuer behind it is gone.
pub(crate) fn remake(
    authorizer: &Authorizer,
    settings: &Snapshot,
    asker: &Principal,
    creator: &str,
    delegation: &Delegation,
    path: &str,
) -> Option<Delegation> {
    let authenticator = authorizer.authenticator.as_ref()?;
    authenticator.check_authority(&delegation.authority, &settings.document).ok()?;
    let maker = match &delegation.authority {
        Authority::Root => Caller::Admin,
        Authority::Role(role, _) => role.caller(),
        Authority::Issuer(issuer) => {
            let subject = creator.strip_prefix(&format!("user:{issuer}:"))?;
            let claims = match asker.caller() {
                Caller::User { claims, .. } if asker.owner() == Some(creator) => claims.clone(),
                _ => [("sub".to_owned(), vec![subject.to_owned()])].into(),
            };
            Caller::User { issuer: issuer.clone(), claims, grant: None }
        }
        key => authenticator.key_of(key, &settings.document).ok()?.caller,
    };
    Some(delegation.remade_at(settings.policy(&delegation.bucket), &maker, path))
}
