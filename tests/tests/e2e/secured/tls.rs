//! From `node init` to https by the command line; certificate reload; ACME against pebble.

use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use holdfast_tests::ports;
use holdfast_tests::process::Process;

use super::*;
use crate::scene::{play, until};

fn serve(files: &Files, port: u16, flags: &[&str]) -> Process {
    let mut command = node();
    command
        .args([
            "serve",
            "--data-dir",
            &files.path("data"),
            "--client-listen",
            &format!("127.0.0.1:{port}"),
            "--peer-listen",
            "127.0.0.1:0",
        ])
        .args(flags);
    Process::start("node", &mut command, Path::new(&files.path("log"))).unwrap()
}

fn curl(ca: &str, url: &str, flags: &[&str]) -> Option<String> {
    let output = Command::new("curl")
        .args(["-sf", "--noproxy", "*", "--cacert", ca, url])
        .args(flags)
        .output()
        .unwrap();
    output.status.success().then(|| String::from_utf8(output.stdout).unwrap())
}

async fn serves(ca: &str, url: &str) {
    until(url, PATIENCE, || async { curl(ca, url, &[]).is_some() }).await;
}

#[test]
fn init_leads_to_a_secured_store_by_the_command_line() {
    play(async {
        let (files, port) = (Files::init(), ports::free());
        for secret in ["secrets.toml", "admin.key", "key.pem"] {
            assert_eq!(std::fs::metadata(files.path(secret)).unwrap().permissions().mode() & 0o777, 0o600);
        }
        assert!(!node().args(["init", &files.path("")]).output().unwrap().status.success());
        let _node = serve(&files, port, &["--config", &files.path("node.toml")]);
        let (ca, url) = (files.path("ca.pem"), format!("https://127.0.0.1:{port}"));
        serves(&ca, &format!("{url}/readyz")).await;
        let cli = |line: &str, exit_code, says: &str| {
            let variables = [
                ("HOLDFAST_ENDPOINT", &url),
                ("HOLDFAST_CA", &ca),
                ("HOLDFAST_TOKEN", &files.read("admin.key")),
            ];
            let output = node().args(line.split(' ')).envs(variables).current_dir(&files.0).output().unwrap();
            let [out, err] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
            assert!(
                output.status.code() == Some(exit_code) && (out.clone() + &err).contains(says),
                "{line}: {out}{err}"
            );
            out
        };
        for (name, text) in [
            ("rules", OWN_FOLDER),
            ("bad", &OWN_FOLDER.replace("}/", "}")),
            ("secret", APP_SECRET),
            ("alice", &jwt("alice")),
        ] {
            files.write(name, text);
        }
        cli("cluster wait", 0, "");
        cli("cluster scrub", 0, "healthy");
        cli("bucket create b bad", 2, "bad: bucket settings, line 2");
        cli("bucket create b rules", 0, "");
        cli("bucket show b", 0, OWN_FOLDER);
        cli("bucket list", 0, "PUBLIC_READ");
        cli("issuer set --url app --audience holdfast --secret-file secret", 0, "");
        assert!(!cli("issuer list --json", 0, "default").contains(APP_SECRET));
        cli("put --token-file alice b/users/alice/x rules", 0, "");
        cli("put --token-file alice b/users/bob/x rules", 6, "no rule allows");
        cli("explain read b/users/bob/x --as-token alice", 6, "rule 1: covers only \"users/alice/\"");
        cli("explain read b/users/bob/x --user bob", 0, "allowed by rule 1");
        files.write("server", &cli("key create server --verbs read", 0, "hfk_"));
        cli("cluster wait --token-file server", 6, "monitor key");
        cli("key list", 0, "server");
        let link = cli("sign --token-file server b/users/alice/x", 0, "?token=");
        for version in ["1.1", "2"] {
            assert_eq!(
                curl(&ca, link.trim(), &[&format!("--http{version}"), "-w", "%{http_version}"]),
                Some(OWN_FOLDER.to_owned() + version)
            );
        }
        let other = Files::init();
        cli(&format!("bucket list --ca {}", other.path("ca.pem")), 2, "certificate");
        assert!(
            http::request("GET", &url.replace("https", "http"), &[], b"", PATIENCE)
                .unwrap()
                .text()
                .contains("https")
        );
        run(node()
            .args(["bucket", "list", "--endpoint", &url, "--token-file", &files.path("admin.key")])
            .env("SSL_CERT_FILE", &ca));
    });
}

#[test]
fn a_certificate_is_reloaded_once_its_key_matches() {
    play(async {
        let (files, next, port) = (Files::init(), Files::init(), ports::free());
        let running = serve(&files, port, &["--config", &files.path("node.toml")]);
        let url = format!("https://localhost:{port}/readyz");
        serves(&files.path("ca.pem"), &url).await;
        files.write("cert.pem", &next.read("cert.pem"));
        until("the mismatch is logged", PATIENCE, || async { running.output().contains("does not match") })
            .await;
        assert!(curl(&files.path("ca.pem"), &url, &[]).is_some());
        let mut second = serve(&next, ports::free(), &["--config", &files.path("node.toml")]);
        assert!(
            !second.wait(PATIENCE).unwrap().success()
                && second.output().contains("the key does not match the certificate")
        );
        files.write("key.pem", &next.read("key.pem"));
        serves(&next.path("ca.pem"), &url).await;
    });
}

#[test]
fn acme_orders_renews_and_keeps_a_certificate() {
    play(async {
        let (files, [port, directory, management]) = (Files::init(), [(); 3].map(|()| ports::free()));
        let config = json!({ "pebble": {
            "listenAddress": format!("127.0.0.1:{directory}"),
            "managementListenAddress": format!("127.0.0.1:{management}"),
            "certificate": files.path("cert.pem"),
            "privateKey": files.path("key.pem"),
            "httpPort": port,
            "tlsPort": port,
            "certificateValidityPeriod": 24,
        } });
        let mut pebble = Command::new("pebble");
        pebble
            .args(["-config", &files.write("pebble.json", &config.to_string())])
            .env("PEBBLE_VA_NOSLEEP", "1");
        let pebble = Process::start("pebble", &mut pebble, Path::new(&files.path("pebble.log"))).unwrap();
        let (ca, roots, directory) = (
            files.path("ca.pem"),
            format!("https://127.0.0.1:{management}/roots/0"),
            format!("https://127.0.0.1:{directory}/dir"),
        );
        serves(&ca, &roots).await;
        serves(&ca, &directory).await;
        let root = files.write("root.pem", &curl(&ca, &roots, &[]).unwrap());
        let flags = [
            "--acme-domain",
            "localhost",
            "--acme-directory",
            &directory,
            "--acme-contact",
            "ops@example.com",
            "--outbound-ca",
            &ca,
        ];
        let (running, url) = (serve(&files, port, &flags), format!("https://localhost:{port}/readyz"));
        // After one failed order, the node pauses for 15 s before the first certificate, and for a minute before the second.
        until("a renewal", 3 * PATIENCE, || async {
            let log = running.output();
            assert!(log.matches("order failed").count() < 2, "{log}");
            log.matches("a new certificate").count() >= 2
        })
        .await;
        assert!(curl(&root, &url, &[]).is_some());
        pebble.kill().unwrap();
        running.kill().unwrap();
        let _again = serve(&files, port, &flags);
        serves(&root, &url).await;
    });
}
