//! Bits that flip on disks, in records and in the bytes of large objects: nobody is given a wrong byte, and everything
//! is whole again.

use std::collections::BTreeMap;
use std::fs::{self, File, OpenOptions};
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread::sleep;
use std::time::{Duration, Instant};

use holdfast_tests::cluster::{Cluster, RegistryKind};
use holdfast_tests::http::request;
use holdfast_tests::node::{Node, NodeOptions};
use holdfast_tests::upload_files;

use crate::large_by_command_line::done;
use crate::large_objects::Noise;
use crate::scale;
use crate::scene::counted_by_all;

const PATIENCE: Duration = Duration::from_secs(60);
const MENDED_WITHIN: Duration = Duration::from_secs(120);
const SMALL_BYTES_MAX: usize = 4000;
const LARGE_BYTES: usize = (3 << 20) + 77;

/// The next of a sequence that always is the same.
fn next(state: &mut u64) -> usize {
    *state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
    usize::try_from(*state >> 33).unwrap()
}

#[test]
fn flipped_bits_are_never_served_and_all_are_mended() {
    // Each node has its disk damaged once.
    let (flips_in_records, flips_in_bytes) = scale::choose((20, 5), (300, 34));
    let small = scale::choose(150, 20_000);
    let flags = ["--scrub-every-s", "2", "--checkpoint-quiet-s", "1", "--stop-grace-s", "1"];
    let mut cluster = Cluster::start(3, RegistryKind::Embedded, &flags).unwrap();
    let mut seed = 4;
    let mut objects = BTreeMap::new();
    for number in 0..small + scale::choose(1, 4) {
        let size = if number < small { next(&mut seed) % SMALL_BYTES_MAX } else { LARGE_BYTES };
        let body: Vec<u8> = (0..size).map(|at| (at * number / 7) as u8).collect();
        let url = format!("{}/o/flips/{number:05}", cluster.nodes[number % 3].url());
        assert_eq!(request("PUT", &url, &[], &body, PATIENCE).unwrap().status, 200);
        objects.insert(number, body);
    }
    scrub(&cluster);
    for damaged in 0..3 {
        let data = cluster.nodes[damaged].options().data.clone();
        let uploads = binned_files(&data);
        cluster.nodes[damaged].kill().unwrap();
        let before: Vec<_> = uploads.iter().map(|path| fs::read(path).unwrap()).collect();
        for _ in 0..flips_in_records {
            flip(&data.join("heads.redb"), &mut seed);
        }
        for path in &uploads {
            (0..flips_in_bytes).for_each(|_| flip(path, &mut seed));
        }
        cluster.nodes[damaged].restart().unwrap();

        // In the middle of it. The damaged node itself is away for a moment.
        let other = cluster.nodes[(damaged + 1) % 3].url();
        let url = |number: &usize| format!("{other}/o/flips/{number:05}");
        for (number, body) in objects.iter().rev().step_by(scale::choose(7, 97)) {
            let answer = request("GET", &url(number), &[], &[], PATIENCE).unwrap();
            assert!(answer.status == 200 && answer.body == *body, "{number}: {}", answer.status);
        }
        let limit = Instant::now() + MENDED_WITHIN;
        let is_same = || {
            uploads.iter().zip(&before).all(|(path, before)| fs::read(path).is_ok_and(|now| now == *before))
        };
        while data.join("lost.json").exists() || !is_same() {
            assert!(Instant::now() < limit, "{}", cluster.nodes[damaged].output());
            sleep(Duration::from_millis(200));
        }
        // A node restarts itself when it finds a corrupt index block, and the status is healthy until then. Only a
        // complete scrub shows that no such block is left.
        scrub(&cluster);
    }
    for (number, body) in &objects {
        let url = format!("{}/o/flips/{number:05}", cluster.nodes[number % 3].url());
        let answer = request("GET", &url, &[], &[], PATIENCE).unwrap();
        assert!(answer.status == 200 && answer.body == *body, "{number}: {}", answer.status);
    }
}

/// Nobody reads them, and the nodes' own round is days away.
#[test]
fn a_scrub_that_is_asked_for_finds_and_mends_what_the_status_cannot_know() {
    let mut cluster = Cluster::start(3, RegistryKind::Embedded, &["--stop-grace-s", "1"]).unwrap();
    let scrub = |node: &Node, flags: &[&str]| {
        let mut scrub = Command::new(&node.options().binary);
        let ended = scrub.args(["cluster", "scrub", "--endpoint", &node.url()]).args(flags).output();
        let ended = ended.unwrap();
        (ended.status.code(), String::from_utf8([ended.stdout, ended.stderr].concat()).unwrap())
    };
    let small = "small ".repeat(400).into_bytes();
    for (key, body) in [("small", &small), ("large", &vec![7; LARGE_BYTES])] {
        let url = format!("{}/o/flips/{key}", cluster.nodes[0].url());
        assert_eq!(request("PUT", &url, &[], body, PATIENCE).unwrap().status, 200);
    }
    let (code, said) = scrub(&cluster.nodes[0], &["--timeout", "60s"]);
    assert!(code == Some(0) && said.matches("healthy").count() == 3, "{said}");

    // That has had every record checkpointed.
    let data = cluster.nodes[1].options().data.clone();
    let (records, file) = (bodies(&data), binned_files(&data).remove(0));
    let whole = fs::read(&file).unwrap();
    flip_at(&file, 2 << 20, 1);
    let at = fs::read(&records).unwrap().windows(60).position(|there| small.starts_with(there)).unwrap();
    flip_at(&records, at as u64, 3);
    let (code, said) = scrub(&cluster.nodes[1], &["--timeout", "90s"]);
    assert_eq!(code, Some(0), "{said}");
    assert!(fs::read(&file).unwrap() == whole && !data.join("lost.json").exists());
    let found = said.lines().find(|line| line.contains(&cluster.nodes[1].url())).unwrap();
    assert!(found.split(' ').next_back().unwrap().parse::<u64>().unwrap() >= 2, "{said}");

    cluster.nodes[2].kill().unwrap();
    let (code, said) = scrub(&cluster.nodes[0], &["--timeout", "2s"]);
    assert!(code == Some(1) && said.contains("a node does not answer"), "{said}");
    cluster.nodes[2].restart().unwrap();
    let resume = said.split_whitespace().next_back().unwrap();
    let (code, said) = scrub(&cluster.nodes[0], &["--timeout", "60s", "--resume", resume]);
    assert_eq!(code, Some(0), "{said}");
}

/// Chance hardly ever hits a manifest, and of many flips in a file one that is found mends the others too. Here each
/// file has one at a time, in each of its parts in turn, and is read through the node that has the damage. So has one
/// head on each node.
#[test]
fn each_flipped_bit_of_a_large_object_is_found_by_itself() {
    const OBJECTS: usize = 20;
    const SIZE: usize = (1 << 20) + 77;
    /// Two chunks and the root.
    const TREE_END: usize = SIZE + 3 * 32;
    const FOOTER_BYTES: usize = "flips/00".len() + 36;
    let flags = ["--scrub-every-s", "1", "--checkpoint-quiet-s", "1"];
    let cluster = Cluster::start(3, RegistryKind::Embedded, &flags).unwrap();
    let url = |node: &Node, number: usize| format!("{}/o/flips/{number:02}", node.url());
    let put = |number: usize| {
        let (node, mut body) = (&cluster.nodes[number % 3], vec![0; SIZE]);
        Noise::new(number as u64, SIZE as u64).fill(&mut body);
        assert_eq!(request("PUT", &url(node, number), &[], &body, PATIENCE).unwrap().status, 200);
        // The answer needs only the two others.
        let (path, whole) = wait_for("the upload is sealed", || {
            let read = |path: PathBuf| fs::read(&path).ok().map(|bytes| (path, bytes));
            let mut uploads = upload_files::all(&node.options().data).into_iter().filter_map(read);
            uploads.find(|(_, bytes)| {
                bytes.starts_with(&body) && bytes.len() == TREE_END + 4096 + 2 * FOOTER_BYTES
            })
        });
        (node, path, whole)
    };
    let mut objects: Vec<_> = (0..OBJECTS).map(put).collect();
    for (node, path, _) in &mut objects {
        let files = binned_files(&node.options().data);
        *path = files.into_iter().find(|file| file.file_name() == path.file_name()).unwrap();
    }
    let (rounds, mut seed) = (scale::rounds(2, 50) as usize, 5);
    // Not while it is written: a checkpoint moves heads.
    scrub(&cluster);
    for round in 0..rounds {
        let counted = counted_by_all(&cluster, "store_integrity_errors");
        let (mut places, mut in_chunks) = (Vec::new(), 0);
        let heads = [0, 1, 2].map(|at| {
            let (node, _, whole) = &objects[(3 * round) % (OBJECTS - 2) + at];
            flip_in_head(node, blake3::hash(&whole[..SIZE]), &mut seed)
        });
        for (number, (node, path, whole)) in objects.iter().enumerate() {
            let borders = [
                0,
                1 << 20,
                SIZE,
                TREE_END,
                TREE_END + FOOTER_BYTES,
                whole.len() - FOOTER_BYTES,
                whole.len(),
            ];
            let part = (number / 3 + round) % (borders.len() - 1);
            let at = borders[part] + next(&mut seed) % (borders[part + 1] - borders[part]);
            flip_at(path, at as u64, 1 << (next(&mut seed) % 8));
            places.push(at);
            in_chunks += u64::from(at < SIZE);
            // The others are left to the scrub.
            if number % 2 == 0 {
                let answer = request("GET", &url(node, number), &[], &[], PATIENCE).unwrap();
                assert!(answer.status == 200 && answer.body == whole[..SIZE], "byte {at}: {}", answer.status);
            }
        }
        for ((_, path, whole), at) in objects.iter().zip(places) {
            wait_for(&format!("byte {at} is mended"), || fs::read(path).ok().filter(|bytes| bytes == whole));
        }
        for (path, at, byte) in heads {
            wait_for("a head is put right", || (fs::read(&path).unwrap()[at] == byte).then_some(()));
        }
        assert!(counted_by_all(&cluster, "store_integrity_errors") >= counted + in_chunks + 3);
    }
    println!(
        "{} flipped bits in files and {} in heads: none served, all mended",
        rounds * OBJECTS,
        rounds * 3
    );
}

/// Flips a bit of the hash in an object's head. In which file, where, and what was there.
fn flip_in_head(node: &Node, hash: blake3::Hash, seed: &mut u64) -> (PathBuf, usize, u8) {
    let path = node.options().data.join("heads.redb");
    let (bytes, found) = wait_for("the head is checkpointed", || {
        let bytes = fs::read(&path).unwrap();
        let found = bytes.windows(blake3::OUT_LEN).position(|there| there == hash.as_bytes())?;
        Some((bytes, found))
    });
    let at = found + next(seed) % blake3::OUT_LEN;
    flip_at(&path, at as u64, 1 << (next(seed) % 8));
    (path, at, bytes[at])
}

/// Returns when every node has checkpointed its log, verified all its data and repaired it.
fn scrub(cluster: &Cluster) {
    done(cluster, &["cluster", "scrub", "--timeout", "120s"]);
}

fn wait_for<T>(what: &str, look: impl Fn() -> Option<T>) -> T {
    let limit = Instant::now() + MENDED_WITHIN;
    loop {
        if let Some(found) = look() {
            return found;
        }
        assert!(Instant::now() < limit, "not within {MENDED_WITHIN:?}: {what}");
        sleep(Duration::from_millis(100));
    }
}

#[test]
fn a_node_on_its_own_says_what_it_has_lost_until_that_is_accepted() {
    const OBJECTS: usize = 300;
    /// One that lies within its record, and one beside it.
    const DAMAGED: [usize; 2] = [100, 200];
    let body =
        |number: usize| format!("{number} ").repeat(if number == 200 { 500 } else { 100 }).into_bytes();
    let mut cluster = Cluster::start(1, RegistryKind::Embedded, &["--checkpoint-quiet-s", "1"]).unwrap();
    let url = |cluster: &Cluster, number: usize| format!("{}/o/own/{number:05}", cluster.nodes[0].url());
    for number in 0..OBJECTS {
        let put = request("PUT", &url(&cluster, number), &[], &body(number), PATIENCE).unwrap();
        assert_eq!(put.status, 200, "{}", put.text());
    }
    scrub(&cluster);
    cluster.nodes[0].kill().unwrap();
    // Two bits of the objects' own bytes, so that the blocks cannot be put right.
    let data = &cluster.nodes[0].options().data;
    for (number, path) in DAMAGED.into_iter().zip([data.join("heads.redb"), bodies(data)]) {
        let (text, bytes) = (format!("{number} ").repeat(3), fs::read(&path).unwrap());
        let file = OpenOptions::new().write(true).open(&path).unwrap();
        for at in (0..bytes.len()).filter(|at| bytes[*at..].starts_with(text.as_bytes())).step_by(90) {
            file.write_all_at(&[bytes[at] ^ 3], at as u64).unwrap();
        }
    }

    // The first that is read has the node start again: nobody may be told meanwhile that there is no object.
    let look = |cluster: &Cluster, number: usize| {
        let limit = Instant::now() + PATIENCE;
        loop {
            match request("GET", &url(cluster, number), &[], &[], PATIENCE) {
                Ok(answer) => return answer,
                Err(error) => assert!(Instant::now() < limit, "{error}"),
            }
            sleep(Duration::from_millis(50));
        }
    };
    cluster.nodes[0].restart().unwrap();
    let damaged = cluster.nodes[0].options().data.join("heads.redb.damaged");
    wait_for("the corrupt index is set aside", || {
        assert!(look(&cluster, 100).status >= 500);
        damaged.exists().then_some(())
    });
    cluster.wait_ready().unwrap();
    let answers: Vec<_> = (0..OBJECTS).map(|number| look(&cluster, number)).collect();
    let lost = |number: &usize| answers[*number].status != 200;
    assert!(answers.iter().enumerate().all(|(at, got)| got.status >= 500 || got.body == body(at)));
    let lost: Vec<usize> = (0..OBJECTS).filter(lost).collect();
    assert!(DAMAGED.iter().all(|number| lost.contains(number)) && lost.len() < OBJECTS / 2, "{lost:?}");

    cluster.nodes[0].stop(PATIENCE).unwrap();
    let options = cluster.nodes[0].options().clone();
    let extra = ["--accept-loss".to_owned()];
    cluster.nodes[0] = Node::start(NodeOptions { extra: extra.into(), ..options }).unwrap();
    cluster.wait_ready().unwrap();
    let limit = Instant::now() + PATIENCE;
    while look(&cluster, 100).status != 404 {
        assert!(Instant::now() < limit, "{}", cluster.nodes[0].output());
        sleep(Duration::from_millis(50));
    }
    // Its head is intact, so like a large object with a corrupt chunk it stays until it is deleted or replaced.
    assert!(look(&cluster, 200).status >= 500);
    assert!(request("DELETE", &url(&cluster, 200), &[], &[], PATIENCE).unwrap().status < 300);
    assert_eq!(look(&cluster, 200).status, 404);
    assert_eq!(request("PUT", &url(&cluster, 100), &[], b"new", PATIENCE).unwrap().status, 200);
    assert!((0..OBJECTS).all(|number| lost.contains(&number) || look(&cluster, number).body == body(number)));
}

/// The first checkpointed segment.
fn bodies(data: &Path) -> PathBuf {
    wait_for("a body is checkpointed", || {
        files(&data.join("wal"))
            .into_iter()
            .find(|file| file.extension().is_some_and(|kind| kind == "bodies"))
    })
}

/// The files of large objects, once their paths no longer change.
fn binned_files(data: &Path) -> Vec<PathBuf> {
    wait_for("the files are in their bins", || upload_files::unmoved(data).is_empty().then_some(()));
    upload_files::all(data)
}

fn files(folder: &Path) -> Vec<PathBuf> {
    let mut files: Vec<_> = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()).collect();
    files.sort();
    files
}

/// One bit, or two that are next to each other.
fn flip(path: &Path, seed: &mut u64) {
    let len = usize::try_from(fs::metadata(path).unwrap().len()).unwrap();
    flip_at(path, (next(seed) % len) as u64, [1, 3][next(seed) % 2] << (next(seed) % 7));
}

fn flip_at(path: &Path, at: u64, bits: u8) {
    let file: File = OpenOptions::new().read(true).write(true).open(path).unwrap();
    let mut byte = [0];
    file.read_exact_at(&mut byte, at).unwrap();
    file.write_all_at(&[byte[0] ^ bits], at).unwrap();
}
