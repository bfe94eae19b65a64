//! Generators of signed URLs, signers and share links, and of the calls that their holders make.

use std::collections::BTreeSet;

use holdfast_core::access::View;
use holdfast_core::error::Error;
use holdfast_proto::v1;

use super::delegations::Stored;
use super::model::{Name, Refusal};
use super::rights::{Link, Role};
use super::settings::{BOUND, Hours, WIDTHS};
use super::turn::Turn;
use super::{Checked, PREFIXES, reads, writes};

/// The caller's right to `verbs` on a key or prefix, as a link to the turn's key.
pub(super) fn delegate(
    turn: &Turn<'_>,
    scope: Name,
    verbs: &[&'static str],
    lasts: Hours,
) -> Result<Link, Refusal> {
    let (model, maker) = (&turn.audit.model, turn.who.role);
    let (rights, mut has_owner) = (model.rights(turn.who, scope), false);
    for verb in verbs {
        has_owner |= rights.to(verb)?.only.is_some() || ["create", "replace", "delete"].contains(verb);
    }
    Refusal::Denied.unless(rights.link().is_none())?;
    let through = verbs.iter().find_map(|verb| rights.to(verb).ok()?.through);
    Refusal::Denied.unless(through.is_none() || !["share", "grant"].contains(&verbs[0]))?;
    let rules = model
        .settings(scope.0)
        .allow
        .iter()
        .filter_map(|rule| Some((rule.audience.clone(), rights.covered_by(&rule.audience)?)));
    let key_end_hour = if let Role::Key(at) = maker { model.keys[at].end_hour } else { None };
    let ends_with_session = turn.who.is_in_session && matches!(maker, Role::Key(_));
    let hours = if through.is_some() || ends_with_session { 1 } else { lasts.0 };
    Ok(Link {
        token: String::new(),
        name: turn.name,
        verbs: verbs.to_vec(),
        maker,
        owner: model.owner(maker).filter(|_| has_owner),
        rules: verbs.iter().any(|verb| !rights.is_in_scope(verb)).then(|| rules.collect()),
        max_size: None,
        end_hour: (model.hour + hours).min(key_end_hour.unwrap_or(u64::MAX)),
        version: None,
        hash: None,
        width: None,
        is_suspended: false,
        share_id: None,
        through,
    })
}

/// An anonymous caller's URL needs no token.
fn keep(turn: &mut Turn<'_>, link: Result<Link, Refusal>, token: Result<String, Error>) -> Checked {
    let expected = link.as_ref().map(|link| link.maker == Role::Anonymous).map_err(|refusal| *refusal);
    turn.expect(
        link.as_ref().map(|link| &link.verbs).ok(),
        expected,
        token.clone().map(|token| token.is_empty()),
    )?;
    let made = link.ok().zip(token.ok().filter(|token| !token.is_empty()));
    turn.audit.model.links.extend(made.map(|(link, token)| Link { token, ..link }));
    Ok(())
}

pub(super) async fn sign(turn: &mut Turn<'_>) -> Checked {
    let (name, lasts, max_size) =
        (turn.name, Hours::draw(&mut turn.random), turn.random.one_in(2).then_some(BOUND));
    let verbs = turn.random.pick(&[
        &["read"][..],
        &["create"],
        &["replace"],
        &["create", "replace"],
        &["read", "delete"],
    ]);
    let link = delegate(turn, name, verbs, lasts).map(|link| Link { max_size, ..link });
    let request = v1::SignRequest {
        bucket: name.0.into(),
        key: name.1.into(),
        verbs: verbs.iter().map(ToString::to_string).collect(),
        expires_in_s: lasts.seconds(),
        max_size: max_size.unwrap_or(0),
        ..Default::default()
    };
    let real = ask!(turn, Read, [request], |s| s.api.sign(&s.context, request).await);
    keep(turn, link, real.map(|signed| signed.token))
}

pub(super) async fn signer(turn: &mut Turn<'_>) -> Checked {
    let (name, lasts, prefix) = (turn.name, Hours::draw(&mut turn.random), turn.random.pick(&PREFIXES));
    let version =
        turn.audit.model.stack(name).object().and_then(|item| item.version).filter(|_| turn.random.one_in(2));
    let link = delegate(turn, Name(name.0, prefix), &["read"], lasts);
    // Its holder can make a URL for any key.
    let link = link.map(|link| Link {
        version,
        end_hour: if name.1.starts_with(prefix) { link.end_hour } else { 0 },
        ..link
    });
    let request = v1::CreateSignerRequest {
        bucket: name.0.into(),
        prefix: prefix.into(),
        expires_in_s: lasts.seconds(),
        window_s: 5,
    };
    let real = ask!(turn, Read, [request], |s| s.api.create_signer(&s.context, request).await);
    let view = View { version, ..View::default() };
    let token = |it: v1::CreateSignerResponse| {
        it.secret.first_chunk().map(|secret| format!("{}.{}", it.grant, view.mac(secret, name.1)))
    };
    keep(turn, link, real.map(|signer| token(signer).unwrap_or_default()))
}

pub(super) async fn share(turn: &mut Turn<'_>) -> Checked {
    let (name, lasts, pin, model) =
        (turn.name, Hours::draw(&mut turn.random), turn.random.one_in(2), &turn.audit.model);
    let link = delegate(turn, name, &["share", "read"], lasts).and_then(|link| {
        let shown = &model.stack(name).object().ok_or(Refusal::NotFound)?.shown;
        link.verbs.iter().try_for_each(|verb| model.rights(turn.who, name).to(verb)?.covers(shown))?;
        Ok(Link { hash: pin.then(|| shown.hash.clone()), ..link })
    });
    let request = v1::CreateShareRequest {
        bucket: name.0.into(),
        key: name.1.into(),
        expires_in_s: lasts.seconds(),
        pin,
        ..Default::default()
    };
    let real = ask!(turn, Write, [request], |s| {
        s.api
            .shares()
            .create(&s.context, v1::CreateShareRequest { request_id: s.request_id(), ..request })
            .await
    });
    let share_id = real.as_ref().ok().map(|share| share.id.clone());
    keep(turn, link.map(|link| Link { share_id, ..link }), real.map(|share| share.token))
}

pub(super) async fn share_folder(turn: &mut Turn<'_>) -> Checked {
    let (name, lasts, list) = (turn.name.parent(), Hours::draw(&mut turn.random), turn.random.one_in(2));
    let width = turn.random.fork("width").one_in(4).then_some(WIDTHS[0]);
    let verbs = &["share", "read", "list"][..2 + usize::from(list)];
    let link = verbs
        .iter()
        .try_for_each(|verb| turn.audit.model.rights(turn.who, name).to_all(verb))
        .and(delegate(turn, name, verbs, lasts));
    let real = ask!(turn, Write, [], |s| {
        let request = v1::CreateFolderShareRequest {
            request_id: s.request_id(),
            bucket: name.0.into(),
            prefix: name.1.into(),
            expires_in_s: lasts.seconds(),
            list,
        };
        let Some(width) = width else { return s.api.shares().create_folder(&s.context, request).await };
        let request =
            v1::CreateResizedFolderShareRequest { folder: Some(request), image: format!("width={width}") };
        s.api.shares().create_resized_folder(&s.context, request).await
    });
    let share_id = real.as_ref().ok().map(|share| share.id.clone());
    keep(turn, link.map(|link| Link { name, share_id, width, ..link }), real.map(|share| share.token))
}

pub(super) async fn list_shares(turn: &mut Turn<'_>) -> Checked {
    let (who, bucket, prefix, model) =
        (turn.who, turn.name.0, turn.random.pick(&PREFIXES), &turn.audit.model);
    let live = model.links.iter().filter(|link| {
        link.name.0 == bucket && link.name.1.starts_with(prefix) && link.end_hour > model.hour
    });
    let of_all = turn.random.fork("all").one_in(3);
    let own = live
        .filter(|link| of_all || [Role::Admin, link.maker].contains(&who.role))
        .filter_map(|link| link.share_id.clone());
    let allowed = Refusal::Denied.unless(model.rights(who, turn.name).can_own_links());
    let allowed = if of_all { model.rights(who, Name(bucket, prefix)).to_all("grant") } else { allowed };
    let expected = allowed.map(|()| BTreeSet::from_iter(own));
    let real = ask!(turn, Read, [], |s| {
        let (mut ids, mut next) = (BTreeSet::new(), Some(String::new()));
        while let Some(page_token) = next {
            let request = v1::ListSharesRequest { bucket: bucket.into(), prefix: prefix.into(), page_token };
            let page = if of_all {
                s.api.shares().list_all(&s.context, request).await?
            } else {
                s.api.shares().list(&s.context, request).await?
            };
            ids.extend(page.shares.into_iter().map(|share| share.id));
            next = Some(page.next_page_token).filter(|token| !token.is_empty());
        }
        Ok(ids)
    });
    turn.expect(prefix, expected, real)
}

pub(super) async fn revoke_share(turn: &mut Turn<'_>) -> Checked {
    let (who, model) = (turn.who, &mut turn.audit.model);
    let Some(at) = model.links.iter().rposition(|link| link.share_id.is_some() && !turn.random.one_in(4))
    else {
        return Ok(());
    };
    let (rights, link) = (model.rights(who, model.links[at].name), &model.links[at]);
    let may = link.maker == who.role || link.end_hour == 0 || rights.to_all("grant").is_ok();
    let expected = Refusal::Denied.unless(may && rights.can_own_links());
    let bucket = link.name.0;
    let restores =
        who.role == Role::Admin && link.end_hour > model.hour && turn.random.fork("restore").one_in(2);
    let backup = if restores { export(turn, bucket).await? } else { Vec::new() };
    let link = &mut turn.audit.model.links[at];
    let end_hour = link.end_hour;
    let expected = expected.map(|()| link.end_hour = 0);
    let request =
        v1::RevokeShareRequest { bucket: link.name.0.into(), id: link.share_id.clone().unwrap_or_default() };
    let real = ask!(turn, Read, [request], |s| s.api.shares().revoke(&s.context, request).await);
    turn.expect(request, expected, real.map(drop))?;
    if !restores {
        return Ok(());
    }
    let request = v1::ImportSharesRequest { bucket: bucket.into(), records: backup, ..Default::default() };
    let real = ask!(turn, Step, [request], |s| s.api.shares().import(&s.context, request).await);
    turn.expect("restore", Ok(()), real.map(drop))?;
    let link = &mut turn.audit.model.links[at];
    link.end_hour = end_hour;
    let name = link.name.some_key(&mut turn.random);
    super::delegations::verify(turn, &[Stored::Link(at)], &[name]).await
}

async fn export(turn: &mut Turn<'_>, bucket: &str) -> Result<Vec<bytes::Bytes>, String> {
    let mut records = Vec::new();
    let mut next = Some(String::new());
    while let Some(page_token) = next {
        let request = v1::ListSharesRequest { bucket: bucket.into(), page_token, ..Default::default() };
        let page = ask!(turn, Read, [request], |s| s.api.shares().export(&s.context, request).await);
        let page = page.map_err(|error| error.to_string())?;
        records.extend(page.records);
        next = Some(page.next_page_token).filter(|token| !token.is_empty());
    }
    Ok(records)
}

/// Mostly for what the link is meant.
pub(super) async fn follow(turn: &mut Turn<'_>) -> Checked {
    let (links, random) = (&turn.audit.model.links, &mut turn.random);
    let Some((at, link)) = links.iter().enumerate().nth(random.index(links.len().max(1))) else {
        return Ok(());
    };
    (turn.who.role, turn.name) = (Role::Link(at), if random.one_in(8) { turn.name } else { link.name });
    if link.name.1.ends_with('/') {
        turn.name = link.name.some_key(random);
    }
    match if random.one_in(6) { random.pick(&["read", "create", "delete"]) } else { random.pick(&link.verbs) }
    {
        "read" | "share" => reads::get(turn).await,
        "list" => super::listings::list(turn).await,
        "delete" => writes::delete(turn).await,
        _ => writes::put(turn).await,
    }
}
