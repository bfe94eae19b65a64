//! `node put`.

use std::fs::Metadata;
use std::os::fd::AsFd as _;
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

use clap::Args;
use futures_util::{StreamExt as _, stream};
use holdfast::{Client, Code, Condition, ObjectInfo, OpId, PutOptions, UploadId, Version};
use holdfast_core::record::CONTENT_TYPE_DEFAULT;
use holdfast_core::upload::OBJECT_BYTES_MAX;
use tokio::fs::File;
use walkdir::{DirEntry, WalkDir};

use super::failure::Failure;
use super::get::is_part;
use super::output::{info_json, report, written};
use super::progress::{self, Progress};
use super::target::{Scope, Target};
use super::unchanged::Unchanged;
use super::{Connection, output};
use node_objects::media_type;

/// What `put` takes.
#[derive(Args, Clone, Debug)]
pub struct Put {
    #[command(flatten)]
    connection: Connection,
    /// The destination: the key is everything after the first slash, taken literally
    #[arg(value_name = "BUCKET/KEY")]
    target: String,
    /// The file to upload; '-' is standard input
    #[arg(default_value = "-")]
    file: String,
    /// All files below this directory: each becomes an object under BUCKET/PREFIX
    #[arg(short, long, value_name = "DIRECTORY", conflicts_with_all = ["file", "op_id", "if_version"])]
    recursive: Option<PathBuf>,
    /// Skip a directory's files that are already stored. Partial uploads resume with or without this flag
    #[arg(long)]
    resume: bool,
    /// Media type; guessed from the name of the file, or else of the key
    #[arg(long, value_name = "TYPE")]
    content_type: Option<String>,
    /// Custom metadata; may be given several times
    #[arg(long, value_name = "NAME=VALUE", value_parser = parse_meta)]
    meta: Vec<(String, String)>,
    /// A header to serve it with: Cache-Control, Content-Disposition, Content-Encoding, Content-Language or Expires; may
    /// be given several times
    #[arg(short = 'H', long, value_name = "NAME: VALUE", value_parser = parse_header)]
    header: Vec<(String, String)>,
    /// Only if there is no such object yet
    #[arg(long, conflicts_with = "if_version")]
    if_absent: bool,
    /// Only if the object still has this version
    #[arg(long, value_name = "VERSION")]
    if_version: Option<Version>,
    /// Retry a put whose outcome is unknown, with its op id: it takes effect at most once
    #[arg(long, value_name = "ID")]
    op_id: Option<OpId>,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

impl Put {
    pub(super) async fn run(&self) -> Result<(), Failure> {
        let client = self.connection.client()?.with_object_headers(self.header.iter().cloned());
        if let Some(folder) = &self.recursive {
            return self.put_all(&client, folder).await;
        }
        let target: Target = self.target.parse()?;
        if target.file_name().is_none() {
            eprintln!(
                "warning: the key is taken as typed, so the object is named {target}; for a folder, add the file's name"
            );
        }
        let info = if self.file == "-" {
            let input =
                std::io::stdin().as_fd().try_clone_to_owned().and_then(|fd| Unchanged::new(fd.into()));
            let mut input = input.map_err(|error| Failure::file("read", "standard input", &error))?;
            let (progress, options) = (Progress::new(None), self.options(&target, None));
            let stored =
                client.put_from(target.bucket(), target.key(), progress.reading(&mut input), options).await;
            stored.map_err(|error| self.failure(&target, &input, &error))?
        } else {
            let path = Path::new(&self.file);
            let size =
                std::fs::metadata(path).map_err(|error| Failure::file("open", &self.file, &error))?.len();
            self.put_file(&client, &target, path, &Progress::new(Some(size))).await?
        };
        report(&written(&info, self.json));
        Ok(())
    }

    async fn put_file(
        &self,
        client: &Client,
        target: &Target,
        path: &Path,
        progress: &Progress,
    ) -> Result<ObjectInfo, Failure> {
        let failed = |error| Failure::file("open", &path.display().to_string(), &error);
        let mut file =
            Unchanged::new(File::open(path).await.map_err(failed)?.into_std().await).map_err(failed)?;
        let meta = file.opened.clone();
        if meta.is_dir() {
            return Err(Failure::usage(format!(
                "{} is a directory: give it with --recursive",
                path.display()
            )));
        }
        if meta.len() > OBJECT_BYTES_MAX {
            return Err(Failure::usage(format!(
                "{} is too large: an object can be at most 100 GiB",
                path.display()
            )));
        }
        let fresh = self.options(target, Some(path));
        // What a pipe gives is never the same again.
        let upload_id = meta.is_file().then(|| upload_id(target, path, &meta));
        let options = PutOptions { upload_id, ..fresh.clone() };
        let source = progress.reading(&mut file);
        let mut stored = client.put_sized(target.bucket(), target.key(), source, meta.len(), options).await;
        if let Err(error) = &stored
            && !file.has_changed
            && upload_id.is_some()
            && matches!(error.code(), Code::Invalid | Code::ChecksumMismatch | Code::Integrity)
        {
            // What came before under the file's name is not this file: it was changed and kept its date, another run
            // gave its upload up, or a disk has damaged it.
            progress.repeat(file.rewind().await.map_err(failed)?);
            stored = client.put_from(target.bucket(), target.key(), progress.reading(&mut file), fresh).await;
        }
        stored.map_err(|error| self.failure(target, &file, &error))
    }

    fn failure(&self, target: &Target, source: &Unchanged, error: &holdfast::Error) -> Failure {
        if source.has_changed && *error.code() != Code::OutcomeUnknown {
            return Failure::failed(format!(
                "{target}: the file changed while it was read, so nothing was stored: try again when it is complete"
            ));
        }
        Failure::of_mutation(target, &self.connection, error)
    }

    /// All files of a folder, several at a time. One that fails does not keep the others from being stored.
    async fn put_all(&self, client: &Client, folder: &Path) -> Result<(), Failure> {
        let scope: Scope = self.target.parse()?;
        let mut failures = Vec::new();
        let files = files_below(folder, &scope, &mut failures)?;
        let all = files.len() + failures.len();
        let progress = &Progress::new(Some(files.iter().map(|(_, _, size)| size).sum()));
        let stored = stream::iter(&files).map(|(path, target, size)| async move {
            if self.resume && is_stored(client, target, path, *size).await {
                progress.skip(*size);
                return Ok(());
            }
            let info = self.put_file(client, target, path, progress).await?;
            progress.print(&if self.json { info_json(&info).to_string() } else { target.to_string() });
            Ok(())
        });
        let failed =
            stored.buffer_unordered(progress::FILES_PARALLEL).filter_map(|done| async { done.err() });
        failures.extend(failed.collect::<Vec<_>>().await);
        progress::sum_up(all, failures)
    }

    fn options(&self, target: &Target, file: Option<&Path>) -> PutOptions {
        let condition = match self.if_version {
            Some(version) => Condition::IfVersion(version),
            None if self.if_absent => Condition::IfAbsent,
            None => Condition::Always,
        };
        let guessed = || {
            let guessed = file.and_then(media_type::guess).or_else(|| media_type::guess(target.key()));
            guessed.unwrap_or_else(|| CONTENT_TYPE_DEFAULT.to_owned())
        };
        PutOptions {
            content_type: self.content_type.clone().unwrap_or_else(guessed),
            metadata: self.meta.iter().cloned().collect(),
            condition,
            timeout: None,
            op_id: self.op_id,
            upload_id: None,
        }
    }
}

/// The same for the same file and object, as long as nobody writes to the file: so another run finds what this one has
/// brought.
fn upload_id(target: &Target, path: &Path, meta: &Metadata) -> UploadId {
    let path = std::fs::canonicalize(path).unwrap_or_else(|_| path.to_owned());
    let modified = meta.modified().ok().and_then(|at| at.duration_since(UNIX_EPOCH).ok()).unwrap_or_default();
    let mut hasher = blake3::Hasher::new();
    hasher.update(&meta.len().to_le_bytes());
    hasher.update(&modified.as_nanos().to_le_bytes());
    hasher.update(target.to_string().as_bytes());
    hasher.update(&[0]);
    hasher.update(path.as_os_str().as_encoded_bytes());
    UploadId(u128::from_le_bytes(*hasher.finalize().as_bytes().first_chunk().expect("a hash is longer")))
}

/// Files below a folder, with the objects that they become and their sizes. `left_out` is told what cannot be stored.
fn files_below(
    folder: &Path,
    scope: &Scope,
    left_out: &mut Vec<Failure>,
) -> Result<Vec<(PathBuf, Target, u64)>, Failure> {
    let there = std::fs::metadata(folder);
    if !there.map_err(|error| Failure::file("read", &folder.display().to_string(), &error))?.is_dir() {
        return Err(Failure::usage(format!(
            "{} is not a directory: give it without --recursive",
            folder.display()
        )));
    }
    let mut files = Vec::new();
    for entry in WalkDir::new(folder).sort_by_file_name() {
        let entry = entry.map_err(|error| Failure::failed(format!("cannot read the directory: {error}")));
        match entry.and_then(|entry| file_at(entry, folder, scope)) {
            Ok(file) => files.extend(file),
            Err(failure) => left_out.push(failure),
        }
    }
    Ok(files)
}

/// One of them. `None`: it is no file, and nobody misses it.
fn file_at(entry: DirEntry, folder: &Path, scope: &Scope) -> Result<Option<(PathBuf, Target, u64)>, Failure> {
    let shown = entry.path().display().to_string();
    let meta = std::fs::metadata(entry.path()).map_err(|error| Failure::file("read", &shown, &error))?;
    if entry.path_is_symlink() && meta.is_dir() && entry.depth() > 0 {
        return Err(Failure::usage(format!(
            "{shown} is a link to another directory, which is not followed: put that directory separately"
        )));
    }
    if !meta.is_file() || is_part(entry.file_name()) {
        return Ok(None);
    }
    let name = entry.path().strip_prefix(folder).unwrap_or(entry.path()).to_str();
    let name =
        name.ok_or_else(|| Failure::usage(format!("{shown}: its name is not UTF-8, as keys must be")))?;
    let target = scope.within(&name.replace(std::path::MAIN_SEPARATOR, "/"));
    let target = target.map_err(|invalid| Failure::usage(format!("{shown}: {invalid}")))?;
    Ok(Some((entry.into_path(), target, meta.len())))
}

/// Whether the object is there already, byte for byte.
async fn is_stored(client: &Client, target: &Target, path: &Path, size: u64) -> bool {
    let Ok(head) = client.head(target.bucket(), target.key()).await else { return false };
    head.info.size == size && progress::hash_of(path).await.is_ok_and(|hash| hash == head.info.hash)
}

pub(super) fn parse_header(text: &str) -> Result<(String, String), String> {
    let (name, value) =
        text.split_once([':', '=']).ok_or_else(|| format!("{} is not NAME: VALUE", output::quoted(text)))?;
    Ok((name.trim().to_owned(), value.trim().to_owned()))
}

pub(super) fn parse_meta(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((name, value)) if !name.is_empty() => Ok((name.to_owned(), value.to_owned())),
        _ => Err(format!("{} is not NAME=VALUE", output::quoted(text))),
    }
}
