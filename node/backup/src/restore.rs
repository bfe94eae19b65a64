//! Puts a generation's objects into a cluster, and then its settings: a bucket's limits may have been tightened since its
//! objects were written.

use std::collections::BTreeMap;
use std::pin::pin;
use std::time::SystemTime;

use futures_util::{TryStreamExt as _, stream};
use holdfast::{Client, ImportOptions, ImportedSetting};
use holdfast_core::access::BucketPolicy;
use holdfast_core::head::Head;
use holdfast_core::record::Object;
use holdfast_core::versions::SKEW_MS_MAX;
use tokio::time::Instant;

use crate::archive::Archive;
use crate::bucket_settings::{self, Imported, ParseConfig};
use crate::error::Error;
use crate::exposure::Exposure;
use crate::folder::unix_ms;
use crate::history::{Histories, Outcome};
use crate::later::Chosen;
use crate::listing::Listing;
use crate::manifest::Entry;
use crate::progress::{Meter, Observer};
use crate::scope::Scope;
use crate::sharing::SharingKind;
use crate::strictest::Strictest;
use crate::unfinished::Unfinished;
use crate::unreadable::Prober;
use crate::window::{OBJECTS_MAX, Window};
use crate::witnesses::Witnesses;

/// What to restore, and how.
#[derive(Clone, Debug, Default)]
pub struct RestoreOptions {
    /// The part of the generation.
    pub scope: Scope,
    /// Also replace newer objects, and bucket settings that differ.
    pub overwrite: bool,
    /// Also with settings that widen access or delete sooner.
    pub loosen_settings: bool,
    /// Also the objects that were private, and that later public access, links or grants expose.
    pub publish: bool,
    /// Also its grants, including those that were revoked since.
    pub grants: bool,
    /// Also its share links, including those that were revoked since.
    pub links: bool,
    /// The generation whose keys, users, policies and issuers count. `None`: the newest, if that is certainly the latest.
    pub credentials_from: Option<String>,
    /// Change nothing.
    pub dry_run: bool,
}

/// What a restore has done, or would do.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Restored {
    /// Objects that it has written.
    pub restored: u64,
    /// The sum of their sizes.
    pub restored_bytes: u64,
    /// Objects that the cluster had as they are in the backup.
    pub unchanged: u64,
    /// Objects that it has left alone, because the cluster has a later version, or another lock, ACL or tags.
    pub newer: u64,
    /// Objects that are damaged in the backup, that the cluster has refused, or that are withheld.
    pub failed: u64,
    /// By bucket, the objects that are left out for lack of [`RestoreOptions::publish`].
    pub withheld: BTreeMap<String, u64>,
    /// Each bucket, issuer and access key.
    pub settings: Vec<ImportedSetting>,
    /// By the name of such an item: how the backup's settings differ from those that the cluster had.
    pub changes: BTreeMap<String, Vec<String>>,
    /// Restored objects that an expiry rule deletes at once.
    pub expiring: u64,
    /// The grants that it has added, with their buckets.
    pub grants: Vec<(String, holdfast::Grant)>,
    /// The share links that it has added, with their buckets.
    pub links: Vec<(String, holdfast::ShareLink)>,
}

/// Restores a generation. It turns on [`Client::use_attributes`].
pub async fn restore(
    client: &Client,
    archive: &dyn Archive,
    options: &RestoreOptions,
    parse: ParseConfig,
    observer: &dyn Observer,
) -> Result<Restored, Error> {
    let summary = archive.summary();
    let scope = if options.scope.covers(&summary.scope) { &summary.scope } else { &options.scope };
    let mut sharing = Vec::new();
    for (kind, is_wanted) in [(SharingKind::Grants, options.grants), (SharingKind::Links, options.links)] {
        if kind.count_in(summary) > 0 {
            sharing.push((kind, is_wanted.then(|| archive.sharing(kind)).transpose()?));
        } else if is_wanted && kind == SharingKind::Links {
            observer.on_warning(
                "the generation holds no links: the cluster had none, or was below feature level 5",
            );
        }
    }
    client.use_attributes();
    let mut settings = Importer::prepare(client, archive, options, scope, parse, observer).await?;
    let mut imported = settings.rehearse(archive, observer).await?;
    if !options.loosen_settings {
        check_rotation(client, archive).await?;
    }
    // A refusal of the links or grants, as in a standby, must come before any change.
    for (kind, _) in sharing.iter().filter(|(_, pages)| pages.is_some() && !options.dry_run) {
        let pages = archive.sharing(*kind)?;
        let dry_run = true;
        crate::sharing::restore(
            client,
            *kind,
            pages,
            scope,
            &settings.reused,
            dry_run,
            &mut Restored::default(),
        )
        .await?;
    }
    if summary.failed > 0 {
        observer.on_warning(&format!(
            "the generation lacks {} objects that its backup could not read",
            summary.failed
        ));
    }
    let meter = Meter::new(observer, (*scope == summary.scope).then_some(summary.objects));
    let histories = Histories {
        client,
        archive,
        options,
        meter: &meter,
        window: Window::new(),
        dated_unix_ms_max: summary.finished_unix_ms.min(unix_ms(SystemTime::now())) + SKEW_MS_MAX,
        settings: &imported,
        began: Instant::now(),
        exposure: match options.publish {
            true => Exposure::default(),
            false => Exposure::read(client, archive, scope.parts().0, parse).await?,
        },
        unfinished: Unfinished::read(client).await?,
        prober: Prober::new(client, options).await?,
    };
    let restorer = Restorer { client, histories, options, meter: &meter, policies: &imported.policies };
    let mut done = restorer.restore_all(archive, scope).await?;
    if done.restored + done.unchanged + done.newer + done.failed == 0 && !options.scope.as_str().is_empty() {
        let hint = archive
            .newest_with(scope)
            .map(|name| format!(": --generation {name} has some"))
            .unwrap_or_default();
        return Err(Error::Usage(format!(
            "generation {} has no objects under {}{hint}",
            archive.name(),
            scope.as_str()
        )));
    }
    if !options.dry_run {
        imported = settings.import(&settings.options).await?;
    }
    if sharing.iter().any(|(_, pages)| pages.is_some()) {
        let foreign = bucket_settings::recreated(client, &settings.json, &imported.settings.items).await?;
        for bucket in &foreign {
            observer.on_warning(&format!(
                "bucket {bucket} was created anew with other settings, so it gets no grants or links"
            ));
        }
        settings.reused.extend(foreign);
    }
    for (kind, pages) in sharing {
        let name = kind.name();
        let Some(pages) = pages else {
            let advice = "restores them, including any that were revoked since";
            observer.on_warning(&format!("the generation's {name} are left out: --{name} {advice}"));
            continue;
        };
        crate::sharing::restore(client, kind, pages, scope, &settings.reused, options.dry_run, &mut done)
            .await?;
    }
    if done.expiring > 0 {
        observer.on_warning(&format!("{} of these objects are past an expiry rule, which deletes them at once: change the rule with `holdfast bucket set`, then restore them", done.expiring));
    }
    Ok(Restored { settings: imported.settings.items, changes: imported.changes, ..done })
}

/// The settings of one restore.
struct Importer<'a> {
    client: &'a Client,
    json: String,
    options: ImportOptions,
    may_loosen: bool,
    /// The buckets that hold somebody else's files now.
    reused: Vec<String>,
    credentials_from: Option<String>,
    parse: ParseConfig,
}

impl<'a> Importer<'a> {
    async fn prepare(
        client: &'a Client,
        archive: &dyn Archive,
        asked: &RestoreOptions,
        scope: &Scope,
        parse: ParseConfig,
        observer: &dyn Observer,
    ) -> Result<Self, Error> {
        let (bucket, prefix) = scope.parts();
        if asked.credentials_from.is_some() && !bucket.is_empty() {
            return Err(Error::Usage("--credentials-from is for a restore of the whole cluster".to_owned()));
        }
        let mut chosen = Chosen::read(archive, asked.credentials_from.as_deref())?;
        let trusts = asked.credentials_from.is_some();
        let witnesses = Witnesses::read(archive)?;
        if let Some(doubt) = witnesses.doubt().filter(|_| !trusts) {
            chosen.distrust(doubt);
        }
        if let Some(doubt) = chosen.doubt.as_ref().filter(|_| bucket.is_empty()) {
            observer.on_warning(&format!(
                "{doubt}. No keys, users, policies or issuers are restored, because it is unknown which were withdrawn. Name the \
                 generation that has the right ones with --credentials-from"
            ));
        }
        if let Some(name) = &asked.credentials_from {
            observer.on_warning(&format!(
                "users that were disabled and secrets that were replaced after generation {name} work again"
            ));
        }
        for at in witnesses.intact.breaks().filter(|_| bucket.is_empty()) {
            for warning in crate::reverted::leave_out(client, &mut chosen.settings, at, trusts).await? {
                observer.on_warning(&warning);
            }
        }
        if !asked.loosen_settings {
            let own = client.buckets().await?;
            let is_missing = |name: &str| {
                own.iter().all(|it| it.name != name || it.created_unix_ms == 0 && it.config.is_empty())
            };
            for ((name, _), timeline) in &witnesses.buckets {
                if (bucket.is_empty() || name == bucket) && is_missing(name) {
                    let bucket = &mut chosen.settings.buckets[name];
                    let strictest = Strictest { name, bucket, parse };
                    strictest.tighten(timeline).iter().for_each(|warning| observer.on_warning(warning));
                }
            }
        }
        let mut options = ImportOptions::default();
        bucket.clone_into(&mut options.bucket);
        // The settings are the whole bucket's, so a restore of one folder replaces none.
        options.overwrite = asked.overwrite && prefix.is_empty();
        let json = chosen.json();
        let reused = bucket_settings::reused(client, &json, archive).await?;
        let credentials_from = chosen.credentials_from.filter(|_| bucket.is_empty());
        Ok(Self { client, json, options, may_loosen: asked.loosen_settings, reused, credentials_from, parse })
    }

    /// Tells what the import will do, and which credentials are not the chosen generation's.
    async fn rehearse(&self, archive: &dyn Archive, observer: &dyn Observer) -> Result<Imported, Error> {
        let mut options = self.options.clone();
        options.dry_run = true;
        if self.credentials_from.is_some() {
            options.compared_json = archive.settings()?;
        }
        let imported = self.import(&options).await?;
        imported.settings.warnings.iter().for_each(|warning| observer.on_warning(warning));
        for item in &imported.settings.differing {
            let later = self.credentials_from.as_deref().unwrap_or_default();
            observer.on_warning(&format!(
                "{} is taken from the later generation {later}: {}",
                item.name,
                item.changes.join("; ")
            ));
        }
        Ok(imported)
    }

    async fn import(&self, options: &ImportOptions) -> Result<Imported, Error> {
        bucket_settings::import(self.client, &self.json, options, self.may_loosen, &self.reused, self.parse)
            .await
    }
}

/// Errors if the cluster accepts credentials that a rotation had ended before the backup.
async fn check_rotation(client: &Client, archive: &dyn Archive) -> Result<(), Error> {
    let (_, status) = client.wire_status(None).await?;
    let own = status.nodes.into_iter().find(|node| node.node_id == status.node_id);
    let mut own_ids = own.map(|node| node.data_keys).unwrap_or_default();
    let settings = crate::later::Settings::parse(&archive.settings()?)?;
    match archive.summary().lineage.as_ref().map(|lineage| &lineage.data_key_ids) {
        // A backup from the middle of a rotation.
        Some(accepted) if !accepted.is_empty() => own_ids.retain(|id| !accepted.contains(id)),
        // An older backup does not tell, so a second key may be that of its unfinished rotation.
        _ => own_ids.truncate(1),
    }
    if own_ids.iter().any(|id| settings.has_replaced(id)) {
        return Err(Error::Usage(
            "this cluster has a data key that was replaced before the backup, so the credentials that the rotation ended could \
             read the restored objects: give the cluster the newer secrets file, finish its rotation, or pass --overwrite --loosen-settings"
                .to_owned(),
        ));
    }
    Ok(())
}

struct Restorer<'a> {
    client: &'a Client,
    histories: Histories<'a>,
    options: &'a RestoreOptions,
    meter: &'a Meter<'a>,
    policies: &'a BTreeMap<String, BucketPolicy>,
}

impl Restorer<'_> {
    async fn restore_all(&self, archive: &dyn Archive, scope: &Scope) -> Result<Restored, Error> {
        let is_wanted = |entry: &Result<Entry, Error>| {
            entry.as_ref().ok().is_none_or(|entry| scope.contains(&entry.bucket, &entry.key))
        };
        let entries = archive.entries()?.filter(is_wanted).peekable();
        let paired = stream::try_unfold((entries, None::<Listing>), async |(mut entries, listing)| {
            let Some(entry) = entries.next().transpose()? else { return Ok(None) };
            let mut listing = match listing.filter(|listing| listing.bucket == entry.bucket) {
                Some(listing) => listing,
                None => Listing::begin(self.client, &entry.bucket, scope.parts().1),
            };
            let (there, mut saved) = (listing.seek(&entry.key).await?, vec![entry]);
            while let Some(older) =
                entries.next_if(|next| next.as_ref().is_ok_and(|next| next.order() == saved[0].order()))
            {
                saved.push(older?);
            }
            Ok::<_, Error>(Some(((saved, there), (entries, Some(listing)))))
        });
        let keys = paired
            .map_ok(|(saved, there)| self.histories.restore(saved, there))
            .try_buffer_unordered(OBJECTS_MAX);
        let outcomes = keys.map_ok(|done| stream::iter(done.into_iter().map(Ok::<_, Error>))).try_flatten();
        let (mut outcomes, mut done) = (pin!(outcomes), Restored::default());
        while let Some((outcome, entry)) = outcomes.try_next().await? {
            self.count(outcome, &entry, &mut done);
            self.meter.on_object();
        }
        for (bucket, count) in &done.withheld {
            self.meter.observer.on_failure(&format!(
                "{count} objects of bucket {bucket} are left out: they were private in this generation, and the bucket's settings, or \
                 a later link or grant, would expose them now. Repeat the restore once that access is withdrawn, or add --publish"
            ));
        }
        Ok(done)
    }

    /// Counts the outcome, and tells of it unless it is as expected.
    fn count(&self, outcome: Outcome, entry: &Entry, done: &mut Restored) {
        let observer = self.meter.observer;
        let mut keep = |why: &str| {
            done.newer += 1;
            observer.on_warning(&format!("{} {why}", entry.name()));
        };
        match outcome {
            Outcome::Restored | Outcome::Repaired | Outcome::Locked => {
                if matches!(outcome, Outcome::Repaired) {
                    observer.on_warning(&format!(
                        "{} is unreadable in the cluster, so it is written again",
                        entry.name()
                    ));
                }
                done.restored += 1;
                done.restored_bytes += if matches!(outcome, Outcome::Locked) { 0 } else { entry.size };
                done.expiring += u64::from(self.is_expired(entry));
                if self.options.dry_run {
                    observer.on_planned(&entry.name());
                }
            }
            Outcome::Unchanged => done.unchanged += 1,
            Outcome::Newer if entry.version_id.is_none() => keep("is newer in the cluster, and stays"),
            Outcome::Newer => {
                keep("is left out: the key has later versions in the cluster, or had them before a purge");
            }
            Outcome::Edited(edits) => {
                keep(&format!("stays as it is in the cluster, where it {}", edits.join(", and ")));
            }
            Outcome::Undeleted => {
                keep("is left out: the backup has the key as deleted, and its object in the cluster stays");
            }
            Outcome::Withheld => {
                done.failed += 1;
                *done.withheld.entry(entry.bucket.clone()).or_default() += 1;
            }
            Outcome::Failed(why) => {
                done.failed += 1;
                observer.on_failure(&format!("{}: {why}", entry.name()));
            }
        }
    }

    fn is_expired(&self, entry: &Entry) -> bool {
        let head = Head { headers: entry.attributes.clone(), ..Head::default() };
        let object = Object::new(head, entry.size, entry.blake3.into(), entry.modified_unix_ms);
        let due =
            self.policies.get(&entry.bucket).and_then(|policy| policy.undo.object_due(&entry.key, &object));
        !entry.is_marker() && due.is_some_and(|due| due.unix_ms <= unix_ms(SystemTime::now()))
    }
}
