//! The nodes of one process, each of which answers for the others. A question for all disks of a machine then takes one request.
//!
//! Each node has its own threads, so a request is handed over to them. A node that is late is left out of the answer, and the
//! asker turns to its own link, which notices if the node hangs.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use holdfast_core::ids::NodeId;
use holdfast_core::sometimes;
use holdfast_proto::v1;
use holdfast_proto::v1::peer_reply::Body as Reply;
use holdfast_proto::v1::peer_request::Body as Request;
use parking_lot::{Mutex, RwLock};
use prost::Message as _;
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout_at};

use super::{Identity, PeerHandler};

/// How long one disk can delay the answers of its siblings. Several seeks, and well below the time after which a listing counts
/// a node as slow.
const LATE_AFTER: Duration = Duration::from_millis(40);
/// A quarter of the largest frame.
const REPLY_BYTES_MAX: usize = super::FRAME_BYTES_MAX / 4;

type Respond = Box<dyn FnOnce(Reply) + Send>;

/// The running nodes of a process with several disks.
#[derive(Default)]
pub struct Siblings {
    /// Tells this process from others: the life of its first node.
    id: OnceLock<u64>,
    members: RwLock<BTreeMap<NodeId, Arc<Member>>>,
}

struct Member {
    life: u64,
    handler: Arc<dyn PeerHandler>,
    inbox: mpsc::UnboundedSender<(Request, Respond)>,
    /// When each unanswered request was handed over, by a rising number.
    owed: Mutex<BTreeMap<u64, Instant>>,
}

/// Removes a node from its siblings when dropped.
struct Membership {
    siblings: Arc<Siblings>,
    node: NodeId,
    life: u64,
}

/// Ends a request's entry in [`Member::owed`] when dropped.
struct Owed(Arc<Member>, u64);

impl Siblings {
    /// Nonzero once a node has joined.
    pub fn id(&self) -> u64 {
        self.id.get().copied().unwrap_or(0)
    }

    /// Adds a node. It is a member as long as the returned future exists, which must run on the node's own threads.
    pub(crate) fn join(
        self: &Arc<Self>,
        &Identity { node, life, .. }: &Identity,
        handler: Arc<dyn PeerHandler>,
    ) -> impl Future<Output = ()> + use<> {
        self.id.get_or_init(|| life.max(1));
        let (inbox, mut requests) = mpsc::unbounded_channel();
        let member = Member { life, handler: handler.clone(), inbox, owed: Mutex::default() };
        self.members.write().insert(node, Arc::new(member));
        let membership = Membership { siblings: self.clone(), node, life };
        async move {
            let _membership = membership;
            while let Some((request, respond)) = requests.recv().await {
                handler.handle(request, respond);
            }
        }
    }

    /// Has the nodes answer their requests. The reply of a node that is absent or late has no body.
    pub async fn answer(&self, relay: v1::Relay) -> v1::RelayReply {
        let deadline = Instant::now() + LATE_AFTER;
        let mut replies = vec![v1::PeerReply::default(); relay.items.len()];
        let (sender, mut answers) = mpsc::unbounded_channel();
        for (at, item) in relay.items.into_iter().enumerate() {
            let sender = sender.clone();
            let Ok(node) = NodeId::from_slice(&item.node) else { continue };
            let Some(request) = item.request.and_then(|request| request.body) else { continue };
            self.deliver(node, item.life, request, Box::new(move |reply| drop(sender.send((at, reply)))));
        }
        drop(sender);
        let mut bytes = 0;
        while let Ok(Some((at, reply))) = timeout_at(deadline, answers.recv()).await {
            let reply = v1::PeerReply { id: 0, body: Some(reply) };
            bytes += reply.encoded_len();
            if bytes <= REPLY_BYTES_MAX {
                replies[at] = reply;
            }
        }
        v1::RelayReply { replies }
    }

    /// Hands a request to a node in this life of it, or drops it. Only requests that change nothing are relayed: they bypass the
    /// node's own check of the asker.
    pub(crate) fn deliver(&self, node: NodeId, life: u64, request: Request, respond: Respond) {
        let member = self.members.read().get(&node).filter(|member| member.life == life).cloned();
        let Some(member) = member else { return };
        match request {
            // These touch only memory, and are too frequent for a change of threads.
            Request::PollHints(_) | Request::WakePoller(_) => member.handler.handle(request, respond),
            Request::ListLocal(_) | Request::CountUsage(_) | Request::ListUploads(_) | Request::Report(_) => {
                let Some(owed) = Owed::begin(&member) else { return };
                let respond = move |reply| {
                    drop(owed);
                    respond(reply);
                };
                drop(member.inbox.send((request, Box::new(respond))));
            }
            _ => {}
        }
    }
}

impl Owed {
    /// `None`: the node is late with an earlier request, so nobody waits for another.
    fn begin(member: &Arc<Member>) -> Option<Self> {
        let mut owed = member.owed.lock();
        if owed.first_key_value().is_some_and(|(_, since)| since.elapsed() >= LATE_AFTER) {
            sometimes!("a disk that is late is left out of its machine's answer");
            return None;
        }
        let number = owed.last_key_value().map_or(0, |(number, _)| number + 1);
        owed.insert(number, Instant::now());
        Some(Self(member.clone(), number))
    }
}

impl Drop for Owed {
    fn drop(&mut self) {
        self.0.owed.lock().remove(&self.1);
    }
}

impl Drop for Membership {
    fn drop(&mut self) {
        let mut members = self.siblings.members.write();
        let is_own = members.get(&self.node).is_some_and(|member| member.life == self.life);
        let removed = is_own.then(|| members.remove(&self.node));
        // The handler may be the last owner of its node, which is not to be torn down under the lock.
        drop(members);
        drop(removed);
    }
}
