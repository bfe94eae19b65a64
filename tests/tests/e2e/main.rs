//! The promises that only real processes can keep: nodes that are killed, frozen and restarted, an etcd that goes
//! away, a browser that reads what the command line wrote. One file for each.
//!
//! `cargo xtask test` runs their short forms; `HOLDFAST_FULL=1` takes the durations, rounds and sizes of
//! the promises themselves. What they measure is printed, not asserted: the machine may be busy.

#![allow(clippy::unwrap_used, reason = "all of this program is tests: a scene that cannot go on ends")]

mod acknowledged_writes_survive_kill_of_all;
mod architecture;
mod bad_input;
mod bad_start;
mod bad_uploads;
mod browser_and_cli;
mod changing_objects;
mod cloned_node;
mod command_line;
mod create_and_swap_races;
mod etcd_outage;
mod etcd_setup;
mod every_rpc;
mod failure_report;
mod first_steps;
mod flipped_bits;
mod footprint;
mod full_disks;
mod grow_and_shrink;
mod http_conventions;
mod kill_and_freeze;
mod large_by_command_line;
mod large_by_streams;
mod large_in_browser;
mod large_objects;
mod load;
mod many_calls;
mod most_copies_lost;
mod operators_commands;
mod real_files;
mod released_data;
mod scale;
mod scene;
mod secured;
mod settings_and_signals;
mod watch;
mod what_operators_watch;
mod wrong_bytes_on_the_line;
