//! The generator of watches. Between any two calls, each view must come to equal the model, or end with its caller's right.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::StreamExt as _;
use holdfast_proto::v1;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};
use tokio_util::task::AbortOnDropHandle;

use super::listings::Scope;
use super::model::Refusal;
use super::rights::Who;
use super::turn::{PAUSE, SETTLES_WITHIN, Turn};
use super::{Audit, Checked};

/// Without a fault no hint is lost, so a view waits for no anti-entropy. A right is checked every 10 s.
const CALM_WITHIN: std::time::Duration = std::time::Duration::from_secs(15);

/// The version of each key; of a folder, nothing.
type View = Result<BTreeMap<String, String>, Refusal>;

/// One stream.
pub(super) struct Watch {
    who: Who,
    scopes: Vec<Scope>,
    /// Of each scope. Its reader has a clone while the stream lasts.
    views: Arc<Mutex<Vec<Option<View>>>>,
    _reader: AbortOnDropHandle<()>,
}

pub(super) async fn watch(turn: &mut Turn<'_>) -> Checked {
    let (who, scopes) = (turn.who, Vec::from_iter((0..1 + turn.random.below(3)).map(|_| Scope::draw(turn))));
    if turn.audit.model.rights(who, turn.name).admitted().is_err() {
        return Ok(());
    }
    let pause = turn.random.pick(&[0, 0, 3]) * PAUSE;
    let real = ask!(turn, Read, [scopes], |s| {
        let asked = scopes.iter().map(|scope| scope.request(String::new())).collect();
        let mut stream =
            s.api.watches().open(s.context, v1::WatchRequest { scopes: asked, unlisted: Vec::new() }).await?;
        let views = Arc::new(Mutex::new(vec![None; scopes.len()]));
        let shared = views.clone();
        let reader = holdfast::tasks::spawn(async move {
            while let Some(message) = stream.next().await {
                match message {
                    Ok(message) => apply(&mut shared.lock(), message),
                    Err(error) if error.code.is_transient() => {}
                    Err(error) => shared.lock().fill(Some(Err(Refusal::of(&error.code)))),
                }
                sleep(pause).await;
            }
        });
        Ok(Watch { who, scopes, views, _reader: AbortOnDropHandle::new(reader) })
    });
    let real = real.map(|watch| turn.audit.watches.insert(0, watch));
    turn.audit.watches.truncate(3);
    turn.expect(scopes, Ok(()), real)
}

/// Ends the watches through grants. A change of their grant would end them too, and their clients would open others.
pub(super) async fn drop_lent(audit: &mut Audit) -> Checked {
    drop_where(audit, |who| who.through.is_some()).await
}

/// Checks the watches of some callers a last time, and ends them.
pub(super) async fn drop_where(audit: &mut Audit, is_ending: fn(Who) -> bool) -> Checked {
    converge(audit).await?;
    audit.watches.retain(|watch| !is_ending(watch.who));
    Ok(())
}

fn apply(views: &mut [Option<View>], message: v1::WatchResponse) {
    let view = &mut views[message.scope as usize];
    if message.listing || message.error.is_some() {
        *view = Some(Refusal::Denied.unless(message.error.is_none()).map(|()| BTreeMap::new()));
    }
    let (Some(Ok(view)), present) = (view, message.present.unwrap_or_default()) else { return };
    view.retain(|name, _| !message.absent.contains(name));
    view.extend(present.objects.into_iter().map(|info| (info.key, info.version)));
    view.extend(present.prefixes.into_iter().map(|folder| (folder, String::new())));
}

/// Also before rights change, since a scope that was refused stays so. Such a stream is then dropped.
pub(super) async fn converge(Audit { model, watches, is_calm, .. }: &mut Audit) -> Checked {
    let end = Instant::now() + if *is_calm { CALM_WITHIN } else { SETTLES_WITHIN };
    for Watch { who, scopes, views, .. } in &*watches {
        let expected = Vec::from_iter(scopes.iter().map(|scope| {
            let entries = model.under(scope.prefix.0, scope.prefix.1).filter_map(|(name, stack)| {
                let version = stack.object()?.version?.to_text();
                Some(
                    scope
                        .folder_of(name.1)
                        .map_or((name.1.to_owned(), version), |folder| (folder.to_owned(), String::new())),
                )
            });
            Some(model.rights(*who, scope.prefix).to_all("list").map(|()| entries.collect()))
        }));
        // A fault may end a stream, whose client would open another.
        while *views.lock() != expected && (*is_calm || Arc::strong_count(views) > 1) {
            if Instant::now() > end {
                return Err(format!(
                    "a watch of {who:?} on {scopes:?} shows {:?}, and the model {expected:?}",
                    views.lock()
                ));
            }
            sleep(PAUSE).await;
        }
    }
    watches.retain(|watch| !watch.views.lock().iter().flatten().any(Result::is_err));
    Ok(())
}
