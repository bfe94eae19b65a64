//! The source's buckets that a mirror of all buckets could not add. They are recorded at the target, so that a promotion can name them.

use crate::error::{Error, Result};
use crate::run::Run;
use crate::store::{Note, Store};

/// With the longest names, the record stays below 1 MiB.
const NAMES_MAX: usize = 10_000;

/// Stores the names of the source's buckets that are not its standbys.
pub(crate) async fn record(run: &Run) -> Result<()> {
    let mut names = run.source.buckets().await.map_err(Error::at_source)?;
    let sources = run.target.sources(&names).await.map_err(Error::at_target)?;
    names.retain(|name| sources.get(name) != Some(&run.source_id()));
    names.truncate(NAMES_MAX);
    store(run, &names).await
}

/// Removes the record, once every bucket is a standby.
pub(crate) async fn clear(run: &Run) -> Result<()> {
    store(run, &[]).await
}

/// The recorded names. Some may have become standbys of another mirror of this source since.
pub(crate) async fn read(target: &dyn Store, source: &str) -> Result<Vec<String>> {
    let note = target.read_note(("", &note_kind(source))).await.map_err(Error::at_target)?;
    let body = note.map(|note| note.body).unwrap_or_default();
    Ok(String::from_utf8_lossy(&body).lines().map(str::to_owned).collect())
}

async fn store(run: &Run, names: &[String]) -> Result<()> {
    let source = run.source_id();
    if read(&*run.target, &source).await? == names {
        return Ok(());
    }
    let note = Note { body: names.join("\n").into(), ..Note::default() };
    run.target.write_note(("", &note_kind(&source)), note).await.map_err(Error::at_target)
}

fn note_kind(source: &str) -> String {
    format!("missing-{}", blake3::hash(source.as_bytes()).to_hex())
}
