//! Callers who write, delete, restore, rewind, lock and purge the versions of a few keys, while expiry runs.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::TryStreamExt as _;
use holdfast::{
    Client, Code, DeleteOptions, Error, GetOptions, LockChange, Purge, PutOptions, Retention, RetentionMode,
    VersionInfo, VersionOptions,
};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use super::patiently;
use super::version_model::{Fate, Put, RETENTION, Stack, VERSIONS, Wrong};
use crate::availability;
use crate::client::SimClient;
use crate::cluster_node::ADMIN_KEY;
use crate::excuses::{Check, Excuse};
use crate::faults::Fault;
use crate::fired::fire;
use crate::hooks::{self, now};
use crate::plan::Plan;
use crate::random::Random;
use crate::troubles::Span;
use crate::workload::Verb;

const LOCKED: &str = "undo";
const LOCKED_CONFIG: &str = "[lock]\n[[expire]]\nprefix = 'short'\nafter = '4s'\nversions_after = '4s'\n";
const AGE: Duration = Duration::from_secs(4);
/// Its versioning is suspended and enabled again.
const FLIPPED: &str = "flip";
pub(super) const KEYS: [(&str, &str); 4] =
    [(LOCKED, "doc"), (LOCKED, "doc/2"), (LOCKED, "short"), (FLIPPED, "doc")];
/// The most that a node's clock is ahead without a fault.
const SKEW: Duration = Duration::from_secs(2);
/// Clocks may have been set back, and stray copies wait for a sweep.
const CLEAN_WITHIN: Duration = Duration::from_secs(250);

type Name = (&'static str, &'static str);

pub(super) struct Undo {
    stacks: Mutex<BTreeMap<Name, Stack>>,
    /// Each partition has a majority of right clocks.
    trusts_clocks: bool,
}

impl Undo {
    /// `None`: the plan has no such operation, or cannot have one.
    pub(super) fn of(plan: &Plan) -> Option<Self> {
        let faults = || plan.faults.iter().map(|planned| &planned.fault);
        let is_possible = !plan.enforced
            && plan.released.is_none()
            && !faults().any(|fault| matches!(fault, Fault::Restore));
        (is_possible && plan.ops.iter().any(|op| op.verb == Verb::Undo))
            .then(|| Self { stacks: Mutex::default(), trusts_clocks: trusts_clocks(plan) })
    }

    pub(super) async fn prepare(client: &Client) -> Result<(), Error> {
        client.set_token(ADMIN_KEY)?;
        let configure = |(bucket, config)| patiently(move || client.configure_bucket(bucket, config));
        tokio::try_join!(configure((LOCKED, LOCKED_CONFIG)), configure((FLIPPED, "versioning = true")))
            .map(drop)
    }

    /// One call, perhaps after a listing that it picks a version from. Its errors are allowed; listings show what it did.
    pub(super) async fn call(
        &self,
        client: &SimClient,
        bytes: usize,
        mut random: Random,
    ) -> Result<(), Wrong> {
        let client = &client.any(&mut random);
        let name = KEYS[random.pick(&[0, 0, 0, 0, 1, 2, 2, 3, 3])];
        let own = self.stack(name, |stack| {
            stack.calls.push(Span { began: now(), ended: Duration::MAX });
            stack.calls.len() - 1
        });
        let called = self.call_on(client, name, bytes, random).await;
        self.stack(name, |stack| {
            stack.calls[own].ended = now();
            availability::on_rivals(stack.calls[own], &stack.calls);
        });
        called
    }

    async fn call_on(
        &self,
        client: &Client,
        name @ (bucket, key): Name,
        bytes: usize,
        mut random: Random,
    ) -> Result<(), Wrong> {
        match random.below(24) {
            _ if bytes > 1 << 20 => self.put(client, name, bytes, &mut random).await,
            0..8 => self.put(client, name, bytes, &mut random).await,
            8..10 => drop(
                client.delete(bucket, key, DeleteOptions::default()).await.inspect_err(super::check_error),
            ),
            10..12 => fire(
                "undeleted",
                client
                    .undelete(bucket, key, VersionOptions::default())
                    .await
                    .inspect_err(super::check_error)
                    .is_ok()
                    .into(),
            ),
            12 if bucket == FLIPPED => {
                client.set_token(ADMIN_KEY).expect("it is plain text");
                drop(
                    client
                        .configure_bucket(
                            bucket,
                            random.pick(&["versioning = true", "versioning = 'suspended'"]),
                        )
                        .await
                        .inspect_err(super::check_error),
                );
            }
            12 if random.one_in(2) => self.rewind(client, random.log_ms(1, 3_000)).await,
            12 => {
                let index = self.stack(name, |stack| stack.begin_purge(None, now()));
                let which = random.pick(&[Purge::Old, Purge::Trash, Purge::All]);
                if client
                    .purge(bucket, key, which, VersionOptions::default())
                    .await
                    .inspect_err(super::check_error)
                    .is_ok()
                {
                    self.stack(name, |stack| stack.end_purge(index, now()));
                }
            }
            _ => {
                let listed = self.list(client, name).await?.unwrap_or_default();
                let at = if random.one_in(2) { 0 } else { random.index(listed.len().max(1)) };
                if let Some(version) = listed.get(at) {
                    return self.use_version(client, name, version, &mut random).await;
                }
            }
        }
        Ok(())
    }

    async fn use_version(
        &self,
        client: &Client,
        name @ (bucket, key): Name,
        version: &VersionInfo,
        random: &mut Random,
    ) -> Result<(), Wrong> {
        let (id, options) = (&*version.version_id, VersionOptions::default());
        match random.below(10) {
            0 | 1 => return self.read(client, name, version).await.map(drop),
            2 => {
                // The null version may be another one by now.
                let body = (id != "null").then_some(version.info.hash);
                let repeat = self.stack(name, |stack| stack.begin_repeat(body, now()));
                if client
                    .restore_version(bucket, key, id, options)
                    .await
                    .inspect_err(super::check_error)
                    .is_ok()
                {
                    self.stack(name, |stack| stack.end_repeat(repeat, now()));
                    fire("version-restored", 1);
                }
            }
            3..6 if bucket == LOCKED => {
                let (lasts, mut change) = (SKEW + random.log_ms(100, 20_000), LockChange::default());
                let (until, is_hold) = (now() + lasts, key != "short" && random.one_in(8));
                let retention = Retention::new(
                    random.pick(&[RetentionMode::Governance, RetentionMode::Compliance]),
                    unix_ms(until),
                );
                (change.version_id, change.retention, change.legal_hold) =
                    (Some(id.to_owned()), (!is_hold).then_some(Some(retention)), is_hold.then_some(true));
                if client.set_lock(bucket, key, change, options).await.inspect_err(super::check_error).is_ok()
                    && (is_hold || self.trusts_clocks)
                {
                    fire("version-locked", 1);
                    let ended = if is_hold { Duration::MAX } else { until - SKEW };
                    self.stack(name, |stack| stack.on_locked(id, Span { began: now(), ended }));
                }
            }
            _ => {
                self.stack(name, |stack| stack.begin_purge(Some(id), now()));
                if client
                    .purge(bucket, key, Purge::Version(id), options)
                    .await
                    .inspect_err(super::check_error)
                    .is_ok()
                {
                    fire("version-purged", 1);
                    self.stack(name, |stack| stack.on_purged(id, now()));
                }
            }
        }
        Ok(())
    }

    async fn put(&self, client: &Client, name @ (bucket, key): Name, bytes: usize, random: &mut Random) {
        let mut body = vec![0; 16 + bytes];
        random.fill(&mut body);
        let (hash, began) = (*blake3::hash(&body).as_bytes(), now());
        let note = |ended, is_refused| {
            self.stack(name, |stack| {
                stack.puts.insert(hash, Put { span: Span { began, ended }, is_refused })
            });
        };
        note(Duration::MAX, false);
        match client.put(bucket, key, body, PutOptions::default()).await.inspect_err(super::check_error) {
            Ok(_) => note(now(), false),
            Err(error) => note(Duration::MAX, *error.code() != Code::OutcomeUnknown),
        }
    }

    async fn rewind(&self, client: &Client, by: Duration) {
        let names = KEYS.into_iter().filter(|(bucket, key)| *bucket == LOCKED && key.starts_with("doc"));
        let repeats = Vec::from_iter(
            names.map(|name| (name, self.stack(name, |stack| stack.begin_repeat(None, now())))),
        );
        let Ok(mut rewinder) = client
            .rewind(LOCKED, "doc", unix_ms(now().saturating_sub(by)), false)
            .await
            .inspect_err(super::check_error)
        else {
            return;
        };
        loop {
            match rewinder.next_page().await.inspect_err(super::check_error) {
                Ok(Some(page)) => fire("key-rewound", page.changes.len() as u64),
                Ok(None) => break,
                Err(_) => return,
            }
        }
        for (name, repeat) in repeats {
            self.stack(name, |stack| stack.end_repeat(repeat, now()));
        }
    }

    async fn list(
        &self,
        client: &Client,
        name @ (bucket, key): Name,
    ) -> Result<Result<Vec<VersionInfo>, Error>, Wrong> {
        let began = now();
        let listed: Result<Vec<_>, _> = client.versions(bucket, key).try_collect().await;
        let stays_for = match key {
            "short" if self.trusts_clocks => AGE - SKEW,
            "short" => Duration::ZERO,
            _ => Duration::MAX,
        };
        if let Ok(listed) = &listed {
            let call = Span::since(began);
            let age = if key == "short" { AGE } else { Duration::MAX };
            let fate = Fate { age, stays_for, may_be_null: bucket == FLIPPED };
            self.stack(name, |stack| stack.check(listed, call, fate))
                .map_err(|(oracle, why)| (oracle, format!("{bucket}/{key}: {why}")))?;
        }
        Ok(listed.inspect_err(super::check_error))
    }

    async fn read(
        &self,
        client: &Client,
        (bucket, key): Name,
        version: &VersionInfo,
    ) -> Result<Result<(), Error>, Wrong> {
        let id = &version.version_id;
        match client.get_version(bucket, key, id, GetOptions::default()).await {
            Ok(object) if object.info.hash != version.info.hash && id != "null" => {
                Err((VERSIONS, format!("{bucket}/{key} reads another body as {id}")))
            }
            read => Ok(read.inspect_err(super::check_error).map(drop)),
        }
    }

    /// Of a healed cluster: every version is readable, all that can expire goes, and no stray copy stays.
    pub(super) async fn check(&self, client: &Client) -> Result<(), Wrong> {
        let end = Instant::now() + CLEAN_WITHIN;
        loop {
            match self.unclean(client).await? {
                None => return Ok(()),
                Some(wrong) if Instant::now() > end => return Err(wrong),
                Some(_) => sleep(Duration::from_secs(5)).await,
            }
        }
    }

    async fn unclean(&self, client: &Client) -> Result<Option<Wrong>, Wrong> {
        for name @ (bucket, key) in KEYS.into_iter().rev() {
            let unclean = |oracle, why: String| Ok(Some((oracle, format!("{bucket}/{key}: {why}"))));
            let (listed, usage) = match (self.list(client, name).await?, client.usage(bucket, key).await) {
                (Ok(listed), Ok(usage)) => (listed, usage),
                (Err(error), _) | (_, Err(error)) => return unclean(VERSIONS, error.to_string()),
            };
            if key == "short" && !listed.is_empty() {
                return unclean(RETENTION, format!("{} versions never expire", listed.len()));
            }
            let under: Vec<_> = client.versions_under(bucket, key).try_collect().await.unwrap_or_default();
            // A change that ended after its save leaves a copy of the current version, until the key's next change.
            let most = under.len() + under.iter().filter(|version| version.current).count();
            let counted = (usage.objects + usage.versions) as usize;
            let is_excused = most > under.len() && (under.len()..=most).contains(&counted);
            if !Excuse::SpareCopy.passes(Check { holds: counted == under.len(), is_excused }) {
                return unclean(
                    VERSIONS,
                    format!("{} versions are listed, and {usage:?} counted", under.len()),
                );
            }
            for version in listed.iter().filter(|version| !version.delete_marker) {
                if let Err(error) = self.read(client, name, version).await? {
                    return unclean(
                        VERSIONS,
                        format!("version {} cannot be read: {error}", version.version_id),
                    );
                }
            }
        }
        Ok(None)
    }

    fn stack<T>(&self, name: Name, change: impl FnOnce(&mut Stack) -> T) -> T {
        change(self.stacks.lock().entry(name).or_default())
    }
}

/// Whether each partition has a majority of right clocks.
pub(super) fn trusts_clocks(plan: &Plan) -> bool {
    let faults = || plan.faults.iter().map(|planned| &planned.fault);
    let wrong_clocks = BTreeSet::from_iter(faults().filter_map(|fault| match fault {
        Fault::ClockForward { node, .. } | Fault::ClockBack { node, .. } | Fault::ClockDrift { node, .. } => {
            Some(node)
        }
        _ => None,
    }));
    let has_three = plan.nodes >= 3 && !faults().any(|fault| matches!(fault, Fault::Relayout { .. }));
    wrong_clocks.len() <= usize::from(has_three)
}

/// By a right clock.
fn unix_ms(at: Duration) -> u64 {
    hooks::EPOCH_UNIX_S * 1000 + at.as_millis() as u64
}
