//! The program `etcd` as a child process, which is never left behind.

use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;
use std::{env, io};

use rustix::process::{Pid, Signal, kill_process};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::net::TcpListener;
use tokio::process::{ChildStderr, Command};
use tokio::time::timeout;

use super::credentials::Credentials;
use super::seats::Address;

/// The first with learners.
const VERSION_MIN: (u32, u32) = (3, 4);
const VERSION_WITHIN: Duration = Duration::from_secs(16);
/// etcd needs no clean stop, and waits long for watchers.
const STOP_MAX: Duration = Duration::from_secs(2);

/// What every process of etcd on this machine uses.
pub(super) struct Child {
    pub(super) listen_host: String,
    pub(super) folder: PathBuf,
    pub(super) credentials: Credentials,
}

impl Child {
    /// The flags for this version of etcd. Errors unless its ports are free.
    pub(super) async fn flags(&self, own: &Address, version: &str) -> Result<Vec<String>, String> {
        let Self { listen_host, folder, credentials: Credentials { ca, pair: files } } = self;
        let experimental = if minor_of(version) < (3, 6) { "experimental-" } else { "" };
        let mut flags = vec![
            format!("--name={}", own.host),
            format!("--data-dir={}", folder.display()),
            format!("--advertise-client-urls={}", own.client_url()),
            format!("--initial-advertise-peer-urls={}", own.peer_url()),
            // Behind NAT, a member's source address is not in its certificate. The CA is still checked.
            format!("--{experimental}peer-skip-client-san-verification"),
        ];
        flags.extend(
            [
                "--auto-compaction-mode=revision",
                "--auto-compaction-retention=500",
                "--quota-backend-bytes=2147483648",
                "--snapshot-count=1000",
                "--pre-vote",
                "--enable-grpc-gateway=false",
                "--logger=zap",
                "--log-outputs=stderr",
                "--log-level=error",
            ]
            .map(str::to_owned),
        );
        for (kind, prefix, port) in [("client", "", own.port), ("peer", "peer-", own.port + 1)] {
            let bound =
                TcpListener::bind(format!("{listen_host}:{port}")).await.and_then(|it| it.local_addr());
            let address = bound.map_err(|error| format!("etcd cannot listen on {listen_host}:{port}: {error}. Is this machine's node running already?"))?;
            flags.extend([
                format!("--listen-{kind}-urls=https://{address}"),
                format!("--{prefix}client-cert-auth"),
            ]);
            flags.extend(
                [("cert", &*files.cert), ("key", &files.key), ("trusted-ca", ca)]
                    .map(|(name, file)| format!("--{prefix}{name}-file={}", file.display())),
            );
        }
        Ok(flags)
    }
}

/// Runs etcd until it exits, or until `attending` ends. `None`: it was stopped.
pub(super) async fn run(flags: &[String], attending: impl Future) -> io::Result<Option<ExitStatus>> {
    let mut child = command().args(flags).stdout(Stdio::null()).stderr(Stdio::piped()).spawn()?;
    tracing::info!(pid = child.id(), "started etcd");
    child.stderr.take().map(|log| tokio::spawn(relay(log)));
    tokio::select! {
        status = child.wait() => return status.map(Some),
        _ = attending => {}
    }
    // So that a leader hands over.
    child.id().and_then(|id| Pid::from_raw(id.cast_signed())).map(|pid| kill_process(pid, Signal::TERM));
    if timeout(STOP_MAX, child.wait()).await.is_err() {
        child.kill().await?;
    }
    Ok(None)
}

/// The major and minor number of a version.
pub(super) fn minor_of(version: &str) -> (u32, u32) {
    let mut numbers = version.split('.').map_while(|number| number.parse().ok());
    numbers.next().zip(numbers.next()).unwrap_or_default()
}

/// The version on the PATH. Errors unless it is recent enough.
pub(super) async fn version() -> Result<String, String> {
    let lacking = |found: String| {
        format!(
            "run-etcd needs etcd 3.4 or later on the PATH, but {found}: on Debian, `apt install etcd-server`"
        )
    };
    let output = timeout(VERSION_WITHIN, command().arg("--version").output())
        .await
        .unwrap_or_else(|late| Err(late.into()));
    let output = output.map_err(|error| lacking(format!("it cannot be run ({error})")))?.stdout;
    let text = String::from_utf8_lossy(&output);
    let found = text.lines().find_map(|line| line.strip_prefix("etcd Version: ")).unwrap_or_default();
    if minor_of(found) < VERSION_MIN {
        return Err(lacking(format!("its version is {found:?}")));
    }
    Ok(found.to_owned())
}

/// Changes whenever the etcd on the PATH is replaced or removed.
pub(super) fn stamp() -> Option<(u64, i64)> {
    let file =
        env::split_paths(&env::var_os("PATH")?).find_map(|folder| folder.join("etcd").metadata().ok())?;
    Some((file.ino(), file.ctime()))
}

/// Without this process's variables, which hold secrets, and of which `ETCD_*` would conflict with the flags.
fn command() -> Command {
    let mut command = Command::new("etcd");
    command
        .env_clear()
        .envs(env::var_os("PATH").map(|path| ("PATH", path)))
        .stdin(Stdio::null())
        .process_group(0)
        .kill_on_drop(true);
    if cfg!(target_arch = "aarch64") {
        command.env("ETCD_UNSUPPORTED_ARCH", "arm64");
    }
    #[cfg(target_os = "linux")]
    #[allow(unsafe_code, reason = "only the child can ask to die with its parent")]
    // SAFETY: between fork and exec it makes two system calls, and neither allocates nor locks.
    unsafe {
        use rustix::process::{getpid, getppid, set_parent_process_death_signal};
        let parent = getpid();
        command.pre_exec(move || {
            set_parent_process_death_signal(Some(Signal::KILL))?;
            if getppid() == Some(parent) { Ok(()) } else { Err(io::ErrorKind::NotFound.into()) }
        });
    }
    command
}

async fn relay(log: ChildStderr) {
    let mut lines = BufReader::new(log).split(b'\n');
    while let Ok(Some(line)) = lines.next_segment().await {
        tracing::warn!(target: "node::etcd", "{}", String::from_utf8_lossy(&line));
    }
}
