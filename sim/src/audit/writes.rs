//! Generators of the calls that write or delete a key's current object.

use holdfast_core::condition::Condition;
use holdfast_core::error::Error;
use holdfast_core::record::Record;
use holdfast_core::term::Version;
use holdfast_core::versions::Lock;
use holdfast_proto::convert::condition_to_wire;
use holdfast_proto::v1;
use node::objects::{CopyObject, NewBody, OutcomeAnswer, Trailer, object_of};

use super::model::{Growth, Model, Name, Refusal};
use super::rights::Role;
use super::settings::Versioning;
use super::stack::{Item, Shown, short};
use super::turn::Turn;
use super::{BUCKETS, Checked, KEYS, versions};

/// A new object of the caller.
pub(super) fn new_item(turn: &mut Turn<'_>, size: Option<usize>) -> Item {
    let mut item = Item::draw(size, &mut turn.random);
    item.shown.owner = turn.audit.model.owner(turn.who.role);
    item
}

/// Compares the answer of a write. The version that it names must be the object's from now on.
pub(super) fn written(
    turn: &mut Turn<'_>,
    inputs: impl std::fmt::Debug,
    expected: Result<String, Refusal>,
    real: Result<Record, Error>,
) -> Checked {
    if let (Ok(record), Some(item)) = (&real, turn.audit.model.stack_mut(turn.name).items.last_mut()) {
        item.version = Some(record.version);
    }
    turn.expect(inputs, expected, real.and_then(|record| Ok(short(&object_of(&record)?.hash))))
}

pub(super) async fn put(turn: &mut Turn<'_>) -> Checked {
    let (who, name, condition, mut item) = (turn.who, turn.name, turn.condition(), new_item(turn, None));
    let is_locked = turn.random.one_in(if turn.audit.model.settings(name.0).lock.is_some() { 5 } else { 40 });
    if is_locked {
        (item.shown.retention, item.shown.is_held) = (versions::retention(turn), turn.random.one_in(3));
    }
    let model = &mut turn.audit.model;
    let may_lock =
        if is_locked { versions::check_lock(model, (who, name), &["create", "replace"]) } else { Ok(()) };
    let expected = may_lock
        .map_err(|_| Refusal::Any)
        .and_then(|()| model.write((who, name), condition, item.clone(), Growth::Body));
    let real = ask!(turn, Write, [item], |s| {
        let mut put = s.put(name, condition, &item.shown);
        if is_locked {
            let lock = Lock {
                retention: item.shown.retention.map(versions::dated),
                legal_hold: Some(item.shown.is_held),
            };
            s.api.versions(&s.context).lock_new(&put.name, &mut put.head, lock).await?;
        }
        s.api.put_body(&s.context, put, NewBody::Whole(item.body), &Trailer::default).await
    });
    written(turn, (condition, item.shown), expected, real)
}

pub(super) async fn delete(turn: &mut Turn<'_>) -> Checked {
    let (who, name, condition) = (turn.who, turn.name, turn.condition());
    let expected = turn.audit.model.delete((who, name), condition);
    if !turn.audit.is_calm || !turn.random.one_in(3) {
        let real = ask!(turn, Write, [], |s| s
            .api
            .delete(&s.context, name.real(), Some(s.op), condition, s.retry)
            .await);
        return turn.expect(condition, expected, real.map(|deleted| deleted.found));
    }
    let model = &mut turn.audit.model;
    let has_versions = model.settings(name.0).versioning != Versioning::Off;
    let marks_absent =
        matches!(who.role, Role::Admin | Role::Key(_)) && model.rights(who, name).to_all("purge").is_ok();
    if expected == Ok(false) && marks_absent {
        model.push(name, Item::default());
    }
    let real = ask!(turn, Step, [], |s| s.api.mark_deleted(&s.context, name.real(), condition).await);
    turn.expect(
        ("as S3", condition),
        expected.map(|found| has_versions && (found || marks_absent)),
        real.map(|marker| marker.is_some()),
    )
}

pub(super) async fn copy(turn: &mut Turn<'_>) -> Checked {
    transfer(turn, false).await
}

pub(super) async fn rename(turn: &mut Turn<'_>) -> Checked {
    transfer(turn, true).await
}

async fn transfer(turn: &mut Turn<'_>, moves: bool) -> Checked {
    let from = turn.name;
    let to = Name(
        BUCKETS[usize::from(turn.random.one_in(5))],
        KEYS[turn.random.index(turn.audit.keys + 1) % KEYS.len()],
    );
    let mut versions = turn.audit.model.stack(from).items.iter().filter_map(|item| item.version);
    let version = if turn.random.one_in(8) { versions.next() } else { versions.next_back() }
        .filter(|_| moves || turn.random.one_in(2));
    if to == from || moves && version.is_none() {
        return Ok(());
    }
    turn.name = to;
    Transfer { from, to, version, condition: turn.condition(), moves }.perform(turn).await
}

/// A copy or a rename of one object.
pub(super) struct Transfer {
    pub(super) from: Name,
    pub(super) to: Name,
    /// The version that the source must have.
    pub(super) version: Option<Version>,
    pub(super) condition: Condition,
    pub(super) moves: bool,
}

impl Transfer {
    pub(super) async fn perform(self, turn: &mut Turn<'_>) -> Checked {
        let Self { from, to, version, condition, moves } = self;
        let who = turn.who;
        let upload = turn.random.bits();
        turn.name = to;
        let predict = |model: &mut Model| {
            let rights = model.rights(who, from);
            let grants = [rights.to("read")?, if moves { rights.to("delete")? } else { Default::default() }];
            model.rights(who, to).to_any(&["create", "replace"])?;
            let mut item = model.stack(from).object().ok_or(Refusal::NotFound)?.again();
            grants.iter().try_for_each(|grant| grant.covers(&item.shown))?;
            model.check_condition(from, version.map_or(Condition::Always, Condition::IfVersion))?;
            item.shown.is_public &= moves && from.0 == to.0;
            item.shown.tags.take_if(|_| !matches!(who.role, Role::User(_)) && !rights.is_in_scope("read"));
            item.upload = upload;
            if !moves {
                item.shown.owner = model.owner(who.role);
                return model.write((who, to), condition, item, Growth::Body);
            }
            model
                .write((who, to), condition, item, Growth::Moved(from))
                .inspect(|_| model.push(from, Item::default()))
        };
        turn.audit.model.touched.insert(from);
        let expected = predict(&mut turn.audit.model);
        let real = ask!(turn, Write, [], |s| {
            let mut request = v1::CopyRequest {
                bucket: to.0.into(),
                key: to.1.into(),
                op_id: s.request_id(),
                ..Default::default()
            };
            let source = request.from.insert(Default::default());
            (source.bucket, source.key) = (from.0.into(), from.1.into());
            request.from_version = version.map(|version| version.to_text()).unwrap_or_default();
            request.condition = condition_to_wire(condition);
            let copy = CopyObject::from_wire(&request, s.retry)?;
            if moves { s.api.rename(&s.context, copy).await } else { s.api.copy(&s.context, copy).await }
        });
        written(turn, (from, version, condition), expected, real)
    }
}

pub(super) async fn edit_head(turn: &mut Turn<'_>) -> Checked {
    let (who, name, condition, with_tags) = (turn.who, turn.name, turn.condition(), turn.random.one_in(3));
    let new = new_item(turn, None).shown;
    let new = if with_tags { new } else { Shown { tags: None, is_public: false, ..new } };
    let predict = |model: &mut Model| {
        let rights = model.rights(who, name);
        let read = rights.to("replace").and(rights.to("read"))?;
        let mut item = model.stack(name).object().ok_or(Refusal::NotFound)?.again();
        read.covers(&item.shown).and(model.check_condition(name, condition))?;
        (item.shown.content_type, item.shown.caption) = (new.content_type.clone(), new.caption.clone());
        if with_tags {
            (item.shown.tags, item.shown.is_public) = (new.tags.clone(), new.is_public);
        }
        let growth = match model.settings(name.0).versioning {
            Versioning::Off => Growth::Nothing,
            _ if item.is_large() => Growth::Head,
            _ => Growth::Body,
        };
        model.write((who, name), Condition::IfPresent, item, growth)
    };
    let expected = predict(&mut turn.audit.model);
    let real = ask!(turn, Write, [new], |s| match (with_tags, s.put(name, condition, &new)) {
        (true, put) => s.api.replace_head(&s.context, put).await,
        (false, put) => s.api.edit_head(&s.context, put).await,
    });
    written(turn, (condition, with_tags, new), expected, real)
}

/// The two checks before an upload agree with the put.
pub(super) async fn check_put(turn: &mut Turn<'_>) -> Checked {
    let (who, name, condition) = (turn.who, turn.name, turn.condition());
    let expected =
        turn.audit.model.admit((who, name), condition, &Shown::default(), Growth::Nothing).flatten();
    let real = ask!(turn, Step, [], |s| s.api.check_condition(&s.context, &name.real(), condition).await);
    turn.expect(condition, expected, real)?;
    let size = 2 * super::stack::CHARGED_MIN as usize + turn.random.index(2);
    let (new, condition) =
        (new_item(turn, Some(size)).shown, turn.random.pick(&[Condition::IfAbsent, Condition::IfPresent]));
    let expected = turn.audit.model.admit((who, name), condition, &new, Growth::Body).map(drop);
    let real = ask!(turn, Step, [new], |s| {
        let put = node::objects::StreamedPut::new(name.real(), condition, new.head());
        s.api.check_put(&s.context, &put, new.size).await
    });
    turn.expect((condition, new), expected, real)
}

/// A put, and what became of its op id.
pub(super) async fn outcome(turn: &mut Turn<'_>) -> Checked {
    let (who, name) = (turn.who, turn.name);
    let version = |turn: &Turn<'_>| turn.audit.model.stack(name).object().and_then(|item| item.version);
    let before = version(turn);
    put(turn).await?;
    let (op, committed) = (turn.op, version(turn).filter(|now| Some(*now) != before));
    let allowed = turn.audit.model.rights(who, name).to_any(&["create", "replace", "delete"]);
    let real = ask!(turn, Step, [], |s| s.api.outcome(&s.context, name.real(), op).await);
    turn.expect(op, allowed.map(|()| committed.map_or(OutcomeAnswer::Fenced, OutcomeAnswer::Committed)), real)
}
