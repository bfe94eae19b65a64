//! Answers `/minio/health/cluster?maintenance=true` with the check of `cluster ok-to-stop`. The probe needs no token, and a check
//! costs every node an anti-entropy round, so concurrent probes share one.

use std::collections::BTreeMap;
use std::time::Duration;

use holdfast_core::feature_level::FeatureLevel;
use holdfast_proto::v1;
use node_backend::backend::Backend;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep};

/// Probes start anti-entropy rounds at most this often. etcd is polled every 3 s.
const EVIDENCE_MS: u64 = 5000;
const PAUSE: Duration = Duration::from_millis(200);
const WAIT_MAX: Duration = Duration::from_secs(5);

/// Runs one check at a time, and gives its answer to every caller that asked before it began.
#[derive(Default)]
pub(crate) struct SharedCheck {
    last: Mutex<Option<Answered>>,
}

#[derive(Clone, Copy)]
struct Answered {
    began: Instant,
    answer: bool,
}

impl SharedCheck {
    pub(crate) async fn ask(&self, check: impl Future<Output = bool>) -> bool {
        let asked = Instant::now();
        let mut last = self.last.lock().await;
        if let Some(answered) = last.filter(|it| it.began > asked) {
            return answered.answer;
        }
        // The pause comes first, so that probes which hang up cannot raise the rate.
        sleep(PAUSE).await;
        let began = Instant::now();
        let answer = check.await;
        *last = Some(Answered { began, answer });
        answer
    }
}

/// Whether the cluster would keep its quorums without this node and the others of its process, whose peer addresses are the keys
/// of `folders`. `None`: this cluster cannot check.
pub(crate) async fn check_own_stop(
    backend: &dyn Backend,
    folders: &BTreeMap<String, String>,
) -> Option<bool> {
    let status = backend.status(false).await;
    if FeatureLevel::new(status.feature_level) < FeatureLevel::MERGE {
        return None;
    }
    let own = status
        .nodes
        .into_iter()
        .filter(|node| node.node_id == status.node_id || folders.contains_key(&node.peer_address));
    let check = v1::Check { stopping: own.map(|node| node.node_id).collect(), within_ms: EVIDENCE_MS };
    let deadline = Instant::now() + WAIT_MAX;
    loop {
        let Ok(result) = backend.check(&check).await else { return Some(false) };
        let result = result?;
        if result.pending.is_empty() || !result.obstacles.is_empty() || Instant::now() >= deadline {
            return Some(result == v1::CheckResult::default());
        }
        sleep(PAUSE).await;
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use futures_util::future::{join, join_all};
    use tokio::time::timeout;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn concurrent_probes_share_one_check_and_dropped_ones_start_none() {
        let shared = SharedCheck::default();
        let checks = Cell::new(0);
        let check = async || {
            checks.set(checks.get() + 1);
            sleep(PAUSE).await;
            true
        };
        assert_eq!(join_all((0..100).map(|_| shared.ask(check()))).await, [true; 100]);
        assert_eq!(checks.get(), 1);
        for _ in 0..100 {
            timeout(PAUSE / 2, shared.ask(check())).await.unwrap_err();
        }
        assert_eq!(checks.get(), 1);
    }

    #[tokio::test(start_paused = true)]
    async fn a_probe_gets_no_answer_from_a_check_that_began_before_it() {
        let shared = SharedCheck::default();
        let is_safe = Cell::new(true);
        let check = async || {
            let answer = is_safe.get();
            sleep(10 * PAUSE).await;
            answer
        };
        let late = async {
            sleep(5 * PAUSE).await;
            is_safe.set(false);
            shared.ask(check()).await
        };
        assert_eq!(join(shared.ask(check()), late).await, (true, false));
    }
}
