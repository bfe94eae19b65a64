//! The settings for restoring redundancy.

use std::time::Duration;

use holdfast_core::background::{RATE_MIN, REPAIR_RATE_DEFAULT};

use super::check::{ConfigError, in_range, wrong};
use super::input::SettingsInput;

const DIRECT_REPAIR_S_DEFAULT: u32 = 3600;
const DIRECT_REPAIR_S_MAX: u32 = 31_536_000;

/// How lost replicas are rebuilt.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct RepairSettings {
    /// The bytes per second below which repair does not yield to clients.
    pub rate: u64,
    /// A new disk that would take longer to restore redundancy waits until the other disks have done so.
    pub direct_max: Duration,
}

impl Default for RepairSettings {
    fn default() -> Self {
        Self { rate: REPAIR_RATE_DEFAULT, direct_max: Duration::from_secs(DIRECT_REPAIR_S_DEFAULT.into()) }
    }
}

impl RepairSettings {
    pub(super) fn check(input: &SettingsInput) -> Result<Self, ConfigError> {
        let rate = input.repair_rate.map_or(REPAIR_RATE_DEFAULT, |count| count.0);
        if rate < RATE_MIN {
            return Err(wrong(
                "repair-rate is below 8Mi, which even rebalancing gets: to limit all copying, set copy-rate",
            ));
        }
        if input.repair_rate.is_some() && input.copy_rate.is_some_and(|limit| limit.0 < rate) {
            return Err(wrong(
                "repair-rate is above copy-rate, which limits repair too: lower it, or raise copy-rate",
            ));
        }
        let range = 0..=DIRECT_REPAIR_S_MAX;
        let direct_s = in_range("direct-repair-s", input.direct_repair_s, DIRECT_REPAIR_S_DEFAULT, range)?;
        Ok(Self { rate, direct_max: Duration::from_secs(direct_s.into()) })
    }
}
