//! Who makes a request, and how long it may take.

use node_backend::deadline::DEADLINE_DEFAULT;
use tokio::time::Instant;

use crate::principal::Principal;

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
