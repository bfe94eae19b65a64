//! Many operations in one round trip, for browsers, which cannot pipeline. Each is independent and has its own result.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use holdfast_core::error::{Code, Error};
use holdfast_proto::v1;
use node_http::answer_room::AnswerRoom;
use node_http::body::MANY_BODY_BYTES_MAX;
use node_http::status::told;
use node_objects::RequestContext;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::ObjectsService;

/// Most operations of one request.
pub const MANY_ENTRIES_MAX: usize = 1000;
/// Operations of one request that run at the same time: enough to fill a group commit, too few to starve others.
pub const MANY_CONCURRENT_MAX: usize = 64;
/// How long those that wait, for example for a majority that is away, may keep the results of the others waiting, once
/// none of them ends any more. Their own is a timeout then, or an unknown outcome: clients ask again for them alone.
/// Less than the silence for which they give a node up.
const PATIENCE: Duration = Duration::from_secs(2);

/// Puts each; results in the order of the request.
pub(super) async fn put_many<O: 'static>(
    service: &ObjectsService<O>,
    request: v1::PutManyRequest,
    context: &RequestContext,
) -> Result<v1::PutManyResponse, Error> {
    use v1::put_many_response::{self as wire, result::Result as Kind};
    check_entries(request.puts.len())?;
    service.api.admit_batch(context, request.puts.len())?;
    let bytes: usize = request.puts.iter().map(|put| put.body.len()).sum();
    if bytes > MANY_BODY_BYTES_MAX {
        return Err(Error::owned(
            Code::TooLarge(MANY_BODY_BYTES_MAX as u64),
            format!("the bodies are over {MANY_BODY_BYTES_MAX} bytes together: send fewer at once"),
        ));
    }
    // All of them now: some wait for their turn, and those of a copy of this request must not be taken for the first.
    let puts: Vec<_> = request.puts.into_iter().map(|put| (service.note_put(&put), put)).collect();
    let moved = &Moved::now();
    let results = all(puts, |(arrival, put)| async move {
        let kind = match moved
            .note(service.put_one(put, arrival, &context.until(moved.deadline(context.deadline))).await)
        {
            Ok(info) => Kind::Info(info),
            Err(error) => Kind::Error(told(&error).into()),
        };
        wire::Result { result: Some(kind) }
    });
    Ok(v1::PutManyResponse { results: results.await })
}

/// Gets each; results in the order of the request. An object whose body would take the answer over
/// [`MANY_BODY_BYTES_MAX`] gets `too-large`: ask for it again in another request.
pub(super) async fn get_many<O: 'static>(
    service: &ObjectsService<O>,
    request: v1::GetManyRequest,
    context: &RequestContext,
    memory: &AnswerRoom,
) -> Result<v1::GetManyResponse, Error> {
    use v1::get_many_response::{self as wire, result::Result as Kind};
    check_entries(request.gets.len())?;
    service.api.admit_batch(context, request.gets.len())?;
    let room = AtomicUsize::new(MANY_BODY_BYTES_MAX);
    let room = &room;
    let moved = &Moved::now();
    let body_bytes_max = if request.body_bytes_max == 0 { u64::MAX } else { request.body_bytes_max.into() };
    let results = all(request.gets, |get| async move {
        let got = moved.note(
            service
                .get_one(get, body_bytes_max, &context.until(moved.deadline(context.deadline)), memory)
                .await,
        );
        let kind = match got.and_then(|object| fit(object, room)) {
            Ok(object) => Kind::Object(object),
            // No failure: it tells the client to get this one by itself.
            Err(error @ Error { code: Code::TooLarge(_), .. }) => Kind::Error((&error).into()),
            Err(error) => Kind::Error(told(&error).into()),
        };
        wire::Result { result: Some(kind) }
    });
    Ok(v1::GetManyResponse { results: results.await })
}

/// When one of many operations ended last.
struct Moved(Mutex<Instant>);

impl Moved {
    fn now() -> Self {
        Self(Mutex::new(Instant::now()))
    }

    /// Of one that begins now.
    fn deadline(&self, of_all: Instant) -> Instant {
        of_all.min(*self.0.lock() + PATIENCE)
    }

    /// One has ended; unless its time was over, others that wait may have their turn.
    fn note<T>(&self, result: Result<T, Error>) -> Result<T, Error> {
        let is_late =
            |error: &Error| matches!(error.code, Code::Timeout | Code::OutcomeUnknown | Code::Unavailable);
        if !result.as_ref().is_err_and(is_late) {
            *self.0.lock() = Instant::now();
        }
        result
    }
}

/// Does each; results in the order of the items. One that takes long keeps none from beginning while there is room.
async fn all<I, T, F: Future<Output = T>>(items: Vec<I>, one: impl Fn(I) -> F) -> Vec<T> {
    let each = items.into_iter().enumerate().map(|(at, item)| {
        let result = one(item);
        async move { (at, result.await) }
    });
    let mut results: Vec<_> = stream::iter(each).buffer_unordered(MANY_CONCURRENT_MAX).collect().await;
    results.sort_unstable_by_key(|(at, _)| *at);
    results.into_iter().map(|(_, result)| result).collect()
}

fn check_entries(entries: usize) -> Result<(), Error> {
    if entries > MANY_ENTRIES_MAX {
        return Err(Error::owned(
            Code::Invalid,
            format!("{entries} operations in one request: send at most {MANY_ENTRIES_MAX}"),
        ));
    }
    Ok(())
}

fn fit(object: v1::GetResponse, room: &AtomicUsize) -> Result<v1::GetResponse, Error> {
    let bytes = object.body.len();
    let taken = room.try_update(Ordering::Relaxed, Ordering::Relaxed, |room| room.checked_sub(bytes));
    if taken.is_err() {
        return Err(Error::owned(
            Code::TooLarge(MANY_BODY_BYTES_MAX as u64),
            format!(
                "the response's bodies are over {MANY_BODY_BYTES_MAX} bytes together: get this one \
                 separately"
            ),
        ));
    }
    Ok(object)
}
