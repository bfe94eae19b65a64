//! Logs: to standard error, one line per event.

use std::io::IsTerminal as _;

use tracing_subscriber::EnvFilter;
use tracing_subscriber::filter::LevelFilter;

use crate::config::LogFormat;

/// The modules that `node` re-exports, and the crates whose names their events carry.
const REEXPORTED: [(&str, &[&str]); 8] = [
    ("node::engine", &["node_replication", "node_blobs", "node_maintenance", "node_cluster::layouts"]),
    ("node::env", &["node_env"]),
    ("node::http", &["node_frontend::http", "node_http", "node_s3"]),
    ("node::peer", &["node_cluster::peer"]),
    ("node::registry", &["node_cluster::registry"]),
    (
        "node::service",
        &["node_frontend::service", "node_objects", "node_access", "node_hooks", "node_settings"],
    ),
    ("node::store", &["node_storage::store"]),
    ("node::uploads", &["node_storage::uploads"]),
];

/// Starts logging for the process. Errors when `filter` cannot be understood, or when it was started before.
pub fn start_logging(format: LogFormat, filter: &str) -> Result<(), String> {
    let (directives, unknown) = directives(filter);
    // s3s logs every 404 as an error, and at debug level valid signatures.
    let filter = EnvFilter::try_new(with_reexported(&directives) + ",s3s=off").map_err(|error| {
        format!("the log filter {filter:?} is invalid ({error}): write info, or info,node::peer=debug")
    })?;
    let builder = tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_writer(std::io::stderr)
        .with_ansi(std::io::stderr().is_terminal());
    let started = match format {
        LogFormat::Text => builder.try_init(),
        LogFormat::Json => builder.json().flatten_event(true).try_init(),
    };
    started.map_err(|error| format!("logging cannot be started: {error}"))?;
    for word in unknown {
        tracing::error!(
            "log: {word:?} is not a level (off, error, warn, info, debug, trace), so it is treated \
             as a module name"
        );
    }
    Ok(())
}

/// The filter in tracing's spelling, and its words that are neither a level nor one of our modules. tracing takes such a
/// word for a module, which alone would silence everything else.
fn directives(filter: &str) -> (String, Vec<&str>) {
    let (mut directives, mut unknown, mut has_level) = (Vec::new(), Vec::new(), false);
    for directive in filter.split(',').map(str::trim).filter(|directive| !directive.is_empty()) {
        let (module, level) = directive.split_at(directive.rfind('=').map_or(0, |at| at + 1));
        let level = if level.eq_ignore_ascii_case("warning") { "warn" } else { level };
        if module.is_empty() {
            if level.parse::<LevelFilter>().is_ok() {
                has_level = true;
            } else if level != "node" && !level.contains([':', '[']) {
                unknown.push(level);
            }
        }
        directives.push(format!("{module}{level}"));
    }
    if !has_level && (directives.is_empty() || !unknown.is_empty()) {
        directives.push("info".to_owned());
    }
    (directives.join(","), unknown)
}

/// Repeats each directive for the crates that its module stands for. `node` alone matches them all, as a prefix.
fn with_reexported(directives: &str) -> String {
    let mut all = vec![directives.to_owned()];
    let own = directives.split(',').filter_map(|directive| directive.strip_prefix("node::"));
    all.extend(own.map(|rest| format!("node_server::{rest}")));
    for (module, targets) in REEXPORTED {
        for mut rest in directives.split(',').filter_map(|directive| directive.strip_prefix(module)) {
            if targets.len() > 1 {
                // Its submodules have no one counterpart.
                rest = &rest[rest.find(['[', '=']).unwrap_or(rest.len())..];
            }
            all.extend(targets.iter().map(|target| format!("{target}{rest}")));
        }
    }
    all.join(",")
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_reexported_module_can_be_named_by_its_public_path() {
        assert_eq!(
            super::with_reexported("info,node::peer::link=debug"),
            "info,node::peer::link=debug,node_server::peer::link=debug,node_cluster::peer::link=debug"
        );
        assert!(super::with_reexported("node::engine::census=debug").contains(",node_maintenance=debug"));
    }

    #[test]
    fn no_spelling_silences_the_log() {
        for (typed, meant, unknown) in [
            ("warning", "warn", &[][..]),
            ("info, node::peer=WARNING", "info,node::peer=warn", &[]),
            ("node::peer", "node::peer", &[]),
            ("", "info", &[]),
            ("off", "off", &[]),
            ("verbose", "verbose,info", &["verbose"]),
        ] {
            assert_eq!(super::directives(typed), (meant.to_owned(), unknown.to_vec()));
        }
    }
}
