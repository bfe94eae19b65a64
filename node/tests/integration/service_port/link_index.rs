//! Releases up to 0.3.0 stored links without pointers. Those are found by path before and after the sweep has indexed them.

use std::sync::Arc;

use holdfast_core::ids::{ObjectName, SYSTEM_BUCKET};
use holdfast_proto::v1;
use node::env::real::RealAmbient;
use node::objects::{ObjectApi, Operations as _, RequestContext, list_query};

use super::memory::Memory;

#[tokio::test]
async fn the_sweep_indexes_older_links() {
    let memory = Memory::with_layout();
    let api = ObjectApi::new(memory.clone(), Arc::new(RealAmbient), None);
    let context = RequestContext::new(Default::default());
    let share = async |number: u8, prefix: &str| {
        let request = v1::CreateFolderShareRequest {
            request_id: vec![number; 16].into(),
            bucket: "b".into(),
            prefix: prefix.into(),
            ..Default::default()
        };
        api.shares().create_folder(&context, request).await.unwrap();
    };
    let found = async || {
        let request = v1::ListSharesRequest { bucket: "b".into(), prefix: "a/".into(), ..Default::default() };
        api.shares().list_all(&context, request).await.unwrap().shares.len()
    };
    let index = async || {
        let query = list_query(SYSTEM_BUCKET, "grant-pointers/", "", "", 0).unwrap();
        memory.list(query, context.deadline).await.unwrap().objects
    };
    share(1, "a/old/").await;
    share(2, "other/").await;
    for (key, ..) in index().await {
        memory.forget(&ObjectName::new(SYSTEM_BUCKET, key.as_str()).unwrap());
    }
    share(3, "a/new/").await;
    assert_eq!((found().await, index().await.len()), (2, 1));

    api.shares().sweep_grants().await.unwrap();
    assert_eq!((found().await, index().await.len()), (2, 4), "three pointers, and the marker");
}
