//! Rules 1 and 2: gives this replica the file that it needs before it stores a record.

use std::collections::BTreeMap;
use std::sync::Arc;

use holdfast_core::coding::{Arrival, Form, Need, Position, Replica, Seal};
use holdfast_core::ids::{ObjectName, Partition};
use holdfast_core::record::Record;
use holdfast_core::sometimes;
use holdfast_core::term::ConfigVersion;
use holdfast_core::versions::{VersionId, register_of};
use node_storage::LargeBody;
use node_storage::uploads::{BodyFiles, FileState, Kind, UploadError};
use parking_lot::Mutex;

use super::polls::Polls;
use super::space::ShardSpace;
use super::{are_all_up, replica_of};
use crate::sealer::Sealer;

/// Provides shards and full copies.
pub(crate) struct Holder {
    pub(crate) sealer: Arc<Sealer>,
    pub(crate) polls: Arc<Polls>,
    pub(crate) space: ShardSpace,
    /// How many records are on their way into the store under each config.
    storing: Mutex<BTreeMap<(Partition, ConfigVersion), usize>>,
}

/// A decision under one config, which lasts until its record is stored. No replica reports that it has caught up with a later config meanwhile.
pub(crate) struct Storing<'a> {
    holder: &'a Holder,
    partition: Partition,
    pub(crate) replica: Replica,
}

/// Whether a body's files are what its partition's config asks for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Files {
    Minimal,
    /// There is a full copy to shrink, or a second file to remove.
    Excess,
}

impl Holder {
    pub(crate) fn new(sealer: Arc<Sealer>, polls: Arc<Polls>) -> Self {
        let space = ShardSpace::new(sealer.blobs.env.disk.clone());
        Self { sealer, polls, space, storing: Mutex::default() }
    }

    /// `None`: this node has never known a coded layout, so every file is a full copy.
    pub(crate) fn begin(&self, partition: Partition) -> Option<Storing<'_>> {
        if !self.sealer.blobs.files.has_shards() {
            return None;
        }
        let mut storing = self.storing.lock();
        let replica = replica_of(&self.sealer.cluster, partition)?;
        *storing.entry((partition, replica.quorum().config())).or_default() += 1;
        Some(Storing { holder: self, partition, replica })
    }

    /// Whether a record of this partition may still be stored by the rules of another config.
    pub(super) fn is_storing_outside(&self, partition: Partition, config: ConfigVersion) -> bool {
        let configs = (partition, ConfigVersion(0))..=(partition, ConfigVersion(u64::MAX));
        self.storing.lock().range(configs).any(|((_, other), _)| *other != config)
    }

    /// How the rules treat a proposal of `record` for `register`.
    pub(crate) async fn arrival_of(
        &self,
        register: &ObjectName,
        record: &Record,
        config: ConfigVersion,
    ) -> Arrival {
        let read =
            async |register: &ObjectName| Some(self.sealer.store.read_aside(register, false).await.ok()??.1);
        let own = read(register).await;
        // The version comes from the key's register to a side register, or the other way.
        let previous = match (register.origin(), &own, record.object()) {
            (Some((key, _)), ..) => Some(key),
            (None, Some(own), Some(object)) => register_of(register, own, VersionId::of(object)),
            _ => None,
        };
        let previous = match previous.filter(|previous| previous != register) {
            Some(previous) => read(&previous).await,
            None => None,
        };
        let mut seals = [own, previous].into_iter().flatten().filter_map(|held| Seal::of(&held));
        let is_carried_on = Seal::of(record).is_some_and(|seal| seals.any(|held| held.matches(seal)));
        if is_carried_on { Arrival::CarriedOn } else { Arrival::Proposal(config) }
    }

    /// Fetches what is missing. `is_copy`: at the pace of background copies.
    pub(crate) async fn provide(
        &self,
        replica: &Replica,
        body: &LargeBody,
        need: Need,
        is_copy: bool,
    ) -> Result<Files, UploadError> {
        let files = self.sealer.blobs.files.files_of(body).await?;
        let form = self.polls.durable_form(replica, body, &files).await;
        let has_sole_copy = replica.form() == Form::Full && files.shard == FileState::Absent;
        let with_copy = if has_sole_copy { Files::Minimal } else { Files::Excess };
        if form == Some(Form::Full) {
            return Ok(with_copy);
        }
        let may_suffice = match need {
            Need::FullCopy => false,
            Need::OwnShard => true,
            Need::AllShards => are_all_up(&self.sealer.cluster, replica),
        };
        let has_shard = replica.covers(form);
        if may_suffice && (has_shard || self.position_to_seal(replica, body, &files).await.is_some()) {
            if !has_shard {
                sometimes!("a replica rebuilds its shard from the others");
                self.sealer.restore_as(body, replica.position(), is_copy).await?;
            }
            if need == Need::OwnShard || self.polls.may_rely(replica, body).await {
                return Ok(if files.copy == FileState::Absent { Files::Minimal } else { Files::Excess });
            }
            sometimes!("a voter does not hold its shard, so another restores a full copy");
        }
        self.sealer.restore(body, is_copy).await?;
        Ok(with_copy)
    }

    /// Gives this replica the durable shard of a part, for a join to link. The caller holds the part's claim.
    pub(crate) async fn provide_shard(
        &self,
        part: &LargeBody,
        position: Position,
    ) -> Result<(), UploadError> {
        let blobs = &self.sealer.blobs;
        let files = blobs.files.files_of(part).await?;
        let is_sole_file = files.copy == FileState::Absent && files.position == Some(position);
        if is_sole_file && self.polls.is_durable(part, Kind::Shard).await {
            return Ok(());
        }
        sometimes!("a replica makes the shard of a part for a join");
        self.sealer.restore_as(part, Some(position), false).await?;
        if blobs.names(part).await {
            blobs.on_named(part, &part.name).await;
        }
        Ok(())
    }

    /// The shard to seal where one suffices. `None`: the full copy, which this replica must have, or has all chunks of.
    pub(crate) async fn position_to_seal(
        &self,
        replica: &Replica,
        body: &LargeBody,
        files: &BodyFiles,
    ) -> Option<Position> {
        let position = replica.position()?;
        let has_copy = files.copy != FileState::Absent && self.sealer.blobs.files.has_all_chunks(body).await;
        (!has_copy).then_some(position)
    }
}

impl Drop for Storing<'_> {
    fn drop(&mut self) {
        let mut storing = self.holder.storing.lock();
        let key = (self.partition, self.replica.quorum().config());
        let count = storing.get_mut(&key).expect("it was counted when it began");
        *count -= 1;
        if *count == 0 {
            storing.remove(&key);
        }
    }
}
