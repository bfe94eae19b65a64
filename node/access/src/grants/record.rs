//! A grant as it is stored and backed up.

use holdfast_core::access::{Caller, Grant, GrantClaims, Recipient};
use holdfast_core::error::Error;
use holdfast_proto::v1;
use node_settings::document::Snapshot;

use crate::authorizer::Authorizer;
use crate::link::LinkToken;

#[derive(Clone, prost::Message)]
pub(super) struct StoredGrant {
    /// Without an invitation's secret, which is derived from the id.
    #[prost(message, required, tag = "1")]
    pub(super) shown: v1::Grant,
    /// Its creator's authority and rules, and its expiry once it has a recipient.
    #[prost(message, required, tag = "2")]
    pub(super) rights: LinkToken,
}

impl StoredGrant {
    pub(super) fn grant(&self) -> Result<Box<Grant>, Error> {
        let Self { shown, rights } = self;
        Ok(Box::new(Grant {
            bucket: rights.bucket.clone(),
            path: shown.path.clone(),
            role: shown.role.parse()?,
            rules: rights.rules(),
        }))
    }

    /// `None`: it is an open invitation.
    pub(super) fn recipient(&self) -> Option<Recipient> {
        self.shown.to.clone()?.try_into().ok()
    }

    pub(super) fn is_for(&self, caller: &Caller, trusted: &GrantClaims) -> bool {
        let (Caller::User { issuer, claims, .. }, Some(to)) = (caller, self.recipient()) else {
            return false;
        };
        *issuer == self.shown.issuer && trusted.recipients(claims).any(|own| own == to)
    }

    /// Whether the rule, key or issuer behind it is still there.
    pub(super) fn stands(&self, authorizer: &Authorizer, settings: &Snapshot) -> bool {
        self.grant().is_ok_and(|grant| grant.stands(settings.policy(&grant.bucket)))
            && authorizer
                .authenticator
                .as_ref()
                .is_some_and(|it| it.check_authority(&self.rights.authority, &settings.document).is_ok())
    }

    pub(super) fn ends_unix_ms(&self) -> u64 {
        if self.shown.expires_unix_ms == 0 { u64::MAX } else { self.shown.expires_unix_ms }
    }
}
