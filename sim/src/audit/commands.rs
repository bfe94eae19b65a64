//! Generators of the commands that need an operator's key. Any caller tries them, and a refused command must change nothing.

use std::time::Duration;

use holdfast_core::error::Error;
use holdfast_core::head::Head;
use holdfast_proto::v1;
use node::objects::RequestContext;
use tokio::time::sleep;

use super::delegations::{self, Stored};
use super::model::{Name, Refusal};
use super::rights::{Key, Role, USERS, Who};
use super::settings::{Settings, some_verbs};
use super::turn::{Session, Turn};
use super::{BUCKETS, Checked, admin, reads, watches};
use crate::actors::issuer_named;

/// A bucket that the model does not follow.
pub(super) const SPARE: &str = "spare";
/// The usage of all buckets is counted at most once a second, and a slow replica may lag.
const TOTALS_FRESH_WITHIN: Duration = Duration::from_secs(2);

/// Errors unless the caller is an administrator, or has a key with the role `or`.
fn allowed(turn: &Turn<'_>, or: &str) -> Result<(), Refusal> {
    let has_role = matches!(turn.who.role, Role::Key(at) if turn.audit.model.keys[at].role == or);
    let is_valid = turn.audit.model.rights(turn.who, turn.name).admitted().is_ok();
    Refusal::Denied.unless(turn.who.role == Role::Admin || has_role && is_valid)
}

pub(super) fn for_admin(turn: &Turn<'_>) -> Result<(), Refusal> {
    allowed(turn, "admin")
}

fn by_name(session: &Session, name: &str) -> v1::DeleteByName {
    v1::DeleteByName { request_id: session.request_id(), name: name.to_owned() }
}

/// The request of a backup or a restore. A caller who may not see attributes goes on without, and must still be refused.
fn with_attributes(session: &Session) -> RequestContext {
    let mut principal = session.context.principal.clone();
    drop(session.api.allow_attributes(&mut principal));
    RequestContext::new(principal)
}

/// Has the caller create a key for the whole cluster, and adds it to the model.
pub(super) async fn add_key(turn: &mut Turn<'_>, role: &'static str) -> Checked {
    let verbs = match role {
        "data" => some_verbs(&mut turn.random),
        "backup" => vec!["read", "list", "history"],
        _ => Vec::new(),
    };
    let asked = verbs.iter().filter(|_| role == "data").map(ToString::to_string).collect();
    let key = v1::AccessKey { name: role.into(), role: role.into(), verbs: asked, ..Default::default() };
    let imported = turn.random.one_in(2).then(|| format!("{:016X}", turn.random.bits()));
    let expected = for_admin(turn);
    let real = ask!(turn, Step, [key, imported], |s| {
        let editor = s.admin.settings(&s.context)?;
        let request_id = s.request_id();
        let Some(access_key_id) = imported else {
            return editor
                .create_key(v1::CreateKeyRequest { request_id, key: Some(key), ..Default::default() })
                .await;
        };
        let secret_access_key = format!("the secret of {access_key_id}").replace(' ', "-");
        editor
            .import_key(v1::ImportKeyRequest {
                request_id,
                key: Some(key),
                access_key_id,
                secret_access_key,
                ..Default::default()
            })
            .await
    });
    turn.expect(role, expected, real.clone().map(drop))?;
    if let Ok(v1::CreateKeyResponse { id, token }) = real {
        let key = Key {
            id,
            token,
            role,
            bucket: "",
            prefix: "",
            verbs,
            more: None,
            is_revoked: false,
            end_hour: None,
        };
        turn.audit.model.keys.push(key);
    }
    Ok(())
}

pub(super) async fn create_key(turn: &mut Turn<'_>) -> Checked {
    add_key(turn, "data").await?;
    check_keys(turn).await
}

pub(super) async fn remove_key(turn: &mut Turn<'_>) -> Checked {
    let who = std::mem::replace(&mut turn.who, Who::ADMIN);
    add_key(turn, "data").await?;
    let at = turn.audit.model.keys.len() - 1;
    let id = turn.audit.model.keys[at].id.clone();
    turn.who = who;
    let expected = for_admin(turn);
    turn.audit.model.keys[at].is_revoked = expected.is_ok();
    let real = ask!(turn, Write, [id], |s| s.admin.settings(&s.context)?.revoke_key(by_name(&s, &id)).await);
    turn.expect(id, expected, real.map(drop))?;
    check_keys(turn).await?;
    turn.who = Who { role: Role::Key(at), ..Who::ADMIN };
    turn.change_node();
    reads::get(turn).await
}

/// The caller, and then an administrator, lists the keys.
async fn check_keys(turn: &mut Turn<'_>) -> Checked {
    for who in [turn.who, Who::ADMIN] {
        turn.who = who;
        let live = turn.audit.model.keys.iter().filter(|key| !key.is_revoked);
        let mut ids = Vec::from_iter(live.map(|key| key.id.clone()));
        ids.sort();
        let expected = for_admin(turn).map(|()| ids);
        let real = ask!(turn, Read, [], |s| s.admin.settings(&s.context)?.list_keys().await);
        turn.expect(
            "keys",
            expected,
            real.map(|listed| listed.keys.into_iter().map(|key| key.id).collect()),
        )?;
    }
    Ok(())
}

/// Removes the second issuer, whose user is then refused, and adds it again.
pub(super) async fn replace_issuer(turn: &mut Turn<'_>) -> Checked {
    let (name, ..) = USERS[2];
    let who = turn.who;
    let expected = for_admin(turn);
    watches::drop_where(turn.audit, |_| true).await?;
    let real =
        ask!(turn, Write, [], |s| s.admin.settings(&s.context)?.delete_issuer(by_name(&s, name)).await);
    turn.expect("delete", expected, real.map(drop))?;
    let real = ask!(turn, Read, [], |s| s.admin.settings(&s.context)?.list_issuers().await);
    turn.expect("list", expected.map(|()| 1), real.map(|listed| listed.issuers.len()))?;
    turn.who = Who { role: Role::User(2), ..Who::ADMIN };
    turn.change_node();
    let real = ask!(turn, Read, [], |_s| Ok(()));
    turn.expect("its user", Refusal::Denied.unless(expected.is_err()), real)?;
    turn.who = who;
    let real = ask!(turn, Write, [], |s| {
        let request = v1::PutIssuerRequest {
            request_id: s.request_id(),
            issuer: Some(issuer_named(name, 0)),
            details: None,
        };
        s.admin.settings(&s.context)?.put_issuer(request).await
    });
    turn.expect("put", expected, real.map(drop))
}

/// Creates a new bucket, and then tries that again.
pub(super) async fn create_bucket(turn: &mut Turn<'_>) -> Checked {
    let name = format!("new-{:x}", turn.random.bits());
    let created = for_admin(turn);
    for expected in [created, created.and(Err(Refusal::Condition))] {
        let real = ask!(turn, Step, [name], |s| {
            let request = v1::PutBucketRequest {
                request_id: s.request_id(),
                name,
                config: String::new(),
                create_only: true,
            };
            s.admin.settings(&s.context)?.put_bucket(request).await
        });
        turn.expect(&name, expected, real.map(drop))?;
    }
    let expected = allowed(turn, "backup").map(|()| created.is_ok());
    let real = ask!(turn, Read, [], |s| s.admin.list_buckets(&s.context).await);
    turn.expect("list", expected, real.map(|listed| listed.buckets.iter().any(|bucket| bucket.name == name)))
}

/// Deletes the second bucket if it is empty, and creates it again. Its old links and grants must stay ended.
pub(super) async fn delete_bucket(turn: &mut Turn<'_>) -> Checked {
    let who = turn.who;
    let expected = for_admin(turn);
    turn.name = Name(BUCKETS[1], turn.name.1);
    turn.who = Who::ADMIN;
    super::links::share_folder(turn).await?;
    watches::drop_where(turn.audit, |_| true).await?;
    let model = &mut turn.audit.model;
    let shared = Stored::under(model, Name(BUCKETS[1], ""));
    let expected = expected.and(Refusal::Invalid.unless(model.under(BUCKETS[1], "").next().is_none()));
    turn.who = who;
    let real = ask!(turn, Step, [], |s| s.admin.delete_bucket(&s.context, by_name(&s, BUCKETS[1])).await);
    turn.expect("delete", expected, real.map(drop))?;
    if expected.is_ok() {
        shared.iter().for_each(|stored| stored.end(&mut turn.audit.model));
        turn.audit.model.buckets[1] = Settings::default();
        admin::configure(turn).await?;
    }
    let name = turn.name;
    delegations::verify(turn, &shared, &[name]).await
}

/// An administrator sets a hook. The caller then tries every call on it.
pub(super) async fn manage_hook(turn: &mut Turn<'_>) -> Checked {
    const NAME: &str = "spare";
    let expected = for_admin(turn);
    let who = turn.who;
    let mut secret = String::new();
    for setter in [Who::ADMIN, who] {
        turn.who = setter;
        let real = ask!(turn, Write, [], |s| {
            let url = crate::receiver::URL.replace("8080", "8081");
            let hook = v1::Hook {
                name: NAME.into(),
                bucket: SPARE.into(),
                url,
                disabled: true,
                ..Default::default()
            };
            s.api
                .hooks(&s.context)?
                .put(v1::PutHookRequest { request_id: s.request_id(), hook: Some(hook) })
                .await
        });
        secret = real.as_ref().map_or(secret, |put| put.secret.clone());
        turn.expect("put", for_admin(turn), real.map(drop))?;
    }
    let real = ask!(turn, Write, [], |s| {
        let request = v1::HookSecretRequest { request_id: s.request_id(), name: NAME.into(), rotate: true };
        s.api.hooks(&s.context)?.secret(request).await
    });
    turn.expect("rotate", expected.map(|()| true), real.map(|rotated| rotated.secret != secret))?;
    let real = ask!(turn, Read, [], |s| {
        let hooks = s.api.hooks(&s.context)?;
        let request = v1::DeliveriesRequest { name: NAME.into(), ids: Vec::new() };
        let listed = hooks
            .list_deliveries(v1::ListDeliveriesRequest { name: NAME.into(), ..Default::default() })
            .await?;
        let changed = hooks.replay(request.clone()).await?.count + hooks.discard(request).await?.count;
        let tested = hooks.test(v1::TestHookRequest { name: NAME.into() }).await?;
        Ok((listed.deliveries.len(), changed, tested.status))
    });
    turn.expect("deliveries", expected.map(|()| (0, 0, 0)), real)?;
    let real = ask!(turn, Write, [], |s| s.api.hooks(&s.context)?.delete(by_name(&s, NAME)).await);
    turn.expect("delete", expected, real.map(drop))?;
    turn.who = Who::ADMIN;
    let real = ask!(turn, Read, [], |s| s.api.hooks(&s.context)?.list(v1::ListHooksRequest::default()).await);
    let has_it = |listed: v1::ListHooksResponse| {
        listed.hooks.iter().flat_map(|it| &it.hook).any(|hook| hook.name == NAME)
    };
    turn.expect("list", Ok(expected.is_err()), real.map(has_it))
}

pub(super) async fn abort_upload(turn: &mut Turn<'_>) -> Checked {
    let expected = for_admin(turn);
    let who = std::mem::replace(&mut turn.who, Who::ADMIN);
    let name = Name(SPARE, "upload");
    let created =
        ask!(turn, Step, [], |s| s.api.multipart().create(&s.context, &name.real(), Head::default()).await);
    let id = created.map_err(|error| error.to_string())?;
    turn.who = who;
    let real = ask!(turn, Read, [], |s| {
        s.admin
            .list_uploads(&s.context, v1::ListUploadsRequest { bucket: SPARE.into(), prefix: String::new() })
            .await
    });
    turn.expect(
        "list",
        expected.map(|()| true),
        real.map(|listed| listed.uploads.iter().any(|it| it.id == id.to_string())),
    )?;
    let real = ask!(turn, Write, [], |s| {
        let upload = v1::UnfinishedUpload {
            bucket: SPARE.into(),
            key: name.1.into(),
            id: id.to_string(),
            multipart: true,
            ..Default::default()
        };
        s.admin.abort_upload(&s.context, upload).await
    });
    turn.expect("abort", expected, real)?;
    turn.who = Who::ADMIN;
    let real = ask!(turn, Read, [], |s| s.api.multipart().open(&s.context, &name.real(), id).await.map(drop));
    turn.expect("open", Refusal::NotFound.unless(expected.is_err()), real)
}

/// A restore of the present settings changes nothing, as the later steps check. `two_sites` restores older ones.
pub(super) async fn back_up(turn: &mut Turn<'_>) -> Checked {
    let expected = allowed(turn, "backup");
    let real =
        ask!(turn, Read, [], |s| s.admin.export_settings(&with_attributes(&s), Default::default()).await);
    let json = real.as_ref().map(|exported| exported.json.clone()).unwrap_or_default();
    turn.expect("export", expected, real.map(drop))?;
    let real = ask!(turn, Write, [], |s| {
        let request = v1::RecordBackupRequest { request_id: s.request_id(), bucket: String::new() };
        s.admin.record_backup(&s.context, request).await
    });
    turn.expect("record", expected, real.map(drop))?;
    let real = ask!(turn, Write, [json], |s| {
        let request = v1::ImportSettingsRequest {
            request_id: s.request_id(),
            json,
            overwrite: true,
            ..Default::default()
        };
        s.admin.settings(&with_attributes(&s))?.import_settings(request).await
    });
    turn.expect("import", for_admin(turn), real.map(drop))
}

/// The commands on the cluster. `upkeep` checks their effects.
pub(super) async fn operate(turn: &mut Turn<'_>) -> Checked {
    let expected = for_admin(turn);
    let id = turn.random.bits() | 1;
    let real = ask!(turn, Read, [], |s| s.admin.scrub(&s.context, id).await);
    turn.expect("scrub", expected, real.map(drop))?;
    let real = ask!(turn, Read, [], |s| {
        s.admin
            .change_layout(&s.context, v1::ChangeLayoutRequest { paused: Some(false), ..Default::default() })
            .await
    });
    turn.expect("resume", expected.map(|()| 0), real.map(|plan| plan.moving))?;
    let real = ask!(turn, Read, [], |s| {
        s.admin
            .expire(
                &s.context,
                v1::ExpireRequest { bucket: BUCKETS[0].into(), dry_run: true, ..Default::default() },
            )
            .await
    });
    turn.expect("expire", expected, real.map(drop))
}

pub(super) async fn monitor(turn: &mut Turn<'_>) -> Checked {
    let expected = allowed(turn, "monitor");
    let real = ask!(turn, Read, [], |s| s.admin.status(&s.context, false).await);
    turn.expect("status", expected, real.map(drop))?;
    let real = ask!(turn, Read, [], |s| s.admin.check(&s.context, &v1::Check::default()).await);
    turn.expect("check", expected, real.map(drop))?;
    let real = ask!(turn, Read, [], |s| s.admin.retirements(&s.context).await);
    turn.expect("retirements", expected, real.map(drop))?;
    let model = &turn.audit.model;
    let totals =
        BUCKETS.map(|bucket| model.under(bucket, "").filter_map(|(_, stack)| stack.object()).count() as u64);
    let real = ask!(turn, Read, [], |s| {
        s.admin.bucket_usage(&s.context).await?;
        sleep(TOTALS_FRESH_WITHIN).await;
        let all = s.admin.bucket_usage(&s.context).await?;
        Ok::<_, Error>(
            BUCKETS.map(|name| all.iter().find(|it| it.bucket.as_str() == name).map(|it| it.usage.objects)),
        )
    });
    turn.expect("usage", expected.map(|()| totals.map(Some)), real)
}

/// An explanation must say what the request would get.
pub(super) async fn explain(turn: &mut Turn<'_>) -> Checked {
    let name = turn.name;
    let verb = turn.random.pick(&["create", "delete", "list", "share"]);
    let model = &turn.audit.model;
    let through = model
        .loans
        .len()
        .checked_sub(1)
        .filter(|at| model.loans[*at].path.0 == name.0 && turn.random.one_in(2));
    let user = Who { role: Role::User(turn.random.index(USERS.len())), through, ..Who::ADMIN };
    let is_allowed = model.rights(user, name).to(verb).is_ok();
    let id = through.map(|at| model.loans[at].id.clone());
    let token = model.token(user.role).unwrap_or_default();
    let request = v1::ExplainRequest {
        bucket: name.0.into(),
        key: name.1.into(),
        verb: verb.into(),
        token,
        ..Default::default()
    };
    let expected = for_admin(turn).map(|()| is_allowed);
    let real = ask!(turn, Read, [request, id], |s| {
        let editor = s.admin.settings(&s.context)?;
        match id {
            Some(id) => editor.explain_grant(v1::ExplainGrantRequest { request: Some(request), id }).await,
            None => editor.explain(request).await,
        }
    });
    turn.expect((user, verb), expected, real.map(|explained| explained.allowed))
}
