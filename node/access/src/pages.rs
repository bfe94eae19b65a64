//! Which web pages may administer a cluster that asks for no key. Any site that its operator visits can call it.

use holdfast_core::access::{Caller, KeyRights};
use holdfast_core::error::{Code, Error};
use node_backend::backend::Backend;
use node_settings::bucket_config::Origin;

use crate::principal::Principal;

pub(crate) const FOREIGN_PAGE: Error = Error::new(
    Code::Forbidden,
    "a web page may not administer the cluster without an admin key: list its origin in the nodes' --admin-origins",
);

/// The setting `admin-origins`.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct AdminOrigins(Vec<String>);

impl AdminOrigins {
    /// From origins, or `*`.
    pub fn parse(texts: &[String]) -> Result<Self, String> {
        let texts = texts.iter().map(|text| text.trim()).filter(|text| !text.is_empty());
        let origins = texts.map(|text| text.parse().map(|Origin(origin)| origin));
        origins.collect::<Result<_, String>>().map(Self).map_err(|cause| format!("admin-origins: {cause}"))
    }

    /// Browsers send `Sec-Fetch-Site` only over HTTPS and to localhost, so DNS rebinding cannot pass for the console.
    pub(crate) fn is_foreign(&self, principal: &Principal, cluster: &dyn Backend) -> bool {
        let is_trusted = |origin| {
            self.0.iter().any(|listed| listed == origin || listed == "*") || cluster.advertises(origin)
        };
        !(principal.is_same_origin
            || *principal.caller() == Caller::Admin
            || principal.origin.as_deref().is_none_or(is_trusted))
    }
}

/// The rights of a foreign page where access is open: every object, within `cors_origins`.
pub(crate) fn foreign_page() -> Caller {
    Caller::Key(KeyRights::all())
}
