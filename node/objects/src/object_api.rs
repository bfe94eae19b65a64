//! Every call that a front end can make on objects.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::stream::BoxStream;
use holdfast_core::condition::Condition;
use holdfast_core::error::Error;
use holdfast_core::hash_tree::Hash;
use holdfast_core::ids::{NodeId, ObjectName, OpId, UploadId};
use holdfast_core::listing::{Listing, Query};
use holdfast_core::record::Record;
use node_env::Ambient;
use node_replication::{Deleted, NewChunk, OutcomeAnswer};
use node_storage::{LargeBody, Proved};

use crate::backend::Backend;
use crate::context::RequestContext;
use crate::copier::{Copier, CopyObject};
use crate::operations::Operations;
use crate::request::Put;
use crate::stream_writer::{StreamWriter, StreamedPut};
use crate::writer::Writer;

/// The only way from a front end to objects.
pub struct ObjectApi {
    backend: Arc<dyn Backend>,
    writer: Writer,
    copier: Copier,
    streams: StreamWriter,
}

impl ObjectApi {
    /// Over `operations`. `ambient` supplies op ids and upload ids.
    pub fn new(operations: impl Operations, ambient: Arc<dyn Ambient>) -> Self {
        let backend: Arc<dyn Backend> = Arc::new(operations);
        let writer = Writer { backend: backend.clone(), ambient };
        Self {
            backend,
            copier: Copier::new(writer.clone()),
            streams: StreamWriter::new(writer.clone()),
            writer,
        }
    }

    /// The whole object, linearizable. Errors with `NotFound` when there is none.
    pub async fn get(&self, context: &RequestContext, name: ObjectName) -> Result<Record, Error> {
        self.backend.get(name, context.deadline).await
    }

    /// As [`Self::get`], without the body.
    pub async fn head(&self, context: &RequestContext, name: ObjectName) -> Result<Record, Error> {
        self.backend.head(name, context.deadline).await
    }

    /// One verified chunk of a large object.
    pub async fn read_chunk(
        &self,
        context: &RequestContext,
        body: &LargeBody,
        index: u64,
    ) -> Result<Proved, Error> {
        self.backend.read_chunk(body, index, context.deadline).await
    }

    /// One page of a listing.
    pub async fn list(&self, context: &RequestContext, query: Query) -> Result<Listing, Error> {
        self.backend.list(query, context.deadline).await
    }

    /// Writes an object, from its body or from an upload. Answers the new record's head.
    pub async fn put(&self, context: &RequestContext, put: Put) -> Result<Record, Error> {
        self.writer.put_uploaded(put, context.deadline).await
    }

    /// Stores all of a body of several chunks, or nothing. Each piece but the last is 1 MiB. `expected` is asked for the
    /// body's BLAKE3 after the last piece. Each step has its own timeout, in place of the context's deadline.
    pub async fn put_stream(
        &self,
        _context: &RequestContext,
        put: StreamedPut,
        pieces: BoxStream<'_, Result<Bytes, Error>>,
        expected: &(dyn Fn() -> Option<Hash> + Sync),
    ) -> Result<Record, Error> {
        self.streams.put(put, pieces, expected).await
    }

    /// Errors if `condition` fails now, to spare the client an upload. The put checks it again.
    pub async fn check_condition(
        &self,
        context: &RequestContext,
        name: &ObjectName,
        condition: Condition,
    ) -> Result<(), Error> {
        self.writer.check_condition(name, condition, context.deadline).await
    }

    /// Deletes an object. Without `op` the node makes an op id.
    pub async fn delete(
        &self,
        context: &RequestContext,
        name: ObjectName,
        op: Option<OpId>,
        condition: Condition,
        retry: bool,
    ) -> Result<Deleted, Error> {
        self.writer.delete(name, op, condition, retry, context.deadline).await
    }

    /// Copies an object within its bucket.
    pub async fn copy(&self, context: &RequestContext, copy: CopyObject) -> Result<Record, Error> {
        self.copier.copy(&copy, context.deadline).await
    }

    /// Copies an object, then deletes the version that was copied.
    pub async fn rename(&self, context: &RequestContext, copy: CopyObject) -> Result<Record, Error> {
        self.copier.rename(copy, context.deadline).await
    }

    /// Settles what became of `op`, fencing it if it has not taken effect.
    pub async fn outcome(
        &self,
        context: &RequestContext,
        name: ObjectName,
        op: OpId,
    ) -> Result<OutcomeAnswer, Error> {
        self.backend.outcome(name, op, context.deadline).await
    }

    /// Adds a chunk to an upload, on a majority but not yet durably. Answers its hash.
    pub async fn write_chunk(
        &self,
        context: &RequestContext,
        name: ObjectName,
        upload: UploadId,
        chunk: NewChunk,
    ) -> Result<Hash, Error> {
        self.backend.write_chunk(name, upload, chunk, context.deadline).await
    }

    /// The chunks of an upload that a majority has.
    pub async fn uploaded(
        &self,
        context: &RequestContext,
        name: ObjectName,
        upload: UploadId,
    ) -> Result<Vec<Range<u64>>, Error> {
        self.backend.uploaded(name, upload, context.deadline).await
    }

    /// Frees an upload's space, unless it has become an object.
    pub async fn abort(
        &self,
        context: &RequestContext,
        name: ObjectName,
        upload: UploadId,
    ) -> Result<(), Error> {
        self.backend.abort(name, upload, context.deadline).await
    }

    /// A random upload id.
    pub fn fresh_upload_id(&self) -> UploadId {
        self.writer.fresh_upload_id()
    }

    /// Errors unless the cluster's feature level allows these stored headers.
    pub fn check_headers(&self, headers: &BTreeMap<String, String>) -> Result<(), Error> {
        self.backend.check_headers(headers)
    }

    /// The replicas of a name's partition, which the topology tells anybody.
    pub fn replicas(&self, name: &ObjectName) -> Vec<NodeId> {
        self.backend.replicas(name)
    }

    /// This process's number in the topology.
    pub fn life(&self) -> u64 {
        self.backend.life()
    }
}
