//! Checks generations against their checksums, and their bodies against their names. It changes nothing.

use std::collections::BTreeSet;

use crate::bodies::Bodies;
use crate::error::Error;
use crate::folder::Folder;
use crate::generation::{Generation, names, no_generation};
use crate::manifest::Earlier;
use crate::progress::{Meter, Observer};
use crate::scope::Scope;
use crate::sharing::SharingKind;

/// Beyond this many damaged bodies none are remembered, and each generation's are read again.
const DAMAGED_MAX: usize = 100_000;

/// The result of a verification.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Verified {
    /// The generations that can be restored.
    pub intact: Vec<String>,
    /// Those of which a file is missing or altered.
    pub damaged: Vec<String>,
    /// Bytes of bodies.
    pub read_bytes: u64,
}

/// Checks the objects of `scope` in the generation that is named, or in all. A body that stays the same from one generation to
/// the next is read once.
pub fn verify(
    folder: &Folder,
    scope: &Scope,
    name: Option<&str>,
    observer: &dyn Observer,
) -> Result<Verified, Error> {
    let meter = Meter::new(observer, None);
    let mut verifier = Verifier {
        bodies: Bodies::of(folder),
        scope,
        meter: &meter,
        checked: Vec::new(),
        damaged: BTreeSet::new(),
    };
    let mut verified = Verified::default();
    for name in names(folder, name)? {
        let is_intact = match Generation::open(folder, &name) {
            Ok(generation) if !generation.summary.scope.overlaps(scope) => continue,
            opened => opened.and_then(|generation| verifier.check(generation)),
        };
        match is_intact.inspect_err(|error| observer.on_failure(&error.to_string())) {
            Ok(true) => verified.intact.push(name),
            _ => verified.damaged.push(name),
        }
    }
    if verified.intact.is_empty() && verified.damaged.is_empty() {
        return Err(no_generation(folder, scope));
    }
    if meter.objects() == 0 && verified.damaged.is_empty() && !scope.as_str().is_empty() {
        return Err(Error::Usage(format!("the backup has no objects under {}", scope.as_str())));
    }
    Ok(Verified { read_bytes: meter.moved_bytes(), ..verified })
}

struct Verifier<'a> {
    bodies: Bodies,
    scope: &'a Scope,
    meter: &'a Meter<'a>,
    /// Generations whose bodies have all been read.
    checked: Vec<Generation>,
    damaged: BTreeSet<[u8; 32]>,
}

impl Verifier<'_> {
    /// Whether its bodies are intact. Errors if its own files are not.
    fn check(&mut self, generation: Generation) -> Result<bool, Error> {
        generation.settings()?;
        for kind in SharingKind::ALL {
            generation.sharing(kind)?;
        }
        generation.check_manifest()?;
        let observer = self.meter.observer;
        if let failed @ 1.. = generation.summary.failed {
            observer.on_warning(&format!(
                "generation {} lacks {failed} objects that its backup could not read",
                generation.name
            ));
        }
        let before =
            self.checked.iter().rfind(|before| before.summary.scope.covers(&generation.summary.scope));
        let (mut earlier, mut is_intact) =
            (before.map(Generation::entries).transpose()?.map(Earlier::new).unwrap_or_default(), true);
        for entry in generation.entries()? {
            let entry = entry?;
            if !self.scope.contains(&entry.bucket, &entry.key) {
                continue;
            }
            if self.damaged.contains(entry.blake3.as_bytes()) {
                is_intact = false;
            } else if !(earlier.has_body_of(&entry) && self.damaged.len() < DAMAGED_MAX)
                && let Err(error) = self
                    .bodies
                    .check_size(&entry)
                    .and_then(|()| self.bodies.check_hash(&entry.blake3, |bytes| self.meter.on_bytes(bytes)))
            {
                observer.on_failure(&format!("{}: {error}", entry.name()));
                is_intact = false;
                self.damaged.extend((self.damaged.len() < DAMAGED_MAX).then_some(*entry.blake3.as_bytes()));
            }
            self.meter.on_object();
        }
        self.checked.push(generation);
        Ok(is_intact)
    }
}
