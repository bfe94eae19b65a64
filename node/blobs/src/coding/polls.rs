//! The two questions of the rules, *holds* and *names*: asked of all voters, and answered for this replica.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use holdfast_core::coding::{Claim, Form, LocalBody, Replica};
use holdfast_core::error::{Error, Invalid};
use holdfast_core::ids::{NodeId, ObjectName, UploadId};
use holdfast_core::term::{Ballot, ConfigVersion};
use holdfast_proto::v1;
use holdfast_proto::v1::peer_reply::Body as Reply;
use holdfast_proto::v1::peer_request::Body as Ask;
use node_cluster::Cluster;
use node_storage::LargeBody;
use node_storage::store::StoreError;
use node_storage::uploads::{BodyFiles, FileState, Kind};
use tokio::time::timeout;

use super::{replica_of, unless_suspected};
use crate::local::LocalBlobs;
use crate::repair::Damage;
use crate::replicator::seal_request;

/// A voter that takes longer counts as silent. The asker holds the upload's claim meanwhile.
const POLL_TIMEOUT: Duration = Duration::from_secs(2);

/// Asks and answers polls.
pub(crate) struct Polls {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) blobs: Arc<LocalBlobs>,
}

impl Polls {
    /// Rules 1 and 3: whether a shard is enough here, since every other voter of `asked` holds its own.
    pub(super) async fn may_rely(&self, asked: &Replica, body: &LargeBody) -> bool {
        debug_assert!(self.blobs.is_claimed(body.upload), "a poll begins after the claim is taken");
        let votes = self.poll(asked, Ask::Holds, body).await;
        let holds = |node| votes.get(&node).is_some_and(|vote| vote.holds);
        let now = replica_of(&self.cluster, body.name.partition());
        now.is_some_and(|now| now.may_rely(asked.quorum().config(), holds))
    }

    /// Asks every voter whether it names the body. The silent ones are left out, and those that do not deny it have `None`.
    pub(super) async fn denials(
        &self,
        asked: &Replica,
        body: &LargeBody,
    ) -> BTreeMap<NodeId, Option<Ballot>> {
        let votes = self.poll(asked, Ask::Names, body).await;
        let denial = |(node, vote): (NodeId, v1::Vote)| (node, vote.denial.and_then(|it| it.try_into().ok()));
        let mut denials = BTreeMap::from_iter(votes.into_iter().map(denial));
        denials.insert(self.cluster.me, self.denial(asked.quorum().config(), body).await);
        denials
    }

    pub(crate) async fn on_holds(&self, asked: v1::BodyPoll, damage: &Damage) -> Result<Reply, Error> {
        let (config, body) = parse(asked)?;
        let Some(replica) = replica_of(&self.cluster, body.name.partition()) else {
            return Ok(vote(false, None));
        };
        // Before the files: a deletion could otherwise begin and end between the two looks.
        let claim = if self.blobs.deletion_of(body.upload).is_some() { Claim::Deleting } else { Claim::Free };
        // Every voter asks every other about each put, just after the seal.
        let file = match self.blobs.files.sealed_position(&body) {
            Some(position) if Some(position) == replica.position() => Some(Form::Shard(position.slot)),
            _ => {
                let files =
                    self.blobs.files.files_of(&body).await.map_err(|error| self.blobs.judged(error))?;
                self.durable_form(&replica, &body, &files).await
            }
        };
        let file = file.filter(|_| !damage.has_upload(body.upload));
        Ok(vote(replica.holds(config, &LocalBody { file, claim, ..LocalBody::default() }), None))
    }

    pub(crate) async fn on_names(&self, asked: v1::BodyPoll) -> Result<Reply, Error> {
        let (config, body) = parse(asked)?;
        Ok(vote(false, self.denial(config, &body).await))
    }

    /// The larger of this replica's durable files of a body. A shard of another code counts as nothing.
    pub(super) async fn durable_form(
        &self,
        replica: &Replica,
        body: &LargeBody,
        files: &BodyFiles,
    ) -> Option<Form> {
        if files.copy == FileState::Sealed && self.is_durable(body, Kind::Copy).await {
            return Some(Form::Full);
        }
        let position =
            files.position.filter(|position| Some(position.code) == replica.place().coding.code())?;
        self.is_durable(body, Kind::Shard).await.then_some(Form::Shard(position.slot))
    }

    /// A sealed file that an earlier process has left may be only in the page cache, unless a record names it.
    pub(super) async fn is_durable(&self, body: &LargeBody, kind: Kind) -> bool {
        match self.blobs.files.was_sealed(body, kind) {
            Some(was_sealed) => was_sealed,
            None => self.blobs.names(body).await,
        }
    }

    async fn denial(&self, config: ConfigVersion, body: &LargeBody) -> Option<Ballot> {
        // While either is held, no record that names the body is stored.
        let shared = self.blobs.claim_of(body.upload).try_read_owned();
        let deleting = self.blobs.deletion_of(body.upload);
        let claim = match (&shared, deleting) {
            (Ok(_), _) => Claim::Free,
            (Err(_), Some(_)) => Claim::Deleting,
            (Err(_), None) => Claim::Storing,
        };
        let local = self.records_of(&body.name, body.upload).await.ok()??;
        if claim == Claim::Deleting && self.blobs.deletion_of(body.upload) != deleting {
            return None;
        }
        replica_of(&self.cluster, body.name.partition())?.denial(config, &LocalBody { claim, ..local })
    }

    /// What the key's registers say of an upload. `None`: the key's record has changed meanwhile.
    async fn records_of(&self, key: &ObjectName, upload: UploadId) -> Result<Option<LocalBody>, StoreError> {
        let read_ballot = async || {
            self.blobs
                .store
                .read_aside(key, false)
                .await
                .map(|held| held.map_or(Ballot::ZERO, |(ballot, _)| ballot))
        };
        let key_ballot = read_ballot().await?;
        let is_named = self.blobs.named(key, upload).await?.is_some();
        let lacks_version = !is_named && self.blobs.kept.lacks_version(key).await?;
        let local = LocalBody { is_named, lacks_version, key_ballot, ..LocalBody::default() };
        Ok((read_ballot().await? == key_ballot).then_some(local))
    }

    /// The votes of the other voters that answer in time.
    async fn poll(
        &self,
        asked: &Replica,
        question: fn(v1::BodyPoll) -> Ask,
        body: &LargeBody,
    ) -> BTreeMap<NodeId, v1::Vote> {
        let poll = &v1::BodyPoll { body: Some(seal_request(body)), config: asked.quorum().config().0 };
        let ask = |node: NodeId| async move {
            let link = self.cluster.peers.links.get(node)?;
            let answer = timeout(POLL_TIMEOUT, link.ask(question(poll.clone())));
            match unless_suspected(&self.cluster, node, answer).await? {
                Ok(Ok(Reply::Vote(vote))) => Some((node, vote)),
                _ => None,
            }
        };
        let others = asked.quorum().voters().iter().copied().filter(|node| *node != self.cluster.me);
        join_all(Vec::from_iter(others.map(ask))).await.into_iter().flatten().collect()
    }
}

fn parse(poll: v1::BodyPoll) -> Result<(ConfigVersion, LargeBody), Invalid> {
    let body = poll.body.ok_or(Invalid::new("a poll without a body"))?;
    Ok((
        ConfigVersion(poll.config),
        LargeBody::from_wire((&body.bucket, &body.key), &body.upload, body.size, &body.hash)?,
    ))
}

fn vote(holds: bool, denial: Option<Ballot>) -> Reply {
    Reply::Vote(v1::Vote { holds, denial: denial.map(Into::into) })
}
