//! When a replica may rely on a shard, shrink a full copy, delete a file, or report that it has caught up.
//!
//! A replica decides while it holds the upload's claim, by the newest config that it knows. It may first poll the voters with one
//! of two questions: *holds* or *names*. Questions, answers and the decision must all be of one config.

use super::{Coding, Position, Slot};
use crate::ids::{NodeId, UploadId};
use crate::placement::PartitionLayout;
use crate::record::Record;
use crate::register::Quorum;
use crate::term::{Ballot, ConfigVersion, Version};
use crate::versions::version_of;

/// What a replica's durable file of a body contains.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Form {
    /// Every byte. It counts as its holder's shard too.
    Full,
    /// One piece of each chunk.
    Shard(Slot),
}

/// What a replica is doing under an upload's claim.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Claim {
    /// Nothing.
    #[default]
    Free,
    /// Accepting or installing a record that names the body, or shrinking its file.
    Storing,
    /// Polling the voters in order to delete the file.
    Deleting,
}

/// What a replica has of one body.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct LocalBody {
    /// `None`: no sealed file.
    pub file: Option<Form>,
    /// Who has its claim.
    pub claim: Claim,
    /// The record of its key, or of one of that key's side registers, names its upload.
    pub is_named: bool,
    /// The key's record keeps a version whose copy is not here, and may be this body's. The copy of an earlier version with the same
    /// id, `null`, does not count as here.
    pub lacks_version: bool,
    /// The ballot of the key's record, or [`Ballot::ZERO`]. It is read together with `is_named`.
    pub key_ballot: Ballot,
}

/// A record that names a body, and is about to be stored.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Arrival {
    /// It is chosen.
    Install,
    /// A proposal whose [`Seal`] a local record of the key has already.
    CarriedOn,
    /// Any other proposal, with its ballot's config.
    Proposal(ConfigVersion),
}

/// Tells whether two records have their upload from one put. The upload alone will not do, nor will the op id: a put may be tried
/// again after other replicas have deleted their shards.
#[derive(Clone, Copy, Debug)]
pub struct Seal {
    upload: UploadId,
    /// The version that the object has, or had when it was last current.
    version: Version,
    /// An edit or an undelete gives a new version to an upload that the key has needed all along. This is the earlier one.
    inherited: Option<Version>,
}

impl Seal {
    /// The seal of a key's record or of a version's copy. `None`: it names no upload.
    pub fn of(record: &Record) -> Option<Self> {
        let object = record.object()?;
        Some(Self {
            upload: object.body().upload()?,
            version: version_of(object).unwrap_or(record.version),
            inherited: record.history.inherited(),
        })
    }

    /// Whether they are of one put. It may miss that after several undeletes, which only costs a poll.
    pub fn matches(self, other: Self) -> bool {
        let is_others = |version| version == other.version || Some(version) == other.inherited;
        self.upload == other.upload && (is_others(self.version) || self.inherited.is_some_and(is_others))
    }
}

/// What must be true before a replica stores a record. A full copy always suffices.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Need {
    /// The replica has a full copy.
    FullCopy,
    /// The replica has its own shard.
    OwnShard,
    /// The replica has its own shard, and [may rely](Replica::may_rely) on those of the others.
    AllShards,
}

/// One node's view of one partition.
#[derive(Clone, Debug)]
pub struct Replica {
    me: NodeId,
    place: PartitionLayout,
    quorum: Quorum,
}

impl Replica {
    /// `me` need not be a voter.
    pub fn new(me: NodeId, place: &PartitionLayout) -> Self {
        Self { me, place: place.clone(), quorum: Quorum::new(place) }
    }

    /// The partition in the config that this view is of.
    pub fn place(&self) -> &PartitionLayout {
        &self.place
    }

    /// The partition's voters.
    pub fn quorum(&self) -> &Quorum {
        &self.quorum
    }

    /// The shard that this replica stores. `None`: it stores full copies.
    pub fn position(&self) -> Option<Position> {
        self.place.coding.position_of(self.me)
    }

    /// The smallest file that this replica may have of a body that it names.
    pub fn form(&self) -> Form {
        self.position().map_or(Form::Full, |position| Form::Shard(position.slot))
    }

    /// Whether a file has that form, or is a full copy. A node that returns may have another slot's shard.
    pub fn covers(&self, file: Option<Form>) -> bool {
        file.is_some_and(|file| file == Form::Full || file == self.form())
    }

    /// Rules 1 and 2: what this replica needs before it stores a record.
    pub fn need(&self, arrival: Arrival) -> Need {
        match arrival {
            _ if self.form() == Form::Full => Need::FullCopy,
            Arrival::Install | Arrival::CarriedOn => Need::OwnShard,
            Arrival::Proposal(config) if config == self.quorum.config() => Need::AllShards,
            Arrival::Proposal(_) => Need::FullCopy,
        }
    }

    /// The answer to *holds*, asked under `config`. It never waits for the claim.
    pub fn holds(&self, config: ConfigVersion, body: &LocalBody) -> bool {
        config == self.quorum.config() && self.covers(body.file) && body.claim != Claim::Deleting
    }

    /// Rules 1 and 3: whether this replica may accept a proposal with its shard, or shrink its full copy to that.
    /// `holds` gives the other voters' answers to a poll under `config`, which began after the claim was taken.
    pub fn may_rely(&self, config: ConfigVersion, holds: impl Fn(NodeId) -> bool) -> bool {
        let are_all_held = self.quorum.voters().iter().all(|node| *node == self.me || holds(*node));
        config == self.quorum.config() && self.form() != Form::Full && are_all_held
    }

    /// The answer to *names*, asked under `config`: the key's ballot, if this replica denies that it needs the body.
    /// A deleting replica answers at once, since two would otherwise wait for each other.
    ///
    /// A replica that lacks a version denies nothing. The answers are of different moments, and meanwhile a body can move between
    /// its key and a side register, so that each voter in turn names it in neither.
    pub fn denial(&self, config: ConfigVersion, body: &LocalBody) -> Option<Ballot> {
        let may_need = body.is_named || body.lacks_version || body.claim == Claim::Storing;
        (config == self.quorum.config() && !may_need).then_some(body.key_ballot)
    }

    /// Whether other replicas may rely on this one's files, so that it must poll them before it deletes one.
    pub fn is_relied_on(&self) -> bool {
        self.place.coding != Coding::Off && self.quorum.contains(self.me)
    }

    /// Rule 4: whether a replica that [is relied on](Self::is_relied_on) may delete its last file of a body that it does not name.
    ///
    /// `denial` gives the answers of all voters, this one included, to a poll under `config`. `renewed` is the ballot of a rewrite
    /// of the key. Both began after the claim was taken.
    pub fn may_delete(
        &self,
        config: ConfigVersion,
        renewed: Option<Ballot>,
        denial: impl Fn(NodeId) -> Option<Ballot>,
    ) -> bool {
        let voters = self.quorum.voters();
        if config != self.quorum.config() || denial(self.me).is_none() {
            return false;
        }
        if voters.iter().all(|node| denial(*node).is_some()) {
            return true;
        }
        // A silent voter may hold a proposal that relies on this shard. Only a later record that is chosen supersedes it.
        let Some(renewed) = renewed else { return false };
        let is_chosen = |ballot| self.quorum.is_majority(|node| denial(node) == Some(ballot));
        voters.iter().filter_map(|node| denial(*node)).any(|ballot| ballot >= renewed && is_chosen(ballot))
    }

    /// Rule 5: whether a replica has compared its keys with enough others, after each has promised the config of the move or conversion.
    /// It must then hold their newest records and its own as chosen ones.
    /// Any staying replica may hold a proposal that relies on the leaver's shard, and that a majority has never seen.
    pub fn has_compared_enough(&self, is_compared: impl Fn(NodeId) -> bool) -> bool {
        let is_known = |node: NodeId| node == self.me || is_compared(node);
        let replicas = &self.place.replicas;
        let mut staying = replicas.iter().filter(|node| self.place.goal().contains(node));
        let has_majority = 2 * replicas.iter().filter(|node| is_known(**node)).count() > replicas.len();
        has_majority && (self.place.coding == Coding::Off || staying.all(|node| is_known(*node)))
    }

    /// Rule 5: whether a body lets this replica report that it has caught up, for the end of a move or of a conversion.
    ///
    /// A key's registers are compared at different moments, so a body that moves between them can escape both comparisons. The
    /// other replicas carry it on without a poll, and would then rely on a shard that this one has never got.
    pub fn has_caught_up(&self, body: &LocalBody) -> bool {
        let may_have_escaped = self.place.coding != Coding::Off && body.lacks_version;
        (!body.is_named || self.covers(body.file)) && !may_have_escaped
    }
}
