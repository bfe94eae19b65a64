use holdfast::Condition;
use sim::hosts::{Cluster, builder};

sim::reproducible!(five_nodes_stay_linearizable, 0..2, |seed| {
    let mut sim = builder(seed).build();
    let cluster = Cluster::start(&mut sim, 5, seed);
    for name in ["ann", "bob"] {
        cluster.add_client(&mut sim, name, async |mut client| {
            for _ in 0..100 {
                // A call may fail during a fault. The history records what it was told.
                let _ = client.put("note", Condition::Always, 100).await;
                let _ = client.get("note").await;
            }
            Ok(())
        });
    }
    cluster.run_with_faults(&mut sim)?; // partitions, held messages, crashes and power losses
    cluster.check()?; // linearizability, and the protocol's invariants
    Ok(())
});
