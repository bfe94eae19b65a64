//! Which of its two files an upload has here: the full copy, the shard, or both.

use std::sync::Arc;

use holdfast_core::coding::Position;
use holdfast_core::ids::UploadId;
use node_env::DiskFile;

use super::files::{self, Located};
use super::places::Places;
use super::{Footer, LargeBody, UploadError, Uploads, unread};

/// One of an upload's files.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Kind {
    /// All of its bytes, in a plain file or joined from parts.
    Copy,
    /// One piece of each chunk, in a plain file or joined likewise.
    Shard,
}

/// The state of one file, with regard to one body.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum FileState {
    /// There is no such file.
    Absent,
    /// It is not sealed, or not as this body, or its end is corrupt.
    Unsealed,
    /// It is sealed as this body. That is durable only if a record names it, or it [was sealed here](Uploads::was_sealed).
    Sealed,
}

/// The files of one body.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct BodyFiles {
    /// The full copy.
    pub copy: FileState,
    /// The shard.
    pub shard: FileState,
    /// The position of the shard, if it is sealed.
    pub position: Option<Position>,
}

/// What the end of a sealed file says.
pub(super) struct Sealed {
    pub(super) body: LargeBody,
    pub(super) position: Option<Position>,
}

impl Kind {
    pub(super) const ALL: [Self; 2] = [Self::Copy, Self::Shard];

    /// The file that stores this position, or a full copy.
    pub fn of(position: Option<Position>) -> Self {
        if position.is_some() { Self::Shard } else { Self::Copy }
    }

    fn other(self) -> Self {
        if self == Self::Copy { Self::Shard } else { Self::Copy }
    }
}

impl Uploads {
    /// Looks at the ends of both files.
    pub async fn files_of(&self, body: &LargeBody) -> Result<BodyFiles, UploadError> {
        let places = self.places.clone();
        let body = body.clone();
        self.perform(move || {
            let state = |kind| match sealed_as(&places, body.upload, kind) {
                Ok(Some(sealed)) if sealed.body == body => Ok((FileState::Sealed, sealed.position)),
                Ok(_) | Err(UploadError::Damaged(_)) => Ok((FileState::Unsealed, None)),
                Err(UploadError::Absent) => Ok((FileState::Absent, None)),
                Err(error) => Err(error),
            };
            let (copy, _) = state(Kind::Copy)?;
            let (shard, position) = state(Kind::Shard)?;
            Ok(BodyFiles { copy, shard, position })
        })
        .await
    }

    /// Whether this process has made the file durable as this body. `None`: it is not open, so only a record can tell.
    pub fn was_sealed(&self, body: &LargeBody, kind: Kind) -> Option<bool> {
        Some(self.opened_as(body.upload, kind)?.sealed.get() == Some(body))
    }

    /// The position of the body's shard, if this process has sealed it and still has it open. It asks no disk.
    pub fn sealed_position(&self, body: &LargeBody) -> Option<Position> {
        let shard = self.opened_as(body.upload, Kind::Shard)?;
        shard.position.get().copied().filter(|_| shard.sealed.get() == Some(body))
    }

    /// Whether every chunk of the full copy has arrived, so that sealing it fetches nothing.
    pub async fn has_all_chunks(&self, body: &LargeBody) -> bool {
        let upload = self.coming(body.upload, false).await;
        upload.is_ok_and(|upload| upload.contents.lock().len() as u64 >= body.shape().chunks())
    }

    /// Removes a file that cannot be sealed as this body, and the other one if that is sealed as another body.
    pub async fn discard(&self, body: &LargeBody, kind: Kind) -> Result<(), UploadError> {
        match self.check_other_file(body, kind).await {
            Err(UploadError::Taken | UploadError::Mismatch | UploadError::Incomplete(_)) => {
                self.remove(body.upload).await
            }
            _ => self.remove_file(body.upload, kind).await,
        }
    }

    /// Errors if the upload's other file is sealed as another body.
    pub(super) async fn check_other_file(&self, body: &LargeBody, kind: Kind) -> Result<(), UploadError> {
        if !self.has_shards() {
            return Ok(());
        }
        let places = self.places.clone();
        let id = body.upload;
        match self.perform(move || sealed_as(&places, id, kind.other())).await {
            Ok(Some(sealed)) => super::seal::check_same(&sealed.body, body),
            Ok(None) | Err(UploadError::Absent | UploadError::Damaged(_)) => Ok(()),
            Err(error) => Err(error),
        }
    }
}

/// The footer of whichever file is sealed. `None`: there is a file, but no sealed one.
pub(super) fn footer(places: &Arc<Places>, id: UploadId) -> Result<Option<Footer>, UploadError> {
    let of_copy = || Footer::read(&*files::open(places, id)?).map_err(|error| unread(0, &error));
    let first = of_copy();
    if !places.has_shards() || matches!(first, Ok(Some(_))) {
        return first;
    }
    match files::locate(places, id, Kind::Shard, false) {
        Ok(shard) => match Footer::read_shard(&*shard.file).map_err(|error| unread(0, &error))? {
            Some((footer, _)) => Ok(Some(footer)),
            None if first == Err(UploadError::Absent) => Ok(None),
            None => first,
        },
        // A restored copy may have taken the shard's place meanwhile.
        Err(UploadError::Absent) => of_copy(),
        Err(error) => Err(error),
    }
}

/// An open, sealed shard.
pub(super) struct OpenShard {
    pub(super) file: Box<dyn DiskFile>,
    pub(super) position: Position,
    pub(super) is_joined: bool,
}

/// The shard, if its footer names this body's owner and size.
pub(super) fn sealed_shard(places: &Arc<Places>, body: &LargeBody) -> Result<Option<OpenShard>, UploadError> {
    let Located { file, is_joined, .. } = match files::locate(places, body.upload, Kind::Shard, false) {
        Err(UploadError::Absent) => return Ok(None),
        located => located?,
    };
    let end = Footer::read_shard(&*file).map_err(|error| unread(0, &error))?;
    let end = end.filter(|(footer, _)| footer.owner == body.name && footer.size == body.size);
    Ok(end.map(|(_, position)| OpenShard { file, position, is_joined }))
}

/// The shard, if it is this replica's only sealed file of the body. Scrub and repair then work on it.
pub(super) fn sole_shard(places: &Arc<Places>, body: &LargeBody) -> Result<Option<OpenShard>, UploadError> {
    let has_copy =
        || files::open(places, body.upload).is_ok_and(|copy| matches!(Footer::read(&*copy), Ok(Some(_))));
    if !places.has_shards() || has_copy() {
        return Ok(None);
    }
    match sealed_shard(places, body) {
        Err(UploadError::Damaged(_)) => Ok(None),
        shard => shard,
    }
}

fn sealed_as(places: &Arc<Places>, id: UploadId, kind: Kind) -> Result<Option<Sealed>, UploadError> {
    read_sealed(&*files::locate(places, id, kind, false)?.file, id, kind)
}

pub(super) fn read_sealed(
    file: &dyn DiskFile,
    upload: UploadId,
    kind: Kind,
) -> Result<Option<Sealed>, UploadError> {
    let end = match kind {
        Kind::Copy => Footer::read(file).map(|footer| Some((footer?, None))),
        Kind::Shard => {
            Footer::read_shard(file).map(|end| end.map(|(footer, position)| (footer, Some(position))))
        }
    };
    let Some((footer, position)) = end.map_err(|error| unread(0, &error))? else { return Ok(None) };
    let mut hash = [0; 32];
    file.read_at(footer.root_at(position), &mut hash).map_err(|error| unread(0, &error))?;
    Ok(Some(Sealed { body: LargeBody { name: footer.owner, upload, size: footer.size, hash }, position }))
}
