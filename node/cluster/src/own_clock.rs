//! Whether this node trusts its wall clock. After a jump it takes no part in expiry and locks, until a peer's clock agrees or an
//! operator confirms it.

use std::time::Duration;

use holdfast_core::versions::{SKEW_MS_MAX, UNIX_MS_MIN, unexplained_ms};
use node_env::{Env, Workers, checked_file, on_disk};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

/// The last trusted reading, in Unix milliseconds. Without it any clock is trusted.
const FILE: &str = "clock";
const ACCEPT_FILE: &str = "accept-clock";
const LOOK_EVERY: Duration = Duration::from_secs(5);
const STORE_EVERY_MS: u64 = 3_600_000;

/// What an operator does about a jump.
pub const CLOCK_REMEDY: &str =
    "correct the clock or, if it is right, create the file accept-clock in the node's data directory";

/// This node's wall clock.
pub struct OwnClock {
    env: Env,
    /// The last trusted reading, and since when this process has it.
    trusted: Mutex<(u64, Instant)>,
}

impl OwnClock {
    pub(crate) fn open(env: Env) -> Self {
        let stored =
            checked_file::read(&*env.disk, FILE, 64).ok().flatten().and_then(|text| text.parse().ok());
        Self { env, trusted: Mutex::new((stored.unwrap_or(0), Instant::now())) }
    }

    /// Its Unix milliseconds. Errors with how far it has jumped.
    pub fn read(&self) -> Result<u64, u64> {
        let (unix_ms, (trusted, since)) = (self.env.ambient.unix_ms(), *self.trusted.lock());
        unexplained_ms(unix_ms, trusted, since.elapsed().as_millis() as u64).map_or(Ok(unix_ms), Err)
    }

    /// The worker. `offset_ms`: the distance to the nearest trusted clock of a peer.
    pub(crate) async fn run(&self, offset_ms: impl Fn() -> Option<u64>) {
        let (mut stored, mut has_warned) = (self.trusted.lock().0, false);
        loop {
            let is_confirmed = self.read().is_err()
                && (on_disk(&self.env, |disk| disk.remove(ACCEPT_FILE).is_ok()).await
                    || offset_ms().is_some_and(|offset_ms| offset_ms <= SKEW_MS_MAX));
            Workers::did("checked the clock");
            match if is_confirmed { Ok(self.env.ambient.unix_ms()) } else { self.read() } {
                Ok(unix_ms @ UNIX_MS_MIN..) => {
                    *self.trusted.lock() = (unix_ms, Instant::now());
                    if std::mem::take(&mut has_warned) {
                        tracing::info!("the clock is trusted again");
                    }
                    if unix_ms.abs_diff(stored) >= STORE_EVERY_MS {
                        stored = unix_ms;
                        self.store(unix_ms).await;
                    }
                }
                Err(jump_ms) if !std::mem::replace(&mut has_warned, true) => {
                    let hours = jump_ms / 3_600_000;
                    tracing::warn!(
                        hours,
                        "the clock has jumped ahead, so it ends no lock and expires nothing: {CLOCK_REMEDY}"
                    );
                }
                _ => {}
            }
            sleep(LOOK_EVERY).await;
        }
    }

    /// Also removes a confirmation that was not needed, which would otherwise cover a later jump.
    async fn store(&self, unix_ms: u64) {
        let written = on_disk(&self.env, move |disk| {
            drop(disk.remove(ACCEPT_FILE));
            checked_file::write(disk, FILE, &unix_ms.to_string())
        });
        if let Err(error) = written.await {
            tracing::debug!(%error, "cannot store the time");
        }
    }
}
