//! Generators of the listings of objects, versions and the trash, in pages of a few entries.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use holdfast_core::listing::{Sort, Top};
use holdfast_proto::v1;
use node::objects::{infos_for, list_query};

use super::model::{Model, Name, Refusal};
use super::rights::Who;
use super::stack::{Item, short};
use super::turn::Turn;
use super::{Checked, PREFIXES};

/// What a listing asks for.
#[derive(Clone, Copy, Debug)]
pub(super) struct Scope {
    pub(super) prefix: Name,
    delimiter: &'static str,
    page_size: u32,
}

/// The entries and the folders of all pages.
#[derive(PartialEq, Debug, Default)]
struct Listed(Vec<String>, Vec<String>);

impl Scope {
    pub(super) fn draw(turn: &mut Turn<'_>) -> Self {
        let (random, bucket) = (&mut turn.random, turn.name.0);
        Self {
            prefix: Name(bucket, random.pick(&PREFIXES)),
            delimiter: random.pick(&["", "", "/", "a"]),
            page_size: random.pick(&[0, 1, 2, 3]),
        }
    }

    pub(super) fn request(self, page_token: String) -> v1::ListRequest {
        let Self { prefix: Name(bucket, prefix), delimiter, page_size } = self;
        v1::ListRequest {
            bucket: bucket.into(),
            prefix: prefix.into(),
            delimiter: delimiter.into(),
            page_token,
            page_size,
        }
    }

    pub(super) fn folder_of(self, key: &str) -> Option<&str> {
        let at = key[self.prefix.1.len()..].find(self.delimiter).filter(|_| !self.delimiter.is_empty())?;
        Some(&key[..=self.prefix.1.len() + at])
    }

    fn listed(self, keys: impl Iterator<Item = (Name, Vec<String>)>) -> Listed {
        let mut listed = Listed::default();
        for (name, entries) in keys {
            match self.folder_of(name.1) {
                Some(folder) => listed.1.push(folder.to_owned()),
                None => listed.0.extend(entries),
            }
        }
        listed.1.dedup();
        listed
    }
}

fn line(model: &Model, who: Who, name: Name, item: &Item) -> String {
    let caption = if model.rights(who, name).may_see(&item.shown) { &*item.shown.caption } else { "" };
    format!("{} {} {caption}", name.1, super::stack::hash_of(&item.body))
}

fn real_line(info: &v1::ObjectInfo) -> String {
    format!("{} {} {}", info.key, short(&info.hash), info.metadata.get("caption").map_or("", |it| it))
}

fn version_line(model: &Model, who: Who, name: Name, item: &Item) -> String {
    let is_current = model.stack(name).items.last().is_some_and(|last| last.id == item.id);
    format!("{} {} {is_current}", line(model, who, name, item), item.id.unwrap_or_default())
}

fn real_version_line(version: v1::VersionInfo) -> String {
    format!("{} {} {}", real_line(&version.info.unwrap_or_default()), version.version_id, version.current)
}

pub(super) async fn list(turn: &mut Turn<'_>) -> Checked {
    let (scope, who, model) = (Scope::draw(turn), turn.who, &turn.audit.model);
    let Name(bucket, prefix) = scope.prefix;
    let keys = model
        .under(bucket, prefix)
        .filter_map(|(name, stack)| Some((name, vec![line(model, who, name, stack.object()?)])));
    let expected = model.rights(who, scope.prefix).to_all("list").map(|()| scope.listed(keys));
    let real = ask!(turn, Read, [], |s| {
        let (mut listed, mut next) =
            (Listed::default(), Some(list_query(bucket, prefix, scope.delimiter, "", scope.page_size)?));
        while let Some(query) = next {
            let page = s.api.list(&s.context, query.clone()).await?;
            listed.0.extend(infos_for(&s.context.principal, page.objects).iter().map(real_line));
            listed.1.extend(page.prefixes);
            next = page.next_after.map(|after| query.continued(after));
        }
        Ok(listed)
    });
    turn.expect(scope, expected, real)
}

/// The model has only hours, so the exact times come from the heads.
pub(super) async fn find(turn: &mut Turn<'_>) -> Checked {
    let (Name(bucket, prefix), who, model) = (Scope::draw(turn).prefix, turn.who, &turn.audit.model);
    let (sort, limit, part) = (
        turn.random.pick(&[Sort::Key, Sort::Newest]),
        1 + turn.random.index(3),
        turn.random.pick(&["", "", "A", "/D", "u"]),
    );
    let matches =
        model.under(bucket, prefix).filter(|(name, _)| name.1[prefix.len()..].contains(&part.to_lowercase()));
    let mut lines = Vec::from_iter(
        matches.filter_map(|(name, stack)| Some((name, line(model, who, name, stack.object()?)))),
    );
    let allowed = model.rights(who, Name(bucket, prefix)).to_all("list");
    let mut times = BTreeMap::new();
    turn.who = Who::ADMIN;
    for &(name, _) in lines.iter().filter(|_| sort == Sort::Newest) {
        let head = ask!(turn, Read, [], |s| s.api.head(&s.context, name.real()).await)
            .map_err(|error| error.to_string())?;
        times.insert(name, head.object().map(|object| Reverse(object.modified_unix_ms)));
    }
    turn.who = who;
    lines.sort_by_key(|(name, _)| (times.get(name), *name));
    let real = ask!(turn, Read, [], |s| {
        let (mut top, mut next) = (Top::new(sort, Some(limit))?, Some(String::new()));
        while let Some(cursor) = next {
            let request = v1::FindRequest {
                bucket: bucket.into(),
                prefix: prefix.into(),
                sort: sort.name().into(),
                limit: limit as u32,
                name: part.into(),
                cursor,
            };
            let found = s.api.find(&s.context, request).await?;
            top.extend(found.objects, |info| info.modified_unix_ms);
            next = Some(found.cursor).filter(|cursor| !cursor.is_empty());
        }
        Ok(Vec::from_iter(top.into_best().iter().map(real_line)))
    });
    turn.expect(
        (prefix, sort, limit, part),
        allowed.map(|()| lines.into_iter().take(limit).map(|(_, line)| line).collect()),
        real,
    )
}

pub(super) async fn list_versions(turn: &mut Turn<'_>) -> Checked {
    let (scope, is_of_key, who, name, model) =
        (Scope::draw(turn), turn.random.one_in(2), turn.who, turn.name, &turn.audit.model);
    let v1::ListRequest { bucket, prefix, delimiter, page_size, .. } = scope.request(String::new());
    let mut request = v1::ListVersionsRequest { bucket, page_size, ..Default::default() };
    let expected = if is_of_key {
        request.key = name.1.into();
        model.rights(who, name).to("history").map_err(Refusal::from).map(|grant| {
            // Under `owner = true`, markers are shown only on a page with one of the caller's versions.
            request.page_size *= u32::from(grant.only.is_none());
            let (items, is_own) = (&model.stack(name).items, |item: &Item| grant.covers(&item.shown).is_ok());
            let shown = items
                .iter()
                .rev()
                .filter(|item| is_own(item) || item.shown.is_marker() && items.iter().any(is_own));
            Listed(shown.map(|item| version_line(model, who, name, item)).collect(), Vec::new())
        })
    } else {
        (request.prefix, request.delimiter) = (prefix, delimiter);
        let (rights, keys) = (model.rights(who, scope.prefix), model.under(name.0, scope.prefix.1));
        let keys = keys.map(|(name, stack)| {
            (name, stack.items.iter().rev().map(|item| version_line(model, who, name, item)).collect())
        });
        rights.to_all("list").and(rights.to_all("history")).map(|()| scope.listed(keys))
    };
    let real = ask!(turn, Read, [request], |s| {
        let (mut listed, mut next) = (Listed::default(), Some(String::new()));
        while let Some(page_token) = next {
            let request = v1::ListVersionsRequest { page_token, ..request.clone() };
            let page = s.api.versions(&s.context.renewed()).list_wire(request).await?;
            listed.0.extend(page.versions.into_iter().map(real_version_line));
            listed.1.extend(page.prefixes);
            next = Some(page.next_page_token).filter(|token| !token.is_empty());
        }
        Ok(listed)
    });
    turn.expect(request, expected, real)
}

pub(super) async fn list_trash(turn: &mut Turn<'_>) -> Checked {
    let (scope, who, model) = (Scope::draw(turn), turn.who, &turn.audit.model);
    let rights = model.rights(who, scope.prefix);
    let expected = rights.to("history").map_err(Refusal::from).and_then(|grant| {
        Refusal::Denied.unless(grant.only.is_some() || rights.to_all("list").is_ok())?;
        let deleted =
            model.under(scope.prefix.0, scope.prefix.1).filter(|(_, stack)| stack.object().is_none());
        Ok(scope.listed(deleted.filter_map(|(name, stack)| {
            let item =
                stack.deleted().map(|at| &stack.items[at]).filter(|item| grant.covers(&item.shown).is_ok());
            (item.is_some() || grant.only.is_none() && stack.items.len() > 1)
                .then(|| (name, Vec::from_iter(item.map(|item| version_line(model, who, name, item)))))
        })))
    });
    let real = ask!(turn, Read, [], |s| {
        let (mut listed, mut next) = (Listed::default(), Some(String::new()));
        while let Some(token) = next {
            let page = s.api.versions(&s.context).list_trash(scope.request(token)).await?;
            listed
                .0
                .extend(page.entries.into_iter().filter_map(|entry| entry.version).map(real_version_line));
            listed.1.extend(page.prefixes);
            next = Some(page.next_page_token).filter(|token| !token.is_empty());
        }
        Ok(listed)
    });
    turn.expect(scope, expected, real)
}
