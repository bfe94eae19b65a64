//! Stores the cluster's [`Retirements`] in one register. The registry may be lost or restored from a backup, and a node's view of
//! it may lag, so it cannot hold a record that decides who gets new keys.

use std::sync::Arc;

use holdfast_core::condition::Condition;
use holdfast_core::error::{Code, Error};
use holdfast_core::feature_level::FeatureLevel;
use holdfast_core::ids::ObjectName;
use holdfast_core::record::Body;
use holdfast_core::retirements::Retirements;
use holdfast_core::system_table::SystemTable;
use holdfast_proto::v1;
use node_backend::backend::Backend;
use node_backend::request::{Head, invalid, object_of};
use tokio::time::Instant;

pub(crate) struct RetirementStore {
    pub(crate) backend: Arc<dyn Backend>,
}

impl RetirementStore {
    /// A quorum read, with the condition that the record has not changed since.
    pub(crate) async fn read(&self, deadline: Instant) -> Result<(Retirements, Condition), Error> {
        let record = match self.backend.get(register(), deadline).await {
            Err(error) if error.code == Code::NotFound => {
                return Ok((Retirements::default(), Condition::IfAbsent));
            }
            record => record?,
        };
        let retirements = match object_of(&record)?.body() {
            Body::Inline(bytes) => Retirements::decode(bytes),
            _ => None,
        };
        let retirements = retirements
            .ok_or_else(|| invalid("the record of retirements is from a newer version: upgrade this node"))?;
        Ok((retirements, Condition::IfVersion(record.version)))
    }

    /// Returns once a quorum has the retirement. It is idempotent.
    pub(crate) async fn add(&self, retirement: &v1::Retirement, deadline: Instant) -> Result<(), Error> {
        if self.backend.feature_level() < FeatureLevel::MERGE {
            return Err(invalid("this needs cluster feature level 5: upgrade every node"));
        }
        let (mut retirements, unchanged) = self.read(deadline).await?;
        retirements.record(&retirement.machine, &retirement.id)?;
        let body = retirements.encode();
        match self.backend.put_row(register(), unchanged, Head::default(), body, deadline).await {
            Err(Error { code: Code::ConditionFailed(_), .. }) => {
                Err(Error::new(Code::Unavailable, "another operator was quicker: try again"))
            }
            written => written.map(drop),
        }
    }
}

fn register() -> ObjectName {
    SystemTable::RETIREMENTS.name("").expect("its prefix is a valid key")
}
