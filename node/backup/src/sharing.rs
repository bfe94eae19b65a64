//! A generation's grants and share links: lines of a bucket's name and up to 100 records in hex, which only nodes interpret.

use std::fs::{File, OpenOptions};
use std::io::{BufRead as _, BufReader, Write as _};
use std::path::{Path, PathBuf};

use holdfast::Client;

use crate::archive::GrantPage;
use crate::error::{At as _, Error};
use crate::generation::Summary;
use crate::restore::Restored;
use crate::scope::Scope;

/// The two kinds of stored delegation. Each has a file in a generation, and a flag of `restore`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SharingKind {
    /// Grants to users.
    Grants,
    /// Share links.
    Links,
}

impl SharingKind {
    pub(crate) const ALL: [Self; 2] = [Self::Grants, Self::Links];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Grants => "grants",
            Self::Links => "links",
        }
    }

    pub(crate) fn file(self) -> String {
        format!("{}.txt", self.name())
    }

    pub(crate) fn count_in(self, summary: &Summary) -> u64 {
        match self {
            Self::Grants => summary.grants,
            Self::Links => summary.links,
        }
    }
}

/// Appends the grants or links under a prefix. Answers how many. Without any, it makes no file.
pub(crate) async fn save(
    client: &Client,
    kind: SharingKind,
    bucket: &str,
    prefix: &str,
    path: &Path,
) -> Result<u64, Error> {
    let (mut count, mut page_token) = (0, String::new());
    loop {
        let (records, next) = match kind {
            SharingKind::Grants => client.export_grants(bucket, prefix, page_token).await?,
            SharingKind::Links => client.export_shares(bucket, prefix, page_token).await?,
        };
        if !records.is_empty() {
            let line = format!("{bucket} {}\n", Vec::from_iter(records.iter().map(hex::encode)).join(" "));
            OpenOptions::new()
                .create(true)
                .append(true)
                .open(path)
                .and_then(|mut file| file.write_all(line.as_bytes()))
                .at(path)?;
        }
        (count, page_token) = (count + records.len() as u64, next);
        if page_token.is_empty() {
            return Ok(count);
        }
    }
}

pub(crate) fn read(path: PathBuf) -> Result<impl Iterator<Item = Result<GrantPage, Error>>, Error> {
    Ok(BufReader::new(File::open(&path).required(&path)?).lines().map(move |line| {
        let line = line.at(&path)?;
        let (bucket, records) = line.split_once(' ').unwrap_or_default();
        let records: Result<_, _> =
            records.split(' ').map(|text| hex::decode(text).map(Into::into)).collect();
        Ok((
            bucket.to_owned(),
            records.map_err(|error| Error::damaged(&path, format!("is invalid: {error}")))?,
        ))
    }))
}

/// Adds those that the cluster lacks to `done`. The `reused` buckets hold somebody else's files now, and get none.
pub(crate) async fn restore(
    client: &Client,
    kind: SharingKind,
    pages: impl Iterator<Item = Result<GrantPage, Error>>,
    scope: &Scope,
    reused: &[String],
    dry_run: bool,
    done: &mut Restored,
) -> Result<(), Error> {
    let prefix = scope.parts().1;
    for page in pages {
        let (bucket, records) = page?;
        if !scope.contains(&bucket, prefix) || reused.contains(&bucket) {
            continue;
        }
        match kind {
            SharingKind::Grants => {
                let grants = client.import_grants(&bucket, prefix, records, dry_run).await?;
                done.grants.extend(grants.into_iter().map(|grant| (bucket.clone(), grant)));
            }
            SharingKind::Links => {
                let links = client.import_shares(&bucket, prefix, records, dry_run).await?;
                done.links.extend(links.into_iter().map(|link| (bucket.clone(), link)));
            }
        }
    }
    Ok(())
}
