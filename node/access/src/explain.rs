//! Says why a request would be allowed or denied.

use std::future::ready;
use std::sync::Arc;

use holdfast_core::access::{
    Action, Authority, Caller, Claims, DEFAULT_ISSUER, Miss, Permit, Rule, Verb, decide, depends_on_acl,
    takes_over,
};
use holdfast_core::error::{Code, Error};
use holdfast_core::ids::{BucketName, ObjectName};
use holdfast_proto::v1;
use node_backend::request::invalid;
use node_settings::bucket_config::parse_bucket_config;
use node_settings::jwt::user_claims;
use tokio::time::Instant;

use crate::authenticator::TOKEN_BYTES_MAX;
use crate::authorizer::Authorizer;
use crate::delegations::check::{lend, split_token};
use crate::principal::Identity;
use crate::refusal::refusal;

pub(crate) async fn explain(
    authorizer: &Authorizer,
    request: v1::ExplainRequest,
    grant: Option<&str>,
    deadline: Instant,
) -> Result<v1::ExplainResponse, Error> {
    let (bucket, verb) = (BucketName::new(&request.bucket)?, request.verb.parse()?);
    let policy = match &request.config {
        Some(config) => parse_bucket_config(config)?,
        None => authorizer.settings.read(deadline).await?.policy(bucket.as_str()).clone(),
    };
    let caller = match caller_of(authorizer, &request, grant).await {
        Err(error) if matches!(error.code, Code::Unauthenticated | Code::Forbidden) => {
            return Ok(v1::ExplainResponse {
                allowed: false,
                lines: vec![format!("denied: {}", error.message)],
            });
        }
        caller => caller?,
    };
    let content_type = Some(&*request.content_type).filter(|given| !given.is_empty());
    let action = Action {
        bucket: bucket.as_str(),
        key: &request.key,
        verb,
        size: request.size,
        content_type,
        origin: None,
    };
    let decision = decide(&policy, &caller, &action);
    let has_acl = match ObjectName::new(&request.bucket, &request.key) {
        Ok(name) if depends_on_acl(&policy, &caller, &action) => {
            Some(is_public(authorizer, name, deadline).await?)
        }
        _ => None,
    };
    let mut lines = vec![match decision {
        _ if has_acl == Some(true) => "allowed by the object's ACL public-read".to_owned(),
        Ok(Permit { rule: Some(at), is_lent: true, .. }) => {
            format!("allowed by the grant, which lends its creator's rule {}", at + 1)
        }
        Ok(Permit { is_lent: true, .. }) => "allowed by the grant, which an access key made".to_owned(),
        Ok(Permit { rule: Some(at), is_own_only: true, .. }) => {
            format!("allowed by rule {}, if the caller owns the object", at + 1)
        }
        Ok(Permit { rule: Some(at), .. }) => format!("allowed by rule {}", at + 1),
        Ok(_) if policy.public_read && verb == Verb::Read => "allowed by public_read".to_owned(),
        Ok(_) if policy.is_public_by_pattern(&action) => "allowed by a [[public]] table".to_owned(),
        Ok(_) if policy.acl.verbs().contains(&verb) => {
            format!("allowed by the bucket's ACL {}", policy.acl.name())
        }
        Ok(_) => "allowed by the token's own scope".to_owned(),
        Err(denial) => format!("denied: {}", refusal(&caller, &action, denial).message),
    }];
    lines.extend(
        policy
            .rules
            .iter()
            .zip(1..)
            .map(|(rule, number)| format!("rule {number}: {}", verdict(rule, &caller, &action))),
    );
    lines.extend(caller.grant().map(|grant| {
        let verdict = match (grant.stands(&policy), grant.spans(&action)) {
            (false, _) => "none of its creator's rules has the verb grant",
            (_, false) => "the request is outside that",
            _ if takes_over(&policy, &caller, &action) => {
                "it replaces nothing where a rule with owner = true covers its user"
            }
            _ => "the request is within that",
        };
        format!("grant: {} of {:?}; {verdict}", grant.role().name(), grant.path.as_str())
    }));
    lines.extend(policy.rules.is_empty().then(|| format!("bucket {bucket} has no rules")));
    lines.extend(
        (has_acl == Some(false)).then(|| "object_acls: this key has no object with a public ACL".to_owned()),
    );
    lines.extend((!authorizer.is_enforced).then(|| "note: this node does not enforce rules".to_owned()));
    Ok(v1::ExplainResponse { allowed: decision.is_ok() || has_acl == Some(true), lines })
}

async fn is_public(authorizer: &Authorizer, name: ObjectName, deadline: Instant) -> Result<bool, Error> {
    match authorizer.backend.head(name, deadline).await {
        Err(error) if error.code == Code::NotFound => Ok(false),
        head => Ok(head?.object().is_some_and(|object| object.is_public())),
    }
}

async fn caller_of(
    authorizer: &Authorizer,
    request: &v1::ExplainRequest,
    grant: Option<&str>,
) -> Result<Caller, Error> {
    let (named, token) = split_token(&request.token);
    let identity = identity_of(authorizer, request, token).await?;
    match grant.map(|id| (&*request.bucket, id)).or(named).or(identity.signed_through()) {
        Some(named) => Ok(lend(authorizer, &identity, named).await?.caller),
        None => Ok(identity.caller.clone()),
    }
}

async fn identity_of(
    authorizer: &Authorizer,
    request: &v1::ExplainRequest,
    token: &str,
) -> Result<Arc<Identity>, Error> {
    let assumed = |caller| Ok(Arc::new(Identity::new(caller, String::new(), Authority::Nobody, None)));
    if !token.is_empty() {
        let authenticator = authorizer
            .authenticator
            .as_ref()
            .ok_or_else(|| invalid("an open cluster verifies no tokens: give claims"))?;
        return authenticator.identify(token, None, |_| ready(Ok(None))).await;
    }
    if request.claims.is_empty() {
        return assumed(Caller::Anonymous);
    }
    let claims = Some(&request.claims)
        .filter(|claims| claims.len() <= TOKEN_BYTES_MAX)
        .and_then(|claims| serde_json::from_str(claims).ok());
    let claims = claims
        .ok_or_else(|| invalid(format!("claims must be a JSON object of at most {TOKEN_BYTES_MAX} bytes")))?;
    let issuer = if request.issuer.is_empty() { DEFAULT_ISSUER } else { &request.issuer };
    assumed(Caller::User { grant: None, issuer: issuer.to_owned(), claims: user_claims(claims) })
}

fn verdict(rule: &Rule, caller: &Caller, action: &Action<'_>) -> String {
    let claims = if let Caller::User { claims, .. } = caller { claims } else { &Claims::new() };
    match rule.judge(caller, action) {
        Ok(_) if rule.owner && action.verb != Verb::Create => {
            "allows it for the caller's own objects".to_owned()
        }
        Ok(_) => "allows it".to_owned(),
        Err(Miss::Issuer(issuer)) => format!("is only for users of the issuer {issuer:?}"),
        Err(Miss::Claim(name)) => format!("needs the claim {name:?} to be one of {:?}", rule.claims[name]),
        Err(Miss::Prefix) => format!("covers only {:?}", rule.prefix.expanded(claims)),
        Err(Miss::Verb) => format!("does not have the verb {}", action.verb.name()),
        Err(Miss::Limit(denial)) => refusal(caller, action, denial).message.into_owned(),
    }
}
