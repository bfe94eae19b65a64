//! The loop over a rotation's phases: check the folder, write the phase, deliver it, and wait until every node reports it.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, IsTerminal as _};
use std::process::Command;
use std::time::Duration;

use holdfast::{Client, Code, Trust};
use holdfast_proto::v1::{Check, NodeDetails, NodeStatus, StatusResponse};
use node_cli::operator::{
    Failure, hindered_by, host_in, machine_of, printable, report, time_text, until_passed,
};

use super::progress::Progress;
use super::{Kind, Rotate, Rotation, outdated};
use crate::cluster_folder::{ClusterFolder, in_url};
use crate::upkeep::check_level;
use crate::upkeep::retire::seats;

/// A node's report can be late for a moment.
const BEGIN_WITHIN: Duration = Duration::from_secs(10);
const UNFINISHED: &str = "the rotation is unfinished, and continues when you run it again";

/// One run of the command.
pub(super) struct Run<'a, R> {
    pub(super) options: &'a Rotate,
    pub(super) folder: &'a ClusterFolder,
    pub(super) progress: Progress<R>,
}

impl<R: Rotation> Run<'_, R> {
    pub(super) async fn finish(mut self) -> Result<(), Failure> {
        let phases = self.progress.rotation.phases();
        for host in &self.options.readmit {
            outdated::readmit(self.folder, host, &self.retirements().await?)?;
        }
        if self.progress.is_new() {
            self.check_start().await?;
        }
        loop {
            let phase = self.progress.phase;
            let was_confirmed = self.progress.is_confirmed;
            report(&format!("phase {} of {}: {}\n", phase + 1, phases.len(), phases[phase]));
            self.progress.write(self.folder)?;
            self.deliver().await?;
            self.until_reported().await?;
            self.progress.confirm(self.folder)?;
            if phase + 1 == phases.len() {
                break;
            }
            if self.options.step && !was_confirmed {
                report(
                    "Every node reports this phase. The rotation is unfinished: run the command again for the next one.\n",
                );
                return Ok(());
            }
            self.ask_before(phase + 1).await?;
            self.progress.advance();
        }
        self.conclude().await
    }

    /// An operator who rotates after a leak may only have finished an earlier rotation, whose keys have leaked too.
    async fn conclude(&self) -> Result<(), Failure> {
        let Progress { began_unix_ms, retired_before, rotation, .. } = &self.progress;
        let mut retired_meanwhile = self.retirements().await.map_err(|why| format!("{UNFINISHED}: {why}"))?;
        retired_meanwhile.retain(|host, id| retired_before.get(host) != Some(id));
        self.name_left_out().await?;
        self.progress.end(self.folder)?;
        if !retired_meanwhile.is_empty() {
            let hosts = printable(&Vec::from_iter(retired_meanwhile.into_keys()).join(" and "));
            return Err(Failure::precondition(format!(
                "this finished a rotation from before {hosts} was retired, which has the new keys too: run `holdfast cluster \
                 rotate {}` once more to withdraw them",
                R::WITHDRAWING
            )));
        }
        report(&format!(
            "The rotation is complete. Back up {} again. {}\nThe new keys are from {}: after a later leak, rotate once more.\n",
            self.folder.path.display(),
            rotation.advice(),
            time_text(*began_unix_ms)
        ));
        Ok(())
    }

    /// A machine that is drained and stopped, or invited and not started, holds no rotation up.
    async fn name_left_out(&self) -> Result<(), Failure> {
        let (_, status) = self.client()?.wire_status(None).await?;
        let rotated = BTreeSet::from_iter(self.nodes(&status).map(machine_of));
        let machines = self.folder.machines()?;
        // Pods use the files at the top, and none of the machines' folders.
        if machines.iter().all(|host| !rotated.contains(host)) {
            return Ok(());
        }
        for host in machines.iter().filter(|host| !rotated.contains(*host)) {
            report(&format!(
                "{host} is not running in the cluster, so it was left out. To join, it needs empty disks and a new copy of {}.\n",
                self.folder.source_of(host).display()
            ));
        }
        Ok(())
    }

    /// Nothing begins from an outdated folder, or without a machine that would be locked out.
    async fn check_start(&mut self) -> Result<(), Failure> {
        let status = self.status().await?;
        check_level(&status)?;
        R::check_cluster(&status).map_err(|why| format!("nothing was changed: {why}"))?;
        self.progress.retired_before =
            self.check_machines(&status).await.map_err(|why| format!("nothing was changed: {why}"))?;
        let fits = |node: &NodeStatus| {
            if !node.reachable && !self.progress.rotation.needs_every_machine() {
                return Ok(());
            }
            self.check_keys(node, details_of(node)?)
        };
        let status =
            self.until_all("nothing was changed", BEGIN_WITHIN.min(self.options.timeout), fits).await?;
        self.on_status(&status);
        Ok(self.folder.set_members(&seats(&status))?)
    }

    fn on_status(&mut self, status: &StatusResponse) {
        for node in &status.nodes {
            if let Some(details) = &node.details {
                self.progress.rotation.on_report(&machine_of(node), details);
            }
        }
    }

    /// Errors unless this folder has all of the node's keys. A copy can be overtaken between two phases too.
    fn check_keys(&self, node: &NodeStatus, details: &NodeDetails) -> Result<(), String> {
        if let Some(why) = self.progress.rotation.misfit(self.progress.phase, details) {
            return Err(why.to_owned());
        }
        outdated::check_other_keys::<R>(self.folder, &machine_of(node), details)
    }

    /// Errors unless this folder knows the cluster's machines and retirements. Returns the retirements.
    async fn check_machines(&self, status: &StatusResponse) -> Result<BTreeMap<String, String>, String> {
        let retirements = self.retirements().await?;
        outdated::check_retirements(self.folder, &retirements)?;
        outdated::check_machines(self.folder, &Vec::from_iter(self.nodes(status)))?;
        Ok(retirements)
    }

    async fn retirements(&self) -> Result<BTreeMap<String, String>, String> {
        let client = self.client().map_err(|failure| failure.to_string())?;
        client.retirements().await.map_err(|error| {
            format!("cannot read which machines are retired ({error}): start the nodes that are down")
        })
    }

    async fn deliver(&mut self) -> Result<(), Failure> {
        let status = self.status().await?;
        self.on_status(&status);
        self.check_machines(&status).await.map_err(|why| format!("nothing was delivered: {why}"))?;
        let mut lagging = BTreeSet::new();
        for node in self.nodes(&status) {
            let host = machine_of(node);
            let details = node.details.as_ref();
            if let Some(details) = details {
                self.check_keys(node, details)
                    .map_err(|why| printable(&format!("nothing was delivered: {host}: {why}")))?;
            }
            // Not every file shows in a report, so a phase goes to all machines until it is confirmed.
            let has_phase =
                self.progress.is_confirmed && details.is_some_and(|it| self.lag(node, it).is_ok());
            if !has_phase && !self.folder.is_retired(&host) {
                for name in self.progress.rotation.files(&host) {
                    self.folder
                        .check_file(&host, name)
                        .map_err(|why| printable(&format!("nothing was delivered: {why}")))?;
                }
                lagging.insert(host);
            }
        }
        let mut failures = Vec::new();
        for host in lagging {
            let delivered = self.send(&host, &self.progress.rotation.files(&host));
            failures.extend(delivered.err().map(|why| format!("{host}: {why}")));
        }
        if failures.is_empty() {
            return Ok(());
        }
        Err(format!("{UNFINISHED}: {}", failures.join("; ")).into())
    }

    fn send(&self, host: &str, names: &[&str]) -> Result<(), String> {
        let source = self.folder.source_of(host);
        let files = Vec::from_iter(names.iter().map(|name| source.join(name)).filter(|file| file.exists()));
        // The nodes name the hosts, and new secrets must go only where the operator has sent the old ones.
        let command = self.options.deliver.as_ref().filter(|_| self.folder.has_machine(host));
        let Some(command) = command else {
            let list = Vec::from_iter(files.iter().map(|file| file.display().to_string())).join(" ");
            let reason = if self.options.deliver.is_some() {
                " (it has no directory here, so --deliver does not run)"
            } else {
                ""
            };
            report(&format!("  copy to {}, unless it serves from there{reason}: {list}\n", printable(host)));
            return Ok(());
        };
        let status =
            Command::new("/bin/sh").args(["-c", command, "deliver"]).args(files).env("HOST", host).status();
        match status.map_err(|error| format!("cannot run /bin/sh: {error}"))? {
            status if status.success() => Ok(()),
            status => Err(format!("--deliver has failed with {status}")),
        }
    }

    async fn until_reported(&self) -> Result<(), Failure> {
        let verdict = &format!("{UNFINISHED}. Not every node reports this phase");
        self.until_all(verdict, self.options.timeout, |node| self.lag(node, details_of(node)?))
            .await
            .map(drop)
    }

    /// Returns the status in which every node has passed.
    async fn until_all(
        &self,
        verdict: &str,
        timeout: Duration,
        check: impl Fn(&NodeStatus) -> Result<(), String>,
    ) -> Result<StatusResponse, Failure> {
        let latest = Cell::default();
        let client = self.client()?;
        let look = async |_| {
            let (_, status) = client.wire_status(None).await?;
            let mut obstacles = BTreeSet::from_iter(
                status.nodes.is_empty().then(|| "the node that answers has no layout".to_owned()),
            );
            for node in self.nodes(&status) {
                let fault = match self.folder.is_retired(&machine_of(node)) {
                    true => Some("it is retired, but not drained: retire it again, or take it back with `holdfast cluster invite HOST --renew`".to_owned()),
                    false => check(node).err(),
                };
                obstacles.extend(fault.map(|why| printable(&format!("{}: {why}", machine_of(node)))));
            }
            latest.set(status);
            Ok(hindered_by(obstacles))
        };
        until_passed(verdict, timeout, look).await?;
        Ok(latest.into_inner())
    }

    async fn ask_before(&self, phase: usize) -> Result<(), Failure> {
        let losses = self.progress.rotation.losses(phase, &self.client()?).await?;
        if losses.is_empty() {
            return Ok(());
        }
        let lines = String::from_iter(losses.iter().map(|line| format!("  {}\n", printable(line))));
        report(&format!("With the next phase, these stop working:\n{lines}"));
        if self.options.yes {
            return Ok(());
        }
        let mut answer = String::new();
        if io::stdin().is_terminal() {
            eprint!("Continue? [y/N] ");
            drop(io::stdin().read_line(&mut answer));
        }
        if !["y", "yes"].contains(&&*answer.trim().to_lowercase()) {
            return Err(Failure::precondition(
                "the rotation is unfinished: replace those, then run it again with --yes".to_owned(),
            ));
        }
        // The question may have stood for hours.
        self.until_reported().await
    }

    fn lag(&self, node: &NodeStatus, details: &NodeDetails) -> Result<(), String> {
        self.progress.rotation.lag(details, &self.folder.source_of(&machine_of(node)))
    }

    /// A retired machine is left behind on purpose.
    fn nodes<'s>(&self, status: &'s StatusResponse) -> impl Iterator<Item = &'s NodeStatus> {
        status.nodes.iter().filter(|node| {
            let is_drained = node.leaving == "drained" && node.replica_of == 0;
            !(is_drained && (!node.reachable || self.folder.is_retired(&machine_of(node))))
        })
    }

    /// With a check, which renews the nodes' reports.
    async fn status(&self) -> Result<StatusResponse, Failure> {
        match self.client()?.wire_status(Some(Check::default())).await {
            Ok((_, status)) => Ok(status),
            Err(error) if *error.code() == Code::Unauthenticated => Err(Failure::from(error).with(
                "The cluster does not accept this directory's admin key: is the directory an outdated copy?",
            )),
            Err(error) => Err(error.into()),
        }
    }

    /// With the folder's present admin key and CAs, which a rotation changes.
    fn client(&self) -> Result<Client, Failure> {
        let mut remote = self.options.remote.clone();
        remote.endpoint.retain(|url| !self.folder.is_retired(&host_in(url)));
        if remote.endpoint.is_empty() {
            remote
                .endpoint
                .extend(self.folder.machines()?.iter().map(|host| format!("https://{}:7070", in_url(host))));
        }
        // The topology would also lead to retired machines.
        remote.endpoints_only = true;
        let client = remote.client()?;
        client.set_token(self.folder.read("admin.key")?.trim())?;
        if let Some(own) = self.folder.read_if_present("ca.pem")? {
            let mut trust = Trust::ca(format!("{own}\n{}", remote.ca_pem()?).as_bytes())?.and_system();
            // The nodes must confirm that this folder is current, also after their certificates have expired.
            if self.options.kind == Kind::Certificates {
                trust = trust.and_expired_from(own.as_bytes())?;
            }
            client.set_trust(trust);
        }
        Ok(client)
    }
}

fn details_of(node: &NodeStatus) -> Result<&NodeDetails, &'static str> {
    node.details.as_ref().ok_or("a node does not answer: start, replace or retire it")
}
