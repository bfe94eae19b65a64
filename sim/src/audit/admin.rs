//! Generators of what changes the answers of other calls: settings, revocations, time and expiry.

use std::time::Duration;

use holdfast_core::error::Error;
use holdfast_proto::v1;
use node::objects::UndoEdit;
use tokio::time::sleep;

use super::model::{HOUR_MS, Name};
use super::rights::{ACCESS_KEYS, Key, Who};
use super::settings::{Versioning, some_verbs};
use super::turn::{SKEW_MS, Session, Turn};
use super::{BUCKETS, Checked, watches};
use crate::actors::issuer_named;
use crate::audit::model::unix_ms;

/// Idle peers tell each other their time every 10 to 20 s.
const CLOCKS_KNOWN_WITHIN: Duration = Duration::from_secs(21);

pub(super) async fn prepare(turn: &mut Turn<'_>) -> Checked {
    for name in ["default", "other"] {
        let set = ask!(turn, Step, [], |s| {
            let request = v1::PutIssuerRequest {
                request_id: s.request_id(),
                issuer: Some(issuer_named(name, 0)),
                details: None,
            };
            s.admin.settings(&s.context)?.put_issuer(request).await
        });
        set.map_err(|error| error.to_string())?;
    }
    for _ in 0..ACCESS_KEYS {
        let random = &mut turn.random;
        let (bucket, prefix, verbs) =
            (random.pick(&["", BUCKETS[0]]), random.pick(&["", "", "u/ann", "team/"]), some_verbs(random));
        let is_backup = bucket.is_empty() && prefix == "team/";
        let end_hour = (turn.audit.is_calm && prefix == "u/ann").then_some(2);
        let expires_unix_ms = end_hour.map_or(0, |hour| unix_ms(hour - 1, 30));
        let key = v1::AccessKey {
            name: "server".into(),
            role: "data".into(),
            bucket: bucket.into(),
            prefix: prefix.into(),
            verbs: verbs.iter().map(ToString::to_string).collect(),
            ..Default::default()
        };
        let (key, prefix, verbs) = match is_backup {
            true => (
                v1::AccessKey { name: key.name, role: "backup".into(), ..Default::default() },
                "",
                vec!["read", "list", "history"],
            ),
            false => (key, prefix, verbs),
        };
        let more = turn
            .random
            .fork("scopes")
            .pick(&[None, Some(("team/d/", "read")), Some(("u/", "create"))])
            .filter(|_| !is_backup);
        let more_scopes = Vec::from_iter(more.map(|(prefix, verb)| v1::KeyScope {
            bucket: BUCKETS[0].into(),
            prefix: prefix.into(),
            verbs: vec![verb.into()],
        }));
        let made = ask!(turn, Step, [key, more_scopes], |s| {
            s.admin
                .settings(&s.context)?
                .create_key(v1::CreateKeyRequest {
                    request_id: s.request_id(),
                    key: Some(key),
                    more_scopes,
                    expires_unix_ms,
                })
                .await
        });
        let v1::CreateKeyResponse { id, token } = made.map_err(|error| error.to_string())?;
        turn.audit.model.keys.push(Key {
            id,
            token,
            bucket,
            prefix,
            verbs,
            more,
            is_revoked: false,
            role: if is_backup { "backup" } else { "data" },
            end_hour,
        });
    }
    for bucket in BUCKETS {
        (turn.name.0, turn.call) = (bucket, "configure");
        configure(turn).await?;
    }
    for role in ["data", "monitor", "backup"] {
        super::commands::add_key(turn, role).await?;
    }
    Ok(())
}

pub(super) async fn configure(turn: &mut Turn<'_>) -> Checked {
    watches::converge(turn.audit).await?;
    let (name, settings) = (turn.name, &mut turn.audit.model.buckets[usize::from(turn.name.0 != BUCKETS[0])]);
    turn.who = Who::ADMIN;
    // S3 rewrites one setting, and must leave the others.
    if turn.audit.is_calm
        && !settings.allow.is_empty()
        && settings.lock.is_none()
        && settings.trash.is_none()
        && turn.random.one_in(3)
    {
        let enables = settings.versioning != Versioning::Enabled;
        settings.versioning = if enables { Versioning::Enabled } else { Versioning::Suspended };
        let real = ask!(turn, Step, [], |s| s
            .api
            .buckets(&s.context)
            .edit_undo(&name.bucket(), &UndoEdit::Versioning(enables), None)
            .await);
        return turn.expect(("versioning", enables), Ok(()), real);
    }
    *settings = settings.next(turn.audit.is_calm, &mut turn.random);
    let request = v1::PutBucketRequest { name: name.0.into(), config: settings.text(), ..Default::default() };
    let real = ask!(turn, Step, [request], |s| {
        s.admin
            .settings(&s.context)?
            .put_bucket(v1::PutBucketRequest { request_id: s.request_id(), ..request })
            .await
    });
    turn.expect(format_args!("{}", request.config), Ok(()), real.map(drop))
}

pub(super) async fn revoke_key(turn: &mut Turn<'_>) -> Checked {
    let key = &mut turn.audit.model.keys[turn.random.index(ACCESS_KEYS)];
    let (id, revokes) = (key.id.clone(), !key.is_revoked && turn.random.one_in(2));
    key.is_revoked |= revokes;
    let is_known = !key.is_revoked;
    turn.who = Who::ADMIN;
    if revokes {
        let real = ask!(turn, Write, [id], |s| {
            s.admin
                .settings(&s.context)?
                .revoke_key(v1::DeleteByName { request_id: s.request_id(), name: id })
                .await
        });
        turn.expect(&id, Ok(()), real.map(drop))?;
        turn.change_node();
    }
    let real = ask!(turn, Read, [id], |s| Ok([
        s.api.s3_key(&id).await?.is_some(),
        s.api.secret_of(&id).await?.is_some()
    ]));
    turn.expect(id, Ok([is_known; 2]), real)
}

pub(super) async fn next_hour(turn: &mut Turn<'_>) -> Checked {
    if !turn.audit.is_calm {
        return Ok(());
    }
    turn.audit.model.hour += 1;
    turn.audit.doors.iter().for_each(|door| door.jump(HOUR_MS));
    sleep(CLOCKS_KNOWN_WITHIN).await;
    if turn.audit.model.loans.is_empty() {
        turn.expect(turn.audit.model.hour, Ok(()), Ok(()))
    } else {
        super::grants::sweep(turn).await
    }
}

/// Has the nodes expire all that is due, which their workers may have begun. Now and then also when nothing is.
pub(super) async fn expire(turn: &mut Turn<'_>) -> Checked {
    let (model, is_due) = (&turn.audit.model, turn.audit.model.has_expired());
    let has_rules =
        model.buckets.iter().any(|settings| settings.trash.is_some() || !settings.expire.is_empty());
    if !(is_due || has_rules && (turn.call == "next_hour" || turn.random.one_in(16))) {
        return Ok(());
    }
    let model = &mut turn.audit.model;
    for name @ Name(bucket, key) in Vec::from_iter(model.stacks.keys().copied()) {
        let (settings, hour) = (model.settings(bucket).clone(), model.hour);
        while model.stack_mut(name).expire(key, &settings, hour) {}
    }
    // An expired object leaves a marker, which may be due in turn.
    for _ in 0..if is_due { 2 } else { 1 } {
        sleep(Duration::from_millis(u64::from(is_due) * SKEW_MS)).await;
        for bucket in BUCKETS {
            let done = ask!(turn, Step, [], |s| expired(
                &s,
                v1::ExpireRequest { bucket: bucket.into(), ..Default::default() }
            )
            .await);
            crate::fired::fire("expired", done.map_err(|error| error.to_string())?.len() as u64);
        }
    }
    Ok(())
}

/// The ids of all pages.
pub(super) async fn expired(session: &Session, request: v1::ExpireRequest) -> Result<Vec<String>, Error> {
    let (mut ids, mut next) = (Vec::new(), Some(String::new()));
    while let Some(page_token) = next {
        let page = session
            .admin
            .expire(&session.context.renewed(), v1::ExpireRequest { page_token, ..request.clone() })
            .await?;
        ids.extend(page.entries.into_iter().map(|entry| entry.id));
        next = Some(page.next_page_token).filter(|token| !token.is_empty());
    }
    Ok(ids)
}
