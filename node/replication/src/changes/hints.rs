//! The own replica's hint log, and its answers to polls.

use holdfast_core::ids::ObjectName;
use holdfast_core::watch::HintLog;
use holdfast_proto::v1;
use node_cluster::Cluster;
use parking_lot::Mutex;

#[derive(Default)]
pub(crate) struct Hints(Mutex<HintLog>);

impl Hints {
    pub(crate) fn on_stored(&self, name: ObjectName) {
        self.0.lock().on_stored(name);
    }

    pub(crate) fn answer(&self, cluster: &Cluster, poll: v1::PollHints) -> v1::Hints {
        let (life, layout_version) =
            (cluster.peers.identity.life, cluster.view().map_or(0, |view| view.layout.version));
        let mut log = self.0.lock();
        let (position, hints) = log.on_poll((poll.life == life).then_some(poll.position));
        v1::Hints {
            next: Some(v1::PollHints { life, position }),
            is_continuous: hints.is_some(),
            names: hints
                .into_iter()
                .flatten()
                .flat_map(|name| [name.bucket.as_str(), "/", name.key.as_str(), "\n"])
                .collect(),
            layout_version,
        }
    }
}
