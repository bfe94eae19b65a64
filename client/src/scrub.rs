//! Having every node read all that it holds, now.

use holdfast_core::client::Answer;
use holdfast_core::ids::NodeId;
use holdfast_proto::v1;
use holdfast_proto::v1::scrub_progress::Stage;

use crate::client::Client;
use crate::drive::{Attempt, Attempted, Call, drive};
use crate::error::Error;
use crate::wire;

/// One request for a scrub. It is made by the first [`Self::ask`].
#[derive(Clone)]
pub struct Scrub {
    client: Client,
    id: u64,
}

/// How far a scrub is.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ScrubStatus {
    /// Every node is [`ScrubStage::Sound`], and every partition is whole.
    pub is_sound: bool,
    /// Partitions that are not whole, as in [`crate::PartitionCounts`].
    pub not_whole: u32,
    /// The nodes that hold something.
    pub nodes: Vec<NodeScrub>,
}

/// How far one node is.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct NodeScrub {
    /// Its id.
    pub node_id: NodeId,
    /// Its address for clients.
    pub client_url: String,
    /// What it does.
    pub stage: ScrubStage,
    /// How often it has found damaged bytes on its disk since its process started; `None`: it does not tell.
    pub damage_found: Option<u64>,
}

/// What a node does for a scrub.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ScrubStage {
    /// It does not answer, or its version knows no such request.
    Unknown,
    /// It compares what it holds with the other replicas.
    Comparing,
    /// It writes what is in its log to the file of records.
    Checkpointing,
    /// It has read so many percent.
    Reading(u32),
    /// It has found damage, which is not mended yet.
    Repairing,
    /// Since the request it has read all that it holds, found it right or mended it, and lacks nothing.
    Sound,
}

impl Client {
    /// A new request that every node read all its records and files from the disk, and mend what is wrong.
    pub fn scrub(&self) -> Scrub {
        let [.., a, b, c, d, e, f, g, h] = self.fresh_op_id().to_bytes();
        // An op id ends in random bits, after one that is set: this is never 0.
        self.scrub_of(u64::from_be_bytes([a, b, c, d, e, f, g, h]))
    }

    /// The request that has this [`Scrub::id`], to go on waiting for it. A new one has the nodes begin anew.
    pub fn scrub_of(&self, id: u64) -> Scrub {
        Scrub { client: self.clone(), id }
    }
}

impl Scrub {
    /// What the nodes know this request by.
    pub fn id(&self) -> u64 {
        self.id
    }

    /// Has the nodes begin that have not heard of this request, and tells how far all are. Call it until
    /// [`ScrubStatus::is_sound`]: a node that starts again forgets it. Errors: no node answers, or it has no layout.
    pub async fn ask(&self) -> Result<ScrubStatus, Error> {
        let id = self.id;
        let send = move |attempt| send(attempt, v1::ScrubRequest { id });
        drive(&self.client, Call::read(None, self.client.timeout_or(None)), send).await.result
    }
}

async fn send(mut attempt: Attempt, request: v1::ScrubRequest) -> Attempted<ScrubStatus> {
    match attempt.node.cluster.scrub(attempt.request(request)).await {
        Ok(answer) => match from_wire(answer.into_inner()) {
            Ok(status) => wire::answered(Answer::Ok, status),
            Err(error) => wire::senseless(Answer::Damaged, error.message()),
        },
        Err(status) => wire::failed(&status),
    }
}

fn from_wire(status: v1::ScrubResponse) -> Result<ScrubStatus, Error> {
    let nodes = status.nodes.into_iter().map(|node| {
        let progress = node.progress.unwrap_or_default();
        let stage = match progress.stage() {
            Stage::Unspecified => ScrubStage::Unknown,
            Stage::Checkpointing => ScrubStage::Checkpointing,
            Stage::Reading => ScrubStage::Reading(progress.percent),
            Stage::Repairing => ScrubStage::Repairing,
            Stage::Comparing => ScrubStage::Comparing,
            Stage::Sound => ScrubStage::Sound,
        };
        let damage_found = node.progress.map(|progress| progress.damage_found);
        Ok(NodeScrub { node_id: node.node_id.parse()?, client_url: node.client_url, stage, damage_found })
    });
    Ok(ScrubStatus {
        is_sound: status.sound,
        not_whole: status.not_whole,
        nodes: nodes.collect::<Result<_, Error>>()?,
    })
}
