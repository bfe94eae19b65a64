//! gRPC's `Streams`, as a program calls it that has no Holdfast library. Each call has a connection of its own, and
//! that speaks HTTP/2 in both modes: a stream that breaks in its middle is what this is about.

use std::io;

use futures_util::{FutureExt as _, stream};
use holdfast::{Condition, Connect as _, Error, Version};
use holdfast_proto::v1;
use holdfast_proto::v1::put_stream_request::{End, Part};
use holdfast_proto::v1::streams_client::StreamsClient;
use hyper_util::rt::TokioIo;
use tokio::time::timeout;
use tonic::transport::{Channel, Endpoint};

use super::plain::{Ask, Course, Said, put_request};
use super::{BUCKET, SimClient, text_in};
use crate::history::{Action, Seen};

/// The most that a message of a put may bring.
const MESSAGE_BYTES: usize = 64 << 10;

impl SimClient {
    /// Writes. Unless `is_whole`, the stream ends half way, as when its source cannot be read on: that must
    /// store nothing. The version, if it is known to have taken effect.
    pub async fn put_stream(
        &self,
        key: &str,
        condition: Condition,
        filler: usize,
        course: Course,
        is_whole: bool,
    ) -> Option<Version> {
        let (op, text) = self.begin_put(key, condition);
        let mut head = put_request(key, condition, &text, filler);
        let (body, hash) = (std::mem::take(&mut head.body), std::mem::take(&mut head.hash));
        let ask = |Ask { node, op_id, retry, limit }: Ask| {
            let begin = v1::PutRequest { op_id: op_id.to_bytes().to_vec().into(), retry, ..head.clone() };
            let mut parts = vec![Part::Begin(begin)];
            parts.extend(body.chunks(MESSAGE_BYTES).map(|piece| Part::Body(body.slice_ref(piece))));
            parts.push(Part::End(End { hash: hash.clone() }));
            if !is_whole {
                parts.truncate(parts.len().div_ceil(2));
            }
            let messages = parts.into_iter().map(|part| v1::PutStreamRequest { part: Some(part) });
            let messages = stream::iter(messages.collect::<Vec<_>>());
            async move {
                let said = match timeout(limit, self.streams(node).put(messages)).await {
                    Ok(Ok(answer)) => Said::Done(Seen::Wrote(version_of(answer.into_inner().info))),
                    Ok(Err(status)) => self.said_by(&status),
                    Err(_) => Said::Unknown,
                };
                if said == Said::Unknown && !is_whole { Said::Nothing } else { said }
            }
            .boxed()
        };
        let version = self.send_plain(op, key, course, ask).await;
        assert!(is_whole || version.is_none(), "{text} is stored, although its stream has no end");
        version
    }

    /// Reads.
    pub async fn get_stream(&self, key: &str, course: Course) -> Option<Version> {
        let op = self.history.begin(&self.name, key, Action::Read);
        let (node, limit) = course.first;
        let seen = timeout(limit, self.read_stream(node, key)).await.unwrap_or(Seen::Unknown);
        let version = if let Seen::Found(version, _) = seen { Some(version) } else { None };
        self.history.end(op, seen);
        version
    }

    async fn read_stream(&self, node: String, key: &str) -> Seen {
        let (bucket, key) = (BUCKET.to_owned(), key.to_owned());
        let request = v1::GetStreamRequest { bucket, key, ..v1::GetStreamRequest::default() };
        let mut messages = match self.streams(node).get(request).await {
            Ok(answer) => answer.into_inner(),
            Err(status) => {
                let not_found = holdfast::node_error(&status)
                    .map(Error::from)
                    .inspect(crate::actors::check_error)
                    .filter(Error::is_not_found);
                return not_found.map_or(Seen::Unknown, |error| Seen::Absent(error.version()));
            }
        };
        let (mut info, mut body) = (None, Vec::new());
        loop {
            match messages.message().await {
                Ok(Some(message)) => {
                    assert_eq!(message.offset, body.len() as u64, "a stream's bytes are out of order");
                    info = info.or(message.info);
                    body.extend(&message.body);
                }
                Ok(None) => return Seen::Found(version_of(info), Some(text_in(&body))),
                // Not found, here, speaks of the bytes of an object that was replaced meanwhile.
                Err(_) => return Seen::Unknown,
            }
        }
    }

    fn streams(&self, node: String) -> StreamsClient<Channel> {
        let (net, address) = (self.net.clone(), node.trim_start_matches("http://").to_owned());
        let connector = tower::service_fn(move |_| {
            let connecting = net.connect(address.clone());
            async move { io::Result::Ok(TokioIo::new(connecting.await?)) }
        });
        let endpoint = Endpoint::from_shared(node).expect("the address of a simulated node");
        StreamsClient::new(
            endpoint.executor(holdfast::tasks::Executor).connect_with_connector_lazy(connector),
        )
    }
}

fn version_of(info: Option<v1::ObjectInfo>) -> Version {
    info.expect("what went well tells of its object").version.parse().expect("nodes write versions")
}
