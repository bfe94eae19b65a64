//! `node cp` and `node mv`.

use clap::Args;
use holdfast::{Code, Condition, CopyOptions, Version};

use super::Connection;
use super::failure::Failure;
use super::output::{report, written};
use super::target::{Scope, Target};

/// What `cp` and `mv` take.
#[derive(Args, Clone, Debug)]
pub struct Cp {
    #[command(flatten)]
    pub(super) connection: Connection,
    /// The source object
    #[arg(value_name = "BUCKET/KEY")]
    pub(super) from: Target,
    /// The destination, in any bucket. With a trailing slash the object keeps its name
    #[arg(value_name = "BUCKET/NEW-KEY")]
    pub(super) to: Scope,
    /// Only if the destination does not exist
    #[arg(long, conflicts_with = "if_version")]
    if_absent: bool,
    /// Only if the destination still has this version
    #[arg(long, value_name = "VERSION")]
    if_version: Option<Version>,
    /// Print JSON
    #[arg(long)]
    pub(super) json: bool,
}

impl Cp {
    /// With `moves`, the old key is deleted afterwards.
    pub(super) async fn run(&self, moves: bool) -> Result<(), Failure> {
        let Self { connection, from, to, .. } = self;
        let to = &to.destination_of(from)?;
        let condition = match self.if_version {
            Some(version) => Condition::IfVersion(version),
            None if self.if_absent => Condition::IfAbsent,
            None => Condition::Always,
        };
        let (client, options) = (connection.client()?, CopyOptions { condition, ..CopyOptions::default() });
        let done = if moves {
            client.rename_between((from.bucket(), from.key()), (to.bucket(), to.key()), options).await
        } else {
            client.copy_between((from.bucket(), from.key()), (to.bucket(), to.key()), options).await
        };
        let about = |error: holdfast::Error| {
            // Without a condition of the user's, a rename asks that the old key stays as it was.
            let is_of_old = error.is_not_found() || moves && condition == Condition::Always;
            let target = if is_of_old { from } else { to };
            if moves && *error.code() == Code::OutcomeUnknown {
                return Failure::of(target, &error)
                    .with("Both keys may exist now: check, and run the command again");
            }
            Failure::of_mutation(target, connection, &error)
        };
        report(&written(&done.map_err(about)?, self.json));
        Ok(())
    }
}
