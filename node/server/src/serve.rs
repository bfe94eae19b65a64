//! One node, from its opened environment to its stop: what `node serve` runs, and what the simulator runs too.
//!
//! Start: listen, open the store, follow the registry, claim the node id, start the engine, serve, register. Stop: the
//! other way round.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, OptionFuture};
use holdfast_core::error::Invalid;
use holdfast_core::feature_level::FeatureLevel;
use holdfast_core::limit::Period;
use holdfast_core::sometimes;
use node_cluster::check_restored;
use node_env::Workers;
use node_frontend::health;
use node_objects::{AdminApi, ObjectApi};
use prometheus_client::metrics::info::Info;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::claim::{Claim, check_level, check_predecessor, keep_gate};
use crate::config::{ClientTls, Settings};
use crate::engine::{Engine, EngineOptions, EngineParts};
use crate::env::{Env, Listener, tasks};
use crate::host::Host;
use crate::http::{ClientPort, StoreCheck, serve_connections};
use crate::index_dir::IndexDir;
use crate::metrics::{Membership, Metrics};
use crate::otlp::Exporter;
use crate::peer::{Holder, PeerHandler as _, serve_peers};
use crate::registry::{NodeEntry, Registration, Registry, RegistryStore, RegistryTiming};
use crate::rotation::{InUse, Rotation};
use crate::secured::Secured;
use crate::store::{OpenError, Store, StoreOptions};
use crate::worker_status::WorkerCollector;

/// A node that does not stop because it was asked to waits this long at most for what is in flight.
const FAILED_GRACE_MAX: Duration = Duration::from_secs(1);
/// The registry may take this long to forget the node.
const DEREGISTER_MAX: Duration = Duration::from_secs(1);
/// After the leaderships were given up, peers have this long to hear of it before their connections end.
const HANDOVER: Duration = Duration::from_millis(100);
/// A stop waits this long for what peers have asked.
const PEERS_STOP_MAX: Duration = Duration::from_secs(1);
/// Bytes that new objects leave free on a disk that is not small: the log, its checkpoint, and as much again.
const RESERVE_BYTES: u64 = 512 << 20;
/// Records are mended no sooner after they were the last time.
const MENDS_EVERY: Period = Period::of_seconds("repair of the index", 600, 10);
/// A stop waits this long for the store to write what it still has in memory.
const CLOSE_MAX: Duration = Duration::from_secs(20);

/// Why a node does not start, or stops by itself.
#[derive(Debug, thiserror::Error)]
pub enum ServeError {
    /// A port cannot be listened on.
    #[error("cannot listen on {address}: {error}. Is another node running? Choose another with --{setting}")]
    Listen {
        /// What was asked for.
        address: String,
        /// The setting to change.
        setting: &'static str,
        /// The system's word.
        error: io::Error,
    },
    /// The data folder cannot be used.
    #[error(transparent)]
    Open(#[from] OpenError),
    /// The layout kept in the data folder cannot be read.
    #[error("the layout stored in the data directory cannot be read: {0}")]
    Layout(io::Error),
    /// A setting is refused by the registry's rules.
    #[error("{0}")]
    Registry(Invalid),
    /// The registry and the data folder are of two clusters.
    #[error(
        "the registry holds another cluster named {0:?}, not the one this data directory belongs to: \
         check --etcd and --cluster. If that cluster was restored from backups, restore this directory too, \
         and create the file accept-stale in it. To join that cluster instead, and only if this node's objects \
         are not needed, start with an empty --data-dir"
    )]
    OtherCluster(String),
    /// Another process holds this node's id, the cluster needs newer software, or a certificate is unusable.
    #[error("{0}")]
    Refused(String),
    /// The disk failed while the node ran.
    #[error("the store has failed, so this node stops: {0}. Restart it; replace the disk if it fails again")]
    StoreFailed(String),
}

/// Serves until `stop`, then hands over and ends. `capacity`: the bytes that the node offers.
pub fn serve(
    env: Env,
    registry_store: Arc<dyn RegistryStore>,
    settings: &Settings,
    capacity: u64,
    stop: CancellationToken,
) -> BoxFuture<'_, Result<(), ServeError>> {
    serve_on(Host::new(settings, env.blocking), env, registry_store, settings, capacity, stop)
}

/// The same, as one of the nodes of a process.
pub fn serve_on(
    host: Host,
    env: Env,
    registry_store: Arc<dyn RegistryStore>,
    settings: &Settings,
    capacity: u64,
    stop: CancellationToken,
) -> BoxFuture<'_, Result<(), ServeError>> {
    // The box makes this crate compile the node. Its callers would each compile an `async fn`.
    Box::pin(async move {
        let disk =
            node_encryption::unlock(env.disk.clone(), settings.security.encryption.as_ref(), &*env.ambient);
        let env = Env {
            disk: disk.map_err(|why| ServeError::Refused(format!("the data directory {why}")))?,
            ..env
        };
        let accept_loss = Arc::new(AtomicBool::new(settings.accept_loss));
        let secrets = host.secrets.borrow().clone().map(|secrets| watch::Sender::new(InUse::new(secrets)));
        let mut lives = Lives { mends: false, damage: Arc::default(), accept_loss, secrets };
        while let Ended::Damaged =
            serve_once(&host, &env, registry_store.clone(), settings, capacity, &stop, &lives).await?
        {
            if stop.is_cancelled() {
                return Ok(());
            }
            sometimes!("a node starts again to mend damaged records");
            tracing::warn!("restarting to repair corrupt records");
            lives.mends = true;
        }
        Ok(())
    })
}

/// Why a node does not serve any more.
enum Ended {
    Stopped,
    /// Records are damaged: a new start can mend them.
    Damaged,
}

/// What a start of the store in the same process knows of those before it.
struct Lives {
    /// Whether damaged records are mended first of all.
    mends: bool,
    /// Counts what is found of damage.
    damage: Arc<AtomicU64>,
    /// See [`EngineParts::accept_loss`].
    accept_loss: Arc<AtomicBool>,
    secrets: Option<watch::Sender<InUse>>,
}

async fn serve_once(
    host: &Host,
    env: &Env,
    registry_store: Arc<dyn RegistryStore>,
    settings: &Settings,
    capacity: u64,
    stop: &CancellationToken,
    lives: &Lives,
) -> Result<Ended, ServeError> {
    let started_unix_ms = env.ambient.unix_ms();
    let process_started_unix_ms = *host.started_unix_ms.get_or_init(|| started_unix_ms);
    if !settings.fsync {
        tracing::warn!("--no-fsync: a power failure can lose acknowledged writes. For experiments only");
    }
    let secured = Secured::new(env, settings, host, lives.secrets.clone()).map_err(ServeError::Refused)?;
    let peer_env = &secured.peer_env.clone();
    let predecessor = check_predecessor(peer_env, &settings.cluster).await;
    let clients = listen(env, &settings.client_listen, "client-listen").await?;
    let peers = listen(peer_env, &settings.peer_listen, "peer-listen").await?;
    let addresses = addresses(settings, &*clients, &*peers)?;

    let store_options =
        StoreOptions { index_dirs: host.index_dirs.clone(), ..store_options(settings, capacity, lives) };
    let index_dir = IndexDir { host, env, settings };
    if let Err(reason) = index_dir.check_stored().await {
        index_dir.take_back(store_options).await;
        return Err(ServeError::Refused(reason));
    }
    let store = Store::open(env, store_options.clone()).await?;
    if store.is_damaged() {
        // It has failed because of that, and says so again.
        drop(store.close().await);
        return Ok(Ended::Damaged);
    }
    let me = store.node_id();
    let timing = RegistryTiming { lease_ttl: settings.lease_ttl, ..RegistryTiming::default() };
    let registry =
        Registry::start(registry_store, &settings.cluster, timing).map_err(ServeError::Registry)?;
    let holder = Holder {
        peer_address: addresses.peer_address.clone(),
        client_url: addresses.client_url.clone(),
        ..Holder::default()
    };
    // Only now: a port or a folder that is in use is the better explanation.
    let mut claim = match async {
        predecessor?;
        check_level(peer_env).await?;
        tokio::select! {
            biased;
            checked = check_restored(peer_env, &registry, me) => checked?,
            () = async { stop.cancelled().await; sleep(DEREGISTER_MAX).await } => return Err("stopped before the registry could be reached".to_owned()),
        }
        Claim::begin(peer_env, &registry, (&settings.cluster, me), holder).await
    }
    .await
    {
        Ok(claim) => claim,
        Err(reason) => {
            drop(store.close().await);
            return Err(ServeError::Refused(reason));
        }
    };
    let parts = EngineParts {
        env: peer_env.clone(),
        cluster: settings.cluster.clone(),
        store: store.clone(),
        registry: registry.clone(),
        bootstrap_nodes: usize::from(settings.bootstrap_nodes),
        replication: settings.replication,
        upload_expiry: settings.upload_expiry,
        copy_rate: settings.copy_rate,
        tombstone_expiry: settings.tombstone_expiry,
        scrub_every: settings.scrub_every,
        accept_loss: Arc::clone(&lives.accept_loss),
        patience: settings.patience,
    };
    let export =
        |otlp| Exporter::new(otlp, secured.outbound.clone(), env.ambient.clone(), (&settings.cluster, me));
    let (tracer, mut exporter) = settings.telemetry.otlp.as_ref().map(export).unzip();
    let options = EngineOptions {
        waits_for_zones: settings.machine.waits_for_zones,
        code: settings.machine.code,
        repair: settings.repair,
        changes: host.front_end.changes.clone(),
    };
    let engine =
        Engine::start_behind(parts, claim.gate.clone(), tracer, options).map_err(ServeError::Layout)?;

    let entry = NodeEntry {
        client_url: addresses.client_url,
        peer_address: addresses.peer_address,
        zone: settings.zone.clone().unwrap_or_else(|| me.to_string()),
        capacity: capacity.max(1),
        software_version: env!("CARGO_PKG_VERSION").to_owned(),
        started_unix_ms,
        process_started_unix_ms,
        full: store.is_full(),
        features: FeatureLevel::SUPPORTED,
        is_encrypted: settings.security.is_volume_encrypted || env.disk.is_encrypted(),
        data_keys: secured.access.data_key.iter().flat_map(|keys| keys.each().map(|key| key.id())).collect(),
    };
    let running = Running::start(host, env, (clients, peers), &engine, &store, settings, secured);
    exporter.iter().for_each(|exporter| exporter.register(&running.metrics));
    entry.encode().map_err(ServeError::Registry)?;
    tracing::info!(
        node = %me,
        clients = entry.client_url,
        peers = entry.peer_address,
        zone = entry.zone,
        "serving"
    );
    let (gate, mut registration) = (claim.gate.clone(), None);
    let registered = async {
        claim.confirm().await.map_err(ServeError::Refused)?;
        let registration = registration.insert(registry.register(me, &entry).map_err(ServeError::Registry)?);
        tokio::join!(keep_registration(registration, entry, &store, lives), claim.renew());
        Ok(())
    };
    let mut is_index_refused = false;
    let ended = tokio::select! {
        Some(()) = OptionFuture::from(exporter.as_mut().map(Exporter::run)) => Ok(()),
        ended = running.until(stop, &store) => ended,
        () = engine.until_astray() => Err(ServeError::OtherCluster(settings.cluster.clone())),
        reason = gate.refused.wait() => Err(ServeError::Refused(reason.clone())),
        reason = index_dir.until_refused(&engine) => {
            is_index_refused = true;
            Err(ServeError::Refused(reason))
        }
        ended = registered => ended,
        () = keep_gate(env, &gate) => Ok(()),
    };
    tracing::info!("stopping");
    let grace = if ended.is_err() { settings.stop_grace.min(FAILED_GRACE_MAX) } else { settings.stop_grace };
    running.stop(registration, &engine, &store, grace).await;
    match &ended {
        Ok(()) => claim.end().await,
        Err(_) if is_index_refused => claim.end().await,
        Err(ServeError::Refused(_)) => claim.withdraw().await,
        Err(_) => {}
    }
    tokio::join!(close(&store), OptionFuture::from(exporter.as_mut().map(Exporter::flush)));
    if is_index_refused {
        index_dir.take_back(store_options).await;
    }
    tracing::info!("stopped");
    if ended.is_err() && store.is_damaged() { Ok(Ended::Damaged) } else { ended.map(|()| Ended::Stopped) }
}

fn store_options(settings: &Settings, capacity: u64, lives: &Lives) -> StoreOptions {
    let mut options = StoreOptions::new(&settings.cluster);
    options.fsync = settings.fsync;
    options.index_dir.clone_from(&settings.machine.index_dir);
    options.checkpoint_log_bytes = settings.checkpoint_log;
    options.checkpoint_quiet = settings.checkpoint_quiet;
    options.reserve_bytes = settings.reserve.unwrap_or(RESERVE_BYTES.min(capacity / 5));
    options.mend = lives.mends;
    options.accept_secrets_change = settings.security.accept_secrets_change;
    [options.digest_key, options.second_digest_key] = [0, 1].map(|nth| {
        lives.secrets.as_ref().map(|in_use| in_use.borrow().secrets.digest_key(nth)).unwrap_or_default()
    });
    // A disk that damages what was just written would keep its node busy with that alone.
    options.mend_after = Some(if lives.mends { MENDS_EVERY.get() } else { Duration::ZERO });
    options.accept_unreadable = lives.accept_loss.load(Ordering::Relaxed);
    options.integrity_errors = Arc::clone(&lives.damage);
    options
}

/// Tells the other nodes whether this disk is full, and which data keys are in use. Never returns.
async fn keep_registration(registration: &Registration, mut entry: NodeEntry, store: &Store, lives: &Lives) {
    let mut room = store.room();
    let mut secrets = lives.secrets.as_ref().map(watch::Sender::subscribe);
    loop {
        let data_keys = secrets.iter().flat_map(|in_use| in_use.borrow().status().data_keys).collect();
        let now = NodeEntry { full: store.is_full(), data_keys, ..entry.clone() };
        if now != entry {
            entry = now;
            registration.update(&entry).expect("it was registered with the same texts");
        }
        tokio::select! {
            biased;
            Ok(()) = room.changed() => {}
            Some(Ok(())) = OptionFuture::from(secrets.as_mut().map(watch::Receiver::changed)) => {}
            else => std::future::pending().await,
        }
    }
}

async fn listen(env: &Env, address: &str, setting: &'static str) -> Result<Box<dyn Listener>, ServeError> {
    let listening = env.net.listen(address.to_owned()).await;
    listening.map_err(|error| ServeError::Listen { address: address.to_owned(), setting, error })
}

/// What others are told.
struct Addresses {
    client_url: String,
    peer_address: String,
}

fn addresses(
    settings: &Settings,
    clients: &dyn Listener,
    peers: &dyn Listener,
) -> Result<Addresses, ServeError> {
    let bound = |listener: &dyn Listener, address: &String, setting| {
        listener.local_address().map_err(|error| ServeError::Listen {
            address: address.clone(),
            setting,
            error,
        })
    };
    let client_address = bound(clients, &settings.client_listen, "client-listen")?;
    let client_url = match (&settings.client_advertise, &settings.security.client_tls) {
        (Some(url), _) => url.clone(),
        (None, None) => format!("http://{client_address}"),
        (None, Some(ClientTls::Files(_))) => format!("https://{client_address}"),
        (None, Some(ClientTls::Acme(acme))) => format!("https://{}", acme.domain),
    };
    let peer_address = match &settings.peer_advertise {
        Some(address) => address.clone(),
        None => bound(peers, &settings.peer_listen, "peer-listen")?,
    };
    Ok(Addresses { client_url, peer_address })
}

/// The tasks of a running node.
struct Running {
    clients: JoinHandle<()>,
    peers: JoinHandle<()>,

    stop_clients: CancellationToken,
    stop_peers: CancellationToken,
    metrics: Metrics,
    _workers: Workers,
    _membership: Option<Membership>,
}

impl Running {
    fn start(
        host: &Host,
        env: &Env,
        (clients, peers): (Box<dyn Listener>, Box<dyn Listener>),
        engine: &Engine,
        store: &Store,
        settings: &Settings,
        secured: Secured,
    ) -> Self {
        let mut workers = Workers::on(engine.roster());
        let (stop_clients, stop_peers) = (CancellationToken::new(), CancellationToken::new());
        if let Some(siblings) = &host.front_end.siblings {
            workers.spawn(engine.join(siblings));
        }
        let metrics = Metrics::new();
        metrics.register_store(store.clone());
        let info = Info::new([("id", store.node_id().to_string())]);
        metrics.register(|registry| registry.register("node", "This node's id", info));
        let help = "Received chunks that did not match their hash";
        metrics.register(|registry| registry.register("wrong_chunks", help, engine.wrong_chunks()));
        let help = "Pages of listings that this node has merged, for clients and for itself";
        metrics.register(|registry| registry.register("listed_pages", help, engine.listed_pages()));
        metrics.register(|registry| registry.register_collector(Box::new(secured.expiry())));
        metrics.register(|registry| {
            registry.register_collector(Box::new(WorkerCollector(engine.roster().clone())));
        });
        let membership = host.metrics.as_ref().map(|group| group.join(store.node_id().to_string(), &metrics));
        let extra = health::services(engine.readiness(), stop_clients.clone());
        let checked = store.clone();
        let store_check: StoreCheck = Arc::new(move || match checked.failed() {
            None => Ok(()),
            Some(why) => Err(crate::store::StoreError::Failed(why.to_owned()).into()),
        });
        let api = Arc::new(ObjectApi::over(
            Arc::new(engine.clone()),
            Some(&secured.access),
            host.resources.clone(),
        ));
        let admin = AdminApi::new(&api, Some(&secured.access)).on_machine(host.status.subscribe());
        let admin = Arc::new(admin.examined_by(crate::doctor::examine));
        engine.describe_with(secured.describer(host, settings));
        if let Some((in_use, peer_tls)) = secured.in_use.clone().zip(secured.peer_tls.clone()) {
            let rotation = Rotation {
                in_use,
                file: host.secrets.subscribe(),
                peer_tls,
                admin: admin.clone(),
                engine: engine.clone(),
                store: store.clone(),
                env: env.clone(),
            };
            workers.spawn(rotation.run());
        }
        env.witness.sees_apis([api.clone(), admin.clone()]);
        workers.start("multipart-cleanup", api.multipart().sweeper(settings.upload_expiry));
        workers.start("link-cleanup", api.delegations().links().sweeper());
        workers.start("expiry", api.expiry_worker());
        workers.start("webhooks", api.hook_worker());
        secured.site_certificates(api.clone(), settings).into_iter().for_each(|worker| workers.spawn(worker));
        if secured.access.data_key.as_ref().is_some_and(|keys| keys.each().count() > 1) {
            let env = env.clone();
            workers.spawn(admin.clone().data_key_adopter(async move {
                node_env::on_disk(&env, crate::store::end_rotation).await;
            }));
        }
        if !settings.security.buckets.is_empty() {
            workers.start("initial-buckets", admin.clone().bucket_creator(settings.security.buckets.clone()));
        }
        let (stopping, watches) = (stop_clients.clone(), api.watches().clone());
        workers.spawn(async move {
            stopping.cancelled().await;
            watches.stop();
        });
        let options = (settings.security.trusted_proxies.clone(), settings.security.s3.clone());
        let port =
            ClientPort::over(api, admin, env.ambient.clone(), metrics.clone(), store_check, extra, options);
        port.observe(settings.telemetry.requests, engine.tracer().cloned());
        let clients = secured.client_port(host, &port, clients, settings);
        secured.renewal.into_iter().for_each(|worker| workers.start("certificates", worker));
        let calls = port.clone();
        env.net.offer(
            &settings.client_listen,
            Arc::new(move |request| {
                let answer = calls.answer(request);
                Box::pin(async move { answer.await.unwrap_or_else(|never| match never {}) })
            }),
        );
        let turn = host.turn_to_accept(engine.readiness(), &mut workers);
        let serving = serve_connections(
            clients,
            port,
            metrics.clone(),
            env.net.clients_max().min(host.connections_max) / settings.machine.disks.len().max(1),
            stop_clients.clone(),
            settings.stop_grace,
        );
        let clients = tasks::spawn(turn.then(|()| serving));
        let peers =
            tasks::spawn(serve_peers(peers, engine.identity(), Arc::new(engine.clone()), stop_peers.clone()));
        Self { clients, peers, stop_clients, stop_peers, metrics, _workers: workers, _membership: membership }
    }

    /// Until somebody asks for a stop, or the store fails.
    async fn until(&self, stop: &CancellationToken, store: &Store) -> Result<(), ServeError> {
        tokio::select! {
            biased;
            () = stop.cancelled() => Ok(()),
            why = store.until_failed() => {
                sometimes!("a node stops because its store has failed");
                tracing::error!(why, "the store has failed");
                Err(ServeError::StoreFailed(why.to_owned()))
            }
        }
    }

    /// Nobody new, finish what is in flight, hand over.
    async fn stop(self, registration: Option<Registration>, engine: &Engine, store: &Store, grace: Duration) {
        self.stop_clients.cancel();
        let clients = self.clients.abort_handle();
        let over = async {
            tokio::select! {
                () = sleep(grace.max(DEREGISTER_MAX) + HANDOVER) => {}
                // Also where that comes now: little of what is in flight can be answered, and the node is needed again.
                _ = store.until_failed() => sleep(FAILED_GRACE_MAX).await,
            }
        };
        // They keep to the settings' grace by themselves, which may be longer. The registry may be away: its own
        // deadline is no reason to keep the node up.
        tokio::select! {
            _ = async { tokio::join!(self.clients, OptionFuture::from(registration.map(Registration::deregister))) } => {}
            () = over => clients.abort(),
        }
        engine.leave();
        sleep(HANDOVER).await;
        self.stop_peers.cancel();
        let abort = self.peers.abort_handle();
        if timeout(PEERS_STOP_MAX, self.peers).await.is_err() {
            abort.abort();
        }
    }
}

async fn close(store: &Store) {
    // One that is to be mended is opened again at once.
    let patience = if store.is_damaged() { Duration::MAX } else { CLOSE_MAX };
    match timeout(patience, store.close()).await {
        Ok(Ok(())) => {}
        Ok(Err(error)) => tracing::error!(%error, "the store was not closed cleanly"),
        Err(_) => tracing::error!("closing the store timed out: data in its log is safe"),
    }
}
