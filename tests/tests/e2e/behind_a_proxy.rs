//! Chromium and the command line through a real nginx and a shaped link. The scenarios are in `tests/browser`.

use std::process::Command;

use holdfast_tests::place;

use crate::scale::choose;
use crate::scene::run;

#[test]
fn uploads_work_on_a_slow_link_and_through_nginx() {
    let mut script = Command::new("node");
    script.args(["tests/browser/proxy.mjs", "--node"]).arg(place::node_binary().unwrap());
    println!("{}", run(script.args(choose(None, Some("--full"))).current_dir(place::repository())));
}
