//! Opens a data folder with or without keys, before anything else reads it: under a wrong key all its files look corrupt.

use std::sync::Arc;
use std::{fmt, io};

use node_env::{Ambient, Disk, checked_file};

use crate::disk::EncryptedDisk;
use crate::keys::{Key, OperatorKeys};

/// Each holds the wrapped folder key. Their checksums tell corruption from a wrong key.
pub const KEY_FILES: [&str; 2] = ["folder-key-1", "folder-key-2"];
/// Begins the name of a file in a folder that a conversion is filling.
pub const CONVERTING: &str = "converting-";
/// Begins the name of the identity in a folder that was converted.
pub const RETIRED: &str = "identity.converted-";
/// One of these is the first that a node writes to a folder, and the last to be lost.
const USED: [&str; 4] = ["identity", "heads.redb", "cluster-secret", "root-password"];
const KEY_FILE_BYTES_MAX: u64 = 4096;

/// Why a folder does not open.
#[derive(Debug)]
pub enum UnlockError {
    /// The folder and the keys do not fit. Nothing was changed.
    Refused(&'static str),
    /// The disk is at fault.
    Io(io::Error),
}

/// As [`unlock`], but it writes nothing: a folder without a key stays plain.
pub fn open(disk: Arc<dyn Disk>, keys: Option<&OperatorKeys>) -> Result<Arc<dyn Disk>, UnlockError> {
    check_not_converted(&*disk)?;
    let found = read_key(&*disk, keys)?.into_iter().flatten().next();
    Ok(match found {
        Some((key, _)) => Arc::new(EncryptedDisk::new(disk, key)),
        None => disk,
    })
}

/// The folder as the node uses it. A new one gets its key, and that of an old one is wrapped by the first of `keys`.
pub fn unlock(
    disk: Arc<dyn Disk>,
    keys: Option<&OperatorKeys>,
    ambient: &dyn Ambient,
) -> Result<Arc<dyn Disk>, UnlockError> {
    if disk.is_encrypted() {
        return Ok(disk);
    }
    check_not_converted(&*disk)?;
    unlock_draft(disk, keys, ambient)
}

/// The same for the conversion itself.
pub fn unlock_draft(
    disk: Arc<dyn Disk>,
    keys: Option<&OperatorKeys>,
    ambient: &dyn Ambient,
) -> Result<Arc<dyn Disk>, UnlockError> {
    let (found, Some(keys)) = (read_key(&*disk, keys)?, keys) else { return Ok(disk) };
    let key = match found {
        [Some((key, true)), Some((_, true))] => key,
        _ => write_key(&*disk, keys, ambient)?,
    };
    Ok(Arc::new(EncryptedDisk::new(disk, key)))
}

/// Has the first of `keys` wrap both key files of a folder that this process has open. Refused unless one of them opens it.
pub fn rewrap(disk: &dyn Disk, keys: &OperatorKeys, ambient: &dyn Ambient) -> Result<(), UnlockError> {
    let found = read_key(disk, Some(keys))?;
    let (key, _) =
        found.into_iter().flatten().next().ok_or(UnlockError::Refused("has lost its key files"))?;
    for (name, _) in KEY_FILES.into_iter().zip(found).filter(|(_, own)| *own != Some((key, true))) {
        checked_file::write(disk, name, &keys.wrap(&key, ambient))?;
    }
    // An earlier call may have renamed a file and then failed.
    Ok(disk.sync_dir("")?)
}

fn check_not_converted(disk: &dyn Disk) -> Result<(), UnlockError> {
    disk.list("")?.iter().try_for_each(|file| match file {
        _ if file.starts_with(CONVERTING) => {
            Err(UnlockError::Refused("is not completely converted: run `holdfast folder encrypt` again"))
        }
        _ if file.starts_with(RETIRED) => Err(UnlockError::Refused(
            "was converted by `holdfast folder encrypt`: use the new directory, and wipe this one",
        )),
        _ => Ok(()),
    })
}

/// Of each key file, with whether the first key has wrapped it. Both are `None` only if the folder has no key.
fn read_key(disk: &dyn Disk, keys: Option<&OperatorKeys>) -> Result<[Option<(Key, bool)>; 2], UnlockError> {
    let files = disk.list("")?;
    let has = |names: &[&str]| files.iter().any(|file| names.contains(&file.as_str()));
    let keys = match (keys, has(&KEY_FILES)) {
        (None, true) => {
            return Err(UnlockError::Refused(
                "is encrypted: give --encryption-key-file or --encryption-key-command",
            ));
        }
        (Some(_), false) if has(&USED) => {
            return Err(UnlockError::Refused(
                "is not encrypted, or has lost its files folder-key-1 and folder-key-2. `holdfast folder encrypt` converts a plain one",
            ));
        }
        (_, false) => return Ok([None; 2]),
        (Some(keys), true) => keys,
    };
    let texts = KEY_FILES.map(|name| checked_file::read(disk, name, KEY_FILE_BYTES_MAX));
    let found = texts.each_ref().map(|text| keys.unwrapped(text.as_ref().ok()?.as_ref()?));
    match texts {
        _ if found != [None; 2] => Ok(found),
        [Err(error), Err(_) | Ok(None)] | [Ok(None), Err(error)] => Err(error.into()),
        _ => Err(UnlockError::Refused(
            "was encrypted with another key, and is unchanged. During a rotation, list the old key below the new one",
        )),
    }
}

fn write_key(disk: &dyn Disk, keys: &OperatorKeys, ambient: &dyn Ambient) -> Result<Key, UnlockError> {
    let _lock = disk.lock()?;
    let (found, mut fresh) = (read_key(disk, Some(keys))?, [0; 32]);
    ambient.random(&mut fresh);
    let key = found.iter().flatten().next().map_or(fresh, |(key, _)| *key);
    for (name, own) in KEY_FILES.into_iter().zip(found).filter(|(_, own)| *own != Some((key, true))) {
        match checked_file::write(disk, name, &keys.wrap(&key, ambient)) {
            // A full disk must still serve.
            Err(error) if own.is_none() && found.contains(&Some((key, true))) => {
                tracing::warn!(%error, name, "cannot repair the spare key file");
            }
            written => written?,
        }
    }
    tracing::info!("the data directory's key is now wrapped by the first encryption key");
    Ok(key)
}

impl From<io::Error> for UnlockError {
    fn from(error: io::Error) -> Self {
        Self::Io(error)
    }
}

/// Continues "the data folder …".
impl fmt::Display for UnlockError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Refused(why) => f.write_str(why),
            Self::Io(error) if error.kind() == io::ErrorKind::WouldBlock => {
                f.write_str("is in use by another process")
            }
            Self::Io(error) if error.kind() == io::ErrorKind::InvalidData => f.write_str(
                "has no intact file folder-key-1 or folder-key-2: restore one from a copy of the directory",
            ),
            Self::Io(error) if error.kind() == io::ErrorKind::StorageFull => f.write_str("has no space for its key files: free 16 KiB. During a rotation, it starts with the old key listed first"),
Self::Io(error) => write!(f, "cannot be used: {error}"),
        }
    }
}
