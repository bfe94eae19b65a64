//! Finds where the cluster went back in time or was replaced, among the generations up to the restored one.

use std::rc::Rc;

use crate::archive::{Archive, Sibling};
use crate::error::Error;
use crate::later::Settings;

/// Two consecutive generations of a whole cluster, of which the second may not continue the first.
pub(crate) struct Break {
    pub(crate) before: Rc<Intact>,
    pub(crate) after: Rc<Intact>,
}

/// A generation whose settings can be read.
pub(crate) struct Intact {
    pub(crate) name: String,
    pub(crate) era: Option<u64>,
    pub(crate) settings: Settings,
}

#[derive(Default)]
pub(crate) struct Breaks {
    pub(crate) found: Vec<Break>,
    /// The name and the error of a damaged generation that may be the last one before a break.
    pub(crate) damaged: Option<(String, Error)>,
}

impl Breaks {
    /// Between two generations of one era there is no break. Anywhere else after the first era has begun, there may be one.
    pub(crate) fn find(archive: &dyn Archive) -> Result<Self, Error> {
        let own = Settings::parse(&archive.settings()?)?;
        let mut breaks = Self::default();
        // These count unless the next generation with an era continues the last one.
        let mut possible = Vec::new();
        let mut damaged = Vec::new();
        let mut last_era = None;
        let mut previous = None;
        for Sibling { name, era, settings, .. } in archive.so_far()?.filter(|it| it.is_whole) {
            let settings = match settings.and_then(|json| Settings::parse(&json)) {
                Ok(settings) if settings.first_data_key_id() == own.first_data_key_id() => settings,
                Ok(_) => continue,
                Err(error) => {
                    damaged.push((era, (name, error)));
                    continue;
                }
            };
            let is_restored = name == archive.name();
            let after = Rc::new(Intact { name, era, settings });
            if last_era.is_none() {
                possible.clear();
            }
            possible.extend(previous.replace(after.clone()).map(|before| Break { before, after }));
            let continues = match era {
                Some(era) => era == last_era.unwrap_or(0),
                None if is_restored => last_era.is_none(),
                None => continue,
            };
            let lost = damaged.drain(..).rfind(|(own, _)| !continues && (own.is_none() || *own != era));
            breaks.damaged = lost.map(|(_, lost)| lost).or(breaks.damaged);
            breaks.found.extend(possible.drain(..).filter(|_| !continues));
            last_era = era;
        }
        Ok(breaks)
    }
}
