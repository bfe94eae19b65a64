//! Limits in both directions: pictures load on a slow link, and one account's floods leave the others served.

use std::process::Command;

use holdfast_tests::place;

use crate::scale::choose;
use crate::scene::run;

#[test]
fn chromium_shows_private_pictures_on_a_slow_link() {
    play("tests/browser/pictures.mjs");
}

#[test]
fn a_flood_of_any_route_leaves_other_users_served() {
    play("tests/limits/flood.mjs");
}

#[test]
fn resized_pictures_match_sharps_and_leave_other_requests_served() {
    play("tests/images/run.mjs");
}

fn play(path: &str) {
    let mut script = Command::new("node");
    script.args([path, "--node"]).arg(place::node_binary().unwrap());
    println!("{}", run(script.args(choose(None, Some("--full"))).current_dir(place::repository())));
}
