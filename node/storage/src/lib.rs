//! What a node keeps on its disk: registers in [`store`], the bytes of large objects in [`uploads`]. Neither uses the
//! other, and neither knows of other nodes.

mod checksums;
mod disk;
mod key;
mod large_body;
pub mod store;
pub mod uploads;

pub use disk::is_disk_full;
pub use key::{name_of, storage_key};
pub use large_body::{LargeBody, Proved};
