//! Holdfast's node as a library: everything that the `node` binary does, with connector, listener, clock, randomness
//! and disk as parameters, so that the simulator runs the same code.
//!
//! This crate joins the server, the client commands and the console. It is small, because every edit rebuilds it.

mod authority;
mod cluster_folder;
mod help;
pub mod init;
mod invite;
pub mod program;
mod secrets_file;
mod upkeep;

pub use node_server::*;

/// The files of the console, listed by `build.rs`.
static CONSOLE: page::Files = include!(concat!(env!("OUT_DIR"), "/page_files.rs"));

/// The client commands.
pub mod cli {
    pub use node_cli::{ClientCommand, ClusterCommand};

    /// Runs a command. An error is printed on standard error, and sets the exit code.
    pub async fn run(command: ClientCommand) -> std::process::ExitCode {
        let variables = std::env::vars_os().filter_map(|(name, _)| name.into_string().ok());
        for warning in crate::config::unknown_variables(variables, true) {
            eprintln!("warning: {warning}");
        }
        node_cli::run(command).await
    }
}

/// A node as a process.
pub mod launch {
    /// Runs a node with its console until SIGTERM or SIGINT. Errors are for people.
    pub fn run_node(settings: &crate::config::Settings) -> Result<(), String> {
        crate::page::install(crate::CONSOLE);
        node_machine::run_node(settings)
    }
}

/// A node in any environment.
pub mod serve {
    pub use node_server::serve::ServeError;

    /// Serves, with the console, until `stop`. `capacity`: the bytes that the node offers.
    pub async fn serve(
        env: crate::env::Env,
        registry_store: std::sync::Arc<dyn crate::registry::RegistryStore>,
        settings: &crate::config::Settings,
        capacity: u64,
        stop: tokio_util::sync::CancellationToken,
    ) -> Result<(), ServeError> {
        crate::page::install(crate::CONSOLE);
        node_server::serve::serve(env, registry_store, settings, capacity, stop).await
    }
}
