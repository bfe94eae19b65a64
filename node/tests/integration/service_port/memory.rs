//! A map in place of the cluster: enough of the engine's behaviour to test what lies in front of it.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use holdfast_core::error::{Code, Error};
use holdfast_core::hash_tree::{ChunkHasher, Hash};
use holdfast_core::history::History;
use holdfast_core::ids::{NodeId, ObjectName, OpId, UploadId};
use holdfast_core::listing::{Listing, Query};
use holdfast_core::record::{Object, Record, State};
use holdfast_core::term::{Ballot, ConfigVersion, Term, Version};
use holdfast_core::upload::ranges;
use holdfast_proto::v1;
use node::engine::{Deleted, Mutation, NewChunk, NewObject, OutcomeAnswer};
use node::service::Operations;
use node::uploads::{LargeBody, Proved};
use tokio::time::Instant;

/// A key of this name makes a get answer with the error of the name's rest.
pub(crate) const ERROR_PREFIX: &str = "error/";
/// Puts and deletes of this key are stale unless their op id lies after [`STALE_FLOOR_MS`].
pub(crate) const STALE_KEY: &str = "stale";
pub(crate) const STALE_FLOOR_MS: u64 = 5_000_000_000_000;
/// A get of this key takes its time.
pub(crate) const SLOW_KEY: &str = "slow";
pub(crate) const SLOW: Duration = Duration::from_millis(300);

/// Chunks of this key are refused for so long from the first one on, as by replicas that have just started.
pub(crate) const BUSY_KEY: &str = "busy";
pub(crate) const BUSY: Duration = Duration::from_secs(200);

/// Chunks of this key take their time, the later ones more.
pub(crate) const LATE_KEY: &str = "late";

/// Deletes of this key are refused, as without a majority.
pub(crate) const UNDELETABLE_KEY: &str = "undeletable";
/// Somebody else writes this key just before each delete.
pub(crate) const OVERTAKEN_KEY: &str = "overtaken";

#[derive(Clone, Default)]
pub(crate) struct Memory {
    pub(crate) topology: Option<v1::TopologyResponse>,
    is_ready: bool,
    pub(crate) slow_get_began: Arc<tokio::sync::Notify>,
    busy_since: Arc<OnceLock<Instant>>,
    objects: Arc<Mutex<(u64, BTreeMap<ObjectName, Record>)>>,
    uploads: Arc<Mutex<BTreeMap<UploadId, BTreeMap<u64, Bytes>>>>,
}

impl Memory {
    /// As a node that has a layout, and so knows the cluster's feature level.
    pub(crate) fn with_layout() -> Self {
        Self { is_ready: true, ..Self::default() }
    }

    pub(crate) fn len(&self) -> usize {
        self.objects.lock().unwrap().1.len()
    }

    pub(crate) fn forget(&self, name: &ObjectName) {
        self.objects.lock().unwrap().1.remove(name);
    }

    pub(crate) fn uploads(&self) -> usize {
        self.uploads.lock().unwrap().len()
    }
}

fn version(seq: u64) -> Version {
    let term = Term { config: ConfigVersion(1), round: 1, node: NodeId(0xabc) };
    Version(Ballot { term, seq })
}

pub(crate) fn errors() -> Vec<Code> {
    vec![
        Code::NotFound,
        Code::ConditionFailed(None),
        Code::ConditionFailed(Some(version(7))),
        Code::Invalid,
        Code::TooLarge(99),
        Code::ChecksumMismatch,
        Code::Range(12),
        Code::Unavailable,
        Code::Timeout,
        Code::OutcomeUnknown,
        Code::StaleOpId(OpId(77)),
        Code::Fenced,
        Code::Overloaded,
        Code::DiskFull,
        Code::Integrity,
        Code::Internal,
    ]
}

fn check_stale(name: &ObjectName, op: OpId) -> Result<(), Error> {
    if name.key.as_str() == STALE_KEY && op.unix_ms() <= STALE_FLOOR_MS {
        let floor = OpId::from_parts(STALE_FLOOR_MS, [0xff; 10]);
        return Err(Error::new(Code::StaleOpId(floor), "stale"));
    }
    Ok(())
}

/// Its process, to those who ask.
pub(crate) const LIFE: u64 = 7;

impl Operations for Memory {
    async fn put(
        &self,
        name: ObjectName,
        Mutation { op, condition, .. }: Mutation,
        object: NewObject,
        _deadline: Instant,
    ) -> Result<Record, Error> {
        check_stale(&name, op)?;
        let (seq, objects) = &mut *self.objects.lock().unwrap();
        let current = objects.get(&name).map(|record| record.version);
        if !condition.holds(current) {
            return Err(Error::new(Code::ConditionFailed(current), "the condition does not hold"));
        }
        *seq += 1;
        let record = Record {
            version: version(*seq),
            state: State::Object(Object {
                size: object.upload.map_or(object.body.len() as u64, |(_, size)| size),
                content_type: object.content_type,
                metadata: object.metadata,
                headers: object.headers,
                hash: object.hash,
                modified_unix_ms: 1_700_000_000_000,
                upload: object.upload.map(|(upload, _)| upload),
                body: object.upload.is_none().then_some(object.body),
            }),
            history: History::default(),
            versions: None,
            outbox: Vec::new(),
        };
        let head = record.head();
        objects.insert(name, record);
        Ok(head)
    }

    async fn write_chunk(
        &self,
        name: ObjectName,
        upload: UploadId,
        NewChunk { index, bytes, .. }: NewChunk,
        _deadline: Instant,
    ) -> Result<Hash, Error> {
        if name.key.as_str() == BUSY_KEY && self.busy_since.get_or_init(Instant::now).elapsed() < BUSY {
            return Err(Error::new(Code::Unavailable, "the replicas hash what they have"));
        }
        let hash = ChunkHasher::new(index).update(&bytes).finish(false);
        // Copied, as to a disk: the port counts the memory of what it has handed over.
        self.uploads.lock().unwrap().entry(upload).or_default().insert(index, Bytes::copy_from_slice(&bytes));
        Ok(hash)
    }

    async fn uploaded(
        &self,
        _name: ObjectName,
        upload: UploadId,
        _deadline: Instant,
    ) -> Result<Vec<Range<u64>>, Error> {
        let uploads = self.uploads.lock().unwrap();
        Ok(ranges(uploads.get(&upload).into_iter().flat_map(|chunks| chunks.keys().copied())))
    }

    async fn abort(&self, _name: ObjectName, upload: UploadId, _deadline: Instant) -> Result<(), Error> {
        self.uploads.lock().unwrap().remove(&upload);
        Ok(())
    }

    async fn read_chunk(&self, body: &LargeBody, index: u64, deadline: Instant) -> Result<Proved, Error> {
        if body.name.key.as_str() == LATE_KEY {
            tokio::time::sleep(Duration::from_millis(100 + 200 * index)).await;
            if Instant::now() > deadline {
                return Err(Error::new(Code::Unavailable, "it took too long"));
            }
        }
        let uploads = self.uploads.lock().unwrap();
        let chunks = uploads.get(&body.upload).ok_or(Error::new(Code::NotFound, "gone"))?;
        let hash = |(index, bytes): (&u64, &Bytes)| ChunkHasher::new(*index).update(bytes).finish(false);
        let mut tree = chunks.iter().map(hash).collect();
        body.shape().grow(&mut tree);
        let proof = body.shape().proof_of(index).map(|at| tree[at as usize]).collect();
        Ok(Proved { bytes: chunks[&index].clone(), proof })
    }

    async fn delete(
        &self,
        name: ObjectName,
        Mutation { op, condition, .. }: Mutation,
        _deadline: Instant,
    ) -> Result<Deleted, Error> {
        check_stale(&name, op)?;
        let objects = &mut self.objects.lock().unwrap().1;
        match (name.key.as_str(), objects.get_mut(&name)) {
            (UNDELETABLE_KEY, _) => return Err(Error::new(Code::Unavailable, "too few replicas answer")),
            (OVERTAKEN_KEY, Some(record)) => record.version = version(u64::from(u32::MAX)),
            _ => {}
        }
        let current = objects.get(&name).map(|record| record.version);
        if !condition.holds(current) {
            return Err(Error::new(Code::ConditionFailed(current), "the condition does not hold"));
        }
        Ok(Deleted { found: objects.remove(&name).is_some(), version: None })
    }

    async fn get(&self, name: ObjectName, _deadline: Instant) -> Result<Record, Error> {
        if let Some(which) = name.key.as_str().strip_prefix(ERROR_PREFIX) {
            let code = errors()[which.parse::<usize>().unwrap()].clone();
            return Err(Error::new(code, "as asked: é"));
        }
        if name.key.as_str() == SLOW_KEY {
            self.slow_get_began.notify_one();
            tokio::time::sleep(SLOW).await;
        }
        let objects = self.objects.lock().unwrap();
        objects.1.get(&name).cloned().ok_or(Error::new(Code::NotFound, "there is no such object"))
    }

    async fn head(&self, name: ObjectName, deadline: Instant) -> Result<Record, Error> {
        self.get(name, deadline).await.map(|record| record.head())
    }

    async fn list(&self, query: Query, _deadline: Instant) -> Result<Listing, Error> {
        let objects = self.objects.lock().unwrap();
        let mut page = Listing::default();
        let matching = objects.1.iter().filter(|(name, _)| {
            name.bucket == *query.bucket()
                && name.key.as_str().starts_with(query.prefix())
                && query.after().is_none_or(|after| name.key.as_str() > after)
        });
        for (name, record) in matching {
            if page.objects.len() == query.limit() {
                page.next_after = page.objects.last().map(|(key, _, _)| key.as_str().to_owned());
                break;
            }
            page.objects.push((name.key.clone(), record.version, record.object().unwrap().clone()));
        }
        Ok(page)
    }

    async fn outcome(&self, _: ObjectName, op: OpId, _: Instant) -> Result<OutcomeAnswer, Error> {
        Ok(if op == OpId(1) { OutcomeAnswer::Committed(version(1)) } else { OutcomeAnswer::Fenced })
    }

    fn replicas(&self, _name: &ObjectName) -> Vec<NodeId> {
        vec![NodeId(0xabc), NodeId(0xdef)]
    }

    fn topology(&self) -> Option<v1::TopologyResponse> {
        self.topology.clone()
    }

    async fn status(&self, _with_places: bool) -> v1::StatusResponse {
        v1::StatusResponse { cluster: "memory".to_owned(), ..v1::StatusResponse::default() }
    }

    async fn scrub(&self, _request: u64) -> Result<v1::ScrubResponse, Error> {
        Err(Error::new(Code::Unavailable, "no layout yet"))
    }

    async fn change_layout(
        &self,
        _change: v1::ChangeLayoutRequest,
    ) -> Result<v1::ChangeLayoutResponse, Error> {
        Err(Error::new(Code::Unavailable, "no layout yet"))
    }

    fn ready(&self) -> Result<(), Error> {
        if self.is_ready { Ok(()) } else { Err(Error::new(Code::Unavailable, "no layout yet")) }
    }

    fn life(&self) -> u64 {
        LIFE
    }
}
