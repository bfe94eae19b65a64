//! The command line of the program, which is built under two names: `holdfast` and `node`.

use std::io::Write as _;
use std::process::ExitCode;

use clap::{CommandFactory as _, FromArgMatches as _, Parser, Subcommand};

use crate::cli::ClientCommand;
use crate::config::{Settings, SettingsInput};
use crate::launch::run_node;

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
    let mut command = Arguments::command().name(*node_cli::PROGRAM_NAME.get_or_init(|| name));
    let arguments =
        Arguments::from_arg_matches(&command.get_matches_mut()).unwrap_or_else(|error| error.exit());
    match arguments.command {
        Command::Completions { shell } => {
            let mut script = Vec::new();
            clap_complete::generate(shell, &mut Arguments::command().name(name), name, &mut script);
            exit(std::io::stdout().write_all(&script).map_err(|error| error.to_string()))
        }
        Command::Init(init) => exit(init.run()),
        Command::Serve(input) => serve(*input),
        Command::Client(command) => speak(*command),
    }
}

fn serve(input: SettingsInput) -> ExitCode {
    node_env::real::create_private_files();
    let settings = match Settings::resolve(input) {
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

fn speak(command: ClientCommand) -> ExitCode {
    match tokio::runtime::Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => runtime.block_on(crate::cli::run(command)),
        Err(error) => {
            eprintln!("error: the runtime cannot be started: {error}");
            ExitCode::FAILURE
        }
    }
}
