//! An administrator's calls on hooks and their deliveries. hooks.proto describes each.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::{join_all, try_join_all};
use holdfast_core::error::Error;
use holdfast_core::events::{EventId, Filter, HookId, Queue, Wait};
use holdfast_core::ids::BucketName;
use holdfast_proto::v1;
use node_access::authorizer::Authorizer;
use node_access::context::RequestContext;
use node_access::editor::SettingsEditor;
use node_access::receivers::HookTarget;
use node_backend::request::invalid;
use node_settings::backup::remember_removal;
use node_settings::hook::{HOOKS_MAX, StoredHook, no_such_hook};
use tokio::time::Instant;

use super::queues::Entry;
use super::{Hooks, payload};

/// Deliveries in a page, and in one request.
const DELIVERIES_MAX: usize = 100;
/// The hooks are listed without the counts that take longer.
const STATUS_TIME: Duration = Duration::from_secs(2);

/// For one request. Only `ObjectApi::hooks` hands one out, after checking the caller.
pub struct HookApi<'a> {
    hooks: &'a Hooks,
    context: &'a RequestContext,
    editor: SettingsEditor<'a>,
}

impl<'a> HookApi<'a> {
    /// For a caller that was checked.
    pub fn new(hooks: &'a Hooks, context: &'a RequestContext, authorizer: &'a Authorizer) -> Self {
        Self { hooks, context, editor: SettingsEditor::new(context, authorizer, None) }
    }

    /// Creates a hook, or replaces its settings.
    pub async fn put(&self, request: v1::PutHookRequest) -> Result<v1::PutHookResponse, Error> {
        let hook = request.hook.unwrap_or_default();
        let (name, hook) =
            (&hook.name.clone(), StoredHook::new(hook, HookId(self.random() as u64), self.new_seed())?);
        if !hook.disabled {
            self.hooks.sender.allowed_uri(&hook).map_err(invalid)?;
        }
        let mut warnings = hook.warnings();
        if !self.editor.document().await?.buckets.contains_key(&hook.bucket)
            && self.editor.has_objects(&BucketName::new(&hook.bucket)?).await == Ok(false)
        {
            warnings.push(format!("bucket {} does not exist yet", hook.bucket));
        }
        self.editor
            .change("set hook", name, &request.request_id, &|document| {
                let StoredHook { id, seeds, target, url, .. } =
                    document.hooks.get(name).unwrap_or(&hook).clone();
                let target = target.filter(|_| url == hook.url);
                document.hooks.insert(name.clone(), StoredHook { id, seeds, target, ..hook.clone() });
                document.removed.remove(&format!("hook {name}"));
                if document.hooks.len() > HOOKS_MAX {
                    return Err(invalid(format!("a cluster has at most {HOOKS_MAX} hooks")));
                }
                Ok(())
            })
            .await?;
        Ok(v1::PutHookResponse { secret: self.hooks.sender.secret(&self.find(name).await?), warnings })
    }

    /// The hooks, with the state of their queues.
    pub async fn list(&self, _: v1::ListHooksRequest) -> Result<v1::ListHooksResponse, Error> {
        let (hooks, queues) = (self.editor.document().await?.hooks, &self.hooks.queues);
        let deadline = self.context.deadline.min(Instant::now() + STATUS_TIME);
        let status = |(name, hook): (String, StoredHook)| async move {
            let (pending, failed, first) = tokio::join!(
                queues.count(Queue::pending(hook.id), deadline),
                queues.count(Queue::failed(hook.id), deadline),
                self.page(Queue::pending(hook.id), EventId::default(), 1, deadline),
            );
            let oldest = first.ok().and_then(|mut page| page.deliveries.pop());
            v1::HookStatus { hook: Some(hook.to_wire(&name)), pending, failed, oldest }
        };
        Ok(v1::ListHooksResponse { hooks: join_all(hooks.into_iter().map(status)).await })
    }

    /// Deletes a hook. The couriers then discard its events.
    pub async fn delete(
        &self,
        v1::DeleteByName { request_id, name }: v1::DeleteByName,
    ) -> Result<v1::Changed, Error> {
        self.editor
            .change("delete hook", &name, &request_id, &|document| {
                remember_removal(document, format!("hook {name}"), self.now_unix_ms());
                document.hooks.remove(&name).map(drop).ok_or_else(no_such_hook)
            })
            .await
    }

    /// The signing secret, perhaps a new one.
    pub async fn secret(&self, request: v1::HookSecretRequest) -> Result<v1::HookSecret, Error> {
        let v1::HookSecretRequest { request_id, name, rotate } = request;
        if rotate {
            self.editor
                .change("rotate hook secret", &name, &request_id, &|document| {
                    let seeds = &mut document.hooks.get_mut(&name).ok_or_else(no_such_hook)?.seeds;
                    seeds.previous =
                        Some((std::mem::replace(&mut seeds.current, self.new_seed()), self.now_unix_ms()));
                    Ok(())
                })
                .await?;
        }
        Ok(v1::HookSecret { secret: self.hooks.sender.secret(&self.find(&name).await?) })
    }

    /// Sends a test event.
    pub async fn test(
        &self,
        v1::TestHookRequest { name }: v1::TestHookRequest,
    ) -> Result<v1::HookAnswer, Error> {
        let (hook, id) = (self.find(&name).await?, EventId::new(self.now_unix_ms(), self.random()));
        self.context.principal.log_action("test hook", &name);
        Ok(self.hooks.sender.send(&hook, id, &payload::of_test(&name, &hook, id)).await.0)
    }

    /// One page of a queue.
    pub async fn list_deliveries(
        &self,
        request: v1::ListDeliveriesRequest,
    ) -> Result<v1::ListDeliveriesResponse, Error> {
        let queue = Queue { hook: self.find(&request.name).await?.id, is_failed: request.failed };
        let from = match &*request.page_token {
            "" => EventId::default(),
            token => {
                token.parse().map_err(|_| invalid("the page token is not from a listing of deliveries"))?
            }
        };
        self.page(queue, from, DELIVERIES_MAX, self.context.deadline).await
    }

    /// Makes deliveries pending, and due now.
    pub async fn replay(&self, request: v1::DeliveriesRequest) -> Result<v1::DeliveriesResponse, Error> {
        let (queues, deadline) = (&self.hooks.queues, self.context.deadline);
        let replay = |queue: Queue, id| async move {
            let Some(mut entry) = queues.read(queue, id, deadline).await? else { return Ok(false) };
            let now_unix_ms = queues.backend.clock(&queue.entry(id)).stamp_unix_ms;
            (entry.wait, entry.stored.since_unix_ms, entry.stored.attempts) =
                (Wait::default(), now_unix_ms, 0);
            queues.save(&entry, Queue::pending(queue.hook), deadline).await.map(|()| true)
        };
        self.for_each("replay deliveries", request, replay).await
    }

    /// Removes deliveries.
    pub async fn discard(&self, request: v1::DeliveriesRequest) -> Result<v1::DeliveriesResponse, Error> {
        let discard = |queue, id| self.hooks.queues.remove(queue, id, self.context.deadline);
        self.for_each("discard deliveries", request, discard).await
    }

    /// Whether this node has a webhook target of this name.
    pub fn has_target(&self, name: &str) -> bool {
        self.hooks.sender.targets.contains_key(name)
    }

    /// Enables the bucket's hooks with these [destinations](StoredHook::destination) and filters, and disables its others.
    pub async fn set_filters(
        &self,
        bucket: &BucketName,
        filters: &BTreeMap<String, Vec<Filter>>,
    ) -> Result<(), Error> {
        let is_its = |hook: &StoredHook| hook.bucket == bucket.as_str();
        self.editor
            .change("configure notifications", bucket.as_str(), &self.random().to_be_bytes(), &|document| {
                for wanted in filters.keys() {
                    if !document
                        .hooks
                        .iter()
                        .any(|(name, hook)| is_its(hook) && hook.destination(name) == *wanted)
                    {
                        let (name, hook) = self.for_target(bucket, wanted)?;
                        if document.hooks.insert(name, hook).is_some() || document.hooks.len() > HOOKS_MAX {
                            return Err(invalid(format!(
                                "a cluster has at most {HOOKS_MAX} hooks, each with its own name"
                            )));
                        }
                    }
                }
                for (name, hook) in document.hooks.iter_mut().filter(|(_, hook)| is_its(hook)) {
                    let given = filters.get(&hook.destination(name));
                    hook.disabled = given.is_none();
                    hook.filters = given.unwrap_or(&hook.filters).clone();
                    hook.check(name)?;
                }
                Ok(())
            })
            .await
            .map(drop)
    }

    /// A new hook for the target with this ARN, and its name.
    fn for_target(&self, bucket: &BucketName, arn: &str) -> Result<(String, StoredHook), Error> {
        let Some((target, HookTarget { url, .. })) =
            arn.split(':').nth(4).and_then(|name| self.hooks.sender.targets.get_key_value(name))
        else {
            return Err(invalid(format!(
                "bucket {bucket} has no hook {arn:?}: create it with `holdfast hook set`, or set MINIO_NOTIFY_WEBHOOK_* for `holdfast server`"
            )));
        };
        let name = format!(
            "{target:.20}.{:.32}.{}",
            bucket.as_str(),
            &blake3::hash(format!("{arn}{bucket}").as_bytes()).to_hex()[..8]
        );
        let hook = v1::Hook {
            name: name.clone(),
            bucket: bucket.to_string(),
            url: url.clone(),
            format: "s3".to_owned(),
            ..Default::default()
        };
        let hook = StoredHook::new(hook, HookId(self.random() as u64), self.new_seed())?;
        self.hooks.sender.allowed_uri(&hook).map_err(invalid)?;
        Ok((name, StoredHook { target: Some(target.clone()), ..hook }))
    }

    async fn page(
        &self,
        queue: Queue,
        from: EventId,
        limit: usize,
        deadline: Instant,
    ) -> Result<v1::ListDeliveriesResponse, Error> {
        let (ids, next) = self.hooks.queues.page(queue, from, limit, deadline).await?;
        let entries =
            try_join_all(ids.into_iter().map(|id| self.hooks.queues.read(queue, id, deadline))).await?;
        Ok(v1::ListDeliveriesResponse {
            deliveries: entries.into_iter().flatten().map(Entry::into_delivery).collect(),
            next_page_token: next.map(|id| id.to_string()).unwrap_or_default(),
        })
    }

    /// `change` answers whether the entry was in that queue.
    async fn for_each<F: Future<Output = Result<bool, Error>>>(
        &self,
        action: &str,
        v1::DeliveriesRequest { name, ids }: v1::DeliveriesRequest,
        change: impl Fn(Queue, EventId) -> F,
    ) -> Result<v1::DeliveriesResponse, Error> {
        if ids.len() > DELIVERIES_MAX {
            return Err(invalid(format!("one call takes at most {DELIVERIES_MAX} ids")));
        }
        let ids = ids.iter().map(|id| id.parse()).collect::<Result<BTreeSet<EventId>, _>>()?;
        let (hook, change) = (self.find(&name).await?.id, &change);
        self.context.principal.log_action(action, &format!("{} of {name}", ids.len()));
        let in_both = |id| async move {
            Ok::<_, Error>(change(Queue::pending(hook), id).await? | change(Queue::failed(hook), id).await?)
        };
        let found = try_join_all(ids.into_iter().map(in_both)).await?;
        Ok(v1::DeliveriesResponse { count: found.into_iter().map(u32::from).sum() })
    }

    async fn find(&self, name: &str) -> Result<StoredHook, Error> {
        self.editor.document().await?.hooks.remove(name).ok_or_else(no_such_hook)
    }

    fn new_seed(&self) -> String {
        format!("{:032x}{:032x}", self.random(), self.random())
    }

    fn random(&self) -> u128 {
        self.hooks.queues.backend.fresh_upload_id().0
    }

    fn now_unix_ms(&self) -> u64 {
        self.hooks.queues.backend.ambient().unix_ms()
    }
}
