//! Turns a write that the access rules allow into a permit: its room in the quotas, and what its bucket keeps and announces.

use std::cmp::Reverse;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use holdfast_core::condition::Condition;
use holdfast_core::error::{Code, Error};
use holdfast_core::ids::ObjectName;
use holdfast_core::record::Record;
use node_access::authorizer::{AllowedWrite, Authorizer, Intent};
use node_access::context::RequestContext;
use node_access::reach::Reach;
use node_backend::backend::Backend;
use node_backend::deadline::soon;
use node_backend::request::Put;
use node_backend::writer::WritePolicy;
use node_env::tasks;
use node_env::trail::{self, Stage, timed};
use tokio::time::{Instant, timeout};

use crate::usage::quota::{Growth, Quotas, Reservation};

/// A repeated put waits this long for its spare upload to be freed.
const SPARE_WAIT_MAX: Duration = Duration::from_millis(500);

/// Issues the permits of one node.
pub(crate) struct Permits {
    pub(crate) authorizer: Arc<Authorizer>,
    pub(crate) quotas: Quotas,
}

impl Permits {
    /// Errors unless the caller may make this write. Without `growth` the quotas are not asked.
    pub(crate) async fn check_write(
        &self,
        context: &RequestContext,
        intent: Intent<'_>,
        growth: Option<Growth<'_>>,
    ) -> Result<WritePermit, Error> {
        let AllowedWrite { condition, reach, limit, quotas, settings } =
            self.authorizer.check_write(context, intent).await?;
        let written = settings.write_policy(intent.name, Some(context.principal.actor()));

        let mut permit = WritePermit {
            condition,
            reach,
            limit,
            policy: written,
            quota_prefix: 0,
            reservations: Vec::new(),
        };
        let Some(growth) = growth else { return Ok(permit) };
        let growth =
            Growth { reach: Some(&permit.reach), versioning: permit.policy.keep.versioning, ..growth };
        // The longest prefix first, so that no two writes wait for each other; and of each prefix the lowest limit.
        let mut quotas: Vec<_> = quotas.into_iter().flatten().collect();
        quotas.sort_unstable_by_key(|(limit, prefix)| (Reverse(*prefix), *limit));
        quotas.dedup_by_key(|(_, prefix)| *prefix);
        permit.quota_prefix = quotas.first().map_or(0, |(_, prefix)| *prefix);
        for (limit, prefix) in quotas {
            let quota = (intent.name.key.as_str().get(..prefix).unwrap_or_default(), limit);
            let admitted = self.quotas.admit(quota, Intent { condition, ..intent }, growth, context.deadline);
            let reservation =
                timed(Stage::Quota, "quota", Box::pin(admitted)).await.map_err(|error| match error.code {
                    Code::QuotaExceeded => self.authorizer.logged(&context.principal, error),
                    // Nothing was written.
                    Code::Timeout => Error { code: Code::Unavailable, ..error },
                    _ => error,
                });
            permit.reservations.push(reservation?);
        }
        Ok(permit)
    }

    /// What the caller's change of this key keeps and announces.
    pub(crate) async fn write_policy(
        &self,
        context: &RequestContext,
        name: &ObjectName,
    ) -> Result<WritePolicy, Error> {
        Ok(self
            .authorizer
            .settings_for_write(context, &name.bucket)
            .await?
            .write_policy(name, Some(context.principal.actor())))
    }
}

/// An allowed write. It holds its room in the quotas until it is dropped.
pub(crate) struct WritePermit {
    /// It must be made under this condition, and within this reach.
    pub(crate) condition: Condition,
    pub(crate) reach: Reach,
    /// The refusal by a size or type limit that `condition` enforces.
    pub(crate) limit: Option<Box<Error>>,
    pub(crate) policy: WritePolicy,
    /// The length of the longest prefix that has a quota, once that was asked.
    pub(crate) quota_prefix: usize,
    reservations: Vec<Reservation>,
}

impl WritePermit {
    /// For a write to the reserved bucket, on behalf of a call that was checked.
    pub(crate) fn internal() -> Self {
        let (reach, policy) = (Reach::default(), WritePolicy::default());
        Self {
            condition: Condition::Always,
            reach,
            limit: None,
            policy,
            quota_prefix: 0,
            reservations: Vec::new(),
        }
    }

    pub(crate) fn has_quota(&self) -> bool {
        !self.reservations.is_empty()
    }

    /// Turns a failure of its condition into the limit that the condition enforces, if there is one.
    pub(crate) fn name_cause(&self) -> impl FnOnce(Error) -> Error + use<> {
        let limit = self.limit.clone();
        |error| limit.filter(|_| matches!(error.code, Code::ConditionFailed(_))).map_or(error, |limit| *limit)
    }

    /// Makes the put, as it is permitted.
    pub(crate) async fn put(
        self,
        backend: &Arc<dyn Backend>,
        put: Put,
        deadline: Instant,
    ) -> Result<Record, Error> {
        let (backend, policy) = (backend.clone(), self.policy.clone());
        let write = move |put| put_uploaded(backend.clone(), put, policy.clone(), deadline);
        let (put, reach) = (Put { condition: self.condition, ..put }, self.reach.clone());
        let written = match reach.is_all() {
            true => write(put).boxed(),
            false => Box::pin(async move {
                reach
                    .guard(&put.name, put.condition, put.retry, deadline, |condition| {
                        write(Put { condition, ..put.clone() })
                    })
                    .await
            }),
        };
        let name_cause = self.name_cause();
        self.during(written).await.map_err(name_cause)
    }

    /// Keeps the room until the write has ended, also if its caller hangs up: the write goes on then.
    pub(crate) async fn during<T: Send + 'static>(
        self,
        write: impl Future<Output = Result<T, Error>> + Send + 'static,
    ) -> Result<T, Error> {
        if !self.has_quota() {
            return write.await;
        }
        let written = tasks::spawn(trail::carried(async move {
            let _permit = self;
            write.await
        }));
        written.await.unwrap_or(Err(Error::new(Code::OutcomeUnknown, "the node is stopping")))
    }
}

/// Makes an upload an object. An attempt before this one may have done so with an upload of its own: then this one
/// is given up.
async fn put_uploaded(
    backend: Arc<dyn Backend>,
    put: Put,
    policy: WritePolicy,
    deadline: Instant,
) -> Result<Record, Error> {
    let repeated = put.object.upload.filter(|_| put.retry).map(|(upload, _)| (put.name.clone(), upload));
    let record = backend.put(put, &policy, deadline).await?;
    if let Some((name, upload)) = repeated {
        let version = record.version;
        let freed = tasks::spawn(async move {
            if let Ok(written) = backend.written(&name, version, soon()).await {
                backend.give_up_if_spare(&name, upload, &written).await;
            }
        });
        // The caller's next write would hide which upload is the spare one.
        drop(
            timeout(SPARE_WAIT_MAX.min(deadline.saturating_duration_since(Instant::now()) / 2), freed).await,
        );
    }
    Ok(record)
}
