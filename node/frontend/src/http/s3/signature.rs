//! Authentication: the rules on signatures that s3s 0.14 lacks, and the step from an access key id to a principal.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use http::header::AUTHORIZATION;
use http::{HeaderMap, HeaderName, HeaderValue, Uri, request};
use node_objects::{ObjectApi, Principal};
use s3s::access::{S3Access, S3AccessContext};
use s3s::auth::{S3Auth, SecretKey};
use s3s::{S3Error, S3Result, s3_error};

use super::checksum::Digests;
use super::error::OrS3 as _;
use super::intake::Intake;
use super::{is_form, parameters, text, unsupported};

/// S3's limits on the clock skew and on the lifetime of a presigned request.
pub(super) const SKEW_S_MAX: u32 = 900;
pub(super) const PRESIGNED_S_MAX: u32 = 7 * 86_400;
/// The error codes of a failed authentication.
pub(super) const REFUSALS: [&str; 3] =
    ["InvalidAccessKeyId", "SignatureDoesNotMatch", "RequestTimeTooSkewed"];

/// The first is part of the signature anyway, and CloudFront adds the second.
const MAY_BE_UNSIGNED: [&str; 2] = ["x-amz-content-sha256", "x-amz-cf-id"];
/// Parameters of a presigned URL that belong to its signature.
const OF_SIGNATURE: [&str; 8] = [
    "algorithm",
    "content-sha256",
    "credential",
    "date",
    "expires",
    "security-token",
    "signature",
    "signedheaders",
];
/// Far more than a request has use for, and far fewer than a header map holds.
const PARAMETERS_MAX: usize = 200;

/// Whether a request claims an AWS signature, outside a form. If so, [`guard`] or s3s refuses it unless that is valid.
pub(super) fn is_signed(uri: &Uri, headers: &HeaderMap) -> bool {
    let has = |wanted| parameters(uri).any(|(name, _)| name == wanted);
    headers.get(AUTHORIZATION).is_some_and(|value| value.as_bytes().starts_with(b"AWS"))
        || has("X-Amz-Signature")
        || has("Signature") && has("AWSAccessKeyId")
}

/// The longest that a presigned URL can still last.
pub(super) fn lifetime(uri: &Uri, now_unix_s: u64) -> Option<Duration> {
    let seconds = parameters(uri).filter_map(|(name, value)| match &*name {
        "X-Amz-Expires" => value.parse().ok(),
        "Expires" => value.parse().ok().map(|at: u64| at.saturating_sub(now_unix_s)),
        _ => None,
    });
    seconds.min().map(Duration::from_secs)
}

/// Runs before s3s sees a request.
pub(super) fn guard(parts: &mut request::Parts, allows_sigv2: bool, now_unix_s: u64) -> S3Result {
    let parameter = |wanted| parameters(&parts.uri).find(|(name, _)| name == wanted).map(|(_, value)| value);
    let (v4_url, v2_url) = (parameter("X-Amz-Signature").is_some(), parameter("Signature").is_some());
    let headers = &parts.headers;
    // s3s routes by a repeated parameter, but leaves it out of a V2 signature.
    let mut names = BTreeSet::new();
    if !parameters(&parts.uri).all(|(name, _)| names.insert(name) && names.len() <= PARAMETERS_MAX) {
        return Err(s3_error!(InvalidArgument, "a URL has at most {PARAMETERS_MAX} parameters, each once"));
    }
    let others =
        [v4_url, v2_url, is_form(&parts.method, headers)].into_iter().filter(|is_used| *is_used).count();
    if others + headers.get_all(AUTHORIZATION).iter().count() > 1 {
        return Err(s3_error!(InvalidArgument, "only one authentication mechanism is allowed"));
    }
    // s3s leaves other values out of the signature.
    if let Some((name, _)) = headers.iter().find(|(_, value)| str::from_utf8(value.as_bytes()).is_err()) {
        return Err(s3_error!(InvalidArgument, "the header {name} is not UTF-8"));
    }
    let authorization = text(headers, "authorization");
    let v4_header = authorization.filter(|value| value.starts_with("AWS4-"));
    if let Some(value) = v4_header {
        let [_, rest] = value.split("SignedHeaders=").collect::<Vec<_>>()[..] else {
            return Err(s3_error!(AuthorizationHeaderMalformed));
        };
        // For the service `sts`, s3s reads the body before it verifies the signature.
        if value.contains("/sts/aws4_request") {
            return Err(s3_error!(
                AuthorizationHeaderMalformed,
                "the credential's service must be s3: STS is not supported"
            ));
        }
        check_signed(headers, rest.split(',').next().unwrap_or_default())?;
    } else if text(headers, "x-amz-content-sha256").is_some_and(|value| value.starts_with("STREAMING")) {
        // s3s would store the chunk framing.
        return Err(s3_error!(NotImplemented, "an aws-chunked body needs a SigV4 Authorization header"));
    } else if v4_url {
        check_lifetime(parameter("X-Amz-Expires").and_then(|text| text.parse().ok()))?;
        check_signed(headers, &parameter("X-Amz-SignedHeaders").unwrap_or_default())?;
    } else if authorization.is_some_and(|value| !value.starts_with("AWS ")) {
        return Err(s3_error!(
            InvalidArgument,
            "S3 needs an AWS signature; bearer tokens work at /o/BUCKET/KEY"
        ));
    } else if (v2_url || authorization.is_some()) && !allows_sigv2 {
        return Err(sigv2_refused());
    } else if (v2_url || authorization.is_some())
        && ["retention", "legal-hold"].into_iter().any(|name| parameter(name).is_some())
    {
        return Err(s3_error!(
            InvalidRequest,
            "locks need Signature Version 4: Version 2 does not sign their parameters"
        ));
    } else if v2_url {
        check_lifetime(
            parameter("Expires")
                .and_then(|text| text.parse().ok())
                .map(|at: i64| at.saturating_sub_unsigned(now_unix_s)),
        )?;
    } else if authorization.is_some() {
        let date =
            text(headers, "x-amz-date").or(text(headers, "date")).unwrap_or_default().replace("+0000", "GMT");
        let date =
            httpdate::parse_http_date(&date).ok().and_then(|date| date.duration_since(UNIX_EPOCH).ok());
        if date.is_none_or(|date| date.as_secs().abs_diff(now_unix_s) > SKEW_S_MAX.into()) {
            return Err(s3_error!(
                RequestTimeTooSkewed,
                "the request's date is missing or over 15 minutes off"
            ));
        }
    }
    let signed =
        [authorization.unwrap_or_default(), &parameter("X-Amz-SignedHeaders").unwrap_or_default()].concat();
    super::conditions::drop_unparsable(&mut parts.headers, &signed);
    if v4_url || v2_url { lift_parameters(parts) } else { Ok(()) }
}

pub(super) fn sigv2_refused() -> S3Error {
    s3_error!(
        InvalidRequest,
        "Signature Version 2 is off. Please use AWS4-HMAC-SHA256 (boto3: signature_version='s3v4'), or start the nodes with --s3-sigv2"
    )
}

fn check_lifetime(seconds: Option<i64>) -> S3Result {
    match seconds {
        Some(..=0) => Err(s3_error!(AccessDenied, "Request has expired")),
        Some(seconds) if seconds <= PRESIGNED_S_MAX.into() => Ok(()),
        _ => {
            Err(s3_error!(AuthorizationQueryParametersError, "a presigned URL lasts at most 604800 seconds"))
        }
    }
}

/// An unsigned `x-amz-copy-source` would turn a presigned upload into a read of any object of the signer's.
fn check_signed(headers: &HeaderMap, signed: &str) -> S3Result {
    // s3s would hash a header once for each time that it is named.
    let mut listed = BTreeSet::new();
    if !signed.split(';').all(|name| listed.insert(name)) {
        return Err(s3_error!(AuthorizationHeaderMalformed, "SignedHeaders names a header twice"));
    }
    let own = headers
        .keys()
        .map(HeaderName::as_str)
        .filter(|name| name.starts_with("x-amz-") && !MAY_BE_UNSIGNED.contains(name));
    match own.chain(["host"]).find(|name| !listed.contains(name)) {
        Some(name) => Err(s3_error!(AccessDenied, "the header {name} is not signed")),
        None => Ok(()),
    }
}

/// SDKs move `x-amz-*` headers into a presigned URL, where the signature covers them. s3s reads only headers.
fn lift_parameters(parts: &mut request::Parts) -> S3Result {
    for (name, value) in parameters(&parts.uri) {
        let name = name.to_ascii_lowercase();
        // The JavaScript SDK presigns uploads with the checksum of an empty body.
        let is_placeholder = name == "x-amz-checksum-crc32" && value == "AAAAAA==";
        if name.strip_prefix("x-amz-").is_some_and(|rest| !OF_SIGNATURE.contains(&rest)) && !is_placeholder {
            let (Ok(header), Ok(value)) =
                (HeaderName::try_from(&name), HeaderValue::from_bytes(value.as_bytes()))
            else {
                return Err(s3_error!(InvalidArgument, "the parameter {name:?} is not a valid header"));
            };
            parts.headers.entry(header).or_insert(value);
        }
    }
    Ok(())
}

/// Gives s3s the secrets, and admits each request once its signature is verified.
pub(super) struct Gatekeeper(pub(super) Arc<ObjectApi>);

#[async_trait::async_trait]
impl S3Auth for Gatekeeper {
    async fn get_secret_key(&self, id: &str) -> S3Result<SecretKey> {
        let secret = self.0.secret_of(id).await.or_s3()?;
        secret.map(SecretKey::from).ok_or_else(|| {
            s3_error!(InvalidAccessKeyId, "there is no access key with this id: see `holdfast key list`")
        })
    }
}

#[async_trait::async_trait]
impl S3Access for Gatekeeper {
    async fn check(&self, request: &mut S3AccessContext<'_>) -> S3Result {
        node_env::trail::note(|notes| notes.operation = request.s3_op().name().to_owned());
        let mut principal = request.extensions_mut().remove::<Principal>().unwrap_or_default();
        if let Some(credentials) = request.credentials() {
            self.0.admit(&mut principal, Some(credentials.secret_key.expose()), 0).await.or_s3()?;
        }
        let intake = Intake::of(request.extensions_mut());
        intake.charge_to(self.0.budgets().s3.charge(&principal));
        request.extensions_mut().insert(principal);
        let (operation, headers) = (request.s3_op().name(), request.headers());
        unsupported::check(operation, request.uri(), headers)?;
        if !matches!(operation, "PutObject" | "UploadPart" | "PostObject") {
            intake.expect_document(Digests::of_document(headers, operation != "CompleteMultipartUpload")?);
        }
        Ok(())
    }
}
