//! Generators of the reads of one key and of the usage, and the comparison of a whole key with the model.

use std::time::Duration;

use futures_util::TryStreamExt as _;
use futures_util::future::BoxFuture;
use holdfast::ImageOptions;
use holdfast_core::error::Error;
use holdfast_core::versions::Entry;
use holdfast_proto::v1;
use node::objects::{LargeBody, Opened, list_query, object_of};
use tokio::time::{Instant, sleep};

use super::model::{Model, Name, Refusal};
use super::rights::{Rights, Role, Who};
use super::settings::WIDTHS;
use super::stack::{CHUNK, Item, Shown, hash_of};
use super::turn::{SETTLES_WITHIN, Turn};
use super::{Checked, PREFIXES, versions};

/// Longer than a calm plan delays any replica.
const LAG_MAX: Duration = Duration::from_millis(500);
/// In a calm plan the usage is right sooner than a cached total expires, or anti-entropy would correct it.
const CALM_USAGE_WITHIN: Duration = Duration::from_secs(3);

fn read(model: &Model, who: Who, name: Name, width: Option<u32>) -> Result<Item, Refusal> {
    let rights = Rights { width, ..model.rights(who, name) };
    let settings = model.settings(name.0);
    let object = model.stack(name).object();
    let is_listed = match rights.link().and_then(|link| link.width) {
        None => width.is_none_or(|width| settings.image_sizes.contains(&width)),
        only => width == only,
    };
    rights.admitted()?;
    if settings.object_acls && is_listed && rights.link().is_none() {
        Refusal::NotFound.unless(object.is_some() || rights.to_all("list").is_err())?;
        if let Some(public) = object.filter(|it| it.shown.is_public) {
            return Ok(public.clone());
        }
    }
    let grant = rights.to("read")?;
    Refusal::Denied.unless(is_listed || !matches!(who.role, Role::Anonymous | Role::Link(_)))?;
    let object = object.ok_or(Refusal::NotFound)?;
    if let Some(link) = rights.link() {
        Refusal::NotFound.unless(link.version.is_none_or(|only| object.version == Some(only)))?;
        Refusal::NotFound.unless(link.hash.as_ref().is_none_or(|only| *only == object.shown.hash))?;
    }
    grant.covers(&object.shown).map(|()| object.clone())
}

/// The head, and the hash of all but so many bytes at each end.
async fn contents(opened: Opened, margin: u64) -> Result<(Shown, String), Error> {
    let pieces: Vec<_> =
        opened.bytes(margin..opened.object().size.saturating_sub(margin)).try_collect().await?;
    Ok((Shown::of(opened.object()), hash_of(&pieces.concat())))
}

pub(super) async fn get(turn: &mut Turn<'_>) -> Checked {
    let (who, name, way, margin) =
        (turn.who, turn.name, turn.random.below(8), turn.random.pick(&[0, 0, 1, 1000]));
    let width = (way == 0).then(|| turn.random.pick(&WIDTHS));
    let expected = read(&turn.audit.model, who, name, width);
    if way >= 4 {
        let real =
            ask!(turn, Read, [], |s| contents(s.api.open(&s.context, name.real()).await?, margin as u64)
                .await);
        let middle =
            |body: &[u8]| hash_of(body.get(margin..body.len().saturating_sub(margin)).unwrap_or_default());
        return turn.expect(margin, expected.map(|item| (item.shown, middle(&item.body))), real);
    }
    let real = ask!(turn, Read, [], |s| Ok(match (width, way, name.real()) {
        (Some(width), _, name) => {
            s.api
                .open_picture(&s.context, name, ImageOptions::default().width(width), false)
                .await?
                .record()
                .clone()
        }
        (_, 1, name) => s.api.open_head(&s.context, name).await?.record().clone(),
        (_, 2, name) => s.api.head(&s.context, name).await?,
        (_, _, name) => s.api.get(&s.context, name).await?,
    }));
    let real = real.and_then(|record| Ok((Shown::of(object_of(&record)?), Some(record.version))));
    turn.expect(width, expected.map(|item| (item.shown, item.version)), real)
}

pub(super) async fn get_version(turn: &mut Turn<'_>) -> Checked {
    let (who, name, id) = (turn.who, turn.name, versions::some_id(turn));
    let model = &turn.audit.model;
    let (stack, current) = (model.stack(name).clone(), read(model, who, name, None));
    let marker = stack.items.last().filter(|last| last.shown.is_marker()).and_then(|last| last.id);
    let marker = model
        .rights(who, name)
        .to("read")
        .map(|grant| marker.filter(|_| grant.only.is_none() && grant.hash.is_none()));
    let found = model.find(who, name, Some(id)).map(|at| &stack.items[at]);
    let expected = found.and_then(|item| {
        Refusal::Invalid.unless(!item.shown.is_marker()).map(|()| (item.shown.clone(), hash_of(&item.body)))
    });
    let real =
        ask!(turn, Read, [], |s| contents(s.api.versions(&s.context).open(&name.real(), id).await?, 0).await);
    turn.expect(id, expected, real)?;
    let real = ask!(turn, Read, [], |s| s.api.versions(&s.context).marker(&name.real()).await);
    turn.expect("marker", marker.map_err(Refusal::from), real)?;
    // Whoever has learnt the id of a large body's file needs the same rights for its chunks.
    let Some(item) = stack.items.iter().find(|item| item.id == Some(id) && item.is_large()) else {
        return Ok(());
    };
    turn.who = Who::ADMIN;
    let entry = ask!(turn, Read, [], |s| s.api.versions(&s.context).head(&name.real(), Some(id)).await);
    let body = entry
        .ok()
        .and_then(|entry| LargeBody::of(&name.real(), &entry.object))
        .ok_or("a large version has no file")?;
    let is_by_id = stack.object().is_none_or(|current| current.id != item.id);
    turn.who = who;
    let real = ask!(turn, Read, [body], |s| match is_by_id {
        true => s.api.read_version_chunk(&s.context, &body, Some(id), 0).await,
        false => s.api.read_chunk(&s.context, &body, 0).await,
    });
    let allowed = if is_by_id { found.map(drop) } else { current.map(drop) };
    turn.expect(
        "a chunk",
        allowed.map(|()| hash_of(&item.body[..CHUNK])),
        real.map(|chunk| hash_of(&chunk.bytes)),
    )
}

pub(super) async fn usage(turn: &mut Turn<'_>) -> Checked {
    let (model, scope) = (&turn.audit.model, Name(turn.name.0, turn.random.pick(&PREFIXES)));
    let mut totals = [0; 4];
    for (_, stack) in model.under(scope.0, scope.1) {
        let (objects, bytes) = stack.object().map_or((0, 0), |it| (1, it.shown.size));
        let own = [objects, bytes, stack.items.len() as u64 - objects, stack.charged()];
        totals = std::array::from_fn(|at| totals[at] + own[at]);
    }
    // An interrupted write may leave a copy or an upload behind, which counts until it is collected.
    let exact = if turn.audit.is_calm { 4 } else { 2 };
    let expected = model.rights(turn.who, scope).to_all("list").map(|()| totals[..exact].to_vec());
    let real = settled_usage(turn, scope.0, scope.1.to_owned(), |now| now[..exact] == totals[..exact]).await;
    turn.expect(scope, expected, real.map(|now| now[..exact].to_vec()))
}

/// A quota is exact once the replicas have all writes, and the node has their totals.
pub(super) fn await_quotas<'a>(turn: &'a mut Turn<'_>) -> BoxFuture<'a, Checked> {
    Box::pin(async move {
        for ((bucket, prefix), used) in std::mem::take(&mut turn.audit.model.metered) {
            let who = std::mem::replace(&mut turn.who, Who::ADMIN);
            sleep(LAG_MAX).await;
            let real = settled_usage(turn, bucket, prefix.clone(), |now| now[3] == used).await;
            turn.who = who;
            if !real.as_ref().is_ok_and(|now| now[3] == used) {
                return Err(format!("{bucket}/{prefix} stays at {real:?}, and the model charges {used}"));
            }
        }
        Ok(())
    })
}

/// Objects, their bytes, versions and charged bytes.
async fn settled_usage(
    turn: &mut Turn<'_>,
    bucket: &str,
    prefix: String,
    is_right: impl Fn(&[u64; 4]) -> bool,
) -> Result<[u64; 4], Error> {
    let request = v1::UsageRequest { bucket: bucket.to_owned(), prefix };
    let end = Instant::now() + if turn.audit.is_calm { CALM_USAGE_WITHIN } else { SETTLES_WITHIN };
    loop {
        let usage = ask!(turn, Read, [request], |s| s.api.usage(&s.context, request).await)?;
        let totals = [usage.objects, usage.bytes, usage.versions, usage.charged_bytes];
        if is_right(&totals) || Instant::now() > end {
            return Ok(totals);
        }
        sleep(LAG_MAX).await;
    }
}

/// Compares all versions of a key through some node, and learns the ids of new ones.
pub(super) async fn verify(turn: &mut Turn<'_>, name: Name, with_bodies: bool) -> Checked {
    turn.who = Who::ADMIN;
    turn.change_node();
    let listed = ask!(turn, Read, [], |s| {
        let (versions, mut entries) = (s.api.versions(&s.context), Vec::new());
        let page = versions.list(list_query(name.0, name.1, "", "", 0)?, None).await?;
        for entry in
            page.versions.into_iter().rev().filter(|it| it.key.as_str() == name.1).filter_map(|it| it.entry)
        {
            let mut shown = Shown::of(&entry.object);
            if with_bodies && !entry.is_marker() {
                shown.hash = contents(versions.open(&name.real(), entry.id()).await?, 0).await?.1;
            }
            entries.push((shown, entry));
        }
        Ok(entries)
    });
    let (shown, entries): (Vec<Shown>, Vec<Entry>) =
        listed.map_err(|error| format!("{name:?} cannot be read: {error}"))?.into_iter().unzip();
    let model = &mut turn.audit.model;
    if !shown.iter().eq(model.stack(name).shown()) {
        let (expected, settings) = (model.stack(name).shown(), model.settings(name.0).text());
        return Err(format!(
            "{name:?} has other versions in hour {}\nnode:  {shown:?}\nmodel: {expected:?}\nsettings: {settings}",
            model.hour
        ));
    }
    for (item, entry) in
        model.stacks.get_mut(&name).into_iter().flat_map(|stack| &mut stack.items).zip(entries)
    {
        let known = (*item.id.get_or_insert(entry.id()), *item.version.get_or_insert(entry.version));
        if known != (entry.id(), entry.version) {
            return Err(format!(
                "the version {known:?} of {name:?} is now {:?}",
                (entry.id(), entry.version)
            ));
        }
    }
    Ok(())
}
