//! What every registry backend promises, run against the embedded one and a real etcd; and what only one of them has.

mod embedded;
mod etcd;
mod etcd_process;
