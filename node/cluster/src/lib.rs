//! A node's place in the cluster: the [`registry`], the [`peer`] transport, and the [`ClusterView`] that follows from
//! them. Knows nothing of objects.

mod kept_view;
mod layouts;
pub mod peer;
mod peers;
pub mod registry;
mod view;

pub use layouts::{Cluster, is_forked, is_outdated, no_layout};
pub use peers::Peers;
pub use view::ClusterView;
