//! Generators that delete and rename shared folders, as `docs/folders.md` describes it. Their client may die after any file.

use std::collections::BTreeMap;

use holdfast_core::condition::Condition;
use holdfast_core::error::{Code, Error};
use holdfast_proto::v1;

use super::delegations::{self, Rules, Stored, reported};
use super::model::{Model, Name, Refusal};
use super::rights::{Role, Who};
use super::settings::{Expiry, Versioning};
use super::stack::{CHARGED_MIN, Item};
use super::turn::Turn;
use super::writes::Transfer;
use super::{Checked, grants, links, watches, writes};
use crate::fired::fire;

const TARGETS: [&str; 7] = ["u/ann/e/", "u/ann/d/", "u/anna/", "team/e/", "team/d/", "team/", "else/"];

/// The objects at a path, by the rest of their keys.
type Files = BTreeMap<&'static str, Item>;

/// One folder's rename, over all its attempts.
struct Rename {
    who: Who,
    from: Name,
    to: Name,
    announced: BTreeMap<Stored, Announced>,
}

/// What is to become of one delegation.
#[derive(Clone)]
struct Announced {
    /// Its files when the rename began.
    files: Files,
    /// `None`: it ends.
    rules: Option<Rules>,
}

pub(super) async fn delete_folder(turn: &mut Turn<'_>) -> Checked {
    let who = turn.who;
    let file = turn.name;
    let folder = file.parent();
    share_around(turn).await?;
    let shared = Stored::under(&turn.audit.model, folder);
    let kept = unshare(turn, who, folder).await?;
    // The grant through which the delete runs, and its files at the latest step.
    let note = |model: &Model| {
        let own = Stored::under(model, folder).into_iter().find(|it| it.is_ending(model))?;
        Some((own, files(model, own.path(model))))
    };
    let mut noted = note(&turn.audit.model);
    if noted.is_some() {
        delegations::verify(turn, &shared, &[file]).await?;
        turn.who = who;
    }
    if !turn.random.one_in(3) {
        for name in files(&turn.audit.model, folder).into_keys() {
            turn.name = folder.join(name);
            writes::delete(turn).await?;
        }
        if kept > 0 && turn.random.one_in(2) {
            unshare(turn, who, folder).await?;
            noted = note(&turn.audit.model);
        }
        put_as_admin(turn, file).await?;
    }
    let Some((own, noted)) = noted else { return delegations::verify(turn, &shared, &[file]).await };
    let model = &mut turn.audit.model;
    let source = files(model, own.path(model));
    own.set_suspended(model, !source.is_empty() && Announced { files: noted, rules: None }.has_left(&source));
    delegations::verify(turn, &shared, &[file]).await?;
    own.revoke(turn).await
}

pub(super) async fn rename_folder(turn: &mut Turn<'_>) -> Checked {
    let file = turn.name;
    // The expiry worker would race with the moves.
    let is_ageless =
        |rule: &Expiry| rule.enabled && (rule.on.is_some() || rule.keep_versions.is_some() || rule.markers);
    if turn.audit.model.settings(file.0).expire.iter().any(is_ageless) {
        return Ok(());
    }
    let mut rename = Rename { who: turn.who, from: file.parent(), to: file, announced: BTreeMap::new() };
    if turn.random.one_in(2) {
        turn.name = rename.from.join("other");
        writes::put(turn).await?;
        turn.name = file;
    }
    share_around(turn).await?;
    // Mostly a rename that can succeed.
    for _ in 0..=turn.random.below(8) {
        turn.choose_caller();
        rename.who =
            if rename.who.through.is_some() || turn.named_caller.is_some() { rename.who } else { turn.who };
        rename.to = Name(file.0, turn.random.pick(&TARGETS));
        if rename.check_files(&turn.audit.model).is_ok() {
            break;
        }
    }
    let to = rename.to;
    let shared = Stored::under(&turn.audit.model, rename.from);
    let names = [file, rename.target_of(file), to.join("private")];
    let moves_max = turn.random.pick(&[0, 1, 1, 2, usize::MAX, usize::MAX]);
    rename.attempt(turn, moves_max).await?;
    // Otherwise nobody reads the rows before the next change.
    if moves_max == usize::MAX || turn.random.one_in(2) || turn.audit.may_sweep {
        rename.settle(turn).await?;
        delegations::verify(turn, &shared, &names).await?;
    }
    turn.who = Who::ADMIN;
    if rename.announced.is_empty() && moves_max == usize::MAX {
        return Ok(());
    }
    match turn.random.below(8) {
        0 => rename.unshare(turn, file).await?,
        3 => rename.unshare(turn, to).await?,
        4 => {
            turn.name = file;
            writes::delete(turn).await?;
        }
        1 => {
            let copy = Transfer {
                from: file,
                to: names[1],
                version: None,
                condition: Condition::IfAbsent,
                moves: false,
            };
            if copy.from != copy.to {
                copy.perform(turn).await?;
            }
        }
        2 => {}
        _ => {
            let name = turn.random.pick(&names);
            put_as_admin(turn, name).await?;
        }
    }
    rename.settle(turn).await?;
    delegations::verify(turn, &shared, &names).await?;
    rename.attempt(turn, usize::MAX).await?;
    delegations::verify(turn, &shared, &names).await?;
    // A revocation ends both paths. It also leaves no pending move, which the other generators do not know.
    if !rename.announced.is_empty() {
        for stored in rename.announced.into_keys() {
            stored.revoke(turn).await?;
        }
        delegations::verify(turn, &shared, &names).await?;
    }
    Ok(())
}

/// Has several callers share the turn's file or its folder.
async fn share_around(turn: &mut Turn<'_>) -> Checked {
    let file = turn.name;
    // A watch rereads its grant or link at any time, and so would finish a move that the model takes as pending.
    watches::drop_where(turn.audit, |who| who.through.is_some() || matches!(who.role, Role::Link(_))).await?;
    if turn.audit.model.stack(file).object().is_none() {
        writes::put(turn).await?;
    }
    for _ in 0..turn.random.below(4) {
        turn.choose_caller();
        match turn.random.below(4) {
            _ if turn.audit.model.has_expired() => {}
            0 => links::share(turn).await?,
            1 => links::share_folder(turn).await?,
            _ => drop(grants::make(turn).await?),
        }
    }
    Ok(())
}

async fn put_as_admin(turn: &mut Turn<'_>, name: Name) -> Checked {
    turn.who = Who::ADMIN;
    turn.name = name;
    writes::put(turn).await?;
    super::admin::expire(turn).await
}

/// Answers how many delegations were kept.
async fn unshare(turn: &mut Turn<'_>, who: Who, prefix: Name) -> Result<u64, String> {
    turn.who = who;
    let model = &mut turn.audit.model;
    let allowed = model.rights(who, prefix).to_all("list");
    let mut ending = Stored::under(model, prefix);
    let may_delete = |it: &Stored| model.rights(who, it.path(model)).to("delete").is_ok();
    ending.retain(|it| allowed.is_ok() && (may_delete(it) || it.reported(model, who).is_some()));
    let known = ending.len();
    ending.retain(|it| it.is_ending(model) || may_end(model, who, prefix, *it));
    let is_needed = |it: &mut Stored| it.is_used_by(who) && !files(model, prefix).is_empty();
    if let Some(Stored::Loan(at)) = Vec::from_iter(ending.extract_if(.., is_needed)).pop() {
        fire("a grant outlasts its end for a delete", 1);
        model.loans[at].link.verbs.retain(|verb| ["grant", "list", "delete"].contains(verb));
    }
    let kept = (known - ending.len()) as u64;
    let expected = Vec::from_iter(ending.iter().map(|it| it.reported(model, who)));
    ending.iter().for_each(|it| it.end(model));
    fire("ended with its folder", ending.len() as u64);

    let mut request =
        v1::UnshareRequest { bucket: prefix.0.into(), prefix: prefix.1.into(), ..Default::default() };
    let mut ended = Vec::new();
    let mut really_kept = 0;
    loop {
        let step = ask!(turn, Step, [request], |s| s.api.delegations().unshare(&s.context, request).await);
        turn.expect(("unshare", prefix), allowed, step.clone().map(drop))?;
        let step = step.unwrap_or_default();
        ended.extend(reported(step.ended));
        really_kept += step.kept;
        request.cursor = step.cursor;
        if request.cursor.is_empty() {
            turn.expect("kept", Ok(kept), Ok(really_kept))?;
            return expect_ended(turn, expected, ended).map(|()| kept);
        }
    }
}

/// Whether the caller may delete all of a delegation's files. Under `owner = true`, one without files follows the prefix.
fn may_end(model: &Model, who: Who, prefix: Name, stored: Stored) -> bool {
    let Ok(right) = model.rights(who, stored.path(model)).to("delete") else { return false };
    let owns =
        |files: Files| !files.is_empty() && files.values().all(|file| right.covers(&file.shown).is_ok());
    match files(model, stored.path(model)) {
        _ if right.only.is_none() => true,
        own if !own.is_empty() => owns(own),
        _ => stored.reported(model, who).is_some() || owns(files(model, prefix)),
    }
}

/// A step whose answer was lost takes its part of the report with it.
fn expect_ended(
    turn: &mut Turn<'_>,
    mut expected: Vec<Option<String>>,
    mut real: Vec<Option<String>>,
) -> Checked {
    expected.sort();
    real.sort();
    if !turn.audit.is_calm && real.iter().all(|it| expected.contains(it)) {
        return Ok(());
    }
    turn.expect("ended", Ok(expected), Ok(real))
}

fn files(model: &Model, path: Name) -> Files {
    let stacks = model.under(path.0, path.1).filter(|(name, _)| path.spans(*name));
    stacks.filter_map(|(name, stack)| Some((&name.1[path.1.len()..], stack.object()?.clone()))).collect()
}

fn is_copy(one: &Item, other: &Item) -> bool {
    let [one, other] = [one, other].map(|it| (&it.shown.hash, &it.shown.content_type, &it.shown.caption));
    one == other
}

impl Rename {
    /// One client's call. The client dies after `moves_max` files.
    async fn attempt(&mut self, turn: &mut Turn<'_>, mut moves_max: usize) -> Checked {
        turn.who = self.who;
        let model = &mut turn.audit.model;
        let Name(bucket, from) = self.from;
        let planned = self.check_files(model).and_then(|()| self.plan(model));
        let total = files(model, self.from).len() as u64;
        let fits = self.fits_quotas(model);
        let mut request = v1::RenameFolderRequest {
            bucket: bucket.into(),
            from: from.into(),
            to: self.to.1.into(),
            ..Default::default()
        };
        let checked = loop {
            if let Some(checked) = step(turn, &mut request).await.map(|step| step.total).transpose() {
                break checked;
            }
        };
        let expected = if planned.is_ok() && fits { Ok(total) } else { Err(Refusal::Any) };
        turn.expect(("rename", self.from, self.to), expected, checked)?;
        let Ok(planned) = expected.and(planned) else { return Ok(()) };
        self.announced = planned;
        let model = &mut turn.audit.model;
        model.moved_loans += self.announced.keys().filter(|it| matches!(it, Stored::Loan(_))).count();
        let ending = self.announced.iter().filter(|(_, it)| it.rules.is_none());
        let ending = Vec::from_iter(ending.map(|(stored, _)| stored.reported(model, self.who)));
        let mut ended = Vec::new();
        while !request.cursor.is_empty() {
            let step =
                step(turn, &mut request).await.map_err(|error| format!("a checked rename fails: {error}"))?;
            ended.extend(reported(step.ended));
            for planned in step.moves {
                if moves_max > 0 {
                    self.move_file(turn, planned).await?;
                    moves_max -= 1;
                }
                if moves_max == 0 {
                    fire("interrupted with sharing", self.announced.len() as u64);
                    return Ok(());
                }
            }
        }
        for stored in Vec::from_iter(self.announced.keys().copied()) {
            self.finish(&mut turn.audit.model, stored);
        }
        turn.expect("left behind", Ok(0), Ok(files(&turn.audit.model, self.from).len()))?;
        expect_ended(turn, ending, ended)
    }

    /// An administrator's call between two attempts. Removing the target cancels the moves, and ends the suspended.
    async fn unshare(&mut self, turn: &mut Turn<'_>, prefix: Name) -> Checked {
        self.settle(turn).await?;
        for stored in Vec::from_iter(self.announced.keys().copied()) {
            if stored.is_used_by(self.who) {
                stored.revoke(turn).await?;
            } else if prefix == self.to && stored.link(&turn.audit.model).is_suspended {
                let path = self.target_of(stored.path(&turn.audit.model));
                stored.move_to(&mut turn.audit.model, path, None);
            }
        }
        unshare(turn, Who::ADMIN, prefix).await?;
        let live = Stored::under(&turn.audit.model, self.from);
        self.announced.retain(|stored, _| prefix != self.to && live.contains(stored));
        Ok(())
    }

    async fn move_file(&self, turn: &mut Turn<'_>, planned: v1::FileMove) -> Checked {
        let from = Name(self.from.0, "").join(&planned.from);
        let to = self.target_of(from);
        turn.expect(from, Ok(to.1), Ok(&*planned.to))?;
        let version = turn.audit.model.stack(from).object().and_then(|file| file.version);
        let condition = planned.to_version.parse().map_or(Condition::IfAbsent, Condition::IfVersion);
        Transfer { from, to, version, condition, moves: true }.perform(turn).await?;
        turn.expect("a checked file moves", Ok(true), Ok(turn.audit.model.stack(from).object().is_none()))
    }

    fn check_files(&self, model: &Model) -> Result<(), Refusal> {
        Refusal::Invalid.unless(!self.from.spans(self.to) && !self.to.spans(self.from))?;
        for (folder, verbs) in [(self.from, &["list", "read", "delete"][..]), (self.to, &["list", "create"])]
        {
            verbs.iter().try_for_each(|verb| model.rights(self.who, folder).to_any(&[verb]))?;
        }
        for (name, file) in files(model, self.from) {
            for verb in ["read", "delete"] {
                model.rights(self.who, self.from.join(name)).to(verb)?.covers(&file.shown)?;
            }
            let target = model.rights(self.who, self.to.join(name));
            let Some(copy) = model.stack(target.name).object() else {
                target.to_write("create", &file.shown)?;
                continue;
            };
            Refusal::Condition.unless(is_copy(&file, copy))?;
            target.to_write("replace", &file.shown)?.covers(&copy.shown)?;
        }
        Ok(())
    }

    /// Whether each file's quotas hold once it and those before it have moved. A bucket with versions frees nothing.
    fn fits_quotas(&self, model: &mut Model) -> bool {
        let bucket = self.from.0;
        let settings = model.settings(bucket).clone();
        let mut used = BTreeMap::new();
        for (name, file) in files(model, self.from) {
            let target = model.rights(self.who, self.to.join(name));
            let replaces = model.stack(target.name).object().is_some();
            let right =
                target.to_write(if replaces { "replace" } else { "create" }, &file.shown).unwrap_or_default();
            let mut quotas = Vec::from_iter(
                right.quota.into_iter().chain(settings.limits.quota.map(|limit| (limit, String::new()))),
            );
            quotas.sort();
            quotas.dedup_by(|one, other| one.1 == other.1);
            for (limit, prefix) in quotas {
                let before = model.under(bucket, &prefix).map(|(_, stack)| stack.charged()).sum();
                model.metered.insert((bucket, prefix.clone()), before);
                let stays = u64::from(self.from.join(name).1.starts_with(&prefix));
                let size = file.shown.size.max(CHARGED_MIN);
                let used = used.entry(prefix).or_insert(before);
                *used = match settings.versioning {
                    Versioning::Off => *used + size - stays * size - u64::from(replaces) * size,
                    _ => *used + size + stays * CHARGED_MIN,
                };
                if *used > limit {
                    return false;
                }
            }
        }
        true
    }

    fn plan(&self, model: &Model) -> Result<BTreeMap<Stored, Announced>, Refusal> {
        let mut planned = BTreeMap::new();
        for stored in Stored::under(model, self.from) {
            let is_announced = self.announced.contains_key(&stored);
            Refusal::Denied.unless(is_announced || may_end(model, self.who, self.from, stored))?;
            let path = stored.path(model);
            let source = files(model, path);
            let target = files(model, self.target_of(path));
            let resumed = self.announced.get(&stored).filter(|it| it.has_arrived(&source, &target));
            let link = stored.link(model);
            let is_at_target = resumed.is_some() || link.is_suspended && source.is_empty();
            let file = if is_at_target { &target } else { &source }.get("");
            let has_content = path.1.ends_with('/')
                || file.is_some_and(|it| link.hash.iter().all(|pin| *pin == it.shown.hash));
            let rules = stored.moved(model, self.who, self.target_of(path), file).filter(|_| has_content);
            let has_only_copies =
                target.iter().all(|(name, it)| source.get(name).is_some_and(|own| is_copy(own, it)));
            Refusal::Condition.unless(rules.is_none() || resumed.is_some() || has_only_copies)?;
            let has_newcomer =
                resumed.is_some_and(|it| source.keys().any(|name| !it.files.contains_key(name)));
            Refusal::Condition.unless(rules.is_none() || !link.is_suspended || !has_newcomer)?;
            let was_always_empty =
                source.is_empty() && self.announced.get(&stored).is_some_and(|it| it.files.is_empty());
            let rules = rules.filter(|_| !link.is_suspended || resumed.is_some() || was_always_empty);
            planned.insert(stored, Announced { files: resumed.map_or(source, |it| it.files.clone()), rules });
        }
        Ok(planned)
    }

    /// What readers make of the delegations of a client that has died.
    async fn settle(&mut self, turn: &mut Turn<'_>) -> Checked {
        for (stored, announced) in self.announced.clone() {
            let model = &mut turn.audit.model;
            let source = files(model, stored.path(model));
            let target = files(model, self.target_of(stored.path(model)));
            if !announced.has_left(&source) || stored.is_used_by(self.who) && source.is_empty() {
                continue;
            }
            let has_name_in = |files: &Files| announced.files.keys().any(|name| files.contains_key(name));
            let contents =
                |files: &Files| Vec::from_iter(files.iter().map(|(name, it)| (*name, it.shown.hash.clone())));
            let is_complete = !target.is_empty()
                && contents(&target) == contents(&announced.files)
                && !has_name_in(&source);
            if is_complete && announced.rules.is_some() {
                self.finish(model, stored);
            } else if has_name_in(&target) || announced.files.is_empty() {
                fire("suspended by a rename", 1);
                stored.set_suspended(model, true);
            } else {
                // No file has moved. Whether the node can prove that depends on old tombstones, which the model lacks.
                self.announced.remove(&stored);
                stored.revoke(turn).await?;
            }
        }
        Ok(())
    }

    fn finish(&mut self, model: &mut Model, stored: Stored) {
        let rules = self.announced.remove(&stored).and_then(|it| it.rules);
        let is_foreign = ![Role::Admin, self.who.role].contains(&stored.link(model).maker);
        fire("moved for another sharer", (is_foreign && rules.is_some()).into());
        match rules {
            Some(rules) => stored.move_to(model, self.target_of(stored.path(model)), rules),
            None => stored.end(model),
        }
    }

    fn target_of(&self, path: Name) -> Name {
        self.to.join(&path.1[self.from.1.len()..])
    }
}

impl Announced {
    fn has_left(&self, source: &Files) -> bool {
        self.gone(source).count() == self.files.len()
    }

    fn gone(&self, source: &Files) -> impl Iterator<Item = (&&'static str, &Item)> {
        self.files
            .iter()
            .filter(|(name, file)| source.get(*name).is_none_or(|now| now.version != file.version))
    }

    fn has_arrived(&self, source: &Files, target: &Files) -> bool {
        self.gone(source)
            .any(|(name, file)| target.get(name).is_some_and(|now| now.shown.hash == file.shown.hash))
    }
}

/// Takes one step on some node, and advances the cursor.
async fn step(
    turn: &mut Turn<'_>,
    request: &mut v1::RenameFolderRequest,
) -> Result<v1::RenameFolderResponse, Error> {
    turn.change_node();
    let asked = request.clone();
    let step = ask!(turn, Step, [asked], |s| s.api.delegations().rename_folder(&s.context, asked).await)?;
    if let Some(refusal) = step.refusal {
        return Err(Error::try_from(refusal).unwrap_or(Error::new(Code::Internal, "an unknown code")));
    }
    request.cursor.clone_from(&step.cursor);
    Ok(step)
}
