//! Performs what `core::client` decides: sends attempts, keeps their answers, sleeps, ends.

use std::time::Duration;

use holdfast_core::body_prefix::{PREFIX_BYTES_MAX, REQUEST_BYTES_MAX};
use holdfast_core::client::{
    Admitted, Answer, Effect, Ending, Kind, LARGE_BODY_BYTES, Operation, Slot, Spec, Transfer,
};
use holdfast_core::error::Code;
use holdfast_core::feature_level::FeatureLevel;
use holdfast_core::ids::{OpId, Partition};
use holdfast_core::mirror::Epoch;
use tokio::time::{Instant, sleep_until};
use tokio_util::task::AbortOnDropHandle;

use crate::ambient::random_u64;
use crate::attempts::Attempts;
use crate::client::{Client, NodeClients};
use crate::error::Error;
use crate::progress::Progress;
use crate::proxy::MayExceed;
use crate::queue::{Timeout, Turn};
use crate::tasks;

/// The stall timeout of a large body: after a start a replica hashes what it has first, and a link may be down for a
/// while. Browsers wait as long.
pub(crate) const TRANSFER_TIMEOUT: Duration = Duration::from_secs(300);

/// One operation, as its verb describes it.
#[derive(Clone, Copy)]
pub(crate) struct Call {
    pub(crate) kind: Kind,
    pub(crate) partition: Option<Partition>,
    /// See [`Spec::chunk`].
    pub(crate) chunk: Option<u64>,
    pub(crate) transfer: Transfer,
    /// See [`Spec::work_ms`].
    pub(crate) work_ms: u64,
    pub(crate) timeout: Timeout,
    /// The mutation's op id. Reads have none.
    pub(crate) op_id: Option<OpId>,
    /// The op id may have been sent before this call.
    pub(crate) doubtful: bool,
    /// The op id is the caller's choice.
    pub(crate) pinned: bool,
}

impl Call {
    fn body_bytes(&self) -> u64 {
        if let Transfer::Up(bytes) = self.transfer { bytes } else { 0 }
    }

    /// One that changes nothing. `partition`: `None` where any node is as good as any other.
    pub(crate) fn read(partition: Option<Partition>, timeout: Timeout) -> Self {
        let kind = Kind::Read;
        Self {
            kind,
            partition,
            chunk: None,
            transfer: Transfer::Up(0),
            work_ms: 0,
            timeout,
            op_id: None,
            doubtful: false,
            pinned: false,
        }
    }
}

/// What one attempt is told.
pub(crate) struct Attempt {
    /// The node's services.
    pub(crate) node: NodeClients,
    pub(crate) slot: Slot,
    pub(crate) op_id: OpId,
    pub(crate) retry: bool,
    /// For the request's own deadline.
    timeout: Duration,
    progress: Progress,
    /// See [`MayExceed`].
    may_exceed: bool,
}

impl Attempt {
    /// The request, with its deadline. Each piece of its answer is a sign of life.
    pub(crate) fn request<T>(&self, message: T) -> tonic::Request<T> {
        let mut request = tonic::Request::new(message);
        request.set_timeout(self.timeout);
        request.extensions_mut().insert(self.progress.clone());
        if self.may_exceed {
            request.extensions_mut().insert(MayExceed);
        }
        request
    }
}

/// How one attempt ended: for the decisions, and for the caller.
pub(crate) struct Attempted<T> {
    pub(crate) answer: Answer,
    pub(crate) result: Result<T, Error>,
}

/// A result, and how many attempts were sent for it.
pub(crate) struct Driven<T> {
    pub(crate) result: Result<T, Error>,
    pub(crate) attempts: u32,
}

/// Carries `call` out. `send` makes one attempt.
///
/// It runs as a task: a future that its caller stops polling would keep its turn, and block the queue.
pub(crate) async fn drive<T, F, S>(client: &Client, mut call: Call, send: S) -> Driven<T>
where
    T: Send + 'static,
    S: Fn(Attempt) -> F + Send + 'static,
    F: Future<Output = Attempted<T>> + Send,
{
    let (client, start) = (client.clone(), Instant::now());
    let unsent = move |error: Error| {
        let error = if call.doubtful { error.in_doubt() } else { error };
        Driven { result: Err(error.with_op_id(call.op_id)), attempts: 0 }
    };
    let task = tasks::spawn(async move {
        if call.body_bytes() >= LARGE_BODY_BYTES {
            // A large body is worth a round trip: it goes to the right node, and in a form that proxies accept.
            let is_known = client.state().router.feature_level().is_some();
            if !is_known && let Err(error) = Box::pin(client.learn_topology(call.timeout)).await {
                return unsent(error);
            }
            if call.timeout.is_stall {
                call.timeout = call.timeout.max(TRANSFER_TIMEOUT);
            }
        }
        queue_and_run(&client, call, start, send).await
    });
    AbortOnDropHandle::new(task).await.unwrap_or_else(|ended| match ended.try_into_panic() {
        Ok(panic) => std::panic::resume_unwind(panic),
        Err(_) => unsent(Error::interrupted()),
    })
}

/// The same on the caller's task, for a call that was made at `start`.
pub(crate) async fn queue_and_run<T, F, S>(client: &Client, call: Call, start: Instant, send: S) -> Driven<T>
where
    S: Fn(Attempt) -> F,
    F: Future<Output = Attempted<T>>,
{
    // A chunk's time runs from its turn: it mostly waits behind the other chunks of its own call.
    let is_stall = call.timeout.is_stall || call.chunk.is_some();
    let mut turn = client.turn(call.transfer, Timeout { is_stall, ..call.timeout }, start).await;
    // Without a turn its time is over, and the operation ends at once.
    let start = if is_stall && turn.is_some() { Instant::now() } else { start };
    let body_bytes = call.body_bytes() as usize;
    let may_exceed = body_bytes + PREFIX_BYTES_MAX > REQUEST_BYTES_MAX
        && client.state().router.feature_level() >= Some(FeatureLevel::HEADERS);
    let mut run = Run::begin(client, &call, start, turn.as_ref());
    let mut attempts = Attempts::new();
    let mut answers: Vec<Option<Result<T, Error>>> = Vec::new();
    let mut progress: Vec<Progress> = Vec::new();
    let timer = sleep_until(run.start);
    tokio::pin!(timer);
    loop {
        for effect in std::mem::take(&mut run.effects) {
            match effect {
                Effect::Send { attempt, slot, retry, timeout_ms } => {
                    answers.push(None);
                    let moved = client.progress(body_bytes);
                    progress.push(moved.clone());
                    match client.node(slot) {
                        Ok(node) => {
                            let (op_id, timeout) = (run.op_id, Duration::from_millis(timeout_ms));
                            let told =
                                Attempt { node, slot, op_id, retry, timeout, progress: moved, may_exceed };
                            attempts.push(attempt, send(told));
                        }
                        Err(error) => run.unusable.push((attempt, error)),
                    }
                }
                Effect::Cancel { attempt } => attempts.cancel(attempt),
                Effect::WakeAt(at) => timer.as_mut().reset(client.instant(at)),
                Effect::FreshOpId { floor } => run.op_id = client.op_id_above(floor),
                Effect::Done(ending) => return run.end(ending, answers),
            }
        }
        let (attempt, Attempted { answer, result }) = if let Some((attempt, error)) = run.unusable.pop() {
            (attempt, Attempted { answer: Answer::NotSent, result: Err(error) })
        } else {
            tokio::select! {
                biased;
                ended = attempts.next() => ended,
                () = timer.as_mut() => {
                    run.on_progress(&progress);
                    run.on_time(client);
                    // It stays quiet until the next WakeAt, which every event on the way to the end brings.
                    timer.as_mut().reset(run.never);
                    continue;
                }
            }
        };
        if let Err(error) = &result {
            run.last_error = Some(error.clone());
        }
        if let Some(turn) = &mut turn
            && matches!(
                answer,
                Answer::Ok | Answer::Unchanged | Answer::Refused(Code::NotFound | Code::ConditionFailed(_))
            )
        {
            turn.moved_bytes = Some(match call.transfer {
                Transfer::Up(bytes) => bytes,
                Transfer::Down(_) => progress[attempt as usize].received_bytes(),
            });
        }
        answers[attempt as usize] = Some(result);
        run.on_progress(&progress);
        run.on_answer(client, attempt, &answer);
    }
}

/// The decisions under way, without what they carry.
struct Run {
    operation: Operation,
    effects: Vec<Effect>,
    op_id: OpId,
    is_mutation: bool,
    /// Attempts at addresses that no channel can be made for.
    unusable: Vec<(u32, Error)>,
    last_error: Option<Error>,
    start: Instant,
    never: Instant,
}

impl Run {
    fn begin(client: &Client, call: &Call, start: Instant, turn: Option<&Turn>) -> Self {
        let now_ms = client.ms(Instant::now());
        let timeout_ms = u64::try_from(call.timeout.time.as_millis()).unwrap_or(u64::MAX);
        let spec = Spec {
            kind: call.kind,
            partition: call.partition,
            chunk: call.chunk,
            body_bytes: call.body_bytes(),
            work_ms: call.work_ms,
            deadline_ms: client.ms(start).saturating_add(timeout_ms),
            doubtful: call.doubtful,
            pinned: call.pinned,
        };
        let mut effects = Vec::with_capacity(4);
        let random = random_u64(client.ambient());
        client.refresh_if_due(now_ms, random);
        let stall_ms = call.timeout.is_stall.then_some(timeout_ms);
        let admitted = turn.map(|turn| Admitted { ticket: turn.ticket, stall_ms });
        let operation = Operation::begin_admitted(
            spec,
            admitted,
            &mut client.state().router,
            now_ms,
            random,
            &mut effects,
        );
        Self {
            operation,
            effects,
            op_id: call.op_id.unwrap_or_default(),
            is_mutation: call.kind == Kind::Mutation,
            unusable: Vec::new(),
            last_error: None,
            start,
            never: start + Duration::from_secs(365 * 24 * 3600),
        }
    }

    fn on_progress(&mut self, progress: &[Progress]) {
        for (attempt, moved) in (0..).zip(progress) {
            if let Some(at) = moved.last_ms() {
                self.operation.on_progress(attempt, at);
            }
        }
    }

    fn on_time(&mut self, client: &Client) {
        let now_ms = client.ms(Instant::now());
        self.operation.on_time(&mut client.state().router, now_ms, &mut self.effects);
        client.state().admit(now_ms);
        client.refresh_if_due(now_ms, now_ms);
    }

    fn on_answer(&mut self, client: &Client, attempt: u32, answer: &Answer) {
        if let Answer::Refused(Code::StaleOpId(floor)) = answer {
            // Also where no fresh one is taken for this operation: the next would be as old.
            client.state().op_clock.on_refused(*floor);
            if let Some((write, minimum)) = client.write_epoch.as_ref().zip(Epoch::from_floor(*floor)) {
                write.on_refused(minimum);
            }
        }
        let now_ms = client.ms(Instant::now());
        let mut state = client.state();
        self.operation.on_answer(attempt, answer, &mut state.router, now_ms, &mut self.effects);
        state.admit(now_ms);
    }

    fn end<T>(self, ending: Ending, mut answers: Vec<Option<Result<T, Error>>>) -> Driven<T> {
        let result = match ending {
            Ending::Answer { attempt } => {
                answers[attempt as usize].take().expect("an ending names an attempt that was answered")
            }
            Ending::Failed(failure) => Err(Error::from_failure(failure, self.last_error.as_ref())),
        };
        let op_id = self.is_mutation.then_some(self.op_id);
        Driven {
            result: result.map_err(|error| error.with_op_id(op_id)),
            attempts: u32::try_from(answers.len()).unwrap_or(u32::MAX),
        }
    }
}
