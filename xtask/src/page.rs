//! Builds the console: plain static files that a node serves at `/`.

use std::path::Path;
use std::process::Command;

use crate::wasm::{build_wasm, install_npm, run, unless_fresh};

/// Builds `client-wasm/page/dist` in `repository`, and first the npm package that it uses.
pub(crate) fn build_page(repository: &Path) -> Result<(), String> {
    build_wasm(repository)?;
    let page = repository.join("client-wasm/page");
    install_npm(&page)?;
    unless_fresh(&page.join("dist"), &[page.clone(), repository.join("client-wasm/js/dist")], || {
        run(Command::new("node").arg("build.mjs").current_dir(&page))
    })
}
