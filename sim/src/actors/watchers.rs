//! Watchers with overlapping scopes that join, read slowly and leave. What they show of the hot keys goes into the history;
//! and once writes stop, the view of each that has stayed must equal a listing.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use holdfast::{Client, Condition, Entry, WatchOptions};
use parking_lot::Mutex;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::{cold, list, may_pass};
use crate::client::{BUCKET, SimClient};
use crate::excuses::{Deadline, Excuse};
use crate::fired::fire;
use crate::hooks::now;
use crate::played;
use crate::random::Random;
use crate::troubles::{self, Span};
use crate::workload::{key_name, some_prefix};

/// Shorter than a heartbeat or a round of anti-entropy. The slowest watcher pauses for 2 s.
const PROMPT_WITHIN: Duration = Duration::from_secs(8);
/// A dead stream is noticed after 25 s, and the last hint may come from anti-entropy.
const CONVERGES_WITHIN: Duration = Duration::from_secs(100);
/// Every dead stream has been replaced this long after the last fault.
const REOPENED_WITHIN: Duration = Duration::from_secs(30);

#[derive(Default)]
pub(super) struct Watchers {
    views: Mutex<Vec<Weak<View>>>,
    ended: CancellationToken,
}

struct View {
    bucket: &'static str,
    options: WatchOptions,
    /// `None` before the first listing.
    entries: Mutex<Option<Vec<Entry>>>,
}

impl Watchers {
    pub(super) async fn watch(
        &self,
        client: &SimClient,
        key: &str,
        mut random: Random,
    ) -> Result<(), String> {
        let (bucket, prefix) =
            random.pick(&[(BUCKET, ""), (BUCKET, some_prefix(key)), (BUCKET, key), (cold::BUCKET, "")]);
        let options = WatchOptions {
            prefix: prefix.to_owned(),
            delimiter: random.pick(&["", "", "1", "-"]).to_owned(),
        };
        let view = Arc::new(View { bucket, options: options.clone(), entries: Mutex::default() });
        self.views.lock().push(Arc::downgrade(&view));
        let pause = if random.one_in(3) { random.log_ms(10, 2_000) } else { Duration::ZERO };
        let leaves_after = random.one_in(3).then(|| random.log_ms(10, 3_000));
        let watching = async {
            let mut watcher = client.streaming().watch(bucket, options).expect("a plain name");
            let (began, mut newest) = (client.moment(), BTreeMap::new());
            loop {
                let next = match bucket {
                    BUCKET => client.watched(&mut watcher, began, &mut newest).await,
                    _ => watcher.next().await.map(drop),
                };
                match next {
                    Ok(()) => *view.entries.lock() = Some(watcher.entries().values().cloned().collect()),
                    Err(error) if may_pass(&error) && view.entries.lock().is_none() => {}
                    // A damaged replica may be the only one that answers.
                    Err(error) if *error.code() == holdfast::Code::Integrity => super::check_error(&error),
                    Err(error) => return Err(format!("a watch of {bucket}/{prefix} ends: {error}")),
                }
                sleep(pause).await;
            }
        };
        tokio::select! {
            biased;
            () = self.ended.cancelled() => Ok(()),
            () = sleep(leaves_after.unwrap_or_default()), if leaves_after.is_some() => Ok(()),
            failed = watching => failed,
        }
    }

    pub(super) fn has_any(&self) -> bool {
        self.views.lock().iter().any(|view| view.strong_count() > 0)
    }

    pub(super) async fn converge(&self, client: &Client) -> Result<(), String> {
        let began = now();
        let is_excused = troubles::any_during(Span::last(REOPENED_WITHIN));
        let deadline = Deadline {
            prompt: PROMPT_WITHIN,
            late: CONVERGES_WITHIN,
            excuse: Excuse::SilentStream,
            is_excused,
        };
        let views = self.views.lock().clone();
        for view in views {
            while let Some(view) = view.upgrade() {
                let listed =
                    list(client, view.bucket, &view.options.prefix, &view.options.delimiter).await.ok();
                let shown = view.entries.lock().clone();
                if listed.is_some() && shown == listed {
                    fire("watch-converged", 1);
                    deadline.on_met(began);
                    break;
                }
                if now() > began + deadline.limit() {
                    return Err(format!("{:?} shows {shown:?}, and the store has {listed:?}", view.options));
                }
                drop(view);
                sleep(Duration::from_secs(1)).await;
            }
        }
        Ok(())
    }

    /// On a healed cluster, a new write must show without the help of any periodic work.
    pub(super) async fn check_prompt(&self, client: &SimClient, node: &str) -> Result<(), String> {
        sleep(REOPENED_WITHIN + Duration::from_secs(1)).await;
        if played::plays("healing: a write for the watchers".to_owned()) {
            drop(client.put(&key_name(0), Condition::Always, 0).await);
        }
        self.converge(&client.only(node)).await
    }

    pub(super) fn end(&self) {
        self.ended.cancel();
    }
}
