//! When a stored delegation follows its files to a new path.
//!
//! A folder is renamed file by file, and its client may die at any point. A delegation that moved first would open whatever is later
//! put at the new path, and one that moved last would open the next folder of the old name. So before any file moves, its row notes a
//! [`Departure`]. A reader of that row compares it with the two paths, and opens only a path that is proven to hold the shared files.

use alloc::string::String;
use alloc::vec::Vec;

use super::{Action, Backing, BucketPolicy, Caller, Delegation, Verb, decide};
use crate::attribute::Attribute;
use crate::record::Object;
use crate::term::Version;

/// The files that a departure remembers.
pub const WITNESSES_MAX: usize = 32;
/// A folder's first files are moved or deleted last. So these witnesses prove until the end that the old path is the same folder, and
/// the other witnesses are the first to arrive.
pub const FILES_HELD_BACK: usize = WITNESSES_MAX / 2;

/// A rename's request to move one delegation.
#[derive(Clone, Copy, Debug)]
pub struct Move<'a> {
    /// The bucket's present settings.
    pub policy: &'a BucketPolicy,
    /// The delegation as it is stored.
    pub old: &'a Delegation,
    /// The delegation as its maker would make it at the new path.
    pub new: &'a Delegation,
    /// The maker, spelled as an object's owner.
    pub maker: &'a str,
    /// The caller who renames the folder.
    pub mover: &'a Caller,
    /// The mover, spelled as an object's owner.
    pub mover_as_owner: Option<&'a str>,
}

/// One file at a path.
#[derive(Clone, Debug)]
pub struct File {
    /// The key without the path.
    pub name: String,
    /// The current version.
    pub version: Version,
    /// The head.
    pub object: Object,
}

/// The first files at a path, in key order.
#[derive(Clone, Debug, Default)]
pub struct Files {
    /// The files.
    pub listed: Vec<File>,
    /// Further files may follow.
    pub has_more: bool,
}

/// The files that a delegation covered when a rename began.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Departure {
    /// The first [`WITNESSES_MAX`] files.
    pub witnesses: Vec<Witness>,
    /// If there were more files: a time by which they had been written.
    pub others_unix_ms: Option<u64>,
}

/// One file, as a row remembers it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Witness {
    /// As in [`File`].
    pub name: String,
    /// A fingerprint of its name and body.
    pub content: u64,
    /// A fingerprint of its name and version.
    pub version: u64,
}

/// How a file at the new path is recognized.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Likeness {
    /// A running rename has just moved it, perhaps after an edit.
    Name,
    /// Any time may have passed, and another file may have the name.
    Content,
}

impl Move<'_> {
    /// Whether the delegation may follow these files. Otherwise it ends.
    pub fn is_allowed(&self, files: &Files) -> bool {
        let Self { policy, old, new, maker, mover, mover_as_owner } = *self;
        // The rules of the new path must not revive access that was withdrawn at the old one.
        let still_works = files.are_within(old, old.backing(policy), Some(maker));
        let is_within_maker = files.are_within(new, new.backing(policy), Some(maker));
        // Otherwise a recipient could point a delegation at files that only its maker may reach.
        let is_within_mover = files.are_within(new, new.held_by(policy, mover), mover_as_owner);
        still_works && is_within_maker && is_within_mover && self.keeps_limits()
    }

    /// Whether the move lifts none of the mover's limits on types, sizes and quotas. Somebody else's grant may stay wider than the
    /// mover's rule while it stays under that rule, as an administrator's grant in a user's folder does.
    fn keeps_limits(&self) -> bool {
        let rule_at = |delegation: &Delegation| {
            let create = Action::new(&delegation.bucket, delegation.path.as_str(), Verb::Create);
            decide(self.policy, self.mover, &create).map(|permit| (permit.rule, permit.is_lent))
        };
        let stays_under_rule = rule_at(self.old) == rule_at(self.new);
        let is_for_others = !self.old.is_for(self.policy, self.mover);
        stays_under_rule && is_for_others || self.new.is_within_limits_of(self.policy, self.mover)
    }
}

impl File {
    /// Whether a rename may replace `other` with this file without losing anything.
    pub fn has_copy_in(&self, other: &Self) -> bool {
        self.name == other.name
            && self.object.hash == other.object.hash
            && self.object.content_type == other.object.content_type
            && self.object.metadata == other.object.metadata
    }

    fn witness(&self) -> Witness {
        let fingerprint = |detail: &[u8]| {
            let hash =
                blake3::Hasher::new().update(self.name.as_bytes()).update(b"\0").update(detail).finalize();
            u64::from_be_bytes(*hash.as_bytes().first_chunk().expect("a hash is longer"))
        };
        Witness {
            name: self.name.clone(),
            content: fingerprint(&self.object.hash),
            version: fingerprint(self.version.to_text().as_bytes()),
        }
    }
}

impl Files {
    /// A file of `target` that is not known to be a copy of one of these. A moved delegation would expose it.
    pub fn stranger_in<'a>(&self, target: &'a Self) -> Option<&'a File> {
        let is_stranger = |file: &&File| !self.listed.iter().any(|own| own.has_copy_in(file));
        target.listed.iter().find(is_stranger).or(target.listed.last().filter(|_| target.has_more))
    }

    /// Whether `owner`, whose rights reach so far, could make the delegation for these files once they have moved.
    fn are_within(&self, delegation: &Delegation, backing: Backing, owner: Option<&str>) -> bool {
        if delegation.path.is_folder() {
            return backing == Backing::All;
        }
        let Some(file) = self.listed.first() else { return false };
        // A moved file has a new version.
        let keeps_pin = delegation.pin.view.version.is_none()
            && delegation.pin.hash.is_none_or(|hash| hash == file.object.hash);
        keeps_pin
            && (backing == Backing::All
                || backing == Backing::OwnObjects && self.not_owned_by(owner).is_none())
    }

    /// The first listed file that does not have this owner.
    pub fn not_owned_by(&self, owner: Option<&str>) -> Option<&File> {
        self.listed.iter().find(|file| owner.is_none() || Attribute::OWNER.of(&file.object.headers) != owner)
    }
}

impl Departure {
    /// Remembers the files at the old path.
    pub fn new(source: &Files, now_unix_ms: u64) -> Self {
        let has_others = source.has_more || source.listed.len() > WITNESSES_MAX;
        let written = source.listed.iter().map(|file| file.object.modified_unix_ms);
        Self {
            witnesses: source.listed.iter().take(WITNESSES_MAX).map(File::witness).collect(),
            others_unix_ms: has_others.then(|| written.fold(now_unix_ms, u64::max)),
        }
    }

    /// Whether the new path holds exactly these files, and the old path has none of their names. A move then opens nothing new.
    pub fn is_complete(&self, source: &Files, target: &Files) -> bool {
        let knows_all = !self.witnesses.is_empty()
            && self.others_unix_ms.is_none()
            && !source.has_more
            && !target.has_more;
        let is_witness = |file: &File| self.witnesses.iter().any(|own| own.name == file.name);
        let arrived = target.listed.iter().map(|file| file.witness().content);
        knows_all
            && !source.listed.iter().any(is_witness)
            && arrived.eq(self.witnesses.iter().map(|own| own.content))
    }

    /// Whether no witness is unchanged at the old path. Only a version proves that: an undeleted file has its content and date again.
    pub fn has_left(&self, source: &Files) -> bool {
        !source.listed.iter().any(|file| self.witnesses.contains(&file.witness()))
    }

    /// A file at the old path that was not there at the departure. It may belong to a later folder of that name.
    pub fn newcomer_in<'a>(&self, source: &'a Files) -> Option<&'a File> {
        let is_witness = |file: &File| self.witnesses.iter().any(|witness| witness.name == file.name);
        let is_earlier =
            |file: &File| self.others_unix_ms.is_some_and(|unix_ms| file.object.modified_unix_ms <= unix_ms);
        source.listed.iter().find(|file| !is_witness(file) && !is_earlier(file))
    }

    /// Whether one of its files has moved. From then on the new path is a part of the shared folder.
    pub fn has_arrived(&self, source: &Files, target: &Files, likeness: Likeness) -> bool {
        let staying = Vec::from_iter(source.listed.iter().map(File::witness));
        let arrived = Vec::from_iter(target.listed.iter().map(File::witness));
        self.witnesses.iter().filter(|witness| !staying.contains(witness)).any(|witness| {
            arrived.iter().any(|file| match likeness {
                Likeness::Name => file.name == witness.name,
                Likeness::Content => file.content == witness.content,
            })
        })
    }
}
