//! `holdfast cluster rotate`: its options, and the kinds of rotation. New secrets never travel through the cluster, whose old ones may
//! have leaked: the operator's own command delivers them.

mod certificates;
mod disk_key;
mod outdated;
mod progress;
mod run;
mod secrets;

use std::path::{Path, PathBuf};
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use holdfast::Client;
use holdfast_proto::v1::NodeDetails;
use node_cli::operator::{Failure, Remote, parse_duration};

use crate::cluster_folder::ClusterFolder;
use run::Run;

const IS_AHEAD: &str = "it is past this phase, so this directory is an outdated copy: use the current one";

#[derive(clap::Args, Clone, Debug)]
pub(crate) struct Rotate {
    /// What to replace
    kind: Kind,
    /// A shell command that copies the files "$@" to the machine $HOST, such as 'scp "$@" "$HOST:$HOST/"'. Without it, you are
    /// told which files to copy
    #[arg(long, value_name = "COMMAND")]
    deliver: Option<String>,
    /// With `certificates`: replace the CA too, which withdraws every certificate that it has signed
    #[arg(long)]
    new_ca: bool,
    /// With `secrets`, at one of two sites: take the new data key from the other site's directory, which is rotating or has rotated
    #[arg(long, value_name = "DIRECTORY")]
    data_key_of: Option<PathBuf>,
    /// Give the new keys to this machine again, although one of its name was retired
    #[arg(long, value_name = "MACHINE", value_parser = crate::init::host)]
    readmit: Vec<String>,
    /// Do not ask before old credentials stop working
    #[arg(long)]
    yes: bool,
    /// Stop after one phase
    #[arg(long)]
    step: bool,
    /// The directory of `holdfast init`, which also supplies the admin key [default: the one of ., cluster and holdfast that is such a directory]
    #[arg(long, value_name = "DIRECTORY")]
    folder: Option<PathBuf>,
    /// How long to wait for each phase
    #[arg(long, value_name = "TIME", default_value = "10m", value_parser = parse_duration)]
    timeout: Duration,
    #[command(flatten)]
    remote: Remote,
}

#[derive(clap::ValueEnum, Clone, Copy, PartialEq, Eq, Debug)]
enum Kind {
    /// The data key, the peer secret and the root admin keys
    Secrets,
    /// The key that wraps the encrypted directories' keys
    DiskKey,
    /// Each machine's certificates for clients and for etcd
    Certificates,
}

/// What differs between the kinds of rotation. A value holds the old and the new keys, and is stored until the end.
trait Rotation: serde::Serialize + serde::de::DeserializeOwned {
    /// Its name on the command line.
    const NAME: &str;
    /// The arguments with which it withdraws the old keys.
    const WITHDRAWING: &str = Self::NAME;

    /// What each phase achieves.
    fn phases(&self) -> &'static [&'static str];

    /// Why this folder's files must not be delivered to a node: it has other keys, or is past `phase`.
    fn misfit(&self, phase: usize, node: &NodeDetails) -> Option<&'static str>;

    /// Errors unless the files in `source` are readable, and have each of the node's keys of this kind. It applies while no such
    /// rotation is unfinished.
    fn check_known(node: &NodeDetails, source: &Path) -> Result<(), String>;

    /// Errors if the cluster could not finish this rotation.
    fn check_cluster(_status: &holdfast_proto::v1::StatusResponse) -> Result<(), String> {
        Ok(())
    }

    /// Writes a phase into the folder. It is called again after an interruption.
    fn write(&self, phase: usize, folder: &ClusterFolder) -> Result<(), String>;

    /// The names of the files that a machine needs.
    fn files(&self, host: &str) -> Vec<&'static str>;

    /// Remembers what [`Self::files`] must know of a machine, which may be down at a later delivery.
    fn on_report(&mut self, _host: &str, _node: &NodeDetails) {}

    /// Whether a machine that misses this rotation is locked out.
    fn needs_every_machine(&self) -> bool {
        true
    }

    /// What a node lacks of the phase whose files are in `source`.
    fn lag(&self, node: &NodeDetails, source: &Path) -> Result<(), String>;

    /// What stops working with a phase. Unless that is nothing, the operator is asked.
    fn losses<'a>(
        &'a self,
        _phase: usize,
        _client: &'a Client,
    ) -> LocalBoxFuture<'a, Result<Vec<String>, Failure>> {
        Box::pin(async { Ok(Vec::new()) })
    }

    /// The last words to the operator.
    fn advice(&self) -> &'static str;
}

impl Rotate {
    pub(super) async fn run(&self) -> Result<(), Failure> {
        if self.new_ca && self.kind != Kind::Certificates
            || self.data_key_of.is_some() && self.kind != Kind::Secrets
        {
            return Err(Failure::usage(
                "--new-ca goes with `certificates`, and --data-key-of with `secrets`".to_owned(),
            ));
        }
        let folder = &ClusterFolder::find(self.folder.as_deref())?;
        let _lock = folder.lock()?;
        folder.check_shared_files()?;
        match self.kind {
            Kind::Secrets => {
                Run { options: self, folder, progress: secrets::resume(folder, self.data_key_of.as_deref())? }
                    .finish()
                    .await
            }
            Kind::DiskKey => {
                Run { options: self, folder, progress: disk_key::resume(folder)? }.finish().await
            }
            Kind::Certificates => {
                Run { options: self, folder, progress: certificates::resume(folder, self.new_ca)? }
                    .finish()
                    .await
            }
        }
    }
}
