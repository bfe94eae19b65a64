//! `node set-metadata` and `node update`.

use std::ffi::OsString;
use std::io::{self, Read as _, Write as _};
use std::process::{Command, Stdio};

use bytes::Bytes;
use clap::Args;
use holdfast::{MetadataChange, Object, Version};

use super::Connection;
use super::failure::Failure;
use super::output::{report, written};
use super::put::{parse_header, parse_meta};
use super::target::Target;

/// The largest output of a command: what the client reads in one piece, so that the next update can.
const OUTPUT_BYTES_MAX: u64 = 256 << 20;

/// What `set-metadata` takes.
#[derive(Args, Clone, Debug)]
pub struct SetMetadata {
    #[command(flatten)]
    connection: Connection,
    /// The object
    #[arg(value_name = "BUCKET/KEY")]
    target: Target,
    /// Its new media type
    #[arg(long, value_name = "TYPE")]
    content_type: Option<String>,
    /// Custom metadata, in place of all that it has; may be given several times
    #[arg(long, value_name = "NAME=VALUE", value_parser = parse_meta)]
    meta: Vec<(String, String)>,
    /// Remove all custom metadata
    #[arg(long, conflicts_with = "meta")]
    no_meta: bool,
    /// A header to serve it with, as for put; an empty value removes it, and the others stay
    #[arg(short = 'H', long, value_name = "NAME: VALUE", value_parser = parse_header)]
    header: Vec<(String, String)>,
    /// Only if the object still has this version
    #[arg(long, value_name = "VERSION")]
    if_version: Option<Version>,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

/// What `update` takes.
#[derive(Args, Clone, Debug)]
pub struct Update {
    #[command(flatten)]
    head: SetMetadata,
    /// A program and its arguments. It reads the old content, which is empty if there is none, and prints the new
    #[arg(last = true, required = true, value_name = "COMMAND")]
    command: Vec<OsString>,
}

impl SetMetadata {
    pub(super) async fn run(&self) -> Result<(), Failure> {
        let (Self { connection, target, .. }, change) = (self, self.change());
        if self.content_type.is_none() && self.meta.is_empty() && !self.no_meta && self.header.is_empty() {
            return Err(Failure::usage(
                "nothing to change: give --content-type, --meta, --no-meta or --header".to_owned(),
            ));
        }
        let changed = connection.client()?.set_metadata(target.bucket(), target.key(), change).await;
        report(&written(
            &changed.map_err(|error| Failure::of_mutation(target, connection, &error))?,
            self.json,
        ));
        Ok(())
    }

    fn change(&self) -> MetadataChange {
        let mut change = self
            .header
            .iter()
            .fold(MetadataChange::default(), |change, (name, value)| change.header(name, value));
        change = self.content_type.iter().fold(change, MetadataChange::content_type);
        change = self.if_version.into_iter().fold(change, MetadataChange::if_version);
        if self.no_meta || !self.meta.is_empty() { change.metadata(self.meta.clone()) } else { change }
    }
}

/// Why an update has stopped.
enum Stop {
    Cluster(holdfast::Error),
    Command(io::Error),
}

impl From<holdfast::Error> for Stop {
    fn from(error: holdfast::Error) -> Self {
        Self::Cluster(error)
    }
}

impl Update {
    pub(super) async fn run(&self) -> Result<(), Failure> {
        let SetMetadata { connection, target, json, .. } = &self.head;
        let updater = |current: Option<Object>| {
            let (command, old) =
                (self.command.clone(), current.map(|object| object.body).unwrap_or_default());
            async move {
                let new = tokio::task::spawn_blocking(move || filter(&command, old)).await;
                new.unwrap_or_else(|error| Err(error.into())).map(Some).map_err(Stop::Command)
            }
        };
        match connection.client()?.update(target.bucket(), target.key(), self.head.change(), updater).await {
            Ok(info) => report(&info.map(|info| written(&info, *json)).unwrap_or_default()),
            Err(Stop::Cluster(error)) => return Err(Failure::of_mutation(target, connection, &error)),
            Err(Stop::Command(error)) => {
                return Err(Failure::failed(format!(
                    "{}: {error}; {target} is unchanged",
                    self.command[0].display()
                )));
            }
        }
        Ok(())
    }
}

/// The output of a command that succeeds on `input`.
#[allow(clippy::disallowed_methods, reason = "the CLI runs only in the real world")]
fn filter(command: &[OsString], input: Bytes) -> io::Result<Bytes> {
    let mut child =
        Command::new(&command[0]).args(&command[1..]).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
    let (mut stdin, stdout) = child.stdin.take().zip(child.stdout.take()).expect("both are piped");
    // It need not read all of it.
    std::thread::spawn(move || drop(stdin.write_all(&input)));
    let mut output = Vec::new();
    if stdout.take(OUTPUT_BYTES_MAX + 1).read_to_end(&mut output)? as u64 > OUTPUT_BYTES_MAX {
        child.kill().and_then(|()| child.wait())?;
        return Err(io::Error::other("its output is over 256 MiB"));
    }
    let status = child.wait()?;
    if status.success() { Ok(output.into()) } else { Err(io::Error::other(status.to_string())) }
}
