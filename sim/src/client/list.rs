//! Listings. Each is a read of all keys that it could show.

use std::collections::BTreeMap;

use holdfast::{Change, Entry, Error, ListOptions, Version, Watcher};

use super::{BUCKET, SimClient, copy, of_wire, text_of};
use crate::history::Seen;
use crate::plan::PAGE_KEYS_FEW;
use crate::played;

impl SimClient {
    /// Lists everything with a prefix. `keys`: those under it that may exist; each counts as read by this listing.
    pub async fn list(&self, prefix: &str, keys: &[String]) -> Result<BTreeMap<String, Version>, Error> {
        let began = self.history.moment();
        // Small, so that a few keys take several pages.
        let page_size = if keys.len() > PAGE_KEYS_FEW { 10 } else { 2 };
        let read: Vec<_> = keys.iter().filter(|key| key.starts_with(prefix)).collect();
        played::unrecorded(read.len().cast_signed());
        let found = self.listed(prefix, page_size).await.inspect_err(|error| self.note(error))?;
        played::unrecorded(-read.len().cast_signed());
        for key in read {
            let shown = found.get(key).map(|(version, text)| Seen::Found(*version, Some(text.clone())));
            self.history.add_read(&self.name, key, began, shown.unwrap_or(Seen::Unlisted));
        }
        let stranger = found.keys().find(|key| !keys.contains(key) && !copy::is_source(key));
        assert!(stranger.is_none(), "a listing shows {stranger:?}, which nobody wrote");
        Ok(found.into_iter().map(|(key, (version, _))| (key, version)).collect())
    }

    /// The next changes of a watch that was opened at `began`. Each state counts as a read between then and now, and must
    /// be newer than all in `newest`, which it joins.
    pub async fn watched(
        &self,
        watcher: &mut Watcher,
        began: std::time::Duration,
        newest: &mut BTreeMap<String, Version>,
    ) -> Result<(), Error> {
        for change in watcher.next().await? {
            match change {
                Change::Put(entry) | Change::Delete(entry) if copy::is_source(entry.name()) => {}
                Change::Put(Entry::Object(info)) => {
                    assert!(
                        newest.insert(info.key.clone(), info.version) < Some(info.version),
                        "{} goes backwards in a watch",
                        info.key
                    );
                    self.history.add_read(
                        &self.name,
                        &info.key,
                        began,
                        Seen::Found(info.version, Some(text_of(&info.metadata))),
                    );
                }
                Change::Delete(Entry::Object(info)) => {
                    self.history.add_read(&self.name, &info.key, began, Seen::Unlisted);
                }
                Change::Put(Entry::Prefix(_)) | Change::Delete(Entry::Prefix(_)) => {}
            }
        }
        Ok(())
    }

    /// All pages: version and text of each object.
    async fn listed(
        &self,
        prefix: &str,
        page_size: u32,
    ) -> Result<BTreeMap<String, (Version, String)>, Error> {
        let mut objects = BTreeMap::new();
        // At once: a listing that goes round never ends.
        let mut add = |key: String, object| {
            if let Some((last, _)) = objects.last_key_value() {
                assert!(key > *last, "a listing is not in order: {key} after {last}");
            }
            objects.insert(key, object);
        };
        if let Some(browser) = &self.browser {
            let mut token = String::new();
            loop {
                let (page, next) = browser.list(prefix, &token, page_size).await?;
                page.iter().for_each(|info| add(info.key.clone(), of_wire(info)));
                if next.is_empty() {
                    return Ok(objects);
                }
                token = next;
            }
        }
        let options = ListOptions { prefix: prefix.to_owned(), page_size, ..ListOptions::default() };
        let mut lister = self.client.list(BUCKET, options)?;
        while let Some(page) = lister.next_page().await? {
            for object in page.objects {
                add(object.key, (object.version, text_of(&object.metadata)));
            }
        }
        Ok(objects)
    }
}
