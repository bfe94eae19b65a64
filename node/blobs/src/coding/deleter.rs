//! Rule 4: a replica of a coded partition asks the voters before it removes a sealed file that it does not name. It may have missed
//! the accept, or hold a delete that is never chosen, while the others rely on its shard.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use holdfast_core::coding::Replica;
use holdfast_core::ids::{ObjectName, UploadId};
use holdfast_core::sometimes;
use holdfast_core::term::Ballot;
use node_storage::LargeBody;
use node_storage::uploads::Footer;
use tokio::time::{Instant, sleep};

use super::polls::Polls;
use super::replica_of;
use crate::RETRY_PAUSE;

/// The rewrite may name the body, and then waits for the claim that the deletion holds.
const RENEW_TIMEOUT: Duration = Duration::from_secs(2);

/// Has a key's record written again before the deadline. Returns whether that rewrite was chosen.
pub type Renew = Box<dyn Fn(ObjectName, Instant) -> BoxFuture<'static, bool> + Send + Sync>;

/// Decides whether files may be removed.
pub(crate) struct Deleter {
    pub(crate) polls: Arc<Polls>,
    pub(crate) renew: Renew,
}

impl Deleter {
    /// The caller holds the upload's claim, and has marked it as being deleted.
    pub(crate) async fn may_delete(&self, upload: UploadId, footer: &Footer) -> bool {
        let Some(replica) = replica_of(&self.polls.cluster, footer.owner.partition()) else {
            return !self.polls.blobs.files.has_shards();
        };
        if !replica.is_relied_on() {
            return true;
        }
        // The question is about the upload, whatever its contents.
        let body = LargeBody { name: footer.owner.clone(), upload, size: footer.size, hash: [0; 32] };
        match self.ask(&replica, &body, None).await {
            Verdict::Delete => true,
            Verdict::Keep => false,
            Verdict::Silence => self.ask_after_rewrite(&replica, &body).await,
        }
    }

    async fn ask_after_rewrite(&self, replica: &Replica, body: &LargeBody) -> bool {
        let rewrite = (self.renew)(body.name.clone(), Instant::now() + RENEW_TIMEOUT);
        let until_awaited = async {
            while !self.polls.blobs.is_awaited(body.upload) {
                sleep(RETRY_PAUSE).await;
            }
        };
        let is_rewritten = tokio::select! {
            biased;
            is_rewritten = rewrite => is_rewritten,
            () = until_awaited => false,
        };
        // The rewrite is chosen before these answers are given. Any quorum that agrees on a ballot thus has that one, or a later one.
        let may_delete = is_rewritten && self.ask(replica, body, Some(Ballot::ZERO)).await == Verdict::Delete;
        sometimes!(may_delete, "a shard is deleted after a rewrite, since a voter is silent");
        may_delete
    }

    async fn ask(&self, asked: &Replica, body: &LargeBody, renewed: Option<Ballot>) -> Verdict {
        let denials = self.polls.denials(asked, body).await;
        let denial = |node| denials.get(&node).copied().flatten();
        let now = replica_of(&self.polls.cluster, body.name.partition());
        if now.is_some_and(|now| now.may_delete(asked.quorum().config(), renewed, denial)) {
            return Verdict::Delete;
        }
        let is_needed = denials.values().any(Option::is_none);
        sometimes!(is_needed, "a replica keeps a shard that another voter may need");
        let has_quorum = asked.quorum().is_majority(|node| denials.contains_key(&node));
        if has_quorum && !is_needed { Verdict::Silence } else { Verdict::Keep }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Verdict {
    Delete,
    /// It is asked again later.
    Keep,
    /// A quorum denies that it needs the body, and the other voters do not answer.
    Silence,
}
