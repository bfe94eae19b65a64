//! TLS, tokens, rules and limits, on real processes.

mod abuse;
mod links;
mod matrix;
mod owners;
mod quotas;
mod rolling;
mod rules;
mod tls;
mod tokens;
mod versions;

use std::path::PathBuf;
use std::process::Command;
use std::time::{SystemTime, UNIX_EPOCH};

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use holdfast::{AccessKey, Client, Code, Issuer};
use holdfast_tests::cluster::{Cluster, RegistryKind};
use holdfast_tests::http::{self, Answer};
use holdfast_tests::place;
use ring::hmac;
use serde_json::{Value, json};

use crate::scene::run;

const APP_SECRET: &str = "the secret that the app signs its tokens with";
const OWN_FOLDER: &str =
    "[[allow]]\nprefix = 'users/{sub}/'\nverbs = ['read', 'list', 'create', 'replace', 'delete']\n";
/// gRPC statuses.
const PERMISSION_DENIED: u16 = 7;
const UNAUTHENTICATED: u16 = 16;

/// What `node init` wrote.
struct Files(tempfile::TempDir);

impl Files {
    fn init() -> Self {
        let folder = tempfile::tempdir_in(place::scratch().unwrap()).unwrap();
        run(node().arg("init").arg(folder.path()));
        Self(folder)
    }

    fn path(&self, name: &str) -> String {
        self.0.path().join(name).display().to_string()
    }

    fn read(&self, name: &str) -> String {
        std::fs::read_to_string(self.path(name)).unwrap().trim().to_owned()
    }

    fn write(&self, name: &str, text: &str) -> String {
        std::fs::write(self.path(name), text).unwrap();
        self.path(name)
    }
}

/// A secured cluster on plain HTTP, with the app as its issuer and the bucket `b`.
struct Bed {
    cluster: Cluster,
    files: Files,
    admin: Client,
}

impl Bed {
    async fn start(nodes: u32, config: &str, flags: &[&str]) -> Self {
        let files = Files::init();
        let cluster = Cluster::start(
            nodes,
            RegistryKind::Embedded,
            &[&["--secrets-file", &files.path("secrets.toml")], flags].concat(),
        )
        .unwrap();
        let admin = client(cluster.urls(), &files.read("admin.key"));
        let issuer = Issuer {
            url: "app".into(),
            audience: "holdfast".into(),
            secret: APP_SECRET.into(),
            ..Issuer::default()
        };
        tokio::try_join!(admin.set_issuer(issuer), admin.create_bucket("b", config)).unwrap();
        Self { cluster, files, admin }
    }

    fn user(&self, sub: &str) -> Client {
        client(self.cluster.urls(), &jwt(sub))
    }

    async fn key(&self, role: &str) -> holdfast::NewKey {
        self.admin
            .create_key(AccessKey { name: "test".into(), role: role.into(), ..AccessKey::default() })
            .await
            .unwrap()
    }

    /// The value of a metric on one node, by its name after `holdfast_`, with its labels.
    fn metric(&self, node: usize, name: &str) -> Option<u64> {
        let (url, bearer) =
            (self.cluster.nodes[node].url() + "/metrics", format!("Bearer {}", self.files.read("admin.key")));
        let text = http::request("GET", &url, &[("authorization", &bearer)], b"", PATIENCE).unwrap().text();
        text.lines().find_map(|line| line.strip_prefix(&format!("holdfast_{name} "))?.parse().ok())
    }

    /// An empty token is none.
    fn ask(&self, token: &str, method: &str, path: &str, headers: &[(&str, &str)], body: &[u8]) -> Answer {
        self.ask_at(0, token, (method, path), headers, body)
    }

    fn ask_at(
        &self,
        node: usize,
        token: &str,
        (method, path): (&str, &str),
        headers: &[(&str, &str)],
        body: &[u8],
    ) -> Answer {
        let bearer = format!("Bearer {token}");
        let mut headers = headers.to_vec();
        headers.extend((!token.is_empty()).then_some(("authorization", &*bearer)));
        http::request(method, &(self.cluster.nodes[node].url() + path), &headers, body, PATIENCE).unwrap()
    }

    /// Calls over grpc-web. The first message of the answer, or the gRPC status.
    fn rpc(&self, token: &str, method: &str, messages: &[Vec<u8>]) -> Result<Vec<u8>, u16> {
        self.rpc_at(0, token, method, messages)
    }

    fn rpc_at(&self, node: usize, token: &str, method: &str, messages: &[Vec<u8>]) -> Result<Vec<u8>, u16> {
        let body: Vec<u8> = messages
            .iter()
            .flat_map(|message| [&[0], &(message.len() as u32).to_be_bytes()[..], message].concat())
            .collect();
        let answer = self.ask_at(
            node,
            token,
            ("POST", &format!("/holdfast.v1.{method}")),
            &[("content-type", "application/grpc-web+proto")],
            &body,
        );
        if let Some(status) = answer.header("grpc-status") {
            return Err(status.parse().unwrap());
        }
        let length = u32::from_be_bytes(answer.body[1..5].try_into().unwrap());
        Ok(answer.body[5..][..length as usize].to_vec())
    }
}

const PATIENCE: std::time::Duration = std::time::Duration::from_secs(60);

fn binary() -> PathBuf {
    place::node_binary().unwrap()
}

fn node() -> Command {
    Command::new(binary())
}

fn client(urls: Vec<String>, token: &str) -> Client {
    let client = Client::connect(urls).unwrap();
    client.set_token(token).unwrap();
    client
}

fn code<T>(result: Result<T, holdfast::Error>) -> Option<Code> {
    result.err().map(|error| error.code().clone())
}

fn now_s() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs()
}

fn jwt(sub: &str) -> String {
    signed("HS256", APP_SECRET, &json!({ "sub": sub }))
}

/// A token of alice, but for `changes`. A null removes a claim.
fn signed(algorithm: &str, secret: &str, changes: &Value) -> String {
    let mut claims = json!({ "iss": "app", "aud": "holdfast", "sub": "alice", "exp": now_s() + 600 });
    let map = claims.as_object_mut().unwrap();
    map.extend(changes.as_object().unwrap().clone());
    map.retain(|_, value| !value.is_null());
    let text = [json!({ "alg": algorithm }), claims]
        .map(|part| BASE64_URL_SAFE_NO_PAD.encode(part.to_string()))
        .join(".");
    let tag = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes()), text.as_bytes());
    format!("{text}.{}", BASE64_URL_SAFE_NO_PAD.encode(tag))
}
