//! `AssumeRoleWithWebIdentity` and `AssumeRole`. There are no roles: a session has the rights of its user or key.

use std::collections::BTreeMap;

use holdfast_core::access::Caller;
use holdfast_core::error::{Code, Error, Reason};
use http::StatusCode;
use node_objects::{ObjectApi, RequestContext, TemporaryKey};
use s3s::{HttpResponse, S3Error, S3ErrorCode, S3Result, s3_error};

use super::error::{convert, custom};
use super::gate::Whole;
use super::list_metadata::escaped;
use super::{response, time_text};

const NAMESPACE: &str = "https://sts.amazonaws.com/doc/2011-06-15/";
/// SDKs need these, and they restrict nothing. Any other parameter might.
const LABELS: [&str; 5] = ["Version", "RoleArn", "RoleSessionName", "ExternalId", "SourceIdentity"];

pub(crate) async fn answer(api: &ObjectApi, mut request: Whole, request_id: &str) -> S3Result<HttpResponse> {
    let mut fields = BTreeMap::new();
    for (name, value) in form_urlencoded::parse(&request.body)
        .chain(request.parameters.iter().map(|(name, value)| (name.into(), value.into())))
    {
        if !LABELS.contains(&&*name) && fields.insert(name, value).is_some() {
            return Err(bad("ValidationError", "give each parameter once"));
        }
    }
    let [action, jwt, lifetime, policy] =
        ["Action", "WebIdentityToken", "DurationSeconds", "Policy"].map(|name| fields.remove(name));
    let action = action.filter(|name| name == "AssumeRole" || name == "AssumeRoleWithWebIdentity");
    let action = action.ok_or_else(|| {
        bad("InvalidAction", "the only actions are AssumeRoleWithWebIdentity and AssumeRole")
    })?;
    node_env::trail::note(|notes| notes.operation = action.to_string());
    // Go's SDK sends an empty list as an empty value.
    if let Some((name, _)) = fields.iter().find(|(_, value)| !value.is_empty()) {
        return Err(bad("ValidationError", format!("the parameter {name:?} is not supported")));
    }
    let lifetime_s = lifetime
        .map(|text| text.parse().map_err(|_| bad("ValidationError", "DurationSeconds is not a number")))
        .transpose()?;
    let subject = match (action == "AssumeRole", jwt) {
        (true, None) if request.secret.is_some() => String::new(),
        (true, _) => {
            return Err(s3_error!(
                AccessDenied,
                "AssumeRole needs a signature, and takes no WebIdentityToken"
            ));
        }
        (false, jwt) => {
            api.admit(&mut request.principal, Some(jwt.unwrap_or_default().trim()), 0)
                .await
                .map_err(refusal)?;
            let Caller::User { claims, .. } = request.principal.caller() else {
                return Err(bad(
                    "InvalidIdentityToken",
                    "WebIdentityToken must be a JWT of an issuer of this cluster, for a user without the role admin or monitor",
                ));
            };
            format!("<SubjectFromWebIdentityToken>{}</SubjectFromWebIdentityToken>", plain(&claims["sub"][0]))
        }
    };
    let context = RequestContext::new(request.principal);
    let TemporaryKey { id, secret, token, expires_unix_ms } =
        api.assume(&context, lifetime_s, policy.as_deref()).await.map_err(refusal)?;
    let expires = time_text(expires_unix_ms / 1000 * 1000);
    Ok(response(
        "text/xml",
        format!(
            "<{action}Response xmlns=\"{NAMESPACE}\"><{action}Result>{subject}<Credentials><AccessKeyId>{id}</AccessKeyId>\
             <SecretAccessKey>{secret}</SecretAccessKey><SessionToken>{token}</SessionToken><Expiration>{expires}</Expiration></Credentials>\
             <AssumedRoleUser><Arn>arn:aws:sts::000000000000:assumed-role/holdfast/{id}</Arn><AssumedRoleId>{id}</AssumedRoleId></AssumedRoleUser>\
             </{action}Result><ResponseMetadata><RequestId>{request_id}</RequestId></ResponseMetadata></{action}Response>"
        ),
    ))
}

pub(crate) fn error(code: &str, message: &str, request_id: &str) -> String {
    format!(
        "<ErrorResponse xmlns=\"{NAMESPACE}\"><Error><Type>Sender</Type><Code>{code}</Code><Message>{}</Message></Error>\
         <RequestId>{request_id}</RequestId></ErrorResponse>",
        plain(message)
    )
}

fn refusal(error: Error) -> S3Error {
    match error.code {
        Code::Unauthenticated if error.reason == Some(Reason::Expired) => {
            bad("ExpiredTokenException", error.message)
        }
        Code::Unauthenticated => bad("InvalidIdentityToken", error.message),
        Code::Invalid => bad("ValidationError", error.message),
        _ => convert(error, S3ErrorCode::InternalError),
    }
}

fn bad(code: &'static str, message: impl Into<String>) -> S3Error {
    custom(StatusCode::BAD_REQUEST, code, message)
}

fn plain(text: &str) -> String {
    escaped(text).replace(char::is_control, " ")
}
