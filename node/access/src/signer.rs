//! Signs URLs and makes signers, within the rights of their caller.

use holdfast_core::access::{Caller, Delegation, LENT_LIFETIME_S_MAX, SignerTerm, Verb};
use holdfast_core::error::{Code, Error};
use holdfast_core::feature_level::FeatureLevel;
use holdfast_core::ids::{BucketName, KEY_BYTES_MAX, ObjectName};
use holdfast_proto::v1;
use node_backend::request::invalid;
use node_settings::data_key::DataKey;
use node_settings::document::parse_verbs;

use crate::authorizer::Authorizer;
use crate::context::RequestContext;
use crate::link::{LinkToken, parse_view};

/// The lifetime of a signed URL in seconds, by default and at most.
const LINK_S_DEFAULT: u64 = 3600;
const LINK_S_MAX: u64 = 7 * 86_400;
const LINK_VERBS: [Verb; 4] = [Verb::Read, Verb::Create, Verb::Replace, Verb::Delete];

pub async fn sign(
    authorizer: &Authorizer,
    context: &RequestContext,
    request: v1::SignRequest,
    now_unix_ms: u64,
) -> Result<v1::SignResponse, Error> {
    let v1::SignRequest { bucket, key, verbs, expires_in_s, max_size, version, image } = request;
    let (name, view) = (ObjectName::new(&bucket, &key)?, parse_view(&version, &image)?);
    let verbs = if verbs.is_empty() { vec![Verb::Read] } else { parse_verbs(&verbs)? };
    if expires_in_s > LINK_S_MAX || !verbs.iter().all(|verb| LINK_VERBS.contains(verb)) {
        return Err(invalid(
            "a signed URL lasts at most 7 days, and cannot list or share, nor reach old versions",
        ));
    }
    if !view.image.is_empty() && verbs != [Verb::Read] {
        return Err(invalid("a signed URL with image options can only read"));
    }
    let expires_unix_ms = now_unix_ms + 1000 * if expires_in_s == 0 { LINK_S_DEFAULT } else { expires_in_s };
    let mut expires_unix_ms = expires_unix_ms.min(context.principal.key_expires_unix_ms());
    let delegated = delegate(authorizer, context, &name.bucket, &key, &verbs).await?;
    if let Some(grant) = lender(context, delegated.as_ref()) {
        expires_unix_ms =
            expires_unix_ms.min(now_unix_ms + 1000 * LENT_LIFETIME_S_MAX).min(grant.expires_unix_ms);
    }
    let token = delegated.map(|(link, data_key)| {
        let max_size = Some(max_size).filter(|max| *max > 0);
        LinkToken { expires_unix_ms, max_size, ..link }.viewing(&view).sign(&data_key)
    });
    if token.is_some() && !view.image.is_empty() {
        // An older node would serve the original, with its metadata.
        check_level(authorizer)?;
    }
    Ok(v1::SignResponse { token: token.unwrap_or_default(), expires_unix_ms, knows_options: true })
}

pub async fn create_signer(
    authorizer: &Authorizer,
    context: &RequestContext,
    request: v1::CreateSignerRequest,
    now_unix_ms: u64,
) -> Result<v1::CreateSignerResponse, Error> {
    let v1::CreateSignerRequest { bucket, prefix, expires_in_s, window_s } = request;
    if prefix.len() > KEY_BYTES_MAX || prefix.contains(char::is_control) {
        return Err(invalid("a prefix has at most 1024 bytes, and no control characters"));
    }
    let phase = authorizer.pseudonym(&context.principal) as u64;
    let mut term = SignerTerm::new(now_unix_ms, expires_in_s, window_s, phase)?;
    let delegated = delegate(authorizer, context, &BucketName::new(&bucket)?, &prefix, &[Verb::Read]).await?;
    if let Some(grant) = lender(context, delegated.as_ref()) {
        term = SignerTerm::lent(now_unix_ms, expires_in_s, window_s, phase)?;
        term.expires_unix_ms = term.expires_unix_ms.min(grant.expires_unix_ms);
    }
    let SignerTerm { renews_unix_ms, expires_unix_ms } = term;
    let expires_unix_ms = expires_unix_ms.min(context.principal.key_expires_unix_ms());
    let mut response = v1::CreateSignerResponse {
        expires_unix_ms,
        renew_in_ms: renews_unix_ms - now_unix_ms,
        has_folders: authorizer.backend.feature_level() >= FeatureLevel::PINS,
        ..Default::default()
    };
    if let Some((link, data_key)) = delegated {
        check_level(authorizer)?;
        let (grant, secret) = LinkToken { expires_unix_ms, ..link }.grant(&data_key);
        (response.grant, response.secret) = (grant, secret.to_vec().into());
    }
    Ok(response)
}

/// The grant that a new URL depends on.
fn lender<'a>(
    context: &'a RequestContext,
    delegated: Option<&(LinkToken, DataKey)>,
) -> Option<&'a Delegation> {
    context.principal.caller().grant().filter(|_| delegated.is_some_and(|(link, _)| link.through.is_some()))
}

/// Errors unless every node enforces all that a URL can carry.
pub fn check_level(authorizer: &Authorizer) -> Result<(), Error> {
    authorizer.backend.ready()?;
    if authorizer.backend.feature_level() >= FeatureLevel::USAGE {
        return Ok(());
    }
    Err(invalid(
        "signers, share links and signed image options need cluster feature level 3: upgrade every node",
    ))
}

/// Errors unless every node knows grants and folder links.
pub fn check_level_4(authorizer: &Authorizer) -> Result<(), Error> {
    authorizer.backend.ready()?;
    if authorizer.backend.feature_level() >= FeatureLevel::PINS {
        return Ok(());
    }
    Err(invalid("grants and folder links need cluster feature level 4: upgrade every node"))
}

/// Errors unless every node knows that a link or grant can change.
pub fn check_level_5(authorizer: &Authorizer, feature: &str) -> Result<(), Error> {
    authorizer.backend.ready()?;
    if authorizer.backend.feature_level() >= FeatureLevel::MERGE {
        return Ok(());
    }
    Err(invalid(format!("{feature} needs cluster feature level 5: upgrade every node")))
}

/// The caller's right to `verbs` on a key or prefix, for a URL to carry. Errors unless it has them all. `None`: the caller has
/// no token, so the URL needs none.
pub async fn delegate(
    authorizer: &Authorizer,
    context: &RequestContext,
    bucket: &BucketName,
    key: &str,
    verbs: &[Verb],
) -> Result<Option<(LinkToken, DataKey)>, Error> {
    // Its holder can read it, so a link names its signer only where it must.
    let mut needs_owner =
        verbs.iter().any(|verb| matches!(verb, Verb::Create | Verb::Replace | Verb::Delete));
    let mut is_lent = false;
    for verb in verbs {
        let permit = authorizer.permit(context, bucket, key, &[*verb]).await?;
        needs_owner |= permit.is_own_only;
        is_lent |= permit.is_lent;
    }
    if is_lent && verbs.iter().any(|verb| matches!(verb, Verb::Share | Verb::Grant)) {
        return Err(authorizer.logged(
            &context.principal,
            Error::new(Code::Forbidden, "a grant's rights cannot be shared further"),
        ));
    }
    let Some((authenticator, signer)) =
        authorizer.authenticator.as_ref().zip(context.principal.identity.as_ref())
    else {
        return Ok(None);
    };
    if matches!(signer.caller, Caller::Link(_)) {
        return Err(authorizer
            .logged(&context.principal, Error::new(Code::Forbidden, "a signed URL cannot sign another")));
    }
    let settings = authorizer.settings_for(&context.principal, bucket).await?;
    let mut link = LinkToken {
        bucket: bucket.to_string(),
        key: key.to_owned(),
        verbs: verbs.iter().map(|verb| verb.name().to_owned()).collect(),
        authority: signer.authority.to_string(),
        signer: authorizer.pseudonym(&context.principal).to_be_bytes().into(),
        owner: signer.owner.clone().filter(|_| needs_owner),
        through: signer.through.clone().filter(|_| is_lent),
        ..LinkToken::default()
    };
    link.set_rules(Delegation::rules_of(
        settings.policy(bucket.as_str()),
        &signer.caller,
        bucket.as_str(),
        key,
        verbs,
    ));
    if authorizer.backend.feature_level() >= FeatureLevel::PINS {
        link.seal_owner(&authenticator.data_key());
    }
    Ok(Some((link, authenticator.data_key())))
}
