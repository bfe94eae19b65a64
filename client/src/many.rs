//! Many small puts or gets in few round trips. Each item is independent and has its own result.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::{StreamExt as _, stream};
use holdfast_core::body_prefix::REQUEST_BYTES_MAX;
use holdfast_core::client::{Answer, Kind, SentPut, Slot, Transfer, Verdict, judge_get, judge_put};
use holdfast_core::error::{Code, Error as CoreError};
use holdfast_core::headers::HEADERS_BYTES_MAX;
use holdfast_core::ids::{ObjectName, OpId, Partition};
use holdfast_core::record::BODY_BYTES_MAX;
use holdfast_proto::v1;
use prost::Message as _;
use tokio::time::Instant;

use crate::client::Client;
use crate::drive::{Attempt, Attempted, Call, Driven, drive};
use crate::error::Error;
use crate::get::{self, GetOptions, Object};
use crate::object::ObjectInfo;
use crate::put::{self, PutOp, PutOptions};
use crate::queue::Timeout;
use crate::wire;

/// Items of one request: enough to hide a round trip, few enough that a hedge repeats little.
const BATCH_ITEMS_MAX: usize = 100;
/// More than the op id, hash, condition and framing of a put take.
const FIXED_FIELDS_BYTES_MAX: usize = 256;
/// Requests (batches, then leftovers) under way at the same time.
const PARALLEL_MAX: usize = 16;

/// One of many puts.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct PutItem {
    /// Where to.
    pub bucket: String,
    /// Where to.
    pub key: String,
    /// What.
    pub body: Bytes,
    /// How.
    pub options: PutOptions,
}

impl PutItem {
    fn request_bytes_max(&self) -> usize {
        let Self { bucket, key, body, options } = self;
        let metadata: usize = options.metadata.iter().map(|(name, value)| name.len() + value.len() + 9).sum();
        FIXED_FIELDS_BYTES_MAX + bucket.len() + key.len() + options.content_type.len() + metadata + body.len()
    }
}

/// One of many gets.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct GetItem {
    /// Where from.
    pub bucket: String,
    /// Where from.
    pub key: String,
    /// How.
    pub options: GetOptions,
}

/// What became of one item in its batch.
enum Step<T> {
    /// This is its result.
    Done(Result<T, Error>),
    /// It is to be asked by itself; for a put: its op id, and whether that may have been sent.
    Alone(OpId, bool),
}

/// Of one request: which items, and where they belong.
type Batch = Vec<(usize, Partition)>;

impl Client {
    /// Puts each. Results in the order of the items; one that fails does not touch the others.
    pub async fn put_many(&self, items: Vec<PutItem>) -> Vec<Result<ObjectInfo, Error>> {
        let (items, begun) = (&items, Instant::now());
        if let Err(error) =
            self.check_object_headers(items.iter().filter_map(|item| item.options.timeout).max()).await
        {
            return items.iter().map(|item| Err(put::unsent(error.clone(), item.options.op_id))).collect();
        }
        let (results, good) = checked(items.iter().map(|item| (&item.bucket, &item.key)));
        let mut groups: BTreeMap<usize, Batch> = BTreeMap::new();
        let (large, small): (Batch, Batch) =
            good.into_iter().partition(|(at, _)| items[*at].body.len() > BODY_BYTES_MAX);
        for (at, partition) in small {
            let leader = self.state().router.leader(partition);
            groups.entry(leader.map_or(usize::MAX, Slot::index)).or_default().push((at, partition));
        }
        let headers = if self.object_headers.is_some() { HEADERS_BYTES_MAX } else { 0 };
        let sizes = |at: usize| items[at].request_bytes_max() + headers;
        let batches = groups.into_values().flat_map(|group| batches(group, sizes));
        let batches = batches.chain(large.into_iter().map(|entry| vec![entry])).collect();
        let alone = |at: usize, op_id, doubtful| async move {
            let PutItem { bucket, key, body, mut options } = items[at].clone();
            let pinned = options.op_id.is_some();
            options.timeout = Some(self.left(begun, options.timeout).time);
            let op = PutOp { op_id, doubtful: doubtful || pinned, pinned };
            self.put_op(&bucket, &key, body, options, op).await
        };
        settle(results, batches, |batch| self.put_batch(items, batch, begun), alone).await
    }

    /// Gets each. Results in the order of the items.
    pub async fn get_many(&self, items: Vec<GetItem>) -> Vec<Result<Object, Error>> {
        let (items, begun) = (&items, Instant::now());
        let (results, good) = checked(items.iter().map(|item| (&item.bucket, &item.key)));
        let alone = |at: usize, _, _| async move {
            let GetItem { bucket, key, mut options } = items[at].clone();
            options.timeout = Some(self.left(begun, options.timeout).time);
            self.get_alone(&bucket, &key, options).await
        };
        settle(results, batches(good, |_| 0), |batch| self.get_batch(items, batch, begun, 0), alone).await
    }

    /// Gets those with small bodies in one request. `None`: that item has to be asked for by itself.
    pub(crate) async fn get_small(&self, items: &[GetItem], body_bytes_max: u32) -> Results<Object> {
        let (mut results, good) = checked(items.iter().map(|item| (&item.bucket, &item.key)));
        for (at, step) in self.get_batch(items, good, Instant::now(), body_bytes_max).await {
            if let Step::Done(result) = step {
                results[at] = Some(result);
            }
        }
        results
    }

    /// Of an item's time, what is left since the call began.
    pub(crate) fn left(&self, begun: Instant, timeout: Option<Duration>) -> Timeout {
        let timeout = self.timeout_or(timeout);
        if timeout.is_stall {
            timeout
        } else {
            Timeout { time: timeout.time.saturating_sub(begun.elapsed()), ..timeout }
        }
    }

    async fn put_batch(
        &self,
        items: &[PutItem],
        batch: Batch,
        begun: Instant,
    ) -> Vec<(usize, Step<ObjectInfo>)> {
        let op_ids: Vec<OpId> = batch
            .iter()
            .map(|(at, _)| items[*at].options.op_id.unwrap_or_else(|| self.fresh_op_id()))
            .collect();
        if let ([(at, _)], [op_id]) = (&batch[..], &op_ids[..])
            && items[*at].body.len() > BODY_BYTES_MAX
        {
            return vec![(*at, Step::Alone(*op_id, false))];
        }
        let puts = batch.iter().zip(&op_ids).map(|((at, _), op_id)| {
            let PutItem { bucket, key, body, options } = items[*at].clone();
            let given = options.op_id.is_some();
            let name = ObjectName::new(&bucket, &key).expect("only items with good names are in a batch");
            let message = put::to_wire(self, &name, body, options);
            v1::PutRequest { op_id: Bytes::copy_from_slice(&op_id.to_bytes()), retry: given, ..message }
        });
        let message = Arc::new(v1::PutManyRequest { puts: puts.collect() });
        let timeout = longest(batch.iter().map(|(at, _)| self.left(begun, items[*at].options.timeout)));
        let call = Call {
            kind: Kind::Mutation,
            partition: batch.first().map(|(_, partition)| *partition),
            chunk: None,
            transfer: Transfer::Up(message.encoded_len() as u64),
            work_ms: 0,
            timeout,
            op_id: Some(OpId::default()),
            doubtful: false,
            pinned: false,
        };
        let Driven { result, attempts, .. } =
            drive(self, call, move |attempt| send_puts(attempt, message.clone())).await;
        let results = match result {
            Ok(results) => results,
            Err(error) => {
                let failed = batch.iter().zip(&op_ids).map(|((at, _), op_id)| {
                    let was_sent_before = items[*at].options.op_id.is_some();
                    let error = if was_sent_before { error.clone().in_doubt() } else { error.clone() };
                    (*at, Step::Done(Err(error.with_op_id(Some(*op_id)))))
                });
                return failed.collect();
            }
        };
        let policy = self.state().router.policy().clone();
        let steps = batch.iter().zip(op_ids).zip(results).map(|(((at, _), op_id), result)| {
            let is_pinned = items[*at].options.op_id.is_some();
            let sent = SentPut { is_repeated: attempts > 1, is_pinned, is_retry: is_pinned, took_ms: 0 };
            let refused = |error: Error| {
                Step::refused(judge_put(&policy, error.code(), sent), error.with_op_id(Some(op_id)), op_id)
            };
            (*at, result.map_or_else(refused, |info| Step::Done(Ok(info))))
        });
        steps.collect()
    }

    async fn get_batch(
        &self,
        items: &[GetItem],
        batch: Batch,
        begun: Instant,
        body_bytes_max: u32,
    ) -> Vec<(usize, Step<Object>)> {
        let gets = batch.iter().map(|(at, _)| {
            let GetItem { bucket, key, options } = &items[*at];
            get::to_wire(bucket, key, options)
        });
        let message = v1::GetManyRequest { gets: gets.collect(), body_bytes_max };
        let timeout = longest(batch.iter().map(|(at, _)| self.left(begun, items[*at].options.timeout)));
        let call = Call { transfer: Transfer::Down(0), ..Call::read(None, timeout) };
        let driven = drive(self, call, move |attempt| send_gets(attempt, message.clone())).await;
        let part = |((at, _), step): (&(usize, Partition), Step<Object>)| match step {
            Step::Done(whole) => (*at, Step::Done(whole.and_then(|whole| items[*at].options.part_of(whole)))),
            alone @ Step::Alone(..) => (*at, alone),
        };
        match driven.result {
            Ok(steps) => batch.iter().zip(steps).map(part).collect(),
            Err(error) => batch.iter().map(|(at, _)| (*at, Step::Done(Err(error.clone())))).collect(),
        }
    }
}

impl<T> Step<T> {
    fn refused(verdict: Verdict, error: Error, op_id: OpId) -> Self {
        match verdict {
            Verdict::Final => Self::Done(Err(error)),
            Verdict::Again => Self::Alone(op_id, false),
            Verdict::Doubtful => Self::Alone(op_id, true),
        }
    }
}

async fn send_puts(
    mut attempt: Attempt,
    message: Arc<v1::PutManyRequest>,
) -> Attempted<Vec<Result<ObjectInfo, Error>>> {
    let mut message = Arc::unwrap_or_clone(message);
    for put in &mut message.puts {
        put.retry |= attempt.retry;
    }
    let asked = message.puts.len();
    let (headers, answer, _) = match attempt.node.objects.put_many(attempt.request(message)).await {
        Ok(answer) => answer.into_parts(),
        Err(status) => return wire::failed(&status),
    };
    let results = answer.results.into_iter().map(|result| put_result(result.result));
    let results: Vec<_> = results.map(|result| result.map_err(|error| error.in_response(&headers))).collect();
    if results.len() != asked {
        return wire::senseless(Answer::Lost, "wrong number of results");
    }
    wire::answered(Answer::Ok, results)
}

fn put_result(result: Option<v1::put_many_response::result::Result>) -> Result<ObjectInfo, Error> {
    use v1::put_many_response::result::Result as Kind;
    // Without a readable answer it may have happened.
    let unreadable = || Error::from(CoreError::new(Code::OutcomeUnknown, "malformed result"));
    match result {
        Some(Kind::Info(info)) => ObjectInfo::from_wire(Some(info)).map_err(|_| unreadable()),
        Some(Kind::Error(detail)) => {
            Err(CoreError::try_from(detail).map_or_else(|_| unreadable(), Error::from))
        }
        None => Err(unreadable()),
    }
}

async fn send_gets(mut attempt: Attempt, message: v1::GetManyRequest) -> Attempted<Vec<Step<Object>>> {
    use v1::get_many_response::result::Result as Kind;
    let asked = message.gets.len();
    let (headers, answer, _) = match attempt.node.objects.get_many(attempt.request(message)).await {
        Ok(answer) => answer.into_parts(),
        Err(status) => return wire::failed(&status),
    };
    if answer.results.len() != asked {
        return wire::senseless(Answer::Damaged, "wrong number of results");
    }
    let steps = answer.results.into_iter().map(|result| match result.result {
        Some(Kind::Object(object)) if !object.upload.is_empty() => Step::Alone(OpId::default(), false),
        Some(Kind::Object(object)) => match get::from_wire(object).result {
            Ok(object) => Step::Done(Ok(object)),
            Err(_) => Step::Alone(OpId::default(), false),
        },
        Some(Kind::Error(detail)) => match CoreError::try_from(detail) {
            Ok(error) => Step::refused(
                judge_get(&error.code),
                Error::from(error).in_response(&headers),
                OpId::default(),
            ),
            Err(_) => Step::Alone(OpId::default(), false),
        },
        None => Step::Alone(OpId::default(), false),
    });
    wire::answered(Answer::Ok, steps.collect())
}

/// Splits a group by number and bytes.
fn batches(group: Batch, bytes: impl Fn(usize) -> usize) -> Vec<Batch> {
    let mut batches: Vec<Batch> = Vec::new();
    let mut room = 0;
    for entry in group {
        let size = bytes(entry.0);
        match batches.last_mut() {
            Some(batch) if batch.len() < BATCH_ITEMS_MAX && size <= room => {
                room -= size;
                batch.push(entry);
            }
            _ => {
                room = REQUEST_BYTES_MAX.saturating_sub(size);
                batches.push(vec![entry]);
            }
        }
    }
    batches
}

fn longest(timeouts: impl Iterator<Item = Timeout>) -> Timeout {
    timeouts.fold(Timeout { time: Duration::ZERO, is_stall: true }, |all, one| Timeout {
        is_stall: all.is_stall && one.is_stall,
        ..all.max(one.time)
    })
}

type Results<T> = Vec<Option<Result<T, Error>>>;

/// Items with good names, and room for all results, with those of the others in it.
fn checked<'a, T>(names: impl Iterator<Item = (&'a String, &'a String)>) -> (Results<T>, Batch) {
    let mut good = Batch::new();
    let results = names.enumerate().map(|(at, (bucket, key))| match ObjectName::new(bucket, key) {
        Ok(name) => {
            good.push((at, name.partition()));
            None
        }
        Err(invalid) => Some(Err(invalid.into())),
    });
    (results.collect(), good)
}

/// Sends the batches, then one by one what they leave open: all results, in the order of the items.
async fn settle<T, B, A>(
    mut results: Results<T>,
    batches: Vec<Batch>,
    send: impl Fn(Batch) -> B,
    alone: impl Fn(usize, OpId, bool) -> A,
) -> Vec<Result<T, Error>>
where
    B: Future<Output = Vec<(usize, Step<T>)>>,
    A: Future<Output = Result<T, Error>>,
{
    let sent: Vec<_> = stream::iter(batches).map(send).buffer_unordered(PARALLEL_MAX).collect().await;
    let mut left = Vec::new();
    for (at, step) in sent.into_iter().flatten() {
        match step {
            Step::Done(result) => results[at] = Some(result),
            Step::Alone(op_id, doubtful) => left.push((at, alone(at, op_id, doubtful))),
        }
    }
    let mut ended = stream::iter(left)
        .map(|(at, result)| async move { (at, result.await) })
        .buffer_unordered(PARALLEL_MAX);
    while let Some((at, result)) = ended.next().await {
        results[at] = Some(result);
    }
    let each = results.into_iter();
    each.map(|result| result.expect("every item is in one batch, or was refused before")).collect()
}
