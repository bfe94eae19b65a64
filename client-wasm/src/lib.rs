//! The wasm core of the browser client: it decides, encodes, hashes and verifies. TypeScript performs the I/O.
//!
//! tonic and prost stay out, for their size, and so do bodies: wasm memory never shrinks again, so they pass through
//! one fixed scratch for hashing and are sent and kept by JavaScript. No input makes this panic. What fails throws the
//! JSON text of an error; anything else that JavaScript catches is a trap. Times are milliseconds of a clock that never
//! goes back, as JavaScript numbers.

#![cfg_attr(target_arch = "wasm32", no_std)]

extern crate alloc;

mod batch;
mod calls;
mod chunks;
mod fault;
mod fields;
mod flow;
mod json;
mod request;
mod response;
mod runtime;

#[cfg(test)]
mod request_tests;
#[cfg(test)]
mod response_tests;

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;

use holdfast_core::client::{Admitted, Ticket};
use holdfast_core::feature_level::FeatureLevel;
use holdfast_core::ids::{ObjectName, OpId};
use holdfast_core::record::BODY_BYTES_MAX;
use wasm_bindgen::prelude::*;

use crate::calls::Calls;
use crate::fault::{Fault, malformed};
use crate::request::{HEAD_BYTES_MAX, PutHead};

/// Bytes of the scratch: the longest message whose body must be verified.
const SCRATCH_BYTES: usize = BODY_BYTES_MAX + HEAD_BYTES_MAX;

/// An RPC of the service `Objects`, or `Cluster.Status`.
#[wasm_bindgen]
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Method {
    /// `Objects.Put`
    Put,
    /// `Objects.Get`
    Get,
    /// `Objects.Head`
    Head,
    /// `Objects.Delete`
    Delete,
    /// `Objects.List`
    List,
    /// `Objects.Outcome`
    Outcome,
    /// `Objects.PutMany`
    PutMany,
    /// `Objects.GetMany`
    GetMany,
    /// `Cluster.Status`
    Status,
}

/// One client's core.
#[wasm_bindgen]
pub struct Core {
    calls: Calls,
    /// Never grows: its address stays.
    scratch: Box<[u8]>,
}

#[wasm_bindgen]
impl Core {
    /// For a client of the nodes at these addresses.
    #[wasm_bindgen(constructor)]
    #[allow(clippy::needless_pass_by_value, reason = "what wasm-bindgen hands over")]
    pub fn new(endpoints: Vec<String>) -> Result<Self, String> {
        let calls = Calls::new(&endpoints).map_err(thrown)?;
        Ok(Self { calls, scratch: vec![0; SCRATCH_BYTES].into_boxed_slice() })
    }

    /// Where the scratch lies in the module's memory.
    #[wasm_bindgen(js_name = scratchAt)]
    pub fn scratch_at(&self) -> usize {
        self.scratch.as_ptr() as usize
    }

    /// Bytes of the scratch.
    #[wasm_bindgen(js_name = scratchBytes)]
    pub fn scratch_bytes(&self) -> usize {
        self.scratch.len()
    }

    /// A new op id, 16 bytes, from 10 random ones, above `floor` (an op id, or empty).
    #[wasm_bindgen(js_name = opId)]
    pub fn op_id(&mut self, unix_ms: f64, random: &[u8], floor: &[u8], now: f64) -> Result<Vec<u8>, String> {
        let id = self.calls.op_id(unix_ms as u64, random, floor, now as u64).map_err(thrown)?;
        Ok(id.to_bytes().to_vec())
    }

    /// Begins an operation: `{"call":…,"effects":[…]}`. An empty key: any node is as good as any other. `work_ms`: how
    /// long a node may need beside what any request takes. `ticket`: from [`Self::admitted`], or 0. `stall_ms`: with a
    /// ticket, how long it may stall, in place of `deadline`; or 0.
    #[allow(clippy::too_many_arguments, reason = "a flat list is what crosses to wasm with the least code")]
    pub fn begin(
        &mut self,
        bucket: &str,
        key: &str,
        chunk: Option<u32>,
        mutation: bool,
        body_bytes: f64,
        work_ms: f64,
        doubtful: bool,
        deadline: f64,
        now: f64,
        random: f64,
        ticket: u32,
        stall_ms: f64,
    ) -> Result<String, String> {
        let takes = (body_bytes as u64, work_ms as u64);
        let mut spec =
            calls::spec(bucket, key, mutation, takes, deadline as u64, doubtful).map_err(thrown)?;
        spec.chunk = chunk.map(u64::from);
        let stall_ms = (stall_ms > 0.0).then_some(stall_ms as u64);
        let admitted = (ticket != 0).then_some(Admitted { ticket: Ticket(ticket), stall_ms });
        Ok(self.calls.begin(spec, admitted, now as u64, random as u64))
    }

    /// An attempt ended so. The effects.
    #[wasm_bindgen(js_name = onAnswer)]
    pub fn on_answer(&mut self, call: usize, attempt: u32, answer: &str, now: f64) -> String {
        self.calls.on_answer(call, attempt, answer, now as u64)
    }

    /// Bytes of an attempt moved: it is alive.
    #[wasm_bindgen(js_name = onProgress)]
    pub fn on_progress(&mut self, call: usize, attempt: u32, now: f64) {
        self.calls.on_progress(call, attempt, now as u64);
    }

    /// The time of the last `wake` came. The effects.
    #[wasm_bindgen(js_name = onTime)]
    pub fn on_time(&mut self, call: usize, now: f64) -> String {
        self.calls.on_time(call, now as u64)
    }

    /// The caller is through with an operation.
    pub fn end(&mut self, call: usize) {
        self.calls.end(call);
    }

    /// The node to ask for the topology now: `{"node":…,"url":…}`, or `null`. [`Self::on_refresh`] must follow.
    #[wasm_bindgen(js_name = refreshDue)]
    pub fn refresh_due(&mut self, now: f64, random: f64) -> String {
        self.calls.refresh_due(now as u64, random as u64)
    }

    /// The topology that `node` was asked for: the first `bytes` of the scratch; 0: none came. `unix_ms`: the own
    /// clock.
    #[wasm_bindgen(js_name = onRefresh)]
    pub fn on_refresh(&mut self, node: usize, bytes: usize, now: f64, unix_ms: f64) -> Result<(), String> {
        let message = self.scratch.get(..bytes).unwrap_or_default();
        let topology = if message.is_empty() { Ok(None) } else { response::topology(message).map(Some) };
        let (topology, fault) = match topology {
            Ok(topology) => {
                let unix_ms = (response::unix_ms(message), unix_ms as u64);
                (topology.map(|topology| (topology, unix_ms)), None)
            }
            Err(fault) => (None, Some(fault)),
        };
        self.calls.on_refresh(node, topology, now as u64).and(fault.map_or(Ok(()), Err)).map_err(thrown)
    }

    /// Whether a topology came yet.
    #[wasm_bindgen(js_name = knowsTopology)]
    pub fn knows_topology(&self) -> bool {
        self.calls.knows_topology()
    }

    /// The address of the node that orders an object's writes; empty: not known.
    #[wasm_bindgen(js_name = leaderUrl)]
    pub fn leader_url(&self, bucket: &str, key: &str) -> Result<String, String> {
        let name = ObjectName::new(bucket, key).map_err(|invalid| thrown(invalid.into()))?;
        Ok(self.calls.leader_url(name.partition()).into())
    }

    /// The best address for a link to an object, among those that have answered; empty: none has.
    #[wasm_bindgen(js_name = answeredUrl)]
    pub fn answered_url(&self, bucket: &str, key: &str) -> Result<String, String> {
        let name = ObjectName::new(bucket, key).map_err(|invalid| thrown(invalid.into()))?;
        let router = &self.calls.router;
        Ok(router.answered(name.partition()).map_or("", |slot| router.url(slot)).into())
    }

    /// Only the given addresses are contacted, whatever the nodes advertise.
    #[wasm_bindgen(js_name = useEndpointsOnly)]
    pub fn use_endpoints_only(&mut self) {
        self.calls.router.use_endpoints_only();
    }

    /// The cluster's feature level; 0: no topology came yet.
    #[wasm_bindgen(js_name = featureLevel)]
    pub fn feature_level(&self) -> u32 {
        self.calls.router.feature_level().map_or(0, FeatureLevel::number)
    }

    /// Appended to a GetMany request, it has larger bodies answered as `too-large`.
    #[wasm_bindgen(js_name = getManyLimit)]
    pub fn get_many_limit(&self, body_bytes_max: u32) -> Vec<u8> {
        request::get_many_limit(body_bytes_max)
    }

    /// BLAKE3 of the first `bytes` of the scratch.
    pub fn hash(&self, bytes: usize) -> Result<Vec<u8>, String> {
        let body = self.scratch.get(..bytes).ok_or_else(|| thrown(malformed()))?;
        Ok(blake3::hash(body).as_bytes().to_vec())
    }

    /// The request of a put but for its body's bytes. With `item` as an element of PutMany. `condition`: empty,
    /// `absent`, `present` or a version. `retry`: an earlier attempt may still take effect. `url`: whom it is meant
    /// for. `attempt`: another number for each request of the operation.
    #[wasm_bindgen(js_name = putRequest)]
    #[allow(clippy::too_many_arguments, reason = "a flat list is what crosses to wasm with the least code")]
    pub fn put_request(
        &self,
        bucket: &str,
        key: &str,
        op: &[u8],
        condition: &str,
        retry: bool,
        url: &str,
        attempt: u32,
        content_type: &str,
        metadata: Vec<String>,
        hash: &[u8],
        body_bytes: usize,
        item: bool,
        headers: Vec<String>,
    ) -> Result<Vec<u8>, String> {
        let encode = || {
            let op = OpId::from_slice(op)?;
            let to_life = self.calls.life(url);
            let head = PutHead {
                bucket,
                key,
                op,
                condition,
                retry,
                to_life,
                attempt,
                content_type,
                metadata,
                headers,
                level: self.calls.router.feature_level().unwrap_or(FeatureLevel::SUPPORTED),
                hash,
                body_bytes,
            };
            let head = head.encode()?;
            Ok(if item { request::item(&head, body_bytes) } else { head })
        };
        encode().map_err(thrown)
    }

    /// The hash of the chunk that the first `bytes` of the scratch are, at `index` MiB of an object with more than one.
    #[wasm_bindgen(js_name = chunkHash)]
    pub fn chunk_hash(&self, index: f64, bytes: usize) -> Result<Vec<u8>, String> {
        let chunk = self.scratch.get(..bytes).ok_or_else(|| thrown(malformed()))?;
        Ok(chunks::hash(index as u64, chunk).map_err(thrown)?.to_vec())
    }

    /// The hash of an object of `size` bytes, by those of its chunks, one behind the other.
    #[wasm_bindgen(js_name = rootHash)]
    pub fn root_hash(&self, size: f64, hashes: &[u8]) -> Result<Vec<u8>, String> {
        Ok(chunks::root(size as u64, hashes).map_err(thrown)?.to_vec())
    }

    /// The request that brings a chunk, but for its bytes.
    #[wasm_bindgen(js_name = writeChunkRequest)]
    pub fn write_chunk_request(
        &self,
        bucket: &str,
        key: &str,
        upload: &[u8],
        index: f64,
        hash: &[u8],
        chunk_bytes: usize,
    ) -> Result<Vec<u8>, String> {
        chunks::write(bucket, key, upload, index as u64, hash, chunk_bytes).map_err(thrown)
    }

    /// The question which chunks of an upload are there; also the word that it is given up.
    #[wasm_bindgen(js_name = uploadRequest)]
    pub fn upload_request(&self, bucket: &str, key: &str, upload: &[u8]) -> Result<Vec<u8>, String> {
        chunks::about(bucket, key, upload).map_err(thrown)
    }

    /// What the first `bytes` of the scratch answer to it: `first` and `count` of each range of chunks, in turn.
    #[wasm_bindgen(js_name = uploadedChunks)]
    pub fn uploaded_chunks(&self, bytes: usize) -> Result<Vec<f64>, String> {
        chunks::listed(self.scratch.get(..bytes).unwrap_or_default()).map_err(thrown)
    }

    /// Makes of a put's request without a body the one that completes an upload.
    #[wasm_bindgen(js_name = completeRequest)]
    #[allow(clippy::needless_pass_by_value, reason = "what wasm-bindgen hands over")]
    pub fn complete_request(&self, put: Vec<u8>, upload: &[u8], size: f64) -> Vec<u8> {
        chunks::complete(put, upload, size as u64)
    }

    /// The request for a chunk of a large object, as a get has answered it.
    #[wasm_bindgen(js_name = readChunkRequest)]
    pub fn read_chunk_request(
        &self,
        bucket: &str,
        key: &str,
        upload: &[u8],
        size: f64,
        hash: &[u8],
        index: f64,
    ) -> Result<Vec<u8>, String> {
        chunks::Large { upload, size: size as u64, hash }.read(bucket, key, index as u64).map_err(thrown)
    }

    /// Reads the answer to it, the first `bytes` of the scratch, and verifies the chunk: `{"bodyAt":…,"bodyBytes":…}`.
    #[wasm_bindgen(js_name = readChunk)]
    pub fn read_chunk(&self, size: f64, hash: &[u8], index: f64, bytes: usize) -> Result<String, String> {
        let message = self.scratch.get(..bytes).ok_or_else(|| thrown(malformed()))?;
        chunks::Large { upload: &[], size: size as u64, hash }.chunk(index as u64, message).map_err(thrown)
    }

    /// The request of a get; with `item` as an element of GetMany.
    #[wasm_bindgen(js_name = getRequest)]
    pub fn get_request(
        &self,
        bucket: &str,
        key: &str,
        range: &str,
        if_none_match: &str,
        item: bool,
    ) -> Result<Vec<u8>, String> {
        let request = request::get(bucket, key, range, if_none_match).map_err(thrown)?;
        Ok(if item { request::item(&request, 0) } else { request })
    }

    /// What an object of `size` bytes has of a get's `range`: `{"start":…,"end":…}`, without the byte at `end`.
    #[wasm_bindgen(js_name = bytesWanted)]
    pub fn bytes_wanted(&self, range: &str, size: f64) -> Result<String, String> {
        response::bytes_wanted(range, size as u64).map_err(thrown)
    }

    /// The request of a head.
    #[wasm_bindgen(js_name = headRequest)]
    pub fn head_request(&self, bucket: &str, key: &str) -> Result<Vec<u8>, String> {
        request::head(bucket, key).map_err(thrown)
    }

    /// The request of a delete; `condition`, `retry`, `url` and `attempt` as of a put.
    #[wasm_bindgen(js_name = deleteRequest)]
    #[allow(clippy::too_many_arguments, reason = "a flat list is what crosses to wasm with the least code")]
    pub fn delete_request(
        &self,
        bucket: &str,
        key: &str,
        op: &[u8],
        condition: &str,
        retry: bool,
        url: &str,
        attempt: u32,
    ) -> Result<Vec<u8>, String> {
        let to_life = self.calls.life(url);
        let encode =
            || request::delete(bucket, key, OpId::from_slice(op)?, condition, retry, to_life, attempt);
        encode().map_err(thrown)
    }

    /// The request of a copy of `from` under `key`. `from_version` may be empty: whichever it has.
    #[wasm_bindgen(js_name = copyRequest)]
    #[allow(clippy::too_many_arguments, reason = "a flat list is what crosses to wasm with the least code")]
    pub fn copy_request(
        &self,
        bucket: &str,
        from: &str,
        from_version: &str,
        to_bucket: &str,
        key: &str,
        op: &[u8],
        condition: &str,
        retry: bool,
        url: &str,
        attempt: u32,
    ) -> Result<Vec<u8>, String> {
        let life = self.calls.life(url);
        let encode = || {
            let op = OpId::from_slice(op)?;
            if bucket != to_bucket {
                self.calls.router.feature_level().map_or(Ok(()), FeatureLevel::check_copy_between_buckets)?;
            }
            request::copy((bucket, from), from_version, (to_bucket, key), op, condition, retry, life, attempt)
        };
        encode().map_err(thrown)
    }

    /// The request of one page of a listing.
    #[wasm_bindgen(js_name = listRequest)]
    pub fn list_request(
        &self,
        bucket: &str,
        prefix: &str,
        delimiter: &str,
        page_token: &str,
        page_size: u32,
    ) -> Result<Vec<u8>, String> {
        request::list(bucket, prefix, delimiter, page_token, page_size).map_err(thrown)
    }

    /// The question what became of a mutation.
    #[wasm_bindgen(js_name = outcomeRequest)]
    pub fn outcome_request(&self, bucket: &str, key: &str, op: &[u8]) -> Result<Vec<u8>, String> {
        let encode = || request::outcome(bucket, key, OpId::from_slice(op)?);
        encode().map_err(thrown)
    }

    /// Reads the answer to `method`: the first `bytes` of the scratch. `more`: the message goes on after them.
    pub fn read(&self, method: Method, bytes: usize, more: bool) -> Result<String, String> {
        let window = self.scratch.get(..bytes).ok_or_else(|| thrown(malformed()))?;
        let json = match method {
            Method::List => response::list(window, more),
            Method::PutMany => response::put_many(window, more),
            Method::GetMany => response::get_many(window, more),
            _ if more => Err(malformed()),
            Method::Put => response::put(window),
            Method::Get => response::get(window),
            Method::Head => response::head(window),
            Method::Delete => response::delete(window),
            Method::Outcome => response::outcome(window),
            Method::Status => response::status(window),
        };
        json.map_err(thrown)
    }

    /// The JSON text of the error in a status's details; empty when they hold none of Holdfast's.
    #[wasm_bindgen(js_name = statusError)]
    pub fn status_error(&self, details: &[u8]) -> String {
        fault::of_status(details).map(|fault| fault.0).unwrap_or_default()
    }
}

impl Core {
    /// The scratch, for hosts that are not JavaScript.
    pub fn scratch(&mut self) -> &mut [u8] {
        &mut self.scratch
    }
}

fn thrown(fault: Fault) -> String {
    fault.0
}
