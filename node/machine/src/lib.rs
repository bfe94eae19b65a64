//! The process on one machine: a node for each disk, and its member of etcd. It works on the real system, so the simulator runs
//! only the nodes beneath it.

mod abandoned;
mod acme_state;
mod disk;
mod disks;
#[cfg(feature = "etcd")]
mod etcd;
mod folder;
mod index_dir;
mod launch;
mod marker;
mod node;
mod own_folder;
mod redirect_port;
mod reload;
mod replace_file;
mod rewrap;

pub use folder::FolderCommand;
pub use launch::run_node;
pub use marker::DiskCommand;
pub use replace_file::replace_file;
