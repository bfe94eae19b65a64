//! The decisions of a mirror and a restore: the steps for one key, which losses are allowed, and how settings merge.

mod crossed;
mod deletes;
mod epoch;
mod evidence;
mod held;
mod losses;
pub mod merge;
mod pending;
mod plan;

pub use crossed::Crossed;
pub use deletes::DeleteBudget;
pub use epoch::{Epoch, Fence, Tenure};
pub use evidence::{Doomed, Evidence, Revision, Synced, Trace};
pub use held::{
    CopyId, CopyView, HeldDelete, HeldIndex, HeldReplay, KeyView, Logged, Look, Successor, needs_marker,
};
pub use losses::{Circumstances, Hold, Loss, Losses};
pub use pending::Pending;
pub use plan::{Likeness, Removals, Step, plan, rebuild_start, take_hiding};
