//! A real etcd on loopback.

use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use crate::process::Process;
use crate::{http, ports};

/// What to install when there is no etcd.
pub const ETCD_INSTALL: &str = "apt-get install --no-install-recommends etcd-server";

/// Longest start that is waited for: etcd elects itself, and fsyncs on a busy disk.
const START_MAX: Duration = Duration::from_secs(60);

/// A running or stopped etcd of one member or several. Its ports and data stay the same over a restart.
#[derive(Debug)]
pub struct Etcd {
    members: Vec<Member>,
    own_group: bool,
}

#[derive(Debug)]
struct Member {
    process: Option<Process>,
    folder: PathBuf,
    client_port: u16,
    peer_port: u16,
}

impl Member {
    fn new(folder: PathBuf) -> Self {
        Self { process: None, folder, client_port: ports::free(), peer_port: ports::free() }
    }

    fn url(&self) -> String {
        format!("http://127.0.0.1:{}", self.client_port)
    }

    fn peer_url(&self) -> String {
        format!("http://127.0.0.1:{}", self.peer_port)
    }

    /// Its name among the members.
    fn name(&self) -> String {
        format!("at-{}", self.peer_port)
    }

    fn wait_until_it_serves(&mut self, deadline: Instant) -> io::Result<()> {
        let health = format!("{}/health", self.url());
        let process = self.process.as_mut().expect("the caller has started it");
        while !http::is_ok(&health) {
            if let Some(status) = process.exited()? {
                return Err(io::Error::other(format!("etcd ended ({status}):\n{}", process.output())));
            }
            if Instant::now() >= deadline {
                return Err(io::Error::other(format!("etcd does not serve:\n{}", process.output())));
            }
            std::thread::sleep(Duration::from_millis(20));
        }
        Ok(())
    }

    /// Whether it leads the others, as it says itself.
    fn leads(&self) -> bool {
        let url = format!("{}/v3/maintenance/status", self.url());
        let answer = http::request("POST", &url, &[], b"{}", Duration::from_secs(1));
        let Ok(answer) = answer else { return false };
        let status: serde_json::Value = serde_json::from_slice(&answer.body).unwrap_or_default();
        status["leader"].is_string() && status["leader"] == status["header"]["member_id"]
    }
}

impl Etcd {
    /// Of one member. Chooses ports; nothing runs until [`Etcd::start`]. Data and log go to `folder`.
    pub fn new(folder: &Path) -> Self {
        Self { members: vec![Member::new(folder.to_owned())], own_group: false }
    }

    /// Of three members, as operators run it.
    pub fn of_three(folder: &Path) -> Self {
        let members = (1..=3).map(|number| Member::new(folder.join(number.to_string())));
        Self { members: members.collect(), own_group: false }
    }

    /// Puts it in a process group of its own: Ctrl-C at the terminal does not reach it.
    #[must_use]
    pub fn own_group(mut self) -> Self {
        self.own_group = true;
        self
    }

    /// Starts every member that does not run, and waits until all serve.
    pub fn start(&mut self) -> io::Result<()> {
        let everybody: Vec<String> =
            self.members.iter().map(|member| format!("{}={}", member.name(), member.peer_url())).collect();
        let everybody = everybody.join(",");
        for member in self.members.iter_mut().filter(|member| member.process.is_none()) {
            let (client, peer) = (member.url(), member.peer_url());
            let mut command = Command::new("etcd");
            command
                .args(["--name", &member.name(), "--log-level", "warn"])
                .arg("--data-dir")
                .arg(member.folder.join("data"))
                .args(["--listen-client-urls", &client, "--advertise-client-urls", &client])
                .args(["--listen-peer-urls", &peer, "--initial-advertise-peer-urls", &peer])
                .args(["--initial-cluster", &everybody]);
            #[cfg(unix)]
            if self.own_group {
                std::os::unix::process::CommandExt::process_group(&mut command, 0);
            }
            let started = Process::start("etcd", &mut command, &member.folder.join("etcd.log"));
            member.process = Some(started.map_err(|error| {
                if error.kind() == io::ErrorKind::NotFound {
                    io::Error::new(error.kind(), format!("there is no etcd on this machine: {ETCD_INSTALL}"))
                } else {
                    error
                }
            })?);
        }
        let deadline = Instant::now() + START_MAX;
        self.members.iter_mut().try_for_each(|member| member.wait_until_it_serves(deadline))
    }

    /// SIGKILL to all members. [`Etcd::start`] brings them back with the same data.
    pub fn kill(&mut self) -> io::Result<()> {
        self.members.iter_mut().filter_map(|member| member.process.take()).try_for_each(Process::kill)
    }

    /// SIGKILL to the member that leads: the others need a second or two to choose another one. Errors when none leads
    /// for long.
    pub fn kill_leader(&mut self) -> io::Result<()> {
        let deadline = Instant::now() + START_MAX;
        while Instant::now() < deadline {
            let leader = self.members.iter_mut().find(|member| member.leads());
            if let Some(process) = leader.and_then(|member| member.process.take()) {
                return process.kill();
            }
            std::thread::sleep(Duration::from_millis(20));
        }
        Err(io::Error::other("no member of etcd leads"))
    }

    /// The addresses for clients, separated by commas.
    pub fn url(&self) -> String {
        self.members.iter().map(Member::url).collect::<Vec<_>>().join(",")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn starts_dies_and_comes_back() {
        let folder = tempfile::tempdir().unwrap();
        let mut etcd = Etcd::new(folder.path());
        etcd.start().unwrap();
        let health = format!("{}/health", etcd.url());
        assert_eq!(http::request("GET", &health, &[], &[], START_MAX).unwrap().status, 200);
        etcd.kill().unwrap();
        assert!(!http::is_ok(&health));
        etcd.start().unwrap();
        assert_eq!(http::request("GET", &health, &[], &[], START_MAX).unwrap().status, 200);
    }
    #[test]
    fn three_members_go_on_without_their_leader() {
        let folder = tempfile::tempdir().unwrap();
        let mut etcd = Etcd::of_three(folder.path());
        etcd.start().unwrap();
        etcd.kill_leader().unwrap();
        let left = etcd.members.iter().filter(|member| member.process.is_some());
        let left: Vec<String> = left.map(|member| format!("{}/health", member.url())).collect();
        assert_eq!(left.len(), 2);
        let deadline = Instant::now() + START_MAX;
        while !left.iter().all(|health| http::is_ok(health)) {
            assert!(Instant::now() < deadline, "two of three serve");
        }
        etcd.start().unwrap();
    }
}
