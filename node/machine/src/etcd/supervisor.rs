//! Keeps this machine's member of etcd running for as long as it has a seat, and decides when its data must go.

use std::process::ExitStatus;
use std::time::Duration;
use std::{fs, io};

use futures_util::future::join_all;
use holdfast_proto::v1::{CertificateStatus, Finding};
use node_server::host::{Host, next_start};
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use super::child::{self, Child, minor_of};
use super::members::{Members, Roll};
use super::seats::Address;

/// The pause before a restart doubles between these.
const PAUSE: (Duration, Duration) = (Duration::from_millis(500), Duration::from_secs(8));
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// After so many errors in a row, and with no other cause in sight, its data is taken for corrupt.
const FAILURES_MAX: u32 = 3;
/// A member has joined by then, and its earlier failures no longer count.
const STARTED_WITHIN: Duration = Duration::from_secs(30);
/// etcd preallocates two log files of 64 MB.
const FREE_BYTES_MIN: u64 = 128 << 20;
/// In etcd's folder, until a founder has seen the first quorum. It holds the token.
const FOUNDING_FILE: &str = "holdfast-founding";

pub(super) struct Supervisor<'a> {
    pub(super) child: &'a Child,
    pub(super) members: &'a Members,
    pub(super) host: &'a Host,
}

/// What one process of etcd is started with.
struct Start {
    own: Address,
    version: String,
    flags: Vec<String>,
    certificates: Vec<CertificateStatus>,
}

/// The exits of etcd in a row.
#[derive(Default)]
struct Failures {
    count: u32,
    /// The version that they are of.
    version: String,
    had_other_cause: bool,
}

/// Why the member is not started.
enum Obstacle {
    /// The other members have no quorum, and a new etcd may not be founded.
    NoQuorum(String),
    /// The cause names its own remedy. Rebuilding etcd would be a wrong one.
    Other(String),
}

impl From<String> for Obstacle {
    fn from(cause: String) -> Self {
        Self::Other(cause)
    }
}

impl Obstacle {
    fn finding(&self) -> Finding {
        let (cause, remedy) = match self {
            Self::NoQuorum(cause) => (
                cause,
                "start the other members. If most are gone for good, see \"etcd is lost\" in docs/operations.md",
            ),
            Self::Other(cause) => (cause, "it keeps trying: if this lasts, correct that cause"),
        };
        Finding::warning("etcd", format!("this machine cannot join etcd yet: {cause}"), remedy)
    }
}

impl Supervisor<'_> {
    /// Until `stop`. It must be polled on a thread that lasts, since the child dies with that thread.
    pub(super) async fn run(&self, stop: &CancellationToken) {
        let mut pause = PAUSE.0;
        let mut failures = Failures::default();
        while let Some(prepared) = stop.run_until_cancelled(self.prepare(&mut failures)).await {
            let began = Instant::now();
            self.host.report("etcd", prepared.as_ref().err().map(Obstacle::finding));
            match prepared {
                Err(_) => {}
                Ok(None) => drop(stop.run_until_cancelled(self.until_seated()).await),
                Ok(Some(start)) => match self.serve(&start, stop).await {
                    Ok(None) => {
                        pause = PAUSE.0;
                        continue;
                    }
                    Ok(Some(status)) => {
                        tracing::error!(%status, "etcd has ended, and will be restarted");
                        failures.count += u32::from(status.code().is_some());
                    }
                    Err(error) => tracing::error!(%error, "etcd cannot be started"),
                },
            }
            if began.elapsed() > STARTED_WITHIN {
                pause = PAUSE.0;
                failures = Failures::default();
            }
            stop.run_until_cancelled(sleep(pause)).await;
            pause = (2 * pause).min(PAUSE.1);
        }
    }

    /// `None`: this machine has no seat.
    async fn prepare(&self, failures: &mut Failures) -> Result<Option<Start>, Obstacle> {
        let roll = self.members.roll().await.ok();
        let Some(own) = self.members.own() else { return Ok(None) };
        let version = self.installed_version().await?;
        if failures.version != version {
            *failures = Failures { version: version.clone(), ..Failures::default() };
        }
        let certificates = self.child.credentials.check()?;
        let mut flags = self.child.flags(&own, &version).await?;
        if let Some(roll) = &roll {
            let is_failing = failures.count >= FAILURES_MAX;
            if is_failing || !self.has_data() {
                self.check_other_causes(&version, roll)
                    .await
                    .inspect_err(|_| failures.had_other_cause = true)?;
            }
            // After the remedy for another cause, the old data gets a new chance.
            if is_failing && !std::mem::take(failures).had_other_cause {
                self.set_aside("etcd keeps failing")?;
            } else if !roll.knows(&own) {
                self.set_aside("the other machines run an etcd that this member is no part of")?;
            }
        }
        flags.extend(match roll {
            _ if self.has_data() => self.members.founding("unused"),
            Some(roll) => self.members.join(&own, roll).await?,
            None => self.found().await?,
        });
        self.publish(&certificates);
        Ok(Some(Start { own, version, flags, certificates }))
    }

    async fn found(&self) -> Result<Vec<String>, Obstacle> {
        let token = self.members.founding_token().await.map_err(Obstacle::NoQuorum)?;
        let folder = &self.child.folder;
        let noted = fs::create_dir_all(folder).and_then(|()| fs::write(folder.join(FOUNDING_FILE), &token));
        noted.map_err(|error| format!("cannot write to {}: {error}", folder.display()))?;
        Ok(self.members.founding(&token))
    }

    /// Errors if a new member would fail too. Replacing the old one would then only cost the cluster a voter.
    async fn check_other_causes(&self, own: &str, roll: &Roll) -> Result<(), String> {
        let urls = roll.listed.iter().filter_map(|member| member.client_urls().first());
        let versions = join_all(urls.map(|url| self.members.version_at(url))).await;
        let oldest = versions.into_iter().flatten().min_by_key(|version| minor_of(version));
        let theirs = oldest.ok_or("the other members do not tell their version")?;
        let (major, minor) = minor_of(&theirs);
        if !((major, minor)..=(major, minor + 1)).contains(&minor_of(own)) {
            return Err(format!(
                "it has etcd {own}, but the other members run {theirs}: install that version"
            ));
        }
        let state_dir = self.child.folder.parent().unwrap_or(&self.child.folder);
        match rustix::fs::statvfs(state_dir) {
            Ok(disk) if disk.f_bavail.saturating_mul(disk.f_frsize) < FREE_BYTES_MIN => {
                Err(format!("{} has less than 128 MiB free", state_dir.display()))
            }
            _ => Ok(()),
        }
    }

    /// `None`: it was stopped, or must be restarted.
    async fn serve(&self, start: &Start, stop: &CancellationToken) -> io::Result<Option<ExitStatus>> {
        let ended = child::run(&start.flags, stop.run_until_cancelled(self.attend(start))).await;
        let url = start.own.client_url();
        self.host.status.send_modify(|status| {
            status
                .etcd_members
                .iter_mut()
                .filter(|member| member.url == url)
                .for_each(|own| own.healthy = false);
        });
        ended
    }

    /// Runs beside the process, and returns when that must be restarted.
    async fn attend(&self, start: &Start) {
        tokio::select! {
            () = self.until_files_change(start) => {}
            () = self.watch_program(&start.version) => {}
            () = self.until_astray(&start.own) => {}
        }
    }

    /// Reports an installed etcd that could not take over from the running one. Never returns.
    async fn watch_program(&self, running: &str) {
        let (major, minor) = minor_of(running);
        let mut accepted = child::stamp();
        self.host.report("etcd-program", None);
        loop {
            sleep(LOOK_EVERY).await;
            let stamp = child::stamp();
            if stamp.is_some() && stamp == accepted {
                continue;
            }
            let fault = match child::version().await {
                Ok(installed) if ((major, minor)..=(major, minor + 1)).contains(&minor_of(&installed)) => {
                    None
                }
                Ok(installed) => {
                    Some(format!("etcd {installed} is installed, which cannot follow {running}"))
                }
                Err(why) => Some(why),
            };
            accepted = stamp.filter(|_| fault.is_none());
            self.host.report("etcd-program", fault.map(next_start));
        }
    }

    /// etcd reads its CAs only at its start. The restart also ends the connections that a removed CA had admitted.
    async fn until_files_change(&self, start: &Start) {
        let mut had_data = false;
        loop {
            sleep(LOOK_EVERY).await;
            if self.read_certificates().is_some_and(|now| now != start.certificates) {
                return tracing::info!("etcd's certificates have changed, so it is restarted");
            }
            let has_data = self.has_data();
            if had_data && !has_data {
                return tracing::warn!("etcd's data was removed, so it starts anew");
            }
            had_data = has_data;
        }
    }

    /// Promotes a learner. Returns if the other machines turn out to run, or to found, a cluster without this member.
    async fn until_astray(&self, own: &Address) {
        let began = Instant::now();
        let founding = self.child.folder.join(FOUNDING_FILE);
        loop {
            sleep(LOOK_EVERY).await;
            let url = own.client_url();
            if self.host.status.borrow().etcd_members.iter().any(|member| member.url == url && member.healthy)
            {
                drop(fs::remove_file(&founding));
            } else if let Ok(roll) = self.members.roll().await {
                if founding.exists() && began.elapsed() > STARTED_WITHIN {
                    return drop(self.set_aside(
                        "the other machines have a quorum, but not in the etcd that it began to found",
                    ));
                }
                if !roll.knows(own) && began.elapsed() > STARTED_WITHIN {
                    return;
                }
                drop(self.members.promote(own, &roll).await);
            } else if let Ok(token) = fs::read_to_string(&founding)
                && self.members.founding_token().await.is_ok_and(|now| now != token)
            {
                return drop(
                    self.set_aside("other machines can be reached than when it began to found etcd"),
                );
            }
        }
    }

    /// Meanwhile this machine is only a client, and reports whether it could take a seat.
    async fn until_seated(&self) {
        tracing::info!("this machine is not among etcd's members, so it is only their client");
        let mut has_etcd = false;
        while self.members.own().is_none() {
            has_etcd = has_etcd || self.installed_version().await.is_ok();
            self.read_certificates().iter().for_each(|certificates| self.publish(certificates));
            sleep(LOOK_EVERY).await;
        }
    }

    async fn installed_version(&self) -> Result<String, String> {
        let version = child::version().await;
        self.host.status.send_modify(|status| status.etcd_version = version.clone().unwrap_or_default());
        version
    }

    fn read_certificates(&self) -> Option<Vec<CertificateStatus>> {
        let read = self.child.credentials.check();
        self.host.report("etcd-cert", read.clone().err().map(next_start));
        read.ok()
    }

    fn publish(&self, certificates: &[CertificateStatus]) {
        self.host.status.send_modify(|status| {
            status.etcd_certificate_expires_unix_s = certificates[0].expires_unix_s;
            status.certificates = certificates.to_vec();
        });
    }

    fn has_data(&self) -> bool {
        self.child.folder.join("member/wal").exists()
    }

    fn set_aside(&self, cause: &str) -> Result<(), String> {
        if !self.child.folder.exists() {
            return Ok(());
        }
        tracing::warn!("{cause}: its data moves to etcd.failed, and it joins the other members anew");
        let aside = self.child.folder.with_extension("failed");
        drop(fs::remove_dir_all(&aside));
        fs::rename(&self.child.folder, aside).map_err(|error| error.to_string())
    }
}
