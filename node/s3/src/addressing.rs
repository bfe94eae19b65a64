//! Which requests on the client port are for S3, and which bucket they name.

use holdfast_core::ids::BucketName;
use http::Method;
use http::{HeaderMap, Request, Uri, request};
use node_http::page;
use node_http::route::{Route, route};
use percent_encoding::percent_decode_str;
use s3s::S3Result;
use s3s::host::{S3Host, VirtualHost};
use s3s::validation::NameValidation;

use super::signature::is_signed;
use super::{is_form, text};

/// Path-style and virtual-host addressing.
#[derive(Clone)]
pub(crate) struct Addressing {
    /// The longest first.
    domains: Vec<String>,
}

/// Shares S3's port and signatures.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Service {
    Sts,
    Admin,
}

impl Addressing {
    pub(crate) fn new(domains: &[String]) -> Self {
        let mut domains = domains.to_vec();
        domains.sort_by_key(|domain| std::cmp::Reverse(domain.len()));
        Self { domains }
    }

    /// Without a signature or a configured bucket host, the native routes win.
    pub(crate) fn takes<B>(&self, request: &Request<B>) -> bool {
        let (uri, headers) = (request.uri(), request.headers());
        let route = route(uri.path());
        if matches!(route, Route::Objects(_) | Route::OtherGrpc)
            && text(headers, "content-type").is_some_and(|value| value.starts_with("application/grpc"))
        {
            return false;
        }
        if self.service_of(request.method(), uri, headers).is_some() {
            return true;
        }
        if is_signed(uri, headers)
            || !self.domains.is_empty() && self.bucket_in(host_of(uri, headers)).is_some()
        {
            return true;
        }
        route == Route::Page
            && (is_form(request.method(), headers)
                || !page::has(uri.path()) && self.bucket(uri, headers).is_some())
    }

    /// The service that a request is for, unless that is S3 itself.
    pub(crate) fn service_of(&self, method: &Method, uri: &Uri, headers: &HeaderMap) -> Option<Service> {
        let has_action =
            || uri.query().is_some_and(|query| query.split('&').any(|pair| pair.starts_with("Action=")));
        let has_fields = || {
            text(headers, "content-type")
                .is_some_and(|value| value.starts_with("application/x-www-form-urlencoded"))
        };
        let service = match uri.path() {
            "/" if has_action() || method == Method::POST && has_fields() => Service::Sts,
            path if path.starts_with("/minio/") && route(path) == Route::MinioAdmin => Service::Admin,
            _ => return None,
        };
        self.bucket_in(host_of(uri, headers)).is_none().then_some(service)
    }

    pub(crate) fn bucket_of(&self, parts: &request::Parts) -> Option<BucketName> {
        self.bucket(&parts.uri, &parts.headers)
    }

    /// The same, if the request names no key.
    pub(crate) fn bucket_alone(&self, parts: &request::Parts) -> Option<BucketName> {
        let in_host = self.bucket_in(host_of(&parts.uri, &parts.headers)).unwrap_or_default();
        BucketName::new((in_host + parts.uri.path()).trim_matches('/')).ok()
    }

    fn bucket(&self, uri: &Uri, headers: &HeaderMap) -> Option<BucketName> {
        let in_path =
            || Some(percent_decode_str(uri.path()).decode_utf8_lossy().split('/').nth(1)?.to_owned());
        BucketName::new(&self.bucket_in(host_of(uri, headers)).or_else(in_path)?).ok()
    }

    /// Without configured domains `localhost` is one, because SDKs put the bucket in front of it by default.
    pub(crate) fn bucket_in(&self, host: &str) -> Option<String> {
        let host = host.split(':').next()?.to_ascii_lowercase();
        if self.domains.contains(&host) {
            return None;
        }
        let mut domains =
            self.domains.iter().map(String::as_str).chain(self.domains.is_empty().then_some("localhost"));
        domains.find_map(|domain| host.strip_suffix(domain)?.strip_suffix('.')).map(str::to_owned)
    }
}

impl S3Host for Addressing {
    fn parse_host_header<'a>(&'a self, host: &'a str) -> S3Result<VirtualHost<'a>> {
        Ok(self.bucket_in(host).into_iter().fold(VirtualHost::new(host), VirtualHost::with_bucket))
    }
}

/// Native bucket names may be shorter than S3's, and stay reachable.
impl NameValidation for Addressing {
    fn validate_bucket_name(&self, name: &str) -> bool {
        BucketName::new(name).is_ok()
    }
}

fn host_of<'a>(uri: &'a Uri, headers: &'a HeaderMap) -> &'a str {
    text(headers, "host").or(uri.host()).unwrap_or_default()
}
