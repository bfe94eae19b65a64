//! One `/metrics` for the nodes of a process.

use std::collections::BTreeMap;
use std::sync::Arc;

use holdfast_proto::v1;
use node_objects::BucketUsage;
use parking_lot::Mutex;

use crate::metrics::Metrics;

/// The metrics of the running nodes, by their ids. Cheap to clone.
#[derive(Clone, Default)]
pub struct MetricsGroup(Arc<Mutex<BTreeMap<String, Metrics>>>);

/// Leaves the group when it is dropped.
pub struct Membership(MetricsGroup, String);

impl MetricsGroup {
    /// From now on `metrics` shows those of all members, with the label `node`.
    pub fn join(&self, node: String, metrics: &Metrics) -> Membership {
        metrics.set_group(self);
        self.0.lock().insert(node.clone(), metrics.clone());
        Membership(self.clone(), node)
    }

    /// OpenMetrics wants each family once, with all its samples together.
    pub(crate) fn encode(&self, status: &v1::StatusResponse, buckets: &[BucketUsage]) -> String {
        let (members, mut families) = (self.0.lock().clone(), BTreeMap::<String, String>::new());
        for (at, (node, metrics)) in members.into_iter().enumerate() {
            if at == 0 {
                metrics.set_buckets(buckets.to_vec());
            }
            let text = format!("\n{}", metrics.encode_own(status, &node));
            for family in text.trim_end_matches("# EOF\n").split("\n# HELP ").skip(1) {
                // They are the whole cluster's, and one copy for each disk would be most of the text.
                if at > 0 && family.starts_with("holdfast_bucket_") {
                    continue;
                }
                let (help, rest) = family.split_once('\n').unwrap_or_default();
                let (head, samples): (Vec<_>, Vec<_>) = rest.lines().partition(|line| line.starts_with('#'));
                families.entry(format!("# HELP {help}\n{}\n", head.join("\n"))).or_default().extend(
                    samples.iter().map(|sample| match sample.split_once('{') {
                        Some((name, rest)) => format!("{name}{{node=\"{node}\",{rest}\n"),
                        None => sample.replacen(' ', &format!("{{node=\"{node}\"}} "), 1) + "\n",
                    }),
                );
            }
        }
        families.into_iter().flat_map(<[String; 2]>::from).collect::<String>() + "# EOF\n"
    }
}

impl Drop for Membership {
    fn drop(&mut self) {
        self.0.0.lock().remove(&self.1);
    }
}
