//! `holdfast serve` as a process: logs, signals and limits, and the order in which its parts start and stop.

use std::fs::File;
use std::io;
use std::path::Path;
use std::sync::Arc;

use node_env::{Blocking, Net as _, real};
use node_server::config::{Settings, warnings};
use node_server::host::Host;
use node_server::http::CONNECTIONS_MAX;
use node_server::logging::start_logging;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;

use crate::disks::Disks;
use crate::node;

/// Runs a node until it is told to stop by SIGTERM or SIGINT. Errors are for people.
pub fn run_node(settings: &Settings) -> Result<(), String> {
    start_logging(settings.log_format, &settings.log)?;
    let variables = std::env::vars_os().filter_map(|(name, _)| name.into_string().ok());
    for warning in warnings(settings, variables) {
        tracing::warn!("{warning}");
    }
    allow_connections();

    let runtime =
        node::runtime(settings).build().map_err(|error| format!("the runtime cannot be started: {error}"))?;
    let outcome = runtime.block_on(run(settings));
    // What still blocks is the operating system's to end.
    runtime.shutdown_background();
    outcome
}

async fn run(settings: &Settings) -> Result<(), String> {
    let no_signals = |error| format!("cannot install signal handlers: {error}");
    let stop = stop_on_signals().map_err(no_signals)?;
    let hangup = signal(SignalKind::hangup()).map_err(no_signals)?;
    let mut host = Host::new(settings, Blocking::Threads);
    host.index_dirs = Some(Arc::new(crate::index_dir::RealIndexDirs));
    if let Some(directory) = &settings.machine.index_dir {
        crate::index_dir::check_marked(directory.as_ref()).map_err(|error| error.to_string())?;
    }
    node::check_keys(settings).await?;
    crate::abandoned::check(settings).await?;
    let Some(settings) = stop.run_until_cancelled(crate::own_folder::until_usable(settings)).await else {
        return Ok(());
    };
    let settings = &settings?;
    #[cfg(feature = "etcd")]
    let etcd = crate::etcd::Etcd::check(settings, &host).await?;
    let disks = Disks::check(settings).await?;
    crate::redirect_port::start(settings, &stop).await?;
    // Nothing is written before this line.
    let _lock = settings.machine.state_dir.as_deref().map(lock).transpose()?;
    if let Some(state_dir) = &settings.machine.state_dir {
        crate::abandoned::record(settings, state_dir);
    }
    crate::reload::start(settings, &host, hangup);
    let nodes = async {
        match disks {
            Some(disks) => disks.run(host.clone(), stop).await,
            None if settings.security.s3.is_minio => {
                let (port, settings) = crate::disks::bind(settings).await?;
                node::run(&settings, host.clone(), port, stop).await
            }
            None => node::run(settings, host.clone(), Arc::new(real::RealNet), stop).await,
        }
    };
    #[cfg(feature = "etcd")]
    if let Some(etcd) = etcd {
        return etcd.beside(nodes, &host).await;
    }
    nodes.await
}

fn lock(state_dir: &Path) -> Result<File, String> {
    let shown = state_dir.display();
    let file = real::create_dir_durably(state_dir)
        .and_then(|()| File::create(state_dir.join("state.lock")))
        .map_err(|error| format!("state-dir {shown} cannot be used: {error}"))?;
    file.try_lock()
        .map_err(|_| format!("another process uses state-dir {shown}: stop it, or give another directory"))?;
    Ok(file)
}

/// Every connection is an open file, and processes begin with a soft limit of a thousand: it is raised as far as it may
/// be.
fn allow_connections() {
    let limit = getrlimit(Resource::Nofile);
    // macOS reports no hard limit, but refuses a soft limit above OPEN_MAX.
    let current = limit.maximum.or(limit.current.map(|current| current.max(10_240)));
    if let Err(error) = setrlimit(Resource::Nofile, Rlimit { current, ..limit }) {
        tracing::warn!(%error, "cannot raise the open file limit");
    }
    let clients = real::RealNet.clients_max();
    if clients < CONNECTIONS_MAX {
        tracing::warn!(
            clients,
            "client connections are limited: raise the hard limit of open files (systemd: \
             LimitNOFILE) for more"
        );
    }
}

/// The first SIGTERM or SIGINT asks for a stop, the second ends the process at once.
fn stop_on_signals() -> io::Result<CancellationToken> {
    let stop = CancellationToken::new();
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let asked = stop.clone();
    tokio::spawn(async move {
        for exit in [false, true] {
            tokio::select! {
                _ = terminate.recv() => {}
                _ = interrupt.recv() => {}
            }
            if exit {
                tracing::warn!("second stop signal: exiting immediately");
                std::process::exit(1);
            }
            asked.cancel();
        }
    });
    Ok(stop)
}
