//! The oracles `decodable` and `shrunk`. They read the simulated disks as `docs/storage.md` describes them.

use std::collections::BTreeMap;

use bytes::Bytes;
use holdfast_core::coding::{Code, Coding, Position};
use holdfast_core::hash_tree::CHUNK_BYTES;
use node::uploads::{LargeBody, Piece};

use super::World;
use super::health::joined_bytes;
use crate::cluster_node::durable;

pub(super) const HEADER_BYTES: usize = 64;

/// What a node would have of a body after a power loss.
enum Stored {
    Copy,
    Shard(Vec<Piece>),
    Nothing,
}

impl World {
    /// The oracle `decodable`: a quorum that cannot rebuild a body which its newest records name or keep.
    pub fn undecodable_body(&self) -> Option<String> {
        self.code?;
        let layout = self.layout().filter(|layout| layout.version >= self.oracles.newest_layout())?;
        let needed = self.oracles.needed_bodies(&layout, &self.sound_nodes());
        let mut stored = BTreeMap::new();
        let mut decoded = BTreeMap::new();
        let undecodable = needed.iter().find(|needed| {
            let body = &needed.body;
            for host in &needed.hosts {
                stored.entry((body.upload, host)).or_insert_with(|| self.stored(host, body));
            }
            let mut shards = BTreeMap::<_, BTreeMap<_, _>>::new();
            for host in &needed.hosts {
                match &stored[&(body.upload, host)] {
                    Stored::Copy => return false,
                    Stored::Shard(pieces) => {
                        let Position { code, slot } = pieces[0].position;
                        shards.entry(code.shards()).or_default().insert(slot, pieces);
                    }
                    Stored::Nothing => {}
                }
            }
            // Each shard's pieces have their checksums, so one decoding of each body suffices.
            !shards.values().any(|shards| {
                let shards = Vec::from_iter(shards.values().map(|pieces| &pieces[..]));
                shards.len() >= shards[0][0].position.code.data_shards()
                    && *decoded.entry(body.upload).or_insert_with(|| rebuilds(body, &shards))
            })
        });
        // After a fork, nodes count by layouts that the registry has lost.
        let undecodable = undecodable.filter(|_| !self.is_forked())?;
        Some(format!("the quorum {} cannot rebuild {}", undecodable.hosts.join(" "), undecodable.body.name))
    }

    /// The oracle `shrunk`: a file of a named body in another form than its partition asks for.
    pub fn unshrunk_file(&self) -> Option<String> {
        self.code?;
        let layout = self.layout()?;
        self.sound_nodes().into_iter().find_map(|node| {
            let files = self.disk(&node).upload_files();
            let excess = |body: LargeBody| {
                let upload = body.upload;
                let names = match layout.partition(body.name.partition()).coding {
                    Coding::On(_) => vec![upload.to_string(), format!("{upload}.joined")],
                    Coding::Off | Coding::Converting => {
                        vec![format!("{upload}-shard"), format!("{upload}-shard.joined")]
                    }
                };
                let name = names.into_iter().find(|name| files.contains_key(name))?;
                Some(format!("{node} still has {name} of {}", body.name))
            };
            self.oracles.large_bodies_of(&node)?.into_iter().find_map(excess)
        })
    }

    /// Whether a node has the shard of its slot, durably.
    pub(super) fn has_own_shard(&self, node: &str, body: &LargeBody) -> bool {
        let Some(layout) = self.layout() else { return false };
        let place = layout.partition(body.name.partition());
        let Some(pieces) = self.pieces(node, body) else { return false };
        let mut voters = place.replicas.iter().chain(place.goal());
        // A leaver may not have dropped its records yet.
        let own = voters.find(|id| self.node_of(**id).as_deref() == Some(node));
        own.is_none_or(|id| {
            place.coding == Coding::Converting || place.coding.position_of(*id) == Some(pieces[0].position)
        })
    }

    fn stored(&self, node: &str, body: &LargeBody) -> Stored {
        if self.has_full_copy(node, body) {
            return Stored::Copy;
        }
        self.pieces(node, body).map_or(Stored::Nothing, Stored::Shard)
    }

    /// The pieces of a node's durable shard, if all are intact and of one position.
    fn pieces(&self, node: &str, body: &LargeBody) -> Option<Vec<Piece>> {
        let disk = self.disk(node);
        let file = Bytes::from(match disk.durable_upload_path(&format!("{}-shard", body.upload)) {
            Some(path) => durable(&disk, &path)?,
            None => joined_bytes(&disk, body.upload, "-shard")?,
        });
        let code = Code::new(*file.get(44)?, *file.get(45)?)?;
        let piece = |index: u64| {
            let chunk = body.shape().bytes_of(index);
            let at = index as usize * frame_bytes(code) + HEADER_BYTES;
            let bytes = file.get(at..at + code.piece_bytes(chunk.end - chunk.start) as usize)?;
            Piece::from_parts(&file[at - HEADER_BYTES..at], file.slice_ref(bytes))
        };
        let pieces: Vec<Piece> = (0..body.shape().chunks()).map(piece).collect::<Option<_>>()?;
        pieces.iter().all(|piece| piece.position == pieces[0].position).then_some(pieces)
    }
}

/// The length of a whole chunk's frame.
pub(super) fn frame_bytes(code: Code) -> usize {
    (HEADER_BYTES + code.piece_bytes(CHUNK_BYTES) as usize).next_multiple_of(4096)
}

fn rebuilds(body: &LargeBody, shards: &[&[Piece]]) -> bool {
    let mut hasher = blake3::Hasher::new();
    for index in 0..body.shape().chunks() as usize {
        let Some(chunk) = Piece::decode(&Vec::from_iter(shards.iter().map(|pieces| &pieces[index]))) else {
            return false;
        };
        hasher.update(&chunk);
    }
    hasher.finalize() == body.hash
}
