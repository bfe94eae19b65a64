//! A hook's undelivered events are ordinary registers in the reserved bucket: `events/HOOK/STATE/ID`.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;

use super::{EventId, HookId};
use crate::ids::{ObjectName, SYSTEM_BUCKET};

/// Begins the keys of all queues.
pub const QUEUES: &str = "events/";
const WAIT: &str = "wait";

/// The pending or the failed deliveries of one hook.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Queue {
    /// Whose.
    pub hook: HookId,
    /// They wait for an operator.
    pub is_failed: bool,
}

/// When an entry is due. It is in the entry's metadata, so that scans need no bodies.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Wait {
    /// When the wait began.
    pub since_unix_ms: u64,
    /// Its length.
    pub ms: u64,
}

impl Queue {
    /// The pending deliveries of a hook.
    pub fn pending(hook: HookId) -> Self {
        Self { hook, is_failed: false }
    }

    /// The failed ones.
    pub fn failed(hook: HookId) -> Self {
        Self { hook, is_failed: true }
    }

    /// `None`: the register is no entry of a queue.
    pub fn of(name: &ObjectName) -> Option<(Self, EventId)> {
        (name.bucket.as_str() == SYSTEM_BUCKET).then(|| Self::of_key(name.key.as_str()))?
    }

    /// The same, of a key in the reserved bucket.
    pub fn of_key(key: &str) -> Option<(Self, EventId)> {
        let (hook, rest) = key.strip_prefix(QUEUES)?.split_once('/')?;
        let (hook, (state, id)) = (HookId(u64::from_str_radix(hook, 16).ok()?), rest.split_once('/')?);
        let queue = [Self::pending(hook), Self::failed(hook)].into_iter().find(|it| it.state() == state)?;
        Some((queue, id.parse().ok()?))
    }

    /// `pending` or `failed`.
    pub fn state(self) -> &'static str {
        if self.is_failed { "failed" } else { "pending" }
    }

    /// Begins the keys of its entries.
    pub fn prefix(self) -> String {
        format!("{QUEUES}{:016x}/{}/", self.hook.0, self.state())
    }

    /// The register of one entry.
    pub fn entry(self, id: EventId) -> ObjectName {
        ObjectName::new(SYSTEM_BUCKET, &format!("{}{id}", self.prefix())).expect("it is short and plain")
    }
}

impl Wait {
    /// From an entry's metadata.
    pub fn of(metadata: &BTreeMap<String, String>) -> Self {
        let parsed = || {
            let (since, ms) = metadata.get(WAIT)?.split_once('+')?;
            Some(Self { since_unix_ms: since.parse().ok()?, ms: ms.parse().ok()? })
        };
        parsed().unwrap_or_default()
    }

    /// As an entry's metadata.
    pub fn to_metadata(self) -> BTreeMap<String, String> {
        [(WAIT.into(), format!("{}+{}", self.since_unix_ms, self.ms))].into()
    }

    /// Never more than its length, however wrong a clock is.
    pub fn left_ms(self, now_unix_ms: u64) -> u64 {
        self.ms.saturating_sub(now_unix_ms.saturating_sub(self.since_unix_ms))
    }
}
