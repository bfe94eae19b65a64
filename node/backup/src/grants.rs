//! A generation's grants: lines of a bucket's name and up to 100 records in hex, which only nodes interpret.

use std::fs::{File, OpenOptions};
use std::io::{BufRead as _, BufReader, Write as _};
use std::path::{Path, PathBuf};

use holdfast::{Client, Grant};

use crate::archive::GrantPage;
use crate::error::{At as _, Error};
use crate::scope::Scope;

/// Appends the grants under a prefix. Answers how many. Without any, it makes no file.
pub(crate) async fn save(client: &Client, bucket: &str, prefix: &str, path: &Path) -> Result<u64, Error> {
    let (mut count, mut page_token) = (0, String::new());
    loop {
        let (records, next) = client.export_grants(bucket, prefix, page_token).await?;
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

/// Answers those that the cluster lacked, with their buckets. The `reused` buckets hold somebody else's files now, and get none.
pub(crate) async fn restore(
    client: &Client,
    pages: impl Iterator<Item = Result<GrantPage, Error>>,
    scope: &Scope,
    reused: &[String],
    dry_run: bool,
) -> Result<Vec<(String, Grant)>, Error> {
    let (mut restored, prefix) = (Vec::new(), scope.parts().1);
    for page in pages {
        let (bucket, records) = page?;
        if scope.contains(&bucket, prefix) && !reused.contains(&bucket) {
            let grants = client.import_grants(&bucket, prefix, records, dry_run).await?;
            restored.extend(grants.into_iter().map(|grant| (bucket.clone(), grant)));
        }
    }
    Ok(restored)
}
