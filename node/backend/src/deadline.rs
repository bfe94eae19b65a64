//! How long a call of the backend may take.

use std::time::Duration;

use tokio::time::Instant;

/// What a request without a deadline of its own gets.
pub const DEADLINE_DEFAULT: Duration = Duration::from_secs(10);

/// No request may hold the node's attention longer.
pub const DEADLINE_MAX: Duration = Duration::from_secs(60);

/// The deadline of one step of a longer job.
pub fn soon() -> Instant {
    Instant::now() + DEADLINE_DEFAULT
}
