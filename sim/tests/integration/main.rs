//! What the simulator promises, and what the store promises in it. One program: it is linked once, and its tests share
//! both processors to the end.

#![cfg(target_os = "linux")]
#![allow(clippy::unwrap_used, reason = "a test stops at what it did not expect")]

mod a_cloned_node_never_votes;
mod a_healthy_majority_serves_through_every_node;
mod a_lost_leader_is_replaced;
mod a_lost_quorum_is_named;
mod a_narrow_uplink_is_shared;
mod a_pause_keeps_nobody_waiting;
/// The example of the library's front page.
mod an_application;
mod coded_clusters;
mod coded_multipart;
mod cut_off_nodes_cost_no_operation;
mod deleted_keys_cost_little;
mod deleted_keys_stay_deleted;
mod disk_faults;
mod events_outlast_their_receiver;
mod everything_is_drawn;
mod excuses;
mod expiry_rests;
mod explore;
mod health_is_true;
mod lagging_replicas_keep_versions;
mod large_clusters;
mod large_objects_come_whole_and_once;
mod machines;
mod many_with_one_call;
mod most_copies_lost;
mod moves;
mod multipart_completes_once;
mod nodes_serve_without_the_registry;
mod on_turmoil;
mod one_wrong_clock;
mod operators_at_once;
mod quotas_hold;
mod registry_contract;
mod registry_faults;
mod registry_on_any_network;
mod report;
mod rotation;
mod secured;
mod seeds;
mod slow_lines;
mod starts_do_not_grow;
mod the_network_is_as_real_ones;
mod the_real_world_is_out_of_bounds;
mod time_and_randomness_are_simulated;
mod watches_converge;
mod what_damage_takes_comes_back;
