//! Webhooks and their deliveries. Every call needs an admin key on a secured cluster.

use futures_util::{Stream, TryStreamExt as _, stream};
use holdfast_proto::v1;
use holdfast_proto::v1::hooks_client::HooksClient;

use crate::access::{CHANGE_WORK_MS, changed};
use crate::client::Client;
use crate::error::Error;
use crate::keyless::call;

pub use holdfast_proto::v1::{
    Delivery, Hook, HookAnswer, HookFilter, HookStatus, PutHookResponse as HookSet,
};

/// A node waits 15 s for the receiver.
const TEST_WORK_MS: u64 = 20_000;
/// What a node takes in one call.
const IDS_MAX: usize = 100;

/// Which of a hook's undelivered events.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum DeliveryState {
    /// They are still retried.
    Pending,
    /// They wait for a replay.
    Failed,
}

impl Client {
    /// Creates a hook, or replaces its settings. Answers its signing secret. Build it from `Hook::default()`, since it may gain fields.
    pub async fn set_hook(&self, hook: Hook) -> Result<HookSet, Error> {
        let request = v1::PutHookRequest { request_id: self.request_id(), hook: Some(hook) };
        changed(call!(self, HooksClient, put, request, CHANGE_WORK_MS))
    }

    /// The hooks by name, with the state of their queues.
    pub async fn hooks(&self) -> Result<Vec<HookStatus>, Error> {
        Ok(call!(self, HooksClient, list, v1::ListHooksRequest {}, CHANGE_WORK_MS)?.hooks)
    }

    /// Deletes a hook, and discards its undelivered events.
    pub async fn delete_hook(&self, name: &str) -> Result<(), Error> {
        changed(call!(self, HooksClient, delete, self.deletion(name), CHANGE_WORK_MS)).map(drop)
    }

    /// The secret that a hook's requests are signed with.
    pub async fn hook_secret(&self, name: &str) -> Result<String, Error> {
        self.secret_of_hook(name, false).await
    }

    /// Replaces that secret, and answers the new one. The old one also signs for a day.
    pub async fn rotate_hook_secret(&self, name: &str) -> Result<String, Error> {
        changed(self.secret_of_hook(name, true).await)
    }

    /// Sends a test event. A receiver that fails is no error: see the answer's status.
    pub async fn test_hook(&self, name: &str) -> Result<HookAnswer, Error> {
        let timeout = std::time::Duration::from_millis(TEST_WORK_MS);
        call!(
            self,
            HooksClient,
            test,
            v1::TestHookRequest { name: name.to_owned() },
            TEST_WORK_MS,
            Some(timeout)
        )
    }

    /// A hook's undelivered events, the oldest first.
    pub fn deliveries<'a>(
        &'a self,
        name: &'a str,
        state: DeliveryState,
    ) -> impl Stream<Item = Result<Delivery, Error>> + 'a {
        let pages = stream::try_unfold(Some(String::new()), move |token| async move {
            let Some(page_token) = token else { return Ok::<_, Error>(None) };
            let request = v1::ListDeliveriesRequest {
                name: name.to_owned(),
                failed: state == DeliveryState::Failed,
                page_token,
            };
            let page = call!(self, HooksClient, list_deliveries, request, CHANGE_WORK_MS)?;
            let next = Some(page.next_page_token).filter(|token| !token.is_empty());
            Ok(Some((stream::iter(page.deliveries.into_iter().map(Ok)), next)))
        });
        pages.try_flatten()
    }

    /// Has pending or failed events sent now. Answers how many of them were queued.
    pub async fn replay_deliveries(&self, name: &str, ids: &[String]) -> Result<u64, Error> {
        let mut count = 0;
        for request in batches(name, ids) {
            count += u64::from(changed(call!(self, HooksClient, replay, request, CHANGE_WORK_MS))?.count);
        }
        Ok(count)
    }

    /// Removes pending or failed events without sending them. Answers how many of them were queued.
    pub async fn discard_deliveries(&self, name: &str, ids: &[String]) -> Result<u64, Error> {
        let mut count = 0;
        for request in batches(name, ids) {
            count += u64::from(changed(call!(self, HooksClient, discard, request, CHANGE_WORK_MS))?.count);
        }
        Ok(count)
    }

    async fn secret_of_hook(&self, name: &str, rotate: bool) -> Result<String, Error> {
        let request = v1::HookSecretRequest { request_id: self.request_id(), name: name.to_owned(), rotate };
        Ok(call!(self, HooksClient, secret, request, CHANGE_WORK_MS)?.secret)
    }
}

fn batches(name: &str, ids: &[String]) -> Vec<v1::DeliveriesRequest> {
    ids.chunks(IDS_MAX)
        .map(|ids| v1::DeliveriesRequest { name: name.to_owned(), ids: ids.to_vec() })
        .collect()
}
