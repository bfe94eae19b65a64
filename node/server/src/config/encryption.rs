//! Reads the operator's encryption keys, from a file or from a command.

use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};
use std::{fs, thread};

use node_encryption::OperatorKeys;

use super::SettingsInput;
use super::check::{ConfigError, wrong};

const TEXT_BYTES_MAX: u64 = 16 << 10;
const COMMAND_TIMEOUT: Duration = Duration::from_secs(60);

/// Those of the settings. It remembers them there, so that the command runs once.
pub(super) fn load(input: &mut SettingsInput) -> Result<Option<OperatorKeys>, ConfigError> {
    if input.encryption_keys.is_none() {
        let own = input.data_dir.clone().unwrap_or(super::check::DATA_DIR.into());
        let folders = input.data_dirs.clone().unwrap_or(vec![own]);
        input.encryption_keys = read_keys(
            input.encryption_key_file.as_deref(),
            input.encryption_key_command.as_deref(),
            &folders,
        )
        .map_err(wrong)?;
    }
    Ok(input.encryption_keys.clone())
}

/// The keys of these data folders. `None`: neither source is given. Errors are for people, and quote no key.
pub fn read_keys(
    file: Option<&Path>,
    command: Option<&str>,
    folders: &[PathBuf],
) -> Result<Option<OperatorKeys>, String> {
    let (name, text) = match (file, command) {
        (None, None) => return Ok(None),
        (Some(file), None) => (format!("encryption-key-file {}", file.display()), read(file, folders)),
        (None, Some(command)) => ("encryption-key-command".to_owned(), run(command)),
        _ => return Err("give either encryption-key-file or encryption-key-command, not both".to_owned()),
    };
    let keys = text.map_err(|error| error.to_string()).and_then(|text| OperatorKeys::parse(&text));
    keys.map(Some).map_err(|why| format!("{name}: {why}"))
}

fn read(file: &Path, folders: &[PathBuf]) -> io::Result<String> {
    if file
        .canonicalize()
        .is_ok_and(|file| folders.iter().flat_map(fs::canonicalize).any(|folder| file.starts_with(folder)))
    {
        return Err(io::Error::other(
            "it is inside the data directory, where it protects nothing: keep it on another device",
        ));
    }
    text_of(fs::File::open(file)?)
}

fn text_of(source: impl io::Read) -> io::Result<String> {
    let mut bytes = Vec::new();
    match source.take(TEXT_BYTES_MAX + 1).read_to_end(&mut bytes)? as u64 {
        ..=TEXT_BYTES_MAX => Ok(String::from_utf8_lossy(&bytes).into_owned()),
        _ => Err(io::Error::other("it has more than 16 KiB")),
    }
}

/// Its standard error is the node's.
fn run(command: &str) -> io::Result<String> {
    let spawned =
        Command::new("/bin/sh").args(["-c", command]).stdin(Stdio::null()).stdout(Stdio::piped()).spawn();
    let mut child = spawned.map_err(|error| io::Error::other(format!("cannot run /bin/sh: {error}")))?;
    let (began, output) = (Instant::now(), child.stdout.take().expect("it is piped"));
    let reader = thread::spawn(move || text_of(output));
    while began.elapsed() < COMMAND_TIMEOUT {
        match child.try_wait()? {
            Some(status) if !status.success() => {
                return Err(io::Error::other(format!("it has failed with {status}")));
            }
            Some(_) if reader.is_finished() => return reader.join().expect("reading does not panic"),
            _ => thread::sleep(Duration::from_millis(5)),
        }
    }
    child.kill()?;
    Err(io::Error::other("it has not ended within 60 s"))
}
