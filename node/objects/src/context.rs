//! Who makes a request, and how long it may take.

use std::time::Duration;

use tokio::time::Instant;

use crate::principal::Principal;

/// What a request without a deadline of its own gets.
pub const DEADLINE_DEFAULT: Duration = Duration::from_secs(10);
/// No request may hold the node's attention longer.
pub const DEADLINE_MAX: Duration = Duration::from_secs(60);

/// Accompanies every call of the two APIs.
#[derive(Clone, Debug)]
pub struct RequestContext {
    /// The caller.
    pub principal: Principal,
    /// When the call gives up.
    pub deadline: Instant,
}

impl RequestContext {
    /// With [`DEADLINE_DEFAULT`], from now.
    pub fn new(principal: Principal) -> Self {
        Self { principal, deadline: Instant::now() + DEADLINE_DEFAULT }
    }

    /// The same caller with another deadline.
    pub fn until(&self, deadline: Instant) -> Self {
        Self { deadline, ..self.clone() }
    }

    /// For the next step of a transfer, which has no deadline as a whole.
    pub fn renewed(&self) -> Self {
        self.until(Instant::now() + DEADLINE_DEFAULT)
    }
}

/// The deadline of one step of a longer job.
pub(crate) fn soon() -> Instant {
    Instant::now() + DEADLINE_DEFAULT
}
