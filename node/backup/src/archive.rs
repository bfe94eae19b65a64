//! What a restore reads of one generation.

use std::io::Read as _;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::stream::{self, BoxStream};
use futures_util::{StreamExt as _, TryFutureExt as _};
use holdfast_core::record::BODY_BYTES_MAX;

use crate::bodies::Bodies;
use crate::error::{At as _, Error};
use crate::folder::Folder;
use crate::generation::{Generation, Summary};
use crate::manifest::Entry;
use crate::scope::Scope;
use crate::window::{blocking, is_small};

/// A bucket's name, and up to 100 of its exported grants.
pub type GrantPage = (String, Vec<Bytes>);

/// A generation, and the settings of those after it.
pub trait Archive {
    /// The generation's name.
    fn name(&self) -> &str;
    /// What the generation holds.
    fn summary(&self) -> &Summary;
    /// Its exported settings.
    fn settings(&self) -> Result<String, Error>;
    /// The later generations, the oldest first.
    fn later(&self) -> Result<Box<dyn Iterator<Item = Later> + '_>, Error>;
    /// The rollbacks and replacements of its cluster that the generations up to this one show.
    fn breaks(&self) -> Result<Vec<Break>, Error>;
    /// Its verified manifest: by bucket and key, and the newest version first.
    fn entries(&self) -> Result<Box<dyn Iterator<Item = Result<Entry, Error>> + '_>, Error>;
    /// Its verified grants.
    fn grants(&self) -> Result<Box<dyn Iterator<Item = Result<GrantPage, Error>> + '_>, Error>;
    /// An entry's body. Errors at once if that is missing, and before its last piece if it is corrupt.
    fn body(&self, entry: &Entry) -> Result<BoxStream<'static, Result<Bytes, Error>>, Error>;
    /// The name of the newest generation with an object in `scope`.
    fn newest_with(&self, scope: &Scope) -> Option<String>;
}

/// A generation after the one that is restored.
pub struct Later {
    /// Its name.
    pub name: String,
    /// Whether it may be of the whole cluster, and so hold credentials.
    pub is_whole: bool,
    /// Its [`crate::Lineage::era`], if it has one.
    pub era: Option<u64>,
    /// Its exported settings.
    pub settings: Result<String, Error>,
}

/// Two consecutive generations of a whole cluster, between which it went back in time or was replaced.
pub struct Break {
    /// The name of the earlier one.
    pub name: String,
    /// The [`crate::Lineage::era`] that ended.
    pub era: u64,
    /// The exported settings of the earlier one.
    pub before: String,
    /// The exported settings of the later one.
    pub after: String,
}

/// A generation in a backup folder.
pub struct Stored<'a> {
    /// The open folder.
    pub folder: &'a Folder,
    /// One of its generations.
    pub generation: &'a Generation,
}

impl Archive for Stored<'_> {
    fn name(&self) -> &str {
        &self.generation.name
    }

    fn summary(&self) -> &Summary {
        &self.generation.summary
    }

    fn settings(&self) -> Result<String, Error> {
        self.generation.settings()
    }

    fn later(&self) -> Result<Box<dyn Iterator<Item = Later> + '_>, Error> {
        let names = self.folder.generations()?.into_iter().filter(|name| *name > self.generation.name);
        Ok(Box::new(names.map(|name| {
            let generation = Generation::open(self.folder, &name);
            let is_whole = generation.as_ref().ok().is_none_or(|it| it.summary.scope.as_str().is_empty());
            let era = generation.as_ref().ok().and_then(|it| Some(it.summary.lineage.as_ref()?.era));
            Later { name, is_whole, era, settings: generation.and_then(|it| it.settings()) }
        })))
    }

    fn entries(&self) -> Result<Box<dyn Iterator<Item = Result<Entry, Error>> + '_>, Error> {
        self.generation.check_manifest()?;
        Ok(Box::new(self.generation.entries()?))
    }

    fn breaks(&self) -> Result<Vec<Break>, Error> {
        let data_key_id = self.generation.data_key_id();
        let names = self.folder.generations()?.into_iter().filter(|name| *name <= self.generation.name);
        let intact = names.filter_map(|name| Generation::open(self.folder, &name).ok());
        let mut previous: Option<(u64, Generation)> = None;
        let mut breaks = Vec::new();
        for next in intact.filter(|it| it.data_key_id() == data_key_id) {
            let Some(lineage) = &next.summary.lineage else { continue };
            if let Some((era, last)) = previous.filter(|(era, _)| *era != lineage.era) {
                breaks.push(Break {
                    era,
                    before: last.settings()?,
                    after: next.settings()?,
                    name: last.name,
                });
            }
            previous = Some((lineage.era, next));
        }
        Ok(breaks)
    }

    fn grants(&self) -> Result<Box<dyn Iterator<Item = Result<GrantPage, Error>> + '_>, Error> {
        Ok(Box::new(self.generation.grants()?.map(crate::grants::read).transpose()?.into_iter().flatten()))
    }

    fn body(&self, entry: &Entry) -> Result<BoxStream<'static, Result<Bytes, Error>>, Error> {
        let bodies = Bodies::of(self.folder);
        bodies.check_size(entry)?;
        let hash = entry.blake3;
        if is_small(entry.size) {
            return Ok(stream::once(blocking(move || bodies.read(&hash).map(Bytes::from))).boxed());
        }
        let size = entry.size;
        let opened = blocking(move || {
            // Before the first chunk, which a later run would find under the same upload id.
            bodies.check_hash(&hash, |_| {})?;
            let path = bodies.path(&hash);
            let file = Arc::new((std::fs::File::open(&path).required(&path)?, path));
            Ok(stream::try_unfold(blake3::Hasher::new(), move |mut hasher| {
                let file = file.clone();
                blocking(move || {
                    let (file, path) = &*file;
                    let mut piece = vec![0; (size - hasher.count()).min(BODY_BYTES_MAX as u64) as usize];
                    (&*file).read_exact(&mut piece).at(path)?;
                    if hasher.update(&piece).count() == size && hasher.finalize() != hash {
                        return Err(Error::damaged(path, "changed during its upload"));
                    }
                    Ok((!piece.is_empty()).then(|| (piece.into(), hasher)))
                })
            }))
        });
        Ok(opened.try_flatten_stream().boxed())
    }

    fn newest_with(&self, scope: &Scope) -> Option<String> {
        Generation::newest_with(self.folder, scope)
    }
}
