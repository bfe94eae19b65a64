//! The operator's procedures as commands. Each checks its steps, and continues where it stopped when it is run again.

mod doctor;
mod retire;
mod rotate;
mod stop;

use holdfast_core::feature_level::FeatureLevel;
use holdfast_proto::v1::StatusResponse;
use node_cli::operator::Failure;

use crate::invite::Invite;
pub(crate) use doctor::Doctor;

// These join `holdfast cluster`, whose own enum is released.
#[derive(clap::Subcommand, Clone, Debug)]
pub(crate) enum Upkeep {
    /// Write the directory of a further machine. Needs the directory of `holdfast init`, and no running cluster
    Invite(Invite),
    /// Wait until every partition and etcd would keep a quorum without these machines or disks
    ///
    /// Exits with 0 only if the other nodes confirm that now. It reserves nothing: `maintenance` does.
    OkToStop(stop::OkToStop),
    /// Check as `ok-to-stop`, then suspend repair away from a machine until it restarts or the time ends
    ///
    /// Meanwhile, checks count the machine as stopped. The maintenance of a single disk also ends when a new disk replaces it.
    Maintenance(stop::Maintenance),
    /// Move all data off a machine, and hand its seat in etcd to another
    ///
    /// The cluster keeps serving, and the machine may be dead already. Running it again resumes it.
    Retire(retire::Retire),
    /// Replace the secrets, the disk key or the certificates on all machines, without a restart
    ///
    /// It advances the directory of `holdfast init` by one phase, has the files delivered, and waits until every node
    /// reports that phase. Running it again resumes it. Exit code 4 means that it waits for your confirmation.
    Rotate(rotate::Rotate),
}

impl Upkeep {
    pub(crate) async fn run(&self) -> Result<(), Failure> {
        match self {
            Self::Invite(invite) => Ok(invite.run()?),
            Self::OkToStop(command) => command.run().await,
            Self::Maintenance(command) => command.run().await,
            Self::Retire(command) => command.run().await,
            Self::Rotate(command) => command.run().await,
        }
    }
}

/// An older node would ignore an announcement, and take the request for `cluster apply`.
fn check_level(status: &StatusResponse) -> Result<(), String> {
    if FeatureLevel::new(status.feature_level) < FeatureLevel::MERGE {
        return Err(
            "this needs cluster feature level 5: upgrade every node. Until then, use `holdfast cluster wait`"
                .to_owned(),
        );
    }
    Ok(())
}
