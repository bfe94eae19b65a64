//! What is done to records and files behind their node's back. Each harm changes what lies on the disk.

use std::ops::Range;

use sim::Random;
use sim::disk::SimDisk;

pub(super) const RECORDS: &str = "heads.redb";
const BLOCK_BYTES: usize = 4096;
/// Every key begins so.
const KEY: &[u8] = b"key-";
/// About what a head takes.
const RECORD_BYTES: usize = 128;

/// Bits flip, a record or a block of them is dropped, two are swapped, or a block is as it was `earlier`.
pub(super) fn to_records(disk: &SimDisk, earlier: &[u8], random: &mut Random) {
    disk.edit(RECORDS, |bytes| {
        let before = bytes.clone();
        let block = |number: usize| number * BLOCK_BYTES..(number + 1) * BLOCK_BYTES;
        let blocks = || (0..before.len() / BLOCK_BYTES).map(block);
        let used: Vec<_> = blocks().filter(|at| before[at.clone()].iter().any(|byte| *byte != 0)).collect();
        let rewritten: Vec<_> = blocks()
            .filter(|at| earlier.get(at.clone()).is_some_and(|old| *old != before[at.clone()]))
            .collect();
        let keys = used.iter().flat_map(Range::clone).filter(|at| before[*at..].starts_with(KEY));
        let records: Vec<_> =
            keys.map(|at| at..at + RECORD_BYTES).filter(|at| at.end <= before.len()).collect();
        while *bytes == before {
            let parts = if random.one_in(2) { &used } else { &records };
            let (one, other) = (random.pick(parts), random.pick(parts));
            match random.below(5) {
                // One bit is put right as it is read; two are not.
                0 | 1 => {
                    bytes[one.start + random.index(one.len())] ^= random.pick(&[1, 3, 3]) << random.below(7);
                }
                2 => bytes[one].fill(0),
                3 => {
                    bytes[one.clone()].copy_from_slice(&before[other.clone()]);
                    bytes[other].copy_from_slice(&before[one]);
                }
                _ if rewritten.is_empty() => {}
                _ => {
                    let at = random.pick(&rewritten);
                    bytes[at.clone()].copy_from_slice(&earlier[at]);
                }
            }
        }
    });
}

/// So many times a bit of a large object's file flips, or the file is cut short, swapped with another, or gone.
pub(super) fn to_files(disk: &SimDisk, count: usize, random: &mut Random) {
    let (mut files, mut done) = (files(disk), 0);
    while done < count {
        let (file, other) = (random.pick(&files), random.pick(&files));
        match random.below(4) {
            0 if files.len() > 1 => {
                assert!(disk.erase(&file));
                files.retain(|left| *left != file);
            }
            1 => disk.edit(&file, |bytes| bytes.truncate(bytes.len() / 2)),
            2 if file != other => swap(disk, &file, &other),
            3 => disk.edit(&file, |bytes| {
                let at = random.index(bytes.len());
                bytes[at] ^= 1 << random.below(8);
            }),
            _ => continue,
        }
        done += 1;
    }
}

/// Those of large objects.
pub(super) fn files(disk: &SimDisk) -> Vec<String> {
    disk.upload_files().into_values().collect()
}

pub(super) fn swap(disk: &SimDisk, file: &str, other: &str) {
    let [one, two] = [file, other].map(|file| disk.durable(file).unwrap());
    disk.edit(file, |bytes| *bytes = two);
    disk.edit(other, |bytes| *bytes = one);
}
