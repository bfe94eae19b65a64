//! What a `RegistryStore` promises: swaps, leases and watches.

use super::*;

pub async fn a_swap_names_its_predecessor(pair: Pair) {
    let key = format!("{PREFIX}x");
    let Swap::Done(first) = pair.one.compare_and_swap(&key, None, "1").await.unwrap() else { panic!() };
    let Swap::Conflict(Some(now)) = pair.two.compare_and_swap(&key, None, "2").await.unwrap() else {
        panic!()
    };
    assert_eq!((now.value.as_str(), now.revision, now.lease), ("1", first, None));
    let Swap::Done(second) = pair.two.compare_and_swap(&key, Some(first), "2").await.unwrap() else {
        panic!()
    };
    assert!(second > first);
    let Swap::Conflict(Some(now)) = pair.one.compare_and_swap(&key, Some(first), "3").await.unwrap() else {
        panic!()
    };
    assert_eq!((now.value.as_str(), now.revision), ("2", second));
    let absent = format!("{PREFIX}y");
    let missing = pair.one.compare_and_swap(&absent, Some(first), "3").await.unwrap();
    assert_eq!(missing, Swap::Conflict(None));
    assert_eq!(pair.one.get(&absent).await.unwrap(), None);
    let listing = pair.two.list(PREFIX).await.unwrap();
    assert_eq!(listing.entries, vec![pair.one.get(&key).await.unwrap().unwrap()]);
    assert!(listing.revision >= second);
}

pub async fn a_lease_takes_its_keys_with_it(pair: Pair) {
    let key = format!("{PREFIX}leased");
    let lease = pair.one.grant_lease(timing().lease_ttl).await.unwrap();
    pair.one.put(&key, "1", Some(lease)).await.unwrap();
    // Kept alive past its time...
    let until = Instant::now() + timing().lease_ttl + Duration::from_secs(2);
    let mut stopped = Instant::now();
    while Instant::now() < until {
        stopped = Instant::now();
        pair.one.keep_alive(lease).await.unwrap();
        assert_eq!(pair.two.get(&key).await.unwrap().unwrap().lease, Some(lease));
        sleep(Duration::from_millis(300)).await;
    }
    // ... and then no more.
    while pair.two.get(&key).await.unwrap().is_some() {
        assert!(stopped.elapsed() < allowed(Duration::from_secs(10)), "it never expired");
        sleep(Duration::from_millis(50)).await;
    }
    if IS_SIMULATED.load(Ordering::Relaxed) {
        assert!(stopped.elapsed() > Duration::from_millis(1500), "it expired at once");
    }
    assert_eq!(pair.one.keep_alive(lease).await, Err(StoreError::LeaseGone));
    assert_eq!(pair.one.put(&key, "2", Some(lease)).await, Err(StoreError::LeaseGone));
    assert_eq!(pair.one.revoke_lease(lease).await, Ok(()));
    assert_eq!(pair.two.get(&key).await.unwrap(), None);
}

pub async fn a_key_under_a_new_lease_outlives_the_old_one(pair: Pair) {
    let key = format!("{PREFIX}leased");
    let old = pair.one.grant_lease(Duration::from_secs(10)).await.unwrap();
    pair.one.put(&key, "1", Some(old)).await.unwrap();
    let new = pair.two.grant_lease(Duration::from_secs(10)).await.unwrap();
    pair.two.put(&key, "2", Some(new)).await.unwrap();
    pair.one.revoke_lease(old).await.unwrap();
    let entry = pair.one.get(&key).await.unwrap().unwrap();
    assert_eq!((entry.value.as_str(), entry.lease), ("2", Some(new)));
    pair.two.revoke_lease(new).await.unwrap();
    assert_eq!(pair.one.get(&key).await.unwrap(), None);
}

pub async fn a_key_written_without_a_lease_outlives_its_old_one(pair: Pair) {
    let (put, swapped) = (format!("{PREFIX}put"), format!("{PREFIX}swapped"));
    let lease = pair.one.grant_lease(Duration::from_secs(10)).await.unwrap();
    pair.one.put(&put, "1", Some(lease)).await.unwrap();
    let leased = pair.one.put(&swapped, "1", Some(lease)).await.unwrap();
    pair.two.put(&put, "2", None).await.unwrap();
    let swap = pair.two.compare_and_swap(&swapped, Some(leased), "2").await.unwrap();
    assert!(matches!(swap, Swap::Done(_)), "{swap:?}");
    pair.one.revoke_lease(lease).await.unwrap();
    for key in [put, swapped] {
        let entry = pair.one.get(&key).await.unwrap().unwrap();
        assert_eq!((entry.value.as_str(), entry.lease), ("2", None));
    }
}

pub async fn what_expired_while_nobody_watched_is_told_later(pair: Pair) {
    let key = format!("{PREFIX}leased");
    let lease = pair.one.grant_lease(timing().lease_ttl).await.unwrap();
    let put = pair.one.put(&key, "1", Some(lease)).await.unwrap();
    let watch = pair.two.watch(PREFIX, put.next()).await.unwrap();
    // The watcher is gone, and so is who kept the lease.
    drop(watch);
    let began = Instant::now();
    while pair.two.get(&key).await.unwrap().is_some() {
        assert!(began.elapsed() < allowed(Duration::from_secs(10)), "it never expired");
        sleep(Duration::from_millis(100)).await;
    }
    // A put that comes too late changes nothing, and is told so.
    assert_eq!(pair.one.put(&key, "2", Some(lease)).await, Err(StoreError::LeaseGone));
    let mut watch = pair.two.watch(PREFIX, put.next()).await.unwrap();
    let told = async {
        loop {
            let batch = watch.next().await.unwrap().unwrap();
            if !batch.is_empty() {
                return batch;
            }
        }
    };
    let batch = timeout(allowed(SOON), told).await.expect("the end of the lease was not told");
    assert!(matches!(&batch[..], [Change::Delete { key: gone, .. }] if *gone == key), "{batch:?}");
}

/// Not on every backend alike: `compact` makes it forget everything up to a revision.
pub async fn a_compaction_during_watches(pair: Pair, compact: impl AsyncFnOnce(Revision)) {
    let lease = pair.one.grant_lease(Duration::from_secs(30)).await.unwrap();
    let first = pair.one.put(&format!("{PREFIX}first"), "1", Some(lease)).await.unwrap();
    let mut ahead = pair.two.watch(PREFIX, first.next()).await.unwrap();
    pair.one.revoke_lease(lease).await.unwrap();
    let last = pair.one.put(&format!("{PREFIX}second"), "1", None).await.unwrap();
    let mut told = Vec::new();
    while told.len() < 2 {
        told.extend(
            timeout(allowed(SOON), ahead.next()).await.expect("the watch is quiet").unwrap().unwrap(),
        );
    }
    compact(last).await;
    // Who was told everything goes on...
    let third = pair.one.put(&format!("{PREFIX}third"), "1", None).await.unwrap();
    while told.len() < 3 {
        told.extend(
            timeout(allowed(SOON), ahead.next()).await.expect("the watch is quiet").unwrap().unwrap(),
        );
    }
    assert_eq!(told[2].revision(), third);
    // ... who would miss the deletion is told so and nothing else: at once, or by the watch.
    let mut behind = match pair.two.watch(PREFIX, first.next()).await {
        Ok(watch) => watch,
        Err(error) => return assert_eq!(error, StoreError::Compacted),
    };
    let error = async {
        loop {
            match behind.next().await.expect("it ends with an error") {
                Ok(batch) => assert_eq!(batch, Vec::new(), "it went on after a gap"),
                Err(error) => return error,
            }
        }
    };
    assert_eq!(timeout(allowed(SOON), error).await.unwrap(), StoreError::Compacted);
    assert!(behind.next().await.is_none(), "it goes on after its end");
}

pub async fn a_watch_tells_everything_in_order(pair: Pair) {
    pair.one.put(&format!("{PREFIX}before"), "1", None).await.unwrap();
    pair.one.put("/holdfast/contract2/other", "1", None).await.unwrap();
    let listing = pair.two.list(PREFIX).await.unwrap();
    let mut known: BTreeMap<String, String> =
        listing.entries.iter().map(|entry| (entry.key.clone(), entry.value.clone())).collect();
    // A change between listing and watching is told too.
    pair.one.put(&format!("{PREFIX}between"), "1", None).await.unwrap();
    let mut watch = pair.two.watch(PREFIX, listing.revision.next()).await.unwrap();
    let writer = tokio::spawn(async move {
        for n in 0..60 {
            let lease = pair.one.grant_lease(Duration::from_secs(30)).await.unwrap();
            let key = format!("{PREFIX}{}", n % 7);
            pair.one.put(&key, &n.to_string(), Some(lease)).await.unwrap();
            pair.one.put("/holdfast/contract2/other", &n.to_string(), None).await.unwrap();
            if n % 3 == 0 {
                pair.one.revoke_lease(lease).await.unwrap();
            }
        }
        pair.one.put(&format!("{PREFIX}last"), "1", None).await.unwrap();
        pair.one.list(PREFIX).await.unwrap()
    });
    let mut last = listing.revision;
    while !known.contains_key(&format!("{PREFIX}last")) {
        let batch = timeout(allowed(SOON), watch.next()).await.expect("the watch is quiet").unwrap().unwrap();
        for change in batch {
            assert!(change.revision() > last, "{change:?} came after {last:?}");
            last = change.revision();
            match change {
                Change::Put(entry) => {
                    assert!(entry.key.starts_with(PREFIX));
                    known.insert(entry.key, entry.value);
                }
                Change::Delete { key, .. } => {
                    assert!(known.remove(&key).is_some() || key.starts_with(PREFIX));
                }
            }
        }
    }
    let now = writer.await.unwrap();
    let wanted: BTreeMap<String, String> =
        now.entries.into_iter().map(|entry| (entry.key, entry.value)).collect();
    assert_eq!(known, wanted);
    assert_eq!(last, now.revision);
}

pub async fn a_watch_never_goes_quiet(pair: Pair) {
    let listing = pair.one.list(PREFIX).await.unwrap();
    let mut watch = pair.one.watch(PREFIX, listing.revision.next()).await.unwrap();
    let until = Instant::now() + WATCH_HEARTBEAT * 2;
    while Instant::now() < until {
        // The rest is for a loaded machine.
        let limit = timing().silence;
        let batch =
            timeout(allowed(limit), watch.next()).await.expect("the watch is quiet").unwrap().unwrap();
        assert_eq!(batch, Vec::new());
    }
}
