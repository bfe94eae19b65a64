//! Admits writes, seals their bodies, and frees what they remove.

use std::time::Duration;

use holdfast_core::error::{Code, Error};
use holdfast_core::feature_level::FeatureLevel;
use holdfast_core::ids::ObjectName;
use holdfast_core::sometimes;
use holdfast_core::term::Version;
use holdfast_core::versions::{Changed, VersionId};
use node_backend::backend::Backend as _;
use node_env::tasks;
use node_objects::{DEADLINE_DEFAULT, LargeBody, Mutation};
use node_replication::Write;
use tokio::time::{Instant, timeout};

use super::Engine;

/// A removal waits this long for its space to be freed, so that the caller's next write meets it in no quota.
const COLLECT_WAIT_MAX: Duration = Duration::from_secs(1);

impl Engine {
    /// See [`Router::write`](node_replication::Router::write). A retry with the same op id never applies twice.
    pub async fn write(&self, name: &ObjectName, write: Write, deadline: Instant) -> Result<Changed, Error> {
        let (_admitted, router, is_plain) = (self.admit()?, &self.replication.router, write.is_plain());
        // The level rises at a slightly different time on each node, so another attempt may succeed elsewhere.
        if !is_plain && self.feature_level() < FeatureLevel::USAGE {
            let message = "versions and webhooks need cluster feature level 3: upgrade every node";
            return Err(Error::new(Code::Unavailable, message));
        }
        // The leader checks too, but its refusal is retried until the deadline, and so may not reach the client.
        router.check_clock(name, &write.change, is_plain)?;
        if let Some(object) = write.object() {
            self.check_headers(&object.headers)?;
            if let Some(body) = LargeBody::of(name, object)
                && let Some(version) = Box::pin(self.seal(body, write.mutation, deadline)).await?
            {
                return Ok(Changed::new(version, VersionId::Null));
            }
        }
        let changed = {
            let _timed = self.timed();
            router.write(name, write, deadline).await?
        };
        if !changed.unneeded.is_empty() {
            let (name, numbers) = (name.clone(), changed.unneeded.clone());
            let versions = self.replication.versions.clone();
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

    /// Makes a body durable before its put. Answers a version if an earlier attempt has written it, and it is gone since.
    async fn seal(
        &self,
        body: LargeBody,
        mutation: Mutation,
        deadline: Instant,
    ) -> Result<Option<Version>, Error> {
        let Err(refusal) = self.replication.replicator.seal_everywhere(&body, deadline).await else {
            return Ok(None);
        };
        if !mutation.retry || refusal.code.is_transient() {
            return Err(refusal);
        }
        // Bytes that are gone, or have no room now, may have been an object's: then an earlier attempt took effect.
        let version = self.outcome(body.name, mutation.op, deadline).await?.or(refusal)?;
        sometimes!("a large object was replaced before the retry of its put");
        Ok(Some(version))
    }
}
