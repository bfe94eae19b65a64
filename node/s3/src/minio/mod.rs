//! The calls of MinIO's admin API that start scripts make, and its stream of events. `docs/minio.md` lists them.

mod accounts;
mod envelope;
mod groups;
mod import;
mod listen;
mod permissions;

use std::sync::Arc;
use std::time::Duration;

use holdfast_core::error::{Code, Error};
use holdfast_core::ids::BucketName;
use holdfast_core::usage::Usage;
use http::StatusCode;
use node_env::Ambient;
use node_objects::iam::{NO_GROUP, NO_POLICY, NO_USER};
use node_objects::{AdminApi, ObjectApi, RequestContext};
use s3s::{HttpResponse, S3Error, S3Result, s3_error};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::sync::{Mutex, OnceCell};
use tokio::time::{Instant, sleep, timeout_at};

use crate::error::{convert, custom};
use crate::gate::Whole;
use crate::response;
use accounts::Accounts;
pub(crate) use import::is_import;
pub(crate) use listen::{is_listen, listen};

/// The calls whose bodies are encrypted.
const SEALED: [&str; 5] = [
    "add-user",
    "add-service-account",
    "update-service-account",
    "idp/builtin/policy/attach",
    "idp/builtin/policy/detach",
];
const START_WAIT_MAX: Duration = Duration::from_secs(10);
const NO_BUCKET: Error = Error::new(Code::NotFound, "there is no such bucket");
const CROWDED: Error = Error::new(
    Code::Unavailable,
    "too many encrypted admin calls are waiting, so this one changed nothing: send fewer at once",
);

pub(crate) struct Admin {
    api: Arc<ObjectApi>,
    cluster: Arc<AdminApi>,
    ambient: Arc<dyn Ambient>,
    /// One key is derived at a time.
    deriving: Arc<Mutex<()>>,
    started: OnceCell<()>,
}

enum Reply {
    Done,
    NoContent,
    Plain(Value),
    Sealed(Value),
    Unsupported,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Quota {
    quota: u64,
    size: u64,
    rate: u64,
    requests: u64,
    quotatype: String,
}

impl Admin {
    pub(crate) fn new(api: Arc<ObjectApi>, cluster: Arc<AdminApi>, ambient: Arc<dyn Ambient>) -> Self {
        Self { api, cluster, ambient, deriving: Arc::default(), started: OnceCell::new() }
    }

    /// Waits for the node's first readiness. Start scripts begin as soon as the port is open, and `mc alias set` does not retry.
    pub(crate) async fn started(&self) {
        let ready = || {
            Box::pin(async {
                let end = Instant::now() + START_WAIT_MAX;
                while self.cluster.ready().is_err() && Instant::now() < end {
                    sleep(START_WAIT_MAX / 200).await;
                }
            })
        };
        self.started.get_or_init(ready).await;
    }

    pub(crate) async fn answer(&self, request: Whole) -> S3Result<HttpResponse> {
        let secret = request
            .secret
            .as_deref()
            .ok_or_else(|| s3_error!(AccessDenied, "MinIO's admin API needs a signed request"))?;
        let call = request.parts.uri.path().splitn(5, '/').last().unwrap_or_default();
        Ok(match self.call(call, &request, secret).await.map_err(refusal)? {
            Reply::Done => HttpResponse::default(),
            Reply::NoContent => node_http::reply::empty(StatusCode::NO_CONTENT).map(|_| s3s::Body::empty()),
            Reply::Plain(json) => response("application/json", json.to_string()),
            Reply::Sealed(json) => response(
                "application/octet-stream",
                envelope::seal(secret, json.to_string().as_bytes(), &*self.ambient),
            ),
            Reply::Unsupported => {
                return Err(s3_error!(
                    NotImplemented,
                    "This is Holdfast, where MinIO's admin call {call} is not supported: see docs/minio.md"
                ));
            }
        })
    }

    async fn call(&self, call: &str, request: &Whole, secret: &str) -> Result<Reply, Error> {
        let context = &RequestContext::new(permissions::caller_for(&request.principal, call));
        let method = request.parts.method.as_str();
        match (method, call) {
            ("GET", "info") => self.info(context).await,
            ("GET", "get-bucket-quota") | ("PUT", "set-bucket-quota") => self.quota(context, request).await,
            ("PUT", _) if is_import(request.parts.uri.path()) => {
                import::run(&self.api.iam(context)?, &request.body).await
            }
            ("GET", "group" | "groups") | ("PUT", "update-group-members" | "set-group-status") => {
                groups::call(&self.api.iam(context)?, call, request).await
            }
            _ => {
                // First, so that only a caller with a right to the call can have a key derived.
                self.api.iam(context)?;
                let body = if SEALED.contains(&call) {
                    &self.open(secret.to_owned(), request.body.clone(), context.deadline).await?
                } else {
                    &request.body
                };
                // The wait for that key must not leave the change too little time to finish.
                let context = &context.renewed();
                let accounts = Accounts {
                    iam: self.api.iam(context)?,
                    parameters: &request.parameters,
                    body,
                    now_unix_ms: self.ambient.unix_ms(),
                };
                if method == "GET" { accounts.read(call).await } else { accounts.change(method, call).await }
            }
        }
    }

    async fn open(&self, secret: String, body: Vec<u8>, deadline: Instant) -> Result<Vec<u8>, Error> {
        let turn = timeout_at(deadline, self.deriving.clone().lock_owned()).await.map_err(|_| CROWDED)?;
        let opened = tokio::task::spawn_blocking(move || (envelope::open(&secret, &body), turn).0).await;
        opened
            .ok()
            .flatten()
            .ok_or(Error::new(Code::Invalid, "the body is not encrypted with the signer's secret key"))
    }

    async fn info(&self, context: &RequestContext) -> Result<Reply, Error> {
        let (status, buckets) =
            tokio::try_join!(self.cluster.status(context, false), self.cluster.bucket_usage(context))?;
        let usage = buckets.iter().fold(Usage::default(), |sum, bucket| sum + bucket.usage);
        let servers = status.nodes.iter().map(|node| {
            json!({
                "state": if node.reachable { "online" } else { "offline" },
                "endpoint": node.client_url.rsplit("://").next(),
                "uptime": self.ambient.unix_ms().saturating_sub(node.started_unix_ms) / 1000,
                "version": format!("Holdfast {}", node.software_version),
            })
        });
        Ok(Reply::Plain(json!({
            "mode": "online",
            "servers": Vec::from_iter(servers),
            "buckets": { "count": buckets.len() },
            "objects": { "count": usage.objects },
            "versions": { "count": usage.versions },
            "usage": { "size": usage.bytes + usage.version_bytes },
        })))
    }

    async fn quota(&self, context: &RequestContext, request: &Whole) -> Result<Reply, Error> {
        self.cluster.settings(context)?;
        let (buckets, bucket) = (
            self.api.buckets(context),
            BucketName::new(request.parameters.get("bucket").unwrap_or_default())?,
        );
        buckets.exists(&bucket).await?.then_some(()).ok_or(NO_BUCKET)?;
        if request.parts.method.is_safe() {
            let bytes = buckets.settings(&bucket).await?.limits.quota;
            return Ok(Reply::Plain(bytes.map_or(
                json!({ "quota": 0, "size": 0 }),
                |bytes| json!({ "quota": bytes, "size": bytes, "quotatype": "hard" }),
            )));
        }
        match parse(&request.body)? {
            Quota { quota, size, rate: 0, requests: 0, quotatype } if ["", "hard"].contains(&&*quotatype) => {
                buckets
                    .edit_quota(&bucket, [size, quota].into_iter().find(|bytes| *bytes > 0))
                    .await
                    .map(|()| Reply::Done)
            }
            _ => Err(Error::new(Code::Invalid, "only a hard quota on a bucket's size is supported")),
        }
    }
}

fn parse<'a, T: Deserialize<'a>>(body: &'a [u8]) -> Result<T, Error> {
    serde_json::from_slice(body).map_err(|error| {
        Error::owned(Code::Invalid, format!("the request is invalid or not supported: {error}"))
    })
}

fn refusal(error: Error) -> S3Error {
    let known = [
        (NO_USER, "XMinioAdminNoSuchUser"),
        (NO_POLICY, "XMinioAdminNoSuchPolicy"),
        (NO_GROUP, "XMinioAdminNoSuchGroup"),
        (NO_BUCKET, "NoSuchBucket"),
    ];
    let code =
        known.iter().find(|(own, _)| *own == error).map_or("XMinioInvalidIAMCredentials", |(_, code)| code);
    if error.code == Code::NotFound {
        custom(StatusCode::NOT_FOUND, code, error.message)
    } else {
        convert(error, s3s::S3ErrorCode::NoSuchKey)
    }
}
