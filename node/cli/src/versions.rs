//! `holdfast versions`.

use std::time::{Duration, SystemTime};

use clap::{ArgGroup, Args, Subcommand};
use futures_util::{StreamExt as _, TryStreamExt as _, future};
use holdfast::{
    Client, Condition, LockChange, Purge, Retention, RetentionMode, Version, VersionInfo, VersionOptions,
};
use serde_json::{Value, json};

use super::Connection;
use super::each_key::{EachKey, Removal};
use super::failure::Failure;
use super::moment::{parse_age, parse_time, unix_ms};
use super::output::{info_json, print_rows, report, time_text, written};
use super::target::{Scope, Target};

/// The commands on a key's versions.
#[derive(Subcommand, Clone, Debug)]
pub enum VersionsCommand {
    /// List a key's versions, the newest first
    #[command(alias = "ls")]
    List(List),
    /// Write an old version again, as the newest one
    Restore(Restore),
    /// Remove versions for good
    Purge(PurgeVersions),
    /// Set a version's retention or legal hold
    Lock(SetLock),
}

/// `holdfast versions list`.
#[derive(Args, Clone, Debug)]
pub struct List {
    /// The key; with --recursive, a key prefix
    #[arg(value_name = "BUCKET/KEY")]
    target: String,
    /// All keys that begin with the prefix
    #[arg(short, long)]
    recursive: bool,
    /// Print a JSON array
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    connection: Connection,
}

/// `holdfast versions restore`.
#[derive(Args, Clone, Debug)]
pub struct Restore {
    /// The key
    #[arg(value_name = "BUCKET/KEY")]
    target: Target,
    /// As `versions list` prints it
    version_id: String,
    /// Only if the current object still has this version
    #[arg(long, value_name = "VERSION")]
    if_version: Option<Version>,
    /// Print JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    connection: Connection,
}

/// `holdfast versions purge`.
#[derive(Args, Clone, Debug)]
#[command(group(ArgGroup::new("which").required(true)))]
pub struct PurgeVersions {
    #[command(flatten)]
    keys: EachKey,
    /// One version or delete marker. If it is current, the next one becomes current
    #[arg(group = "which", conflicts_with = "recursive")]
    version_id: Option<String>,
    /// All versions but a current object, and so all of a deleted key
    #[arg(long, group = "which")]
    old: bool,
    /// All versions, the current object too
    #[arg(long, group = "which")]
    all: bool,
    #[command(flatten)]
    removal: Removal,
}

/// `holdfast versions lock`.
#[derive(Args, Clone, Debug)]
#[command(group(ArgGroup::new("change").required(true).multiple(true)), group(ArgGroup::new("end")))]
pub struct SetLock {
    /// The key
    #[arg(value_name = "BUCKET/KEY")]
    target: Target,
    /// Which version [default: the current one]
    version_id: Option<String>,
    /// governance: an admin can end the retention early. compliance: nobody can
    #[arg(long, group = "change", requires = "end")]
    mode: Option<RetentionMode>,
    /// Retain it for this long from now, such as 30d
    #[arg(long = "for", value_name = "TIME", value_parser = parse_age, group = "end", requires = "mode")]
    duration: Option<Duration>,
    /// Retain it until this time, such as 2030-01-31 (UTC)
    #[arg(long, value_name = "DATE", value_parser = parse_time, group = "end", requires = "mode")]
    until: Option<SystemTime>,
    /// Remove its retention
    #[arg(long, group = "change", conflicts_with = "mode")]
    no_retention: bool,
    /// Place a legal hold
    #[arg(long, group = "change")]
    hold: bool,
    /// Release its legal hold. It needs an admin key
    #[arg(long, group = "change", conflicts_with = "hold")]
    release: bool,
    /// Allow shortening or removing governance retention. It needs an admin key
    #[arg(long)]
    bypass_governance: bool,
    /// Print JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    connection: Connection,
}

impl VersionsCommand {
    pub(super) async fn run(&self) -> Result<(), Failure> {
        match self {
            Self::List(list) => list.run().await,
            Self::Restore(Restore { target, version_id, if_version, json, connection }) => {
                let mut options = VersionOptions::default();
                options.condition = if_version.map_or(Condition::Always, Condition::IfVersion);
                let restored = connection
                    .client()?
                    .restore_version(target.bucket(), target.key(), version_id, options)
                    .await;
                report(&written(
                    &restored.map_err(|error| Failure::of_version(target, connection, &error))?,
                    *json,
                ));
                Ok(())
            }
            Self::Purge(purge) => purge.run().await,
            Self::Lock(lock) => lock.run().await,
        }
    }
}

impl List {
    async fn run(&self) -> Result<(), Failure> {
        let client = self.connection.client()?;
        let listed = if self.recursive {
            let Scope { bucket, prefix } = self.target.parse()?;
            client.versions_under(bucket.as_str(), &prefix)
        } else {
            let target: Target = self.target.parse()?;
            client.versions(target.bucket(), target.key())
        };
        let versions: Vec<_> = listed.try_collect().await?;
        if versions.is_empty() && !self.recursive {
            return Err(Failure::not_found(format!(
                "{}: this key has no versions; to list a prefix, give --recursive",
                self.target
            )));
        }
        print_versions(&versions, self.json)
    }
}

impl PurgeVersions {
    async fn run(&self) -> Result<(), Failure> {
        let which = match &self.version_id {
            Some(id) => Purge::Version(id),
            None if self.all => Purge::All,
            None => Purge::Old,
        };
        let (all, mut last) = (self.all, String::new());
        let mut is_next = move |version: &VersionInfo| {
            (all || !version.current || version.delete_marker)
                && std::mem::replace(&mut last, version.info.key.clone()) != version.info.key
        };
        let list = |client: &Client, bucket: &str, prefix: &str| {
            let versions = client.versions_under(bucket, prefix);
            versions
                .try_filter_map(move |version| future::ok(is_next(&version).then_some(version.info.key)))
                .boxed()
        };
        self.keys
            .run("has old versions", list, async |client, target| {
                self.removal.purge(client, target, which).await
            })
            .await
    }
}

impl SetLock {
    async fn run(&self) -> Result<(), Failure> {
        let until = self.until.or(self.duration.map(|duration| SystemTime::now() + duration));
        let retention = self.mode.zip(until).map(|(mode, until)| Retention::new(mode, unix_ms(until)));
        let (mut change, mut options) = (LockChange::default(), VersionOptions::default());
        change.version_id = self.version_id.clone();
        change.retention = (self.no_retention || retention.is_some()).then_some(retention);
        change.legal_hold = (self.hold || self.release).then_some(self.hold);
        options.bypass_governance = self.bypass_governance;
        let (target, connection) = (&self.target, &self.connection);
        let locked = connection.client()?.set_lock(target.bucket(), target.key(), change, options).await;
        print_versions(&[locked.map_err(|error| Failure::of_version(target, connection, &error))?], self.json)
    }
}

/// A version for scripts.
pub(super) fn version_json(version: &VersionInfo) -> Value {
    let mut json = match version {
        VersionInfo { lost: true, info, .. } => json!({ "key": info.key }),
        VersionInfo { delete_marker: true, info, .. } => {
            json!({ "key": info.key, "modified_unix_ms": info.modified_unix_ms })
        }
        _ => info_json(&version.info),
    };
    let retention =
        version.retention.map(|it| json!({ "mode": it.mode.name(), "until_unix_ms": it.until_unix_ms }));
    (json["version_id"], json["owner"], json["retention"]) =
        (json!(version.version_id), json!(version.owner), json!(retention));
    (json["current"], json["delete_marker"]) = (version.current.into(), version.delete_marker.into());
    (json["legal_hold"], json["lost"]) = (version.legal_hold.into(), version.lost.into());
    json
}

fn print_versions(versions: &[VersionInfo], as_json: bool) -> Result<(), Failure> {
    let row = |version: &VersionInfo| {
        let flags = [
            (version.current, "current"),
            (version.delete_marker, "deleted"),
            (version.lost, "lost"),
            (version.legal_hold, "held"),
        ];
        let retention =
            version.retention.map(|it| format!("{} until {}", it.mode.name(), time_text(it.until_unix_ms)));
        let state = Vec::from_iter(
            flags.into_iter().filter(|(is_set, _)| *is_set).map(|(_, flag)| flag.to_owned()).chain(retention),
        );
        json!({
            "id": version.version_id,
            "modified": (!version.lost).then(|| time_text(version.info.modified_unix_ms)),
            "size": (!version.lost && !version.delete_marker).then_some(version.info.size),
            "state": (!state.is_empty()).then(|| state.join(", ")),
            "key": version.info.key,
        })
    };
    let rows = versions.iter().map(|version| if as_json { version_json(version) } else { row(version) });
    print_rows(rows.collect(), &["id", "modified", "size", "state", "key"], as_json)
}
