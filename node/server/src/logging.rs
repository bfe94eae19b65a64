//! Logs: to standard error, one line per event.

use std::io::IsTerminal as _;

use tracing_subscriber::EnvFilter;
use tracing_subscriber::filter::LevelFilter;

use crate::config::LogFormat;

/// The modules that `node` re-exports, and the crates whose names their events carry.
const REEXPORTED: [(&str, &[&str]); 8] = [
    ("node::engine", &["node_replication", "node_maintenance", "node_cluster::layouts"]),
    ("node::env", &["node_env"]),
    ("node::http", &["node_frontend::http"]),
    ("node::peer", &["node_cluster::peer"]),
    ("node::registry", &["node_cluster::registry"]),
    ("node::service", &["node_frontend::service", "node_objects"]),
    ("node::store", &["node_storage::store"]),
    ("node::uploads", &["node_storage::uploads"]),
];

/// Targets of earlier releases, and where their events come from now.
const MOVED: [(&str, &str); 23] = [
    ("node_server::launch", "node_machine"),
    ("node_frontend::http::accept", "node_http::accept"),
    ("node_frontend::http::caller", "node_http::caller"),
    ("node_frontend::http::connection", "node_http::connection"),
    ("node_frontend::http::s3", "node_s3"),
    ("node_objects::access::authorizer", "node_access::authorizer"),
    ("node_objects::access::issuer", "node_settings::issuer"),
    ("node_objects::access::settings_store", "node_settings::store"),
    ("node_objects::hooks", "node_hooks"),
    ("node_objects::principal", "node_access::principal"),
    ("node_objects::shares::store", "node_objects::sharing::links"),
    ("node_access::share_store", "node_objects::sharing::links"),
    ("node_replication::blobs", "node_blobs"),
    ("node_storage::store::backend", "node_storage::store::index::backend"),
    ("node_storage::store::base", "node_storage::store::index::base"),
    ("node_storage::store::checkpoint", "node_storage::store::index::checkpoint"),
    ("node_storage::store::scan", "node_storage::store::index::scan"),
    ("node_storage::store::sums", "node_storage::store::index::sums"),
    ("node_storage::store::body_damage", "node_storage::store::repair::body_damage"),
    ("node_storage::store::lost", "node_storage::store::repair::lost"),
    ("node_storage::store::mend", "node_storage::store::repair::mend"),
    ("node_storage::store::bodies", "node_storage::store::wal::bodies"),
    ("node_storage::store::segments", "node_storage::store::wal::segments"),
];

/// Starts logging for the process. Errors when `filter` cannot be understood, or when it was started before.
pub fn start_logging(format: LogFormat, filter: &str) -> Result<(), String> {
    let (directives, unknown) = directives(filter);
    // s3s logs every 404 as an error, and at debug level valid signatures.
    let filter =
        EnvFilter::try_new(with_moved(&with_reexported(&directives)) + ",s3s=off").map_err(|error| {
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

/// Repeats each directive for the modules that have moved out of its target.
fn with_moved(directives: &str) -> String {
    let mut given =
        Vec::from_iter(directives.split(',').map(|it| it.split_at(it.find(['[', '=']).unwrap_or(it.len()))));
    // Of two directives for one target the later wins, and that must be the more specific.
    given.sort_by_key(|(target, _)| target.len());
    let moved = given.into_iter().flat_map(|(target, rest)| {
        MOVED.iter().filter_map(move |(old, new)| {
            let covers = old.starts_with(target) && !new.starts_with(target);
            Some(format!("{new}{}{rest},", target.strip_prefix(old).or(covers.then_some(""))?))
        })
    });
    moved.collect::<String>() + directives
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_filter_of_an_older_release_selects_the_same_events() {
        for (typed, added) in [
            ("node::store::checkpoint=debug", "node_storage::store::index::checkpoint=debug,"),
            ("node::http::s3::buckets=off", "node_s3::buckets=off,"),
            ("node_replication::blobs=off,node_replication", "node_blobs,node_blobs=off,"),
            ("info,node=warn,node::store=off", ""),
        ] {
            let released = super::with_reexported(typed);
            assert_eq!(super::with_moved(&released), format!("{added}{released}"));
        }
    }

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
