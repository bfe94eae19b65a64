//! The memory and the limits that the nodes of one process share.

use std::sync::Arc;

use holdfast_core::memory::Memory;
use node_access::UserLimits;
use node_access::admission::Budgets;
use node_access::admission::limiter::Limiter;
use node_env::Blocking;

use crate::images::{ImageSettings, Images};

/// For [`crate::ObjectApi::sharing`]. Cheap to clone.
#[derive(Clone)]
pub struct Resources {
    pub(crate) budgets: Budgets,
    pub(crate) limiter: Arc<Limiter>,
    pub(crate) images: Arc<Images>,
    pub(crate) blocking: Blocking,
}

impl Resources {
    /// Without `limits`, access is not enforced.
    pub fn new(
        memory: Memory,
        limits: Option<UserLimits>,
        images: ImageSettings,
        blocking: Blocking,
    ) -> Self {
        let budgets = Budgets::within(memory, limits.is_some());
        Self {
            limiter: Arc::new(Limiter::new(limits.unwrap_or_default(), budgets.queue.clone())),
            budgets,
            images: Arc::new(Images::new(images, memory, blocking)),
            blocking,
        }
    }
}
