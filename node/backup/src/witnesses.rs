//! What all generations of a folder show of the credentials, and of each bucket of the restored one. The last generation of each
//! history may hold withdrawals that no other knows of.

use std::collections::BTreeMap;
use std::rc::Rc;

use serde_json::Value;

use crate::archive::{Archive, Sibling};
use crate::error::Error;
use crate::later::Settings;
use crate::timeline::Timeline;

/// One generation.
pub(crate) struct Witness {
    pub(crate) name: String,
    era: Option<u64>,
    /// It is from after the restored generation.
    is_later: bool,
    /// It has an unrelated data key.
    is_foreign: bool,
    has_objects: bool,
    pub(crate) settings: Result<Settings, Error>,
}

#[derive(Default)]
pub(crate) struct Witnesses {
    /// The generations of the whole cluster, apart from foreign ones.
    whole: Timeline<Rc<Witness>>,
    /// The whole generations that are neither foreign, damaged nor blank.
    pub(crate) intact: Timeline<Rc<Witness>>,
    /// By the bucket's name, and whether they are foreign. An intact one that lacks the bucket shows it as deleted.
    pub(crate) buckets: BTreeMap<(String, bool), Timeline<Rc<Witness>>>,
}

impl Witnesses {
    pub(crate) fn read(archive: &dyn Archive) -> Result<Self, Error> {
        let own = Settings::parse(&archive.settings()?)?;
        let mut witnesses = Self::default();
        let mut has_begun = false;
        let all = archive.so_far()?.map(|it| (it, false)).chain(archive.later()?.map(|it| (it, true)));
        for (Sibling { name, scope, era, has_objects, settings }, is_later) in all {
            let settings = settings.and_then(|json| Settings::parse(&json));
            let is_foreign =
                settings.as_ref().is_ok_and(|it| it.first_data_key_id() != own.first_data_key_id());
            // A cluster that the restored one has replaced for good says nothing of its settings.
            has_begun |= !is_foreign;
            if !has_begun {
                continue;
            }
            let witness = Rc::new(Witness { name, era, is_later, is_foreign, has_objects, settings });
            let only_bucket = scope.parts().0;
            if only_bucket.is_empty() && !is_foreign {
                witnesses.add_whole(&witness);
            }
            for (name, bucket) in own.buckets.iter().filter(|(name, _)| ["", name].contains(&only_bucket)) {
                let timeline = witnesses.buckets.entry((name.clone(), is_foreign)).or_default();
                let continues = era.is_some() && timeline.last().is_some_and(|last| last.era == era);
                if witness.knows_of(name, bucket, continues) {
                    timeline.push(era, witness.clone());
                }
            }
        }
        Ok(witnesses)
    }

    fn add_whole(&mut self, witness: &Rc<Witness>) {
        self.whole.push(witness.era, witness.clone());
        let Some(settings) = witness.settings.as_ref().ok().filter(|it| !it.is_blank()) else { return };
        // This also shows a rollback between generations without a mark.
        let previous = self.intact.last().and_then(|it| it.settings.as_ref().ok());
        if previous.is_some_and(|previous| settings.lacks_revocation_of(previous)) {
            self.intact.cut();
            self.buckets.values_mut().for_each(Timeline::cut);
        }
        self.intact.push(witness.era, witness.clone());
    }

    /// Why the credentials are unknown, if a damaged generation may be the last one before a break.
    pub(crate) fn doubt(&self) -> Option<String> {
        self.whole.breaks().find_map(|at| {
            let error = at.before.settings.as_ref().err()?;
            Some(format!(
                "{error}, and the cluster may have gone back in time after generation {}",
                at.before.name
            ))
        })
    }
}

impl Witness {
    pub(crate) fn bucket(&self, name: &str) -> Option<&Value> {
        self.settings.as_ref().ok()?.buckets.get(name)
    }

    /// Whether it has the `restored` bucket, or may have deleted it. `continues`: an earlier generation of its era knows of it.
    fn knows_of(&self, name: &str, restored: &Value, continues: bool) -> bool {
        let Ok(settings) = &self.settings else { return true };
        if settings.buckets.contains_key(name) {
            return true;
        }
        if !self.is_later && restored["created_unix_ms"].as_u64() >= settings.exported_unix_ms() {
            return false;
        }
        // A replacement cluster that is not restored yet has deleted nothing.
        let may_be_new = self.era != Some(0) && !self.has_objects && settings.is_blank();
        continues || !(self.is_foreign || may_be_new)
    }
}
