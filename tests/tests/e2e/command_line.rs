//! The client commands as people type them, and the files that they read and write.

use std::fs::{self, File, Permissions};
use std::os::unix::fs::{FileExt as _, MetadataExt as _, PermissionsExt as _};
use std::process::{Command, Stdio};

use holdfast_tests::cluster::Cluster;
use holdfast_tests::place;
use serde_json::Value;

use crate::large_by_command_line::{command, done};
use crate::scene::{ask, one_node, run};

fn with_objects(keys: &[&str]) -> Cluster {
    let cluster = one_node();
    for key in keys {
        let body = if key.ends_with('/') { "" } else { key };
        assert_eq!(ask(&cluster.nodes[0], "PUT", &format!("/o/b/{key}"), &[], body.as_bytes()).status, 200);
    }
    cluster
}

/// Runs a command line in the cluster's folder, and checks its exit code and a part of what it prints.
fn typed(cluster: &Cluster, line: &str, code: i32, says: &str) {
    let output = command(cluster, &line.split(' ').collect::<Vec<_>>())
        .current_dir(cluster.folder())
        .output()
        .unwrap();
    let said = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert!(output.status.code() == Some(code) && said.contains(says), "{line}: {}\n{said}", output.status);
}

#[test]
fn a_final_slash_means_a_folder() {
    let cluster = with_objects(&["a", "b", "old2/c"]);
    for (line, code, says, keys) in [
        ("mv b/a b/old/", 0, "version", "b old/a old2/c"),
        ("mv b/b b/old/", 0, "version", "old/a old/b old2/c"),
        ("cp b/old/a b/", 0, "version", "a old/a old/b old2/c"),
        ("rm b/old/", 0, "give --recursive", "a old/a old/b old2/c"),
        ("put b/old/", 0, "taken as typed", "a old/ old/a old/b old2/c"),
        ("rm -r b/old/ --dry-run", 0, "b/old/\nb/old/a\nb/old/b\n", "a old/ old/a old/b old2/c"),
        ("rm b/a --dry-run", 2, "--recursive", "a old/ old/a old/b old2/c"),
        ("rm -r b/old", 0, "b/old/b\n", "a old2/c"),
        ("rm -r b/old/", 0, "no objects below b/old/", "a old2/c"),
    ] {
        typed(&cluster, line, code, says);
        let listed = done(&cluster, &["ls", "-r", "b"]);
        assert_eq!(
            listed.lines().filter_map(|line| line.rsplit(' ').next()).collect::<Vec<_>>().join(" "),
            keys,
            "{line}"
        );
    }
}

#[test]
fn keys_that_paths_cannot_be_are_handled_or_named() {
    let cluster = with_objects(&["clash/m", "clash/m.txt", "clash/m/x", "p/", "p/d/", "p/f", "p2/g"]);
    for (line, code, says, files) in [
        ("get -r b/p/ out", 0, "b/p/f", "d:d f:f"),
        ("get -r b/p out", 0, "write b/p/", "p/d:d p/f:f p2/g:f p2:d p:d"),
        ("get -r --resume b/clash/ out", 1, "b/clash/m clashes with b/clash/m/x", "m.txt:f m/x:f m:d"),
        ("get -r typo out", 0, "no objects below typo/", ""),
        ("get b/p/f out/new/", 0, "", "new/f:f new:d"),
    ] {
        let out = cluster.folder().join("out");
        fs::create_dir(&out).unwrap();
        typed(&cluster, line, code, says);
        let found = run(Command::new("find").arg(&out).args(["-mindepth", "1", "-printf", "%P:%y\n"]));
        let mut found: Vec<_> = found.lines().collect();
        found.sort_unstable();
        assert_eq!(found.join(" "), files, "{line}");
        fs::remove_dir_all(out).unwrap();
    }
}

#[test]
fn a_download_keeps_the_mode_and_gets_the_objects_time() {
    let cluster = with_objects(&["k"]);
    let stat: Value = serde_json::from_str(&done(&cluster, &["stat", "b/k", "--json"])).unwrap();
    let path = cluster.folder().join("k");
    for (line, mode) in [("get b/k k", 0o600), ("get -r b .", 0o755), ("get --resume b/k k", 0o440)] {
        fs::write(&path, "old").unwrap();
        fs::set_permissions(&path, Permissions::from_mode(mode)).unwrap();
        typed(&cluster, line, 0, "");
        let meta = fs::metadata(&path).unwrap();
        assert_eq!((meta.mode() & 0o777, meta.len()), (mode, 1), "{line}");
        assert_eq!(meta.mtime() * 1_000 + meta.mtime_nsec() / 1_000_000, stat["modified_unix_ms"]);
    }
}

#[test]
fn a_file_that_is_rewritten_meanwhile_is_not_stored() {
    let cluster = with_objects(&["f"]);
    let path = cluster.folder().join("f");
    let file = File::create(&path).unwrap();
    file.set_len(48 << 20).unwrap();
    for source in [path.to_str().unwrap(), "-"] {
        let mut put = command(&cluster, &["put", "b/f", source]);
        let mut put = put.stdin(File::open(&path).unwrap()).stderr(Stdio::piped()).spawn().unwrap();
        while put.try_wait().unwrap().is_none() {
            file.write_all_at(b"new", 0).unwrap();
            std::thread::sleep(std::time::Duration::from_millis(1));
        }
        let output = put.wait_with_output().unwrap();
        assert!(
            output.status.code() == Some(1) && String::from_utf8_lossy(&output.stderr).contains("changed"),
            "{output:?}"
        );
        assert_eq!(done(&cluster, &["get", "b/f"]), "f");
    }
}

#[test]
fn endpoints_need_no_scheme_and_may_have_spaces() {
    let cluster = with_objects(&["k"]);
    let endpoints = format!("localhost:{}, {}", cluster.nodes[0].address().port(), cluster.nodes[0].url());
    for (line, printed) in [(["get", "b/k"], "k"), (["cluster", "wait"], "")] {
        assert_eq!(
            run(Command::new(place::node_binary().unwrap()).args(line).args(["--endpoint", &endpoints])),
            printed
        );
    }
}

#[test]
fn the_parents_of_new_folders_and_files_are_synced() {
    let cluster = with_objects(&["x/k"]);
    let (folder, node) = (cluster.folder().canonicalize().unwrap(), &cluster.nodes[0]);
    for (line, synced) in [
        (format!("get -r b out/in --endpoint {}", node.url()), &["", "/out", "/out/in", "/out/in/x"][..]),
        // It ends when it finds its port taken, after it has made the folders.
        (
            format!("serve --data-dir d/data --registry-dir r/registry --client-listen {}", node.address()),
            &["", "/d", "/r"],
        ),
    ] {
        let mut traced = Command::new("strace");
        traced.args(["-fy", "-e", "trace=fsync"]).arg(place::node_binary().unwrap()).args(line.split(' '));
        let trace = String::from_utf8(traced.current_dir(&folder).output().unwrap().stderr).unwrap();
        for below in synced {
            assert!(trace.contains(&format!("<{}{below}>", folder.display())), "{line}: {below}\n{trace}");
        }
    }
}
