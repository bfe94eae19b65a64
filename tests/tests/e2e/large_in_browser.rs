//! A large file goes up from a page whose tab crashes, and comes back to the browser's disk, with little memory.

use std::fs::File;
use std::io::Write as _;
use std::process::Command;

use holdfast_tests::cluster::RegistryKind;
use holdfast_tests::place;
use serde_json::{Value, json};

use crate::large_objects::Noise;
use crate::scale;
use crate::scene::{BUCKET, three_nodes};

const MIB: u64 = 1 << 20;
/// For each started GiB. On a busy machine some chunks are hedged, and their number grows with the file.
const SENT_AGAIN_MIB_MAX: f64 = 32.0;
const WASM_MIB_MAX: f64 = 16.0;
const HEAP_MIB_MAX: f64 = 64.0;
/// The growth of the tab's process while it sends. Chromium collects garbage at about 100 MiB, which a file of 1.5 GiB
/// reaches. While the tab fetches, Chromium's own buffers take 200 MiB.
const RESIDENT_MIB_MAX: f64 = 128.0;

#[test]
fn a_crashed_tab_goes_on_where_it_was() {
    run("crashed", scale::choose(80, 1024) * MIB, scale::rounds(1, 20), scale::choose(2, 1));
}

/// The size of the promise takes minutes and 16 GiB of disk: at full scale only.
#[test]
fn four_gibibytes_pass_through_little_memory() {
    run("calm", scale::choose(150, 4096) * MIB, 1, 0);
}

/// Each round is an upload of its own, with so many crashes.
fn run(key: &str, size: u64, rounds: u32, crashes: u32) {
    let cluster = three_nodes(RegistryKind::Embedded);
    let path = cluster.folder().join("film.webm");
    let (mut file, mut hasher) = (File::create(&path).unwrap(), blake3::Hasher::new());
    let (mut noise, mut piece) = (Noise::new(size, size), vec![0; MIB as usize]);
    while let Some(length) = noise.fill(&mut piece) {
        hasher.update(&piece[..length]);
        file.write_all(&piece[..length]).unwrap();
    }
    let job = json!({
        "executable": place::chromium().unwrap(), "endpoints": cluster.urls(),
        "bucket": BUCKET, "key": key, "path": path, "rounds": rounds, "crashes": crashes,
        "profile": cluster.folder().join("profile"),
    });
    let job_path = cluster.folder().join("job.json");
    std::fs::write(&job_path, job.to_string()).unwrap();
    let output = Command::new("node")
        .arg(place::repository().join("tests/browser/large.mjs"))
        .arg(&job_path)
        .output()
        .expect("Node.js is installed");
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "it ended with {}:\n{errors}", output.status);
    let told: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(told["hashes"], json!(vec![hasher.finalize().to_string(); rounds as usize]));
    let [again, wasm, heap, up, down, task, gap] =
        ["sentAgainMiB", "wasmMiB", "heapMiB", "residentUpMiB", "residentDownMiB", "taskMs", "progressGapMs"]
            .map(|name| told[name].as_f64().unwrap());
    println!(
        "{} MiB, {rounds} times with {crashes} crashes, at most: {again:.0} MiB sent again, {wasm:.1} MiB of wasm memory, \
         {heap:.0} MiB of heap, {up:.0} MiB more in the process going up and {down:.0} coming down, {gap:.0} ms without \
         progress, {task:.0} ms in a task (0: none over 50)",
        size / MIB,
    );
    if task > 0.0 {
        println!("no such task had more than {:.0} ms of processor", told["taskCpuMs"].as_f64().unwrap());
    }
    if crashes > 0 {
        println!("the tab was killed at {:.0} % at the latest", told["killedAtPercent"].as_f64().unwrap());
    }
    assert!(again <= SENT_AGAIN_MIB_MAX * size.div_ceil(1024 * MIB) as f64);
    assert!(wasm > 0.0 && wasm <= WASM_MIB_MAX);
    assert!(told["workerHeapMiB"].as_f64().unwrap() > 0.0, "the worker's heap was not seen");
    assert!(heap <= HEAP_MIB_MAX);
    assert!(up > 0.0 && up <= RESIDENT_MIB_MAX);
}
