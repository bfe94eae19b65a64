//! Runs test steps at the lowest priority beside the others, which wait for timers and slow links a third of their time.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

/// Another `xtask test`, with a build folder of its own: cargo locks the usual one.
pub(crate) struct Background {
    child: Child,
    log: PathBuf,
}

impl Background {
    pub(crate) fn start(steps: &[&str], target: &Path) -> io::Result<Self> {
        fs::create_dir_all(target)?;
        let log = target.join("output.log");
        let output = File::create(&log)?;
        let child = Command::new("nice")
            .args(["-n", "19"])
            .arg(std::env::current_exe()?)
            .arg("test")
            .args(steps)
            .env("CARGO_TARGET_DIR", target)
            .stdin(Stdio::null())
            .stdout(output.try_clone()?)
            .stderr(output)
            .spawn()?;
        Ok(Self { child, log })
    }

    /// Waits for its end. Errors if a step has failed, and shows the output then.
    pub(crate) fn finish(mut self) -> io::Result<()> {
        let status = self.child.wait()?;
        if status.success() {
            return Ok(());
        }
        io::stdout().write_all(&fs::read(&self.log)?)?;
        Err(io::Error::other(format!("they ended with {status}")))
    }
}
