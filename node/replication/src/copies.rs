//! Reads the copy of a key that one replica holds. A single copy proves nothing: see [`crate::QuorumReader`].

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use holdfast_core::error::{Code, Error, Invalid};
use holdfast_core::ids::{NodeId, ObjectName};
use holdfast_core::record::Record;
use holdfast_core::register::Quorum;
use holdfast_core::sometimes;
use holdfast_core::term::{Ballot, Term, Version};
use holdfast_proto::v1;
use holdfast_proto::v1::peer_reply::Body as Reply;
use holdfast_proto::v1::peer_request::Body as Ask;
use node_cluster::Cluster;
use node_storage::store::{Store, StoreError};
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout, timeout_at};

/// A replica that takes longer is not waited for alone: the next one is asked too.
pub(crate) const HEDGE_AFTER: Duration = Duration::from_millis(25);
/// What a replica holds of the key.
pub type Held = Option<(Ballot, Record)>;

/// A replica's answer, or that it gave none.
type CopySender = mpsc::Sender<(NodeId, Result<Held, ()>)>;

/// Reads copies from the own store and from peers.
pub(crate) struct CopyReader {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) store: Store,
}

impl CopyReader {
    /// What the own replica holds.
    pub(crate) async fn own_copy(&self, name: &ObjectName, with_body: bool) -> Result<Held, ()> {
        self.store.read_aside(name, with_body).await.map_err(|error| {
            sometimes!("a node cannot read its own copy of a key");
            // A lost record or a corrupt body was logged when it was found.
            if error != StoreError::Lost && !self.store.has_corrupt_body(name) {
                tracing::error!(%name, %error, "cannot read the local replica");
            }
        })
    }

    /// The whole record that was chosen under `ballot`, from any replica that has it; `None` when it is not found,
    /// most likely because the key was written again.
    pub(crate) async fn fetch(&self, name: &ObjectName, ballot: Ballot, deadline: Instant) -> Option<Record> {
        let is_it = |(held, record): (Ballot, Record)| (held == ballot).then_some(record);
        let mut own = pin!(self.own_copy(name, true));
        let first = timeout(HEDGE_AFTER, &mut own).await;
        let own_is_due = first.is_err();
        if let Ok(Ok(Some(copy))) = first
            && let Some(record) = is_it(copy)
        {
            return Some(record);
        }
        let view = self.cluster.view()?;
        let quorum = view.quorum(name.partition());
        for node in self.cluster.peers.read_order(quorum) {
            if let Some(record) = self.fetch_from(node, quorum, name, ballot, deadline).await {
                return Some(record);
            }
        }
        // Nobody else has it, and the own disk takes its time.
        if own_is_due { timeout_at(deadline, own).await.ok()?.ok()?.and_then(is_it) } else { None }
    }

    /// Errors with `Integrity` if every voter says that its body of this version is corrupt. Waiting would not help.
    pub(crate) async fn check_some_copy_is_intact(
        &self,
        name: &ObjectName,
        version: Version,
        deadline: Instant,
    ) -> Result<(), Error> {
        let Some(view) = self.cluster.view().filter(|_| self.store.has_corrupt_body(name)) else {
            return Ok(());
        };
        let (Ok(Some((_, own))), Err(corrupt @ StoreError::Integrity(_))) =
            (self.own_copy(name, false).await, self.store.read_aside(name, true).await)
        else {
            return Ok(());
        };
        let quorum = view.quorum(name.partition());
        let is_given_up = |node: &NodeId| {
            let is_leaving = view.layout.nodes.get(node).is_some_and(|member| member.leaving.is_some());
            is_leaving && !self.cluster.peers.links.is_healthy(*node)
        };
        let others = quorum.voters().iter().filter(|node| **node != self.cluster.me && !is_given_up(node));
        let are_corrupt = others.map(async |node| {
            let Some(link) = self.cluster.peers.links.get(*node) else { return false };
            match timeout_at(deadline, link.ask(read_of(quorum, name, true))).await {
                Ok(Ok(Reply::Error(error))) => error.code == Code::Integrity.name(),
                // A new replica could not copy it.
                Ok(Ok(Reply::Read(reply))) => matches!(copy_of(reply), Ok(None)),
                _ => false,
            }
        });
        let is_lost =
            own.version == version && join_all(are_corrupt).await.into_iter().all(|is_corrupt| is_corrupt);
        if is_lost { Err(corrupt.into()) } else { Ok(()) }
    }

    pub(crate) async fn fetch_from(
        &self,
        node: NodeId,
        quorum: &Quorum,
        name: &ObjectName,
        ballot: Ballot,
        deadline: Instant,
    ) -> Option<Record> {
        let (sender, mut receiver) = mpsc::channel(1);
        self.ask_copy(node, quorum, name, true, sender);
        let (_, copy) = timeout_at(deadline, receiver.recv()).await.ok()??;
        copy.ok()?.filter(|(held, record)| *held == ballot && record.is_whole()).map(|(_, record)| record)
    }

    pub(crate) fn ask_copy(
        &self,
        node: NodeId,
        quorum: &Quorum,
        name: &ObjectName,
        with_body: bool,
        sender: CopySender,
    ) {
        let Some(link) = self.cluster.peers.links.get(node) else {
            // Never full: each voter is asked again only after its answer has been taken out.
            drop(sender.try_send((node, Err(()))));
            return;
        };
        let (cluster, partition) = (self.cluster.clone(), name.partition());
        link.send(read_of(quorum, name, with_body), move |reply| {
            if let Ok(Reply::Read(v1::ReadReply { refused: Some(later), .. })) = &reply
                && let Ok(later) = Term::try_from(later.clone())
            {
                // It counts by a later config: what was chosen in that may be missed here.
                cluster.note_term(partition, later);
            }
            let copy = match reply {
                Ok(Reply::Read(reply)) if reply.refused.is_none() => copy_of(reply).map_err(|_| ()),
                _ => Err(()),
            };
            drop(sender.try_send((node, copy)));
        });
    }
}

fn read_of(quorum: &Quorum, name: &ObjectName, with_body: bool) -> Ask {
    Ask::Read(v1::Read {
        bucket: name.bucket.as_str().to_owned(),
        key: name.key.as_str().to_owned(),
        config: quorum.config().0,
        term: None,
        with_body,
    })
}

/// Decodes a replica's answer.
pub fn copy_of(reply: v1::ReadReply) -> Result<Held, Invalid> {
    match (reply.accepted, reply.record) {
        (Some(ballot), Some(record)) => Ok(Some((ballot.try_into()?, record.try_into()?))),
        _ => Ok(None),
    }
}
