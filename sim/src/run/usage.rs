//! The oracle `usage`: once the replicas agree, every node's totals equal a listing, and only files count as uploads.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::TryStreamExt as _;
use holdfast::{Client, Entry, Error, ListOptions};
use tokio::time::{Instant, sleep};

use super::Failure;
use crate::client::BUCKET;
use crate::plan::Plan;
use crate::workload::{Verb, key_name, some_prefix};
use crate::world::World;

/// A healed cluster answers within this time, also a client whose deadline is hardly enough.
const ANSWERS_WITHIN: Duration = Duration::from_secs(30);

/// For the prefixes that the plan has asked about.
pub(super) fn check(world: &mut World, plan: &Plan) -> Result<(), Failure> {
    let asked = plan.ops.iter().filter(|op| op.verb == Verb::Usage);
    let prefixes: BTreeSet<_> =
        asked.flat_map(|op| [String::new(), some_prefix(&key_name(op.key)).to_owned()]).collect();
    let nodes = world.serving_nodes();
    if prefixes.is_empty() || !world.must_serve() {
        return Ok(());
    }
    let has_uploads = world.needless_bytes().is_some();
    let compared = world.call("c0", move |client| async move {
        let end = Instant::now() + ANSWERS_WITHIN;
        for (prefix, node) in prefixes.iter().zip(nodes.iter().cycle()) {
            let through = client.only(node);
            through.use_endpoints_only();
            let (counted, listed) = loop {
                match tokio::try_join!(through.usage(BUCKET, prefix), list(&through, prefix)) {
                    Ok(both) => break both,
                    Err(error) if Instant::now() > end => {
                        return Err(format!("{node} does not tell the usage: {error}"));
                    }
                    Err(_) => sleep(Duration::from_millis(100)).await,
                }
            };
            if (counted.objects, counted.bytes) != listed || counted.upload_bytes > 0 && !has_uploads {
                return Err(format!(
                    "{node} counts {counted:?} under {prefix:?}, and lists (objects, bytes) = {listed:?}"
                ));
            }
        }
        Ok(())
    });
    compared.map_err(|why| Failure::new("oracle: usage", why))
}

async fn list(client: &Client, prefix: &str) -> Result<(u64, u64), Error> {
    let entries =
        client.list(BUCKET, ListOptions { prefix: prefix.to_owned(), ..ListOptions::default() })?.entries();
    let add = async |(objects, bytes), entry| match entry {
        Entry::Object(info) => Ok((objects + 1, bytes + info.size)),
        Entry::Prefix(_) => Ok((objects, bytes)),
    };
    entries.try_fold((0, 0), add).await
}
