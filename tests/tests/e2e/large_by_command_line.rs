//! Files and folders through the command line: what broke off goes on where it was.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::symlink;
use std::os::unix::process::ExitStatusExt as _;
use std::path::Path;
use std::process::{Command, Output};
use std::thread::sleep;
use std::time::{Duration, Instant};

use holdfast_tests::cluster::{Cluster, RegistryKind};
use holdfast_tests::place;
use rustix::process::{Pid, Signal, kill_process};

use crate::large_objects::Noise;
use crate::scale;
use crate::scene::{counted_by_all, three_nodes};

const MIB: u64 = 1 << 20;

pub(crate) fn command(cluster: &Cluster, arguments: &[&str]) -> Command {
    let mut command = Command::new(place::node_binary().unwrap());
    command.args(arguments).args(["--endpoint", &cluster.urls().join(",")]);
    command
}

/// What it has printed.
pub(crate) fn done(cluster: &Cluster, arguments: &[&str]) -> String {
    let output = command(cluster, arguments).output().unwrap();
    assert!(output.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn a_transfer_that_was_killed_goes_on_where_it_was() {
    /// Under way when it was killed, or sent twice by a slow machine.
    const AGAIN_MAX: u64 = 32 * MIB;
    let (nodes, size) = scale::choose((1, 160 * MIB), (3, 256 * MIB));
    let cluster = Cluster::start(nodes, RegistryKind::Embedded, &[]).unwrap();
    let (file, folder) = (cluster.folder().join("film.webm"), cluster.folder().join("back"));
    let mut bytes = vec![0; size as usize];
    Noise::new(1, size).fill(&mut bytes).unwrap();
    fs::write(&file, &bytes).unwrap();
    fs::create_dir(&folder).unwrap();
    let put = ["put", "films/one", file.to_str().unwrap()];
    let get = ["get", "--resume", "films/one", folder.to_str().unwrap()];
    // Ends it so, does `between`, and runs it again. The bytes that both have moved.
    let ended_by = |end: Signal, arguments: &[&str], counter: &str, between: &dyn Fn()| {
        let (before, began) = (counted_by_all(&cluster, counter), Instant::now());
        let moved = || counted_by_all(&cluster, counter) - before;
        let mut first = command(&cluster, arguments).spawn().unwrap();
        let signal = |signal| kill_process(Pid::from_child(&first), signal).unwrap();
        // It stands still while nodes are asked, however long that takes.
        signal(Signal::STOP);
        while moved() < 2 * AGAIN_MAX && began.elapsed() < Duration::from_secs(60) {
            signal(Signal::CONT);
            sleep(Duration::from_millis(5));
            signal(Signal::STOP);
        }
        signal(end);
        signal(Signal::CONT);
        assert_eq!(first.wait().unwrap().signal(), Some(end.as_raw()), "it has ended otherwise");
        between();
        done(&cluster, arguments);
        moved()
    };
    let twice = |arguments: &[&str], counter: &str, between: &dyn Fn()| {
        ended_by(Signal::KILL, arguments, counter, between)
    };
    let files = || fs::read_dir(&folder).unwrap().count();
    assert!(twice(&put, "object_bytes_in", &|| ()) <= size + AGAIN_MAX);
    assert!(twice(&get, "object_bytes_out", &|| ()) <= size + AGAIN_MAX);
    assert!(fs::read(folder.join("one")).unwrap() == bytes);

    fs::remove_file(folder.join("one")).unwrap();
    let damage = || {
        let part = fs::read_dir(&folder).unwrap().next().unwrap().unwrap().path();
        fs::write(part, "not what has come").unwrap();
    };
    twice(&get, "object_bytes_out", &damage);
    assert!(fs::read(folder.join("one")).unwrap() == bytes);
    assert_eq!(files(), 1);

    // Nothing stays that nobody can go on with.
    twice(&get, "object_bytes_out", &|| drop(done(&cluster, &put)));
    assert_eq!(files(), 1, "a part of the version before is left");
    let once = ["get", "films/one", folder.to_str().unwrap()];
    ended_by(Signal::INT, &once, "object_bytes_out", &|| assert_eq!(files(), 1, "Ctrl-C leaves a part"));
}

#[test]
fn the_command_line_transfers_files_and_folders() {
    let cluster = three_nodes(RegistryKind::Embedded);
    let folder = cluster.folder().join("files");
    let (file, back) = (folder.join("film.webm"), folder.join("back"));
    fs::create_dir_all(folder.join("many/deep")).unwrap();
    let mut bytes = vec![0; scale::choose(4, 40) << 20];
    Noise::new(1, bytes.len() as u64).fill(&mut bytes).unwrap();
    fs::write(&file, &bytes).unwrap();
    let node = |arguments: &[&str]| -> Output { command(&cluster, arguments).output().unwrap() };
    let done = |arguments: &[&str]| done(&cluster, arguments);
    let text = |path: &Path| path.to_str().unwrap().to_owned();
    let told = done(&["put", "films/one", &text(&file)]);
    assert!(told.contains(blake3::hash(&bytes).to_hex().as_str()), "{told}");
    done(&["get", "films/one", &text(&back)]);
    assert!(fs::read(&back).unwrap() == bytes);
    let part = node(&["get", "films/one", "--range", "1048570-1048579"]);
    assert!(part.stdout == bytes[1_048_570..1_048_580]);

    // Changed, but not its date: what was sent before is another file.
    let modified = fs::metadata(&file).unwrap().modified().unwrap();
    let changed: Vec<u8> = bytes.iter().map(|byte| !byte).collect();
    fs::write(&file, &changed).unwrap();
    File::options().write(true).open(&file).unwrap().set_modified(modified).unwrap();
    done(&["put", "films/one", &text(&file)]);
    done(&["get", "films/one", &text(&back)]);
    assert!(fs::read(&back).unwrap() == changed);

    let before = counted_by_all(&cluster, "object_bytes_in");
    assert_eq!(node(&["put", "--meta", "Colour=red", "films/bad", &text(&file)]).status.code(), Some(2));
    File::create(folder.join("huge")).unwrap().set_len((100 << 30) + 1).unwrap();
    assert_eq!(node(&["put", "films/bad", &text(&folder.join("huge"))]).status.code(), Some(2));
    assert_eq!(counted_by_all(&cluster, "object_bytes_in"), before, "they are refused before they are sent");

    done(&["cp", "films/one", "films/copy"]);
    let told = done(&["mv", "films/copy", "films/moved"]);
    assert!(told.contains(blake3::hash(&changed).to_hex().as_str()), "{told}");
    assert_eq!(node(&["stat", "films/copy"]).status.code(), Some(3));
    assert_eq!(node(&["cp", "--if-absent", "films/one", "films/moved"]).status.code(), Some(4));
    assert_eq!(node(&["mv", "--if-absent", "films/one", "films/moved"]).status.code(), Some(4));
    done(&["stat", "films/one"]);
    done(&["mv", "films/one", "other/one"]);
    assert_eq!(node(&["stat", "films/one"]).status.code(), Some(3));
    assert!(node(&["get", "other/one"]).stdout == changed);

    for (name, size) in [("a.txt", 3), ("deep/b.bin", 3 << 20), ("deep/c", 0)] {
        fs::write(folder.join("many").join(name), &bytes[..size]).unwrap();
    }
    let told = done(&["put", "--recursive", &text(&folder.join("many")), "films/many"]);
    assert_eq!(told.lines().count(), 3, "{told}");
    let told = done(&["put", "--resume", "--recursive", &text(&folder.join("many")), "films/many"]);
    assert_eq!(told, "", "all are stored already");
    done(&["get", "--recursive", "films/many/", &text(&folder.join("again"))]);
    for (name, size) in [("a.txt", 3), ("deep/b.bin", 3 << 20), ("deep/c", 0)] {
        assert!(fs::read(folder.join("again").join(name)).unwrap() == bytes[..size], "{name}");
    }
    // What would be left out, or take another's place, is told.
    symlink(folder.join("many/deep"), folder.join("many/link")).unwrap();
    symlink("nowhere", folder.join("many/loose")).unwrap();
    fs::write(folder.join("many").join(OsStr::from_bytes(b"m\xFCde")), "its name is Latin-1").unwrap();
    let refused = |arguments: &[&str]| node(arguments).status.code();
    assert_eq!(refused(&["put", "--recursive", &text(&folder.join("many")), "films/linked"]), Some(2));
    assert_eq!(done(&["ls", "films/linked/"]).lines().count(), 2, "the rest is stored");
    assert_eq!(refused(&["put", "--recursive", &text(&folder.join("many/a.txt")), "films/many"]), Some(2));
    for key in ["films/same/a/x", "films/same/A/x"] {
        done(&["put", key, &text(&folder.join("many/a.txt"))]);
    }
    let one = folder.join("one");
    fs::create_dir_all(one.join("a")).unwrap();
    symlink("a", one.join("A")).unwrap();
    for _ in 0..2 {
        assert_eq!(refused(&["get", "--resume", "--recursive", "films/same/", &text(&one)]), Some(1));
    }
    let refused = node(&["put", "films/many", &text(&folder)]);
    assert_eq!(refused.status.code(), Some(2), "{}", String::from_utf8_lossy(&refused.stderr));
}
