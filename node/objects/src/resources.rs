//! The memory, the limits and the caches that the nodes of one process share.

use std::sync::Arc;

use holdfast_core::memory::Memory;
use node_access::UserLimits;
use node_access::admission::Budgets;
use node_access::admission::limiter::Limiter;
use node_env::Blocking;
use node_settings::store::SharedSettings;
use parking_lot::Mutex;

use crate::images::{ImageSettings, Images};
use crate::usage::{bucket_totals, meters};

/// For [`crate::ObjectApi::sharing`]. Cheap to clone.
#[derive(Clone)]
pub struct Resources {
    pub(crate) budgets: Budgets,
    pub(crate) limiter: Arc<Limiter>,
    pub(crate) images: Arc<Images>,
    pub(crate) blocking: Blocking,
    pub(crate) caches: Caches,
}

/// What the nodes of a process have read from the cluster. Whichever node needs something newer refreshes it for all.
#[derive(Clone, Default)]
pub struct Caches {
    pub(crate) settings: SharedSettings,
    pub(crate) meters: Arc<meters::Cells>,
    pub(crate) bucket_totals: Arc<Mutex<bucket_totals::State>>,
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
            caches: Caches::default(),
        }
    }

    /// The same resources with other caches.
    #[must_use]
    pub fn with_caches(self, caches: Caches) -> Self {
        Self { caches, ..self }
    }
}
