//! The client commands of the `node` binary: `put`, `get`, `ls`, `rm`, `cp`, `mv`, `stat`, `outcome`, `cluster`.
//!
//! An edge of its own: it runs against the real world only (files, standard streams), never in the simulator, and
//! knows nothing of the node's inside. All it does goes through the `holdfast` client.

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::OnceLock;
use std::time::Duration;
use std::{fs, io};

use clap::{Args, Subcommand};
use failure::Failure;
use futures_util::future::LocalBoxFuture;
use holdfast::{Client, ClientOptions};

mod backup;
mod backup_progress;
mod bucket;
mod check;
mod cluster;
mod coding;
mod cp;
mod data_key;
mod du;
mod each_key;
mod expire;
mod explain;
mod failure;
mod find;
mod get;
mod grant;
mod hook;
mod hook_deliveries;
mod interruption;
mod issuer;
mod key;
mod layout;
mod local_names;
mod ls;
mod machines;
mod mirror;
mod moment;
mod mv;
mod outcome;
mod output;
mod progress;
mod put;
mod restore;
mod rewind;
mod rm;
mod scrub;
mod share;
mod sign;
mod site;
mod stat;
mod target;
mod trash;
mod unchanged;
mod update;
mod upload;
mod versions;
mod watch;

pub use output::quoted;

/// What the binary's commands for operators are built from. They live there, because they also need the server's file formats.
#[doc(hidden)]
pub mod operator {
    pub use node_objects::moment::parse_duration;

    pub use crate::check::{Remote, hindered_by, until_passed, without};
    pub use crate::cluster::findings_json;
    pub use crate::data_key::dependents;
    pub use crate::failure::Failure;
    pub use crate::machines::{host_in, machine_of, named};
    pub use crate::output::{print, printable, report, time_text};
}

/// The name of the running binary, which sets it at its start.
pub static PROGRAM_NAME: OnceLock<&str> = OnceLock::new();

/// The program's name, for commands that the user is told to run.
pub fn program_name() -> &'static str {
    PROGRAM_NAME.get().unwrap_or(&"holdfast")
}

/// Shown below each command's help.
const EXIT_CODES: &str = "Exit codes:
  0  success
  1  failed with no effect, except that mv may have copied, and --recursive, restore or mirror may be partly done
  2  usage error or invalid request
  3  no such object
  4  precondition failed
  5  outcome unknown: it may or may not have happened; the op id and what to run are printed
  6  denied: no valid token, or no permission";
/// The largest token, key, certificate or rules file.
const TEXT_FILE_BYTES_MAX: u64 = 1 << 20;

/// What a client can do with a cluster.
#[derive(Subcommand, Clone, Debug)]
pub enum ClientCommand {
    /// Upload a file or a directory
    ///
    /// Prints the object's version and BLAKE3 hash, which matches the output of `b3sum`.
    #[command(after_help = EXIT_CODES)]
    Put(put::Put),
    /// Download an object to a file or standard output
    ///
    /// With --recursive, downloads all objects below a prefix. Files are verified and written atomically.
    #[command(after_help = EXIT_CODES)]
    Get(get::Get),
    /// List a bucket
    ///
    /// Prints each object's size, time and key. Keys are grouped at slashes, like folders.
    #[command(after_help = EXIT_CODES)]
    Ls(ls::Ls),
    /// Find objects by name, or the newest ones
    #[command(after_help = EXIT_CODES)]
    Find(find::Find),
    /// Show how much a bucket or prefix holds, and rank its folders
    ///
    /// Also prints the quotas that apply to your writes there.
    #[command(after_help = EXIT_CODES)]
    Du(du::Du),
    /// List all keys under a prefix, then print their changes until interrupted
    ///
    /// It reconnects by itself, and reads --token-file again when the token expires. Quick changes may be coalesced.
    #[command(after_help = EXIT_CODES)]
    Watch(watch::Watch),
    /// Delete an object, or with --recursive all below a prefix
    ///
    /// A missing object is not an error unless --must-exist is given.
    #[command(after_help = EXIT_CODES)]
    Rm(rm::Rm),
    /// Copy an object
    ///
    /// The copy is server-side: no data is downloaded.
    #[command(after_help = EXIT_CODES)]
    Cp(cp::Cp),
    /// Rename an object, or with --recursive a folder
    #[command(after_help = EXIT_CODES)]
    Mv(mv::Mv),
    /// Change an object's type, metadata or headers without uploading it again
    #[command(after_help = EXIT_CODES)]
    SetMetadata(update::SetMetadata),
    /// Pass an object through a program, and store its output
    ///
    /// If another writer comes first, the program runs again on the new content. If it fails, nothing is stored.
    #[command(after_help = EXIT_CODES)]
    Update(update::Update),
    /// Show an object's metadata, owner and replicas
    #[command(after_help = EXIT_CODES)]
    Stat(stat::Stat),
    /// Resolve a put or rm whose outcome is unknown
    ///
    /// Either it took effect, or it is fenced so that it never will.
    #[command(after_help = EXIT_CODES)]
    Outcome(outcome::Settle),
    /// List, restore, purge and lock a key's versions
    #[command(subcommand)]
    Versions(versions::VersionsCommand),
    /// List, undelete and purge deleted keys
    #[command(subcommand)]
    Trash(trash::TrashCommand),
    /// Put a bucket or prefix back as it was at an earlier time
    ///
    /// It only adds versions and delete markers, so another rewind undoes it. Running it again with the same time resumes it.
    #[command(after_help = EXIT_CODES)]
    Rewind(rewind::Rewind),
    /// Show what a bucket's expiry rules would delete, or apply them now
    #[command(after_help = EXIT_CODES)]
    Expire(expire::Expire),
    /// Add a generation to a backup directory; or list, verify or prune its generations
    ///
    /// A generation holds the objects and the access settings. Only bodies that the directory lacks are transferred, so
    /// running it again resumes an interrupted backup.
    #[command(after_help = EXIT_CODES)]
    Backup(backup::Backup),
    /// Restore objects and access settings from a backup directory
    ///
    /// It deletes nothing, and replaces nothing newer without --overwrite. Running it again resumes it.
    #[command(after_help = EXIT_CODES)]
    Restore(restore::Restore),
    /// Keep buckets equal to those of another cluster or S3 store, and promote the copy
    ///
    /// One pass exits with 0 only if it has found both sides equal. Running it again resumes it.
    #[command(after_help = EXIT_CODES)]
    Mirror(Box<mirror::MirrorCommand>),
    /// Inspect and manage the cluster
    #[command(subcommand)]
    Cluster(ClusterCommand),
    /// Create, list, configure and delete buckets
    #[command(subcommand)]
    Bucket(bucket::BucketCommand),
    /// List and abort unfinished uploads
    #[command(subcommand)]
    Upload(upload::UploadCommand),
    /// Create, list and revoke access keys for servers and operators
    #[command(subcommand)]
    Key(key::KeyCommand),
    /// Set the identity providers whose tokens users sign in with
    #[command(subcommand)]
    Issuer(issuer::IssuerCommand),
    /// Explain why a request would be allowed or denied
    #[command(after_help = EXIT_CODES)]
    Explain(explain::Explain),
    /// Print a signed URL for one object
    #[command(after_help = EXIT_CODES)]
    Sign(sign::Sign),
    /// Create, list and revoke links that last until they are revoked
    #[command(subcommand)]
    Share(share::ShareCommand),
    /// Share files and folders with users, e-mail addresses and groups
    #[command(subcommand)]
    Grant(grant::GrantCommand),
    /// Show who your token stands for in a bucket
    Whoami(grant::Whoami),
    /// Send a signed request to your app whenever an object changes
    #[command(subcommand)]
    Hook(hook::HookCommand),
    /// Publish a directory as a website, and list, roll back or drop its releases
    #[command(subcommand)]
    Site(site::SiteCommand),
}

/// What can be asked of the cluster as a whole.
#[derive(Subcommand, Clone, Debug)]
pub enum ClusterCommand {
    /// Show node and partition health
    #[command(after_help = EXIT_CODES)]
    Status(cluster::ShowStatus),
    /// Wait until all nodes and etcd's members are up, and every replica has just confirmed that it is in sync
    ///
    /// Fails when that takes longer than --timeout. A node that is gone for good must be drained or retired.
    #[command(after_help = EXIT_CODES)]
    Wait(cluster::Wait),
    /// Verify all stored data now, and wait until any corruption is repaired
    ///
    /// `status` reports only corruption that was already detected. A scrub reads everything, using up to half
    /// of each disk's time.
    #[command(after_help = EXIT_CODES)]
    Scrub(scrub::Scrub),
    /// Show how far a rotation of the data key is, and what stops working without the old key
    ///
    /// Fails while a node is down, or the nodes have different keys.
    #[command(after_help = EXIT_CODES)]
    DataKey(data_key::ShowDataKey),
    /// Show what rebalancing over the current nodes would move
    #[command(after_help = EXIT_CODES)]
    Plan(layout::Apply),
    /// Start rebalancing over the current nodes
    #[command(after_help = EXIT_CODES)]
    Apply(layout::Apply),
    /// Move all data off nodes so that they can be removed
    #[command(after_help = EXIT_CODES)]
    Drain(layout::Drain),
    /// Return drained nodes to service
    #[command(after_help = EXIT_CODES)]
    Undrain(layout::Drain),
    /// Declare nodes permanently lost, giving up data that only they had
    ///
    /// Until then, reads and writes fail on partitions that lost their quorum, because the other replicas may
    /// lack the latest writes. Never start a lost node with its old disk again.
    #[command(after_help = EXIT_CODES)]
    Lost(layout::Lost),
    /// Pause rebalancing until `resume`; data already copied is kept
    #[command(after_help = EXIT_CODES)]
    Pause(layout::Pause),
    /// Resume rebalancing
    #[command(after_help = EXIT_CODES)]
    Resume(layout::Pause),
}

/// Which cluster, and how long.
#[derive(Args, Clone, Debug)]
struct Connection {
    /// Node addresses, separated by commas. One is enough; more allow failover
    #[arg(
        long,
        env = "HOLDFAST_ENDPOINT",
        value_delimiter = ',',
        value_name = "URL",
        value_parser = parse_endpoint,
        default_value = "http://127.0.0.1:7070"
    )]
    endpoint: Vec<String>,
    /// Contact only these addresses, not those that the nodes advertise
    #[arg(long, env = "HOLDFAST_ENDPOINTS_ONLY", value_parser = clap::builder::BoolishValueParser::new())]
    endpoints_only: bool,
    /// Timeout, such as 10s or 500ms. Above 1 MiB it applies to each step, with a minimum of one minute, or
    /// five minutes per MiB sent [default: 10s without progress; 5m for uploads from 128 KiB]
    #[arg(long, value_name = "TIME", value_parser = moment::parse_duration)]
    timeout: Option<Duration>,
    #[command(flatten)]
    credentials: Credentials,
}

/// Who calls, and whom they trust.
#[derive(Args, Clone, Debug)]
struct Credentials {
    /// A file with an access key or a JWT. Without it, the variable HOLDFAST_TOKEN is used
    #[arg(long, env = "HOLDFAST_TOKEN_FILE", value_name = "FILE")]
    token_file: Option<PathBuf>,
    /// A PEM file with the CA of https nodes [default: the system's roots]
    #[arg(long, env = "HOLDFAST_CA", value_name = "FILE")]
    ca: Option<PathBuf>,
}

impl Credentials {
    fn client(&self, mut options: ClientOptions) -> Result<Client, Failure> {
        // After a final comma.
        options.endpoints.retain(|endpoint| !endpoint.is_empty());
        let client = Client::new(options)?;
        let variable = std::env::var("HOLDFAST_TOKEN").ok().filter(|token| !token.is_empty());
        if let Some(token) = self.token_file.as_deref().map(read_text).transpose()?.or(variable) {
            client.set_token(token.trim())?;
        }
        if let Some(ca) = &self.ca {
            client.set_trust(holdfast::Trust::ca(read_text(ca)?.as_bytes())?);
        }
        Ok(client)
    }
}

impl Connection {
    fn client(&self) -> Result<Client, Failure> {
        let timeout = self.timeout.unwrap_or(ClientOptions::WHEN_STALLED);
        let client =
            self.credentials.client(ClientOptions { timeout, ..ClientOptions::new(&self.endpoint) })?;
        if self.endpoints_only {
            client.use_endpoints_only();
        }
        Ok(client)
    }

    /// As options for another command, for messages that say what to run.
    fn as_flags(&self) -> String {
        let Credentials { token_file, ca } = &self.credentials;
        let files = [("token-file", token_file), ("ca", ca)].map(|(flag, file)| {
            file.as_ref()
                .map(|file| format!(" --{flag} {}", quoted(&file.to_string_lossy())))
                .unwrap_or_default()
        });
        format!("--endpoint {}{}", quoted(&self.endpoint.join(",")), files.concat())
    }
}

/// A small UTF-8 file, without its byte order mark.
fn read_text(path: &Path) -> Result<String, Failure> {
    let text = fs::File::open(path)
        .and_then(|file| io::read_to_string(io::Read::take(file, TEXT_FILE_BYTES_MAX + 1)));
    let text = text.map_err(|error| Failure::file("read", &path.to_string_lossy(), &error))?;
    if text.len() as u64 > TEXT_FILE_BYTES_MAX {
        return Err(Failure::usage(format!("{} is larger than 1 MiB", path.display())));
    }
    Ok(text.trim_start_matches('\u{feff}').to_owned())
}

/// `host:port` means `http://host:port`. The client checks the rest.
fn parse_endpoint(text: &str) -> Result<String, std::convert::Infallible> {
    let text = text.trim();
    let has_port = text.parse::<http::uri::Authority>().is_ok_and(|authority| authority.port().is_some());
    Ok(if has_port { format!("http://{text}") } else { text.to_owned() })
}

/// Carries a command out. What goes wrong is printed on standard error, and told by the exit code.
pub fn run(command: ClientCommand) -> LocalBoxFuture<'static, ExitCode> {
    // The box makes this crate compile the commands. Its callers would each compile an `async fn`.
    Box::pin(dispatch(command))
}

async fn dispatch(command: ClientCommand) -> ExitCode {
    let done = match &command {
        ClientCommand::Bucket(bucket) => bucket.run().await,
        ClientCommand::Backup(backup) => backup.run().await,
        ClientCommand::Restore(restore) => restore.run().await,
        ClientCommand::Mirror(mirror) => mirror.run().await,
        ClientCommand::Site(site) => site.run().await,
        ClientCommand::Key(key) => key.run().await,
        ClientCommand::Hook(hook) => hook.run().await,
        ClientCommand::Issuer(issuer) => issuer.run().await,
        ClientCommand::Explain(explain) => explain.run().await,
        ClientCommand::Sign(sign) => sign.run().await,
        ClientCommand::Share(share) => share.run().await,
        ClientCommand::Versions(versions) => versions.run().await,
        ClientCommand::Trash(trash) => trash.run().await,
        ClientCommand::Rewind(rewind) => rewind.run().await,
        ClientCommand::Expire(expire) => expire.run().await,
        ClientCommand::Put(put) => put.run().await,
        ClientCommand::Get(get) => get.run().await,
        ClientCommand::Find(find) => find.run().await,
        ClientCommand::Grant(grant) => grant.run().await,
        ClientCommand::Whoami(whoami) => whoami.run().await,
        ClientCommand::Ls(ls) => ls.run().await,
        ClientCommand::Du(du) => du.run().await,
        ClientCommand::Upload(upload) => upload.run().await,
        ClientCommand::Watch(watch) => watch.run().await,
        ClientCommand::Rm(rm) => rm.run().await,
        ClientCommand::Cp(copy) => copy.run(false).await,
        ClientCommand::Mv(rename) => rename.run().await,
        ClientCommand::SetMetadata(set) => set.run().await,
        ClientCommand::Update(update) => update.run().await,
        ClientCommand::Stat(stat) => stat.run().await,
        ClientCommand::Outcome(settle) => settle.run().await,
        ClientCommand::Cluster(ClusterCommand::Status(status)) => status.run().await,
        ClientCommand::Cluster(ClusterCommand::DataKey(show)) => show.run().await,
        ClientCommand::Cluster(ClusterCommand::Wait(wait)) => wait.run().await,
        ClientCommand::Cluster(ClusterCommand::Scrub(scrub)) => scrub.run().await,
        ClientCommand::Cluster(ClusterCommand::Plan(apply)) => apply.run(true).await,
        ClientCommand::Cluster(ClusterCommand::Apply(apply)) => apply.run(false).await,
        ClientCommand::Cluster(ClusterCommand::Drain(drain)) => drain.run(true).await,
        ClientCommand::Cluster(ClusterCommand::Undrain(drain)) => drain.run(false).await,
        ClientCommand::Cluster(ClusterCommand::Lost(lost)) => lost.run().await,
        ClientCommand::Cluster(ClusterCommand::Pause(pause)) => pause.run(true).await,
        ClientCommand::Cluster(ClusterCommand::Resume(pause)) => pause.run(false).await,
    };
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            eprintln!("error: {failure}");
            failure.exit_code()
        }
    }
}
