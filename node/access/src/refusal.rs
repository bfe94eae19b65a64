//! The error that a caller gets for each denial of the access rules.

use holdfast_core::access::{Action, Caller, Denial, Verb};
use holdfast_core::error::{Code, Error, Reason};
use holdfast_core::sometimes;

/// A denial as the caller is told.
pub fn refusal(caller: &Caller, action: &Action<'_>, denial: Denial) -> Error {
    match denial {
        Denial::Origin => sometimes!("a request is refused with Denial::Origin"),
        Denial::NoGrant => sometimes!("a request is refused with Denial::NoGrant"),
        Denial::Website => sometimes!("a request is refused with Denial::Website"),
        Denial::Type => sometimes!("a request is refused with Denial::Type"),
        Denial::Size(_) => sometimes!("a request is refused with Denial::Size"),
    }
    let (verb, name) = (action.verb.name(), format!("{}/{}", action.bucket, action.key));
    let (code, message) = match (denial, caller) {
        (Denial::Origin, _) => (
            Code::Forbidden,
            format!("the page's origin is not among the cors_origins of bucket {}", action.bucket),
        ),
        (Denial::Size(max), _) => (Code::TooLarge(max), format!("{name} may have at most {max} bytes")),
        (Denial::Website, _) => (
            Code::Forbidden,
            format!("bucket {} is a website, so no grant lets a user change its files", action.bucket),
        ),
        (Denial::Type, _) => (
            Code::Forbidden,
            format!("the type {:?} is not allowed for {name}", action.content_type.unwrap_or_default()),
        ),
        (Denial::NoGrant, Caller::User { grant: Some(grant), .. }) => (
            Code::Forbidden,
            format!(
                "neither a rule nor the grant as {} of {} allows this user to {verb} {name}",
                grant.role().name(),
                grant.path.as_str()
            ),
        ),
        (Denial::NoGrant, Caller::Link(link))
            if link.delegation.path.is_folder() && !link.delegation.verbs.contains(&action.verb) =>
        {
            (Code::Forbidden, format!("this link may not {verb} its folder: add a file's name to it"))
        }
        (Denial::NoGrant, Caller::Anonymous) => {
            (Code::Unauthenticated, format!("a token is needed to {verb} {name}"))
        }
        (Denial::NoGrant, Caller::User { claims, .. })
            if claims.values().flatten().any(|value| value.contains('/') && action.key.contains(value)) =>
        {
            (
                Code::Forbidden,
                format!("no rule allows this user to {verb} {name}: a / in a claim is written %2F in keys"),
            )
        }
        (Denial::NoGrant, Caller::User { .. }) => {
            (Code::Forbidden, format!("no rule allows this user to {verb} {name}"))
        }
        (Denial::NoGrant, Caller::Link(link)) if link.delegation.verbs.contains(&Verb::Share) => (
            Code::Forbidden,
            format!("this share link is not for {name}, or its creator may no longer share that"),
        ),
        (Denial::NoGrant, Caller::Link(_)) => {
            (Code::Forbidden, format!("this signed URL may not {verb} {name}"))
        }
        (Denial::NoGrant, Caller::Monitor) => (Code::Forbidden, format!("a monitor may not {verb} {name}")),
        (Denial::NoGrant, _) => (Code::Forbidden, format!("this access key may not {verb} {name}")),
    };
    let error = Error::owned(code, message);
    if denial == Denial::Type { error.because(Reason::ContentType) } else { error }
}
