//! `holdfast folder`: copies a stopped node's folder into an encrypted one.
//!
//! At most one of the two can be started at any time. The new one is marked until the old one has given up its identity, in one
//! rename. Both marks carry the same random token, so a repeated run knows that its copy is the final one.

use std::collections::BTreeMap;
use std::error::Error;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::unix::fs::{MetadataExt as _, lchown};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use indicatif::{HumanBytes, ProgressBar};
use node_encryption::{CONVERTING, KEY_FILES, OperatorKeys, RETIRED, unlock_draft};
use node_env::real::{RealAmbient, RealDisk, create_private_files};
use node_env::{Disk, DiskFile};
use node_server::config::{random_secret, read_keys};
use node_server::store::{IDENTITY_FILE, copy_identity};
use walkdir::WalkDir;

use crate::marker::MARKER_FILE;

/// Those that the node reaches through its `Disk`. Others, such as `registry`, are copied as they are.
const ENCRYPTED_FOLDERS: [&str; 7] = ["wal", "incoming", "bodies", "uploads", "joined", "ballast", "acme"];
/// Each folder has its own.
const NOT_COPIED: [&str; 2] = ["lock", "lost+found"];
const PIECE_BYTES: usize = 64 << 10;

type Result<T, E = Box<dyn Error>> = std::result::Result<T, E>;

/// The commands on encrypted folders.
#[derive(clap::Subcommand, Clone, Debug)]
pub enum FolderCommand {
    /// Copy a stopped node's data directory into a new, encrypted one, and disable the old one. After an interruption, run it again
    Encrypt {
        /// The data directory. If it is encrypted already, the copy gets a new directory key
        old: PathBuf,
        /// An empty or missing directory
        new: PathBuf,
        /// The keys.
        #[command(flatten)]
        keys: Keys,
    },
    /// Print a secret that a node has generated in its encrypted directory
    Read {
        /// The data directory
        #[arg(value_name = "DIRECTORY")]
        folder: PathBuf,
        /// Which
        #[arg(value_parser = ["root-password", "cluster-secret"])]
        file: String,
        /// The keys.
        #[command(flatten)]
        keys: Keys,
    },
}

/// Where the operator's keys come from.
#[derive(clap::Args, Clone, Debug)]
#[group(required = true, multiple = false)]
pub struct Keys {
    /// As for `serve`
    #[arg(long, env = "HOLDFAST_ENCRYPTION_KEY_FILE", value_name = "FILE")]
    encryption_key_file: Option<PathBuf>,
    /// As for `serve`
    #[arg(long, env = "HOLDFAST_ENCRYPTION_KEY_COMMAND", value_name = "COMMAND", hide_env_values = true)]
    encryption_key_command: Option<String>,
}

impl FolderCommand {
    /// Errors are for people.
    pub fn run(&self) -> Result<(), String> {
        create_private_files();
        let (folders, keys) = match self {
            Self::Encrypt { old, new, keys } => (vec![old.clone(), new.clone()], keys),
            Self::Read { folder, keys, .. } => (vec![folder.clone()], keys),
        };
        let keys =
            read_keys(keys.encryption_key_file.as_deref(), keys.encryption_key_command.as_deref(), &folders)?
                .expect("one is required");
        let old = folders[0].canonicalize().map_err(|error| format!("{}: {error}", folders[0].display()))?;
        if old.join(".holdfast").is_dir() {
            return Err(
                "`holdfast server` keeps its data in a subfolder: add /.holdfast to each path".to_owned()
            );
        }
        match self {
            Self::Encrypt { new, .. } => encrypt(&old, new, &keys)
                .map_err(|why| format!("cannot encrypt {} into {}: {why}", old.display(), new.display())),
            Self::Read { file, .. } => {
                print(&old, file, &keys).map_err(|why| format!("cannot read {file}: {why}"))
            }
        }
    }
}

fn print(folder: &Path, name: &str, keys: &OperatorKeys) -> Result<()> {
    let file = opened(folder, keys)?.open(name, false)?;
    Ok(io::stdout().write_all(&file.read(0, file.len()? as usize)?)?)
}

/// Whether or not it is encrypted.
fn opened(folder: &Path, keys: &OperatorKeys) -> Result<Arc<dyn Disk>> {
    let keys = KEY_FILES.iter().any(|name| folder.join(name).exists()).then_some(keys);
    Ok(node_encryption::open(Arc::new(RealDisk::new(folder.to_owned())?), keys)
        .map_err(|why| format!("the directory {why}"))?)
}

fn encrypt(old: &Path, new: &Path, keys: &OperatorKeys) -> Result<()> {
    let there = std::path::absolute(new)?.ancestors().find_map(|path| path.canonicalize().ok());
    if there.is_some_and(|there| there.starts_with(old))
        || new.canonicalize().is_ok_and(|new| old.starts_with(new))
    {
        return Err("one is inside the other".into());
    }
    let token = match token_in(old, RETIRED) {
        None if !old.join(IDENTITY_FILE).exists() => {
            return Err("the old directory is not a node's: it has no file identity".into());
        }
        None => convert(old, new, keys)?,
        Some(token)
            if token_in(new, CONVERTING).is_none_or(|own| own == token)
                && new.join(KEY_FILES[0]).exists() =>
        {
            token
        }
        Some(_) => return Err("the old directory was converted before, into another directory".into()),
    };
    File::open(old)?.sync_all()?;
    let mark = new.join([CONVERTING, &token].concat());
    if mark.exists() {
        fs::remove_file(mark)?;
    }
    File::open(new)?.sync_all()?;
    println!(
        "{} is encrypted: start the node on it, with the key.\n{} is disabled, but still holds the data: wipe it.",
        new.display(),
        old.display()
    );
    Ok(())
}

fn token_in(folder: &Path, start: &str) -> Option<String> {
    fs::read_dir(folder)
        .ok()?
        .flatten()
        .find_map(|entry| Some(entry.file_name().to_str()?.strip_prefix(start)?.to_owned()))
}

/// Answers the token.
fn convert(old: &Path, new: &Path, keys: &OperatorKeys) -> Result<String> {
    let from = opened(old, keys)?;
    let _lock = from.lock().map_err(|error| format!("stop its node first ({error})"))?;
    if old.join(node_server::store::INDEX_DIR_FILE).exists() {
        return Err(
            "its index is in index-dir: start the node once without that setting, which moves it back".into(),
        );
    }
    let raw = Arc::new(RealDisk::new(new.to_owned())?);
    let lock = File::open(new)?;
    lock.try_lock().map_err(|_| "another conversion is writing to the new directory")?;
    let token = clear(
        new,
        from.open(IDENTITY_FILE, false).and_then(|file| file.read(0, file.len()? as usize))?.as_slice(),
    )?;
    let to = unlock_draft(raw, Some(keys), &RealAmbient).map_err(|why| format!("the new directory {why}"))?;
    // First, since it checks the old folder. The mark and the format keep every version from starting on the copy.
    copy_identity(&*from, &*to)?;
    copy_all([old, new], [&*from, &*to]).map_err(|why| format!("{why}. The old directory is unchanged"))?;
    fs::rename(old.join(IDENTITY_FILE), old.join([RETIRED, &token].concat()))?;
    Ok(token)
}

/// Marks the new folder, and removes what an interrupted run for this node has left: the node may have run since.
fn clear(new: &Path, identity: &[u8]) -> Result<String> {
    let node = str::from_utf8(identity)?
        .lines()
        .find_map(|line| line.strip_prefix("node: "))
        .ok_or("its identity is corrupt")?;
    let (earlier, fresh) =
        (token_in(new, &[CONVERTING, node].concat()), format!("-{}", &random_secret()[..16]));
    let token = [node, earlier.as_ref().unwrap_or(&fresh)].concat();
    let mark = [CONVERTING, &token].concat();
    for entry in fs::read_dir(new)? {
        match entry? {
            entry
                if NOT_COPIED.iter().chain(&[MARKER_FILE, &mark]).any(|name| entry.file_name() == **name) => {
            }
            _ if earlier.is_none() => return Err("the new directory is not empty".into()),
            entry if entry.file_type()?.is_dir() => fs::remove_dir_all(entry.path())?,
            entry => fs::remove_file(entry.path())?,
        }
    }
    File::create(new.join(mark))?;
    File::open(new)?.sync_all()?;
    Ok(token)
}

fn copy_all([old, new]: [&Path; 2], [from, to]: [&dyn Disk; 2]) -> Result<()> {
    let is_own = |name: &str| {
        NOT_COPIED
            .iter()
            .chain(&KEY_FILES)
            .chain([&IDENTITY_FILE])
            .any(|own| name.split('.').next() == Some(own))
    };
    let entries = WalkDir::new(old).min_depth(1).follow_links(true).into_iter();
    let (mut linked, mut bytes, progress) = (BTreeMap::new(), 0, ProgressBar::new_spinner());
    for entry in
        entries.filter_entry(|entry| entry.depth() > 1 || !is_own(&entry.file_name().to_string_lossy()))
    {
        let entry = entry?;
        let (name, meta) = (
            entry.path().strip_prefix(old)?.to_str().ok_or("a file's name is not UTF-8")?,
            entry.path().metadata()?,
        );
        let (path, inode) = (new.join(name), (meta.dev(), meta.ino()));
        let mut copy = || {
            if meta.is_dir() {
                return fs::create_dir(&path);
            } else if let Some(first) = linked.get(&inode) {
                return fs::hard_link(first, &path);
            } else if name
                .split_once('/')
                .map_or(name != MARKER_FILE, |(folder, _)| ENCRYPTED_FOLDERS.contains(&folder))
            {
                copy_file(&*from.open(name, false)?, &*to.open(name, true)?)?;
            } else {
                fs::copy(entry.path(), &path)?;
            }
            linked.extend((meta.nlink() > 1).then(|| (inode, path.clone())));
            // Unfinished uploads expire by it.
            File::open(&path)?.set_modified(meta.modified()?)
        };
        copy().map_err(|error| format!("{name}: {error}"))?;
        bytes += meta.len();
        progress.set_message(format!("{} copied", HumanBytes(bytes)));
    }
    progress.finish_and_clear();
    let owner = old.join(IDENTITY_FILE).metadata()?;
    for entry in WalkDir::new(new).into_iter().filter_entry(|entry| entry.file_name() != "lost+found") {
        let path = entry?.into_path();
        // Only root can, and only root needs to.
        drop(lchown(&path, Some(owner.uid()), Some(owner.gid())));
        File::open(path)?.sync_all()?;
    }
    Ok(())
}

/// Holes stay holes.
fn copy_file(from: &dyn DiskFile, to: &dyn DiskFile) -> io::Result<()> {
    let len = from.len()?;
    to.set_len(len)?;
    for at in (0..len)
        .step_by(PIECE_BYTES)
        .filter(|at| from.next_data(*at).is_some_and(|next| next < at + PIECE_BYTES as u64))
    {
        to.write_at(at, &from.read(at, (len - at).min(PIECE_BYTES as u64) as usize)?)?;
    }
    to.sync_data()
}
