//! Sends the requests for the disks of one machine as one. The answering end is [`Siblings`].
//!
//! Callers send to single nodes as usual. Whatever they have sent by the time that they yield travels together. Any request that
//! the machine does not answer is sent again on its node's own link, so a relay can only be a shortcut.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use holdfast_core::sometimes;
use holdfast_proto::v1;
use holdfast_proto::v1::peer_reply::Body as Reply;
use holdfast_proto::v1::peer_request::Body as Request;
use node_env::tasks;
use parking_lot::Mutex;

use super::link::Callback;
use super::{PeerLink, Siblings};

/// Requests in one relay. With the longest keys that is 3 MiB.
const ITEMS_MAX: usize = 1024;

/// One node's queue of requests for machines with several disks.
#[derive(Default)]
pub(crate) struct Relay {
    /// Set if this node's own process has several disks.
    pub(crate) siblings: OnceLock<Arc<Siblings>>,
    queued: Mutex<Vec<Queued>>,
}

struct Queued {
    link: Arc<PeerLink>,
    request: Request,
    callback: Callback,
}

impl Relay {
    /// As [`PeerLink::send`]. Only within a runtime.
    pub(crate) fn send(self: &Arc<Self>, link: Arc<PeerLink>, request: Request, callback: Callback) {
        if link.machine() == 0 || link.is_suspected() {
            return link.send(request, callback);
        }
        let mut queued = self.queued.lock();
        queued.push(Queued { link, request, callback });
        if queued.len() == 1 {
            drop(queued);
            let this = self.clone();
            tasks::spawn(async move {
                // Other tasks that are ready may have requests too.
                tokio::task::yield_now().await;
                this.flush();
            });
        }
    }

    /// The own process, if `machine` is that.
    pub(crate) fn own(&self, machine: u64) -> Option<&Arc<Siblings>> {
        self.siblings.get().filter(|siblings| siblings.id() == machine)
    }

    fn flush(&self) {
        let mut by_machine = BTreeMap::<u64, Vec<Queued>>::new();
        let queued = std::mem::take(&mut *self.queued.lock());
        for one in queued {
            by_machine.entry(one.link.machine()).or_default().push(one);
        }
        for (machine, mut batch) in by_machine {
            while batch.len() > ITEMS_MAX {
                self.send_batch(machine, batch.split_off(batch.len() - ITEMS_MAX));
            }
            self.send_batch(machine, batch);
        }
    }

    fn send_batch(&self, machine: u64, batch: Vec<Queued>) {
        let item = |Queued { link, request, .. }: &Queued| v1::relay::Item {
            node: link.node().to_bytes().to_vec().into(),
            life: link.life(),
            request: Some(v1::PeerRequest { body: Some(request.clone()), ..v1::PeerRequest::default() }),
        };
        let relay = v1::Relay { items: batch.iter().map(item).collect() };
        if let Some(siblings) = self.own(machine).cloned() {
            tasks::spawn(async move { finish(batch, siblings.answer(relay).await) });
        } else if batch.len() == 1 {
            finish(batch, v1::RelayReply::default());
        } else {
            sometimes!("the requests for a machine's disks are sent as one");
            batch[0].link.clone().send(Request::Relay(relay), move |reply| match reply {
                Ok(Reply::Relay(reply)) => finish(batch, reply),
                _ => finish(batch, v1::RelayReply::default()),
            });
        }
    }
}

fn finish(batch: Vec<Queued>, reply: v1::RelayReply) {
    let mut replies = reply.replies.into_iter();
    for Queued { link, request, callback } in batch {
        match replies.next().and_then(|reply| reply.body) {
            Some(reply) => callback(Ok(reply)),
            None => link.send(request, callback),
        }
    }
}
