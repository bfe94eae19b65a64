//! `cargo xtask dist`: the packages of a release, for this machine's platform.

use std::error::Error;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::{Command, Stdio};

use clap::Args;

use crate::build::{self, run};
use crate::install;
use crate::workspace::{self, repository};

const VERSION: &str = env!("CARGO_PKG_VERSION");
const NOTICES: &str = "THIRD-PARTY-NOTICES";

/// Each shell, its script's name, and the folder below `/usr/share` where Debian looks for it.
const COMPLETIONS: [(&str, &str, &str); 3] = [
    ("bash", "holdfast.bash", "bash-completion/completions"),
    ("zsh", "_holdfast", "zsh/vendor-completions"),
    ("fish", "holdfast.fish", "fish/vendor_completions.d"),
];

type Result<T = (), E = Box<dyn Error>> = std::result::Result<T, E>;

/// What `cargo xtask dist` takes.
#[derive(Args)]
pub(crate) struct DistArguments {
    /// Then install each package, and the last commit from its git URL, in empty folders, and do a put and a get
    #[arg(long)]
    check: bool,
    /// The cargo profile of the binary; `release` skips link-time optimization
    #[arg(long, default_value = "dist", value_parser = ["dist", "release"])]
    profile: String,
}

pub(crate) fn dist(arguments: &DistArguments) -> Result<(), String> {
    install::for_build()?;
    build::page()?;
    run(&mut workspace::cargo([
        "build",
        "--locked",
        "--package",
        "holdfast-server",
        "--profile",
        &arguments.profile,
    ]))?;
    let target = workspace::target()?;
    let packages = target.join("packages");
    pack(&target.join(&arguments.profile).join("holdfast"), &packages)
        .map_err(|error| format!("packaging failed: {error}"))?;
    if arguments.check {
        run(Command::new("node")
            .arg(repository().join("tests/install/run.mjs"))
            .arg("--packages")
            .arg(packages))?;
    }
    Ok(())
}

fn pack(built: &Path, packages: &Path) -> Result {
    if packages.exists() {
        fs::remove_dir_all(packages)?;
    }
    let staging = packages.join("staging");
    let name = format!("holdfast-{VERSION}-{}", workspace::host()?);
    let archive = staging.join(&name);
    let binary = archive.join("holdfast");
    copy(built, &binary, 0o755)?;
    run(Command::new("strip").arg(&binary))?;
    for file in ["LICENSE", "README.md", "CHANGELOG.md", "SECURITY.md"] {
        copy(&repository().join(file), &archive.join(file), 0o644)?;
    }
    let generator = repository().join("client-wasm/server/notices.mjs");
    run(Command::new("node").arg(generator).arg(staging.join(NOTICES)))?;
    copy(&staging.join(NOTICES), &archive.join(NOTICES), 0o644)?;
    copy_manual(&archive.join("docs"))?;
    for (shell, file, _) in COMPLETIONS {
        let script = output(Command::new(&binary).args(["completions", shell]))?;
        write(&archive.join("completions").join(file), script.as_bytes(), 0o644)?;
    }
    run(Command::new("tar").args(["-czf", &format!("../{name}.tar.gz"), &name]).current_dir(&staging))?;
    if cfg!(target_os = "linux") && install::is_there("dpkg-deb") {
        deb(&archive, &staging.join("deb"), packages)?;
    } else {
        println!("No .deb is built: that needs Linux with dpkg-deb.");
    }
    if install::is_there("mmdebstrap") && install::is_there("podman") {
        let image = packages.join(format!("{name}.oci.tar"));
        run(Command::new(repository().join("xtask/image")).args([&binary, &archive.join(NOTICES), &image]))?;
    } else {
        println!("No image is built: that needs Linux with mmdebstrap and podman.");
    }
    let script = repository().join("client-wasm/server/pack.mjs");
    run(Command::new("node").arg(script).arg("--binary").arg(&binary).arg("--out").arg(packages))?;
    fs::remove_dir_all(staging)?;

    let mut files =
        fs::read_dir(packages)?.map(|entry| Ok(entry?.file_name())).collect::<Result<Vec<_>>>()?;
    files.sort();
    let tool: &[_] = if install::is_there("sha256sum") { &["sha256sum"] } else { &["shasum", "-a", "256"] };
    let sums = output(Command::new(tool[0]).args(&tool[1..]).args(files).current_dir(packages))?;
    println!("In {}:\n{sums}", packages.display());
    write(&packages.join("SHA256SUMS"), sums.as_bytes(), 0o644)
}

fn deb(archive: &Path, root: &Path, packages: &Path) -> Result {
    let (share, sources) = (root.join("usr/share"), repository().join("xtask/debian"));
    copy(&archive.join("holdfast"), &root.join("usr/bin/holdfast"), 0o755)?;
    copy(&archive.join("LICENSE"), &share.join("doc/holdfast/copyright"), 0o644)?;
    copy(&archive.join(NOTICES), &share.join("doc/holdfast").join(NOTICES), 0o644)?;
    copy_manual(&share.join("doc/holdfast"))?;
    for unit in ["holdfast.service", "holdfast-backup.service", "holdfast-backup.timer"] {
        copy(&archive.join("docs/deploy").join(unit), &root.join("lib/systemd/system").join(unit), 0o644)?;
    }
    for (_, file, folder) in COMPLETIONS {
        copy(&archive.join("completions").join(file), &share.join(folder).join(file), 0o644)?;
    }
    for script in ["postinst", "prerm"] {
        copy(&sources.join(script), &root.join("DEBIAN").join(script), 0o755)?;
    }
    let control = fs::read_to_string(sources.join("control"))?
        // dpkg sorts a pre-release before its release only if it has a tilde.
        .replace("{version}", &VERSION.replace('-', "~"))
        .replace("{architecture}", output(Command::new("dpkg").arg("--print-architecture"))?.trim())
        .replace(
            "{glibc}",
            output(Command::new("getconf").arg("GNU_LIBC_VERSION"))?.trim_start_matches("glibc").trim(),
        );
    write(&root.join("DEBIAN/control"), control.as_bytes(), 0o644)?;
    // The modes of the folders must not depend on the builder's umask.
    run(Command::new("chmod").args(["-R", "u=rwX,go=rX"]).arg(root))?;
    Ok(run(Command::new("dpkg-deb").args(["--root-owner-group", "-Zxz", "--build"]).args([root, packages]))?)
}

fn copy_manual(to: &Path) -> Result {
    let docs = repository().join("docs");
    for entry in
        walkdir::WalkDir::new(&docs).into_iter().filter_entry(|entry| entry.path() != docs.join("site"))
    {
        let path = entry?.into_path();
        if path.is_file() {
            copy(&path, &to.join(path.strip_prefix(&docs)?), 0o644)?;
        }
    }
    Ok(())
}

fn copy(from: &Path, to: &Path, mode: u32) -> Result {
    write(to, &fs::read(from).map_err(|error| format!("{}: {error}", from.display()))?, mode)
}

fn write(path: &Path, bytes: &[u8], mode: u32) -> Result {
    path.parent().map_or(Ok(()), fs::create_dir_all)?;
    fs::write(path, bytes)?;
    Ok(fs::set_permissions(path, fs::Permissions::from_mode(mode))?)
}

fn output(command: &mut Command) -> Result<String> {
    let output = command.stderr(Stdio::inherit()).output()?;
    if !output.status.success() {
        return Err(format!("{} ended with {}", build::describe(command), output.status).into());
    }
    Ok(String::from_utf8(output.stdout)?)
}
