//! What a lone store must hold and answer, and the operations that it is given.

use std::collections::BTreeMap;
use std::sync::Arc;

use holdfast_core::head::Head;
use holdfast_core::history::History;
use holdfast_core::ids::{BucketName, NodeId, ObjectName, OpId, Partition};
use holdfast_core::record::{Object, Record, State};
use holdfast_core::register::{Digest, Purge};
use holdfast_core::term::{Ballot, ConfigVersion, Term, Version};
use node::store::{BODY_INSIDE_BYTES_MAX, ReplicaAnswer, ReplicaOp, ScanStart, Store, StoreError};

use crate::client::BUCKET;
use crate::plan::Plan;
use crate::random::Random;
use crate::workload::keys;

/// Above those of the released folders.
const CONFIG: ConfigVersion = ConfigVersion(1 << 50);

#[derive(Clone, PartialEq, Default)]
struct Contents {
    records: BTreeMap<ObjectName, (Ballot, Record)>,
    /// The promise and the last purge.
    partitions: BTreeMap<Partition, (Term, Purge)>,
}

pub(super) struct Model {
    names: Vec<ObjectName>,
    /// `None`: before the first start, which tells what a released folder holds.
    contents: Option<Contents>,
    /// Operations that failed. The next start may find them in the log.
    doubtful: Vec<ReplicaOp>,
    has_restarted: bool,
    last: Ballot,
}

impl Model {
    pub(super) fn new(plan: &Plan) -> Self {
        let names =
            keys(plan.keys).iter().map(|key| ObjectName::new(BUCKET, key).expect("a plain key")).collect();
        let last = Ballot { term: Term { config: CONFIG, round: 2, node: NodeId(1) }, seq: 9 };
        Self { names, contents: None, doubtful: Vec::new(), has_restarted: false, last }
    }

    /// Mostly accepts, some of them late. The first keys are hot, so that the others' bodies stay in old segments.
    pub(super) fn draw(&mut self, bytes: usize, random: &mut Random) -> Vec<ReplicaOp> {
        let (mut operations, records) = (Vec::new(), &self.contents.get_or_insert_default().records);
        for _ in 0..random.pick(&[1, 1, 2, 4, 12]) {
            let among = 1 + random.index(self.names.len());
            let any = records.keys().nth(random.index(8 * records.len().max(1)));
            let name = any.unwrap_or(&self.names[random.index(among)]).clone();
            (self.last.term.round, self.last.seq) =
                (self.last.term.round + u64::from(random.one_in(8)), self.last.seq + 10);
            let mut ballot = self.last;
            ballot.term.round -= u64::from(random.one_in(10));
            let (held, partition, term) = (records.get(&name), name.partition(), ballot.term);
            let record = Arc::new(record(ballot, bytes, random));
            operations.push(match (random.below(16), held) {
                (0, _) => ReplicaOp::Prepare { partition, term },
                (1, _) => ReplicaOp::Learn { name, term, with_body: true },
                (2 | 3, _) => ReplicaOp::Install { name, ballot, record, known: term },
                (4, Some((ballot, _))) => ReplicaOp::Forget { name, ballot: *ballot, config: CONFIG },
                (5, Some((ballot, record))) => {
                    ReplicaOp::Accept { name, ballot: *ballot, record: Arc::new(record.clone()) }
                }
                (6..12, Some((ballot, record))) if record.object().is_none() => {
                    let purge = Purge { term, forgotten: OpId(self.last.seq.into()) };
                    ReplicaOp::Purge { partition, purge, tombstones: vec![(name, *ballot)] }
                }
                _ => ReplicaOp::Accept { name, ballot, record },
            });
        }
        operations
    }

    pub(super) fn on_answered(
        &mut self,
        operation: &ReplicaOp,
        answer: &ReplicaAnswer,
    ) -> Result<(), String> {
        let expected = self.contents.get_or_insert_default().apply(operation);
        if expected == *answer {
            Ok(())
        } else {
            Err(format!("{:.300} gets {:.300}, not {:.300}", text(operation), text(answer), text(&expected)))
        }
    }

    pub(super) fn on_failed(&mut self, operation: &ReplicaOp) {
        self.doubtful.push(operation.clone());
    }

    pub(super) fn on_restarted(&mut self) {
        self.has_restarted = true;
    }

    /// Records, bodies, promises, digests, counts, a listing and the usage.
    pub(super) async fn compare(&mut self, store: &Store) -> Result<Result<(), String>, StoreError> {
        let found = Contents::of(store)?;
        let expected = self.contents.get_or_insert_with(|| found.clone());
        if std::mem::take(&mut self.has_restarted) {
            // The log keeps a run of them, in their order.
            let doubtful = std::mem::take(&mut self.doubtful);
            for first in (0..doubtful.len()).rev() {
                let mut later = expected.clone();
                if *expected != found
                    && doubtful[first..].iter().any(|operation| {
                        later.apply(operation);
                        later == found
                    })
                {
                    *expected = later;
                }
            }
        }
        if let Some(name) = found
            .records
            .keys()
            .chain(expected.records.keys())
            .find(|name| found.records.get(name) != expected.records.get(name))
        {
            let [found, expected] =
                [&found, expected].map(|it| it.records.get(name).map(|(ballot, _)| *ballot));
            return Ok(Err(format!("{name} holds {found:?}, and not the record of {expected:?}")));
        }
        let bucket = BucketName::new(BUCKET).expect("a plain name");
        let own = || found.records.iter().filter(|(name, _)| name.bucket == bucket);
        let (mut listed, mut is_complete) = (Vec::<(String, Ballot)>::new(), false);
        while !is_complete {
            let page = store.scan(
                &bucket,
                "",
                listed.last().map_or(ScanStart::First, |(key, _)| ScanStart::After(key)),
                5,
            )?;
            listed.extend(page.entries.iter().map(|entry| (entry.key.to_string(), entry.ballot)));
            is_complete = page.complete;
        }
        let live =
            own().find(|(_, (_, record))| record.object().is_some()).map(|(name, _)| name.key.to_string());
        let bytes: u64 = own().filter_map(|(_, (_, record))| Some(record.object()?.size)).sum();
        let checks = [
            ("promises or purges", found.partitions == expected.partitions),
            ("digests", *store.digests() == *found.digests()),
            (
                "counts",
                store.amounts().iter().map(|amount| amount.records).sum::<u64>()
                    == found.records.len() as u64,
            ),
            ("listed keys", own().map(|(name, (ballot, _))| (name.key.to_string(), *ballot)).eq(listed)),
            (
                "skipped keys",
                store
                    .first_live(&bucket, "", ScanStart::First)?
                    .map_or(live.is_none(), |first| live.is_none_or(|live| first <= live)),
            ),
            (
                "usage counters",
                store
                    .usage(&bucket, "")
                    .await?
                    .is_none_or(|usage| usage.values().map(|it| it.bytes).sum::<u64>() == bytes),
            ),
        ];
        Ok(checks
            .iter()
            .find(|(_, holds)| !holds)
            .map_or(Ok(()), |(what, _)| Err(format!("the {what} differ from the model's"))))
    }
}

impl Contents {
    fn of(store: &Store) -> Result<Self, StoreError> {
        let (mut records, mut next) = (BTreeMap::new(), Some(bytes::Bytes::new()));
        while let Some(after) = next {
            let page = store.ballots(&Partition::all().collect(), &after, None, false)?;
            for (key, _) in page.entries {
                let (bucket, key) = str::from_utf8(&key)
                    .ok()
                    .and_then(|key| key.split_once('\0'))
                    .expect("it is a stored name");
                let name = ObjectName::new(bucket, key).expect("it is a stored name");
                records.extend(store.read(&name, true)?.map(|held| (name, held)));
            }
            next = page.reached;
        }
        Ok(Self {
            records,
            partitions: Partition::all().map(|it| (it, (store.promised(it), store.purged(it)))).collect(),
        })
    }

    fn digests(&self) -> Vec<Digest> {
        let mut digests = vec![Digest::default(); Partition::COUNT.into()];
        for (name, (ballot, _)) in &self.records {
            digests[name.partition().index()].replace(
                format!("{}\0{}", name.bucket, name.key).as_bytes(),
                None,
                *ballot,
            );
        }
        digests
    }

    fn apply(&mut self, operation: &ReplicaOp) -> ReplicaAnswer {
        let (partition, held) = match operation {
            ReplicaOp::Prepare { partition, .. } | ReplicaOp::Purge { partition, .. } => (*partition, None),
            ReplicaOp::Learn { name, .. }
            | ReplicaOp::Accept { name, .. }
            | ReplicaOp::Install { name, .. }
            | ReplicaOp::Forget { name, .. } => (name.partition(), self.records.get(name).cloned()),
            _ => unreachable!("it is not drawn"),
        };
        let ((promised, purged), at) = (
            self.partitions.entry(partition).or_default(),
            held.as_ref().map_or(Ballot::ZERO, |held| held.0),
        );
        match operation {
            ReplicaOp::Prepare { term, .. } => {
                *promised = *term.max(promised);
                return ReplicaAnswer::Promised {
                    term: *promised,
                    purged: *purged,
                    holds: self.digests()[partition.index()],
                };
            }
            ReplicaOp::Learn { term, .. } | ReplicaOp::Accept { ballot: Ballot { term, .. }, .. }
                if term < promised =>
            {
                return ReplicaAnswer::Refused(*promised);
            }
            ReplicaOp::Learn { term, .. } => {
                *promised = *term;
                return ReplicaAnswer::Learned(held.map(|(ballot, record)| (ballot, Arc::new(record))));
            }
            ReplicaOp::Accept { ballot, .. } if at > *ballot => return ReplicaAnswer::Superseded(at),
            ReplicaOp::Install { known, .. } if *known < purged.term => {
                return ReplicaAnswer::Refused(purged.term);
            }
            ReplicaOp::Accept { name, ballot, record } | ReplicaOp::Install { name, ballot, record, .. }
                if at < *ballot =>
            {
                if matches!(operation, ReplicaOp::Accept { .. }) {
                    *promised = ballot.term;
                }
                self.records.insert(name.clone(), (*ballot, Record::clone(record)));
            }
            ReplicaOp::Forget { name, ballot, .. } if at == *ballot => drop(self.records.remove(name)),
            ReplicaOp::Purge { purge, .. } if *promised != purge.term => {
                return ReplicaAnswer::Refused(*promised);
            }
            ReplicaOp::Purge { purge, tombstones, .. } => {
                *purged = Purge {
                    term: purge.term.max(purged.term),
                    forgotten: purge.forgotten.max(purged.forgotten),
                };
                self.records.retain(|name, (at, _)| {
                    at.term >= purge.term || !tombstones.iter().any(|gone| gone.0 == *name && gone.1 == *at)
                });
            }
            _ => {}
        }
        ReplicaAnswer::Stored
    }
}

fn record(ballot: Ballot, bytes: usize, random: &mut Random) -> Record {
    let mut body = vec![0; random.pick(&[0, BODY_INSIDE_BYTES_MAX, BODY_INSIDE_BYTES_MAX + 1, bytes, bytes])];
    random.fill(&mut body);
    let object = Object::new(Head::default(), body.len() as u64, blake3::hash(&body).into(), ballot.seq);
    let state = match random.one_in(5) {
        true => State::Tombstone { deleted_unix_ms: ballot.seq },
        false => State::Object(Object { body: Some(body.into()), ..object }),
    };
    Record::new(Version(ballot), state, History::default())
}

fn text(value: &impl std::fmt::Debug) -> String {
    format!("{value:?}")
}
