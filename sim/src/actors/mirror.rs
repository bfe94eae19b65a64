//! The real mirror, from the buckets of [`super::undo`] to two others, killed at random. Both sides are in one cluster, and so meet
//! all its faults. The oracle `mirror`: after healing they are equal. `oracles/versions.rs` checks each write on the way.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::TryStreamExt as _;
use holdfast::{Client, Error, GetOptions, ImportedSetting, VersionInfo};
use node_mirror::{Action, Change, Cluster, Kind, Mirror, Observer, Options, Pair, Store};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use super::undo::KEYS;
use crate::client::SimClient;
use crate::cluster_node::ADMIN_KEY;
use crate::fired::fire;
use crate::oracles::MIRRORED;

/// A killed mirror's late request is undone two minutes after its successor's start.
pub(super) const EQUAL_WITHIN: Duration = Duration::from_secs(200);

#[derive(Default)]
pub(super) struct Mirrors {
    /// Kills the latest one. It is cancelled too if that ends with its process.
    latest: Mutex<Option<CancellationToken>>,
}

struct Traced;

impl Observer for Traced {
    fn on_change(&self, change: &Change<'_>) {
        fire("mirror-deleted", (change.action == Action::Delete).into());
    }

    fn on_setting(&self, _: &ImportedSetting, _: bool) {}

    fn on_notice(&self, _: &str) {}

    fn on_failure(&self, text: &str) {
        fire("mirror-step-failed", 1);
        tracing::info!(text, "a step of the mirror has failed");
    }
}

impl Mirrors {
    pub(super) fn has_begun(&self) -> bool {
        self.latest.lock().is_some()
    }

    pub(super) fn end(&self) {
        self.latest.lock().iter().for_each(CancellationToken::cancel);
    }

    /// Runs until it is killed.
    pub(super) async fn restart(&self, client: &SimClient) -> Result<(), String> {
        self.end();
        let own = self.latest.lock().insert(CancellationToken::new()).clone();
        let _with_process = own.drop_guard_ref();
        own.run_until_cancelled(follow(client)).await.map_or(Ok(()), Err)
    }

    /// The mirror that has lived through the faults must catch up by itself.
    pub(super) async fn converge(&self, client: &SimClient, node: &str) -> Result<(), String> {
        let (reader, end) = (client.only(node), Instant::now() + EQUAL_WITHIN);
        let is_dead = self.latest.lock().as_ref().is_some_and(CancellationToken::is_cancelled);
        let equal = async {
            while let Some(why) = difference(&reader).await.unwrap_or_else(|error| Some(error.to_string())) {
                if Instant::now() > end {
                    return Err(why);
                }
                sleep(Duration::from_secs(1)).await;
            }
            fire("mirror-equal", 1);
            Ok(())
        };
        tokio::select! {
            biased;
            why = follow(client), if is_dead => Err(why),
            equal = equal => equal,
        }
    }
}

fn buckets() -> Vec<Pair> {
    let names = BTreeSet::from(KEYS.map(|(bucket, _)| bucket));
    names.into_iter().map(|name| Pair { from: name.to_owned(), to: [name, MIRRORED].concat() }).collect()
}

/// Answers why it has ended, which it must not.
async fn follow(client: &SimClient) -> String {
    let side = |client: Client| -> Box<dyn Store> {
        client.set_token(ADMIN_KEY).expect("it is plain text");
        Box::new(Cluster::new(client, false))
    };
    let options = Options {
        buckets: buckets(),
        max_deletes: Some(10_000),
        allow_empty_source: true,
        follows: true,
        ..Options::default()
    };
    loop {
        let sides = [side(client.streaming()), side(client.streaming())];
        let Err(error) = match Mirror::begin(sides, options.clone(), Box::new(Traced)).await {
            Err(error) if error.kind != Kind::Conflict => {
                Traced.on_failure(&error.message);
                sleep(Duration::from_millis(300)).await;
                continue;
            }
            mirror => async { mirror?.follow().await }.await,
        };
        return format!("the mirror ends: {}", error.message);
    }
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
