//! Names the links and grants that a promotion turns on. A link crosses sooner than an earlier upload, so one that is newer than the
//! last sync may reach a file that its owner has replaced or deleted.

use std::collections::BTreeSet;
use std::future::ready;
use std::time::{Duration, UNIX_EPOCH};

use futures_util::stream::BoxStream;
use futures_util::{StreamExt as _, TryStreamExt as _};

use super::Promotion;
use crate::error::Result;
use crate::item::Item;
use crate::sharing::{ROW, Shared, is_live};

/// The links and grants that were named as newer than the last sync: the bucket, key and time of each.
pub(super) type Named = BTreeSet<(String, String, u64)>;

impl Promotion<'_> {
    /// Says which writes may be lost, and counts the links and grants. A preview also names them. Answers how many have changed since
    /// the objects were last in sync, and always names those.
    pub(super) async fn describe(
        &self,
        bucket: &str,
        synced_unix_ms: Option<u64>,
        named: &mut Named,
    ) -> Result<u64> {
        self.observer.on_notice(&match synced_unix_ms {
            Some(unix_ms) => format!(
                "bucket {bucket} has every change of the source up to {}; later writes, deletes, renames and revocations may be lost",
                humantime::format_rfc3339_seconds(UNIX_EPOCH + Duration::from_millis(unix_ms))
            ),
            None => format!("it is unknown up to when bucket {bucket} has the source's changes"),
        });
        let mut shared = 0;
        let mut recent = 0;
        let mut rows = self.live_rows(bucket);
        while let Some((key, item)) = rows.try_next().await? {
            shared += 1;
            if is_newer(&item, synced_unix_ms) {
                recent += 1;
                self.name_newer((bucket, &key), &item, named).await?;
            } else if self.dry_run {
                self.name_row((bucket, &key), &item, "").await?;
            }
        }
        if shared > 0 {
            self.observer.on_notice(&format!(
                "{shared} share links and grants of bucket {bucket} are turned on by its promotion"
            ));
        }
        Ok(recent)
    }

    /// Names the links and grants that a running mirror has brought since the review. Answers whether any is newer than the last sync.
    pub(super) async fn has_late_sharing(
        &self,
        source: &str,
        buckets: &[String],
        named: &mut Named,
    ) -> Result<bool> {
        let known = named.len();
        for bucket in buckets.iter().filter(|_| self.target.is_cluster()) {
            let horizon = self.ledger(bucket).past(source).await?.unwrap_or_default().horizon;
            let mut rows = self.live_rows(bucket);
            while let Some((key, item)) = rows.try_next().await? {
                if is_newer(&item, horizon.unix_ms) {
                    self.name_newer((bucket, &key), &item, named).await?;
                }
            }
        }
        Ok(named.len() > known)
    }

    fn live_rows<'a>(&'a self, bucket: &'a str) -> BoxStream<'a, Result<(String, Item)>> {
        let rows = self.target.list(bucket).try_take_while(|(key, _)| ready(Ok(key.starts_with(ROW))));
        rows.try_filter(|(key, item)| ready(is_live(key, item))).boxed()
    }

    async fn name_newer(
        &self,
        name @ (bucket, key): (&str, &str),
        item: &Item,
        named: &mut Named,
    ) -> Result<()> {
        if named.insert((bucket.to_owned(), key.to_owned(), item.modified_unix_ms)) {
            self.name_row(name, item, "; it may be newer than the objects").await?;
        }
        Ok(())
    }

    async fn name_row(&self, name @ (_, key): (&str, &str), item: &Item, remark: &str) -> Result<()> {
        let access = Shared::read(self.target, name, item).await?.access;
        self.observer.on_notice(&format!("{}: {access}{remark}", key.trim_start_matches(ROW)));
        Ok(())
    }
}

fn is_newer(row: &Item, synced_unix_ms: Option<u64>) -> bool {
    synced_unix_ms.is_none_or(|unix_ms| row.modified_unix_ms > unix_ms)
}
