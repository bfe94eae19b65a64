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
use crate::sharing::SharingKind;
use crate::window::{blocking, is_small};

/// A bucket's name, and up to 100 of its exported grants or links.
pub type GrantPage = (String, Vec<Bytes>);

/// Generations of one folder, the oldest first.
pub type Siblings<'a> = Box<dyn Iterator<Item = Sibling> + 'a>;

/// A generation, and the settings of the others in its folder.
pub trait Archive {
    /// The generation's name.
    fn name(&self) -> &str;
    /// What the generation holds.
    fn summary(&self) -> &Summary;
    /// Its exported settings.
    fn settings(&self) -> Result<String, Error>;
    /// The earlier generations, and then this one.
    fn so_far(&self) -> Result<Siblings<'_>, Error>;
    /// The later generations.
    fn later(&self) -> Result<Siblings<'_>, Error>;
    /// Its verified manifest: by bucket and key, and the newest version first.
    fn entries(&self) -> Result<Box<dyn Iterator<Item = Result<Entry, Error>> + '_>, Error>;
    /// Its verified grants or links.
    fn sharing(
        &self,
        kind: SharingKind,
    ) -> Result<Box<dyn Iterator<Item = Result<GrantPage, Error>> + '_>, Error>;
    /// An entry's body. Errors at once if that is missing, and before its last piece if it is corrupt.
    fn body(&self, entry: &Entry) -> Result<BoxStream<'static, Result<Bytes, Error>>, Error>;
    /// The name of the newest generation with an object in `scope`.
    fn newest_with(&self, scope: &Scope) -> Option<String>;
}

/// A generation in the same folder as the restored one.
pub struct Sibling {
    /// Its name.
    pub name: String,
    /// What it holds. The whole cluster, if its summary is damaged.
    pub scope: Scope,
    /// Its [`crate::Lineage::era`], if it has one.
    pub era: Option<u64>,
    /// Whether its summary counts any object.
    pub has_objects: bool,
    /// Its exported settings.
    pub settings: Result<String, Error>,
}

/// A generation in a backup folder.
pub struct Stored<'a> {
    /// The open folder.
    pub folder: &'a Folder,
    /// One of its generations.
    pub generation: &'a Generation,
}

impl Stored<'_> {
    fn siblings(&self, is_wanted: impl Fn(&str) -> bool) -> Result<Siblings<'_>, Error> {
        let mut names = self.folder.generations()?;
        names.retain(|name| is_wanted(name));
        Ok(Box::new(names.into_iter().map(|name| {
            let generation = Generation::open(self.folder, &name);
            let scope = generation.as_ref().map(|it| it.summary.scope.clone()).unwrap_or_default();
            let era = generation.as_ref().ok().and_then(|it| it.summary.era());
            let has_objects = generation.as_ref().is_ok_and(|it| it.summary.objects > 0);
            Sibling { name, scope, era, has_objects, settings: generation.and_then(|it| it.settings()) }
        })))
    }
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

    fn so_far(&self) -> Result<Siblings<'_>, Error> {
        self.siblings(|name| name <= self.name())
    }

    fn later(&self) -> Result<Siblings<'_>, Error> {
        self.siblings(|name| name > self.name())
    }

    fn entries(&self) -> Result<Box<dyn Iterator<Item = Result<Entry, Error>> + '_>, Error> {
        self.generation.check_manifest()?;
        Ok(Box::new(self.generation.entries()?))
    }

    fn sharing(
        &self,
        kind: SharingKind,
    ) -> Result<Box<dyn Iterator<Item = Result<GrantPage, Error>> + '_>, Error> {
        Ok(Box::new(
            self.generation.sharing(kind)?.map(crate::sharing::read).transpose()?.into_iter().flatten(),
        ))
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
