//! The files of log segments. `N.log` is renamed to `N.bodies` once it is checkpointed, and stays for as long as the
//! index references a body in it.

use std::io;
use std::sync::Arc;

use holdfast_core::limit::Limit;
use node_env::{Disk, DiskFile};
use parking_lot::RwLock;

use crate::store::index::base_files::if_there;
use crate::store::wal::log::WAL_FOLDER;

/// Open files kept for reads: half of what clients leave of the usual limit of 1,024.
const HANDLES: Limit = Limit::new("segment handles", 128, 1);

/// The files that a segment can have.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(in crate::store) enum Kind {
    Log,
    Bodies,
    /// An empty marker: a corrupt body was found in the segment.
    Suspect,
}

impl Kind {
    pub(in crate::store) fn path(self, number: u64) -> String {
        format!("{WAL_FOLDER}/{number:016x}{}", self.suffix())
    }

    /// The numbers of all such files, ascending.
    pub(in crate::store) fn list(self, disk: &dyn Disk) -> io::Result<Vec<u64>> {
        let number = |name: &String| {
            let digits = name.strip_suffix(self.suffix()).filter(|digits| digits.len() == 16)?;
            u64::from_str_radix(digits, 16).ok()
        };
        let mut numbers: Vec<u64> = disk.list(WAL_FOLDER)?.iter().filter_map(number).collect();
        numbers.sort_unstable();
        Ok(numbers)
    }

    fn suffix(self) -> &'static str {
        match self {
            Self::Log => ".log",
            Self::Bodies => ".bodies",
            Self::Suspect => ".suspect",
        }
    }
}

type Handle = (u64, Arc<dyn DiskFile>);

/// Opens, renames and removes checkpointed segments.
pub(in crate::store) struct Segments {
    disk: Arc<dyn Disk>,
    /// Direct-mapped by segment number.
    handles: Box<[RwLock<Option<Handle>>]>,
}

impl Segments {
    pub(in crate::store) fn new(disk: Arc<dyn Disk>) -> Self {
        Self { disk, handles: (0..HANDLES.get()).map(|_| RwLock::default()).collect() }
    }

    /// Never waits for the disk.
    pub(in crate::store) fn if_open(&self, number: u64) -> Option<Arc<dyn DiskFile>> {
        self.slot(number).read().as_ref().filter(|(held, _)| *held == number).map(|(_, file)| file.clone())
    }

    /// Keeps the file open for later reads.
    pub(in crate::store) fn shared(&self, number: u64) -> io::Result<Arc<dyn DiskFile>> {
        if let Some(file) = self.if_open(number) {
            return Ok(file);
        }
        let file = self.open(number)?;
        let _closed_after_unlocking = self.slot(number).write().replace((number, file.clone()));
        Ok(file)
    }

    /// Tries the names in the order in which a segment has them, so a concurrent rename cannot hide it.
    pub(in crate::store) fn open(&self, number: u64) -> io::Result<Arc<dyn DiskFile>> {
        match self.disk.open(&Kind::Log.path(number), false) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                self.disk.open(&Kind::Bodies.path(number), false)
            }
            opened => opened,
        }
        .map(Arc::from)
    }

    /// Takes a checkpointed segment out of the log. This need not be durable: the next start repeats it.
    pub(in crate::store) fn retire(&self, number: u64, is_referenced: bool) {
        let retired = match is_referenced {
            true => if_there(self.disk.rename(&Kind::Log.path(number), &Kind::Bodies.path(number))),
            false => if_there(self.disk.remove(&Kind::Log.path(number))),
        };
        if let Err(error) = retired {
            tracing::warn!(%error, segment = number, "cannot rename or remove a checkpointed log segment");
        }
    }

    pub(in crate::store) fn remove(&self, number: u64) -> io::Result<()> {
        let _closed_after_unlocking = self.slot(number).write().take_if(|(held, _)| *held == number);
        [Kind::Log, Kind::Bodies]
            .into_iter()
            .try_for_each(|kind| if_there(self.disk.remove(&kind.path(number))))
    }

    fn slot(&self, number: u64) -> &RwLock<Option<Handle>> {
        &self.handles[(number % HANDLES.get() as u64) as usize]
    }
}
