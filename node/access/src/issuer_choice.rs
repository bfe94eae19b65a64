//! Finds the issuer whose keys must have signed a JWT. `holdfast_core::access::choose_issuer` decides.

use holdfast_core::access::{NoIssuer, choose_issuer};
use holdfast_core::error::Error;
use node_backend::request::unauthenticated;
use node_settings::document::Document;
use node_settings::issuer::StoredIssuer;
use serde_json::Value;

/// The issuer, with its name, of a token whose `claims` are not verified yet.
pub(crate) fn issuer_of<'a>(
    claims: &Value,
    document: &'a Document,
) -> Result<(&'a str, &'a StoredIssuer), Error> {
    let same_url = document.issuers.iter().filter(|(_, issuer)| claims["iss"] == issuer.url);
    let candidates =
        Vec::from_iter(same_url.flat_map(|(name, issuer)| {
            issuer.audiences().map(|audience| (name.as_str(), audience.as_str()))
        }));
    let audiences = match &claims["aud"] {
        Value::Array(several) => Vec::from_iter(several.iter().filter_map(Value::as_str)),
        one => Vec::from_iter(one.as_str()),
    };
    let name = choose_issuer(&candidates, &audiences, claims["azp"].as_str()).map_err(|cause| match cause {
        NoIssuer::Unknown => {
            unauthenticated("the token's issuer is not configured: see `holdfast issuer set`")
        }
        NoIssuer::Audience(_) if claims.get("aud").is_none() => {
            unauthenticated("the token lacks the claim aud")
        }
        NoIssuer::Audience(accepted) => {
            let quoted = Vec::from_iter(accepted.iter().map(|audience| format!("{audience:?}")));
            unauthenticated(format!("the token's audience is not {}", quoted.join(" or ")))
        }
        NoIssuer::Ambiguous(first, second) => unauthenticated(format!(
            "the token's audiences match the issuers {first} and {second}: request a token for one of them"
        )),
    })?;
    let issuer = &document.issuers[name];
    if let Some(client) = claims.get("azp")
        && !issuer.accepts_client(client.as_str().unwrap_or_default())
    {
        return Err(unauthenticated(format!(
            "the token's azp names another client than the audiences of the issuer {name}, which has roles or serves the console"
        )));
    }
    Ok((name, issuer))
}
