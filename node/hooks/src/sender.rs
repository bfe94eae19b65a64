//! Signs and sends one request, as Standard Webhooks specifies.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use holdfast_core::events::{EventId, HookId};
use holdfast_proto::v1;
use http::header::CONTENT_TYPE;
use http::{Request, Uri};
use node_access::AccessOptions;
use node_access::receivers::HookTargets;
use node_access::receivers::{HookHosts, Post, Posted};
use node_env::Ambient;
use node_settings::data_key::DataKey;
use node_settings::hook::{Seeds, StoredHook};
use node_settings::store::SettingsStore;
use parking_lot::Mutex;
use ring::hmac;
use serde_json::Value;
use tokio::time::{Instant, timeout};

/// The shortest that Standard Webhooks recommends.
const TIMEOUT: Duration = Duration::from_secs(15);
/// How long the previous secret also signs, so that a receiver can be redeployed.
const OVERLAP_MS: u64 = 86_400_000;

pub(crate) struct Sender {
    post: Post,
    hosts: HookHosts,
    pub(crate) targets: HookTargets,
    is_enforced: bool,
    settings: Arc<SettingsStore>,
    ambient: Arc<dyn Ambient>,
    /// Successful and failed.
    attempts: Mutex<BTreeMap<HookId, [u64; 2]>>,
}

impl Sender {
    pub(crate) fn new(
        access: &AccessOptions,
        settings: Arc<SettingsStore>,
        ambient: Arc<dyn Ambient>,
    ) -> Self {
        Self {
            post: access.post.clone(),
            hosts: access.hook_hosts.clone(),
            targets: access.hook_targets.clone(),
            is_enforced: access.is_enforced,
            settings,
            ambient,
            attempts: Mutex::default(),
        }
    }

    /// Whether any host is allowed.
    pub(crate) fn can_send(&self) -> bool {
        self.is_enforced || !self.hosts.is_empty()
    }

    /// Errors unless this node may send to the hook's URL.
    pub(crate) fn allowed_uri(&self, hook: &StoredHook) -> Result<Uri, String> {
        let uri = hook.uri().map_err(|error| error.message)?;
        self.hosts.check(&uri, self.is_enforced).map(|()| uri)
    }

    pub(crate) fn secret(&self, hook: &StoredHook) -> String {
        format!("whsec_{}", BASE64_STANDARD.encode(Self::key(&self.data_key(), &hook.seeds.current)))
    }

    /// Also answers the response's `Retry-After`.
    pub(crate) async fn send(
        &self,
        hook: &StoredHook,
        id: EventId,
        body: &Value,
    ) -> (v1::HookAnswer, Duration) {
        let began = Instant::now();
        let posted = timeout(TIMEOUT, async { (self.post)(self.request_for(hook, id, body)?).await }).await;
        let posted =
            posted.unwrap_or_else(|_| Err(format!("timeout: no response within {} s", TIMEOUT.as_secs())));
        let Posted { status, text, retry_after } =
            posted.unwrap_or_else(|text| Posted { text, ..Posted::default() });
        let text = if (300..400).contains(&status) {
            "redirects are not followed: set the final URL".to_owned()
        } else {
            text
        };
        let (unix_ms, duration_ms) = (self.ambient.unix_ms(), began.elapsed().as_millis() as u32);
        (v1::HookAnswer { status: status.into(), text, unix_ms, duration_ms }, retry_after)
    }

    pub(crate) fn count(&self, hook: HookId, has_failed: bool) {
        self.attempts.lock().entry(hook).or_default()[usize::from(has_failed)] += 1;
    }

    pub(crate) fn attempts(&self, hook: HookId) -> [u64; 2] {
        self.attempts.lock().get(&hook).copied().unwrap_or_default()
    }

    fn request_for(&self, hook: &StoredHook, id: EventId, body: &Value) -> Result<Request<Bytes>, String> {
        let Some(name) = &hook.target else { return self.request(hook, id, body.to_string()) };
        let target = self.targets.get(name).ok_or_else(|| {
            format!("this node has no webhook target {name:?}: set its MINIO_NOTIFY_WEBHOOK_* variables")
        })?;
        let mut request = self.request(
            &StoredHook { url: target.url.clone(), ..hook.clone() },
            id,
            crate::payload::as_minio(body.clone()).to_string(),
        )?;
        request
            .headers_mut()
            .extend(target.authorization.clone().map(|value| (http::header::AUTHORIZATION, value)));
        Ok(request)
    }

    fn request(&self, hook: &StoredHook, id: EventId, body: String) -> Result<Request<Bytes>, String> {
        let (Seeds { current, previous }, now_unix_ms) = (&hook.seeds, self.ambient.unix_ms());
        let previous =
            previous.iter().filter(|(_, unix_ms)| now_unix_ms.saturating_sub(*unix_ms) < OVERLAP_MS);
        let signed = format!("{id}.{}.{body}", now_unix_ms / 1000);
        let seeds = [current].into_iter().chain(previous.map(|(seed, _)| seed));
        let data_key = self.data_key();
        let signatures = seeds.flat_map(|seed| data_key.each().map(|key| Self::key(&key, seed))).map(|key| {
            let key = hmac::Key::new(hmac::HMAC_SHA256, &key);
            format!("v1,{}", BASE64_STANDARD.encode(hmac::sign(&key, signed.as_bytes())))
        });
        Request::post(self.allowed_uri(hook)?)
            .header(CONTENT_TYPE, "application/json")
            .header("webhook-id", id.to_string())
            .header("webhook-timestamp", now_unix_ms / 1000)
            .header("webhook-signature", Vec::from_iter(signatures).join(" "))
            .body(body.into())
            .map_err(|error| error.to_string())
    }

    /// An open cluster has none, and its secrets rest on their seeds alone.
    fn data_key(&self) -> DataKey {
        self.settings.data_key().unwrap_or(DataKey::new([0; 32]))
    }

    fn key(data_key: &DataKey, seed: &str) -> [u8; 32] {
        data_key.mac("holdfast webhook secret", seed.as_bytes()).into()
    }
}
