//! Whose data folder it is: a small text file.
//!
//! It is read before anything else is touched, so that a wrong folder is refused unchanged (but for a flipped bit in it). From format 2 on its last
//! line is a checksum of those before.

use std::fmt::Write as _;
use std::io;

use holdfast_core::feature_level::FeatureLevel;
use holdfast_core::ids::NodeId;
use node_env::Disk;

use super::error::OpenError;
use super::format::{FORMAT, FORMAT_ENCRYPTED, FORMAT_LEVEL_CHECKED, FORMAT_NEWEST};
use crate::store::index::sums::flip_back;

/// Names the node and the cluster that a data folder belongs to.
pub const IDENTITY_FILE: &str = "identity";
const IDENTITY_FILE_NEW: &str = "identity.new";
/// Far more than a cluster's name and an id need.
const IDENTITY_BYTES_MAX: u64 = 4096;
/// How the line with the checksum begins.
const CHECK: &str = "checksum: ";
/// The first format that has one.
const FORMAT_CHECKED: u32 = 2;
/// This format stood for feature level 2. Later ones have a line for the level.
const FORMAT_HEADERS: u32 = 6;

/// Whose data folder it is.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Identity {
    /// The folder's format.
    pub(super) format: u32,
    pub(super) cluster: String,
    pub(super) node: NodeId,
    /// The highest feature level that this node has seen its cluster reach.
    pub(super) level: FeatureLevel,
}

impl Identity {
    /// Reads it. `None`: the folder was never used (or its first start did not come to its end).
    pub(super) fn read(disk: &dyn Disk) -> Result<Option<Self>, OpenError> {
        let file = match disk.open(IDENTITY_FILE, false) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            other => other?,
        };
        let len = file.len()?;
        if len > IDENTITY_BYTES_MAX {
            return Err(damaged("it is too long"));
        }
        // A killed process may have left it in the page cache only, and it is about to be believed.
        file.sync_data()?;
        disk.sync_dir("")?;
        let mut bytes = vec![0; usize::try_from(len).map_err(|_| damaged("it is too long"))?];
        file.read_at(0, &mut bytes)?;
        let is_right = |bytes: &[u8]| std::str::from_utf8(bytes).is_ok_and(|text| said(text).is_some());
        if !is_right(&bytes) && flip_back(&mut bytes, is_right) {
            tracing::warn!("corrected a flipped bit in the file {IDENTITY_FILE}");
            file.write_at(0, &bytes)?;
        }
        let identity = Self::parse(std::str::from_utf8(&bytes).map_err(|_| damaged("it is not text"))?)?;
        if (identity.format == FORMAT_ENCRYPTED) != disk.is_encrypted() {
            return Err(damaged(
                "it disagrees with the files folder-key-1 and folder-key-2 on whether the directory is encrypted",
            ));
        }
        Ok(Some(identity))
    }

    fn parse(text: &str) -> Result<Self, OpenError> {
        let field = |name: &str| {
            let line = text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": "));
            line.ok_or_else(|| damaged(&format!("the line {name:?} is missing")))
        };
        // First the format: a newer one may say the rest in another way.
        let format: u32 = field("format")?.parse().map_err(|_| damaged("the format is not a number"))?;
        if format > FORMAT_NEWEST {
            return Err(OpenError::NewerFormat { found: format, newest: FORMAT_NEWEST });
        }
        if format >= FORMAT_CHECKED {
            said(text).ok_or_else(|| damaged("its checksum is missing or wrong"))?;
        }
        let node = field("node")?.parse().map_err(|_| damaged("the node id is invalid"))?;
        let level = match format {
            ..FORMAT_HEADERS => FeatureLevel::FIRST,
            FORMAT_HEADERS => FeatureLevel::HEADERS,
            _ => {
                FeatureLevel::new(field("level")?.parse().map_err(|_| damaged("the level is not a number"))?)
            }
        };
        Ok(Self { format, level, cluster: field("cluster")?.to_owned(), node })
    }

    /// Writes it, durable before this returns.
    pub(super) fn write(&self, disk: &dyn Disk) -> io::Result<()> {
        let mut text = String::new();
        writeln!(
            text,
            "format: {}\ncluster: {}\nnode: {}\nlevel: {}",
            if disk.is_encrypted() { FORMAT_ENCRYPTED } else { self.format },
            self.cluster,
            self.node,
            self.level.number()
        )
        .expect("writing to a String cannot fail");
        let check = checksum(&text);
        writeln!(text, "{CHECK}{check}").expect("writing to a String cannot fail");
        let file = disk.open(IDENTITY_FILE_NEW, true)?;
        file.set_len(0)?;
        file.write_at(0, text.as_bytes())?;
        file.sync_data()?;
        disk.rename(IDENTITY_FILE_NEW, IDENTITY_FILE)?;
        disk.sync_dir("")
    }
}

/// The feature level that the folder records. The first one where it is unreadable now: peers tell it again.
pub fn stored_level(disk: &dyn Disk) -> FeatureLevel {
    match Identity::read(disk) {
        Ok(Some(identity)) => identity.level,
        _ => FeatureLevel::FIRST,
    }
}

/// The folder's node and recorded feature level. `None`: no store has used the folder.
pub fn stored_node(disk: &dyn Disk) -> io::Result<Option<(NodeId, FeatureLevel)>> {
    Ok(Identity::read(disk).map_err(io::Error::other)?.map(|identity| (identity.node, identity.level)))
}

/// Records a higher feature level in an open folder.
pub fn raise_level(disk: &dyn Disk, level: FeatureLevel) -> io::Result<()> {
    match Identity::read(disk).map_err(io::Error::other)? {
        Some(identity) if level > identity.level => {
            let format = if level >= FeatureLevel::USAGE { FORMAT_LEVEL_CHECKED } else { identity.format };
            Identity { format, level, ..identity }.write(disk)
        }
        _ => Ok(()),
    }
}

/// Gives the encrypted copy of a folder its identity.
pub fn copy_identity(from: &dyn Disk, to: &dyn Disk) -> Result<(), OpenError> {
    match Identity::read(from)? {
        Some(identity) if identity.format >= FORMAT => Ok(identity.write(to)?),
        _ => Err(io::Error::other("start this version on it once, which upgrades its format").into()),
    }
}

/// What the checksum is of, where it is right.
fn said(text: &str) -> Option<&str> {
    let (said, check) = text.rsplit_once(CHECK)?;
    (check.trim_end() == checksum(said)).then_some(said)
}

fn checksum(text: &str) -> String {
    blake3::hash(text.as_bytes()).to_hex()[..16].to_owned()
}

fn damaged(what: &str) -> OpenError {
    OpenError::Damaged(format!("the file {IDENTITY_FILE}: {what}"))
}
