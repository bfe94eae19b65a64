//! Nodes that die, hang, lose answers or damage bytes: what the client makes of it.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use crate::faulty::{Fault, FaultyCluster};
use futures_util::future::{BoxFuture, join_all};
use holdfast::{
    Ambient, BoxIo, Client, ClientOptions, Code, Condition, Connect, DeleteOptions, Error, GetOptions,
    Outcome, Policy, PutItem, PutOptions, SystemAmbient,
};

/// The deadline of every call. In real time it only ends a hang.
const TIMEOUT: Duration = Duration::from_secs(60);

fn options(urls: &[String]) -> ClientOptions {
    ClientOptions { timeout: TIMEOUT, ..ClientOptions::new(urls) }
}

fn client(cluster: &FaultyCluster) -> Client {
    Client::new(options(&cluster.urls())).unwrap()
}

/// Gives a node a fault, and returns a client that uses no other node.
fn client_of_node(cluster: &FaultyCluster, node: usize, fault: Fault) -> Client {
    cluster.set(node, fault);
    let client = Client::new(options(&cluster.urls()[node..=node])).unwrap();
    client.use_endpoints_only();
    client
}

/// A client whose every connection is refused.
fn refused_client() -> Client {
    struct Refuse;
    impl Connect for Refuse {
        fn connect(&self, _: String) -> BoxFuture<'static, io::Result<BoxIo>> {
            Box::pin(async { Err(io::ErrorKind::ConnectionRefused.into()) })
        }
    }
    let urls = ["a", "b", "c"].map(|name| format!("http://{name}.invalid"));
    Client::new(ClientOptions { connect: Arc::new(Refuse), ..options(&urls) }).unwrap()
}

/// Runs a call until it `has_arrived`, and then to its deadline on a mock clock.
async fn timed_out<T>(call: impl Future<Output = Result<T, Error>>, has_arrived: impl Fn() -> bool) -> Error {
    let mut call = std::pin::pin!(call);
    loop {
        assert!(tokio::time::timeout(Duration::from_millis(5), &mut call).await.is_err(), "it ended early");
        if has_arrived() {
            break;
        }
    }
    tokio::time::pause();
    let error = call.await.map(drop).unwrap_err();
    tokio::time::resume();
    error
}

/// Puts and gets from 16 tasks, with a fault in the middle. A silent attempt is not given up before the deadline, so a
/// call to a hung node needs a hedge to succeed. Answers how often the client has dialled.
async fn load(strike: impl FnOnce(&mut FaultyCluster)) -> usize {
    struct Counted {
        inner: Arc<dyn Connect>,
        dials: AtomicUsize,
    }
    impl Connect for Counted {
        fn connect(&self, address: String) -> BoxFuture<'static, io::Result<BoxIo>> {
            self.dials.fetch_add(1, Ordering::Relaxed);
            self.inner.connect(address)
        }
    }
    let mut cluster = FaultyCluster::start();
    let policy = Policy { attempt_silence_ms_max: 600_000, ..Policy::NEAR };
    let counted = Arc::new(Counted { inner: options(&cluster.urls()).connect, dials: AtomicUsize::new(0) });
    let client =
        &Client::new(ClientOptions { policy, connect: counted.clone(), ..options(&cluster.urls()) }).unwrap();
    let rounds = async |task: u32, count: u32| {
        for n in 0..count {
            let key = format!("{task}/{n}");
            client.put("b", &key, key.clone(), PutOptions::default()).await.unwrap();
            assert_eq!(client.get("b", &key, GetOptions::default()).await.unwrap().body, key);
        }
    };
    let striking = async {
        rounds(0, 15).await;
        strike(&mut cluster);
        rounds(0, 35).await;
    };
    tokio::join!(striking, join_all((1..16).map(|task| rounds(task, 50))));
    assert!(cluster.requests(1) > 0);
    counted.dials.load(Ordering::Relaxed)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_killed_node_fails_nothing_and_costs_little() {
    let dials = load(|cluster| cluster.kill(1)).await;
    // A client that kept choosing the dead node would dial it for a third of the 1,100 calls that follow.
    assert!((3..100).contains(&dials), "{dials} dials");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_hung_node_fails_nothing_and_costs_a_hedge() {
    load(|cluster| cluster.set(1, Fault::Hangs)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_turns_all_away_fails_nothing() {
    load(|cluster| cluster.set(1, Fault::Unavailable)).await;
}

#[tokio::test]
async fn one_address_is_enough_to_outlive_its_node() {
    let mut cluster = FaultyCluster::start();
    let client = Client::connect([cluster.urls()[0].clone()]).unwrap();
    client.put("b", "k", "x", PutOptions::default()).await.unwrap();
    // The topology comes beside the first call; the next ones are spread by it.
    let begin = Instant::now();
    while cluster.requests(1) + cluster.requests(2) == 0 {
        assert!(begin.elapsed() < TIMEOUT, "the topology was never learnt");
        client.get("b", "k", GetOptions::default()).await.unwrap();
    }
    cluster.kill(0);
    for n in 0..20 {
        client.put("b", &format!("k{n}"), "x", PutOptions::default()).await.unwrap();
    }
}

#[tokio::test]
async fn a_lost_answer_never_applies_twice() {
    let cluster = FaultyCluster::start();
    let client = client(&cluster);
    client.put("b", "warm", "x", PutOptions::default()).await.unwrap();
    cluster.set(0, Fault::LosesAnswers);
    let before = cluster.truth.lock().unwrap().applied;
    for n in 0..10 {
        let options = PutOptions { condition: Condition::IfAbsent, ..PutOptions::default() };
        client.put("b", &format!("k{n}"), "x", options).await.unwrap();
        assert!(client.delete("b", &format!("k{n}"), DeleteOptions::default()).await.unwrap().found);
    }
    assert_eq!(cluster.truth.lock().unwrap().applied - before, 20);
}

#[tokio::test]
async fn an_unknown_outcome_names_its_operation_and_can_be_settled() {
    let cluster = FaultyCluster::start();
    let [lossy, hung, client] = [(0, Fault::LosesAnswers), (1, Fault::Hangs), (2, Fault::None)]
        .map(|(node, fault)| client_of_node(&cluster, node, fault));
    let is_applied = || cluster.truth.lock().unwrap().applied > 0;
    let error = timed_out(lossy.put("b", "did", "x", PutOptions::default()), is_applied).await;
    assert_eq!(*error.code(), Code::OutcomeUnknown);
    let did = error.op_id().unwrap();
    assert!(error.to_string().contains(&did.to_string()), "{error}");
    let error =
        timed_out(hung.put("b", "did-not", "x", PutOptions::default()), || cluster.requests(1) > 0).await;
    let did_not = error.op_id().unwrap();
    assert_eq!(*error.code(), Code::OutcomeUnknown);
    let reader = client_of_node(&cluster, 2, Fault::Hangs);
    let error = timed_out(reader.get("b", "did", GetOptions::default()), || cluster.requests(2) > 0).await;
    assert_eq!(*error.code(), Code::Timeout);
    cluster.set(2, Fault::None);
    assert!(matches!(client.outcome("b", "did", did).await.unwrap(), Outcome::Committed(_)));
    assert_eq!(client.outcome("b", "did-not", did_not).await.unwrap(), Outcome::Fenced);
    // And stays settled.
    let options = PutOptions { op_id: Some(did_not), ..PutOptions::default() };
    let error = client.put("b", "did-not", "x", options).await.unwrap_err();
    assert_eq!(*error.code(), Code::Fenced);
}

#[tokio::test(start_paused = true)]
async fn among_many_too_a_repeated_put_that_reaches_nobody_stays_in_doubt() {
    let client = refused_client();
    // As after a restart: an earlier process may have sent this operation.
    let op_id = Some(refused_client().fresh_op_id());
    let item = |key: &str, op_id| PutItem {
        bucket: "b".to_owned(),
        key: key.to_owned(),
        body: "x".into(),
        options: PutOptions { op_id, ..PutOptions::default() },
    };
    let ended = client.put_many(vec![item("did", op_id), item("new", None)]).await;
    let codes: Vec<_> = ended.iter().map(|result| result.as_ref().unwrap_err().code().clone()).collect();
    assert_eq!(codes, [Code::OutcomeUnknown, Code::Unavailable]);
    assert_eq!(ended[0].as_ref().unwrap_err().op_id(), op_id);
}

/// A clock that is a minute behind.
struct Behind;

impl Ambient for Behind {
    fn unix_ms(&self) -> u64 {
        SystemAmbient.unix_ms() - 60_000
    }

    fn random(&self, bytes: &mut [u8]) {
        SystemAmbient.random(bytes);
    }
}

#[tokio::test]
async fn who_chooses_op_ids_by_a_clock_that_is_behind_is_refused_once() {
    let cluster = FaultyCluster::start();
    let usual = client(&cluster);
    for _ in 0..20 {
        usual.put("b", "k", "x", PutOptions::default()).await.unwrap();
    }
    let options = ClientOptions { ambient: Arc::new(Behind), ..ClientOptions::new(cluster.urls()) };
    let behind = Client::new(options).unwrap();
    let own = || PutOptions { op_id: Some(behind.fresh_op_id()), ..PutOptions::default() };
    let error = behind.put("b", "k", "y", own()).await.unwrap_err();
    assert_eq!(*error.code(), Code::OutcomeUnknown, "the key has forgotten what was so long ago");
    behind.put("b", "k", "y", own()).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn nobody_there_did_not_happen() {
    let client = refused_client();
    let error = client.put("b", "k", "x", PutOptions::default()).await.unwrap_err();
    assert_eq!(*error.code(), Code::Unavailable, "{error}");
    let error = client.get("b", "k", GetOptions::default()).await.unwrap_err();
    assert_eq!(*error.code(), Code::Unavailable, "{error}");
}

#[tokio::test]
async fn a_damaged_body_comes_from_another_node_or_not_at_all() {
    let cluster = FaultyCluster::start();
    let client = client(&cluster);
    client.put("b", "k", "hello", PutOptions::default()).await.unwrap();
    cluster.set(0, Fault::DamagesBodies);
    cluster.set(1, Fault::DamagesBodies);
    for _ in 0..10 {
        assert_eq!(client.get("b", "k", GetOptions::default()).await.unwrap().body, "hello");
    }
    cluster.set(2, Fault::DamagesBodies);
    for range in [None, Some(holdfast::Range::FromTo(0, 1))] {
        let error = client.get("b", "k", GetOptions { range, ..GetOptions::default() }).await.unwrap_err();
        assert_eq!(*error.code(), Code::Integrity);
    }
}
