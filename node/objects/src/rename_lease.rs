//! Makes the renames of one object take turns, so that the second finds its source gone.
//!
//! The lease is the register `renames/HASH` in the reserved bucket. It protects no data: after a crash or with a wrong clock, two
//! renames may still both copy the object.

use std::sync::Arc;
use std::time::Duration;

use holdfast_core::condition::Condition;
use holdfast_core::error::{Code, Error};
use holdfast_core::ids::{ObjectName, OpId};
use holdfast_core::system_table::SystemTable;
use holdfast_core::term::Version;
use node_backend::backend::Backend;
use node_backend::deadline::{DEADLINE_MAX, soon};
use node_backend::request::{Head, object_of};
use node_backend::system_rows::{Scan, row_name};
use node_env::tasks;
use tokio::time::{Instant, sleep};

const POLL_EVERY: Duration = Duration::from_millis(50);
/// The sweep keeps a lease this long, so that a node with a fast clock deletes none early.
const KEPT_MS: u64 = 7 * 86_400_000;

/// Dropping it ends the lease.
pub(crate) struct RenameLease {
    backend: Arc<dyn Backend>,
    register: ObjectName,
    version: Version,
}

impl RenameLease {
    /// Waits for the lease on this version, which all attempts of `op` share. `None`: the version is gone, or the disks are full.
    pub(crate) async fn take(
        backend: &Arc<dyn Backend>,
        (source, version): (&ObjectName, Version),
        op: Option<OpId>,
        deadline: Instant,
    ) -> Result<Option<Self>, Error> {
        let row = blake3::hash(format!("{version} {source}").as_bytes()).to_hex();
        let (register, holder) = (
            SystemTable::RENAMES.name(&row)?,
            op.unwrap_or_else(|| backend.fresh_op(OpId::default())).to_string(),
        );
        let taken = async {
            while Instant::now() + POLL_EVERY < deadline {
                backend.check_condition(source, Condition::IfVersion(version), deadline).await?;
                let (backend, register, holder) = (backend.clone(), register.clone(), holder.clone());
                // If the caller hangs up during the write, the task still drops the lease.
                let attempt = tasks::spawn(async move {
                    let taken = try_take(&backend, &register, &holder, deadline).await;
                    taken.map(|version| version.map(|version| Self { backend, register, version }))
                });
                if let Some(lease) = attempt.await.unwrap_or(Ok(None))? {
                    return Ok(lease);
                }
                sleep(POLL_EVERY).await;
            }
            Err(Error::new(Code::Unavailable, "another rename of this object is under way"))
        };
        match taken.await {
            Ok(lease) => Ok(Some(lease)),
            Err(Error { code: Code::ConditionFailed(_) | Code::DiskFull, .. }) => Ok(None),
            Err(error) => {
                Err(Error::owned(Code::Unavailable, format!("the rename has not begun: {}", error.message)))
            }
        }
    }
}

/// Deletes the leases of renames that crashed.
pub(crate) async fn sweep(backend: &Arc<dyn Backend>) -> Result<(), Error> {
    let before_unix_ms = backend.clock(&SystemTable::RENAMES.name("")?).past_unix_ms.saturating_sub(KEPT_MS);
    let mut leases = Scan::new(backend, SystemTable::RENAMES.key(""));
    while let Some((key, _, head)) = leases.next().await? {
        if head.modified_unix_ms < before_unix_ms {
            backend.delete_row(row_name(key.as_str())?, Condition::Always, soon()).await?;
        }
    }
    Ok(())
}

/// The register's version. `None`: another rename has the lease.
async fn try_take(
    backend: &Arc<dyn Backend>,
    register: &ObjectName,
    holder: &str,
    deadline: Instant,
) -> Result<Option<Version>, Error> {
    let now_ms = backend.clock(register).stamp_unix_ms;
    let condition = match backend.head(register.clone(), deadline).await {
        Err(error) if error.code == Code::NotFound => Condition::IfAbsent,
        record => {
            let record = record?;
            let running = now_ms..now_ms.saturating_add(2 * DEADLINE_MAX.as_millis() as u64);
            let is_rival = |(other, until): (&String, &String)| {
                other != holder && running.contains(&until.parse().unwrap_or(0))
            };
            if object_of(&record)?.metadata.iter().any(is_rival) {
                return Ok(None);
            }
            Condition::IfVersion(record.version)
        }
    };
    let until_ms =
        now_ms.saturating_add(deadline.saturating_duration_since(Instant::now()).as_millis() as u64);
    let head = Head { metadata: [(holder.to_owned(), until_ms.to_string())].into(), ..Head::default() };
    match backend.put_row(register.clone(), condition, head, "", deadline).await {
        Err(Error { code: Code::ConditionFailed(_), .. }) => Ok(None),
        written => Ok(Some(written?.version)),
    }
}

impl Drop for RenameLease {
    fn drop(&mut self) {
        let (backend, register, held) =
            (self.backend.clone(), self.register.clone(), Condition::IfVersion(self.version));
        tasks::spawn(async move { backend.delete_row(register, held, soon()).await });
    }
}
