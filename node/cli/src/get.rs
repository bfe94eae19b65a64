//! `node get`.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs::{self, OpenOptions};
use std::io::{self, IsTerminal as _, Write};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _, fchown};
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use clap::Args;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use holdfast::{Client, Entry, GetOptions, ListOptions, ObjectInfo, Range, Reading, Version};
use parking_lot::Mutex;

use super::Connection;
use super::failure::Failure;
use super::interruption::{end_by, interruption};
use super::local_names::{Local, local, warn_of_scope};
use super::progress::{self, Progress};
use super::target::{Scope, Target};
use node_env::real::create_dir_durably;

/// The names of files that are not whole yet.
const PART_BEGINS: &str = ".holdfast-";
const PART_ENDS: &str = ".part";
/// Of many files, only for so large ones the folder is searched for parts of older versions.
const SWEPT_BYTES_MIN: u64 = 64 << 20;

/// What `get` takes.
#[derive(Args, Clone, Debug)]
pub struct Get {
    #[command(flatten)]
    connection: Connection,
    /// The object; with --recursive, a key prefix
    #[arg(value_name = "BUCKET/KEY")]
    target: String,
    /// The destination; '-' is standard output; a directory gets a file named after the key
    #[arg(default_value = "-")]
    file: String,
    /// All objects below BUCKET/PREFIX, into a directory
    #[arg(short, long, conflicts_with = "range")]
    recursive: bool,
    /// Resume a download that was started with --resume
    #[arg(long, conflicts_with = "range")]
    resume: bool,
    /// Only these bytes: FIRST-LAST, FIRST- or -COUNT (the last ones), as in HTTP
    #[arg(long, value_name = "RANGE", allow_hyphen_values = true)]
    range: Option<Range>,
    /// An old version, as `versions list` prints it
    #[arg(long, value_name = "ID", conflicts_with_all = ["recursive", "resume"])]
    version_id: Option<String>,
    /// Print each object as a line of JSON
    #[arg(long, requires = "recursive")]
    json: bool,
}

impl Get {
    pub(super) async fn run(&self) -> Result<(), Failure> {
        let client = self.connection.client()?;
        if self.recursive {
            return self.tidily(self.get_all(&client)).await;
        }
        let target: Target = self.target.parse()?;
        if self.file == "-" {
            return self.write_to(&client, &target, &mut io::stdout().lock(), "standard output").await;
        }
        let path = path_in(Path::new(&self.file), &target)?;
        if fs::metadata(&path).is_ok_and(|there| !there.is_file()) {
            // A device or a pipe: what is written there is what it is for, and it must stay what it is.
            let shown = path.display().to_string();
            let to = OpenOptions::new().write(true).open(&path);
            let mut to = to.map_err(|error| Failure::file("write", &shown, &error))?;
            return self.write_to(&client, &target, &mut to, &shown).await;
        }
        // Through a link, to the file that it names.
        let path = fs::canonicalize(&path).unwrap_or(path);
        self.tidily(self.get_file(&client, &target, &path, None)).await.map(drop)
    }

    /// Drops `work` at Ctrl-C or SIGTERM, so that it removes what nobody can go on with.
    async fn tidily<T>(&self, work: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
        if self.resume {
            return work.await;
        }
        let interrupted = interruption()?;
        let kind = tokio::select! {
            done = work => return done,
            kind = interrupted => kind,
        };
        let failure = Failure::failed(
            "interrupted; with --resume, partial downloads are kept for the next attempt".to_owned(),
        );
        eprintln!("{failure}");
        end_by(kind);
        Err(failure)
    }

    async fn read(&self, client: &Client, target: &Target, range: Option<Range>) -> Result<Reading, Failure> {
        let options = GetOptions { range, ..GetOptions::default() };
        if let Some(id) = &self.version_id {
            let reading = client.read_version(target.bucket(), target.key(), id, options).await;
            return reading.map_err(|error| Failure::of_version(target, &self.connection, &error));
        }
        let reading = client.read(target.bucket(), target.key(), options).await;
        reading.map_err(|error| Failure::of(target, &error))
    }

    /// Piece by piece, as they come. Whoever reads may stop early (`| head`): that is no failure.
    async fn write_to(
        &self,
        client: &Client,
        target: &Target,
        to: &mut impl Write,
        name: &str,
    ) -> Result<(), Failure> {
        let mut reading = self.read(client, target, self.range).await?;
        let size = reading.range.end - reading.range.start;
        let is_seen = self.file == "-" && io::stdout().is_terminal();
        // No bar between the bytes themselves.
        let progress = (!is_seen).then(|| Progress::new(Some(size)));
        while let Some(piece) = reading.next().await {
            let piece = piece.map_err(|error| Failure::of(target, &error))?;
            if let Some(progress) = &progress {
                progress.add(piece.len());
            }
            match to.write_all(&piece).and_then(|()| to.flush()) {
                Err(error) if error.kind() == io::ErrorKind::BrokenPipe => return Ok(()),
                written => written.map_err(|error| Failure::file("write to", name, &error))?,
            }
        }
        Ok(())
    }

    /// Into a file of another name beside it, on the same disk, which gets its name once it is whole. `all`: what it is
    /// one of.
    async fn get_file(
        &self,
        client: &Client,
        target: &Target,
        path: &Path,
        all: Option<&Fetched>,
    ) -> Result<ObjectInfo, Failure> {
        let failed = |error| Failure::file("write", &path.display().to_string(), &error);
        loop {
            let (part, there) = if self.resume {
                let head = client.head(target.bucket(), target.key()).await;
                let version = head.map_err(|error| Failure::of(target, &error))?.info.version;
                let part = beside(path, &version.to_text());
                let there = fs::metadata(&part).map_or(0, |there| there.len());
                (part, there)
            } else {
                (beside(path, &client.fresh_op_id().to_string()), 0)
            };
            // The last byte once more: a range is never empty.
            let from = there.saturating_sub(1);
            let range = if there > 0 { Some(Range::From(from)) } else { self.range };
            let mut reading = self.read(client, target, range).await?;
            if self.resume && part != beside(path, &reading.info.version.to_text()) {
                // It was replaced just now.
                continue;
            }
            let size = from + reading.range.end - reading.range.start;
            if self.resume && there == 0 && (all.is_none() || size >= SWEPT_BYTES_MIN) {
                remove_older_parts(path);
            }
            let own = all.is_none().then(|| Progress::new(Some(size)));
            let progress = all.map(|all| &all.progress).or(own.as_ref()).expect("one of them is there");
            if there > 0 {
                progress.skip(from);
            }
            let _unfinished = (!self.resume).then(|| RemovedAtEnd(&part));
            let mut file = open_part(&part, path).map_err(failed)?;
            io::Seek::seek(&mut file, io::SeekFrom::Start(from)).map_err(failed)?;
            while let Some(piece) = reading.next().await {
                let piece = piece.map_err(|error| Failure::of(target, &error))?;
                file.write_all(&piece).map_err(failed)?;
                progress.add(piece.len());
            }
            finish_part(&file, path, &reading.info).map_err(failed)?;
            if there > 0 && progress::hash_of(&part).await.map_err(failed)? != reading.info.hash {
                // What was there is not what an earlier try has written.
                fs::remove_file(&part).map_err(failed)?;
                progress.repeat(size);
                continue;
            }
            match all {
                Some(all) => all.rename(&part, path, target)?,
                None => fs::rename(&part, path).map_err(failed)?,
            }
            // The name has to outlast a loss of power too.
            fs::File::open(folder_of(path)).and_then(|folder| folder.sync_all()).map_err(failed)?;
            return Ok(reading.info);
        }
    }

    /// All objects below a prefix, several at a time. One that fails does not keep the others from being fetched.
    async fn get_all(&self, client: &Client) -> Result<(), Failure> {
        let scope: Scope = self.target.parse()?;
        if self.file == "-" {
            return Err(Failure::usage(
                "give a directory: multiple objects cannot be written to standard output".to_owned(),
            ));
        }
        let options = ListOptions { prefix: scope.prefix.clone(), ..ListOptions::default() };
        let entries: Vec<Entry> =
            client.list(scope.bucket.as_str(), options)?.entries().try_collect().await?;
        let objects: Vec<ObjectInfo> = entries
            .into_iter()
            .filter_map(|entry| match entry {
                Entry::Object(info) => Some(info),
                Entry::Prefix(_) => None,
            })
            .collect();
        let progress = Progress::new(Some(objects.iter().map(|info| info.size).sum()));
        let all = &Fetched { progress, files: Mutex::default() };
        warn_of_scope(&scope, &objects);
        let (folder, scope, objects) = (Path::new(&self.file), &scope, &objects);
        let fetched = stream::iter(objects).map(|info| async move {
            let target = scope.target(&info.key)?;
            let local = local(scope, info, objects)?;
            let (Local::File(path) | Local::Folder(path)) = local;
            let path = folder.join(path);
            let failed = |error| Failure::file("write", &path.display().to_string(), &error);
            if matches!(local, Local::Folder(_)) {
                return create_dir_durably(&path).map_err(failed);
            }
            if path.is_dir() {
                return Err(failed(io::ErrorKind::IsADirectory.into()));
            }
            create_dir_durably(path.parent().unwrap_or(folder)).map_err(failed)?;
            if self.resume && is_here(&path, info).await {
                all.progress.skip(info.size);
                return all.note(&path, &target);
            }
            let info = self.get_file(client, &target, &path, Some(all)).await?;
            all.progress.print(&if self.json {
                super::output::info_json(&info).to_string()
            } else {
                target.to_string()
            });
            Ok(())
        });
        let failures =
            fetched.buffer_unordered(progress::FILES_PARALLEL).filter_map(|done| async { done.err() });
        progress::sum_up(objects.len(), failures.collect().await)
    }
}

/// A file that is of no use unless it has got another name by then.
struct RemovedAtEnd<'a>(&'a Path);

impl Drop for RemovedAtEnd<'_> {
    fn drop(&mut self) {
        // That it cannot be removed is the lesser problem.
        drop(fs::remove_file(self.0));
    }
}

/// What many files of one run share.
struct Fetched {
    progress: Progress,
    /// Those that are whole, by device and number: a disk may take the names of two objects for one (`a` and `A`).
    files: Mutex<BTreeSet<(u64, u64)>>,
}

impl Fetched {
    /// Gives a file its name, unless that is the name of another one of this run.
    fn rename(&self, part: &Path, path: &Path, target: &Target) -> Result<(), Failure> {
        let mut files = self.files.lock();
        let is_other = |there: fs::Metadata| there.nlink() == 1 && files.contains(&number(&there));
        if fs::symlink_metadata(path).is_ok_and(is_other) {
            drop(fs::remove_file(part));
            return Err(same_name(target, path));
        }
        let renamed = fs::rename(part, path).and_then(|()| fs::symlink_metadata(path));
        files.insert(number(
            &renamed.map_err(|error| Failure::file("write", &path.display().to_string(), &error))?,
        ));
        Ok(())
    }

    /// It was there already.
    fn note(&self, path: &Path, target: &Target) -> Result<(), Failure> {
        let there = fs::symlink_metadata(path);
        let there = there.map_err(|error| Failure::file("read", &path.display().to_string(), &error))?;
        let is_first = self.files.lock().insert(number(&there));
        // Others are two names on purpose.
        if is_first || there.nlink() > 1 { Ok(()) } else { Err(same_name(target, path)) }
    }
}

fn number(file: &fs::Metadata) -> (u64, u64) {
    (file.dev(), file.ino())
}

fn same_name(target: &Target, path: &Path) -> Failure {
    Failure::failed(format!(
        "{target}: {} is another object's file, because this file system treats their names as \
         equal: get it separately, under another name",
        path.display()
    ))
}

async fn is_here(path: &Path, info: &ObjectInfo) -> bool {
    fs::metadata(path).is_ok_and(|there| there.is_file() && there.len() == info.size)
        && progress::hash_of(path).await.is_ok_and(|hash| hash == info.hash)
}

/// Opens the file that will replace `path`, with the owner of the one that is there. Its bytes are at no time
/// readable by more users than that one's.
fn open_part(part: &Path, path: &Path) -> io::Result<fs::File> {
    let replaced = fs::metadata(path).ok().filter(fs::Metadata::is_file);
    let mode = if replaced.is_some() { 0o600 } else { 0o666 };
    let file = OpenOptions::new().create(true).truncate(false).write(true).mode(mode).open(part)?;
    if let Some(replaced) = replaced {
        // Only root may give a file away, and only members may choose a group.
        drop(fchown(&file, Some(replaced.uid()), None));
        drop(fchown(&file, None, Some(replaced.gid())));
    }
    Ok(file)
}

/// Gives a complete file the mode of the one that it replaces and the object's time, and makes it durable.
fn finish_part(file: &fs::File, path: &Path, info: &ObjectInfo) -> io::Result<()> {
    // Some file systems have neither; the file then stays private, with the time of now.
    if let Ok(replaced) = fs::metadata(path) {
        // Another group must not inherit that group's rights.
        let kept = if file.metadata()?.gid() == replaced.gid() { 0o777 } else { 0o707 };
        drop(file.set_permissions(fs::Permissions::from_mode(replaced.mode() & kept)));
    }
    drop(file.set_modified(UNIX_EPOCH + Duration::from_millis(info.modified_unix_ms)));
    file.sync_all()
}

fn path_in(path: &Path, target: &Target) -> Result<PathBuf, Failure> {
    if path.as_os_str().as_encoded_bytes().ends_with(b"/") {
        create_dir_durably(path)
            .map_err(|error| Failure::file("create the directory", &path.display().to_string(), &error))?;
    }
    if !path.is_dir() {
        return Ok(path.to_owned());
    }
    let name = target.file_name().ok_or_else(|| {
        Failure::usage(format!("{target}: its name ends with a slash, give a file to write to"))
    })?;
    Ok(path.join(name))
}

fn folder_of(path: &Path) -> &Path {
    path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// What the names of a file's parts begin with.
fn part_prefix(path: &Path) -> String {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    format!("{PART_BEGINS}{}-", &blake3::hash(name.as_bytes()).to_hex()[..8])
}

fn beside(path: &Path, id: &str) -> PathBuf {
    path.with_file_name(format!("{}{id}{PART_ENDS}", part_prefix(path)))
}

/// Removes what earlier tries have brought of versions that are no more. Best effort.
fn remove_older_parts(path: &Path) {
    let prefix = part_prefix(path);
    let version =
        |name: &OsStr| name.to_str()?.strip_prefix(&prefix)?.strip_suffix(PART_ENDS)?.parse::<Version>().ok();
    for entry in fs::read_dir(folder_of(path)).into_iter().flatten().flatten() {
        if version(&entry.file_name()).is_some() {
            drop(fs::remove_file(entry.path()));
        }
    }
}

/// Whether a file is what a download that broke off has left.
pub(super) fn is_part(name: &OsStr) -> bool {
    name.to_str().is_some_and(|name| name.starts_with(PART_BEGINS) && name.ends_with(PART_ENDS))
}
