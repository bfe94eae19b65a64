//! How a node comes to its layout: from the registry, or from another node.
//!
//! The registry has the truth, but nodes hear of it at different times, and it may be away just then. A replica
//! therefore promises nothing under a config that it does not know: it has the asker tell its layout first, and keeps
//! it on its disk. What a majority has promised, a majority knows: the cluster can go on when the registry is gone and
//! those that heard of the config first are lost.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures_util::future::join_all;
use holdfast_core::error::{Code, Error, Invalid};
use holdfast_core::ids::{NodeId, Partition};
use holdfast_core::placement::{Layout, Window};
use holdfast_core::sometimes;
use holdfast_core::term::Term;
use holdfast_core::versions::{Clock, Keep};
use holdfast_proto::v1;
use holdfast_proto::v1::peer_reply::Body as Reply;
use holdfast_proto::v1::peer_request::Body as Ask;
use node_env::witness::{Fact, Witness};
use node_env::{Blocking, Env, Roster, Workers, settle, tasks};
use parking_lot::{Mutex, RwLock};
use tokio::sync::SetOnce;
use tokio::time::{Instant, sleep, timeout};

use crate::kept_view::KeptView;
use crate::own_clock::{CLOCK_REMEDY, OwnClock};
use crate::peer::Identity;
use crate::peers::Peers;
use crate::registry::{NodeEntry, Registry, RegistryView, Upkeep, check_successor, layout_of, text_of};
use crate::view::ClusterView;

/// Layouts are exchanged with one peer this often at most: they are long.
const EXCHANGE_EVERY: Duration = Duration::from_millis(100);
/// So soon after its start, a node that finds another cluster in the registry has wrong settings. Later somebody has
/// mixed up the registry, and that does not stop a node that serves.
const ASTRAY_WITHIN: Duration = Duration::from_secs(30);
/// How long a peer may take to tell its own, where the registry has lost one.
const TOLD_WITHIN: Duration = Duration::from_secs(1);
/// How often it is tried to keep a layout that the disk does not take.
const KEEP_EVERY: Duration = Duration::from_millis(500);

/// Told of each new layout. Holds its subject weakly.
type Observer = Box<dyn Fn(&ClusterView) + Send + Sync>;

/// Whether this node's replica has ever promised anything in a partition.
pub type HasVoted = Box<dyn Fn(Partition) -> bool + Send + Sync>;

/// Keeps the cluster view: takes layouts from the registry and from peers, stores them, and puts them in force.
pub struct Cluster {
    /// This node.
    pub me: NodeId,
    /// The connections to the other nodes.
    pub peers: Peers,
    /// The registry, started.
    pub registry: Registry,
    /// When this node started.
    pub started: Instant,
    /// Its wall clock.
    pub own_clock: OwnClock,
    /// Its background workers.
    pub roster: Roster,
    /// The source of [`Self::details`], which the layers above set once they run.
    pub describe: OnceLock<Box<dyn Fn() -> v1::NodeDetails + Send + Sync>>,
    env: Env,
    /// `None` until there is a layout.
    view: RwLock<Option<Arc<ClusterView>>>,
    /// The same on the disk.
    kept: KeptView,
    /// Held while a layout is put in force, from the check against its predecessor to the end.
    changing: tokio::sync::Mutex<()>,
    /// When layouts were last exchanged with each peer.
    exchanged: Mutex<BTreeMap<NodeId, Instant>>,
    /// The registry holds another cluster.
    is_astray: SetOnce<()>,
    observers: Mutex<Vec<Observer>>,
    has_voted: HasVoted,
}

impl Cluster {
    /// Starts with the stored layout, so that a node serves while the registry is away. Errors if that is unreadable.
    pub fn open(
        env: Env,
        identity: Identity,
        registry: Registry,
        has_voted: HasVoted,
    ) -> io::Result<Arc<Self>> {
        let cluster = Arc::new(Self {
            me: identity.node,
            peers: Peers::new(&env, identity),
            registry,
            started: Instant::now(),
            own_clock: OwnClock::open(env.clone()),
            roster: Roster::default(),
            describe: OnceLock::new(),
            env,
            view: RwLock::default(),
            kept: KeptView::default(),
            changing: tokio::sync::Mutex::default(),
            exchanged: Mutex::default(),
            is_astray: SetOnce::new(),
            observers: Mutex::default(),
            has_voted,
        });
        if let Some(view) = cluster.kept.load(&*cluster.env.disk)? {
            tracing::info!(
                layout = view.layout.version,
                "serving with the stored layout until the registry answers"
            );
            cluster.set_view(view);
        }
        Ok(cluster)
    }

    /// Calls `on_layout` with the current layout and each later one, for as long as `subject` lives. Unlike a channel,
    /// this skips none and returns before the next one can come into force.
    pub fn observe<T: Send + Sync + 'static>(&self, subject: &Arc<T>, on_layout: fn(&T, &ClusterView)) {
        let mut observers = self.observers.lock();
        if let Some(view) = self.view() {
            on_layout(subject, &view);
        }
        let subject = Arc::downgrade(subject);
        observers.push(Box::new(move |view| {
            if let Some(subject) = subject.upgrade() {
                on_layout(&subject, view);
            }
        }));
    }

    /// Follows the registry.
    pub async fn run(self: Arc<Self>) {
        let mut views = self.registry.view();
        loop {
            let seen = views.borrow_and_update().clone();
            let is_kept = self.on_registry(&seen).await;
            Workers::did("read the registry");
            if !is_kept {
                sleep(KEEP_EVERY).await;
            } else if views.changed().await.is_err() {
                return;
            }
        }
    }

    /// Returns if, soon after the start, the registry turns out to hold another cluster than the data folder.
    pub async fn until_astray(&self) {
        self.is_astray.wait().await;
    }

    /// Answers a peer that exchanges layouts.
    pub async fn on_layout_told(self: &Arc<Self>, theirs: v1::KnownLayout) -> v1::KnownLayout {
        let told = theirs.layout.clone();
        let lacks_address = self.view().is_some_and(|view| {
            let mut members = view.nodes.keys().filter(|id| view.layout.nodes.contains_key(id));
            members.any(|id| !theirs.nodes.contains_key(&id.to_string()))
        });
        self.take_layout(theirs).await;
        self.known_layout().filter(|ours| lacks_address || ours.layout != told).unwrap_or_default()
    }

    /// The cluster as known now.
    pub fn view(&self) -> Option<Arc<ClusterView>> {
        self.view.read().clone()
    }

    /// This node's machine, secrets and certificates.
    pub fn details(&self) -> v1::NodeDetails {
        self.describe.get().map(|describe| describe()).unwrap_or_default()
    }

    /// This node's wall clock.
    pub fn unix_ms(&self) -> u64 {
        self.env.ambient.unix_ms()
    }

    /// The maintenance windows that have not ended by this node's clock.
    pub fn open_windows(&self, upkeep: &Upkeep) -> BTreeMap<NodeId, Window> {
        self.windows_open_at(upkeep, self.unix_ms())
    }

    /// The maintenance windows that have not ended at this time, by the node that each covers now.
    pub fn windows_open_at(&self, upkeep: &Upkeep, unix_ms: u64) -> BTreeMap<NodeId, Window> {
        let Some(view) = self.view() else { return BTreeMap::new() };
        let known = view.known_nodes();
        let open = upkeep.windows.iter().filter_map(|(node, window)| {
            // The node may have come back at another address.
            let address = view.nodes.get(node).map_or(&window.peer_address, |entry| &entry.peer_address);
            let holder = window.holder(*node, unix_ms, view.occupant_of(address))?;
            known.contains(&holder).then(|| (holder, window.clone()))
        });
        open.collect()
    }

    /// The time by the clocks of a partition's replicas.
    pub fn clock(&self, partition: Partition) -> Clock {
        let (own, now) = (self.own_clock.read().ok(), Instant::now());
        let view = self.view();
        let replicas = view.as_ref().map_or(&[][..], |view| &view.layout.partition(partition).replicas);
        let clock_of =
            |node: &NodeId| if *node == self.me { own } else { self.peers.links.get(*node)?.unix_ms(now) };
        let mut known = Vec::from_iter(replicas.iter().filter_map(clock_of));
        let own = own.or(known.first().copied()).unwrap_or_else(|| self.env.ambient.unix_ms());
        Clock::agreed(own, &mut known, replicas.len())
    }

    /// Who is told what this node claims.
    pub fn witness(&self) -> &dyn Witness {
        &*self.env.witness
    }

    /// Errors if a write that keeps this would be dated, or locked, by a doubtful `clock`.
    pub fn check_clock(&self, clock: Clock, keep: Keep) -> Result<(), Error> {
        let cause = if clock.is_disputed() {
            "the replicas' clocks disagree, so no write can be dated: `holdfast cluster status` names them"
                .to_owned()
        } else if keep.retention.is_some()
            && self.own_clock.read().is_err()
            && self.clock_offset_ms().is_none()
        {
            format!("this node's clock has jumped ahead, so no lock can be dated: {CLOCK_REMEDY}")
        } else {
            return Ok(());
        };
        Err(Error::owned(Code::Unavailable, cause))
    }

    /// How far this node's clock is from the nearest trusted one of a peer. `None`: it knows none.
    pub fn clock_offset_ms(&self) -> Option<u64> {
        self.nearest_clock_ms(self.view()?.nodes.keys())
    }

    /// As [`Self::clock_offset_ms`], but without the other disks of this process, which read the same clock.
    pub fn machine_clock_offset_ms(&self) -> Option<u64> {
        let view = self.view()?;
        let own = view.nodes.get(&self.me)?;
        let others = view
            .nodes
            .iter()
            .filter(|(_, entry)| !entry.is_in_process(&own.peer_address, own.process_started_unix_ms));
        self.nearest_clock_ms(others.map(|(node, _)| node))
    }

    fn nearest_clock_ms<'a>(&self, nodes: impl Iterator<Item = &'a NodeId>) -> Option<u64> {
        let own_unix_ms = self.env.ambient.unix_ms();
        let now = Instant::now();
        nodes.filter_map(|node| Some(self.peers.links.get(*node)?.unix_ms(now)?.abs_diff(own_unix_ms))).min()
    }

    /// The worker of [`Self::own_clock`].
    pub async fn watch_clock(self: Arc<Self>) {
        self.own_clock.run(|| self.clock_offset_ms()).await;
    }

    /// Puts a view in force. Under the lock `changing`, or before anybody else can.
    fn set_view(self: &Arc<Self>, mut view: ClusterView) {
        if let Some(before) = self.view() {
            view.follow(&before);
        }
        if self.env.witness.is_watching() {
            self.env.witness.sees(Fact::Configured(&view.layout));
        }
        self.peers.identity.gate.raise(view.common_level());
        let view = Arc::new(view);
        let addresses: BTreeMap<_, _> =
            view.nodes.iter().map(|(id, entry)| (*id, entry.peer_address.clone())).collect();
        self.peers.set_addresses(&addresses);
        self.registry.on_layout_known();
        let before = self.view.write().replace(view.clone());
        if before.is_some_and(|before| before.is_layout_of(&view)) {
            return;
        }
        for observer in &*self.observers.lock() {
            observer(&view);
        }
    }

    /// Takes in what the registry says. `false`: it could not be kept on the disk, and is to be tried again.
    async fn on_registry(self: &Arc<Self>, seen: &RegistryView) -> bool {
        let _changing = self.changing.lock().await;
        let before = self.view();
        let layout = match (seen.layout.as_ref().map(|(layout, _)| layout), &before) {
            (Some(layout), Some(before)) if before.layout != *layout => {
                // The registry's view checks this too, but knows only what it saw since the start.
                match check_successor(&before.layout, layout) {
                    Ok(()) => layout.clone(),
                    // A peer was quicker, or the registry was restored.
                    Err(_) if is_outdated(layout, &before.layout) => {
                        sometimes!("a node does not take an older layout than it knows");
                        before.layout.clone()
                    }
                    Err(error) => {
                        if layout.cluster != before.layout.cluster && self.started.elapsed() < ASTRAY_WITHIN {
                            // Said once is enough.
                            let _ = self.is_astray.set(());
                        }
                        tracing::error!(%error, "the registry's layout is not a valid successor of the stored one");
                        before.layout.clone()
                    }
                }
            }
            (Some(layout), _) => layout.clone(),
            // A registry without a layout next to a node that knows one was emptied: what it says of nodes is taken.
            (None, Some(before)) => before.layout.clone(),
            (None, None) => return true,
        };
        // Nodes that are not registered now keep their last known address: they may be back any moment.
        let mut nodes: BTreeMap<NodeId, NodeEntry> =
            before.as_ref().map(|before| before.nodes.clone()).unwrap_or_default();
        nodes.retain(|id, _| layout.nodes.contains_key(id));
        nodes.extend(seen.nodes.iter().map(|(id, entry)| (*id, entry.clone())));
        let known = before.as_ref().is_some_and(|before| before.layout == layout && before.nodes == nodes);
        let mut view = match before {
            Some(before) if before.layout == layout => before.with_nodes(nodes),
            _ => ClusterView::new(layout, nodes),
        };
        view.registered = seen.nodes.keys().copied().collect();
        view.registry_connected = seen.connected;
        if known {
            self.set_view(view);
            return true;
        }
        self.put_in_force(view).await
    }

    /// Whether the partition's config of that term is known here. Else nothing may be promised in it. An old one that
    /// has not led to the present one is not: it may follow a layout that the registry holds since it has lost this
    /// one.
    pub fn knows(&self, partition: Partition, term: Term) -> bool {
        self.view.read().as_ref().is_some_and(|view| view.knows(partition, term.config))
    }

    /// Some replica has promised or accepted in a term: if that is of a later config, somebody knows a later layout.
    pub fn note_term(self: &Arc<Self>, partition: Partition, term: Term) {
        let Some(view) = self.view() else { return };
        let config = view.quorum(partition).config();
        if config == term.config || config.changes() > term.config.changes() {
            return;
        }
        sometimes!("a node hears that its layout is old");
        for voter in view.quorum(partition).voters().iter().filter(|voter| **voter != self.me) {
            self.exchange_layouts(*voter);
        }
    }

    /// Tells a peer the layout, and is told its. Whoever has the older one takes the other.
    pub fn exchange_layouts(self: &Arc<Self>, peer: NodeId) {
        let Some(link) = self.peers.links.get(peer) else { return };
        {
            let mut exchanged = self.exchanged.lock();
            if exchanged.get(&peer).is_some_and(|last| last.elapsed() < EXCHANGE_EVERY) {
                return;
            }
            exchanged.insert(peer, Instant::now());
        }
        let Some(known) = self.known_layout() else { return };
        let this = self.clone();
        link.send(Ask::Layout(known), move |reply| {
            let Ok(Reply::Layout(theirs)) = reply else { return };
            tasks::spawn(async move { this.take_layout(theirs).await });
        });
    }

    /// A new node never saw the registration of a member that was gone by then. Without that address it could neither name the
    /// member's machine, nor tell that it has been replaced. Each call asks another of the `peers`.
    pub fn ask_for_addresses(self: &Arc<Self>, peers: &BTreeSet<NodeId>) {
        if self.view().is_none_or(|view| without_address(&view).next().is_none()) {
            return;
        }
        let others = peers.iter().filter(|peer| **peer != self.me);
        if let Some(peer) = others.min_by_key(|peer| self.exchanged.lock().get(peer).copied()) {
            self.exchange_layouts(*peer);
        }
    }

    /// The layouts that the nodes of two of them know, as far as they answer. They are told none, so that none spreads
    /// meanwhile.
    pub async fn known_layouts(&self, one: &Layout, known: &Arc<Layout>) -> BTreeMap<NodeId, Arc<Layout>> {
        let asked: BTreeSet<NodeId> = one.nodes.keys().chain(known.nodes.keys()).copied().collect();
        let answers = asked.into_iter().map(async |node| Some((node, self.ask_layout(node).await?)));
        join_all(answers).await.into_iter().flatten().collect()
    }

    /// The layout that a node knows.
    pub async fn ask_layout(&self, node: NodeId) -> Option<Arc<Layout>> {
        if node == self.me {
            return Some(self.view()?.layout.clone());
        }
        let link = self.peers.links.get(node)?;
        match timeout(TOLD_WITHIN, link.ask(Ask::Layout(v1::KnownLayout::default()))).await {
            Ok(Ok(Reply::Layout(told))) => layout_of(&told.layout).ok(),
            _ => None,
        }
    }

    /// What this node tells of the layout; `None` while it knows none.
    fn known_layout(&self) -> Option<v1::KnownLayout> {
        let view = self.view()?;
        let nodes = view.nodes.iter().filter_map(|(id, entry)| Some((id.to_string(), entry.encode().ok()?)));
        Some(v1::KnownLayout { layout: text_of(&view.layout).ok()?.to_string(), nodes: nodes.collect() })
    }

    /// Puts a peer's layout in force, if it follows the one that is known here.
    async fn take_layout(self: &Arc<Self>, theirs: v1::KnownLayout) {
        if let Err(error) = self.try_take_layout(theirs).await {
            tracing::error!(%error, "rejected a peer's layout");
        }
    }

    async fn try_take_layout(self: &Arc<Self>, theirs: v1::KnownLayout) -> Result<(), Invalid> {
        if theirs.layout.is_empty() {
            return Ok(());
        }
        // Where one is being taken, slowly perhaps, no others wait in memory: whoever needs it taken tells it again.
        let Ok(_changing) = self.changing.try_lock() else { return Ok(()) };
        let layout = layout_of(&theirs.layout)?;
        let before = self.view();
        if let Some(before) = &before {
            if layout.version < before.layout.version || layout == before.layout {
                return self.take_addresses(before, &theirs).await;
            }
            if is_forked(&layout, &before.layout) {
                // The registry is given one that follows both.
                return Ok(());
            }
            check_successor(&before.layout, &layout)?;
        }
        sometimes!("a node takes its layout from a peer");
        tracing::info!(version = layout.version, "received a newer layout from a peer");
        let mut nodes = BTreeMap::new();
        for (id, entry) in &theirs.nodes {
            nodes.insert(id.parse::<NodeId>()?, NodeEntry::decode(entry)?);
        }
        let registered = before.as_ref().map(|before| before.registered.clone()).unwrap_or_default();
        for (id, entry) in before.iter().flat_map(|before| &before.nodes) {
            // An address that was only kept may be older than theirs.
            if registered.contains(id) || !nodes.contains_key(id) {
                nodes.insert(*id, entry.clone());
            }
        }
        nodes.retain(|id, _| layout.nodes.contains_key(id) || registered.contains(id));
        let mut view = ClusterView::new(layout, nodes);
        view.registered = registered;
        view.registry_connected = before.is_some_and(|before| before.registry_connected);
        self.put_in_force(view).await;
        Ok(())
    }

    async fn take_addresses(
        self: &Arc<Self>,
        before: &ClusterView,
        theirs: &v1::KnownLayout,
    ) -> Result<(), Invalid> {
        let mut nodes = before.nodes.clone();
        for id in without_address(before) {
            if let Some(entry) = theirs.nodes.get(&id.to_string()) {
                nodes.insert(id, NodeEntry::decode(entry)?);
            }
        }
        if nodes.len() > before.nodes.len() {
            let mut view = before.with_nodes(nodes);
            view.registered.clone_from(&before.registered);
            view.registry_connected = before.registry_connected;
            self.put_in_force(view).await;
        }
        Ok(())
    }

    /// Stops the node if it would answer for partitions that it has never received: their old replicas would take its
    /// promise as leave to drop them.
    fn refuse_if_outdated(&self, next: &ClusterView) -> bool {
        let Some(known) = self.view().filter(|known| !known.is_layout_of(next)) else { return false };
        let missed = known.layout.missed_moves(&next.layout, self.me);
        let missed = missed.filter(|partition| !(self.has_voted)(*partition)).count();
        if missed > 0 {
            drop(self.peers.identity.gate.refused.set(format!(
                "this data directory is an older copy: the cluster has moved {missed} partitions to this node that the directory \
                 never received, and serving them would lose objects. {}",
                crate::restore::remedy(&self.registry)
            )));
        }
        missed > 0
    }

    /// Keeps the view in the data folder and puts it in force, in this order: promises rest on it. `false`: it could
    /// not be kept, and the one before stays in force.
    async fn put_in_force(self: &Arc<Self>, view: ClusterView) -> bool {
        if self.refuse_if_outdated(&view) {
            return false;
        }
        let stored = match self.env.blocking {
            Blocking::InPlace => {
                let stored = self.kept.keep(&*self.env.disk, &view);
                settle(&*self.env.disk).await;
                stored
            }
            Blocking::Threads => {
                let (this, view) = (self.clone(), view.clone());
                tokio::task::spawn_blocking(move || this.kept.keep(&*this.env.disk, &view))
                    .await
                    .unwrap_or_else(|panic| Err(io::Error::other(panic)))
            }
        };
        match stored {
            Ok(()) => self.set_view(view),
            Err(error) => {
                sometimes!("a layout cannot be kept on the disk");
                tracing::error!(%error, "cannot store the layout in the data directory: the previous layout stays in force; \
                 check the disk's free space and health");
                return false;
            }
        }
        true
    }
}

/// Whether the registry holds a layout that neither came from the known one nor led to it: it has forgotten that one,
/// and somebody who did not know it has written this.
pub fn is_forked(held: &Layout, known: &Layout) -> bool {
    held.cluster == known.cluster && check_successor(known, held).is_err() && !is_outdated(held, known)
}

/// Whether the registry holds a layout that the known one came from. Layouts only ever get there by compare-and-swap on
/// their predecessor, and nodes only take successors: the known one was in the registry, later than this.
pub fn is_outdated(held: &Layout, known: &Layout) -> bool {
    held.version < known.version && check_successor(held, known).is_ok()
}

/// The error of every operation until there is a layout.
pub fn no_layout() -> Error {
    Error::new(
        Code::Unavailable,
        "the cluster has no layout yet: it is created when enough nodes have registered (--bootstrap-nodes)",
    )
}

fn without_address(view: &ClusterView) -> impl Iterator<Item = NodeId> {
    view.layout.nodes.keys().copied().filter(|id| !view.nodes.contains_key(id))
}
