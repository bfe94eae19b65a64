//! The head of a joined upload's manifest: which parts hold which of its bytes.
//!
//! One copy is the number of parts u16, two zeros, for each part its id and the offset u64 at which it ends, and the XXH3-128 of all that;
//! numbers are little-endian. It is padded with zeros to a power of two, at least 4,096, and stands twice. So a reader finds
//! the second copy without the first.
//!
//! A joined shard has its numbers of data and parity shards in place of the zeros, and its offsets count the bytes of frames. A frame's header
//! names the chunk's index and hash, which differ between the part and the object. So the object's headers follow the extents, and replace the parts'.

use std::iter;
use std::ops::Range;
use std::sync::Arc;

use holdfast_core::coding::Code;
use holdfast_core::ids::UploadId;
use node_env::DiskFile;
use parking_lot::Mutex;
use quick_cache::unsync::Cache;
use twox_hash::XxHash3_128;

use super::piece::HEADER_BYTES;
use super::shard_file::frame_at;
use crate::checksums::new_cache;

/// The most parts of one upload, as in S3.
pub(super) const PARTS_MAX: usize = 10_000;
const ENTRY_BYTES: usize = 16 + 8;
/// At most 10 MB.
const CACHED_LISTS_MAX: usize = 32;

/// Where the bytes of a joined file are.
#[derive(PartialEq, Eq, Debug)]
pub(super) struct Extents {
    /// Each part's id and end, in ascending order.
    ends: Vec<(UploadId, u64)>,
    /// Set if the file is a shard.
    code: Option<Code>,
}

/// Some consecutive bytes of a joined file.
#[derive(PartialEq, Eq, Debug)]
pub(super) struct Run {
    /// `None`: they are in the manifest.
    pub(super) part: Option<UploadId>,
    /// Their offsets there.
    pub(super) bytes: Range<u64>,
}

/// The long lists of extents that were read lately. Each chunk that is read opens its upload anew, and 10,000 parts take 240 kB.
/// They are found by their stored checksum, so an entry is never out of date.
pub(super) struct ExtentsCache(Mutex<Cache<[u8; 16], Arc<Extents>>>);

impl ExtentsCache {
    pub(super) fn new() -> Self {
        Self(Mutex::new(new_cache(CACHED_LISTS_MAX)))
    }

    /// As [`Extents::read`].
    pub(super) fn read(&self, manifest: &dyn DiskFile) -> Option<Arc<Extents>> {
        let long_count = count_at(manifest, 0).filter(|count| copy_bytes(*count) > copy_bytes(0));
        let stored = long_count.and_then(|count| manifest.read((4 + count * ENTRY_BYTES) as u64, 16).ok());
        let Some(checksum) = stored.and_then(|stored| stored.try_into().ok()) else {
            return Extents::read(manifest).map(Arc::new);
        };
        if let Some(cached) = self.0.lock().get(&checksum) {
            return Some(cached.clone());
        }
        match Extents::read_copy(manifest, 0).map(Arc::new) {
            Some(extents) => {
                self.0.lock().insert(checksum, extents.clone());
                Some(extents)
            }
            None => Extents::read(manifest).map(Arc::new),
        }
    }
}

impl Extents {
    /// From each part's id, and how many bytes of its file belong to the joined one.
    pub(super) fn new(parts: impl Iterator<Item = (UploadId, u64)>, code: Option<Code>) -> Self {
        let ends = parts.scan(0, |end, (id, size)| {
            *end += size;
            Some((id, *end))
        });
        Self { ends: ends.collect(), code }
    }

    /// `None`: neither copy is intact.
    pub(super) fn read(manifest: &dyn DiskFile) -> Option<Self> {
        let seconds =
            iter::successors(Some(copy_bytes(0)), |at| (*at < copy_bytes(PARTS_MAX)).then_some(2 * at));
        iter::once(0).chain(seconds).find_map(|at| Self::read_copy(manifest, at as u64))
    }

    fn read_copy(manifest: &dyn DiskFile, at: u64) -> Option<Self> {
        let count = count_at(manifest, at)?;
        let bytes = manifest.read(at, 4 + count * ENTRY_BYTES + 16).ok()?;
        let (summed, sum) = bytes.split_last_chunk()?;
        (XxHash3_128::oneshot(summed).to_le_bytes() == *sum).then_some(())?;
        let entry = |it: &[u8; ENTRY_BYTES]| {
            Some((UploadId::from_slice(&it[..16]).ok()?, u64::from_le_bytes(*it.last_chunk()?)))
        };
        let code = match summed[2..4] {
            [0, 0] => None,
            _ => Some(Code::new(summed[2], summed[3])?),
        };
        Some(Self { ends: summed[4..].as_chunks().0.iter().map(entry).collect::<Option<_>>()?, code })
    }

    /// Both copies.
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::from((self.ends.len() as u16).to_le_bytes());
        bytes.extend(self.code.map_or([0, 0], |code| [code.data_shards() as u8, code.parity_shards() as u8]));
        for (id, end) in &self.ends {
            bytes.extend(id.to_bytes().into_iter().chain(end.to_le_bytes()));
        }
        bytes.extend(XxHash3_128::oneshot(&bytes).to_le_bytes());
        bytes.resize(copy_bytes(self.ends.len()), 0);
        bytes.repeat(2)
    }

    /// The offset in the manifest of what follows the parts' bytes: the hash tree and the footers.
    pub(super) fn trailer_at(&self) -> u64 {
        let frames = self.code.map_or(0, |code| self.size().div_ceil(frame_at(code, 1)));
        self.header_at(frames)
    }

    /// The bytes of all parts.
    pub(super) fn size(&self) -> u64 {
        self.ends.last().map_or(0, |(_, end)| *end)
    }

    pub(super) fn parts(&self) -> impl Iterator<Item = UploadId> {
        self.ends.iter().map(|(id, _)| *id)
    }

    /// The longest run that begins with this byte of the joined file.
    pub(super) fn find(&self, offset: u64) -> Run {
        let at = self.ends.partition_point(|(_, end)| *end <= offset);
        let Some(&(part, mut end)) = self.ends.get(at) else {
            return Run { part: None, bytes: self.trailer_at() + (offset - self.size())..u64::MAX };
        };
        if let Some(code) = self.code {
            let frame = offset / frame_at(code, 1);
            let within = offset - frame_at(code, frame);
            if within < HEADER_BYTES as u64 {
                return Run { part: None, bytes: self.header_at(frame) + within..self.header_at(frame + 1) };
            }
            end = end.min(frame_at(code, frame + 1));
        }
        let start = self.ends[..at].last().map_or(0, |(_, end)| *end);
        Run { part: Some(part), bytes: offset - start..end - start }
    }

    fn header_at(&self, frame: u64) -> u64 {
        2 * copy_bytes(self.ends.len()) as u64 + frame * HEADER_BYTES as u64
    }
}

/// The unverified number of parts in the copy at this offset.
fn count_at(manifest: &dyn DiskFile, at: u64) -> Option<usize> {
    let count = usize::from(u16::from_le_bytes(*manifest.read(at, 2).ok()?.first_chunk()?));
    (count <= PARTS_MAX).then_some(count)
}

fn copy_bytes(parts: usize) -> usize {
    (4 + parts * ENTRY_BYTES + 16).next_power_of_two().max(4096)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn either_copy_is_enough_for_any_number_of_parts() {
        let folder = tempfile::tempdir().unwrap();
        let disk = node_env::real::env(folder.path().to_owned()).unwrap().disk;
        for count in [1, 169, 170, PARTS_MAX] {
            let extents = Extents::new((0..count).map(|at| (UploadId(at as u128), 5)), None);
            let (file, bytes) = (disk.open(&count.to_string(), true).unwrap(), extents.encode());
            let second = bytes.len() as u64 / 2;
            for spoilt in [&[][..], &[0], &[20], &[second], &[3, second + 20]] {
                file.write_at(0, &bytes).unwrap();
                spoilt.iter().for_each(|at| file.write_at(*at, &[0xff]).unwrap());
                assert_eq!(Extents::read(&*file).as_ref(), (spoilt.len() < 2).then_some(&extents));
            }
        }
    }

    #[test]
    fn a_long_list_is_parsed_once_and_never_outlives_its_manifest() {
        let folder = tempfile::tempdir().unwrap();
        let file =
            node_env::real::env(folder.path().to_owned()).unwrap().disk.open("manifest", true).unwrap();
        let cache = ExtentsCache::new();
        for size in [5, 6] {
            let extents = Extents::new((0..PARTS_MAX).map(|at| (UploadId(at as u128), size)), None);
            file.write_at(0, &extents.encode()).unwrap();
            let first = cache.read(&*file).unwrap();
            assert_eq!(*first, extents);
            assert!(Arc::ptr_eq(&first, &cache.read(&*file).unwrap()));
            file.write_at((4 + PARTS_MAX * ENTRY_BYTES) as u64, &[0; 16]).unwrap();
            assert_eq!(*cache.read(&*file).unwrap(), extents, "the second copy serves");
        }
    }

    #[test]
    fn an_empty_part_holds_no_byte() {
        let parts = [(1, 5), (2, 0), (3, 2)].map(|(id, size)| (UploadId(id), size));
        let extents = Extents::new(parts.into_iter(), None);
        assert_eq!(extents.find(4), Run { part: Some(UploadId(1)), bytes: 4..5 });
        assert_eq!(extents.find(5), Run { part: Some(UploadId(3)), bytes: 0..2 });
        assert_eq!(extents.find(7), Run { part: None, bytes: 8192..u64::MAX });
    }

    #[test]
    fn the_headers_of_a_shard_are_in_its_manifest() {
        let code = "4+2".parse().unwrap();
        let frame = frame_at(code, 1);
        let extents = Extents::new([(UploadId(1), 2 * frame), (UploadId(2), 4096)].into_iter(), Some(code));
        assert_eq!(extents.encode()[..4], [2, 0, 4, 2]);
        assert_eq!(extents.find(frame + 10), Run { part: None, bytes: 8192 + 74..8192 + 128 });
        assert_eq!(extents.find(64), Run { part: Some(UploadId(1)), bytes: 64..frame });
        assert_eq!(extents.find(2 * frame + 64), Run { part: Some(UploadId(2)), bytes: 64..4096 });
        assert_eq!(extents.find(2 * frame + 4096), Run { part: None, bytes: 8192 + 192..u64::MAX });
    }
}
