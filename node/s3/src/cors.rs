//! A bucket's CORS rules. Without any, every origin is allowed, as on the native routes: there are no cookies to borrow.

use holdfast_core::ids::BucketName;
use http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode, request};
use node_http::reply::utf8;
use node_objects::RequestContext;
use node_s3_formats::cors::{ATTRIBUTE, METHODS, stored};
use s3s::dto::*;
use s3s::{S3Result, s3_error};

use super::buckets::{attribute, from_xml, set_attribute};
use super::calls::{Backend, Call};
use super::error::OrS3 as _;
use super::text;

pub(crate) async fn get_bucket_cors(call: &Call, input: GetBucketCorsInput) -> S3Result<GetBucketCorsOutput> {
    let stored = attribute(call, &input.bucket, ATTRIBUTE)
        .await?
        .ok_or_else(|| s3_error!(NoSuchCORSConfiguration, "the bucket has no CORS rules"))?;
    Ok(GetBucketCorsOutput { cors_rules: Some(from_xml::<CORSConfiguration>(&stored)?.cors_rules) })
}

pub(crate) async fn put_bucket_cors(call: &Call, input: PutBucketCorsInput) -> S3Result<PutBucketCorsOutput> {
    set_attribute(call, &input.bucket, ATTRIBUTE, Some(stored(&input.cors_configuration)?)).await
}

pub(crate) async fn delete_bucket_cors(
    call: &Call,
    input: DeleteBucketCorsInput,
) -> S3Result<DeleteBucketCorsOutput> {
    set_attribute(call, &input.bucket, ATTRIBUTE, None).await
}

/// The CORS headers of the response to a request. Errors for a preflight that no rule allows.
pub(crate) async fn headers(
    backend: &Backend,
    context: &RequestContext,
    bucket: Option<BucketName>,
    parts: &request::Parts,
) -> S3Result<HeaderMap> {
    // Also without an origin: a cached answer to an <img> must not serve a later fetch().
    let mut headers = HeaderMap::from_iter([(http::header::VARY, HeaderValue::from_static("origin"))]);
    let is_preflight = parts.method == Method::OPTIONS;
    let method = if is_preflight {
        text(&parts.headers, "access-control-request-method")
    } else {
        Some(parts.method.as_str())
    };
    let Some((origin, method)) = text(&parts.headers, "origin").zip(method) else {
        return if is_preflight {
            Err(s3_error!(InvalidRequest, "a preflight needs Origin and Access-Control-Request-Method"))
        } else {
            Ok(headers)
        };
    };
    let rules = match &bucket {
        Some(bucket)
            if let Some(xml) = backend.api.buckets(context).attribute(bucket, ATTRIBUTE).await.or_s3()? =>
        {
            from_xml::<CORSConfiguration>(&xml)?.cors_rules
        }
        _ => vec![
            backend
                .options
                .cors_origins
                .clone()
                .map_or_else(allow_all, |allowed_origins| CORSRule { allowed_origins, ..allow_all() }),
        ],
    };
    let asked = text(&parts.headers, "access-control-request-headers").unwrap_or_default();
    let allows = |rule: &CORSRule| {
        rule.allowed_methods.iter().any(|allowed| allowed == method)
            && matches(&rule.allowed_origins, origin)
            && asked.split(',').map(str::trim).all(|name| {
                name.is_empty() || matches(rule.allowed_headers.as_deref().unwrap_or_default(), name)
            })
    };
    let Some(rule) = rules.into_iter().find(allows) else {
        let mut refusal = s3s::S3Error::with_message(
            s3s::S3ErrorCode::Custom("AccessForbidden".into()),
            "no CORS rule of the bucket allows this origin, method and headers",
        );
        refusal.set_status_code(StatusCode::FORBIDDEN);
        return if is_preflight { Err(refusal) } else { Ok(headers) };
    };
    let is_any = rule.allowed_origins.iter().any(|allowed| allowed == "*");
    let values = [
        ("access-control-allow-origin", if is_any { "*" } else { origin }),
        ("access-control-allow-credentials", if is_any { "" } else { "true" }),
        ("access-control-allow-methods", &rule.allowed_methods.join(", ")),
        ("access-control-allow-headers", asked),
        ("access-control-expose-headers", &rule.expose_headers.unwrap_or_default().join(", ")),
        (
            "access-control-max-age",
            &rule.max_age_seconds.map(|seconds| seconds.to_string()).unwrap_or_default(),
        ),
    ];
    let present = values.into_iter().filter(|(_, value)| !value.is_empty());
    headers.extend(present.filter_map(|(name, value)| Some((HeaderName::from_static(name), utf8(value)?))));
    Ok(headers)
}

fn allow_all() -> CORSRule {
    let any = || vec!["*".to_owned()];
    CORSRule {
        allowed_headers: Some(any()),
        allowed_methods: METHODS.map(str::to_owned).into(),
        allowed_origins: any(),
        expose_headers: Some(any()),
        id: None,
        max_age_seconds: Some(7200),
    }
}

fn matches(patterns: &[String], text: &str) -> bool {
    let text = text.to_ascii_lowercase();
    patterns.iter().map(|pattern| pattern.to_ascii_lowercase()).any(|pattern| match pattern.split_once('*') {
        Some((start, end)) => text.strip_prefix(start).is_some_and(|rest| rest.ends_with(end)),
        None => pattern == text,
    })
}
