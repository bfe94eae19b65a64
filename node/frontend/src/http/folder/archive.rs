//! "Download all": a folder link's files as one ZIP archive, which is written as it is sent.
//!
//! The files are stored without compression. Each is authorized and verified as in a single download, and a failure breaks the
//! response off, so an archive that ends properly is complete.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Write as _};
use std::sync::Arc;

use bytes::Bytes;
use futures_util::{FutureExt as _, StreamExt as _, TryStreamExt as _, future, stream};
use holdfast_core::error::{Code, Error};
use holdfast_core::hash_tree::CHUNK_BYTES;
use holdfast_core::ids::{BucketName, ObjectKey, ObjectName};
use holdfast_core::listing::{LIST_LIMIT_MAX, Query};
use http::Response;
use http::header::{CONTENT_DISPOSITION, CONTENT_TYPE, HeaderValue};
use http_body::Frame;
use http_body_util::StreamBody;
use node_http::read::{OBJECT_BYTES, disposition, sandbox};
use node_http::view::parameter;
use node_objects::{Charge, ObjectApi, Opened, RequestContext};
use parking_lot::Mutex;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use rawzip::ZipArchiveWriter;
use rawzip::time::UtcDateTime;
use tokio::sync::mpsc;
use tonic::body::Body;
use unicode_normalization::UnicodeNormalization as _;

/// The names are held three times until the archive's directory is written. With both limits, they fit a listing's memory.
const FILES_MAX: usize = 10_000;
const NAME_BYTES_MAX: usize = 1 << 20;
/// The memory for one file's entry in the directory, beside its name.
const ENTRY_BYTES: usize = 160;
const ZIP: &str = "application/zip";

/// Writes one archive.
struct Archiver {
    api: Arc<ObjectApi>,
    context: RequestContext,
    bucket: BucketName,
    written: Written,
    sender: mpsc::Sender<Bytes>,
    /// The memory for the two chunks of a large file that are read at a time.
    _chunks: Arc<Charge>,
}

/// An object, and its name in the archive.
struct File {
    key: ObjectKey,
    /// That of a folder's marker ends with a slash.
    name: String,
}

/// The bytes that the ZIP writer has produced, and that are not sent yet.
#[derive(Clone, Default)]
struct Written(Arc<Mutex<Vec<u8>>>);

/// Lists the folder first, so that one that is too large is refused before any byte is sent.
pub(super) async fn download(
    api: &Arc<ObjectApi>,
    context: &RequestContext,
    folder: ObjectName,
    query: Option<&str>,
    charge: &Arc<Charge>,
) -> Result<Response<Body>, Error> {
    if !context.principal.folder_image().is_empty() {
        return Err(Error::new(Code::Forbidden, "this link opens only resized pictures, one at a time"));
    }
    let files = list_all(api, context, &folder).await?;
    charge.trim(
        OBJECT_BYTES
            + files
                .iter()
                .map(|file| file.key.as_str().len() + 2 * file.name.len() + ENTRY_BYTES)
                .sum::<usize>(),
    );
    let chunks = api.budgets().large_reads.charge(&context.principal);
    chunks.reserve(2 * CHUNK_BYTES as usize).await?;
    let (sender, mut receiver) = mpsc::channel(1);
    let archiver = Archiver {
        api: api.clone(),
        context: context.clone(),
        bucket: folder.bucket.clone(),
        written: Written::default(),
        sender,
        _chunks: chunks,
    };
    let pieces = stream::poll_fn(move |cx| receiver.poll_recv(cx)).map(Ok);
    let failure =
        archiver.write_all(files).into_stream().filter_map(|ended| future::ready(ended.err().map(Err)));
    let mut response =
        Response::new(Body::new(StreamBody::new(stream::select(pieces, failure).map_ok(Frame::data))));
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(ZIP));
    headers.extend(
        disposition(&folder.key, Some(&download_query(&folder.key, query)))
            .map(|it| (CONTENT_DISPOSITION, it)),
    );
    sandbox(headers, ZIP);
    response.extensions_mut().insert(charge.clone());
    Ok(response)
}

impl Archiver {
    async fn write_all(self, files: Vec<File>) -> Result<(), Error> {
        let mut archive = ZipArchiveWriter::new(self.written.clone());
        for File { key, name } in files {
            self.api.pace(&self.context).await?;
            let object = ObjectName { bucket: self.bucket.clone(), key };
            // A file that has gone since the listing may only have moved within the folder, so it must not be left out.
            let opened = self.api.open(&self.context.renewed(), object).await?;
            self.write_entry(&mut archive, &name, &opened).await?;
        }
        archive.finish().map_err(unwritable)?;
        self.send().await
    }

    async fn write_entry(
        &self,
        archive: &mut ZipArchiveWriter<Written>,
        name: &str,
        opened: &Opened,
    ) -> Result<(), Error> {
        let object = opened.object();
        let modified = UtcDateTime::from_unix((object.modified_unix_ms / 1000) as i64);
        // Without Unix permissions, Info-ZIP takes the names for those of MS-DOS, and fails on any that is not ASCII.
        if name.ends_with('/') {
            return archive
                .new_dir(name)
                .unix_permissions(0o040_755)
                .last_modified(modified)
                .create()
                .map(drop)
                .map_err(unwritable);
        }
        let (mut entry, config) = archive
            .new_file(name)
            .unix_permissions(0o100_644)
            .last_modified(modified)
            .start()
            .map_err(unwritable)?;
        let mut data = config.wrap(&mut entry);
        let mut pieces = opened.bytes(0..object.size);
        while let Some(piece) = pieces.try_next().await? {
            data.write_all(&piece).map_err(unwritable)?;
            drop(piece);
            self.send().await?;
        }
        let (_, descriptor) = data.finish().map_err(unwritable)?;
        entry.finish(descriptor).map_err(unwritable)?;
        self.send().await
    }

    async fn send(&self) -> Result<(), Error> {
        let place = self.sender.reserve().await.map_err(unwritable)?;
        place.send(std::mem::take(&mut *self.written.0.lock()).into());
        Ok(())
    }
}

impl io::Write for Written {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// The objects below the folder, without its own marker.
async fn list_all(
    api: &ObjectApi,
    context: &RequestContext,
    folder: &ObjectName,
) -> Result<Vec<File>, Error> {
    let mut files = Vec::new();
    let mut after = Some(folder.key.to_string());
    while let Some(last) = after {
        api.pace(context).await?;
        let query =
            Query::new(folder.bucket.clone(), folder.key.as_str(), None, Some(&last), LIST_LIMIT_MAX)?;
        let page = api.list(&context.renewed(), query).await?;
        files.extend(page.objects.into_iter().map(|(key, _, object)| {
            let name = portable(&key.as_str()[folder.key.as_str().len()..], object.size);
            File { key, name }
        }));
        if files.len() > FILES_MAX
            || files.iter().map(|file| file.key.as_str().len()).sum::<usize>() > NAME_BYTES_MAX
        {
            let message = "one archive has at most 10,000 files, whose keys have 1 MiB together: download the subfolders one by one";
            return Err(Error::new(Code::TooLarge(FILES_MAX as u64), message));
        }
        after = page.next_after;
    }
    make_distinct(&mut files);
    Ok(files)
}

/// The path without what ZIP writers and Windows would cut off or take for a separator: a colon, a backslash, an empty name.
fn portable(path: &str, size: u64) -> String {
    let folder = path.strip_suffix('/').filter(|_| size == 0);
    let names = folder
        .unwrap_or(path)
        .split('/')
        .map(|name| if name.is_empty() { "_".to_owned() } else { name.replace([':', '\\'], "_") });
    Vec::from_iter(names).join("/") + if folder.is_some() { "/" } else { "" }
}

/// Numbers each file whose name is also that of an earlier file, or of a folder.
fn make_distinct(files: &mut [File]) {
    let all = BTreeSet::from_iter(files.iter().map(|file| extracted(&file.name)));
    let is_folder = |name: &str| {
        let prefix = format!("{name}/");
        all.range(prefix.clone()..).next().is_some_and(|below| below.starts_with(&prefix))
    };
    let is_taken = |name: &str| all.contains(name) || is_folder(name);
    let mut numbers = BTreeMap::new();
    for file in files.iter_mut().filter(|file| !file.name.ends_with('/')) {
        let folded = all.get(&extracted(&file.name)).expect("the set has every name");
        let number: &mut u32 = numbers.entry(folded).or_default();
        *number += 1;
        if *number == 1 && !is_folder(folded) {
            continue;
        }
        let own = &file.name;
        let dot = own.rfind('.').filter(|dot| !own[*dot..].contains('/')).unwrap_or(own.len());
        let numbered = |number: u32| format!("{} ({number}){}", &own[..dot], &own[dot..]);
        while is_taken(&extracted(&numbered(*number))) {
            *number += 1;
        }
        file.name = numbered(*number);
    }
}

/// Equal for paths that become one file when they are extracted. Windows and macOS ignore case, macOS ignores Unicode's forms, and
/// Windows cuts off the dots and spaces at the end of a name.
fn extracted(path: &str) -> String {
    let folded = String::from_iter(path.nfc()).to_lowercase();
    Vec::from_iter(folded.split('/').map(|name| name.trim_end_matches(['.', ' ']))).join("/")
}

/// The query that names the archive after its folder, unless the request has named it.
fn download_query(folder: &ObjectKey, query: Option<&str>) -> String {
    let asked = parameter(query, "download").filter(|name| !name.is_empty());
    let own = folder.as_str().rsplit('/').find(|name| !name.is_empty()).unwrap_or("files");
    let name = asked.map_or_else(|| format!("{own}.zip"), Into::into);
    format!("download={}", utf8_percent_encode(&name, NON_ALPHANUMERIC))
}

fn unwritable(cause: impl std::fmt::Display) -> Error {
    Error::owned(Code::Internal, format!("the archive cannot be written: {cause}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_that_a_file_system_confuses_are_equal() {
        assert_eq!(extracted("A./u\u{308}.txt. "), extracted("a/\u{fc}.txt"));
        assert_ne!(extracted("a/u.txt"), extracted("a/\u{fc}.txt"));
    }
}
