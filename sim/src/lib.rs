//! The simulator: whole clusters of real nodes and real clients in one process, on a simulated network, clock, disk and
//! registry, broken on purpose. One seed decides everything; the same seed gives the same trace in another process.
//!
//! An application's own test starts a cluster and breaks it like this:
//!
// Not in every build: the copy of the sources with planted bugs has no tests.
#![cfg_attr(doc, doc = concat!("```\n", include_str!("../tests/integration/an_application.rs"), "```"))]
//!
//! `docs/simulation.md` tells what is simulated, and how to explore, replay and shrink.
//!
//! * [`hosts`]: a cluster inside an ordinary `turmoil::Sim`. The other modules run only on Linux.
//! * [`world`]: hosts, links, power: what a scenario does.
//! * [`plan`], [`faults`], [`workload`]: random runs, written out. [`run`](mod@run) carries one out.
//! * [`farm`], [`isolate`]: runs and scenarios in processes of their own.
//! * [`shrink`](mod@shrink), [`played`], [`report`]: what is left of a failure, and its page.
//! * [`hooks`]: time and randomness of the operating system, as the seed says.
//! * [`real_world`]: it is out of bounds.
//! * [`history`], [`checks`]: what clients saw, and whether it can be.
//! * [`disk`], [`ambient`], [`registry`]: the world of a node, as parameters.
//! * [`oracles`]: whether what nodes do can be, checked across all of them.
//! * [`excuses`]: how often the oracles look away.
//! * [`tally`]: which callers and refusals have occurred.
//! * [`reach`]: whether what can happen in the product's code has happened.
//! * [`mutants`]: planted bugs, and whether all of this finds them.
//! * [`relayout`]: layouts that may follow one another.

mod actors;
pub mod ambient;
mod audit;
mod availability;
mod browser;
pub mod checks;
pub mod cli;
pub mod client;
pub mod cluster_node;
pub mod excuses;
pub mod farm;
pub mod faults;
mod finale;
pub mod fired;
pub mod history;
pub mod hooks;
mod host;
pub mod hosts;
pub mod isolate;
mod lone_store;
pub mod mutants;
mod net;
mod next_version;
pub mod oracles;
mod panics;
mod picture;
pub mod plan;
pub mod played;
pub mod reach;
pub mod real_world;
pub mod receiver;
pub mod registry;
pub mod relayout;
mod released;
pub mod report;
pub mod run;
pub mod shrink;
pub mod sum;
pub mod tally;
pub mod trace;
mod troubles;
mod two_sites;
mod upkeep;
pub mod workload;
pub mod world;

pub use browser::web::Doubled;
pub use client::SimClient;
pub use history::History;
pub use net::LinkOptions;
pub use oracles::Oracles;
pub use random::Random;
pub use sim_disk::{disk, random};
pub use world::{Job, Mode, World, WorldOptions};
