//! `holdfast du`.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use clap::Args;
use futures_util::{StreamExt as _, TryStreamExt as _, future, stream};
use holdfast::{Entry, ListOptions, Usage};
use indicatif::HumanBytes;
use serde_json::{Value, json};

use super::Connection;
use super::failure::Failure;
use super::output::{print, print_json, print_rows};
use super::target::Scope;

/// Folders that are measured at a time.
const FOLDERS_AT_ONCE: usize = 8;

/// What `du` takes.
#[derive(Args, Clone, Debug)]
pub struct Du {
    #[command(flatten)]
    connection: Connection,
    /// The bucket and an optional key prefix, such as photos/users/
    #[arg(value_name = "BUCKET[/PREFIX]")]
    scope: Scope,
    /// How many of the largest folders to show. With 0, none is measured
    #[arg(long, value_name = "COUNT", default_value_t = 20)]
    top: usize,
    /// Print one JSON object
    #[arg(long)]
    json: bool,
}

impl Du {
    pub(super) async fn run(&self) -> Result<(), Failure> {
        let (client, Scope { bucket, prefix }) = (&self.connection.client()?, &self.scope);
        let total = client.usage(bucket.as_str(), prefix).await?;
        let (mut largest, mut count) = (Vec::new(), 0_u64);
        if self.top > 0 {
            let options =
                ListOptions { prefix: prefix.clone(), delimiter: "/".to_owned(), ..Default::default() };
            let folders = client.list(bucket.as_str(), options)?.entries().try_filter_map(|entry| {
                future::ok(if let Entry::Prefix(folder) = entry { Some(folder) } else { None })
            });
            // A listing lacks the folders that have only unfinished uploads. Only an administrator may ask for those.
            let mut unlisted = BTreeSet::new();
            if total.upload_bytes > 0
                && let Ok(listed) = client.unfinished_uploads(bucket.as_str(), prefix).await
            {
                let folder_of =
                    |key: &str| Some(key[..=prefix.len() + key.get(prefix.len()..)?.find('/')?].to_owned());
                unlisted.extend(listed.uploads.iter().filter_map(|upload| folder_of(&upload.key)));
            }
            // It also lacks those whose objects are all in the trash.
            if total.versions > 0 {
                unlisted.extend(client.trash_folders(bucket.as_str(), prefix).await.unwrap_or_default());
            }
            let first = stream::iter(unlisted.clone()).map(Ok);
            let folders =
                first.chain(folders.try_filter(move |folder| future::ready(!unlisted.contains(folder))));
            let measure =
                |folder: String| async move { Ok((client.usage(bucket.as_str(), &folder).await?, folder)) };
            let mut measured = folders.map_ok(measure).try_buffered(FOLDERS_AT_ONCE).boxed();
            while let Some((usage, folder)) = measured.try_next().await? {
                let rank = |usage: &Usage| Reverse(usage.bytes + usage.version_bytes + usage.upload_bytes);
                let at = largest.partition_point(|(other, _)| rank(other) <= rank(&usage));
                largest.insert(at, (usage, folder));
                largest.truncate(self.top);
                count += 1;
            }
        }
        if self.json {
            let mut json = figures(&total, prefix);
            let quotas = total
                .quotas
                .iter()
                .map(|of| json!({ "prefix": of.prefix, "limit": of.limit, "used": of.used }));
            (json["bucket"], json["quotas"]) = (bucket.as_str().into(), quotas.collect());
            (json["max_size"], json["types"]) = (total.max_size.into(), total.types.into());
            json["folders"] = largest.iter().map(|(usage, folder)| figures(usage, folder)).collect();
            return print_json(&json);
        }
        self.print_text(&total, &largest, count)
    }

    fn print_text(&self, total: &Usage, largest: &[(Usage, String)], folders: u64) -> Result<(), Failure> {
        let bucket = &self.scope.bucket;
        let row = |usage: &Usage, prefix: String| {
            let unfinished = (usage.upload_bytes > 0).then(|| HumanBytes(usage.upload_bytes).to_string());
            let size = HumanBytes(usage.bytes).to_string();
            let versions = (usage.versions > 0)
                .then(|| format!("{} in {}", HumanBytes(usage.version_bytes), usage.versions));
            json!({ "size": size, "objects": usage.objects, "versions": versions, "unfinished": unfinished, "prefix": prefix })
        };
        let mut rows: Vec<_> =
            largest.iter().map(|(usage, folder)| row(usage, format!("{bucket}/{folder}"))).collect();
        rows.push(row(total, format!("{} (total)", self.scope)));
        let mut columns = vec!["size", "objects", "versions", "unfinished", "prefix"];
        columns.retain(|column| *column != "versions" || total.versions > 0);
        print_rows(rows, &columns, false)?;
        if folders > largest.len() as u64 {
            print(
                format!("the {} largest of {folders} folders; --top shows more\n", largest.len()).as_bytes(),
            )?;
        }
        for quota in &total.quotas {
            let (used, limit, prefix) =
                (HumanBytes(quota.used), HumanBytes(quota.limit), quota.prefix.escape_debug());
            print(format!("quota of {bucket}/{prefix}: {used} of {limit} used\n").as_bytes())?;
        }
        Ok(())
    }
}

fn figures(usage: &Usage, prefix: &str) -> Value {
    json!({
        "prefix": prefix,
        "objects": usage.objects,
        "bytes": usage.bytes,
        "versions": usage.versions,
        "version_bytes": usage.version_bytes,
        "charged_bytes": usage.charged_bytes,
        "upload_bytes": usage.upload_bytes,
    })
}
