//! The backup folder: its marker, its locks, and the names in it.
//!
//! A writer holds the file `lock`. Readers share a lock on the marker, which pruning takes alone: a backup only adds files,
//! so a restore may run beside it.

use std::fs::{self, DirBuilder, File, Permissions, TryLockError};
use std::io::Write as _;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use crate::error::{At as _, Error, if_there};

const MARKER: &str = "holdfast-backup.json";
const MARKER_NEW: &str = "holdfast-backup.json.new";
const LOCK: &str = "lock";
const FORMAT: u64 = 1;
/// What a folder may hold and still count as empty.
const IGNORED: [&str; 4] = [LOCK, MARKER_NEW, "lost+found", ".DS_Store"];

/// An open backup folder.
pub struct Folder {
    root: PathBuf,
    marker: File,
    _lock: Option<File>,
}

impl Folder {
    /// For restoring, listing and verifying. The folder may be read-only.
    pub fn open_to_read(root: &Path) -> Result<Self, Error> {
        let marker = open_marker(root)?;
        locked(root, marker.try_lock_shared(), "is being pruned: wait for that to end")?;
        Ok(Self { root: root.to_owned(), marker, _lock: None })
    }

    /// For one writer at a time. With `create`, a missing or empty folder becomes a backup.
    pub fn open_to_write(root: &Path, create: bool) -> Result<Self, Error> {
        if root.to_string_lossy().contains("://") {
            return Err(Error::Usage(format!(
                "{} is a URL: a backup is a local directory, which rclone can copy there",
                root.display()
            )));
        }
        if create
            && root.to_string_lossy().split('/').next().is_some_and(|first| first.contains(':'))
            && is_empty(root)?
        {
            return Err(Error::Usage(format!(
                "{0} looks like a remote: a backup is a local directory, which rclone can copy there. For a directory of this name, write ./{0}",
                root.display()
            )));
        }
        if create && is_empty(root)? {
            // It will hold private objects.
            DirBuilder::new().recursive(true).mode(0o700).create(root).at(root)?;
            // Not possible in another user's folder, or on a file system without modes.
            drop(fs::set_permissions(root, Permissions::from_mode(0o700)));
        } else {
            open_marker(root)?;
        }
        let path = root.join(LOCK);
        let lock = File::options().write(true).create(true).truncate(false).open(&path).at(&path)?;
        locked(root, lock.try_lock(), "is in use by another backup or prune: wait for that to end")?;
        if !root.join(MARKER).exists() {
            let new = root.join(MARKER_NEW);
            let mut file = File::create(&new).at(&new)?;
            writeln!(file, r#"{{"format": {FORMAT}}}"#).and_then(|()| file.sync_all()).at(&new)?;
            fs::rename(&new, root.join(MARKER)).at(&new)?;
        }
        Ok(Self { root: root.to_owned(), marker: open_marker(root)?, _lock: Some(lock) })
    }

    /// The names of the generations, the oldest first.
    pub fn generations(&self) -> Result<Vec<String>, Error> {
        let mut names = names_in(&self.generations_path())?;
        names.retain(|name| time_of(name).is_some());
        names.sort_unstable();
        Ok(names)
    }

    /// The name of a generation that begins at `now`. It sorts last even if the clock has gone back.
    pub(crate) fn next_name(&self, now: SystemTime) -> Result<String, Error> {
        let last = self.generations()?.last().and_then(|name| time_of(name)).unwrap_or(UNIX_EPOCH);
        Ok(humantime::format_rfc3339_seconds(now.max(last + Duration::from_secs(1)))
            .to_string()
            .replace(':', "-"))
    }

    /// Errors while a restore or verification runs.
    pub(crate) fn exclude_readers(&self) -> Result<(), Error> {
        locked(&self.root, self.marker.try_lock(), "is being restored or verified: prune it afterwards")
    }

    /// Differs in a copy of the folder. If it changes for another reason, that costs only a new mark in the cluster.
    pub(crate) fn copy_id(&self) -> Result<String, Error> {
        let marker = self.marker.metadata().at(&self.root)?;
        Ok(format!("{:x}-{:x}", marker.ino(), marker.ctime()))
    }

    pub(crate) fn root(&self) -> &Path {
        &self.root
    }

    pub(crate) fn generations_path(&self) -> PathBuf {
        self.root.join("generations")
    }

    /// The place of all unfinished work.
    pub(crate) fn partial_path(&self) -> PathBuf {
        self.root.join("partial")
    }

    /// Makes everything that was written durable. One call costs far less than a sync for each body.
    pub(crate) fn sync(&self) -> Result<(), Error> {
        #[cfg(target_os = "linux")]
        rustix::fs::syncfs(&self.marker).map_err(std::io::Error::from).at(&self.root)?;
        #[cfg(not(target_os = "linux"))]
        rustix::fs::sync();
        File::open(&self.root).and_then(|root| root.sync_all()).at(&self.root)
    }
}

/// Empty for a folder that is missing: copying tools leave empty ones out.
pub(crate) fn names_in(folder: &Path) -> Result<Vec<String>, Error> {
    let entries = if_there(fs::read_dir(folder)).at(folder)?.into_iter().flatten();
    entries.map(|entry| Ok(entry.at(folder)?.file_name().to_string_lossy().into_owned())).collect()
}

pub(crate) fn unix_ms(time: SystemTime) -> u64 {
    time.duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as u64
}

/// From `2026-12-30T11-22-42Z`: Windows and some object stores take no colons.
fn time_of(name: &str) -> Option<SystemTime> {
    let (date, time) = name.split_once('T')?;
    humantime::parse_rfc3339(&format!("{date}T{}", time.replace('-', ":"))).ok()
}

fn is_empty(root: &Path) -> Result<bool, Error> {
    let mut entries = if_there(fs::read_dir(root)).at(root)?.into_iter().flatten();
    Ok(entries.all(|entry| entry.is_ok_and(|entry| IGNORED.iter().any(|name| entry.file_name() == *name))))
}

fn open_marker(root: &Path) -> Result<File, Error> {
    let (path, refused) = (root.join(MARKER), |why: String| Error::Refused { folder: root.to_owned(), why });
    // NFS takes an exclusive lock only on a file that is open for writing.
    let opened = File::options().read(true).write(true).open(&path).or_else(|_| File::open(&path));
    let Some(marker) = if_there(opened).at(&path)? else {
        return Err(refused(match root.exists() {
            true => format!(
                "is not a Holdfast backup: it has no {MARKER}. Name the top directory of a complete backup or, for a \
                 new one, an empty or missing directory"
            ),
            false => "does not exist".to_owned(),
        }));
    };
    let json = serde_json::from_reader::<_, serde_json::Value>(std::io::Read::take(&marker, 4096));
    match json.ok().and_then(|json| json["format"].as_u64()) {
        Some(FORMAT) => Ok(marker),
        Some(format) => Err(refused(format!(
            "has backup format {format}, and this version reads format {FORMAT}: upgrade it"
        ))),
        None => Err(Error::damaged(&path, "does not name a format")),
    }
}

fn locked(root: &Path, attempt: Result<(), TryLockError>, why: &str) -> Result<(), Error> {
    match attempt {
        Ok(()) => Ok(()),
        Err(TryLockError::WouldBlock) => Err(Error::Refused { folder: root.to_owned(), why: why.to_owned() }),
        Err(TryLockError::Error(error)) => Err(error).at(root),
    }
}
