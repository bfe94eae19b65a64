//! Which nodes hold which partition.
//!
//! Planning goes in steps, each in its file: how many replicas every node should hold (`targets`), which ones
//! (`assign`), and who leads each partition (`leaders`). Only `targets` looks at capacity and zones. The first layout
//! (`plan`) is made from nothing; a change of one (`change`) copies at most 1.1 times the least that its targets
//! allow (`fewest`, `reroute`), and is carried out in `waves`. `zones` tells which changes bring copies together.
//! Where the registry has forgotten a layout and holds another one instead, `fork` makes
//! one that follows both. Where most copies of something are gone for good, `loss` goes on with those that are left.
//! `restore` keeps layouts from data folders that are older than they are. `repair` decides when an absent node is given
//! up, `spread` whether its replacement waits for that repair, and `stop` whether nodes may be stopped.
//! `conversion` turns erasure coding on and off.

mod assign;
mod change;
mod conversion;
mod fewest;
mod fork;
mod index_sharing;
mod layout;
mod leaders;
mod loss;
mod plan;
mod rendezvous;
mod repair;
mod reroute;
mod restore;
mod risk;
mod spread;
mod stop;
mod survival;
mod targets;
mod waves;
mod zones;

pub use change::{has_majority, next_layout, next_layout_sparing};
pub use conversion::{Conversion, PartitionBytes, SpacePlan, check_code, first_coded_layout};
pub use index_sharing::IndexSharing;
pub use layout::{Layout, Leaving, Member, PartitionLayout};
pub use loss::Loss;
pub use plan::{PlanError, REPLICATION_MAX, first_layout};
pub use repair::{Hold, Repair, receivable_bytes};
pub use restore::Restore;
pub use risk::{Placements, Risk, Space};
pub use spread::RepairPace;
pub use stop::{ClockSpan, Occupant, Window};
pub use survival::Survival;
pub use waves::WAVE_DEFAULT;
pub use zones::{Crowding, keep_zones_apart};
