//! Deleting an object, or all under a prefix.

use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use holdfast_core::access::relocation::FILES_HELD_BACK;
use holdfast_core::client::{Answer, Kind, Transfer};
use holdfast_core::condition::Condition;
use holdfast_core::error::Code;
use holdfast_core::ids::{ObjectName, OpId};
use holdfast_core::term::Version;
use holdfast_proto::convert::{condition_to_wire, optional_version};
use holdfast_proto::v1;

use crate::client::Client;
use crate::drive::{Attempt, Attempted, Call, drive};
use crate::error::Error;
use crate::list::ListOptions;
use crate::object::ObjectInfo;
use crate::wire;

/// The objects of a prefix that are deleted at a time. Few, so that a denial stops it soon.
const PAGE_SIZE: u32 = 200;

/// How an object is deleted.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct DeleteOptions {
    /// What must hold of the key.
    pub condition: Condition,
    /// How long it may take; `None`: the client's usual.
    pub timeout: Option<Duration>,
    /// As in [`PutOptions::op_id`](crate::PutOptions::op_id).
    pub op_id: Option<OpId>,
}

/// What a delete did.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Deleted {
    /// Whether there was an object.
    pub found: bool,
    /// The tombstone's version: of the one that this delete wrote, or, when there was no object, of the one that was
    /// there. `None`: nothing was ever written to the key, or it was deleted long ago.
    pub version: Option<Version>,
}

impl Client {
    /// Deletes an object. That there was none is no error.
    ///
    /// Errors: `ConditionFailed`, `Invalid`, and what [`Code`] says of all calls.
    pub async fn delete(&self, bucket: &str, key: &str, options: DeleteOptions) -> Result<Deleted, Error> {
        let name = ObjectName::new(bucket, key)?;
        let call = Call {
            kind: Kind::Mutation,
            partition: Some(name.partition()),
            chunk: None,
            transfer: Transfer::Up(0),
            work_ms: 0,
            timeout: self.timeout_or(options.timeout),
            op_id: Some(options.op_id.unwrap_or_else(|| self.fresh_op_id())),
            doubtful: options.op_id.is_some(),
            pinned: options.op_id.is_some(),
        };
        let message = v1::DeleteRequest {
            bucket: bucket.to_owned(),
            key: key.to_owned(),
            op_id: Bytes::new(),
            condition: condition_to_wire(options.condition),
            retry: false,
            to_life: None,
            attempt: 0,
        };
        drive(self, call, move |attempt| send(attempt, message.clone())).await.result
    }

    /// Deletes every object whose key begins with `prefix`, and returns how many. That is not atomic: after an error some
    /// are gone, and objects that are put meanwhile may stay. It first [ends the sharing](Client::unshare) there.
    ///
    /// Errors: `Invalid` for an empty prefix (see [`Client::delete_all`]), and those of [`Client::delete`].
    pub async fn delete_prefix(&self, bucket: &str, prefix: &str) -> Result<u64, Error> {
        if prefix.is_empty() {
            return Err(Error::invalid(
                "an empty prefix deletes every object in the bucket: call delete_all".to_owned(),
            ));
        }
        self.delete_listed(bucket, prefix).await
    }

    /// As [`Client::delete_prefix`], of every object in the bucket. Its settings stay.
    pub async fn delete_all(&self, bucket: &str) -> Result<u64, Error> {
        self.delete_listed(bucket, "").await
    }

    async fn delete_listed(&self, bucket: &str, prefix: &str) -> Result<u64, Error> {
        let options =
            ListOptions { prefix: prefix.to_owned(), page_size: PAGE_SIZE, ..ListOptions::default() };
        let (mut lister, mut deleted) = (self.list(bucket, options)?, 0);
        // Listed first: for an empty folder, the grant that this client uses ends at once.
        let mut next = lister.next_page().await?;
        let unshared = self.unshare(bucket, prefix, Default::default()).await?;
        // The grant that this client uses works only while one of the first files is there.
        let mut last = Vec::new();
        while let Some(mut page) = next {
            if unshared.kept > 0 && last.is_empty() {
                last.extend(page.objects.drain(..FILES_HELD_BACK.min(page.objects.len())));
            }
            deleted += self.delete_each(bucket, &page.objects).await?;
            next = lister.next_page().await?;
        }
        deleted += self.delete_each(bucket, &last).await?;
        if unshared.kept > 0 && self.unshare(bucket, prefix, Default::default()).await?.kept > 0 {
            let message =
                "the prefix is still shared, since it got new files meanwhile or you may not delete there";
            return Err(holdfast_core::error::Error::new(Code::Unavailable, message).into());
        }
        Ok(deleted)
    }

    /// Answers how many there were.
    async fn delete_each(&self, bucket: &str, objects: &[ObjectInfo]) -> Result<u64, Error> {
        let deletes = objects.iter().map(|info| self.delete(bucket, &info.key, DeleteOptions::default()));
        let mut results = join_all(deletes).await;
        // An unknown outcome first: it must not hide behind a definite refusal.
        results
            .sort_by_key(|result| !result.as_ref().is_err_and(|error| *error.code() == Code::OutcomeUnknown));
        results.into_iter().map(|result| Ok(u64::from(result?.found))).sum()
    }
}

async fn send(mut attempt: Attempt, mut message: v1::DeleteRequest) -> Attempted<Deleted> {
    message.op_id = Bytes::copy_from_slice(&attempt.op_id.to_bytes());
    message.retry = attempt.retry;
    match attempt.node.objects.delete(attempt.request(message)).await {
        Ok(answer) => {
            let v1::DeleteResponse { deleted: found, version } = answer.into_inner();
            match optional_version(&version) {
                Ok(version) if found => wire::answered(Answer::Ok, Deleted { found, version }),
                Ok(version) => wire::answered(Answer::Unchanged, Deleted { found, version }),
                Err(invalid) => wire::senseless(Answer::Lost, &invalid.to_string()),
            }
        }
        Err(status) => wire::failed(&status),
    }
}
