//! Lists the files of uploads a page at a time, since one directory may have millions.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use holdfast_core::ids::UploadId;
use holdfast_core::limit::Limit;
use node_env::Entries;
use tokio::time::sleep;

use super::files::{self, if_found};
use super::places::{BINS, MANIFEST_SUFFIX, Place, SHARD_SUFFIX, owner_of_link};
use super::{Footer, Kind, UploadError, Uploads};
use crate::disk::is_out_of_files;

/// Names in a page.
const PAGE_NAMES: Limit = Limit::new("listed upload files", 2048, 2);
/// A walk leaves out no file because the process has no descriptor for it.
const OUT_OF_FILES_PAUSE: Duration = Duration::from_secs(1);

/// The directories that a walk covers.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Area {
    /// The uploads that are unfinished, or were named a moment ago.
    Incoming,
    /// The files that were created before feature level 5, and have not moved yet.
    Legacy,
    /// All other files.
    Bins,
}

/// A walk in progress. It lists every file that exists throughout.
pub struct Walk {
    /// The last one comes next.
    folders: Vec<(Place, String)>,
    current: Option<(Place, String, Entries)>,
}

/// Some of an area's files.
#[derive(Default, Debug)]
pub struct Page {
    /// The uploads that have a plain file, a manifest or a shard.
    pub uploads: BTreeSet<UploadId>,
    /// The links of joined uploads.
    pub links: Vec<Links>,
}

/// Links of one joined upload, which may have lost their manifest in a crash.
#[derive(Debug)]
pub struct Links {
    /// The joined upload.
    pub id: UploadId,
    kind: Kind,
    place: Place,
    paths: Vec<String>,
}

impl Walk {
    /// Whether everything was listed.
    pub fn is_done(&self) -> bool {
        self.folders.is_empty() && self.current.is_none()
    }
}

impl Uploads {
    /// Begins a walk.
    pub fn walk(&self, area: Area) -> Walk {
        let folder_of = |place: Place| (place, place.folder());
        let folders = match area {
            Area::Incoming => vec![folder_of(Place::Incoming)],
            Area::Legacy if self.places.has_legacy() => {
                vec![(Place::Legacy, Place::Legacy.link_folder()), folder_of(Place::Legacy)]
            }
            Area::Bins if self.is_binned() => (0..BINS).map(Place::Bin).map(folder_of).collect(),
            Area::Legacy | Area::Bins => Vec::new(),
        };
        Walk { folders, current: None }
    }

    /// Lists the next files. After an error the walk is done.
    pub async fn next_page(&self, walk: &mut Walk) -> Result<Page, UploadError> {
        let mut folders = std::mem::take(&mut walk.folders);
        let mut current = walk.current.take();
        let disk = self.places.disk.clone();
        let list = move || {
            let mut uploads = BTreeSet::new();
            let mut links = BTreeMap::<_, Vec<String>>::new();
            let mut names = 0;
            while names < PAGE_NAMES.get() {
                let Some((place, folder, entries)) = &mut current else {
                    let Some((place, folder)) = folders.pop() else { break };
                    let entries = match disk.entries(&folder) {
                        Err(error) if is_out_of_files(&error) => {
                            folders.push((place, folder));
                            break;
                        }
                        entries => entries?,
                    };
                    current = Some((place, folder, entries));
                    continue;
                };
                let Some(name) = entries.next().transpose()? else {
                    current = None;
                    continue;
                };
                names += 1;
                if let Ok(id) = name.trim_end_matches(MANIFEST_SUFFIX).trim_end_matches(SHARD_SUFFIX).parse()
                {
                    uploads.insert(id);
                } else if let Some((id, kind)) = owner_of_link(&name) {
                    links.entry((*place, id, kind)).or_default().push(format!("{folder}/{name}"));
                }
            }
            let links = links
                .into_iter()
                .map(|((place, id, kind), paths)| Links { id, kind, place, paths })
                .collect();
            Ok((Walk { folders, current }, Page { uploads, links }))
        };
        let (rest, page) = self.perform(list).await?;
        *walk = rest;
        if walk.current.is_none() && !walk.is_done() {
            sleep(OUT_OF_FILES_PAUSE).await;
        }
        Ok(page)
    }

    /// Removes the links if their manifest is missing. Nobody else may change the upload meanwhile.
    pub async fn remove_if_stray(&self, Links { id, kind, place, paths }: Links) -> Result<(), UploadError> {
        let places = self.places.clone();
        self.perform(move || match if_found(places.disk.open(&place.manifest(id, kind), false))? {
            Some(_) => Ok(()),
            None => files::remove_links(&places, place, &paths),
        })
        .await
    }

    /// The footers of those uploads that have a readable file. An unsealed upload has none.
    pub async fn owners(&self, ids: impl IntoIterator<Item = UploadId>) -> Vec<(UploadId, Option<Footer>)> {
        let mut owners = Vec::new();
        for id in ids {
            let mut owner = self.owner(id).await;
            while owner == Err(UploadError::Overloaded) {
                sleep(OUT_OF_FILES_PAUSE).await;
                owner = self.owner(id).await;
            }
            match owner {
                Ok(footer) => owners.push((id, footer)),
                Err(UploadError::Absent) => {}
                Err(error) => {
                    tracing::error!(upload = %id, %error, "the file of an upload cannot be read, and is kept");
                }
            }
        }
        owners
    }

    /// The [`Self::owners`] of all uploads. It opens every file, so a node never calls it.
    pub async fn all(&self) -> Result<Vec<(UploadId, Option<Footer>)>, UploadError> {
        let mut ids = BTreeSet::new();
        for area in [Area::Incoming, Area::Legacy, Area::Bins] {
            let mut walk = self.walk(area);
            while !walk.is_done() {
                ids.extend(self.next_page(&mut walk).await?.uploads);
            }
        }
        Ok(self.owners(ids).await)
    }
}
