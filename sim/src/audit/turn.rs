//! One step of the audit: its common inputs, its way to a node, and the comparison of answers.

use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use holdfast_core::access::View;
use holdfast_core::client::OpClock;
use holdfast_core::condition::Condition;
use holdfast_core::error::{Code, Error};
use holdfast_core::ids::OpId;
use holdfast_core::term::{Ballot, Version};
use node::objects::{AdminApi, ObjectApi, Operation, Principal, RequestContext, StreamedPut};
use tokio::time::{Instant, sleep};

use super::model::{Name, Refusal, unix_ms};
use super::rights::{Role, Who};
use super::settings::ORIGINS;
use super::stack::Shown;
use super::{Audit, BUCKETS, Caller, Checked, KEYS, reads};
use crate::cluster_node::ADMIN_KEY;
use crate::fired::fire;
use crate::random::Random;
use crate::{hooks, tally};

/// Longer than the faults of any drawn plan.
pub(super) const SETTLES_WITHIN: Duration = Duration::from_secs(100);
pub(super) const PAUSE: Duration = Duration::from_millis(100);
/// More than any node's clock is ahead.
pub(super) const SKEW_MS: u64 = 3000;

pub(super) struct Turn<'a> {
    pub(super) audit: &'a mut Audit,
    pub(super) random: Random,
    pub(super) call: &'static str,
    pub(super) who: Who,
    /// The caller that the plan names, with its kind.
    pub(super) named_caller: Option<(Who, Caller)>,
    pub(super) name: Name,
    /// Of the last call.
    pub(super) op: OpId,
    /// Its calls and their answers, for the report.
    pub(super) told: Vec<String>,
    node: usize,
}

/// How a call may be repeated.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Read,
    /// Under its op id. Some are sent again after their answer, as if that was lost.
    Write,
    /// Only after an error.
    Step,
}

/// One attempt, within a node's process.
pub(super) struct Session {
    pub(super) api: Arc<ObjectApi>,
    pub(super) admin: Arc<AdminApi>,
    pub(super) context: RequestContext,
    pub(super) op: OpId,
    pub(super) retry: bool,
}

type Call<'a, T> = dyn Fn(Session) -> BoxFuture<'static, Result<T, Error>> + Sync + 'a;

impl Session {
    pub(super) fn operation(&self, name: Name) -> Operation {
        Operation { op: Some(self.op), retry: self.retry, ..Operation::new(name.real()) }
    }

    pub(super) fn put(&self, name: Name, condition: Condition, shown: &Shown) -> StreamedPut {
        StreamedPut { name: name.real(), op: Some(self.op), retry: self.retry, condition, head: shown.head() }
    }

    pub(super) fn request_id(&self) -> bytes::Bytes {
        self.op.to_bytes().to_vec().into()
    }
}

impl<'a> Turn<'a> {
    pub(super) fn new(audit: &'a mut Audit, key: usize, mut random: Random) -> Self {
        let name = Name(BUCKETS[usize::from(random.one_in(10))], KEYS[key % KEYS.len()]);
        let (who, node) = (Who::ADMIN, random.index(audit.doors.len()));
        Self {
            audit,
            random,
            call: "",
            who,
            named_caller: None,
            name,
            op: OpId::default(),
            told: Vec::new(),
            node,
        }
    }

    /// Mostly one with some right to the key.
    pub(super) fn choose_caller(&mut self) {
        for _ in 0..3 {
            self.who = Who::draw(&mut self.random, &ORIGINS);
            if self.audit.model.rights(self.who, self.name).to_any(&["create", "history"]).is_ok() {
                break;
            }
        }
    }

    pub(super) fn condition(&mut self) -> Condition {
        let items = &self.audit.model.stack(self.name).items;
        let version = |back| {
            Condition::IfVersion(
                items.iter().nth_back(back).and_then(|it| it.version).unwrap_or(Version(Ballot::ZERO)),
            )
        };
        let conditions = [Condition::IfAbsent, Condition::IfPresent, version(0), version(0), version(1)];
        conditions.get(self.random.index(15)).copied().unwrap_or(Condition::Always)
    }

    pub(super) fn change_node(&mut self) {
        self.node = self.random.index(self.audit.doors.len());
    }

    /// The definite answer.
    pub(super) async fn ask<T: Send + 'static>(
        &mut self,
        kind: Kind,
        call: &Call<'_, T>,
    ) -> Result<T, Error> {
        reads::await_quotas(self).await.map_err(|why| Error::owned(Code::Internal, why))?;
        let (end, mut retry) = (Instant::now() + SETTLES_WITHIN, false);
        let mut repeats = kind == Kind::Write && self.random.one_in(4) && !self.audit.model.has_expired();
        self.op = self.fresh_op(OpId::default());
        loop {
            let answer = async {
                let session = self.session(kind, retry).await?;
                self.audit.doors[self.node].run(call(session)).await?
            };
            let answer = answer.await;
            if let Err(error) = &answer {
                tally::on_error(error);
                // Every replica answers, so nothing excuses an outage.
                if self.audit.is_calm
                    && matches!(error.code, Code::Unavailable | Code::Timeout | Code::OutcomeUnknown)
                {
                    return answer;
                }
            }
            match answer.as_ref().map_err(|error| &error.code) {
                Err(_) if Instant::now() > end => return answer,
                Err(Code::StaleOpId(floor)) => (self.op, retry) = (self.fresh_op(*floor), false),
                Err(Code::Fenced | Code::DiskFull) => (self.op, retry) = (self.fresh_op(self.op), false),
                Err(code) if code.is_transient() => retry = true,
                Ok(_) if std::mem::take(&mut repeats) => retry = true,
                _ => return answer,
            }
            let again = answer
                .map_or_else(|error| format!("again after {:?}", error.code), |_| "sent again".to_owned());
            self.told.retain(|told| *told != again);
            self.told.push(again);
            self.change_node();
            sleep(PAUSE).await;
        }
    }

    /// Errors unless the node has answered as the model.
    pub(super) fn expect<T: PartialEq + Debug>(
        &mut self,
        inputs: impl Debug,
        expected: Result<T, Refusal>,
        real: Result<T, Error>,
    ) -> Checked {
        let said = real.as_ref().map(drop).map_err(ToString::to_string);
        self.told.push(format!("{:?} with {inputs:?} gets {said:?}", self.who));
        fire(self.call, real.is_ok().into());
        if let Some((_, caller)) = self.named_caller.filter(|(who, _)| *who == self.who) {
            tally::on_call(self.call, caller);
        }
        let real = real.map_err(|error| Refusal::of(&error.code));
        match (expected, real) {
            (Err(Refusal::Any), Err(refusal)) if refusal != Refusal::Unforeseen => Ok(()),
            (expected, real) if expected == real => Ok(()),
            (expected, real) => {
                let real = said.map_or_else(|error| format!("{error:?}"), |()| format!("{real:?}"));
                let model = &self.audit.model;
                let (settings, stack) = (model.settings(self.name.0).text(), model.stack(self.name));
                Err(format!(
                    "the node says {real}, and the model {expected:?}\nsettings: {settings}\nafterwards: {:?}",
                    stack.shown()
                ))
            }
        }
    }

    async fn session(&self, kind: Kind, retry: bool) -> Result<Session, Error> {
        let (door, model, Who { role, origin, through, is_in_session }, op) =
            (&self.audit.doors[self.node], &self.audit.model, self.who, self.op);
        let ((api, admin), token, name) = (door.apis()?, model.token(role), self.name.real());
        let token = token.map(|token| {
            through
                .map(|at| format!("hfa_{}_{}_", model.loans[at].path.0, model.loans[at].id))
                .unwrap_or_default()
                + &token
        });
        let link = if let Role::Link(at) = role { Some(&model.links[at]) } else { None };
        let read = link.map(|link| (link.name.real(), View { version: link.version, ..View::default() }));
        // In an outage a node may read by old settings. After the check of a write it has the newest.
        let refreshes = kind == Kind::Read && !self.audit.is_calm;
        // A watch would outlive the rules that its session's claims were chosen for.
        let is_drawn = matches!(role, Role::User(_))
            && self.named_caller.is_none()
            && through.is_none()
            && self.call != "watch"
            && self.call != "session"
            && self.audit.is_calm
            && op.0 % 3 == 0;
        let admit = async move {
            if refreshes {
                let mut root = Principal::default();
                api.admit(&mut root, Some(ADMIN_KEY), 1).await?;
                api.check_condition(&RequestContext::new(root), &name, Condition::Always).await?;
            }
            let mut principal = Principal::anonymous(None, origin);
            api.admit_read(&mut principal, token.as_deref(), read.as_ref(), 1).await?;
            if is_in_session || is_drawn {
                principal = super::sessions::open(
                    &api,
                    &api.assume(&RequestContext::new(principal), None, None).await?,
                    origin,
                )
                .await?;
            }
            Ok(Session { api, admin, context: RequestContext::new(principal), op, retry })
        };
        door.run(Box::pin(admit)).await?
    }

    pub(super) fn fresh_op(&mut self, above: OpId) -> OpId {
        let mut random = [0; 10];
        self.random.fill(&mut random);
        OpClock::new().op_id(
            unix_ms(self.audit.model.hour, 0) + hooks::now().as_millis() as u64 + SKEW_MS,
            random,
            above,
        )
    }
}
