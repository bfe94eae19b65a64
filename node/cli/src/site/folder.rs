//! The files of a site's folder, checked and hashed before anything is sent.

use std::ffi::OsStr;
use std::fs::File;
use std::path::Path;

use holdfast_core::ids::ObjectKey;
use holdfast_core::site::{RULE_FILE_BYTES_MAX, RULE_FILES, Rules};
use node_site::Files;
use walkdir::WalkDir;

use crate::failure::Failure;

const FILES_MAX: usize = 100_000;
/// The rest of a key names the release.
const PATH_BYTES_MAX: usize = 960;

/// Hidden files and folders that hold credentials or a repository's history. So do those that begin with `.env`.
const SECRET_NAMES: [&str; 15] = [
    ".git",
    ".hg",
    ".svn",
    ".git-credentials",
    ".aws",
    ".dev.vars",
    ".docker",
    ".gnupg",
    ".kube",
    ".ssh",
    ".htpasswd",
    ".netrc",
    ".npmrc",
    ".pypirc",
    ".holdfast",
];
/// More bad lines than this are only counted.
const BAD_LINES_SHOWN: usize = 20;

/// What becomes of files whose names begin with a dot. `.well-known` is always published.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Hidden {
    Skipped,
    /// All are published but those that are known to hold secrets.
    Published,
}

/// The files to publish. It names the hidden ones.
pub(super) fn scan(folder: &Path, hidden: Hidden) -> Result<Files, Failure> {
    let wrong = |path: &Path, why: &dyn std::fmt::Display| Failure::usage(format!("{path:?}: {why}"));
    let (root, mut files) =
        (folder.join(".").canonicalize().map_err(|error| wrong(folder, &error))?, Files::new());
    let entries = WalkDir::new(&root).min_depth(1).follow_links(true).into_iter().filter_entry(|entry| {
        entry.depth() == 0 || !is_hidden(entry.file_name()) || publishes_hidden(entry.path(), hidden)
    });
    for entry in entries {
        let entry = entry.map_err(|error| match std::error::Error::source(&error) {
            Some(cause) => wrong(folder, &format_args!("{error}: {cause}")),
            None => wrong(folder, &error),
        })?;
        let path = entry.path();
        let target = path.canonicalize().map_err(|error| wrong(path, &error))?;
        let Ok(within_root) = target.strip_prefix(&root) else {
            return Err(wrong(path, &"it is a symbolic link that leaves the directory"));
        };
        if within_root.iter().any(is_secret) {
            return Err(wrong(path, &"it is a symbolic link to a hidden file that may hold secrets"));
        }
        if entry.path_is_symlink() && within_root.iter().any(is_hidden) {
            eprintln!("note: the symbolic link {path:?} publishes the hidden {within_root:?}");
        }
        if path.is_dir() {
            continue;
        }
        let name = path
            .strip_prefix(&root)
            .ok()
            .and_then(Path::to_str)
            .filter(|name| name.len() <= PATH_BYTES_MAX && path.is_file());
        let name = name.ok_or_else(|| {
            wrong(path, &"a site has regular files, with paths of at most 960 bytes of UTF-8")
        })?;
        ObjectKey::new(name).map_err(|error| wrong(path, &error))?;
        let mut hasher = blake3::Hasher::new();
        File::open(path).and_then(|file| hasher.update_reader(file)).map_err(|error| wrong(path, &error))?;
        files.insert(name.to_owned(), (hasher.finalize().into(), hasher.count()));
        if files.len() > FILES_MAX {
            return Err(wrong(folder, &"a site has at most 100,000 files"));
        }
    }
    Ok(files)
}

/// Errors unless every line of the folder's `_headers` and `_redirects` can be honoured.
pub(super) fn check_rules(folder: &Path, files: &Files) -> Result<(), Failure> {
    let read = |name: &str| match files.get(name) {
        None => Ok(Vec::new()),
        Some((_, size)) if *size > RULE_FILE_BYTES_MAX => {
            Err(Failure::usage(format!("{name} is over 1 MiB")))
        }
        Some(_) => {
            std::fs::read(folder.join(name)).map_err(|error| Failure::usage(format!("{name}: {error}")))
        }
    };
    let [headers, redirects] = RULE_FILES.map(read);
    let (_, bad_lines) = Rules::parse([&headers?, &redirects?]);
    if bad_lines.is_empty() {
        return Ok(());
    }
    bad_lines.iter().take(BAD_LINES_SHOWN).for_each(|line| eprintln!("{line}"));
    Err(Failure::usage(format!(
        "nothing was deployed, because lines cannot be honoured: {} in all",
        bad_lines.len()
    )))
}

/// Decides, and says so.
fn publishes_hidden(path: &Path, hidden: Hidden) -> bool {
    if path.file_name().is_some_and(is_secret) {
        eprintln!("note: {path:?} is hidden, and is not published: it may hold secrets");
        return false;
    }
    let fate = match hidden {
        Hidden::Skipped => "is not published without --include-hidden",
        Hidden::Published => "is published",
    };
    eprintln!("note: {path:?} is hidden, and {fate}");
    hidden == Hidden::Published
}

fn is_hidden(name: &OsStr) -> bool {
    name.as_encoded_bytes().starts_with(b".") && name != ".well-known"
}

fn is_secret(name: &OsStr) -> bool {
    let name = name.to_string_lossy().to_lowercase();
    SECRET_NAMES.contains(&name.as_str()) || name.starts_with(".env")
}
