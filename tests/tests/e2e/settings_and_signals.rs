//! `node serve` with settings as people write them, and the signals that supervisors send.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;

use holdfast_tests::cluster::{Cluster, READY_MAX, RegistryKind};
use holdfast_tests::process::Process;
use holdfast_tests::{place, ports};
use rustix::process::{Pid, Signal, geteuid, kill_process};
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_client::HealthClient;

use crate::scene::{STOP_MAX, ask, one_node, play, until};

#[test]
fn doubtful_settings_are_named_and_wrong_ones_refused() {
    let plain_etcd =
        format!("etcd = ['http://127.0.0.1:{}']\netcd-cert = 'c'\netcd-key = 'k'", ports::free());
    for (settings, says, serves) in [
        ("data-dir = '~/hf'", "not expanded", true),
        ("", "did you mean HOLDFAST_DATA_DIR", true),
        ("capacity = 500", "capacity is 500 bytes", true),
        ("capacity = '1.5G'\nout-after-s = '10m'", "serving", true),
        ("log = 'verbose'", "\"verbose\" is not a level", true),
        ("log = 'warning,node::serve=info'", "WARN", true),
        (&plain_etcd, "etcd-cert is ignored", true),
        ("data-dir = ''", "data-dir is empty", false),
        ("peer-advertise = 'http://127.0.0.1:1'", "without a scheme", false),
        ("client-listen = 'http://127.0.0.1:1'", "without a scheme", false),
    ] {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("node.toml"), settings).unwrap();
        let mut serve = Command::new(place::node_binary().unwrap());
        serve
            .args(["serve", "--config=node.toml", "--peer-listen=127.0.0.1:0"])
            .args(serves.then_some("--client-listen=127.0.0.1:0"));
        serve.env("HOLDFAST_DATADIR", "elsewhere").current_dir(&folder);
        let mut node = Process::start("node", &mut serve, &folder.path().join("log")).unwrap();
        if serves {
            play(until(settings, READY_MAX, async || node.output().contains("serving")));
        } else {
            assert_eq!(node.wait(READY_MAX).unwrap().code(), Some(2), "{settings}");
        }
        assert!(node.output().contains(says), "{settings}: {}", node.output());
        assert_eq!(folder.path().join("~/hf/identity").exists(), settings.contains('~'));
    }
}

#[test]
fn a_folder_that_cannot_be_written_is_named_at_start() {
    let mut cluster = one_node();
    cluster.nodes[0].stop(STOP_MAX).unwrap();
    let options = cluster.nodes[0].options();
    fs::set_permissions(options.data.join("incoming"), Permissions::from_mode(0o555)).unwrap();
    // Root heeds modes only without this capability.
    let mut serve = Command::new("setpriv");
    serve.args(geteuid().is_root().then_some("--bounding-set=-dac_override"));
    serve.arg(&options.binary).args(options.command().get_args());
    let mut node = Process::start("node", &mut serve, &options.log).unwrap();
    assert_eq!(node.wait(READY_MAX).unwrap().code(), Some(1));
    assert!(node.output().contains("incoming is not writable"), "{}", node.output());
}

#[test]
fn sighup_is_ignored_and_sigterm_reaches_health_watchers() {
    // A watch that held the stop up would outlast the test's wait.
    let mut cluster = Cluster::start(1, RegistryKind::Embedded, &["--stop-grace-s", "1h"]).unwrap();
    let node = &mut cluster.nodes[0];
    kill_process(Pid::from_raw(node.id().try_into().unwrap()).unwrap(), Signal::HUP).unwrap();
    play(until("it has the signal", READY_MAX, async || node.output().contains("SIGHUP")));
    let (path, list_services) =
        ("/grpc.reflection.v1.ServerReflection/ServerReflectionInfo", [0, 0, 0, 0, 2, 0x3a, 0]);
    let listed = ask(node, "POST", path, &[("content-type", "application/grpc-web")], &list_services).text();
    assert!(listed.contains("grpc.health.v1.Health"), "{listed}");
    play(async {
        let mut health =
            HealthClient::new(tonic::transport::Endpoint::new(node.url()).unwrap().connect_lazy());
        let mut watches = Vec::new();
        for service in ["Objects", "Chunks", "Streams", "Cluster"] {
            let request = HealthCheckRequest { service: format!("holdfast.v1.{service}") };
            let mut watch = health.watch(request).await.unwrap().into_inner();
            assert_eq!(watch.message().await.unwrap().unwrap().status(), ServingStatus::Serving);
            watches.push(watch);
        }
        assert!(node.stop(STOP_MAX).unwrap().success());
        for mut watch in watches {
            assert_eq!(watch.message().await.unwrap().unwrap().status(), ServingStatus::NotServing);
        }
    });
}
