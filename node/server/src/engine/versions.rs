//! Admits changes of versions, and frees what they remove.

use std::sync::Arc;
use std::time::Duration;

use holdfast_core::error::{Code, Error};
use holdfast_core::events::Notice;
use holdfast_core::ids::ObjectName;
use holdfast_core::versions::{Change, Changed, VersionId};
use node_env::tasks;
use node_objects::{DEADLINE_DEFAULT, Extensions as _, LargeBody, Mutation};
use tokio::time::{Instant, timeout};

use super::Engine;

/// A removal waits this long for its space to be freed, so that the caller's next write meets it in no quota.
const COLLECT_WAIT_MAX: Duration = Duration::from_secs(1);

impl Engine {
    pub(super) async fn change_versions(
        &self,
        name: ObjectName,
        mutation: Mutation,
        change: Change,
        notice: Option<Arc<Notice>>,
        deadline: Instant,
    ) -> Result<Changed, Error> {
        let _admitted = self.admit()?;
        // The level rises at a slightly different time on each node, so another attempt may succeed elsewhere.
        let refusal = Error::new(
            Code::Unavailable,
            "versions and webhooks need cluster feature level 3: upgrade every node",
        );
        let versions = self.versions().ok_or(refusal)?;
        if let Change::Delete(_) = change {
            self.check_clock(&name, Default::default())?;
        }
        if let Change::Write { object, keep } = &change {
            self.check_clock(&name, *keep)?;
            self.check_headers(&object.headers)?;
            if let Some(body) = LargeBody::of(&name, object)
                && let Some(version) = self.seal(body, mutation, deadline).await?
            {
                return Ok(Changed::new(version, VersionId::Null));
            }
        }
        let changed = {
            let _timed = self.timed();
            self.replication.router.change(&name, mutation, change, notice, deadline).await?
        };
        if !changed.unneeded.is_empty() {
            let numbers = changed.unneeded.clone();
            let collected = tasks::spawn(async move {
                if let Err(error) = versions.collect(&name, &numbers, DEADLINE_DEFAULT).await {
                    tracing::debug!(%name, %error, "copies of removed versions stay until the next sweep");
                }
            });
            drop(
                timeout(
                    COLLECT_WAIT_MAX.min(deadline.saturating_duration_since(Instant::now()) / 2),
                    collected,
                )
                .await,
            );
        }
        Ok(changed)
    }
}
