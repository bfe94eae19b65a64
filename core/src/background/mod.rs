//! How fast a node does what no client waits for: copying what it lacks, and reading again what it has.
//!
//! Both must give way to clients, and both must end. Nothing here bears on safety.

mod amount;
mod foreground;
mod scrub;
mod throttle;

pub use amount::Amount;
pub use foreground::{Foreground, Strain};
pub use scrub::scrub_rest;
pub use throttle::{CopyTime, RATE_MIN, REPAIR_RATE_DEFAULT, Throttle, copy_time, repair_time};
