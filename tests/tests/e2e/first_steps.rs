//! What a new user does first: the manual's snippets, `npx`, shell completion.

use std::process::Command;

use holdfast_tests::place;

use crate::scene::{run, script};

#[test]
fn the_snippets_and_links_of_the_manual_work() {
    script("tests/docs/run.mjs", "--binary");
}

#[test]
fn npx_starts_a_store_from_the_tarballs() {
    script("tests/install/npm-server.mjs", "--binary");
}

#[test]
fn bash_completes_a_subcommand() {
    let complete = r#"eval "$("$0" completions bash)"; COMP_WORDS=(node cluster sta); COMP_CWORD=2
        _node node sta cluster; echo "${COMPREPLY[@]}""#;
    assert_eq!(
        run(Command::new("bash").args(["-c", complete]).arg(place::node_binary().unwrap())).trim(),
        "status"
    );
}
