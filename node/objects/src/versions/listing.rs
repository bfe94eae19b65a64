//! Listings of versions and of the trash: a page of keys, and then one read for each noncurrent version.

use std::time::Duration;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use holdfast_core::access::Verb;
use holdfast_core::error::{Code, Error};
use holdfast_core::ids::{ObjectKey, ObjectName};
use holdfast_core::listing::{Keys, Query};
use holdfast_core::record::Object;
use holdfast_core::versions::{Entry, VersionId};
use holdfast_proto::v1;
use node_access::reach::Reach;
use node_access::redact::redact;
use node_backend::page_token::{decode_page_token, encode_page_token};
use node_backend::request::{invalid, list_query};
use prost::Message as _;
use tokio::time::Instant;

use super::reader::{Deleted, Found, Key, Reader};
use super::{VersionApi, version_info};
use crate::page_bytes::last_fitting;

/// Reads in flight for one page.
const READS: usize = 32;
/// A page of the trash begins no further key after this: each may have many markers to look beneath.
const PAGE_TIME: Duration = Duration::from_secs(1);

/// One entry of a listing.
pub struct ListedVersion {
    /// Its key.
    pub key: ObjectKey,
    /// Its id.
    pub id: VersionId,
    /// `None`: its contents were given up with lost nodes.
    pub entry: Option<Entry>,
}

/// A page ends after this.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Position {
    /// A key or a common prefix.
    pub after: String,
    /// The key's last version on the page, if it has older ones. A numbered id stands for its number, also that of `null`.
    pub version: Option<VersionId>,
}

/// By key, and the newest first.
#[derive(Default)]
pub struct VersionPage {
    /// Versions and markers.
    pub versions: Vec<ListedVersion>,
    /// Common prefixes.
    pub prefixes: Vec<String>,
    /// `None`: there is no more.
    pub next: Option<Position>,
}

/// The versions that a page is to show, before they are read.
struct Picked {
    /// With the numbers of each.
    keys: Vec<(Key, Vec<u64>)>,
    page: VersionPage,
    room: usize,
}

impl VersionApi<'_> {
    /// One page of the versions under a prefix. With `within`, it starts in the key that `query` starts after.
    pub async fn list(&self, query: Query, within: Option<VersionId>) -> Result<VersionPage, Error> {
        self.check_listing(&query).await?;
        let (reader, deadline, mut picked) =
            (self.reader()?, self.context.deadline, Picked::new(query.limit()));
        let resumed = query
            .after()
            .filter(|after| after.starts_with(query.prefix()) && query.common_prefix(after).is_none());
        if let (Some(Ok(name)), Some(_)) =
            (resumed.map(|key| ObjectName::new(query.bucket().as_str(), key)), within)
        {
            picked.add_key(reader.key(&name, deadline).await?, within);
        }
        if picked.page.next.is_none() {
            let (keys, listing) = reader.keys(query.of(Keys::Versioned), deadline).await?;
            picked.add_page(keys, listing.prefixes, listing.next_after);
        }
        self.read(&reader, picked, &Reach::default()).await
    }

    /// Answers `Versions.List`.
    pub async fn list_wire(
        &self,
        request: v1::ListVersionsRequest,
    ) -> Result<v1::ListVersionsResponse, Error> {
        let v1::ListVersionsRequest { bucket, prefix, delimiter, page_token, page_size, key, trace } =
            request;
        if trace {
            let trace = Some(self.trace(&ObjectName::new(&bucket, &key)?).await?);
            return Ok(v1::ListVersionsResponse { trace, ..Default::default() });
        }
        if !(key.is_empty() || prefix.is_empty() && delimiter.is_empty()) {
            return Err(invalid("give either a key, or a prefix and a delimiter"));
        }
        let scope = format!("{prefix}\n{key}");
        let query = list_query(&bucket, &prefix, &delimiter, "", page_size)?;
        let from =
            (!page_token.is_empty()).then(|| Position::of_token(&bucket, &scope, &delimiter, &page_token));
        let (after, within) = from.transpose()?.map(|from| (from.after, from.version)).unzip();
        let mut page = match (key.is_empty(), after) {
            (true, Some(after)) => self.list(query.continued(after), within.flatten()).await?,
            (true, None) => self.list(query, None).await?,
            (false, _) => {
                self.list_key(&ObjectName::new(&bucket, &key)?, query.limit(), within.flatten()).await?
            }
        };
        let info = |ListedVersion { key, id, entry }| match entry {
            Some(entry) => version_info(&self.context.principal, &key, entry),
            None => {
                let info = Some(v1::ObjectInfo { key: key.to_string(), ..Default::default() });
                v1::VersionInfo { info, version_id: id.to_string(), lost: true, ..Default::default() }
            }
        };
        let mut positions = Vec::from_iter(page.versions.iter().map(Position::of_version));
        let mut versions = Vec::from_iter(page.versions.into_iter().map(info));
        if let Some(last) = last_fitting(versions.iter().map(v1::VersionInfo::encoded_len), &page.prefixes) {
            let end = positions.swap_remove(last);
            versions.truncate(last + 1);
            page.prefixes.retain(|prefix| *prefix < end.after);
            page.next = Some(end);
        }
        Ok(v1::ListVersionsResponse {
            trace: None,
            versions,
            prefixes: page.prefixes,
            next_page_token: page
                .next
                .map(|next| next.to_token(&bucket, &scope, &delimiter))
                .unwrap_or_default(),
        })
    }

    /// Answers `Versions.ListTrash`.
    pub async fn list_trash(&self, request: v1::ListRequest) -> Result<v1::ListTrashResponse, Error> {
        let v1::ListRequest { bucket, prefix, delimiter, page_token, page_size } = request;
        let page_size = self.api.charged_page_size(self.context, page_size);
        let (asked, principal) =
            (list_query(&bucket, &prefix, &delimiter, "", page_size)?, &self.context.principal);
        let is_own_only = self
            .authorizer
            .permit(self.context, asked.bucket(), &prefix, &[Verb::History])
            .await?
            .is_own_only;
        // Folders and page tokens would name other users' files, so the former are found here and the latter sealed.
        let seal = self
            .authorizer
            .authenticator
            .as_ref()
            .filter(|_| is_own_only)
            .map(|it| it.data_key().derived("holdfast page token"));
        let (delimiter, page_token) = match &seal {
            Some(seal) if !page_token.is_empty() => (
                "",
                seal.unseal_text(&page_token)
                    .ok_or_else(|| invalid("the page token is not of this listing"))?,
            ),
            Some(_) => ("", page_token),
            None => self.check_listing(&asked).await.map(|()| (&*delimiter, page_token))?,
        };
        let query = list_query(&bucket, &prefix, delimiter, &page_token, page_size)?;
        let (reader, deadline) = (&self.reader()?, self.context.deadline);
        let settings = self.authorizer.settings_for(&self.context.principal, query.bucket()).await?;
        let (began, (keys, mut listing)) =
            (Instant::now(), reader.keys(query.of(Keys::Deleted), deadline).await?);
        self.api.admit_batch(self.context, keys.len())?;
        let policy = &settings.policy(&bucket).undo;
        let entry = |key: Key| async move {
            let Deleted { mut entry, since_unix_ms, newer } = match reader.deleted(&key, deadline).await {
                Ok(Some(deleted)) if !is_own_only || principal.owns(&deleted.entry.object) => deleted,
                Err(error) if error.code != Code::Integrity => return Err(error),
                _ => return Ok(None),
            };
            // The page's own charge has put the account into debt, so a refusal here would meet every retry too.
            self.api.owe(self.context, newer as u32);
            let (due, lock) = (
                policy.version_due(key.name.key.as_str(), Some(&entry.object), since_unix_ms, newer),
                entry.lock(),
            );
            let due = due.filter(|_| lock.legal_hold != Some(true));
            self.redact(&key.name, &mut entry.object);
            Ok(Some(v1::list_trash_response::Entry {
                deleted_unix_ms: since_unix_ms,
                expires_unix_ms: due
                    .map_or(0, |due| due.unix_ms.max(lock.retention.map_or(0, |it| it.until_unix_ms))),
                version: Some(version_info(&self.context.principal, &key.name.key, entry)),
            }))
        };
        let names = Vec::from_iter(keys.iter().map(|key| key.name.key.to_string()));
        let in_time =
            keys.into_iter().enumerate().take_while(|(at, _)| *at == 0 || began.elapsed() < PAGE_TIME);
        let mut entries: Vec<Option<v1::list_trash_response::Entry>> =
            stream::iter(in_time).map(|(_, key)| entry(key)).buffered(READS).boxed().try_collect().await?;
        let entry_bytes = entries.iter().map(|entry| entry.as_ref().map_or(0, |entry| entry.encoded_len()));
        if let Some(last) = last_fitting(entry_bytes, &listing.prefixes) {
            entries.truncate(last + 1);
        }
        if entries.len() < names.len() {
            let last = &names[entries.len() - 1];
            listing.prefixes.retain(|prefix| prefix < last);
            listing.next_after = Some(last.clone());
        }
        for (name, entry) in names.iter().zip(&mut entries) {
            if let Some(folder) = asked.common_prefix(name).filter(|_| entry.take().is_some()) {
                listing.prefixes.push(folder.to_owned());
                listing.next_after =
                    listing.next_after.map(|after| after.max(format!("{folder}{}", char::MAX)));
            }
        }
        listing.prefixes.dedup();
        let next = listing.next_after.map(|after| encode_page_token(&bucket, &prefix, delimiter, &after));
        let next = next.map(|token| {
            seal.iter().fold(token, |token, seal| seal.seal_text(token, &**self.api.backend.ambient()))
        });
        Ok(v1::ListTrashResponse {
            entries: entries.into_iter().flatten().collect(),
            prefixes: listing.prefixes,
            next_page_token: next.unwrap_or_default(),
            versioning: policy.keep.versioning.state().to_owned(),
        })
    }

    async fn list_key(
        &self,
        name: &ObjectName,
        limit: usize,
        within: Option<VersionId>,
    ) -> Result<VersionPage, Error> {
        let (reach, reader, mut picked) =
            (self.reach(name, Verb::History).await?, self.reader()?, Picked::new(limit));
        picked.add_key(reader.key(name, self.context.deadline).await?, within);
        let mut page = self.read(&reader, picked, &reach).await?;
        // Markers are nobody's. They are shown beside the caller's own versions.
        if !reach.is_all() && page.versions.iter().all(|it| it.entry.as_ref().is_none_or(Entry::is_marker)) {
            page.versions.clear();
        }
        Ok(page)
    }

    /// Removes what only a caller who may read the object is shown.
    pub(super) fn redact(&self, name: &ObjectName, object: &mut Object) {
        redact(self.authorizer, &self.context.principal, &name.bucket, [(&name.key, object)]);
    }

    pub(super) async fn check_listing(&self, query: &Query) -> Result<(), Error> {
        for verb in [Verb::List, Verb::History] {
            self.authorizer.check(self.context, query.bucket(), query.prefix(), &[verb]).await?;
        }
        Ok(())
    }

    async fn read(
        &self,
        reader: &Reader,
        Picked { keys, page, .. }: Picked,
        reach: &Reach,
    ) -> Result<VersionPage, Error> {
        let wanted = Vec::from_iter(
            keys.iter()
                .enumerate()
                .flat_map(|(at, (_, numbers))| numbers.iter().map(move |number| (at, *number))),
        );
        let copies = wanted.iter().filter(|(at, number)| *number != keys[*at].0.current.number).count();
        self.api.admit_batch(self.context, copies)?;
        let keys = &keys;
        let reads = stream::iter(wanted).map(|(at, number)| async move {
            let key = &keys[at].0;
            let entry = match reader.entry(key, number, false, self.context.deadline).await? {
                Found::Entry(mut entry) if entry.is_marker() || reach.covers_object(&entry.object) => {
                    self.redact(&key.name, &mut entry.object);
                    Some(Entry { is_current: number == key.current.number, ..*entry })
                }
                Found::Lost => None,
                Found::Entry(_) | Found::Removed => return Ok::<_, Error>(None),
            };
            Ok(Some(ListedVersion { key: key.name.key.clone(), id: key.versions.id_of(number), entry }))
        });
        let versions: Vec<_> = reads.buffered(READS).try_collect().await?;
        Ok(VersionPage { versions: versions.into_iter().flatten().collect(), ..page })
    }
}

impl Picked {
    fn new(room: usize) -> Self {
        Self { keys: Vec::new(), page: VersionPage::default(), room }
    }

    /// Takes a key's versions below `within`, as far as there is room.
    fn add_key(&mut self, key: Option<Key>, within: Option<VersionId>) {
        let Some(key) = key else { return };
        let end = match within {
            Some(VersionId::Numbered { number, .. }) => number,
            // If it was removed since, nobody knows its place. Repeating versions is better than skipping some.
            Some(VersionId::Null) => key.versions.null.unwrap_or(u64::MAX),
            None => u64::MAX,
        };
        let left = key.versions.all().below(end);
        let numbers = Vec::from_iter(left.iter().rev().take(self.room));
        self.room -= numbers.len();
        if let Some(&number) = numbers.last().filter(|_| left.len() > numbers.len() as u64) {
            let version = Some(VersionId::Numbered { epoch: key.versions.epoch.max(1), number });
            self.page.next = Some(Position { after: key.name.key.to_string(), version });
        }
        self.keys.push((key, numbers));
    }

    fn add_page(&mut self, keys: Vec<Key>, prefixes: Vec<String>, next_after: Option<String>) {
        let (mut keys, mut prefixes) = (keys.into_iter().peekable(), prefixes.into_iter().peekable());
        while self.page.next.is_none() {
            let is_done = keys.peek().is_none() && prefixes.peek().is_none();
            if is_done || self.room == 0 {
                let last = self
                    .keys
                    .last()
                    .map(|(key, _)| key.name.key.to_string())
                    .max(self.page.prefixes.last().cloned());
                self.page.next =
                    if is_done { next_after } else { last }.map(|after| Position { after, version: None });
                return;
            }
            match prefixes.next_if(|prefix| keys.peek().is_none_or(|key| **prefix < *key.name.key.as_str())) {
                Some(prefix) => {
                    self.page.prefixes.push(prefix);
                    self.room -= 1;
                }
                None => self.add_key(keys.next(), None),
            }
        }
    }
}

impl Position {
    fn of_version(listed: &ListedVersion) -> Self {
        let version = match &listed.entry {
            Some(entry) => VersionId::Numbered { epoch: 1, number: entry.number },
            None => listed.id,
        };
        Self { after: listed.key.to_string(), version: Some(version) }
    }

    pub(super) fn to_token(&self, bucket: &str, scope: &str, delimiter: &str) -> String {
        let version = self.version.map(|id| id.to_string()).unwrap_or_default();
        format!("{version}:{}", encode_page_token(bucket, scope, delimiter, &self.after))
    }

    pub(super) fn of_token(bucket: &str, scope: &str, delimiter: &str, token: &str) -> Result<Self, Error> {
        let (version, rest) = token.split_once(':').unwrap_or_default();
        let after = decode_page_token(bucket, scope, delimiter, rest)?;
        Ok(Self { after, version: (!version.is_empty()).then(|| version.parse()).transpose()? })
    }
}
