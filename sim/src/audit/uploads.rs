//! Generators of the writes that take several calls: chunks, streams and multipart uploads.

use std::collections::BTreeMap;

use bytes::Bytes;
use futures_util::{StreamExt as _, stream};
use holdfast_core::condition::Condition;
use holdfast_core::error::Code;
use holdfast_core::ids::UploadId;
use holdfast_proto::v1;
use node::objects::{Completion, NewBody, NewChunk, Put, Trailer, Uploaded, new_upload};

use super::Checked;
use super::model::{Growth, HOUR_MS, Name, Refusal};
use super::rights::{Role, Who};
use super::settings::BOUND;
use super::stack::{CHUNK, Item, Shown, hash_of, short};
use super::turn::Turn;
use super::writes::{new_item, written};

pub(super) fn body_of(bytes: Bytes) -> NewBody<'static> {
    if bytes.len() <= CHUNK {
        return NewBody::Whole(bytes);
    }
    NewBody::Chunks(
        stream::iter(Vec::from_iter(bytes.chunks(CHUNK).map(|chunk| Ok(bytes.slice_ref(chunk))))).boxed(),
    )
}

pub(super) async fn put_large(turn: &mut Turn<'_>) -> Checked {
    let size = turn.random.pick(&[CHUNK + 1, CHUNK + 5000, 2 * CHUNK]);
    let (who, name, condition, item) = (turn.who, turn.name, turn.condition(), new_item(turn, Some(size)));
    if turn.random.one_in(2) {
        let expected = turn
            .audit
            .model
            .write((who, name), condition, item.clone(), Growth::Body)
            .map_err(|_| Refusal::Any);
        let real = ask!(turn, Write, [item], |s| {
            s.api
                .put_body(
                    &s.context,
                    s.put(name, condition, &item.shown),
                    body_of(item.body),
                    &Trailer::default,
                )
                .await
        });
        return written(turn, ("streamed", condition, item.shown), expected, real);
    }
    let (upload, untyped) =
        (UploadId(item.upload.into()), Shown { size: item.shown.size, ..Shown::default() });
    let admitted = turn.audit.model.admit((who, name), Condition::Always, &untyped, Growth::Body);
    let expected =
        admitted.and_then(|_| turn.audit.model.write((who, name), condition, item.clone(), Growth::Body));
    let real = ask!(turn, Write, [item], |s| {
        let there = s.api.uploaded(&s.context, name.real(), upload).await?;
        for (index, chunk) in (0..).zip(item.body.chunks(CHUNK)) {
            if !there.iter().any(|range| range.contains(&index)) {
                let chunk = NewChunk { index, bytes: item.body.slice_ref(chunk), hash: None };
                match s.api.write_chunk(&s.context, name.real(), upload, chunk).await {
                    // An earlier attempt has completed it, and the listing came from a replica that missed that. The put tells.
                    Err(error) if s.retry && error.code == Code::Invalid => break,
                    written => _ = written?,
                }
            }
        }
        let uploaded = Uploaded { upload, size: item.shown.size, hash: blake3::hash(&item.body).into() };
        let object = new_upload(item.shown.head(), uploaded);
        s.api
            .put(&s.context, Put { name: name.real(), op: Some(s.op), retry: s.retry, condition, object })
            .await
    });
    written(turn, ("in chunks", condition, item.shown), expected.map_err(|_| Refusal::Any), real)?;
    // Also after the put, whose object must keep its bytes.
    let allowed = turn.audit.model.rights(who, name).to_any(&["create", "replace"]);
    let real = ask!(turn, Step, [], |s| s.api.abort(&s.context, name.real(), upload).await);
    turn.expect("abort", allowed, real)
}

/// Parts in any order, some replaced and some left out; then a completion or an abort, and the calls that come too late.
pub(super) async fn multipart(turn: &mut Turn<'_>) -> Checked {
    if matches!(turn.who.role, Role::User(_)) && turn.random.one_in(4) {
        turn.who = Who::ADMIN;
    }
    let (who, name, mut item) = (turn.who, turn.name, new_item(turn, Some(0)));
    let model = &mut turn.audit.model;
    let is_in_scope = ["create", "replace"].iter().any(|verb| model.rights(who, name).is_in_scope(verb));
    let expected = Refusal::Denied
        .unless(is_in_scope || matches!(who.role, Role::User(_)))
        .and_then(|()| model.admit((who, name), Condition::Always, &item.shown, Growth::Body));
    let real = ask!(turn, Step, [item], |s| s
        .api
        .multipart()
        .create(&s.context, &name.real(), item.shown.head())
        .await);
    turn.expect(&item.shown, expected.map(drop), real.clone().map(drop))?;
    let Ok(id) = real else { return Ok(()) };
    let mut parts = put_parts(turn, id, &item.shown).await?;
    check_listed(turn, id, true).await?;
    turn.who = Who { role: Role::User(usize::from(who.role == Role::User(0))), ..Who::ADMIN };
    let real = ask!(turn, Read, [], |s| s.api.multipart().open(&s.context, &name.real(), id).await.map(drop));
    turn.expect("the upload of another", Err(Refusal::Any), real)?;
    turn.who = who;
    let count = parts.len();
    parts.retain(|_, _| count == 1 || !turn.random.one_in(5));
    let mut is_completed = false;
    if !parts.is_empty() && !turn.random.one_in(5) {
        item.body = Vec::from_iter(parts.values().map(|part| &part[..])).concat().into();
        (item.shown.hash, item.shown.size) = (hash_of(&item.body), item.body.len() as u64);
        let (condition, numbers) = (turn.condition(), Vec::from_iter(parts.into_keys()));
        let expected = turn.audit.model.write((who, name), condition, item, Growth::Body).map(drop);
        // The usage has the parts now. The quotas were awaited before them.
        turn.audit.model.metered.clear();
        let real = ask!(turn, Write, [numbers], |s| {
            let (upload, mut parts) = s.api.multipart().inspect(&s.context, &name.real(), id).await?;
            parts.retain(|number, _| numbers.contains(number));
            let completion = Completion { parts, attributes: BTreeMap::new(), condition };
            s.api.multipart().complete(&s.context, &upload, &completion).await.map(drop)
        });
        is_completed = expected.is_ok();
        turn.expect((condition, numbers), expected, real)?;
    }
    let by_operator = turn.audit.is_calm && who.role == Role::Admin && !is_completed && turn.random.one_in(2);
    let real = ask!(turn, Step, [], |s| match by_operator {
        true => {
            let upload = v1::UnfinishedUpload {
                bucket: name.bucket().to_string(),
                key: name.real().key.to_string(),
                id: id.to_string(),
                multipart: true,
                ..Default::default()
            };
            s.admin.abort_upload(&s.context, upload).await
        }
        false => match s.api.multipart().abort(&s.context, &name.real(), id).await {
            // As in S3, the retry of an abort finds no upload.
            Err(error) if s.retry && !is_completed && Refusal::of(&error.code) == Refusal::NotFound => Ok(()),
            aborted => aborted,
        },
    });
    turn.expect("abort", Refusal::NotFound.unless(!is_completed), real)?;
    check_listed(turn, id, false).await
}

async fn put_parts(turn: &mut Turn<'_>, id: UploadId, head: &Shown) -> Result<BTreeMap<u32, Bytes>, String> {
    let (who, name, mut parts) = (turn.who, turn.name, BTreeMap::new());
    let (has_quota, is_large) = (turn.audit.model.settings(name.0).has_quota(), turn.random.one_in(4));
    for _ in 0..if has_quota { 1 } else { 1 + turn.random.below(4) } {
        let (number, bound) = (turn.random.pick(&[1, 2, 9, 10, 10_000]), BOUND as usize);
        let size = turn.random.pick(&if is_large {
            [bound, CHUNK - bound, CHUNK, CHUNK + 1]
        } else {
            [bound / 2, bound / 2, bound, bound + 1]
        });
        // A part has no op id, so an attempt whose outcome is unknown may overtake its replacement.
        if parts.contains_key(&number) && !turn.audit.is_calm {
            continue;
        }
        let Item { body, shown, .. } = Item::draw(Some(size), &mut turn.random);
        let admitted = turn.audit.model.admit(
            (who, name),
            Condition::Always,
            &Shown { size: shown.size, ..head.clone() },
            Growth::Body,
        );
        let real = ask!(turn, Step, [body], |s| {
            let upload = s.api.multipart().open(&s.context, &name.real(), id).await?;
            let uploads = s.api.multipart();
            let body = body_of(body);
            // Part 9 announces no length.
            if number == 9 {
                uploads.put_part(&s.context, &upload, number, body, &Trailer::default).await.map(drop)
            } else {
                let part = node::objects::NewPart { number, size: Some(size as u64), body };
                uploads.put_new_part(&s.context, &upload, part, &Trailer::default).await.map(drop)
            }
        });
        parts.extend(admitted.is_ok().then_some((number, body)));
        turn.expect((number, size), admitted.map(drop).map_err(|_| Refusal::Any), real)?;
    }
    let real = ask!(turn, Read, [], |s| s.api.multipart().inspect(&s.context, &name.real(), id).await);
    let real = real
        .map(|(_, parts)| Vec::from_iter(parts.iter().map(|(number, part)| (*number, short(&part.hash)))));
    turn.expect("parts", Ok(parts.iter().map(|(number, body)| (*number, hash_of(body))).collect()), real)?;
    Ok(parts)
}

/// An open upload is listed, would expire by its rule, and is never another key's.
async fn check_listed(turn: &mut Turn<'_>, id: UploadId, is_open: bool) -> Checked {
    let (who, name) = (std::mem::replace(&mut turn.who, Who::ADMIN), turn.name);
    let rules = turn.audit.model.settings(name.0).expiry_rules(name.1);
    let expires = is_open && rules.iter().any(|rule| rule.uploads_after.is_some_and(|age| age.0 == 1));
    let real = ask!(turn, Read, [], |s| {
        let (uploads, mut is_listed) = (s.api.multipart(), false);
        uploads.list(&s.context, &name.bucket(), name.1, &mut |upload| is_listed |= upload.id == id).await?;
        let request = v1::ExpireRequest {
            bucket: name.0.into(),
            dry_run: true,
            ahead_ms: HOUR_MS,
            ..Default::default()
        };
        let is_due = super::admin::expired(&s, request).await?.contains(&id.to_string());
        Ok((is_listed, is_due, uploads.open(&s.context, &Name(name.0, "other").real(), id).await.is_ok()))
    });
    let checked = turn.expect("uploads", Ok((is_open, expires, false)), real);
    turn.who = who;
    checked
}
