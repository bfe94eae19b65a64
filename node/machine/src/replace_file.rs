//! Replaces a small file so that readers and power losses meet the old text or the new one.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _, fchown};
use std::path::Path;

/// An existing file keeps its owner, its mode and any symbolic link to it. A new one is private.
pub fn replace_file(path: &Path, text: &str) -> io::Result<()> {
    let path = path.canonicalize().or_else(|_| std::path::absolute(path))?;
    let draft = path.with_added_extension("new");
    drop(fs::remove_file(&draft));
    let mut file = File::options().write(true).create_new(true).mode(0o600).open(&draft)?;
    if let Ok(old) = path.metadata() {
        // Only root can, and only root needs to.
        drop(fchown(&file, Some(old.uid()), Some(old.gid())));
        file.set_permissions(old.permissions())?;
    }
    file.write_all(text.as_bytes())?;
    file.sync_all()?;
    fs::rename(draft, &path)?;
    File::open(path.parent().unwrap_or(&path))?.sync_all()
}
