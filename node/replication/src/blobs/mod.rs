//! The bytes of large objects. Each module uses only those after it: [`replicator`] asks a quorum, [`server`] answers
//! as one replica, [`repair`] replaces damaged chunks, [`sealer`] makes uploads durable, [`fetcher`] reads from peers,
//! and [`local`] knows which files are still needed.

mod aborted;
mod asking;
pub(crate) mod fetcher;
mod kept;
pub(crate) mod local;
pub(crate) mod repair;
pub(crate) mod replicator;
pub(crate) mod sealer;
pub(crate) mod server;
pub(crate) mod unnamed;

use std::time::Duration;

use holdfast_proto::v1::peer_reply::Body as Reply;
use node_cluster::peer::LinkError;
use tokio::sync::oneshot;

/// Pause before replicas are asked again.
pub(crate) const RETRY_PAUSE: Duration = Duration::from_millis(20);
/// It doubles each time, up to this.
pub(crate) const RETRY_PAUSE_MAX: Duration = Duration::from_millis(320);
/// A sealed upload that has ended stays so long after its last use: a record that names it may be on its way.
pub(crate) const SEALED_FOR: Duration = Duration::from_secs(120);
/// Where nobody else has it, it may be readable here later. A disk can be busy for a minute with a bad sector.
pub(crate) const LOOK_AGAIN: Duration = Duration::from_secs(600);
/// After this, a chunk that replicas were to copy locally is sent: one of them may have a bad sector.
const COPY_TIMEOUT: Duration = Duration::from_secs(5);

/// A replica's pending answer. Closed if it cannot be asked.
pub(crate) type Asked = oneshot::Receiver<Result<Reply, LinkError>>;
