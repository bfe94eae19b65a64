//! Makes standbys primary, from what their mirror has left at the target. It never contacts the source.

mod fence;
mod held;
mod rebuilds;
mod review;
mod sharing;

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::BoxFuture;
use holdfast::ImportedSettings;
use holdfast_proto::v1::mirror_change::Prefer;
use node_settings::backup::Export;

use crate::error::{Kind, Result};
use crate::ledger::{Ledger, Standing};
use crate::migration::Arrival;
use crate::report::{LeftBehind, Observer};
use crate::run::survey_target;
use crate::settings::Saved;
use crate::store::{PROMOTING, Store};

/// What becomes of the deletes that the mirror has held.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum HeldDeletes {
    Apply,
    /// The files return.
    Drop,
}

pub struct Promotion<'a> {
    pub target: &'a dyn Store,
    pub observer: &'a dyn Observer,
    /// Empty: all standbys of the source at `source_address`, or of every source if none has that address.
    pub buckets: Vec<String>,
    pub source_address: &'a str,
    pub dry_run: bool,
    pub prefer: Prefer,
    pub discard_target_changes: bool,
    pub held_deletes: Option<HeldDeletes>,
    /// Also promote a bucket whose access was widened after its objects were last in sync.
    pub loosen_settings: bool,
    /// Also promote a bucket with a key whose rebuild was interrupted, and apply unconfirmed held deletes.
    pub accept_loss: bool,
}

/// What a promotion has done, or would do.
#[derive(Default)]
pub struct Promoted {
    /// Each source's buckets, and what became of its settings.
    pub sources: Vec<(Vec<String>, ImportedSettings)>,
    /// What the operator has yet to decide. If there is anything, nothing was changed.
    pub refusals: Vec<String>,
    /// What the buckets had at an S3 source, and lack here.
    pub left_behind: Vec<LeftBehind>,
}

impl Promotion<'_> {
    pub fn run(&self) -> BoxFuture<'_, Result<Promoted>> {
        Box::pin(async move {
            survey_target(self.target, String::new()).await?;
            let mut requests = Vec::new();
            let mut planned = Promoted::default();
            for (source, buckets) in self.standbys().await? {
                requests.push(self.plan(source, buckets, &mut planned).await?);
            }
            if self.dry_run || !planned.refusals.is_empty() {
                return Ok(planned);
            }
            for ((request, named), (buckets, settings)) in requests.into_iter().zip(&mut planned.sources) {
                settings.items = self.promote(request, buckets, named).await?.items;
            }
            Ok(planned)
        })
    }

    /// By their source.
    async fn standbys(&self) -> Result<BTreeMap<String, Vec<String>>> {
        let names = if self.buckets.is_empty() { self.target.buckets().await? } else { self.buckets.clone() };
        let mut sources = self.target.sources(&names).await?;
        for source in sources.values_mut() {
            *source = source.trim_start_matches(PROMOTING).to_owned();
        }
        if let Some(name) = self.buckets.iter().find(|name| !sources.contains_key(*name)) {
            return Err(Kind::Invalid.because(format!("bucket {name} is not a standby at the target")));
        }
        if sources.is_empty() {
            return Err(Kind::Invalid.because("the target has no standby bucket"));
        }
        let meant =
            if self.buckets.is_empty() { self.meant_sources(&sources).await? } else { BTreeSet::new() };
        let mut groups = BTreeMap::<_, Vec<_>>::new();
        for (name, source) in
            sources.into_iter().filter(|(name, source)| names.contains(name) && !source.is_empty())
        {
            if meant.is_empty() || meant.contains(&source) {
                groups.entry(source).or_default().push(name);
            } else {
                self.observer.on_notice(&format!(
                    "bucket {name} mirrors another source, and stays a standby: --bucket {name} promotes it"
                ));
            }
        }
        Ok(groups)
    }

    /// The sources at the given address. Those of promoted buckets count too, so that repeating the command promotes no other.
    async fn meant_sources(&self, sources: &BTreeMap<String, String>) -> Result<BTreeSet<String>> {
        let mut all = BTreeSet::new();
        for (bucket, id) in sources {
            all.insert(if id.is_empty() {
                self.ledger(bucket).read::<Standing>().await?.source
            } else {
                id.clone()
            });
        }
        let mut meant = BTreeSet::new();
        for id in all {
            if Saved::read(self.target, &id).await?.is_from(self.source_address) {
                meant.insert(id);
            }
        }
        Ok(meant)
    }

    fn ledger<'b>(&'b self, bucket: &'b str) -> Ledger<'b> {
        Ledger { store: self.target, bucket }
    }
}

/// The settings that a promotion sends: those of a cluster, or what the mirror has read at an S3 store.
fn export_of(saved: &Saved, arrivals: &BTreeMap<String, Arrival>) -> String {
    if arrivals.is_empty() {
        return saved.json.clone();
    }
    let buckets = arrivals.iter().map(|(name, arrival)| (name.clone(), arrival.bucket.clone()));
    serde_json::to_string(&Export::of_s3(buckets.collect())).expect("it is text and numbers")
}
