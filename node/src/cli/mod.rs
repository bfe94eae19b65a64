//! The client commands of the `node` binary: `put`, `get`, `ls`, `rm`, `cp`, `mv`, `stat`, `outcome`, `cluster`.
//!
//! An edge of its own: it runs against the real world only (files, standard streams), never in the simulator, and
//! knows nothing of the node's inside. All it does goes through the `holdfast` client.

use std::process::ExitCode;
use std::time::Duration;

use clap::{Args, Subcommand};
use holdfast::{Client, ClientOptions};

mod cluster;
mod cp;
mod failure;
mod get;
mod layout;
mod local_names;
mod ls;
mod outcome;
mod output;
mod progress;
mod put;
mod rm;
mod scrub;
mod stat;
mod target;
mod unchanged;

use failure::Failure;

/// Shown below each command's help.
const EXIT_CODES: &str = "Exit codes:
  0  done
  1  failed, and did not happen; but mv may have copied, and --recursive have done some of the files
  2  wrong usage, or a request that breaks a rule
  3  no such object
  4  the condition does not hold
  5  outcome unknown: it may or may not have happened; the op id and what to run are printed";

/// What a client can do with a cluster.
#[derive(Subcommand, Clone, Debug)]
pub enum ClientCommand {
    /// Store a file as an object, or a folder of them
    ///
    /// Prints its version and its BLAKE3, which is what `b3sum` prints of the file.
    #[command(after_help = EXIT_CODES)]
    Put(put::Put),
    /// Fetch an object into a file, or to standard output
    ///
    /// With --recursive all below a prefix. A file appears whole and verified, or not at all.
    #[command(after_help = EXIT_CODES)]
    Get(get::Get),
    /// List a bucket
    ///
    /// Size, time and key of each object. Keys below a slash are rolled up, as folders are.
    #[command(after_help = EXIT_CODES)]
    Ls(ls::Ls),
    /// Delete an object, or with --recursive all below a prefix
    ///
    /// That there is none is no failure, unless --must-exist is given.
    #[command(after_help = EXIT_CODES)]
    Rm(rm::Rm),
    /// Copy an object to another key of its bucket
    ///
    /// On the nodes: its bytes do not come here.
    #[command(after_help = EXIT_CODES)]
    Cp(cp::Cp),
    /// Give an object another key
    #[command(after_help = EXIT_CODES)]
    Mv(cp::Cp),
    /// Show what is known of an object, and which nodes keep it
    #[command(after_help = EXIT_CODES)]
    Stat(stat::Stat),
    /// Settle what became of a put or rm whose outcome is unknown
    ///
    /// It took effect, or from now on it never will.
    #[command(after_help = EXIT_CODES)]
    Outcome(outcome::Settle),
    /// How the cluster does
    #[command(subcommand)]
    Cluster(ClusterCommand),
}

/// What can be asked of the cluster as a whole.
#[derive(Subcommand, Clone, Debug)]
pub enum ClusterCommand {
    /// Show the nodes and how the partitions are
    #[command(after_help = EXIT_CODES)]
    Status(cluster::ShowStatus),
    /// Wait until the nodes are there and every partition is whole
    ///
    /// Fails when that takes longer than --timeout.
    #[command(after_help = EXIT_CODES)]
    Wait(cluster::Wait),
    /// Have every node read all that it holds now, and wait until all is found right or is mended
    ///
    /// `status` knows only of damage that somebody has met. This looks, and takes up to half of each disk's time for it.
    #[command(after_help = EXIT_CODES)]
    Scrub(scrub::Scrub),
    /// Show what would move if the layout followed the nodes that are there
    #[command(after_help = EXIT_CODES)]
    Plan(layout::Apply),
    /// Have the layout follow the nodes that are there, now
    #[command(after_help = EXIT_CODES)]
    Apply(layout::Apply),
    /// Have nodes give away all that they hold, so that they can be stopped for good
    #[command(after_help = EXIT_CODES)]
    Drain(layout::Drain),
    /// Have drained nodes take part again
    #[command(after_help = EXIT_CODES)]
    Undrain(layout::Drain),
    /// Go on without nodes whose disks are gone for good, and without what only they had
    ///
    /// Where they had most copies of something, reads and writes fail until then: the others cannot know what was written
    /// last. Never start such a node with its old disk again.
    #[command(after_help = EXIT_CODES)]
    Lost(layout::Lost),
    /// Have nothing move until `resume`: partitions stay where they are, and keep what was copied
    #[command(after_help = EXIT_CODES)]
    Pause(layout::Pause),
    /// Have partitions move again
    #[command(after_help = EXIT_CODES)]
    Resume(layout::Pause),
}

/// Which cluster, and how long.
#[derive(Args, Clone, Debug)]
struct Connection {
    /// Addresses of nodes, separated by commas. One is enough; more help while that one is down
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
    /// How long it may take, such as 10s or 500ms. Over 1 MiB it is for each step, which has a minute at least, and
    /// five minutes for each MiB that is sent [default: until nothing has moved for 10s; 5m for uploads from 128 KiB]
    #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration)]
    timeout: Option<Duration>,
}

impl Connection {
    fn client(&self) -> Result<Client, Failure> {
        let timeout = self.timeout.unwrap_or(ClientOptions::WHEN_STALLED);
        let client = Client::new(ClientOptions { timeout, ..ClientOptions::new(&self.endpoint) })?;
        if self.endpoints_only {
            client.use_endpoints_only();
        }
        Ok(client)
    }

    /// As options for another command, for messages that say what to run.
    fn as_flags(&self) -> String {
        format!("--endpoint {}", output::quoted(&self.endpoint.join(",")))
    }
}

/// `host:port` means `http://host:port`. The client checks the rest.
fn parse_endpoint(text: &str) -> Result<String, std::convert::Infallible> {
    let text = text.trim();
    let has_port = text.parse::<http::uri::Authority>().is_ok_and(|authority| authority.port().is_some());
    Ok(if has_port { format!("http://{text}") } else { text.to_owned() })
}

/// Carries a command out. What goes wrong is printed on standard error, and told by the exit code.
pub async fn run(command: ClientCommand) -> ExitCode {
    let variables = std::env::vars_os().filter_map(|(name, _)| name.into_string().ok());
    for warning in crate::config::unknown_variables(variables, true) {
        eprintln!("warning: {warning}");
    }
    let done = match &command {
        ClientCommand::Put(put) => put.run().await,
        ClientCommand::Get(get) => get.run().await,
        ClientCommand::Ls(ls) => ls.run().await,
        ClientCommand::Rm(rm) => rm.run().await,
        ClientCommand::Cp(copy) => copy.run(false).await,
        ClientCommand::Mv(copy) => copy.run(true).await,
        ClientCommand::Stat(stat) => stat.run().await,
        ClientCommand::Outcome(settle) => settle.run().await,
        ClientCommand::Cluster(ClusterCommand::Status(status)) => status.run().await,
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
