//! Shell completion. The manual's snippets are run in `tests/docs`, and `npx` in `tests/install`.

use std::process::Command;

use holdfast_tests::place;

use crate::scene::run;

#[test]
fn bash_completes_a_subcommand() {
    let complete = r#"eval "$("$0" completions bash)"; COMP_WORDS=(node cluster sta); COMP_CWORD=2
        _node node sta cluster; echo "${COMPREPLY[@]}""#;
    assert_eq!(
        run(Command::new("bash").args(["-c", complete]).arg(place::node_binary().unwrap())).trim(),
        "status"
    );
}
