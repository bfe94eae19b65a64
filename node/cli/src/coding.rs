//! What `cluster plan`, `apply`, `lost` and `status` print about erasure coding.

use holdfast_proto::v1;
use indicatif::BinaryBytes;
use serde_json::{Value, json};

/// The space and the losses survived, before and after.
pub(crate) fn plan_text(plan: &v1::CodingPlan) -> String {
    format!(
        "{} partitions to convert\nspace on all disks: about {} now, up to {} meanwhile, {} afterwards\nnow: {}\nafterwards: {}\n",
        plan.unconverted,
        BinaryBytes(plan.bytes_before),
        BinaryBytes(plan.bytes_peak),
        BinaryBytes(plan.bytes_after),
        survival_text(plan.before.unwrap_or_default()),
        survival_text(plan.after.unwrap_or_default()),
    )
}

pub(crate) fn plan_json(plan: &v1::CodingPlan) -> Value {
    let survival = |survival: v1::Survival| {
        json!({
            "serves_without_disks": survival.serves_without_disks,
            "serves_without_zones": survival.serves_without_zones,
            "recovers_without_disks": survival.recovers_without_disks,
        })
    };
    json!({
        "unconverted": plan.unconverted,
        "bytes_before": plan.bytes_before,
        "bytes_peak": plan.bytes_peak,
        "bytes_after": plan.bytes_after,
        "before": plan.before.map(survival),
        "after": plan.after.map(survival),
    })
}

/// What the lost nodes take with them. Empty if every partition keeps enough shards.
pub(crate) fn loss_text(plan: &v1::ChangeLayoutResponse) -> String {
    if plan.undecodable == 0 {
        return String::new();
    }
    format!(
        "{} coded partitions have too few shards left: their objects over 1 MiB, about {}, become unreadable\n",
        plan.undecodable,
        BinaryBytes(plan.undecodable_bytes)
    )
}

/// `None`: the cluster does not use coding.
pub(crate) fn status_text(status: &v1::StatusResponse) -> Option<String> {
    if status.coding.is_empty() && status.unconverted == 0 {
        return None;
    }
    let mut text =
        format!("erasure coding {}", if status.coding.is_empty() { "off" } else { &status.coding });
    if status.unconverted > 0 {
        text += &format!("; {} partitions to convert", status.unconverted);
    }
    if unshrunk_bytes(status) > 0 {
        text += &format!("; {} of full copies await shrinking", BinaryBytes(unshrunk_bytes(status)));
    }
    Some(text)
}

pub(crate) fn status_json(status: &v1::StatusResponse) -> Value {
    json!({
        "code": Some(&status.coding).filter(|code| !code.is_empty()),
        "unconverted": status.unconverted,
        "unshrunk_bytes": unshrunk_bytes(status),
    })
}

fn unshrunk_bytes(status: &v1::StatusResponse) -> u64 {
    let details = status.nodes.iter().filter_map(|node| node.details.as_ref());
    details.map(|details| details.unshrunk_bytes).fold(0, u64::saturating_add)
}

fn survival_text(survival: v1::Survival) -> String {
    let counted = |count: u32, noun: &str| format!("{count} {noun}{}", if count == 1 { "" } else { "s" });
    format!(
        "serves without {} or {}; the loss of {} can destroy data",
        counted(survival.serves_without_disks, "disk"),
        counted(survival.serves_without_zones, "zone"),
        counted(survival.recovers_without_disks + 1, "disk"),
    )
}
