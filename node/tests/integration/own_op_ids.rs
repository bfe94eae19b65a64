//! A client that sends no op id, as over S3, gets no answer that only a new op id could overcome.

use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};

use bytes::Bytes;
use holdfast_core::client::OpClock;
use holdfast_core::ids::{ObjectName, OpId};
use holdfast_proto::v1;
use holdfast_proto::v1::objects_server::Objects as _;
use node::engine::OutcomeAnswer;
use node::env::real::{self, RealAmbient};
use node::env::{Ambient, Env};
use node::metrics::Metrics;
use node::service::ObjectsService;
use node::store::StoreOptions;
use tempfile::TempDir;

use crate::engines::{member_in, ready, soon};

/// The random part of an op id.
const RANDOM_BYTES: usize = 10;

/// Its clock stands still, and it numbers the op ids, so that a test can tell the next one.
struct Foreseeable {
    unix_ms: u64,
    op_ids: AtomicU8,
}

impl Ambient for Foreseeable {
    fn unix_ms(&self) -> u64 {
        self.unix_ms
    }

    fn random(&self, buffer: &mut [u8]) {
        match buffer.len() {
            RANDOM_BYTES => buffer.fill(self.op_ids.fetch_add(1, Ordering::Relaxed)),
            _ => RealAmbient.random(buffer),
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_replaces_its_own_op_id_if_that_is_fenced() {
    let folder = TempDir::new().unwrap();
    let registry = TempDir::new().unwrap();
    let ambient = Arc::new(Foreseeable { unix_ms: RealAmbient.unix_ms(), op_ids: AtomicU8::new(0) });
    let env = Env { ambient: ambient.clone(), ..real::env(folder.path().to_owned()).unwrap() };
    let member = member_in(env, StoreOptions::new("test"), folder, &registry, 1).await;
    ready(std::slice::from_ref(&member)).await;

    let name = ObjectName::new("bucket", "key").unwrap();
    let drawn = ambient.op_ids.load(Ordering::Relaxed);
    let next = OpClock::new().op_id(ambient.unix_ms, [drawn; RANDOM_BYTES], OpId::default());
    assert_eq!(member.engine.outcome(name.clone(), next, soon()).await.unwrap(), OutcomeAnswer::Fenced);

    let body = Bytes::from_static(b"body");
    let request = v1::PutRequest {
        bucket: "bucket".to_owned(),
        key: "key".to_owned(),
        hash: Bytes::copy_from_slice(blake3::hash(&body).as_bytes()),
        body: body.clone(),
        ..v1::PutRequest::default()
    };
    let service = ObjectsService::new(member.engine.clone(), ambient.clone(), Metrics::new());
    service.put(tonic::Request::new(request)).await.unwrap();
    assert_eq!(ambient.op_ids.load(Ordering::Relaxed), drawn + 2, "the first op id was the fenced one");
    let record = member.engine.get(name, soon()).await.unwrap();
    assert_eq!(record.object().unwrap().body.as_deref(), Some(&body[..]));
}
