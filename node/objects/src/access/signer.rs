//! Signs URLs, within the rights of their signer.

use holdfast_core::access::{Action, BucketPolicy, Caller, Verb, decide};
use holdfast_core::error::{Code, Error};
use holdfast_core::ids::ObjectName;
use holdfast_proto::v1;

use crate::access::authorizer::Authorizer;
use crate::access::invalid;
use crate::access::link::LinkToken;
use crate::access::settings::parse_verbs;
use crate::context::RequestContext;

/// The lifetime of a signed URL in seconds, by default and at most.
const LINK_S_DEFAULT: u64 = 3600;
const LINK_S_MAX: u64 = 7 * 86_400;

pub(crate) async fn sign(
    authorizer: &Authorizer,
    context: &RequestContext,
    request: v1::SignRequest,
    now_unix_ms: u64,
) -> Result<v1::SignResponse, Error> {
    let v1::SignRequest { bucket, key, mut verbs, expires_in_s, max_size } = request;
    let name = ObjectName::new(&bucket, &key)?;
    if verbs.is_empty() {
        verbs.push(Verb::Read.name().to_owned());
    }
    let wanted = parse_verbs(&verbs)?;
    if expires_in_s > LINK_S_MAX || wanted.contains(&Verb::List) {
        return Err(invalid("a signed URL lasts at most 7 days, and cannot list"));
    }
    let expires_unix_ms = now_unix_ms + 1000 * if expires_in_s == 0 { LINK_S_DEFAULT } else { expires_in_s };
    // Its holder can read it, so a link names its signer only where it must.
    let mut needs_owner = wanted.iter().any(|verb| matches!(verb, Verb::Create | Verb::Replace));
    for verb in &wanted {
        needs_owner |= authorizer.permit(context, &name.bucket, &key, &[*verb]).await?.is_own_only;
    }
    // What an anonymous caller may do needs no token.
    let Some((authenticator, signer)) =
        authorizer.authenticator.as_ref().zip(context.principal.identity.as_ref())
    else {
        return Ok(v1::SignResponse { token: String::new(), expires_unix_ms });
    };
    if matches!(signer.caller, Caller::Link(_)) {
        return Err(authorizer
            .logged(&context.principal, Error::new(Code::Forbidden, "a signed URL cannot sign another")));
    }
    let action =
        |&verb| Action { bucket: &bucket, key: &key, verb, size: 0, content_type: None, origin: None };
    let rests_on_rules =
        wanted.iter().any(|verb| decide(&BucketPolicy::default(), &signer.caller, &action(verb)).is_err());
    let settings = authorizer.settings_for(&context.principal, &name.bucket).await?;
    let rules = settings
        .policy(&bucket)
        .rules
        .iter()
        .filter_map(|rule| Some((rule.id, rule.covers(&signer.caller, &key).ok()? as u32)))
        .collect();
    let link = LinkToken {
        bucket,
        key,
        verbs,
        expires_unix_ms,
        max_size: Some(max_size).filter(|max| *max > 0),
        authority: signer.authority.clone(),
        signer: signer.id.to_be_bytes().into(),
        rests_on_rules,
        rules,
        owner: signer.owner.clone().filter(|_| needs_owner),
    };
    Ok(v1::SignResponse { token: link.sign(&authenticator.data_key), expires_unix_ms })
}
