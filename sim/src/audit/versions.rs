//! Generators of the calls that restore, purge, lock and rewind versions.

use holdfast_core::condition::Condition;
use holdfast_core::versions::{Edit, Retention, VersionId};
use holdfast_proto::v1;
use node::objects::Extent;

use super::model::{Growth, Model, Name, Refusal, unix_ms};
use super::rights::{Role, Who};
use super::settings::Versioning;
use super::stack::{Item, Shown};
use super::turn::Turn;
use super::writes::written;
use super::{Checked, PREFIXES};

/// Mostly of one of the key's versions, else of none or of another key's.
pub(super) fn some_id(turn: &mut Turn<'_>) -> VersionId {
    let (model, random) = (&turn.audit.model, &mut turn.random);
    let own = &model.stack(turn.name).items;
    let item = match random.below(10) {
        0 => model.stacks.values().flat_map(|stack| &stack.items).nth(random.index(8)),
        1..4 => own.last(),
        _ => own.get(random.index(own.len().max(1))),
    };
    item.and_then(|item| item.id).unwrap_or_default()
}

pub(super) fn retention(turn: &mut Turn<'_>) -> Option<(&'static str, u64)> {
    let random = &mut turn.random;
    (!random.one_in(4))
        .then(|| (random.pick(&["governance", "compliance"]), turn.audit.model.hour + random.below(2)))
}

/// Later in its hour than a default retention ends.
pub(super) fn dated((mode, hour): (&str, u64)) -> Retention {
    Retention::new(mode.parse().expect("it is a mode"), unix_ms(hour, 55))
}

pub(super) fn check_lock(model: &Model, (who, name): (Who, Name), verbs: &[&str]) -> Result<(), Refusal> {
    Refusal::Denied.unless(verbs.iter().any(|verb| model.rights(who, name).is_in_scope(verb)))?;
    Refusal::Invalid.unless(model.settings(name.0).lock.is_some())
}

/// Whether to ask for a bypass, which only an administrator gets.
fn bypass(turn: &mut Turn<'_>) -> (bool, Result<(), Refusal>) {
    let is_admin = turn.who.role == Role::Admin;
    let bypasses = turn.random.one_in(if is_admin { 2 } else { 12 });
    (bypasses, Refusal::Denied.unless(is_admin || !bypasses))
}

pub(super) async fn restore(turn: &mut Turn<'_>) -> Checked {
    let (who, name, id, condition) = (turn.who, turn.name, some_id(turn), turn.condition());
    let is_s3 = turn.audit.is_calm && turn.random.one_in(3);
    let predict = |model: &mut Model| {
        Refusal::Denied.unless(is_s3 || model.rights(who, name).to_any(&["create", "replace"]).is_ok())?;
        let item = model.stack(name).items[model.find(who, name, Some(id))?].again();
        Refusal::Invalid.unless(
            !item.shown.is_marker() && (is_s3 || model.settings(name.0).versioning == Versioning::Enabled),
        )?;
        model.write((who, name), condition, item, Growth::Body)
    };
    let expected = predict(&mut turn.audit.model);
    let real = match is_s3 {
        true => ask!(turn, Step, [], |s| s
            .api
            .versions(&s.context)
            .copy_version(&name.real(), id, condition, |head| head)
            .await),
        false => ask!(turn, Write, [], |s| s
            .api
            .versions(&s.context)
            .restore(&s.operation(name), id, condition)
            .await),
    };
    written(turn, (id, condition, is_s3), expected, real)
}

pub(super) async fn undelete(turn: &mut Turn<'_>) -> Checked {
    let deleted =
        turn.audit.model.stacks.iter().find(|(_, stack)| stack.deleted().is_some() && !turn.random.one_in(4));
    turn.name = deleted.map_or(turn.name, |(name, _)| *name);
    let (who, name) = (turn.who, turn.name);
    let predict = |model: &mut Model| {
        let rights = model.rights(who, name);
        let (history, stack) = (rights.to("create").and(rights.to("history"))?, model.stack_mut(name));
        Refusal::Condition.unless(stack.object().is_none())?;
        let at = stack.deleted().ok_or(Refusal::NotFound)?;
        history.covers(&stack.items[at].shown)?;
        stack.cut(at + 1);
        Ok(stack.items[at].shown.hash.clone())
    };
    let expected = predict(&mut turn.audit.model);
    let real = ask!(turn, Write, [], |s| s.api.versions(&s.context).undelete(&s.operation(name)).await);
    written(turn, (), expected, real)
}

pub(super) async fn purge_version(turn: &mut Turn<'_>) -> Checked {
    let (who, name, id, (bypasses, may_bypass)) = (turn.who, turn.name, some_id(turn), bypass(turn));
    let predict = |model: &mut Model| {
        let (rights, hour) = (model.rights(who, name), model.hour);
        let (purge, delete, (), stack) =
            (rights.to("purge")?, rights.to("delete"), may_bypass?, model.stack_mut(name));
        let at = stack.items.iter().position(|item| item.id == Some(id)).ok_or(Refusal::NotFound)?;
        let shown = &stack.items[at].shown;
        purge.covers(shown).and(Refusal::Denied.unless(!shown.is_locked(hour, bypasses)))?;
        if stack.object().is_some_and(|object| object.id == Some(id)) {
            delete?.covers(shown)?;
        }
        stack.remove(at);
        Ok(())
    };
    let expected = predict(&mut turn.audit.model);
    let real = ask!(turn, Write, [], |s| s
        .api
        .versions(&s.context)
        .purge_version(&s.operation(name), id, bypasses)
        .await);
    turn.expect((id, bypasses), expected, real.map(drop))
}

pub(super) async fn purge(turn: &mut Turn<'_>) -> Checked {
    let (who, name, (bypasses, may_bypass)) = (turn.who, turn.name, bypass(turn));
    let extent = turn.random.pick(&[Extent::Old, Extent::Trash, Extent::All]);
    let predict = |model: &mut Model| {
        let (rights, hour, ()) = (model.rights(who, name), model.hour, may_bypass?);
        let grants = [
            rights.to("purge")?,
            if extent == Extent::All { rights.to("delete")? } else { Default::default() },
        ];
        let stack = model.stack_mut(name);
        Refusal::Condition.unless(extent != Extent::Trash || stack.object().is_none())?;
        let count = stack.items.len() - usize::from(extent == Extent::Old && stack.object().is_some());
        for Item { shown, .. } in stack.items[..count].iter().filter(|item| !item.shown.is_marker()) {
            grants.iter().try_for_each(|grant| grant.covers(shown))?;
            Refusal::Denied.unless(!shown.is_locked(hour, bypasses))?;
        }
        stack.items.drain(..count);
        Ok(())
    };
    let expected = predict(&mut turn.audit.model);
    let real = ask!(turn, Write, [], |s| s
        .api
        .versions(&s.context)
        .purge(&s.operation(name), extent, bypasses)
        .await);
    turn.expect((extent, bypasses), expected, real.map(drop))
}

pub(super) async fn edit_version(turn: &mut Turn<'_>) -> Checked {
    let (who, name, (bypasses, may_bypass)) = (turn.who, turn.name, bypass(turn));
    let id = some_id(turn);
    let (id, until, new) = (
        (!turn.random.one_in(4)).then_some(id),
        retention(turn),
        Item::draw(Some(0), &mut turn.random).shown,
    );
    let mut edit = Edit { bypasses_governance: bypasses, ..Edit::default() };
    match turn.random.below(if turn.audit.model.settings(name.0).lock.is_some() { 12 } else { 6 }) {
        0..3 => edit.tags = Some(new.tags.clone().unwrap_or_default()),
        3 | 4 => edit.is_public = Some(turn.random.one_in(2)),
        5..8 => edit.legal_hold = Some(turn.random.one_in(2)),
        _ => edit.retention = Some(until.map(dated)),
    }
    let predict = |model: &mut Model| {
        let (replace, hour) = (model.rights(who, name).to("replace")?, model.hour);
        if edit.retention.is_some() || edit.legal_hold.is_some() {
            check_lock(model, (who, name), &["replace"])?;
        }
        let (at, stack) = (may_bypass.and(model.find(who, name, id))?, model.stack_mut(name));
        let shown = &mut stack.items[at].shown;
        Refusal::Invalid.unless(!shown.is_marker()).and(replace.covers(shown))?;
        Refusal::Denied
            .unless(who.role == Role::Admin || !shown.is_held || edit.legal_hold != Some(false))?;
        if edit.retention.is_some() {
            let extends = |(mode, last)| until.is_some_and(|new| new.0 == mode && new.1 >= last);
            Refusal::Denied.unless(shown.binding(hour, bypasses).is_none_or(extends))?;
            shown.retention = until;
        }
        shown.tags = if edit.tags.is_some() { new.tags.clone() } else { shown.tags.take() };
        (shown.is_public, shown.is_held) =
            (edit.is_public.unwrap_or(shown.is_public), edit.legal_hold.unwrap_or(shown.is_held));
        if at + 1 == stack.items.len() {
            stack.cut(at + 1);
        }
        Ok(stack.items[at].shown.clone())
    };
    let expected = predict(&mut turn.audit.model);
    let real =
        ask!(turn, Write, [edit], |s| s.api.versions(&s.context).edit(&s.operation(name), id, &edit).await);
    turn.expect((id, edit), expected, real.map(|entry| Shown::of(&entry.object)))
}

/// To the moment before an hour began.
pub(super) async fn rewind(turn: &mut Turn<'_>) -> Checked {
    let (who, scope, model) =
        (turn.who, Name(turn.name.0, turn.random.pick(&PREFIXES)), &mut turn.audit.model);
    let (hour, settings, rights) = (
        model.hour.saturating_sub(turn.random.pick(&[0, 0, 1])),
        model.settings(scope.0),
        model.rights(who, scope),
    );
    // Its keys are written concurrently, so under a quota any of them may be the one that fails.
    let dry_run = turn.random.one_in(4) || settings.has_quota() || !turn.audit.is_calm;
    let allowed = rights
        .to_all("list")
        .and(rights.to_all("history"))
        .and(Refusal::Invalid.unless(settings.versioning == Versioning::Enabled));
    let names = Vec::from_iter(model.under(scope.0, scope.1).map(|(name, _)| name));
    let change = |name: Name| Some(format!("{} {}", rewind_key(model, (who, name), hour, dry_run)?, name.1));
    let expected = allowed.map(|()| Vec::from_iter(names.into_iter().filter_map(change)));
    let real = ask!(turn, Read, [], |s| {
        let (mut changes, mut next, unix_ms) = (Vec::new(), Some(String::new()), unix_ms(hour, 0) - 1);
        while let Some(page_token) = next {
            let request = v1::RewindRequest {
                bucket: scope.0.into(),
                prefix: scope.1.into(),
                unix_ms,
                dry_run,
                page_token,
            };
            let page = s.api.versions(&s.context.renewed()).rewind(request).await?;
            changes.extend(page.changes.iter().map(|change| format!("{} {}", change.action, change.key)));
            next = Some(page.next_page_token).filter(|token| !token.is_empty());
        }
        Ok(changes)
    });
    turn.expect((scope, hour, dry_run), expected, real)
}

fn rewind_key(model: &mut Model, (who, name): (Who, Name), hour: u64, dry_run: bool) -> Option<&'static str> {
    let items = model.stack_mut(name).items.clone();
    let (current, then) = (
        items.last().filter(|last| last.shown.hour >= hour)?,
        items.iter().rfind(|item| item.shown.hour < hour),
    );
    if then.map_or(!items[0].is_first || items[0].shown.is_null, |then| then.is_open_ended) {
        return Some("gone");
    }
    let then =
        Some(then.map(Item::again).unwrap_or_default()).filter(|then| then.shown != current.again().shown)?;
    let condition = if current.shown.is_marker() { Condition::IfAbsent } else { Condition::IfPresent };
    let (action, is_done) = if then.shown.is_marker() {
        ("delete", dry_run || model.delete((who, name), condition).is_ok())
    } else {
        let may_read =
            model.rights(who, name).to("read").is_ok_and(|grant| grant.covers(&then.shown).is_ok());
        ("restore", dry_run || may_read && model.write((who, name), condition, then, Growth::Body).is_ok())
    };
    Some(if is_done { action } else { "fail" })
}
