//! A node's place in the cluster: the [`registry`], the [`peer`] transport, and the [`ClusterView`] that follows from
//! them. Knows nothing of objects.

mod kept_view;
mod layouts;
mod own_clock;
mod pacer;
pub mod peer;
mod peers;
pub mod registry;
mod reports;
mod restore;
mod view;

pub use layouts::{Cluster, HasVoted, is_forked, is_outdated, no_layout};
pub use own_clock::{CLOCK_REMEDY, OwnClock};
pub use pacer::{CopyPacer, CopyRates, Purpose};
pub use peers::Peers;
pub use reports::{PeerReports, in_ms};
pub use restore::{check_restored, is_foreign, stored_layout};
pub use view::{ClusterView, host_of};
