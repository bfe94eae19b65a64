//! Plain HTTP, as curl speaks it: the first thing that anybody tries.

use bytes::Bytes;
use futures_util::FutureExt as _;
use holdfast::{Condition, Version};
use http::header::{ETAG, IF_MATCH, IF_NONE_MATCH};
use http::{Request, Response, StatusCode, request};
use serde::Deserialize;
use tokio::time::timeout;

use super::plain::{Ask, Course, Said};
use super::{BUCKET, SimClient, TEXT, body_of, text_in};
use crate::history::{Action, Held, OpNumber, Seen};
use crate::random::Random;

const OP_ID: &str = "x-holdfast-op-id";

/// An error's body.
#[derive(Deserialize)]
struct Fault {
    code: String,
    current_version: Option<String>,
    tombstone_version: Option<String>,
}

impl Fault {
    fn of(response: &Response<Bytes>) -> Option<Self> {
        serde_json::from_slice(response.body()).ok()
    }

    fn tombstone(&self) -> Option<Version> {
        self.tombstone_version.as_deref().map(version)
    }
}

impl SimClient {
    /// Writes, as `curl -T` does. Where there is a retry, both name their operation.
    pub async fn put_http(
        &self,
        key: &str,
        condition: Condition,
        filler: usize,
        course: Course,
    ) -> Option<Version> {
        let (op, text) = self.begin_put(key, condition);
        let body = body_of(&text, filler);
        let head = || {
            let request = Request::put(path_of(key)).header(format!("x-holdfast-meta-{TEXT}"), &text);
            conditional(request, condition)
        };
        self.change_http(op, key, course, || (head(), body.clone()), written).await
    }

    /// One request that the history does not record. `None`: no response within `limit`.
    pub async fn request(
        &self,
        node: &str,
        head: request::Builder,
        body: Bytes,
        limit: std::time::Duration,
    ) -> Option<Response<Bytes>> {
        let node = crate::hosts::url(node);
        let url = format!("{node}{}", head.uri_ref()?);
        let request = head
            .uri(url)
            .header(http::header::CONTENT_LENGTH, body.len())
            .body(body)
            .expect("a request of plain parts");
        timeout(limit, self.web.exchange(&node, request)).await.ok().flatten()
    }

    /// Gets an object's URL from any node, without a token. `None`: no response within `limit`.
    pub async fn follow(
        &self,
        url: &str,
        random: &mut Random,
        limit: std::time::Duration,
    ) -> Option<Response<Bytes>> {
        self.request_any(Request::get(&url[url.find("/o/")?..]), random, limit).await
    }

    /// Sends a request without a body or token to some node. `None`: no answer in time.
    pub async fn request_any(
        &self,
        head: request::Builder,
        random: &mut Random,
        limit: std::time::Duration,
    ) -> Option<Response<Bytes>> {
        let node = &self.endpoints[random.index(self.endpoints.len())];
        let url = format!("{node}{}", head.uri_ref()?);
        let request = head.uri(url).body(Bytes::new());
        timeout(limit, self.web.exchange(node, request.expect("a request of plain parts")))
            .await
            .ok()
            .flatten()
    }

    /// Deletes, in the same way.
    pub async fn delete_http(&self, key: &str, condition: Condition, course: Course) {
        let op = self.history.begin(&self.name, key, Action::Delete(condition));
        let request = || (conditional(Request::delete(path_of(key)), condition), Bytes::new());
        self.change_http(op, key, course, request, deleted).await;
    }

    async fn change_http(
        &self,
        op: OpNumber,
        key: &str,
        course: Course,
        request: impl Fn() -> (request::Builder, Bytes),
        said: fn(&Response<Bytes>) -> Said,
    ) -> Option<Version> {
        let (names_operation, began) = (course.retry.is_some(), self.history.moment());
        let ask = |Ask { node, op_id, limit, .. }: Ask| {
            let (mut head, body) = request();
            if names_operation {
                head = head.header(OP_ID, op_id.to_string());
            }
            let path = head.uri_ref().expect("a request of plain parts").to_string();
            let request = head.uri(format!("{node}{path}")).body(body).expect("a request of plain parts");
            async move {
                let is_delete = request.method() == http::Method::DELETE;
                let answer = timeout(limit, self.web.exchange(&node, request)).await.ok().flatten();
                if is_delete && answer.as_ref().is_some_and(|it| it.status() == StatusCode::NO_CONTENT) {
                    // It names no tombstone, but at some moment there was no object.
                    self.history.add_read(&self.name, key, began, Seen::Unlisted);
                }
                answer.map_or(Said::Unknown, |answer| said(&answer))
            }
            .boxed()
        };
        self.send_plain(op, key, course, ask).await
    }

    /// Reads, unless the object still has this version.
    pub async fn get_http(&self, key: &str, unless: Option<Version>, course: Course) -> Option<Version> {
        let op = self.history.begin(&self.name, key, Action::Read);
        let (node, limit) = course.first;
        let mut request = Request::get(format!("{node}{}", path_of(key)));
        if let Some(version) = unless {
            request = request.header(IF_NONE_MATCH, format!("\"{version}\""));
        }
        let request = request.body(Bytes::new()).expect("a request of plain parts");
        let answer = timeout(limit, self.web.exchange(&node, request)).await.ok().flatten();
        let seen = answer.map_or(Seen::Unknown, |answer| match answer.status() {
            StatusCode::OK => Seen::Found(tag(&answer), Some(text_in(answer.body()))),
            StatusCode::NOT_MODIFIED => {
                assert_eq!(Some(tag(&answer)), unless, "it is told that another version is unchanged");
                Seen::Found(tag(&answer), None)
            }
            StatusCode::NOT_FOUND => Seen::Absent(Fault::of(&answer).expect("errors are JSON").tombstone()),
            _ => {
                if let Some(fault) = Fault::of(&answer) {
                    crate::actors::check_code(&fault.code, "a plain read");
                }
                Seen::Unknown
            }
        });
        let version = if let Seen::Found(version, _) = seen { Some(version) } else { None };
        self.history.end(op, seen);
        version
    }
}

fn path_of(key: &str) -> String {
    format!("/o/{BUCKET}/{key}")
}

fn conditional(request: request::Builder, condition: Condition) -> request::Builder {
    match condition {
        Condition::Always => request,
        Condition::IfAbsent => request.header(IF_NONE_MATCH, "*"),
        Condition::IfPresent => request.header(IF_MATCH, "*"),
        Condition::IfVersion(version) => request.header(IF_MATCH, format!("\"{version}\"")),
    }
}

/// What the answer to a put says, by the same promise as that of gRPC.
fn written(answer: &Response<Bytes>) -> Said {
    if answer.status().is_success() {
        return Said::Done(Seen::Wrote(tag(answer)));
    }
    refused(answer)
}

/// And that to a delete. One that was carried out names no version.
fn deleted(answer: &Response<Bytes>) -> Said {
    match answer.status() {
        StatusCode::NO_CONTENT => Said::Unknown,
        StatusCode::NOT_FOUND => {
            let fault = Fault::of(answer).expect("errors are JSON");
            Said::Refused(Seen::NothingToDelete(fault.tombstone()))
        }
        _ => refused(answer),
    }
}

fn refused(answer: &Response<Bytes>) -> Said {
    let Some(fault) = Fault::of(answer) else { return Said::Unknown };
    crate::actors::check_code(&fault.code, "a plain write");
    match fault.code.as_str() {
        "condition-failed" => {
            assert_eq!(answer.status(), StatusCode::PRECONDITION_FAILED);
            let held = fault.current_version.as_deref().map(version);
            let held = held.map_or_else(|| Held::Absent(fault.tombstone()), Held::Object);
            Said::Refused(Seen::ConditionFailed(held))
        }
        "outcome-unknown" | "timeout" | "internal" => Said::Unknown,
        "fenced" => Said::Fenced,
        _ => Said::Nothing,
    }
}

/// The version in an answer that has one.
fn tag(answer: &Response<Bytes>) -> Version {
    let tag = answer.headers().get(ETAG).and_then(|tag| tag.to_str().ok());
    version(tag.expect("objects have an ETag").trim_matches('"'))
}

fn version(text: &str) -> Version {
    text.parse().expect("nodes write versions")
}
