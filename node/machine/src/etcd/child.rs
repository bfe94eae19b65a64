//! This machine's member of etcd, as a child process that is restarted and never left behind.

use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;
use std::{env, fs, io};

use node_server::config::CertificateFiles;
use rustix::process::{Pid, Signal, kill_process};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::net::TcpListener;
use tokio::process::{ChildStderr, Command};
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::members::{Address, Members};

/// The first with learners.
const VERSION_MIN: (u32, u32) = (3, 4);
/// The pause before a restart doubles between these. A member that has run for the longer one starts anew.
const PAUSE: (Duration, Duration) = (Duration::from_millis(500), Duration::from_secs(16));
/// After so many errors in a row its data is taken for corrupt, or its id for removed.
const FAILURES_MAX: u32 = 3;
/// etcd needs no clean stop, and waits long for watchers.
const STOP_MAX: Duration = Duration::from_secs(2);

pub(super) struct Child {
    own: Address,
    folder: PathBuf,
    flags: Vec<String>,
}

impl Child {
    /// Errors unless etcd is installed, and can listen on `listen_host`.
    pub(super) async fn check(
        own: &Address,
        listen_host: &str,
        state_dir: &Path,
        ca: &Path,
        files: &CertificateFiles,
    ) -> Result<Self, String> {
        let (experimental, folder) =
            (if version().await? < (3, 6) { "experimental-" } else { "" }, state_dir.join("etcd"));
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
        Ok(Self { own: own.clone(), folder, flags })
    }

    /// Until `stop`. It must be polled on a thread that lasts, since the child dies with that thread.
    pub(super) async fn run(&self, members: &Members, stop: &CancellationToken) {
        let (mut pause, mut failures) = (PAUSE.0, 0);
        while let Some(prepared) = stop.run_until_cancelled(self.prepare(members, &mut failures)).await {
            let began = Instant::now();
            match prepared {
                Err(error) => tracing::warn!(
                    error,
                    "cannot join etcd yet; if most members are gone, see \"etcd is lost\" in docs/operations.md"
                ),
                Ok(initial) => match self.serve(initial, members, stop).await {
                    Ok(None) => return,
                    Ok(Some(status)) => {
                        tracing::error!(%status, "etcd has ended, and will be restarted");
                        failures += u32::from(status.code().is_some());
                    }
                    Err(error) => tracing::error!(%error, "etcd cannot be started"),
                },
            }
            if began.elapsed() > PAUSE.1 {
                (pause, failures) = (PAUSE.0, 0);
            }
            stop.run_until_cancelled(sleep(pause)).await;
            pause = (2 * pause).min(PAUSE.1);
        }
    }

    async fn prepare(&self, members: &Members, failures: &mut u32) -> Result<[String; 2], String> {
        let has_data = || self.folder.join("member/wal").exists();
        if *failures >= FAILURES_MAX && has_data() && members.others_have_quorum().await {
            tracing::warn!(
                "etcd keeps failing: its data moves to etcd.failed, and it joins the other members anew"
            );
            let aside = self.folder.with_extension("failed");
            drop(fs::remove_dir_all(&aside));
            fs::rename(&self.folder, aside).map_err(|error| error.to_string())?;
            *failures = 0;
        }
        if has_data() { Ok(members.founding()) } else { members.join(&self.own).await }
    }

    /// `None`: it was stopped.
    async fn serve(
        &self,
        initial: [String; 2],
        members: &Members,
        stop: &CancellationToken,
    ) -> io::Result<Option<std::process::ExitStatus>> {
        let mut child =
            command().args(&self.flags).args(initial).stdout(Stdio::null()).stderr(Stdio::piped()).spawn()?;
        tracing::info!(pid = child.id(), url = self.own.client_url(), "started etcd");
        child.stderr.take().map(|log| tokio::spawn(relay(log)));
        let promotion = async {
            while members.promote(&self.own).await.is_err() {
                sleep(2 * PAUSE.0).await;
            }
            std::future::pending::<()>().await;
        };
        tokio::select! {
            status = child.wait() => return status.map(Some),
            () = promotion => {}
            () = stop.cancelled() => {}
        }
        // So that a leader hands over.
        child.id().and_then(|id| Pid::from_raw(id.cast_signed())).map(|pid| kill_process(pid, Signal::TERM));
        if timeout(STOP_MAX, child.wait()).await.is_err() {
            child.kill().await?;
        }
        Ok(None)
    }
}

async fn version() -> Result<(u32, u32), String> {
    let lacking = |found: String| {
        format!(
            "run-etcd needs etcd 3.4 or later on the PATH, but {found}: on Debian, `apt install etcd-server`"
        )
    };
    let output =
        timeout(PAUSE.1, command().arg("--version").output()).await.unwrap_or_else(|late| Err(late.into()));
    let output = output.map_err(|error| lacking(format!("it cannot be run ({error})")))?.stdout;
    let text = String::from_utf8_lossy(&output);
    let found = text.lines().find_map(|line| line.strip_prefix("etcd Version: ")).unwrap_or_default();
    let mut numbers = found.split('.').map_while(|number| number.parse().ok());
    numbers
        .next()
        .zip(numbers.next())
        .filter(|it| *it >= VERSION_MIN)
        .ok_or_else(|| lacking(format!("its version is {found:?}")))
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
