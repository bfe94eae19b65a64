//! The file that marks a folder as a mounted disk. Without it, an unmounted disk would look like an empty one.

use std::fs::{self, File};
use std::io::{self, Read as _};
use std::os::unix::fs::{FileExt as _, MetadataExt as _, fchown};
use std::path::{Path, PathBuf};

use node_server::config::random_secret;
use node_server::store::IDENTITY_FILE;

/// It holds random text, so that a process notices when it is written again.
pub(crate) const MARKER_FILE: &str = "holdfast-disk";

/// The commands on the folders in `data-dirs`.
#[derive(clap::Subcommand, Clone, Debug)]
pub enum DiskCommand {
    /// Mark a mounted disk for use. A running process with this directory in its data-dirs starts its node within seconds
    Add {
        /// The directory, as in data-dirs or index-dir
        #[arg(value_name = "DIRECTORY")]
        folder: PathBuf,
        /// Accept an empty directory that seems to have no disk mounted
        #[arg(long, env = "HOLDFAST_ALLOW_SHARED_DEVICE", value_parser = clap::builder::BoolishValueParser::new())]
        allow_shared_device: bool,
    },
    /// Stop the node of a disk, so that it can be unmounted. Its data stays, and `disk add` starts it again
    Remove {
        /// The directory, as in data-dirs
        #[arg(value_name = "DIRECTORY")]
        folder: PathBuf,
    },
}

/// A marked folder.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Mark {
    text: String,
    pub(crate) device: u64,
}

impl Mark {
    /// Probes `index-dir` too. A node then stops with that device, and starts again when it is marked anew.
    pub(crate) fn with_index_dir(mut self, directory: Option<&str>) -> Result<Self, String> {
        if let Some(directory) = directory {
            self.text +=
                &probe(directory.as_ref()).map_err(|fault| format!("index-dir {directory}: {fault}"))?.text;
        }
        Ok(self)
    }
}

impl DiskCommand {
    /// Errors are for people.
    pub fn run(&self) -> Result<(), String> {
        match self {
            Self::Add { folder, allow_shared_device } => {
                let is_new = !folder.join(IDENTITY_FILE).exists();
                if is_new
                    && !allow_shared_device
                    && let Some(sign) = unmounted(folder)
                {
                    return Err(format!(
                        "{} {sign}: mount its disk, or add --allow-shared-device",
                        folder.display()
                    ));
                }
                write(folder)?;
                println!(
                    "Marked {}. `holdfast cluster status` shows the nodes that use it.",
                    folder.display()
                );
            }
            Self::Remove { folder } => {
                let shown = folder.display();
                fs::remove_file(folder.join(MARKER_FILE))
                    .map_err(|error| format!("cannot remove the marker in {shown}: {error}"))?;
                println!("The node of {shown} stops within seconds. Its data stays.");
            }
        }
        Ok(())
    }
}

/// Why a folder seems to lack its disk.
fn unmounted(folder: &Path) -> Option<&'static str> {
    let device = |path: &Path| path.metadata().map(|it| it.dev()).ok();
    let own = device(folder)?;
    if device("/".as_ref()) == Some(own) {
        return Some("is on the root file system");
    }
    let parent = Some(folder.join("..")).filter(|parent| device(parent) == Some(own))?;
    let mut siblings = fs::read_dir(parent).ok()?.flatten().map(|entry| entry.path());
    let is_mounted_disk = |path: PathBuf| device(&path.join(MARKER_FILE)).is_some_and(|device| device != own);
    siblings.any(is_mounted_disk).then_some("is not a mount point, unlike the disks beside it")
}

pub(crate) fn write(folder: &Path) -> Result<(), String> {
    let write = || {
        let (draft, owner) = (folder.join(MARKER_FILE).with_extension("new"), folder.metadata()?);
        drop(fs::remove_file(&draft));
        let file = File::create_new(&draft)?;
        file.write_all_at(random_secret().as_bytes(), 0)?;
        // Only root can, and only root needs to.
        drop(fchown(&file, Some(owner.uid()), Some(owner.gid())));
        file.sync_all()?;
        fs::rename(draft, folder.join(MARKER_FILE))?;
        File::open(folder)?.sync_all()
    };
    write().map_err(|error| format!("cannot mark {}: {error}", folder.display()))
}

/// Reads the marker, and writes it back through the device. Blocks for as long as the disk hangs.
pub(crate) fn probe(folder: &Path) -> Result<Mark, String> {
    let probe = || {
        let file = File::options().read(true).write(true).open(folder.join(MARKER_FILE))?;
        let mark = Mark { text: io::read_to_string((&file).take(256))?, device: file.metadata()?.dev() };
        // A full disk is no fault, and the store notices failed writes by itself.
        drop(file.write_all_at(mark.text.as_bytes(), 0).and_then(|()| file.sync_data()));
        Ok(mark)
    };
    probe().map_err(|error: io::Error| match error.kind() {
        io::ErrorKind::NotFound => format!(
            "it has no marker: mount its disk and, if that is new, run `holdfast disk add {}`",
            folder.display()
        ),
        _ => format!("its file {MARKER_FILE} cannot be used: {error}"),
    })
}
