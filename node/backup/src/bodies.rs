//! `bodies/`: each body is a file named by its BLAKE3, in a folder named by the first two digits of that.
//!
//! Bodies are not synced one by one. After a power loss a file that no generation references may therefore hold anything,
//! and is hashed before it is used.

use std::fs::{self, File};
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use blake3::Hash;

use crate::error::{At as _, Error, if_there};
use crate::folder::Folder;
use crate::manifest::Entry;

const ALTERED: &str = "does not match its BLAKE3: it was altered";

/// The bodies of one folder.
#[derive(Clone)]
pub(crate) struct Bodies(PathBuf);

impl Bodies {
    pub(crate) fn of(folder: &Folder) -> Self {
        Self(folder.root().join("bodies"))
    }

    /// The folder of the bodies whose hash begins with this byte.
    pub(crate) fn shard(&self, first: u8) -> PathBuf {
        self.0.join(format!("{first:02x}"))
    }

    pub(crate) fn path(&self, hash: &Hash) -> PathBuf {
        let hex = hash.to_hex();
        let mut path = PathBuf::with_capacity(self.0.as_os_str().len() + 4 + hex.len());
        path.extend([self.0.as_path(), hex[..2].as_ref(), hex.as_str().as_ref()]);
        path
    }

    /// Errors unless the entry's file is there, with its size.
    pub(crate) fn check_size(&self, entry: &Entry) -> Result<(), Error> {
        let path = self.path(&entry.blake3);
        match fs::metadata(&path).required(&path)?.len() {
            size if size == entry.size => Ok(()),
            size => Err(Error::damaged(
                &path,
                format!("has {size} bytes instead of {}: it was truncated or altered", entry.size),
            )),
        }
    }

    /// Reads the whole file, and errors unless it has its hash. `on_read` is told the bytes as they are read.
    pub(crate) fn check_hash(&self, hash: &Hash, on_read: impl FnMut(usize)) -> Result<(), Error> {
        let path = self.path(hash);
        if hash_of(&path, on_read).required(&path)? == *hash {
            Ok(())
        } else {
            Err(Error::damaged(&path, ALTERED))
        }
    }

    /// A small body, verified.
    pub(crate) fn read(&self, hash: &Hash) -> Result<Vec<u8>, Error> {
        let path = self.path(hash);
        let body = fs::read(&path).required(&path)?;
        if blake3::hash(&body) == *hash { Ok(body) } else { Err(Error::damaged(&path, ALTERED)) }
    }

    /// Gives a complete file its place.
    pub(crate) fn adopt(&self, file: &Path, hash: &Hash) -> Result<(), Error> {
        let path = self.path(hash);
        if if_there(fs::rename(file, &path)).at(&path)?.is_none() {
            fs::create_dir_all(self.shard(hash.as_bytes()[0]))
                .and_then(|()| fs::rename(file, &path))
                .at(&path)?;
        }
        Ok(())
    }
}

pub(crate) fn hash_of(path: &Path, mut on_read: impl FnMut(usize)) -> io::Result<Hash> {
    let mut file = File::open(path)?;
    let (mut hasher, mut buffer) =
        (blake3::Hasher::new(), vec![0; file.metadata()?.len().clamp(1, 1 << 20) as usize]);
    loop {
        match file.read(&mut buffer)? {
            0 => return Ok(hasher.finalize()),
            bytes => {
                hasher.update(&buffer[..bytes]);
                on_read(bytes);
            }
        }
    }
}
