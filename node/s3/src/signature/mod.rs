//! Verifies AWS signatures on a request as it was sent, with `ring`'s HMAC. Only then may it be [normalized](super::normalize),
//! which is why s3s does not do this: see `docs/decisions/s3-signatures.md`.

mod v2;
mod v4;

use std::time::Duration;

use holdfast_core::error::Reason;
use http::header::AUTHORIZATION;
use http::{HeaderMap, Uri, request};
use node_objects::{ObjectApi, Principal, S3Key};
use s3s::{S3Error, S3ErrorCode, S3Result, s3_error};

use super::error::OrS3 as _;
use super::form::Fields;
use super::parameters::Parameters;
use super::{S3Options, is_form, text};

pub(crate) use v4::{Chain, SigningKeys};

/// S3's limits on the clock skew and on the lifetime of a presigned request.
const SKEW_S_MAX: u64 = 900;
const PRESIGNED_S_MAX: u64 = 7 * 86_400;
const SESSION_TOKEN: &str = "x-amz-security-token";
/// The error codes of a failed authentication.
pub(crate) const REFUSALS: [&str; 5] =
    ["InvalidToken", "ExpiredToken", "InvalidAccessKeyId", "SignatureDoesNotMatch", "RequestTimeTooSkewed"];

/// Checks the signature of one request.
#[derive(Clone, Copy)]
pub(crate) struct Verifier<'a> {
    pub(crate) sender: &'a Principal,
    /// `s3` or `sts`.
    pub(crate) service: &'static str,
    /// Set where a request or form is verified.
    pub(crate) session_token: Option<&'a str>,
    pub(crate) api: &'a ObjectApi,
    pub(crate) options: &'a S3Options,
    pub(crate) signing_keys: &'a SigningKeys,
    pub(crate) now_unix_s: u64,
}

/// A valid signature.
pub(crate) struct Signed {
    pub(crate) key: S3Key,
    /// How long its URL still lasts.
    pub(crate) lifetime: Option<Duration>,
    /// What the signatures of the body's chunks continue.
    pub(crate) chain: Option<Box<Chain>>,
}

/// Whether a request claims an AWS signature, outside a form. If so, the [`Verifier`] refuses it unless that is valid.
pub(crate) fn is_signed(uri: &Uri, headers: &HeaderMap) -> bool {
    let has = |start| uri.query().is_some_and(|query| query.rsplit('&').any(|pair| pair.starts_with(start)));
    headers.get(AUTHORIZATION).is_some_and(|value| value.as_bytes().starts_with(b"AWS"))
        || has("X-Amz-Signature=")
        || has("Signature=") && has("AWSAccessKeyId=")
}

impl Verifier<'_> {
    /// `None`: it has no signature outside a form. `host_bucket`: the bucket that its host names.
    pub(crate) async fn request(
        &self,
        parts: &request::Parts,
        query: &Parameters,
        host_bucket: Option<&str>,
    ) -> S3Result<Option<Signed>> {
        let [v4_url, v2_url] = ["X-Amz-Signature", "Signature"].map(|name| query.get(name).is_some());
        let others = [v4_url, v2_url, is_form(&parts.method, &parts.headers)]
            .into_iter()
            .filter(|is_used| *is_used)
            .count();
        if others + parts.headers.get_all(AUTHORIZATION).iter().count() > 1 {
            return Err(s3_error!(InvalidArgument, "only one authentication mechanism is allowed"));
        }
        let in_query = || Some(query.iter().find(|(name, _)| name.eq_ignore_ascii_case(SESSION_TOKEN))?.1);
        let this =
            &Verifier { session_token: text(&parts.headers, SESSION_TOKEN).or_else(in_query), ..*self };
        let signed = match text(&parts.headers, "authorization") {
            None if v4_url => v4::url(this, parts, query).await,
            None if v2_url => v2::url(this, parts, query, host_bucket).await,
            None => return Ok(None),
            Some(value) if value.starts_with("AWS4-") => v4::header(this, parts, query, value).await,
            Some(value) if let Some(value) = value.strip_prefix("AWS ") => {
                v2::header(this, parts, query, host_bucket, value).await
            }
            Some(_) => Err(s3_error!(
                InvalidArgument,
                "S3 needs an AWS signature; bearer tokens work at /o/BUCKET/KEY"
            )),
        };
        signed.map(Some)
    }

    /// The signature of a form's policy. `None`: the form is anonymous.
    pub(crate) async fn form(&self, fields: &Fields) -> S3Result<Option<Signed>> {
        let this = &Verifier { session_token: fields.get(SESSION_TOKEN), ..*self };
        match ["x-amz-signature", "signature", "x-amz-credential", "awsaccesskeyid"]
            .map(|name| fields.get(name).is_some())
        {
            [true, ..] | [_, false, true, _] => v4::form(this, fields).await.map(Some),
            [false, false, false, false] => Ok(None),
            _ => v2::form(this, fields).await.map(Some),
        }
    }

    async fn key(&self, id: &str) -> S3Result<S3Key> {
        let key = self.api.s3_key_for(id, self.sender).await.or_s3()?;
        if let (None, Some(token)) = (&key, self.session_token) {
            return self.api.session_key(id, token).map_err(|error| {
                let code = if error.reason == Some(Reason::Expired) {
                    S3ErrorCode::ExpiredToken
                } else {
                    S3ErrorCode::InvalidToken
                };
                S3Error::with_message(code, error.message)
            });
        }
        key.ok_or_else(|| {
            s3_error!(InvalidAccessKeyId, "there is no access key with this id: see `holdfast key list`")
        })
    }
}

/// Of a presigned URL, from the seconds that it claims.
fn lifetime(seconds: Option<i64>) -> S3Result<Duration> {
    match seconds {
        Some(..=0) => Err(s3_error!(AccessDenied, "Request has expired")),
        Some(seconds) if seconds.unsigned_abs() <= PRESIGNED_S_MAX => {
            Ok(Duration::from_secs(seconds.unsigned_abs()))
        }
        _ => {
            Err(s3_error!(AuthorizationQueryParametersError, "a presigned URL lasts at most 604800 seconds"))
        }
    }
}

fn skewed() -> S3Error {
    s3_error!(RequestTimeTooSkewed, "the request's date is missing or over 15 minutes off")
}

fn mismatch() -> S3Error {
    s3_error!(
        SignatureDoesNotMatch,
        "Check the secret key: it is the key's token or imported secret, or on an open cluster the access key id itself. A proxy \
         must not change the Host header or the path. Version 2 also signs the Content-Type."
    )
}
