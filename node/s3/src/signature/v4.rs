//! Signature Version 4: in a header, a URL or a form, and on the chunks of a body.

use std::collections::BTreeMap;
use std::time::{Duration, UNIX_EPOCH};

use http::{HeaderMap, HeaderName, HeaderValue, request};
use node_objects::S3Key;
use parking_lot::Mutex;
use percent_encoding::{percent_decode_str, percent_encode, utf8_percent_encode};
use ring::digest::{Context, Digest, SHA256};
use ring::hmac;
use s3s::{S3Result, s3_error};

use super::{PRESIGNED_S_MAX, SKEW_S_MAX, Signed, Verifier, lifetime, mismatch, skewed};
use crate::form::Fields;
use crate::parameters::{IN_PATH, IN_QUERY, Parameters};
use crate::text;

const ALGORITHM: &str = "AWS4-HMAC-SHA256";
const EMPTY_SHA256: &str = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855";
/// The first is part of the signature anyway, and CloudFront adds the second.
const MAY_BE_UNSIGNED: [&str; 2] = ["x-amz-content-sha256", "x-amz-cf-id"];

/// Each lasts a day for one access key. Their names are bounded by the size of a request's headers.
const SIGNING_KEYS_MAX: usize = 256;

/// A signing key with its time and scope, and the last signature that it has verified.
pub(crate) struct Chain {
    key: hmac::Key,
    time_and_scope: String,
    previous: String,
}

/// The signing keys last derived, by secret and scope. The access key is still looked up for each request.
#[derive(Default)]
pub(crate) struct SigningKeys(Mutex<BTreeMap<(String, String), hmac::Key>>);

/// Who says to have signed, and when.
struct Credential<'a> {
    id: &'a str,
    /// `DAY/REGION/s3/aws4_request`, with any region.
    scope: &'a str,
    time: &'a str,
    unix_s: u64,
}

pub(super) async fn header(
    verifier: &Verifier<'_>,
    parts: &request::Parts,
    query: &Parameters,
    value: &str,
) -> S3Result<Signed> {
    let (algorithm, fields) = value.split_once(' ').unwrap_or_default();
    let field = |start: &str| {
        let found = fields.split(',').find_map(|field| field.trim().strip_prefix(start));
        found.ok_or_else(|| s3_error!(AuthorizationHeaderMalformed, "the Authorization header lacks {start}"))
    };
    let credential = Credential::parse(
        algorithm,
        field("Credential=")?,
        text(&parts.headers, "x-amz-date").unwrap_or_default(),
    )?;
    let names = signed_names(&parts.headers, field("SignedHeaders=")?)?;
    if credential.unix_s.abs_diff(verifier.now_unix_s) > SKEW_S_MAX {
        return Err(skewed());
    }
    let (key, mut chain) = credential.resolve(verifier).await?;
    // Without the header, curl signs the hash of nothing whatever it uploads.
    let payload = text(&parts.headers, "x-amz-content-sha256").unwrap_or(EMPTY_SHA256);
    chain.request(parts, query, &names, payload, field("Signature=")?)?;
    Ok(Signed { key, lifetime: None, chain: Some(Box::new(chain)) })
}

pub(super) async fn url(
    verifier: &Verifier<'_>,
    parts: &request::Parts,
    query: &Parameters,
) -> S3Result<Signed> {
    let field = |name| {
        query.get(name).ok_or_else(|| s3_error!(AuthorizationQueryParametersError, "the URL lacks {name}"))
    };
    let lasts = lifetime(field("X-Amz-Expires")?.parse().ok())?;
    let names = signed_names(&parts.headers, field("X-Amz-SignedHeaders")?)?;
    let credential =
        Credential::parse(field("X-Amz-Algorithm")?, field("X-Amz-Credential")?, field("X-Amz-Date")?)?;
    let left = credential.left_of(lasts.as_secs(), verifier.now_unix_s)?;
    let (key, mut chain) = credential.resolve(verifier).await?;
    // SDKs differ in whether a hash also takes the payload's place in the signature.
    let (hash, signature) =
        (query.payload_hash().or(text(&parts.headers, "x-amz-content-sha256")), field("X-Amz-Signature")?);
    let mut verify = |payload| chain.request(parts, query, &names, payload, signature);
    verify("UNSIGNED-PAYLOAD").or_else(|mismatch| verify(hash.ok_or(mismatch)?))?;
    Ok(Signed { key, lifetime: Some(left), chain: None })
}

pub(super) async fn form(verifier: &Verifier<'_>, fields: &Fields) -> S3Result<Signed> {
    let field = |name| fields.require(name);
    let credential =
        Credential::parse(field("x-amz-algorithm")?, field("x-amz-credential")?, field("x-amz-date")?)?;
    credential.left_of(PRESIGNED_S_MAX, verifier.now_unix_s)?;
    let (key, mut chain) = credential.resolve(verifier).await?;
    let is_valid = chain.verifies(field("policy")?, field("x-amz-signature")?);
    is_valid.then_some(Signed { key, lifetime: None, chain: None }).ok_or_else(mismatch)
}

impl<'a> Credential<'a> {
    fn parse(algorithm: &str, credential: &'a str, time: &'a str) -> S3Result<Self> {
        if algorithm != ALGORITHM {
            return Err(s3_error!(NotImplemented, "the only Version 4 algorithm is {ALGORITHM}"));
        }
        let ["aws4_request", _, _, day, id] = Vec::from_iter(credential.rsplitn(5, '/'))[..] else {
            return Err(s3_error!(
                AuthorizationHeaderMalformed,
                "a credential is ID/DAY/REGION/s3/aws4_request"
            ));
        };
        let unix_s = unix_s(time)
            .ok_or_else(|| s3_error!(InvalidRequest, "x-amz-date must be like 20300131T235959Z"))?;
        if time.get(..8) != Some(day) {
            return Err(s3_error!(SignatureDoesNotMatch, "the credential's day is not that of x-amz-date"));
        }
        Ok(Self { id, scope: &credential[id.len() + 1..], time, unix_s })
    }

    fn left_of(&self, lifetime_s: u64, now_unix_s: u64) -> S3Result<Duration> {
        match (self.unix_s + lifetime_s).saturating_sub(now_unix_s) {
            _ if self.unix_s > now_unix_s + SKEW_S_MAX => Err(skewed()),
            0 => Err(s3_error!(AccessDenied, "Request has expired")),
            left_s => Ok(Duration::from_secs(left_s)),
        }
    }

    /// Its key, and the signing key.
    async fn resolve(&self, verifier: &Verifier<'_>) -> S3Result<(S3Key, Chain)> {
        if self.scope.split('/').nth(2) != Some(verifier.service) {
            return Err(s3_error!(
                AuthorizationHeaderMalformed,
                "this request's credential must be for the service {}",
                verifier.service
            ));
        }
        let found = verifier.key(self.id).await?;
        let key = verifier.signing_keys.derive(found.secret.clone(), self.scope);
        Ok((
            found,
            Chain { key, time_and_scope: [self.time, "\n", self.scope].concat(), previous: String::new() },
        ))
    }
}

impl SigningKeys {
    fn derive(&self, secret: String, scope: &str) -> hmac::Key {
        let name = (secret, scope.to_owned());
        if let Some(key) = self.0.lock().get(&name) {
            return key.clone();
        }
        let new_key = |bytes: &[u8]| hmac::Key::new(hmac::HMAC_SHA256, bytes);
        let root = new_key(["AWS4", &name.0].concat().as_bytes());
        let key =
            scope.split('/').fold(root, |key, part| new_key(hmac::sign(&key, part.as_bytes()).as_ref()));
        let mut keys = self.0.lock();
        if keys.len() == SIGNING_KEYS_MAX {
            keys.clear();
        }
        keys.insert(name, key.clone());
        key
    }
}

impl Chain {
    /// Verifies the next chunk of the body.
    pub(crate) fn chunk(&mut self, data: Digest, signature: &str) -> S3Result {
        self.next("PAYLOAD", &[EMPTY_SHA256, "\n", &hex::encode(data)].concat(), signature)
    }

    /// Verifies the trailers after the last one.
    pub(crate) fn trailers(&mut self, lines: Digest, signature: &str) -> S3Result {
        self.next("TRAILER", &hex::encode(lines), signature)
    }

    fn next(&mut self, kind: &str, hashes: &str, signature: &str) -> S3Result {
        let is_valid = self.verifies(
            &format!("{ALGORITHM}-{kind}\n{}\n{}\n{hashes}", self.time_and_scope, self.previous),
            signature,
        );
        is_valid
            .then_some(())
            .ok_or_else(|| s3_error!(SignatureDoesNotMatch, "the signature of a chunk or trailer is wrong"))
    }

    /// Some clients sign the path, or the query too, as they send it. That binds no less than the canonical form.
    fn request(
        &mut self,
        parts: &request::Parts,
        query: &Parameters,
        names: &[&str],
        payload: &str,
        signature: &str,
    ) -> S3Result {
        let (sent_path, sent_query) = (parts.uri.path(), parts.uri.query().unwrap_or_default());
        let path = percent_encode(&Vec::from_iter(percent_decode_str(sent_path)), IN_PATH).to_string();
        let (query, rest) = (canonical_query(query), canonical_headers(parts, names, payload));
        let is_valid = [(&*path, &*query), (sent_path, &query), (sent_path, sent_query)].into_iter().any(
            |(path, query)| {
                let mut hash = Context::new(&SHA256);
                hash.update([parts.method.as_str(), path, query, ""].join("\n").as_bytes());
                hash.update(&rest);
                self.verifies(
                    &[ALGORITHM, &self.time_and_scope, &hex::encode(hash.finish())].join("\n"),
                    signature,
                )
            },
        );
        is_valid.then_some(()).ok_or_else(mismatch)
    }

    /// In constant time.
    fn verifies(&mut self, text: &str, signature: &str) -> bool {
        let mut tag = [0; 32];
        signature.clone_into(&mut self.previous);
        hex::decode_to_slice(signature, &mut tag).is_ok()
            && hmac::verify(&self.key, text.as_bytes(), &tag).is_ok()
    }
}

/// Sorted. An unsigned `x-amz-copy-source` would turn a presigned upload into a read of any object of the signer's.
fn signed_names<'a>(headers: &HeaderMap, list: &'a str) -> S3Result<Vec<&'a str>> {
    let mut names = Vec::from_iter(list.split(';'));
    names.sort_unstable();
    // Each mention would hash the header again.
    if !names.is_sorted_by(|one, next| one < next)
        || list.bytes().any(|byte| byte.is_ascii_uppercase() || !byte.is_ascii_graphic())
    {
        return Err(s3_error!(
            AuthorizationHeaderMalformed,
            "SignedHeaders must name each header once, in lower case"
        ));
    }
    let own = headers
        .keys()
        .map(HeaderName::as_str)
        .filter(|name| name.starts_with("x-amz-") && !MAY_BE_UNSIGNED.contains(name));
    match own.chain(["host"]).find(|name| names.binary_search(name).is_err()) {
        Some(name) => Err(s3_error!(AccessDenied, "the header {name} is not signed")),
        None => Ok(names),
    }
}

fn canonical_query(query: &Parameters) -> String {
    let signed = query.iter().filter(|(name, _)| *name != "X-Amz-Signature");
    let mut pairs = Vec::from_iter(signed.map(|(name, value)| {
        [name, value].map(|it| std::borrow::Cow::from(utf8_percent_encode(it, IN_QUERY)))
    }));
    pairs.sort_unstable();
    pairs.iter().flat_map(|[name, value]| ["&", name, "=", value]).skip(1).collect()
}

/// The canonical request from its headers on.
fn canonical_headers(parts: &request::Parts, names: &[&str], payload: &str) -> Vec<u8> {
    let collapsed = |value: &HeaderValue| {
        Vec::from_iter(value.as_bytes().split(u8::is_ascii_whitespace).filter(|word| !word.is_empty()))
            .join(&b' ')
    };
    let mut text = Vec::with_capacity(256);
    for name in names {
        let values = Vec::from_iter(parts.headers.get_all(*name).iter().map(collapsed)).join(&b',');
        text.extend([name.as_bytes(), b":", &values, b"\n"].concat());
    }
    text.extend(["", &names.join(";"), payload].join("\n").bytes());
    text
}

fn unix_s(time: &str) -> Option<u64> {
    let text = format!(
        "{}-{}-{}:{}:{}",
        time.get(..4)?,
        time.get(4..6)?,
        time.get(6..11)?,
        time.get(11..13)?,
        time.get(13..)?
    );
    Some(
        humantime::parse_rfc3339(&text)
            .ok()
            .filter(|_| time.len() == 16)?
            .duration_since(UNIX_EPOCH)
            .ok()?
            .as_secs(),
    )
}
