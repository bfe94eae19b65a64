//! Many puts with one call, as the package's `many.ts` makes them: batches to the leaders, then what is left one by
//! one.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::{BufMut as _, Bytes, BytesMut};
use futures_util::future::join_all;
use holdfast::{Condition, Error, OpId, Version};
use holdfast_core::error::Error as CoreError;
use holdfast_proto::v1::put_many_response::result::Result as Kind;
use holdfast_proto::v1::{self, PutManyResponse};
use tokio::time::{Instant, timeout};

use super::web::Reply;
use super::{Browser, PutParts, condition_text};
use crate::client::BUCKET;

/// As in the TypeScript, for small bodies.
const SILENCE: Duration = Duration::from_secs(10);

/// One of many puts.
pub(crate) struct PageItem {
    pub(crate) key: String,
    pub(crate) condition: Condition,
    pub(crate) metadata: Vec<String>,
    pub(crate) body: Bytes,
}

/// What a batch says of an item.
enum Said {
    Done(Result<Version, Error>),
    /// It is to be asked for alone; whether it may have happened.
    Alone(bool),
}

impl Browser {
    /// Writes each; results in the order of the items.
    pub(crate) async fn put_many(self: &Arc<Self>, items: Vec<PageItem>) -> Vec<Result<Version, Error>> {
        let deadline = self.deadline();
        if let Err(error) = self.ready(deadline).await {
            return items.iter().map(|_| Err(error.clone())).collect();
        }
        let mut batches: BTreeMap<String, Vec<(usize, PageItem, OpId)>> = BTreeMap::new();
        for (at, item) in items.into_iter().enumerate() {
            let leader = self.core.lock().leader_url(BUCKET, &item.key).expect("the names are good");
            let url = if leader.is_empty() { self.endpoint.clone() } else { leader };
            let op = self.fresh_op_id("");
            batches.entry(url).or_default().push((at, item, op));
        }
        let settled = batches.into_iter().map(|(url, batch)| async move {
            let said = self.send_batch(&url, &batch).await;
            join_all(batch.into_iter().zip(said).map(|((at, item, op), said)| async move {
                let result = match said {
                    Said::Done(result) => result.map_err(|error| error.with_op_id(Some(op))),
                    Said::Alone(doubtful) => {
                        let PageItem { key, condition, metadata, body } = item;
                        let parts = PutParts { key: &key, body, metadata, condition };
                        self.put_as(parts, op, doubtful, deadline).await
                    }
                };
                (at, result)
            }))
            .await
        });
        let mut results: Vec<_> = join_all(settled).await.into_iter().flatten().collect();
        results.sort_by_key(|(at, _)| *at);
        results.into_iter().map(|(_, result)| result).collect()
    }

    async fn send_batch(&self, url: &str, batch: &[(usize, PageItem, OpId)]) -> Vec<Said> {
        let mut message = BytesMut::new();
        for (_, PageItem { key, condition, metadata, body }, op) in batch {
            let (condition, hash) = (condition_text(*condition), self.hash(body));
            // Attempt 0 is the batch: those of the item alone count from 1.
            let head = self.core.lock().put_request(
                BUCKET,
                key,
                &op.to_bytes(),
                &condition,
                false,
                url,
                0,
                "",
                metadata.clone(),
                &hash,
                body.len(),
                true,
                Vec::new(),
            );
            message.put_slice(&head.expect("the item keeps the rules"));
            message.put_slice(body);
        }
        let (limit, began) = (SILENCE.min(self.timeout / 2), Instant::now());
        let limit_ms = u64::try_from(self.timeout.as_millis()).expect("seconds");
        let sent =
            timeout(limit, self.web.post(url, "holdfast.v1.Objects/PutMany", &message, limit_ms)).await;
        let Ok(Some(Reply::Message(message))) = sent else {
            return batch.iter().map(|_| Said::Alone(true)).collect();
        };
        let answer: PutManyResponse = super::decode(message);
        assert_eq!(answer.results.len(), batch.len(), "each item has a result");
        let took_ms = began.elapsed().as_secs_f64() * 1e3;
        let said = |result: v1::put_many_response::Result| match result
            .result
            .expect("a result is a version or an error")
        {
            Kind::Info(info) => Said::Done(Ok(info.version.parse().expect("nodes write versions"))),
            Kind::Error(detail) => {
                match &*self.core.lock().judge_item(&detail.code, true, false, false, took_ms) {
                    "final" => {
                        Said::Done(Err(CoreError::try_from(detail).expect("nodes write errors").into()))
                    }
                    verdict => Said::Alone(verdict == "doubtful"),
                }
            }
        };
        answer.results.into_iter().map(said).collect()
    }
}
