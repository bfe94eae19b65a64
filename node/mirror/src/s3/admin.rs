//! The one call of MinIO's admin API that a migration needs: a bucket's quota. Holdfast answers it too.

use std::sync::Arc;
use std::time::SystemTime;

use bytes::Bytes;
use http::{Response, Uri};
use ring::digest::{SHA256, digest};
use ring::hmac;
use serde::Deserialize;

use super::credentials::Credentials;
use super::http::{Endpoint, Signature, header};
use crate::error::{Kind, Result};

/// Older releases have the bytes in `quota`, and newer ones in `size`.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Quota {
    quota: u64,
    size: u64,
    rate: u64,
    requests: u64,
    quotatype: String,
}

impl Quota {
    /// The limit on the bucket's size. Errors with what else it limits.
    pub(super) fn bytes(&self) -> Result<Option<u64>, String> {
        if self.rate + self.requests > 0 || !["", "hard"].contains(&&*self.quotatype) {
            return Err("only a hard quota on a bucket's size is supported".to_owned());
        }
        Ok([self.size, self.quota].into_iter().find(|bytes| *bytes > 0))
    }
}

/// A proxy replaces the `Server` header. MinIO's request id is a time in hexadecimal, beside a header that hosted stores lack.
pub(super) fn is_from_minio(answer: &Response<Bytes>) -> bool {
    let id = header(answer, "x-amz-request-id");
    let has_its_id = id.len() == 16 && id.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'A'..=b'F'));
    header(answer, "server") == "MinIO" || has_its_id && !header(answer, "x-xss-protection").is_empty()
}

/// Whether the store speaks MinIO's dialect. The probe has no signature: elsewhere its path is an object in a stranger's bucket.
pub(super) async fn is_like_minio(endpoint: &Arc<Endpoint>) -> Result<bool> {
    if endpoint.is_minio() {
        return Ok(true);
    }
    match endpoint.call_path("minio/health/live", Signature::None).attempt().await? {
        Ok(answer) => Ok(answer.body().len() < 16),
        Err(refusal) if refusal.kind() == Kind::Unavailable && !refusal.is_proxy_404() => Err(refusal.into()),
        Err(_) => Ok(false),
    }
}

pub(super) async fn quota(endpoint: &Arc<Endpoint>, bucket: &str) -> Result<Quota> {
    let call =
        endpoint.call_path("minio/admin/v3/get-bucket-quota", Signature::InHeaders).query("bucket", bucket);
    match call.attempt().await? {
        Ok(answer) => serde_json::from_slice(answer.body())
            .map_err(|error| Kind::Invalid.because(format!("the answer is not a quota: {error}"))),
        // Older releases answer with such a 404 for a bucket without one.
        Err(refusal)
            if refusal.code == "NotImplemented"
                || refusal.status == 404 && refusal.code.contains("Quota") =>
        {
            Ok(Quota::default())
        }
        Err(refusal) => Err(refusal.of_setting()),
    }
}

/// The headers that sign a GET with Signature Version 4. The URL is in its canonical form.
pub(super) fn signed_headers(url: &Uri, region: &str, credentials: &Credentials) -> Vec<(String, String)> {
    let hash = |text: &str| hex::encode(digest(&SHA256, text.as_bytes()));
    let time = humantime::format_rfc3339_seconds(SystemTime::now()).to_string().replace(['-', ':'], "");
    let mut headers = vec![
        ("host", url.authority().map(ToString::to_string).unwrap_or_default()),
        ("x-amz-content-sha256", hash("")),
        ("x-amz-date", time.clone()),
    ];
    headers.extend(credentials.session.clone().map(|token| ("x-amz-security-token", token)));
    let names = Vec::from_iter(headers.iter().map(|(name, _)| *name)).join(";");
    let lines = String::from_iter(headers.iter().map(|(name, value)| format!("{name}:{value}\n")));
    let request = ["GET", url.path(), url.query().unwrap_or_default(), &lines, &names, &hash("")].join("\n");
    let scope = [&time[..8], region, "s3", "aws4_request"];
    let text = ["AWS4-HMAC-SHA256", &time, &scope.join("/"), &hash(&request)].join("\n");
    let mac = |key: Vec<u8>, text: &str| {
        hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &key), text.as_bytes()).as_ref().to_vec()
    };
    let key = scope.into_iter().fold(format!("AWS4{}", credentials.secret).into_bytes(), mac);
    let credential = format!("{}/{}", credentials.id, scope.join("/"));
    let signature = hex::encode(mac(key, &text));
    headers.push((
        "authorization",
        format!("AWS4-HMAC-SHA256 Credential={credential}, SignedHeaders={names}, Signature={signature}"),
    ));
    headers.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()
}
