//! The real mirror, from the buckets of [`super::undo`] to two others, killed at random. Both sides are in one cluster, and so meet
//! all its faults. The oracle `mirror`: its lag is never too low, and after healing they are equal. `oracles/versions.rs` checks each write on the way.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::TryStreamExt as _;
use holdfast::{Client, Condition, Error, GetOptions, ImportedSetting, MirrorCalls, VersionInfo};
use holdfast_core::head::Head;
use holdfast_core::ids::{ObjectName, SYSTEM_BUCKET};
use holdfast_core::system_table::SystemTable;
use node::objects::{NewBody, Principal, RequestContext, StreamedPut, Trailer};
use node_mirror::{Action, Change, Cluster, Counts, Kind, Mirror, Observer, Options, Pair, Store};
use parking_lot::Mutex;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::undo::KEYS;
use crate::client::SimClient;
use crate::cluster_node::ADMIN_KEY;
use crate::excuses::{Check, Deadline, Excuse};
use crate::fired::{fire, fired};
use crate::hooks::now;
use crate::oracles::MIRRORED;
use crate::troubles::{self, Span, Trouble};
use crate::world::World;

/// A mirror pauses for up to 30 s after a failure, and notices a dead watch after 25 s.
const PROMPT_WITHIN: Duration = Duration::from_secs(60);
/// A killed mirror's late request is undone two minutes after its successor's start.
pub(super) const EQUAL_WITHIN: Duration = Duration::from_secs(200);
const LAG_POLL: Duration = Duration::from_millis(250);
/// A watch polls an idle replica once a second.
const HEARD_WITHIN: Duration = Duration::from_millis(1_500);
/// The manual gives a mirror this long to notice an outage.
const NOTICED_WITHIN: Duration = Duration::from_secs(3);
/// And this long to notice that only the node of its watch is silent.
const SILENCE_NOTICED_WITHIN: Duration = Duration::from_secs(13);

#[derive(Default)]
pub(super) struct Mirrors {
    /// Kills the latest one. It is cancelled too if that ends with its process.
    latest: Mutex<Option<CancellationToken>>,
    /// The largest lag in the latest report.
    lag: Mutex<Duration>,
    /// A mirror was killed or one of its steps has failed, so a request may still be on its way.
    has_strays: Arc<AtomicBool>,
}

struct Traced {
    has_strays: Arc<AtomicBool>,
}

impl Observer for Traced {
    fn on_change(&self, change: &Change<'_>) {
        fire("mirror-deleted", (change.action == Action::Delete).into());
    }

    fn on_setting(&self, _: &ImportedSetting, _: bool) {}

    fn on_notice(&self, _: &str) {}

    fn on_failure(&self, text: &str) {
        fire("mirror-step-failed", 1);
        self.has_strays.store(true, Ordering::Relaxed);
        tracing::info!(text, "a step of the mirror has failed");
    }
}

impl Mirrors {
    pub(super) fn has_begun(&self) -> bool {
        self.latest.lock().is_some()
    }

    pub(super) fn is_running(&self) -> bool {
        self.latest.lock().as_ref().is_some_and(|latest| !latest.is_cancelled())
    }

    pub(super) fn end(&self) {
        self.latest.lock().iter().for_each(CancellationToken::cancel);
    }

    /// Runs until it is killed.
    pub(super) async fn restart(&self, client: &SimClient) -> Result<(), String> {
        self.has_strays.fetch_or(self.has_begun(), Ordering::Relaxed);
        self.end();
        let own = self.latest.lock().insert(CancellationToken::new()).clone();
        let _with_process = own.drop_guard_ref();
        own.run_until_cancelled(self.follow(client)).await.map_or(Ok(()), Err)
    }

    /// The mirror that has lived through the faults must catch up by itself, and say so.
    pub(super) async fn converge(&self, client: &SimClient, node: &str) -> Result<(), String> {
        let reader = client.only(node);
        let began = now();
        let is_dead = !self.is_running();
        let deadline = || Deadline {
            prompt: PROMPT_WITHIN,
            late: EQUAL_WITHIN,
            excuse: Excuse::LateMirrorRequest,
            is_excused: is_dead || self.has_strays.load(Ordering::Relaxed),
        };
        let equal = async {
            loop {
                let difference = difference(&reader).await.unwrap_or_else(|error| Some(error.to_string()));
                let lag = *self.lag.lock();
                let false_lag =
                    || (!lag.is_zero()).then(|| format!("both sides are equal, and the lag is {lag:?}"));
                match difference.or_else(false_lag) {
                    None => break,
                    Some(why) if now() > began + deadline().limit() => return Err(why),
                    Some(_) => sleep(Duration::from_secs(1)).await,
                }
            }
            deadline().on_met(began);
            fire("mirror-equal", 1);
            Ok(())
        };
        tokio::select! {
            biased;
            why = self.follow(client), if is_dead => Err(why),
            equal = equal => equal,
        }
    }

    /// Answers why it has ended, which it must not.
    async fn follow(&self, client: &SimClient) -> String {
        let side = || -> Box<dyn Store> { Box::new(Cluster::new(as_mirror(client), false)) };
        let options = Options {
            buckets: buckets(),
            max_deletes: Some(10_000),
            allow_empty_source: true,
            follows: true,
            ..Options::default()
        };
        let observer = || Traced { has_strays: self.has_strays.clone() };
        loop {
            let sides = [side(), side()];
            let with_horizon = with_horizon(client).await;
            fire("mirror-with-horizon", with_horizon.len() as u64);
            match Mirror::begin(sides, options.clone(), Box::new(observer())).await {
                Err(error) if error.kind == Kind::Conflict => {
                    return format!("the mirror does not begin: {}", error.message);
                }
                Err(error) => observer().on_failure(&error.message),
                Ok(mirror) => {
                    return tokio::select! {
                        biased;
                        Err(error) = mirror.follow() => format!("the mirror ends: {}", error.message),
                        why = self.poll_lag(client, &mirror, &with_horizon) => why,
                    };
                }
            }
            sleep(Duration::from_millis(300)).await;
        }
    }

    /// Ends with the first report whose lag leaves out a change that the target lacks.
    async fn poll_lag(&self, client: &SimClient, mirror: &Mirror, with_horizon: &[String]) -> String {
        let began = now();
        loop {
            let counts = mirror.counts();
            *self.lag.lock() = counts.iter().map(|(_, counts)| counts.lag).max().unwrap_or_default();
            for (bucket, Counts { lag, .. }) in counts {
                let uncopied =
                    |delay: Duration| client.oracles().uncopied(&bucket, now().saturating_sub(lag + delay));
                let missing = uncopied(HEARD_WITHIN);
                let holds = missing.is_none();
                let knows_backlog = with_horizon.contains(&bucket) && !has_clock_faults();
                let is_right = if lag >= now() - began && !knows_backlog {
                    Excuse::UnknownBacklog.passes(Check { holds, is_excused: true })
                } else if has_silent_node(client, lag) {
                    let is_excused = uncopied(HEARD_WITHIN + SILENCE_NOTICED_WITHIN).is_none();
                    Excuse::SilentWatchNode.passes(Check { holds, is_excused })
                } else {
                    let has_outage = troubles::any_during(Span::last(lag + HEARD_WITHIN + NOTICED_WITHIN));
                    let is_excused = has_outage && uncopied(HEARD_WITHIN + NOTICED_WITHIN).is_none();
                    Excuse::UnnoticedOutage.passes(Check { holds, is_excused })
                };
                fire("lag-checked", 1);
                if let Some(name) = missing.filter(|_| !is_right) {
                    return format!(
                        "the lag of {bucket} is {lag:?} at {:?}, and an older change of {name} is not copied",
                        now()
                    );
                }
            }
            sleep(LAG_POLL).await;
        }
    }
}

/// A new client that may do what a mirror does.
fn as_mirror(client: &SimClient) -> Client {
    let client = client.streaming();
    client.set_token(ADMIN_KEY).expect("it is plain text");
    // This marks the client's requests as a mirror's, which may read the system's rows.
    MirrorCalls::new(&client);
    client
}

/// The targets for which a mirror has stored a time at which they had every change.
async fn with_horizon(client: &SimClient) -> Vec<String> {
    let reader = as_mirror(client);
    let mut targets = Vec::new();
    for Pair { to, .. } in buckets() {
        let key = SystemTable::MIRRORS.key(&format!("horizon/{to}"));
        let Ok(row) = reader.get(SYSTEM_BUCKET, &key, GetOptions::default()).await else { continue };
        if serde_json::from_slice::<serde_json::Value>(&row.body).is_ok_and(|row| row["unix_ms"].is_u64()) {
            targets.push(to);
        }
    }
    targets
}

/// Whether a node that may serve the watch has been silent towards `client`, for all that a report of this `lag` can know.
/// An outage of all nodes does not count, since the mirror notices that sooner.
fn has_silent_node(client: &SimClient, lag: Duration) -> bool {
    let nodes = client.oracles().hosts();
    let cut = |node: &String| Trouble::Cut { from: node.as_str().into(), to: client.name().into() };
    let latest = troubles::during(Span::last(lag + HEARD_WITHIN + NOTICED_WITHIN));
    if nodes.iter().all(|node| latest.contains(&cut(node))) {
        return false;
    }
    let troubles = troubles::during(Span::last(lag + HEARD_WITHIN + SILENCE_NOTICED_WITHIN));
    let silences = |node: &String| {
        [cut(node), Trouble::Frozen(node.as_str().into()), Trouble::Down(node.as_str().into())]
    };
    nodes.iter().flat_map(silences).any(|silence| troubles.contains(&silence))
}

fn has_clock_faults() -> bool {
    fired().keys().any(|kind| kind.starts_with("clock-"))
}

/// Cuts all clients off, and has a node write to the source meanwhile. The mirror's lag must show that it may have missed this.
pub(super) fn write_during_outage(world: &mut World) {
    let mut random = world.random("outage of the mirror");
    world.clients().iter().for_each(|client| world.isolate(client, &[]));
    world.run_for(random.log_ms(1, 4_000));
    write_past_the_mirror(world, "late".to_owned());
    world.run_for(HEARD_WITHIN + NOTICED_WITHIN + random.log_ms(500, 8_000));
    world.clients().iter().for_each(|client| world.rejoin(client));
}

/// Cuts all clients off from one node, which may serve the watch, and writes to the source. The lag must show that soon.
pub(super) fn write_beside_a_silent_node(world: &mut World, node: &str) {
    world.clients().iter().for_each(|client| world.cut(client, node));
    write_past_the_mirror(world, format!("unwatched-{node}"));
    world.run_for(HEARD_WITHIN + SILENCE_NOTICED_WITHIN + Duration::from_secs(2));
    world.clients().iter().for_each(|client| world.heal(client, node));
}

/// Kills the mirror once it has stored its horizons, and writes to the source. The next mirror's lag must cover this write from its start.
pub(super) fn write_during_downtime(world: &mut World, mirrors: &Mirrors) -> Result<(), String> {
    world.call("c0", async |client| {
        let deadline = now() + PROMPT_WITHIN;
        while with_horizon(&client).await.len() < buckets().len() {
            if now() > deadline {
                return Err(format!(
                    "both sides are equal, and no horizon is stored after {PROMPT_WITHIN:?}"
                ));
            }
            sleep(Duration::from_secs(1)).await;
        }
        Ok(())
    })?;
    mirrors.end();
    write_past_the_mirror(world, "later".to_owned());
    // Longer than any excuse for an earlier outage.
    let downtime =
        HEARD_WITHIN + SILENCE_NOTICED_WITHIN + world.random("downtime of the mirror").log_ms(500, 4_000);
    world.run_for(downtime);
    Ok(())
}

/// Has a node write to the source, without any client.
fn write_past_the_mirror(world: &mut World, key: String) {
    let sound = world.sound_nodes();
    let door = world.doors().into_iter().find(|door| door.0.name == sound[0]).expect("every node has one");
    world.call("c0", async move |_| {
        let Ok((api, _)) = door.apis() else { return };
        let name = ObjectName::new(KEYS[0].0, &key).expect("it is plain");
        let put = StreamedPut::new(name, Condition::Always, Head::default());
        let write = async move {
            let context = RequestContext::new(Principal::default());
            api.put_body(&context, put, NewBody::Whole(key.into()), &Trailer::default).await.is_ok()
        };
        fire("written-past-the-mirror", door.run(Box::pin(write)).await.unwrap_or(false).into());
    });
}

fn buckets() -> Vec<Pair> {
    let names = BTreeSet::from(KEYS.map(|(bucket, _)| bucket));
    names.into_iter().map(|name| Pair { from: name.to_owned(), to: [name, MIRRORED].concat() }).collect()
}

async fn difference(client: &Client) -> Result<Option<String>, Error> {
    let shown = |it: &VersionInfo| {
        format!(
            "{} {} {:.8} {:?}",
            it.info.key,
            it.version_id,
            it.info.hash_hex(),
            (it.delete_marker, &it.owner, it.retention, it.legal_hold)
        )
    };
    for Pair { from, to } in buckets() {
        let copies: Vec<_> = client.versions_under(&to, "").try_collect().await?;
        let originals: Vec<_> = client.versions_under(&from, "").try_collect().await?;
        let [found, expected] = [&copies, &originals].map(|all| Vec::from_iter(all.iter().map(shown)));
        if found != expected {
            return Ok(Some(format!("{to} has {found:?}, and {from} has {expected:?}")));
        }
        for copy in copies.iter().filter(|copy| !copy.delete_marker) {
            client.get_version(&to, &copy.info.key, &copy.version_id, GetOptions::default()).await?;
        }
    }
    Ok(None)
}
