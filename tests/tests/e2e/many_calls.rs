//! Bursts of calls from the Rust client.

use futures_util::future::join_all;
use futures_util::{StreamExt as _, stream};
use holdfast::{Code, Condition, GetOptions, PutOptions};
use holdfast_tests::cluster::{Cluster, RegistryKind};

use crate::scale;
use crate::scene::{BUCKET, ask, client_of, one_node, play, three_nodes};

fn requests(cluster: &Cluster) -> u64 {
    let metrics: String =
        cluster.nodes.iter().map(|node| ask(node, "GET", "/metrics", &[], &[]).text()).collect();
    let counts = metrics.lines().filter(|line| line.starts_with("holdfast_requests_total"));
    counts.map(|line| line.rsplit(' ').next().unwrap().parse::<u64>().unwrap()).sum()
}

#[test]
fn ten_thousand_calls_at_once_succeed_in_batches() {
    let calls = scale::choose(2_000, 10_000);
    let cluster = three_nodes(RegistryKind::Embedded);
    play(async {
        let (client, keys) = (client_of(&cluster), (0..calls).map(|at| format!("k{at}")).collect::<Vec<_>>());
        let taken =
            client.put(BUCKET, &keys[calls / 2], vec![7; 100_000], PutOptions::default()).await.unwrap();
        let create = PutOptions { condition: Condition::IfAbsent, ..PutOptions::default() };
        let puts =
            join_all(keys.iter().map(|key| client.put(BUCKET, key, key.clone(), create.clone()))).await;
        let gets = join_all(keys.iter().map(|key| client.get(BUCKET, key, GetOptions::default()))).await;
        for ((key, put), got) in keys.iter().zip(puts).zip(gets) {
            let got = got.unwrap();
            if *key == taken.key {
                assert_eq!(*put.unwrap_err().code(), Code::ConditionFailed(Some(taken.version)));
                assert_eq!(got.body.len(), 100_000);
            } else {
                assert_eq!((put.unwrap().version, &got.body[..]), (got.info.version, key.as_bytes()));
            }
        }
    });
    let requests = requests(&cluster);
    println!("{requests} requests for {calls} puts and as many gets");
    assert!(requests < calls as u64);
}

#[test]
fn calls_that_nobody_polls_do_not_block_the_queue() {
    let cluster = one_node();
    play(async {
        let client = client_of(&cluster);
        let put = |at: usize| {
            let client = &client;
            async move { client.put(BUCKET, &format!("k{at}"), vec![1; 900_000], PutOptions::default()).await }
        };
        let mut suspended = stream::iter(0..20).map(put).buffered(20);
        suspended.next().await.unwrap().unwrap();
        assert_eq!(put(20).await.unwrap().size, 900_000);
    });
}
