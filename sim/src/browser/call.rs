//! One operation of a page: it waits for its turn, then performs what the wasm core decides.

use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use bytes::{BufMut as _, Bytes, BytesMut};
use futures_util::future::poll_fn;
use holdfast::{Error, OpId};
use holdfast_core::error::Error as CoreError;
use holdfast_wasm::Method;
use tokio::time::{sleep_until, timeout};

use super::{Attempt, Begun, Browser, Effect, Operation, parse};
use crate::client::BUCKET;

/// One operation under way.
pub(super) struct Call<'a> {
    browser: &'a Arc<Browser>,
    operation: Operation<'a>,
    deadline: u64,
    op: OpId,
    number: Option<usize>,
    ticket: u32,
    /// The bytes that it has moved, once a node has answered.
    moved: Option<usize>,
    attempts: Vec<Attempt>,
    wake: Option<u64>,
}

impl<'a> Call<'a> {
    pub(super) fn new(browser: &'a Arc<Browser>, operation: Operation<'a>, deadline: u64) -> Self {
        let op = operation.op.unwrap_or_default();
        let is_download = matches!(operation.method, Method::Get | Method::GetMany);
        let bytes = if is_download { 0.0 } else { operation.body.len() as f64 };
        let ticket = browser.core.lock().enqueue(is_download, bytes, browser.now() as f64);
        browser.admit();
        Self {
            browser,
            operation,
            deadline,
            op,
            ticket,
            moved: None,
            number: None,
            attempts: Vec::new(),
            wake: None,
        }
    }

    pub(super) async fn run(mut self) -> Result<Bytes, Error> {
        let stall_ms = self.browser.stall_ms();
        let mut admitted = self.browser.admitted.subscribe();
        if !admitted.borrow().contains(&self.ticket) {
            let turn = async { drop(admitted.wait_for(|tickets| tickets.contains(&self.ticket)).await) };
            let left = Duration::from_millis(self.deadline.saturating_sub(self.browser.now()));
            drop(timeout(if stall_ms > 0.0 { Duration::MAX } else { left }, turn).await);
        }
        let Operation { key, op, doubtful, body, .. } = &self.operation;
        let (mutation, doubtful, deadline) = (op.is_some(), *doubtful, self.deadline as f64);
        let bytes = body.len() as f64;
        let (now, random) = (self.browser.now() as f64, self.browser.number());
        let begun = self.browser.core.lock().begin(
            BUCKET,
            key,
            None,
            mutation,
            bytes,
            0.0,
            doubtful,
            deadline,
            now,
            random,
            self.ticket,
            stall_ms,
        );
        let Begun { call, effects } = parse(&begun.expect("the names are good"));
        self.number = Some(call);
        let mut effects = effects;
        loop {
            if let Some(result) = self.perform(effects) {
                self.moved = result.as_ref().ok().map(|answer| answer.len() + self.operation.body.len());
                return result.map_err(|error| {
                    Error::from(error).with_op_id(self.operation.op.is_some().then_some(self.op))
                });
            }
            effects = parse(&self.event(call).await);
            self.browser.admit();
            self.browser.refresh();
        }
    }

    /// Waits for what happens next, and tells the core: its effects.
    async fn event(&mut self, call: usize) -> String {
        let Self { browser, attempts, wake, operation, .. } = self;
        let at = wake.map(|at| browser.start + Duration::from_millis(browser.timer(at)));
        let ended = poll_fn(|cx| {
            for (number, attempt) in attempts.iter_mut().enumerate() {
                if let Some(request) = &mut attempt.request
                    && let Poll::Ready(reply) = request.as_mut().poll(cx)
                {
                    attempt.request = None;
                    return Poll::Ready((number, reply));
                }
            }
            Poll::Pending
        });
        let never = at.unwrap_or(browser.start + Duration::from_secs(365 * 86_400));
        tokio::select! {
            biased;
            (number, reply) = ended => {
                let (answer, result) = browser.judge(operation.method, reply);
                attempts[number].result = result;
                let number = u32::try_from(number).expect("few attempts");
                browser.core.lock().on_answer(call, number, &answer, browser.now() as f64)
            }
            () = sleep_until(never) => {
                *wake = None;
                browser.core.lock().on_time(call, browser.now() as f64)
            }
        }
    }

    fn perform(&mut self, effects: Vec<Effect>) -> Option<Result<Bytes, CoreError>> {
        for effect in effects {
            match effect {
                Effect::Send { attempt, url, retry, timeout_ms } => {
                    assert_eq!(attempt, self.attempts.len(), "attempts are numbered in order");
                    self.send(&url, retry, timeout_ms);
                }
                Effect::Cancel { attempt } => self.attempts[attempt].request = None,
                Effect::Wake { at } => self.wake = Some(at),
                Effect::Fresh { floor } => self.op = self.browser.fresh_op_id(&floor),
                Effect::Answer { attempt } => {
                    return Some(self.attempts[attempt].result.take().expect("the core chose it"));
                }
                Effect::Failed { error } => return Some(Err(error.error())),
            }
        }
        None
    }

    fn send(&mut self, url: &str, retry: bool, timeout_ms: u64) {
        let Operation { path, body, encode, .. } = &self.operation;
        let number = u32::try_from(self.attempts.len()).expect("few attempts") + 1;
        let head = encode(&self.browser.core.lock(), self.op, retry, url, number)
            .expect("the operation keeps the rules");
        let mut message = BytesMut::with_capacity(head.len() + body.len());
        message.put_slice(&head);
        message.put_slice(body);
        let request = self.browser.web.post(url, path, &message, timeout_ms);
        self.attempts.push(Attempt { request: Some(Box::pin(request)), result: None });
    }
}

impl Drop for Call<'_> {
    fn drop(&mut self) {
        if let Some(number) = self.number {
            self.browser.core.lock().end(number);
        }
        let moved = self.moved.map_or(-1.0, |bytes| bytes as f64);
        self.browser.core.lock().release(self.ticket, moved, self.browser.now() as f64);
        self.browser.admitted.send_if_modified(|tickets| tickets.remove(&self.ticket));
        self.browser.admit();
    }
}
