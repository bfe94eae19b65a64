//! The steps in front of s3s: verify the signature, admit its key, and normalize the request.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::header::{AUTHORIZATION, HOST};
use http::{Method, Request, request};
use node_objects::{ObjectApi, Principal};
use s3s::access::{S3Access, S3AccessContext};
use s3s::{HttpRequest, S3Result, s3_error};

use super::addressing::Addressing;
use super::checksum::Digests;
use super::error::OrS3 as _;
use super::form::Form;
use super::intake::{Decoder, Incoming, Intake};
use super::normalize::{self, Aside};
use super::parameters::Parameters;
use super::signature::{Signed, Verifier};
use super::{is_form, text, unsupported};

/// For one request.
pub(crate) struct Gate<'a> {
    pub(crate) verifier: Verifier<'a>,
    pub(crate) addressing: &'a Addressing,
    pub(crate) intake: &'a Intake,
}

/// What the handlers learn of a request that has passed.
#[derive(Clone, Default)]
pub(crate) struct Passed {
    pub(crate) is_signed: bool,
    /// Its signature is in an `Authorization` header.
    pub(crate) has_authorization: bool,
    pub(crate) is_form: bool,
    pub(crate) aside: Aside,
}

impl Gate<'_> {
    /// The request for s3s, to which it is anonymous, and the form that it stands for.
    pub(crate) async fn pass(
        &self,
        mut parts: request::Parts,
        mut body: Incoming,
        mut principal: Principal,
    ) -> S3Result<(HttpRequest, Option<Form>)> {
        if let Some(host) = parts.uri.authority().and_then(|host| host.as_str().parse().ok()) {
            parts.headers.entry(HOST).or_insert(host);
        }
        unsupported::check_transport(&parts.headers)?;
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
        if let Some(Signed { token, lifetime, .. }) = &signed {
            principal = principal.signed(!has_authorization).expiring_in(lifetime.unwrap_or(Duration::MAX));
            api.admit(&mut principal, Some(token), 0).await.or_s3()?;
            body.charge = api.budgets().s3.charge(&principal);
        }
        let body = match parts.method == Method::POST && parameters.get("uploadId").is_some() {
            true => Box::pin(self.completion(&parts, body)).await?.into(),
            false => s3s::Body::http_body_unsync(body),
        };
        let aside = normalize::request(&mut parts, parameters)?;
        parts.extensions.insert(Passed {
            is_signed: signed.is_some(),
            has_authorization,
            is_form: form.is_some(),
            aside,
        });
        parts.extensions.insert(principal);
        parts.extensions.insert(self.intake.clone());
        Ok((Request::from_parts(parts, body), form))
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

/// Runs once s3s knows the call, before it reads the body.
pub(crate) struct Routed(pub(crate) Arc<ObjectApi>);

#[async_trait::async_trait]
impl S3Access for Routed {
    async fn check(&self, request: &mut S3AccessContext<'_>) -> S3Result {
        let intake = Intake::of(request.extensions_mut());
        let is_form = request.extensions_mut().get::<Passed>().is_some_and(|passed| passed.is_form);
        let (operation, headers) = (request.s3_op().name(), request.headers());
        node_env::trail::note(|notes| {
            notes.operation = if is_form { "PostObject" } else { operation }.to_owned();
        });
        unsupported::check(&self.0, operation, request.uri(), headers)?;
        if !matches!(
            operation,
            "PutObject" | "UploadPart" | "CompleteMultipartUpload" | "GetObject" | "HeadObject"
        ) {
            intake.expect_document(Digests::of_headers(headers)?);
        }
        Ok(())
    }
}
