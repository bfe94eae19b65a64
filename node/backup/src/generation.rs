//! One generation: a folder with a summary, a manifest, the settings, any grants and links, and their checksums. It is written
//! elsewhere and renamed into place, after everything that it references is durable.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{BufWriter, Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use serde::{Deserialize, Serialize};

use crate::bodies::hash_of;
use crate::error::{At as _, Error, if_there};
use crate::folder::{Folder, unix_ms};
use crate::later::Settings;
use crate::lineage::Lineage;
use crate::manifest::{Entries, Entry};
use crate::scope::Scope;
use crate::sharing::SharingKind;

const SUMMARY: &str = "generation.json";
const OBJECTS: &str = "objects.jsonl";
const SETTINGS: &str = "settings.json";
/// As `b3sum` writes them.
const SUMS: &str = "B3SUMS";
/// Several times the largest settings.
const SMALL_FILE_BYTES_MAX: u64 = 16 << 20;

/// `generation.json`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Summary {
    /// What was backed up.
    pub scope: Scope,
    /// By the clock of the machine that ran the backup.
    pub started_unix_ms: u64,
    /// By the same clock.
    pub finished_unix_ms: u64,
    /// The lines of its manifest.
    pub objects: u64,
    /// The sum of their sizes.
    pub bytes: u64,
    /// Objects that are left out because the cluster could not read them.
    pub failed: u64,
    /// The grants in its scope.
    #[serde(default)]
    pub grants: u64,
    /// The share links in its scope.
    #[serde(default)]
    pub links: u64,
    /// Only a generation of a cluster at feature level 5 has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lineage: Option<Lineage>,
}

/// A finished generation, whose summary is intact.
#[derive(Debug)]
pub struct Generation {
    /// The time of its start.
    pub name: String,
    /// What it holds.
    pub summary: Summary,
    path: PathBuf,
}

impl Summary {
    /// Its [`Lineage::era`], if it has one.
    pub fn era(&self) -> Option<u64> {
        self.lineage.as_ref().map(|lineage| lineage.era)
    }
}

impl Generation {
    /// One of [`Folder::generations`].
    pub fn open(folder: &Folder, name: &str) -> Result<Self, Error> {
        let path = folder.generations_path().join(name);
        let summary = serde_json::from_str(&read_checked(&path, SUMMARY)?);
        let summary =
            summary.map_err(|error| Error::damaged(&path.join(SUMMARY), format!("is invalid: {error}")))?;
        Ok(Self { name: name.to_owned(), summary, path })
    }

    /// The generation that is named, or else the newest that holds all of `scope`. Where none does, it is the newest that
    /// holds a part, as long as all such are of the same part.
    pub fn choose(folder: &Folder, name: Option<&str>, scope: &Scope) -> Result<Self, Error> {
        let mut partial = Vec::new();
        for name in names(folder, name)?.iter().rev() {
            let generation = Self::open(folder, name)?;
            if generation.summary.scope.covers(scope) {
                return Ok(generation);
            }
            partial.extend(generation.summary.scope.overlaps(scope).then_some(generation));
        }
        let scopes: BTreeSet<_> =
            partial.iter().map(|generation| generation.summary.scope.as_str()).collect();
        match Vec::from_iter(scopes)[..] {
            [] => Err(no_generation(folder, scope)),
            [_] => Ok(partial.swap_remove(0)),
            ref several => Err(Error::Usage(format!(
                "the generations are of different parts: name one of {}",
                several.join(", ")
            ))),
        }
    }

    /// The name of the newest one with an object in `scope`.
    pub(crate) fn newest_with(folder: &Folder, scope: &Scope) -> Option<String> {
        folder.generations().ok()?.into_iter().rfind(|name| {
            let entries = Self::open(folder, name).and_then(|generation| generation.entries());
            entries
                .into_iter()
                .flatten()
                .map_while(Result::ok)
                .any(|entry| scope.contains(&entry.bucket, &entry.key))
        })
    }

    /// Errors unless the manifest has its checksum.
    pub(crate) fn check_manifest(&self) -> Result<(), Error> {
        let path = self.path.join(OBJECTS);
        check_sum(&self.path, OBJECTS, hash_of(&path, |_| {}).required(&path)?)
    }

    /// See [`Self::check_manifest`].
    pub(crate) fn entries(&self) -> Result<Entries, Error> {
        Entries::open(&self.path.join(OBJECTS))
    }

    /// The file of its grants or links, if it has any. Errors unless that has its checksum.
    pub(crate) fn sharing(&self, kind: SharingKind) -> Result<Option<PathBuf>, Error> {
        let path = self.path.join(kind.file());
        let checked =
            || check_sum(&self.path, &kind.file(), hash_of(&path, |_| {}).required(&path)?).map(|()| path);
        (kind.count_in(&self.summary) > 0).then(checked).transpose()
    }

    pub(crate) fn settings(&self) -> Result<String, Error> {
        read_checked(&self.path, SETTINGS)
    }

    /// That of the cluster's original data key, which outlasts rotations. `None` if the settings are damaged.
    pub(crate) fn data_key_id(&self) -> Option<String> {
        Some(Settings::parse(&self.settings().ok()?).ok()?.first_data_key_id().to_owned())
    }
}

/// The one that is named, or all.
pub(crate) fn names(folder: &Folder, name: Option<&str>) -> Result<Vec<String>, Error> {
    let mut names = folder.generations()?;
    names.retain(|known| name.is_none_or(|name| name == known));
    match name {
        Some(name) if names.is_empty() => Err(Error::Usage(format!(
            "there is no generation {name:?}: `holdfast backup --list` shows their names"
        ))),
        _ => Ok(names),
    }
}

pub(crate) fn no_generation(folder: &Folder, scope: &Scope) -> Error {
    let of = if scope.as_str().is_empty() { String::new() } else { format!(" of {}", scope.as_str()) };
    Error::Refused { folder: folder.root().to_owned(), why: format!("has no finished generation{of}") }
}

fn read_checked(generation: &Path, file: &str) -> Result<String, Error> {
    let bytes = read_small(&generation.join(file))?;
    check_sum(generation, file, blake3::hash(&bytes))?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

fn check_sum(generation: &Path, file: &str, hash: blake3::Hash) -> Result<(), Error> {
    let sums = read_small(&generation.join(SUMS))?;
    if String::from_utf8_lossy(&sums).lines().any(|line| line == format!("{hash}  {file}")) {
        return Ok(());
    }
    Err(Error::damaged(
        &generation.join(file),
        format!("does not match its checksum in {SUMS}: one of them was truncated or altered"),
    ))
}

fn read_small(path: &Path) -> Result<Vec<u8>, Error> {
    let mut bytes = Vec::new();
    File::open(path)
        .and_then(|file| file.take(SMALL_FILE_BYTES_MAX).read_to_end(&mut bytes))
        .required(path)?;
    Ok(bytes)
}

/// A generation that is being written. Dropping it removes its files, which a full disk needs back.
pub(crate) struct Draft<'a> {
    folder: &'a Folder,
    name: String,
    path: PathBuf,
    objects: BufWriter<File>,
    pub(crate) summary: Summary,
}

impl<'a> Draft<'a> {
    pub(crate) fn begin(folder: &'a Folder, scope: &Scope) -> Result<Self, Error> {
        let (now, path) = (SystemTime::now(), folder.partial_path().join("generation"));
        if_there(fs::remove_dir_all(&path)).and_then(|_| fs::create_dir_all(&path)).at(&path)?;
        let objects = BufWriter::with_capacity(256 << 10, File::create(path.join(OBJECTS)).at(&path)?);
        let summary = Summary { scope: scope.clone(), started_unix_ms: unix_ms(now), ..Summary::default() };
        Ok(Self { folder, name: folder.next_name(now)?, path, objects, summary })
    }

    /// Its body must be in the folder.
    pub(crate) fn add(&mut self, entry: &Entry) -> Result<(), Error> {
        self.summary.objects += 1;
        self.summary.bytes += entry.size;
        let written = serde_json::to_writer(&mut self.objects, entry).map_err(std::io::Error::from);
        written.and_then(|()| self.objects.write_all(b"\n")).at(&self.path)
    }

    /// Saves the grants and links under a prefix.
    pub(crate) async fn add_sharing(
        &mut self,
        client: &holdfast::Client,
        bucket: &str,
        prefix: &str,
    ) -> Result<(), Error> {
        for (kind, count) in
            [(SharingKind::Grants, &mut self.summary.grants), (SharingKind::Links, &mut self.summary.links)]
        {
            *count +=
                crate::sharing::save(client, kind, bucket, prefix, &self.path.join(kind.file())).await?;
        }
        Ok(())
    }

    pub(crate) fn commit(mut self, settings: &str) -> Result<Generation, Error> {
        self.summary.finished_unix_ms = unix_ms(SystemTime::now());
        let summary = serde_json::to_string_pretty(&self.summary).expect("it is text and numbers") + "\n";
        self.objects.flush().at(&self.path)?;
        let mut sums = format!("{}  {OBJECTS}\n", hash_of(&self.path.join(OBJECTS), |_| {}).at(&self.path)?);
        for (file, text) in [(SETTINGS, settings), (SUMMARY, &summary)] {
            fs::write(self.path.join(file), text).at(&self.path)?;
            sums += &format!("{}  {file}\n", blake3::hash(text.as_bytes()));
        }
        for kind in SharingKind::ALL.into_iter().filter(|kind| kind.count_in(&self.summary) > 0) {
            let file = kind.file();
            sums += &format!("{}  {file}\n", hash_of(&self.path.join(&file), |_| {}).at(&self.path)?);
        }
        let generations = self.folder.generations_path();
        fs::write(self.path.join(SUMS), sums)
            .and_then(|()| fs::create_dir_all(&generations))
            .at(&self.path)?;
        self.folder.sync()?;
        fs::rename(&self.path, generations.join(&self.name)).at(&generations)?;
        File::open(&generations).and_then(|folder| folder.sync_all()).at(&generations)?;
        Generation::open(self.folder, &self.name)
    }
}

impl Drop for Draft<'_> {
    fn drop(&mut self) {
        drop(fs::remove_dir_all(&self.path));
    }
}
