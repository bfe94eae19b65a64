//! The steps in front of s3s: verify the signature, admit its key, and normalize the request.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::header::{AUTHORIZATION, HOST};
use http::{Method, Request, request};
use node_http::connection_limit::ConnectionLimit;
use node_http::reply::ascii;
use node_objects::{Admission, Charge, Principal};
use ring::digest::{SHA256, digest};
use s3s::access::{S3Access, S3AccessContext};
use s3s::{HttpRequest, S3Result, s3_error};

use super::addressing::Addressing;
use super::calls::Backend;
use super::checksum::Digests;
use super::error::OrS3 as _;
use super::form::Form;
use super::intake::{Decoder, Incoming, Intake};
use super::normalize::{self, Aside};
use super::parameters::Parameters;
use super::signature::{Signed, Verifier, is_signed};
use super::{actions, is_form, minio, slots, text, unsupported};

/// Twice the longest JWT or policy.
const WHOLE_BYTES_MAX: usize = 64 << 10;
/// A compressed export of accounts. The settings that it goes into have no more.
const ARCHIVE_BYTES_MAX: usize = 1 << 20;

/// For one request.
pub(crate) struct Gate<'a> {
    pub(crate) verifier: Verifier<'a>,
    pub(crate) addressing: &'a Addressing,
    pub(crate) intake: &'a Intake,
    pub(crate) is_minio: bool,
    pub(crate) connections: Option<&'a ConnectionLimit>,
    /// Held until the response has left.
    pub(crate) admission: &'a mut Admission,
}

/// What the handlers learn of a request that has passed.
#[derive(Clone, Default)]
pub(crate) struct Passed {
    pub(crate) is_signed: bool,
    /// The bearer token of its key.
    pub(crate) token: Option<String>,
    /// Its signature is in an `Authorization` header.
    pub(crate) has_authorization: bool,
    /// How long its presigned URL still lasts.
    pub(crate) url_lifetime: Option<Duration>,
    pub(crate) is_form: bool,
    pub(crate) aside: Aside,
}

/// A request with its body.
pub(crate) struct Whole {
    pub(crate) parts: request::Parts,
    pub(crate) parameters: Parameters,
    pub(crate) body: Vec<u8>,
    pub(crate) principal: Principal,
    /// That it was signed with.
    pub(crate) secret: Option<String>,
    _charge: Arc<Charge>,
}

impl Gate<'_> {
    /// The request for s3s, to which it is anonymous, and the form that it stands for.
    pub(crate) async fn pass(
        &mut self,
        mut parts: request::Parts,
        mut body: Incoming,
        mut principal: Principal,
    ) -> S3Result<(HttpRequest, Option<Form>)> {
        prepare(&mut parts)?;
        let (mut parameters, mut form) = (Parameters::of(&parts.uri)?, None);
        let mut signed = self.verify(&mut parts, &parameters).await?;
        if is_form(&parts.method, &parts.headers) {
            let bucket = self
                .addressing
                .bucket_alone(&parts)
                .ok_or_else(|| s3_error!(MethodNotAllowed, "post a form to its bucket's URL"))?;
            let (opened, of_form) =
                Box::pin(Form::open(&self.verifier, bucket, &mut parts, &mut body)).await?;
            (form, signed, parameters) = (Some(opened), of_form, Parameters::default());
        } else {
            if let Some(hash) = parameters.payload_hash() {
                let hash = hash.parse().map_err(|_| {
                    s3_error!(InvalidArgument, "X-Amz-Content-Sha256 is not a SHA-256 in hex")
                })?;
                parts.headers.insert("x-amz-content-sha256", hash);
            }
            body.decode(
                Decoder::of(&mut parts.headers, signed.as_mut().and_then(|signed| signed.chain.take()))?,
                Bytes::new(),
            );
        }
        let (api, has_authorization) = (self.verifier.api, parts.headers.contains_key(AUTHORIZATION));
        if let Some(signed) = &signed {
            principal = self.admit(&parts, principal, signed).await?;
            body.charge = api.budgets().s3.charge(&principal);
        }
        let body = match parts.method == Method::POST && parameters.get("uploadId").is_some() {
            true => Box::pin(self.completion(&parts, body)).await?.into(),
            false => s3s::Body::http_body_unsync(body),
        };
        let aside = normalize::request(&mut parts, parameters, self.is_minio)?;
        parts.extensions.insert(Passed {
            is_signed: signed.is_some(),
            url_lifetime: signed.as_ref().and_then(|signed| signed.lifetime),
            token: signed.map(|signed| signed.key.token),
            has_authorization,
            is_form: form.is_some(),
            aside,
        });
        parts.extensions.insert(principal);
        parts.extensions.insert(self.intake.clone());
        Ok((Request::from_parts(parts, body), form))
    }

    /// For STS and the admin API. Their bodies are small, and always covered by the signature.
    pub(crate) async fn pass_whole(
        &mut self,
        mut parts: request::Parts,
        mut incoming: Incoming,
        mut principal: Principal,
    ) -> S3Result<Whole> {
        prepare(&mut parts)?;
        let (parameters, mut body) = (Parameters::of(&parts.uri)?, Vec::new());
        if is_signed(&parts.uri, &parts.headers)
            && !parts.headers.get(AUTHORIZATION).is_some_and(|it| it.as_bytes().starts_with(b"AWS4-"))
        {
            return Err(s3_error!(
                AccessDenied,
                "this call takes only a Version 4 signature in its Authorization header"
            ));
        }
        let bytes_max = if minio::is_import(parts.uri.path()) { ARCHIVE_BYTES_MAX } else { WHOLE_BYTES_MAX };
        while let Some(data) = incoming.next().await? {
            incoming.hold(data.len())?;
            body.extend_from_slice(&data);
            if body.len() > bytes_max {
                return Err(s3_error!(
                    MaxMessageLengthExceeded,
                    "this call's body has at most {} KiB",
                    bytes_max >> 10
                ));
            }
        }
        parts.headers.insert("x-amz-content-sha256", ascii(hex::encode(digest(&SHA256, &body))));
        let signed = self.verify(&mut parts, &parameters).await?;
        if let Some(signed) = &signed {
            principal = self.admit(&parts, principal, signed).await?;
        }
        Ok(Whole {
            parts,
            parameters,
            body,
            principal,
            secret: signed.map(|signed| signed.key.secret),
            _charge: incoming.charge.clone(),
        })
    }

    /// The user of a session has a user's limits.
    async fn admit(
        &mut self,
        parts: &request::Parts,
        sender: Principal,
        signed: &Signed,
    ) -> S3Result<Principal> {
        let mut principal = sender
            .signed(!parts.headers.contains_key(AUTHORIZATION))
            .expiring_in(signed.lifetime.unwrap_or(Duration::MAX));
        if let admission @ Some(_) =
            self.verifier.api.admit(&mut principal, Some(&signed.key.token), slots(parts)).await.or_s3()?
        {
            *self.admission = admission;
            self.connections.map_or(Ok(()), |limit| limit.admit(&parts.extensions, &principal)).or_s3()?;
        }
        Ok(principal)
    }

    async fn verify(&self, parts: &mut request::Parts, parameters: &Parameters) -> S3Result<Option<Signed>> {
        let host_bucket = self.addressing.bucket_in(text(&parts.headers, "host").unwrap_or_default());
        loop {
            let verified = self.verifier.request(parts, parameters, host_bucket.as_deref()).await;
            // SDKs sign as UTF-8 what their runtime sends as Latin-1. The handlers get the same text either way.
            if verified.is_ok() || !normalize::latin1_to_utf8(&mut parts.headers) {
                return verified;
            }
        }
    }

    async fn completion(&self, parts: &request::Parts, mut body: Incoming) -> S3Result<Bytes> {
        self.intake.expect_document(Digests::new(text(&parts.headers, "content-md5"), None)?);
        let mut xml = Vec::new();
        while let Some(data) = body.next().await? {
            body.hold(data.len())?;
            xml.extend_from_slice(&data);
        }
        Ok(normalize::completion(&xml))
    }
}

fn prepare(parts: &mut request::Parts) -> S3Result {
    if let Some(host) = parts.uri.authority().and_then(|host| host.as_str().parse().ok()) {
        parts.headers.entry(HOST).or_insert(host);
    }
    unsupported::check_transport(&parts.headers)
}

/// Runs once s3s knows the call, before it reads the body.
pub(crate) struct Routed(pub(crate) Backend);

#[async_trait::async_trait]
impl S3Access for Routed {
    async fn check(&self, request: &mut S3AccessContext<'_>) -> S3Result {
        let intake = Intake::of(request.extensions_mut());
        let is_form = request.extensions_mut().get::<Passed>().is_some_and(|passed| passed.is_form);
        let mut extensions = std::mem::take(request.extensions_mut());
        let (operation, headers) = (request.s3_op().name(), request.headers());
        node_env::trail::note(|notes| {
            notes.operation = if is_form { "PostObject" } else { operation }.to_owned();
        });
        unsupported::check(&self.0.api, operation, request.uri(), headers)?;
        let (principal, passed) =
            extensions.get::<Principal>().zip(extensions.get::<Passed>()).expect("the gate has added both");
        if self.0.options.is_minio && !passed.is_signed && actions::is_private_on_minio(operation) {
            return Err(s3_error!(AccessDenied, "{operation} needs an access key"));
        }
        let target =
            (request.s3_path().get_bucket_name().unwrap_or_default(), request.s3_path().get_object_key());
        actions::check(principal.caller(), operation, target, &passed.aside.parameters, headers)
            .inspect_err(|error| {
                self.0.api.log_denial(principal, error.message().unwrap_or_default().to_owned());
            })?;
        if let Some(deputy) = actions::deputy_for(principal, operation, target.0, headers) {
            extensions.insert(deputy);
        }
        if !matches!(
            operation,
            "PutObject" | "UploadPart" | "CompleteMultipartUpload" | "GetObject" | "HeadObject"
        ) {
            intake.expect_document(Digests::of_headers(headers)?);
        }
        *request.extensions_mut() = extensions;
        Ok(())
    }
}
