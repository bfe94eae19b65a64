//! Builds the npm package: the wasm core (cargo, wasm-bindgen, wasm-opt) and the TypeScript around it.
//!
//! `wasm-bindgen` runs as a library and `wasm-opt` comes from npm, so that nothing need be installed by hand except
//! rustup's wasm target and Node.js. Debian's own wasm-opt damages the tables that wasm-bindgen makes.

use std::path::{Path, PathBuf};
use std::process::Command;

use holdfast_tests::place;
use walrus::ir::Unreachable;
use walrus::{FunctionKind, Module, ModuleConfig};
use wasm_bindgen_cli_support::Bindgen;

/// The target that the core is built for.
const TARGET: &str = "wasm32-unknown-unknown";

/// What `wasm-opt` may use: what every browser of the last years has, and no more. Never `--all-features`, which
/// emits instructions that no browser accepts.
const WASM_FEATURES: [&str; 7] = [
    "--enable-simd",
    "--enable-bulk-memory",
    "--enable-sign-ext",
    "--enable-mutable-globals",
    "--enable-nontrapping-float-to-int",
    "--enable-reference-types",
    "--enable-multivalue",
];

/// Parts of the mangled names of the standard library's functions that only format a message and panic.
const PANICS: [&str; 6] = [
    "4core9panicking",
    "4core6option13unwrap_failed",
    "4core6option13expect_failed",
    "4core6result13unwrap_failed",
    "4core5slice5index16slice_index_fail",
    "20copy_from_slice_impl17len_mismatch_fail",
];

/// Builds `client-wasm/js/dist` in `repository`: the npm package, ready to be packed. Installs the package's own
/// build tools (from its lock file) when they are not there.
pub(crate) fn build_wasm(repository: &Path) -> Result<(), String> {
    let js = repository.join("client-wasm/js");
    let module = build_core(repository)?;
    install_npm(&js)?;
    let generated = js.join("src/generated");
    let this = repository.join("xtask/src/wasm.rs");
    unless_fresh(
        &generated.join("core_bg.wasm"),
        &[module.clone(), this, js.join("package-lock.json")],
        || {
            bind(&module, &generated)?;
            optimise(&js, &generated.join("core_bg.wasm"))
        },
    )?;
    let inputs = ["src", "build.mjs", "tsconfig.json", "tsconfig.types.json", "../../proto/proto"]
        .map(|name| js.join(name));
    unless_fresh(&js.join("dist"), &inputs, || run(Command::new("node").arg("build.mjs").current_dir(&js)))
}

/// Runs `build` unless it last succeeded after the latest change to `output` and `inputs`, which may be folders.
pub(crate) fn unless_fresh(
    output: &Path,
    inputs: &[PathBuf],
    build: impl FnOnce() -> Result<(), String>,
) -> Result<(), String> {
    let name = output.strip_prefix(place::repository()).unwrap_or(output).to_string_lossy().replace('/', "-");
    let stamp = crate::workspace::target()?.join(name).with_extension("stamp");
    let changed = |path: &Path| {
        walkdir::WalkDir::new(path)
            .into_iter()
            .filter_entry(|entry| entry.file_name() != "node_modules")
            .filter_map(|entry| entry.ok()?.metadata().ok()?.modified().ok())
            .max()
    };
    let built = changed(&stamp);
    if output.exists() && changed(output) <= built && inputs.iter().all(|input| changed(input) <= built) {
        return Ok(());
    }
    build()?;
    std::fs::write(&stamp, "built\n").map_err(|error| format!("{}: {error}", stamp.display()))
}

/// Installs what a folder's package-lock.json names, when it is not there or is older than the lock file.
pub(crate) fn install_npm(folder: &Path) -> Result<(), String> {
    let modified = |path: PathBuf| path.metadata().and_then(|meta| meta.modified()).ok();
    let lock = modified(folder.join("package-lock.json"));
    let installed = modified(folder.join("node_modules/.package-lock.json"));
    if installed.is_some() && installed >= lock {
        return Ok(());
    }
    run(Command::new("npm").args(["ci", "--no-fund", "--no-audit"]).current_dir(folder))
}

/// Runs a command; an error says which one, and what to install when it is not there.
pub(crate) fn run(command: &mut Command) -> Result<(), String> {
    let name = command.get_program().to_string_lossy().into_owned();
    match command.status() {
        Ok(status) if status.success() => Ok(()),
        Ok(status) => Err(format!("`{name}` failed ({status}): see its messages above")),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
            Err(format!("`{name}` is not installed. For node and npm: install Node.js 26 or later"))
        }
        Err(error) => Err(format!("`{name}` could not be started: {error}")),
    }
}

/// Compiles the core; the module's path.
fn build_core(repository: &Path) -> Result<PathBuf, String> {
    // Harmless where the target is there already, and where Rust does not come from rustup (then cargo says so).
    let _ = Command::new("rustup").args(["target", "add", TARGET]).current_dir(repository).status();
    // Beside what .cargo/config.toml sets: without it the module would name the builder's folders.
    let home = std::env::var("CARGO_HOME").or_else(|_| std::env::var("HOME").map(|home| home + "/.cargo"));
    let remap = home.map_or(String::new(), |home| format!("--remap-path-prefix={home}/registry/src="));
    run(place::cargo()
        .env("CARGO_TARGET_WASM32_UNKNOWN_UNKNOWN_RUSTFLAGS", remap)
        .args(["build", "--package", "holdfast-wasm", "--profile", "wasm", "--target", TARGET])
        .current_dir(repository))?;
    let folder =
        std::env::var_os("CARGO_TARGET_DIR").map_or_else(|| repository.join("target"), PathBuf::from);
    Ok(folder.join(TARGET).join("wasm/holdfast_wasm.wasm"))
}

/// Makes `core.js`, `core.d.ts` and `core_bg.wasm` in `generated`.
fn bind(module: &Path, generated: &Path) -> Result<(), String> {
    let mut bindgen = Bindgen::new();
    bindgen
        .input_module("core", with_bare_panics(module)?)
        .out_name("core")
        .web(true)
        .and_then(|bindgen| {
            bindgen
                .typescript(true)
                .remove_name_section(true)
                .remove_producers_section(true)
                // The package has loaders of its own: the default path would make bundlers emit a second copy.
                .omit_default_module_path(true)
                // A trapped instance is replaced by a new one.
                .reset_state_function(true)
                .generate(generated)
        })
        .map_err(|error| format!("wasm-bindgen: {error:#}"))
}

/// The core's panic handler traps without reading its message. Trapping at once does the same, and lets `wasm-opt` drop the
/// code that prepares each message.
fn with_bare_panics(path: &Path) -> Result<Module, String> {
    let mut config = ModuleConfig::new();
    config.generate_name_section(false).generate_producers_section(false);
    let mut module = config.parse_file(path).map_err(|error| format!("{}: {error:#}", path.display()))?;
    for function in module.funcs.iter_mut() {
        let panics = function.name.as_ref().is_some_and(|name| PANICS.iter().any(|part| name.contains(part)));
        if let (true, FunctionKind::Local(body)) = (panics, &mut function.kind) {
            let entry = body.entry_block();
            body.block_mut(entry).instrs = vec![(Unreachable {}.into(), Default::default())];
        }
    }
    Ok(module)
}

/// Makes the module smaller, in place.
fn optimise(js: &Path, module: &Path) -> Result<(), String> {
    let wasm_opt = js.join("node_modules/binaryen/bin/wasm-opt");
    run(Command::new("node")
        .arg(wasm_opt)
        .args(["-Oz", "--converge", "--strip-debug", "--strip-producers", "--strip-target-features"])
        .args(WASM_FEATURES)
        .arg(module)
        .arg("-o")
        .arg(module))
}
