//! One key's versions in the model, as `docs/undo.md` describes them.

use bytes::Bytes;
use holdfast_core::attribute::Attribute;
use holdfast_core::head::Head;
use holdfast_core::record::Object;
use holdfast_core::term::Version;
use holdfast_core::versions::{Lock, VersionId};

use super::model::hour_of;
use super::settings::{BOUND, Expiry, Hours, Settings, TAGS, TYPES, Versioning};
use crate::random::Random;

/// The least that a version is charged.
pub(super) const CHARGED_MIN: u64 = 1024;
pub(super) const CHUNK: usize = 1 << 20;

/// All that callers can see of a version. The default is a delete marker.
#[derive(Clone, PartialEq, Debug, Default)]
pub(super) struct Shown {
    /// The start of its hash. Empty: a marker.
    pub(super) hash: String,
    pub(super) size: u64,
    pub(super) content_type: String,
    pub(super) caption: String,
    pub(super) owner: Option<String>,
    pub(super) tags: Option<String>,
    pub(super) is_public: bool,
    /// The mode, and the last hour in which it holds.
    pub(super) retention: Option<(&'static str, u64)>,
    pub(super) is_held: bool,
    pub(super) is_null: bool,
    pub(super) hour: u64,
}

#[derive(Clone, Default)]
pub(super) struct Item {
    pub(super) shown: Shown,
    pub(super) body: Bytes,
    /// These two are the nodes' choice. The model learns them, and then they must stay.
    pub(super) id: Option<VersionId>,
    pub(super) version: Option<Version>,
    /// Names the file of a large body.
    pub(super) upload: u64,
    /// The same for successive versions with one file, which is charged once.
    run: u64,
    pub(super) is_first: bool,
    /// Its successor was removed.
    pub(super) is_open_ended: bool,
}

#[derive(Clone)]
pub(super) struct Stack {
    /// The oldest first.
    pub(super) items: Vec<Item>,
}

pub(super) fn short(hash: &[u8]) -> String {
    hex::encode(&hash[..4])
}

pub(super) fn hash_of(bytes: &[u8]) -> String {
    short(blake3::hash(bytes).as_bytes())
}

impl Shown {
    pub(super) fn of(object: &Object) -> Self {
        let (headers, lock) = (&object.headers, Lock::of(&object.headers));
        Self {
            hash: if object.is_marker() { String::new() } else { short(&object.hash) },
            size: object.size,
            content_type: object.content_type.clone(),
            caption: object.metadata.get("caption").cloned().unwrap_or_default(),
            owner: Attribute::OWNER.of(headers).map(str::to_owned),
            tags: Attribute::TAGS.of(headers).map(str::to_owned),
            is_public: object.is_public(),
            retention: lock.retention.map(|it| (it.mode.name(), hour_of(it.until_unix_ms))),
            is_held: lock.legal_hold == Some(true),
            is_null: VersionId::of(object) == VersionId::Null,
            hour: hour_of(object.modified_unix_ms),
        }
    }

    pub(super) fn head(&self) -> Head {
        let metadata = [("caption".to_owned(), self.caption.clone())].into();
        let mut head = Head { content_type: self.content_type.clone(), metadata, ..Head::default() };
        Attribute::TAGS.set(&mut head.headers, self.tags.as_deref());
        Attribute::ACL.set(&mut head.headers, self.is_public.then_some("public-read"));
        head
    }

    pub(super) fn is_marker(&self) -> bool {
        self.hash.is_empty()
    }

    /// Its retention, if that binds this caller now.
    pub(super) fn binding(&self, hour: u64, bypasses: bool) -> Option<(&'static str, u64)> {
        self.retention.filter(|(mode, last)| hour <= *last && !(bypasses && *mode == "governance"))
    }

    pub(super) fn is_locked(&self, hour: u64, bypasses: bool) -> bool {
        self.is_held || self.binding(hour, bypasses).is_some()
    }

    fn matches(&self, rule: &Expiry) -> bool {
        rule.tags.iter().all(|(name, value)| self.tags == Some(format!("{name}\t{value}")))
            && rule.larger_than.is_none_or(|bytes| self.size > bytes)
            && rule.smaller_than.is_none_or(|bytes| self.size < bytes && !self.is_marker())
    }
}

impl Item {
    /// Of a size around each boundary, unless one is given.
    pub(super) fn draw(size: Option<usize>, random: &mut Random) -> Self {
        let drawn =
            random.pick(&[0, 9, CHARGED_MIN, CHARGED_MIN + 1, BOUND - 1, BOUND, BOUND, BOUND + 1, 3 * BOUND]);
        let mut body = vec![0; size.unwrap_or(drawn as usize)];
        random.fill(&mut body);
        let shown = Shown {
            hash: hash_of(&body),
            size: body.len() as u64,
            content_type: TYPES[random.pick(&[0, 0, 0, 1, 2])].to_owned(),
            caption: random.below(1000).to_string(),
            tags: random.one_in(2).then(|| format!("age\t{}", random.pick(&TAGS))),
            is_public: random.one_in(3),
            ..Shown::default()
        };
        Self { shown, body: body.into(), upload: random.bits(), ..Self::default() }
    }

    /// Its contents, to be written as another version.
    pub(super) fn again(&self) -> Self {
        let shown = Shown { retention: None, is_held: false, is_null: false, hour: 0, ..self.shown.clone() };
        Self { shown, body: self.body.clone(), upload: self.upload, ..Self::default() }
    }

    pub(super) fn is_large(&self) -> bool {
        self.body.len() > CHUNK
    }
}

impl Stack {
    pub(super) const EMPTY: Self = Self { items: Vec::new() };

    pub(super) fn object(&self) -> Option<&Item> {
        self.items.last().filter(|item| !item.shown.is_marker())
    }

    /// The place of what an undelete would bring back.
    pub(super) fn deleted(&self) -> Option<usize> {
        self.items.iter().rposition(|item| !item.shown.is_marker()).filter(|_| self.object().is_none())
    }

    pub(super) fn shown(&self) -> Vec<&Shown> {
        self.items.iter().map(|item| &item.shown).collect()
    }

    pub(super) fn charged(&self) -> u64 {
        let is_repeated = |at: usize| at > 0 && self.items[at - 1].run == self.items[at].run;
        self.items
            .iter()
            .enumerate()
            .map(|(at, item)| if is_repeated(at) { 0 } else { item.shown.size }.max(CHARGED_MIN))
            .sum()
    }

    pub(super) fn write(&mut self, mut item: Item, settings: &Settings, hour: u64) {
        let shown = &mut item.shown;
        (shown.hour, shown.is_null, item.is_first) =
            (hour, settings.versioning != Versioning::Enabled, self.items.is_empty());
        let default = settings.lock.as_ref().and_then(|lock| Some((lock.mode?, hour + lock.retain?.0 - 1)));
        shown.retention = shown.retention.or(default).filter(|_| !shown.is_marker());
        item.run = self
            .items
            .last()
            .map_or(0, |last| last.run + u64::from(!item.is_large() || last.upload != item.upload));
        if let Some(at) = self.items.iter().position(|old| old.shown.is_null && item.shown.is_null) {
            self.take(at);
        }
        if settings.versioning != Versioning::Off || !item.shown.is_marker() {
            self.items.push(item);
        }
    }

    pub(super) fn remove(&mut self, at: usize) {
        let is_current = at + 1 == self.items.len();
        if !is_current || self.object().is_some() {
            self.take(at);
        }
        if is_current {
            self.cut(at);
        }
    }

    /// Leaves so many, of which the last becomes current.
    pub(super) fn cut(&mut self, length: usize) {
        self.items.truncate(length);
        self.items.last_mut().into_iter().for_each(|item| item.version = None);
    }

    /// Takes the next step of expiry, and answers whether there was one.
    pub(super) fn expire(&mut self, key: &str, settings: &Settings, hour: u64) -> bool {
        let (rules, count) = (settings.expiry_rules(key), self.items.len());
        let is_due = |at: usize, rule: &Expiry| {
            let shown = &self.items[at].shown;
            let is_aged = |age: Hours| {
                self.items.get(at + 1).map_or(shown.hour, |next| next.shown.hour) + age.0 <= hour
            };
            shown.matches(rule)
                && match count - at - 1 {
                    0 if shown.is_marker() => count == 1 && (rule.markers || rule.after.is_some_and(is_aged)),
                    0 => rule.after.is_some_and(is_aged) || rule.on.is_some_and(|date| date.0 <= hour),
                    newer => {
                        rule.versions_after.map_or(rule.keep_versions.is_some(), is_aged)
                            && newer > rule.keep_versions.unwrap_or(0)
                            && !shown.is_locked(hour, false)
                    }
                }
        };
        match (0..count).find(|at| rules.iter().any(|rule| is_due(*at, rule))) {
            Some(at) if at + 1 == count && self.object().is_some() => {
                self.write(Item::default(), settings, hour);
            }
            Some(at) => self.take(at),
            None => return false,
        }
        true
    }

    fn take(&mut self, at: usize) {
        self.items.remove(at);
        self.items[..at].last_mut().into_iter().for_each(|item| item.is_open_ended = true);
    }
}
