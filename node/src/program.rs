//! The command line of the program, which is built under two names: `holdfast` and `node`.

use std::io::Write as _;
use std::process::ExitCode;

use clap::{CommandFactory as _, FromArgMatches as _, Parser, Subcommand};
use node_cli::operator::Failure;

use crate::cli::ClientCommand;
use crate::config::{ConfigError, MinioServer, Settings, SettingsInput};
use crate::launch::run_node;
use crate::upkeep::{Doctor, Upkeep};

/// Exit code for settings that cannot be used, as clap's for flags that it does not know.
const WRONG_SETTINGS: u8 = 2;

/// Holdfast: a distributed object store that browsers talk to directly.
#[derive(Parser)]
#[command(version, arg_required_else_help = true)]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Write a secured configuration: settings, secrets, an admin key and a certificate
    Init(crate::init::Init),
    /// Run a node. Without options, it is a single-node store on this machine
    Serve(Box<SettingsInput>),
    /// Run a node with MinIO's command line and MINIO_* variables
    Server(MinioServer),
    /// Add and remove the disks of a running process on this machine
    #[command(subcommand)]
    Disk(node_machine::DiskCommand),
    /// Encrypt a stopped node's data directory
    #[command(subcommand)]
    Folder(node_machine::FolderCommand),
    /// List what needs an operator, each with its remedy
    ///
    /// Exits with 1 if there is a finding.
    Doctor(Doctor),
    #[command(flatten)]
    Client(Box<ClientCommand>),
    /// Print a shell completion script
    Completions {
        /// The shell to complete for
        shell: clap_complete::Shell,
    },
}

/// Runs the program with the arguments of this process.
pub fn main(name: &'static str) -> ExitCode {
    let command = command(node_cli::PROGRAM_NAME.get_or_init(|| name));
    // MinIO's image takes its program's name as a first argument too.
    let arguments = std::env::args_os().enumerate().filter(|(at, text)| *at != 1 || text != "minio");
    let matches = command.get_matches_from(arguments.map(|(_, text)| text));
    if let Some(cluster) = matches.subcommand_matches("cluster")
        && cluster.subcommand_name().is_some_and(Upkeep::has_subcommand)
    {
        return operate(Upkeep::from_arg_matches(cluster).unwrap_or_else(|error| error.exit()).run());
    }
    let arguments = Arguments::from_arg_matches(&matches).unwrap_or_else(|error| error.exit());
    match arguments.command {
        Command::Completions { shell } => {
            let mut script = Vec::new();
            clap_complete::generate(shell, &mut self::command(name), name, &mut script);
            exit(std::io::stdout().write_all(&script).map_err(|error| error.to_string()))
        }
        Command::Init(init) => exit(init.run()),
        Command::Folder(folder) => exit(folder.run()),
        Command::Disk(disk) => exit(disk.run()),
        Command::Serve(mut input) => {
            let folders = matches.subcommand().and_then(|(_, it)| it.get_many("data_dir"));
            if let Some(folders) = folders.filter(|it| it.len() > 1 && input.data_dirs.is_none()) {
                (input.data_dir, input.data_dirs) = (None, Some(folders.cloned().collect()));
            }

            serve(|| Settings::resolve(*input))
        }
        Command::Server(minio) => serve(|| minio.resolve()),
        Command::Client(command) => speak(crate::cli::run(*command)),
        Command::Doctor(doctor) => operate(doctor.run()),
    }
}

/// With what the released argument types cannot say.
fn command(name: &'static str) -> clap::Command {
    let program = Arguments::command()
        .name(name)
        .mut_subcommand("cluster", Upkeep::augment_subcommands)
        .mut_subcommand("serve", |serve| {
            serve.mut_arg("data_dir", |flag| flag.action(clap::ArgAction::Append))
        });
    crate::help::with_help(program)
}

fn serve(resolve: impl FnOnce() -> Result<Settings, ConfigError>) -> ExitCode {
    node_env::real::create_private_files();
    let settings = match resolve() {
        Ok(settings) => settings,
        Err(error) => {
            eprintln!("error: {error}");
            return ExitCode::from(WRONG_SETTINGS);
        }
    };
    exit(run_node(&settings))
}

fn exit(result: Result<(), String>) -> ExitCode {
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(message) => {
            eprintln!("error: {message}");
            ExitCode::FAILURE
        }
    }
}

fn operate(command: impl Future<Output = Result<(), Failure>>) -> ExitCode {
    speak(async {
        let Err(failure) = command.await else { return ExitCode::SUCCESS };
        eprintln!("error: {failure}");
        failure.exit_code()
    })
}

fn speak(command: impl Future<Output = ExitCode>) -> ExitCode {
    match tokio::runtime::Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => runtime.block_on(command),
        Err(error) => {
            eprintln!("error: the runtime cannot be started: {error}");
            ExitCode::FAILURE
        }
    }
}
