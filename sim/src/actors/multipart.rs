//! S3 multipart uploads, each to a key of its own. Acknowledged parts must stay until the upload expires. Two completions
//! race, perhaps with an abort: the upload becomes the whole object once or never, as its callers were told.

use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{join_all, join3};
use holdfast::{Client, Error, GetOptions, PutOptions};
use http::{Request, Response};
use tokio::time::{Instant, sleep};

use super::{may_pass, patiently};
use crate::client::SimClient;
use crate::excuses::{Check, Excuse};
use crate::faults::Fault;
use crate::fired::fire;
use crate::plan::Plan;
use crate::random::Random;

const BUCKET: &str = "films";
const GONE: &str = "NoSuchUpload";
/// More than the nodes' clocks differ without a fault.
const SKEW: Duration = Duration::from_secs(5);
/// After the expiry. Less than a job may take.
const FREED_WITHIN: Duration = Duration::from_secs(200);
/// Where damage and an arbitrary layout leave no quorum, a request may never succeed.
const ATTEMPTS_WITH_DAMAGE: usize = 8;

pub(super) struct Uploads {
    nodes: Vec<String>,
    expiry: Duration,
    /// No clock of the plan takes a younger upload for expired.
    stays_for: Duration,
    attempts: usize,
}

/// A final answer.
struct Answer {
    /// The error code, which may come inside a 200, or else the status.
    outcome: String,
    response: Response<Bytes>,
    /// An earlier attempt may still take effect.
    is_retry: bool,
}

impl Uploads {
    pub(super) fn new(plan: &Plan) -> Self {
        let jumps = plan.faults.iter().map(|planned| match planned.fault {
            Fault::ClockForward { ms, .. } | Fault::ClockBack { ms, .. } => {
                Duration::from_millis(ms.unsigned_abs())
            }
            _ => Duration::ZERO,
        });
        let jumps = if super::undo::trusts_clocks(plan) { Duration::ZERO } else { jumps.sum() };
        let expiry = Duration::from_millis(plan.upload_expiry_ms);
        let has_damage = plan.faults.iter().any(|planned| planned.fault.destroys());
        let has_relayout = plan.faults.iter().any(|planned| matches!(planned.fault, Fault::Relayout { .. }));
        Self {
            nodes: plan.node_names(),
            expiry,
            stays_for: expiry.saturating_sub(SKEW + jumps),
            attempts: if has_damage && has_relayout { ATTEMPTS_WITH_DAMAGE } else { usize::MAX },
        }
    }

    /// The bucket exists once it holds an object.
    pub(super) async fn prepare(client: &Client) -> Result<(), Error> {
        client.put(BUCKET, "first", "", PutOptions::default()).await.map(drop)
    }

    pub(super) async fn upload(
        &self,
        client: &SimClient,
        bytes: usize,
        random: Random,
    ) -> Result<(), String> {
        self.race(client, bytes, random).await.unwrap_or(Ok(()))
    }

    /// `None`: it has given up, or the upload may have expired.
    async fn race(&self, client: &SimClient, bytes: usize, mut random: Random) -> Option<Result<(), String>> {
        let (key, began) = (format!("{:x}", random.bits()), Instant::now());
        let created = self
            .send(client, random.fork("create"), "POST", &format!("/{BUCKET}/{key}?uploads"), Bytes::new())
            .await?;
        let Some(id) = element(&created.response, "<UploadId>") else {
            return Some(Err(format!("an upload cannot be created: {}", created.outcome)));
        };
        let path = &format!("/{BUCKET}/{key}?uploadId={id}");
        let send = |method, path: String, body, random| async move {
            let answer = self.send(client, random, method, &path, body).await?;
            (!self.excuses(answer.outcome != GONE, began)).then_some(answer)
        };
        // A node takes several small parts only where its limits are drawn.
        let count = 1 + random.index(4);
        let parts = (1..=count).map(|number| {
            let (mut random, path) =
                (random.fork(&format!("part {number}")), format!("{path}&partNumber={number}"));
            async move {
                loop {
                    // A large upload joins files and inline parts, in turn.
                    let has_file = bytes > 1 << 20 && number % 2 == 1;
                    let size = match has_file {
                        // The shards of such parts can be joined.
                        _ if bytes >= 1 << 20 && bytes.is_multiple_of(1 << 20) && number < count => bytes,
                        true => 1 + bytes,
                        false => 1 + bytes / count,
                    };
                    let mut body = vec![0; size];
                    random.fill(&mut body);
                    let stored = send("PUT", path.clone(), body.clone().into(), random.fork("put")).await?;
                    if stored.is_retry || stored.outcome != "200" || !random.one_in(4) {
                        return Some((number, body, stored));
                    }
                }
            }
        });
        let mut parts = join_all(parts).await.into_iter().collect::<Option<Vec<_>>>()?;
        sleep(random.log_ms(1, 1_000)).await;
        let listed = send("GET", path.clone(), Bytes::new(), random.fork("list")).await?;
        let etag = |stored: &Answer| {
            Some(stored.response.headers().get("etag")?.to_str().ok()?.trim_matches('"').to_owned())
        };
        let is_listed = |etag: String| String::from_utf8_lossy(listed.response.body()).contains(&etag);
        if let Some((number, _, stored)) =
            parts.iter().find(|(.., stored)| !etag(stored).is_some_and(is_listed))
        {
            let wrong = format!(
                "part {number} of {key} got {}, and is not in a listing, which got {}",
                stored.outcome, listed.outcome
            );
            return (!self.excuses(false, began)).then_some(Err(wrong));
        }
        let abort = if random.one_in(3) { "DELETE" } else { "GET" };
        let [first, second, aborted] = loop {
            let part = |(number, _, stored): &(usize, _, Answer)| {
                format!(
                    "<Part><PartNumber>{number}</PartNumber><ETag>\"{}\"</ETag></Part>",
                    etag(stored).unwrap_or_default()
                )
            };
            let list: String = parts.iter().map(part).collect();
            let list = Bytes::from(format!("<CompleteMultipartUpload>{list}</CompleteMultipartUpload>"));
            let later = |method, body, mut random: Random| async move {
                sleep(random.log_ms(1, 100)).await;
                Some(send(method, path.clone(), body, random).await?.outcome)
            };
            let (first, second, aborted) = join3(
                later("POST", list.clone(), random.fork("first")),
                later("POST", list, random.fork("second")),
                later(
                    if parts.len() > 1 && random.one_in(2) { "GET" } else { abort },
                    Bytes::new(),
                    random.fork("abort"),
                ),
            )
            .await;
            let outcomes = [first?, second?, aborted?];
            if parts.len() == 1 || !outcomes.iter().any(|outcome| outcome == "EntityTooSmall") {
                break outcomes;
            }
            parts.truncate(1);
        };
        let content: Vec<u8> = parts.into_iter().flat_map(|(_, body, _)| body).collect();
        let found = self.read(client, &key).await?;
        let is_right = match (&*first, &*second) {
            ("200", "200") => aborted != "204" && found.as_deref() == Some(&content),
            (GONE, GONE) => abort == "DELETE" && aborted != "200" && found.is_none(),
            _ => false,
        };
        fire(if found.is_some() { "multipart-completed" } else { "multipart-aborted" }, 1);
        let found = found.map(|body| if body == content { "right" } else { "wrong" });
        let wrong = format!(
            "the completions of {key} got {first} and {second}, a {abort} got {aborted}, and the object is {found:?}"
        );
        if found != Some("wrong") && self.excuses(is_right, began) {
            return None;
        }
        Some(if is_right { Ok(()) } else { Err(wrong) })
    }

    /// Whether a check has failed, and the upload that began at `began` may have expired.
    fn excuses(&self, holds: bool, began: Instant) -> bool {
        Excuse::ExpiredUpload.passes(Check { holds, is_excused: began.elapsed() >= self.stays_for }) && !holds
    }

    /// Retries on the next node, as an SDK behind a load balancer does. A second write of the object would fail its condition.
    async fn send(
        &self,
        client: &SimClient,
        mut random: Random,
        method: &str,
        path: &str,
        body: Bytes,
    ) -> Option<Answer> {
        let (first, limit) = (random.index(self.nodes.len()), random.pick(&[300, 2_000, 8_000]));
        for attempt in 0..self.attempts {
            let (node, limit) = (
                &self.nodes[(first + attempt) % self.nodes.len()],
                Duration::from_millis(limit << attempt.min(5)),
            );
            let head = Request::builder().method(method).uri(path).header("if-none-match", "*");
            if let Some(response) =
                client.request(node, head, body.clone(), limit.min(Duration::from_secs(10))).await
            {
                let outcome = element(&response, "<Code>").unwrap_or(response.status().as_str()).to_owned();
                if !response.status().is_server_error()
                    && !["InternalError", "ServiceUnavailable", "SlowDown"].contains(&&*outcome)
                {
                    return Some(Answer { outcome, response, is_retry: attempt > 0 });
                }
            }
            sleep(Duration::from_millis(200)).await;
        }
        None
    }

    /// `Some(None)`: there is no such object.
    async fn read(&self, client: &SimClient, key: &str) -> Option<Option<Bytes>> {
        for attempt in 0..self.attempts {
            match client
                .only(&self.nodes[attempt % self.nodes.len()])
                .get(BUCKET, key, GetOptions::default())
                .await
            {
                Ok(object) => return Some(Some(object.body)),
                Err(error) if error.is_not_found() => return Some(None),
                Err(error) if *error.code() == holdfast::Code::Integrity => super::check_error(&error),
                Err(error) => {
                    assert!(may_pass(&error), "{key} cannot be read: {error}");
                }
            }
            sleep(Duration::from_millis(200)).await;
        }
        None
    }

    /// The parts of all uploads go, also of those whose client has vanished.
    pub(super) async fn check_freed(&self, client: &Client) -> Result<(), String> {
        let end = Instant::now() + self.expiry + FREED_WITHIN;
        loop {
            match patiently(|| client.usage(BUCKET, "")).await {
                Ok(usage) if usage.upload_bytes == 0 => return Ok(()),
                Ok(_) if Instant::now() < end => sleep(Duration::from_secs(5)).await,
                usage => return Err(format!("parts are not freed: {usage:?}")),
            }
        }
    }
}

fn element<'a>(response: &'a Response<Bytes>, tag: &str) -> Option<&'a str> {
    str::from_utf8(response.body()).ok()?.split_once(tag)?.1.split('<').next()
}
