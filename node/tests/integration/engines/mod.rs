//! Engines in one process, on loopback, with the real store, peers and embedded registry.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use holdfast_core::condition::Condition;
use holdfast_core::ids::{NodeId, OpId};
use holdfast_proto::v1::peer_reply::Body as Reply;
use holdfast_proto::v1::peer_request::Body as Ask;
use node::engine::{Engine, EngineParts, Mutation, Patience};
use node::env::{Env, real};
use node::peer::{PeerHandler, serve_peers};
use node::registry::embedded::EmbeddedStore;
use node::registry::{NodeEntry, Registration, Registry, RegistryTiming};
use node::store::{Store, StoreOptions};
use tempfile::TempDir;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

pub(crate) struct Member {
    pub(crate) engine: Engine,
    pub(crate) store: Store,
    /// While set, the chunks that it sends to peers are damaged on their way.
    pub(crate) garbles: Arc<AtomicBool>,
    registration: Registration,
    folder: TempDir,
    stop: CancellationToken,
}

pub(crate) struct Cluster {
    pub(crate) members: Vec<Member>,
    registry: TempDir,
}

impl Cluster {
    /// One node more, which knows nothing yet.
    pub(crate) async fn join(&mut self) {
        let joined = member(&self.registry, self.members.len(), LONG).await;
        self.members.push(joined);
    }

    /// A node stops. Answers its folder.
    pub(crate) async fn stop(&mut self, member: usize) -> TempDir {
        let Member { engine, store, registration, folder, stop, .. } = self.members.remove(member);
        engine.leave();
        registration.deregister().await;
        stop.cancel();
        drop(engine);
        store.close().await.unwrap();
        folder
    }

    /// It starts again. `reserve_bytes`: what its disk must have free to take new objects.
    pub(crate) async fn start_again(&mut self, folder: TempDir, reserve_bytes: u64) {
        let env = real::env(folder.path().to_owned()).unwrap();
        let options = StoreOptions { reserve_bytes, mend: true, ..StoreOptions::new("test") };
        let nodes = self.members.len() + 1;
        self.members.push(member_in(env, options, folder, &self.registry, nodes).await);
    }
}

async fn member(registry_folder: &TempDir, nodes: usize, periods: Periods) -> Member {
    let folder = TempDir::new().unwrap();
    let env = real::env(folder.path().to_owned()).unwrap();
    start(env, StoreOptions::new("test"), folder, registry_folder, nodes, periods).await
}

pub(crate) async fn member_in(
    env: Env,
    options: StoreOptions,
    folder: TempDir,
    registry_folder: &TempDir,
    nodes: usize,
) -> Member {
    start(env, options, folder, registry_folder, nodes, LONG).await
}

async fn start(
    env: Env,
    options: StoreOptions,
    folder: TempDir,
    registry_folder: &TempDir,
    nodes: usize,
    periods: Periods,
) -> Member {
    let store = Store::open(&env, options).await.unwrap();
    let embedded = EmbeddedStore::open(registry_folder.path(), env.ambient.clone()).unwrap();
    let registry = Registry::start(Arc::new(embedded), "test", RegistryTiming::default()).unwrap();
    let listener = env.net.listen("127.0.0.1:0".to_owned()).await.unwrap();
    let entry = NodeEntry {
        full: false,
        is_encrypted: false,
        data_keys: Vec::new(),
        features: holdfast_core::feature_level::FeatureLevel::SUPPORTED,
        client_url: "http://127.0.0.1:1".to_owned(),
        peer_address: listener.local_address().unwrap(),
        zone: folder.path().file_name().unwrap().to_str().unwrap().to_owned(),
        capacity: 1 << 30,
        software_version: "test".to_owned(),
        started_unix_ms: 0,
        process_started_unix_ms: 0,
    };
    let id = store.node_id();
    let parts = EngineParts {
        env,
        cluster: "test".to_owned(),
        store: store.clone(),
        registry: registry.clone(),
        bootstrap_nodes: nodes,
        replication: u8::try_from(nodes).unwrap(),
        upload_expiry: periods.upload_expiry,
        copy_rate: None,
        tombstone_expiry: periods.upload_expiry,
        scrub_every: periods.scrub_every,
        accept_loss: Arc::default(),
        patience: Patience {
            join_delay: Duration::from_secs(1),
            out_after: Duration::from_secs(600),
            wave: 512,
        },
    };
    let engine = Engine::start(parts).unwrap();
    let garbles = Arc::<AtomicBool>::default();
    let handler = Arc::new(Line { engine: engine.clone(), garbles: garbles.clone() });
    let stop = CancellationToken::new();
    tokio::spawn(serve_peers(listener, engine.identity(), handler, stop.clone()));
    let registration = registry.register(id, &entry).unwrap();
    Member { engine, store, garbles, registration, folder, stop }
}

/// What lies between an engine and its peers.
struct Line {
    engine: Engine,
    garbles: Arc<AtomicBool>,
}

impl PeerHandler for Line {
    fn handle(&self, request: Ask, reply: Box<dyn FnOnce(Reply) + Send>) {
        let garbles = self.garbles.load(Ordering::Relaxed);
        let pass_on = move |mut answer: Reply| {
            if let (true, Reply::ReadChunk(chunk)) = (garbles, &mut answer) {
                let mut body = chunk.body.to_vec();
                body[0] ^= 1;
                chunk.body = body.into();
            }
            reply(answer);
        };
        self.engine.handle(request, Box::new(pass_on));
    }

    fn on_leaving(&self, peer: NodeId, life: u64) {
        self.engine.on_leaving(peer, life);
    }
}

/// What nodes do by themselves, and when.
#[derive(Clone, Copy)]
pub(crate) struct Periods {
    /// How long uploads are kept that nobody goes on with.
    pub(crate) upload_expiry: Duration,
    pub(crate) scrub_every: Duration,
}

/// Longer than a test.
pub(crate) const LONG: Periods =
    Periods { upload_expiry: Duration::from_secs(3600), scrub_every: Duration::from_secs(3600) };

pub(crate) async fn cluster(nodes: usize) -> Cluster {
    cluster_with(nodes, LONG).await
}

pub(crate) async fn cluster_with(nodes: usize, periods: Periods) -> Cluster {
    let registry = TempDir::new().unwrap();
    let mut members = Vec::new();
    for _ in 0..nodes {
        members.push(member(&registry, nodes, periods).await);
    }
    ready(&members).await;
    Cluster { members, registry }
}

pub(crate) async fn ready(members: &[Member]) {
    let deadline = Instant::now() + Duration::from_secs(20);
    for member in members {
        while member.engine.ready().is_err() || !whole(&member.engine).await {
            assert!(Instant::now() < deadline, "the cluster does not become ready");
            sleep(Duration::from_millis(20)).await;
        }
    }
}

pub(crate) async fn whole(engine: &Engine) -> bool {
    engine.status(false).await.partitions.is_some_and(|counts| counts.whole == counts.total)
}

pub(crate) fn mutation(op: u128, condition: Condition) -> Mutation {
    Mutation { op: OpId(op), condition, retry: false }
}

pub(crate) fn soon() -> Instant {
    Instant::now() + Duration::from_secs(10)
}

impl Member {
    pub(crate) fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// The names of the files that uploads have.
    pub(crate) fn uploads(&self) -> Vec<String> {
        let files = std::fs::read_dir(self.folder().join("uploads")).unwrap();
        files.map(|file| file.unwrap().file_name().into_string().unwrap()).collect()
    }
}

pub(crate) async fn until(what: &str, is_so: impl Fn() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(90);
    while !is_so() {
        assert!(Instant::now() < deadline, "not in time: {what}");
        sleep(Duration::from_millis(20)).await;
    }
}
