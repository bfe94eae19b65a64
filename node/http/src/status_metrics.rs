//! The metrics whose labels come and go with the status.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use holdfast_proto::v1;
use parking_lot::Mutex;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric as _};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::gauge::ConstGauge;

use crate::limit_metrics::gauges;

/// Shows the status that it was last given.
#[derive(Clone, Debug, Default)]
pub(crate) struct StatusCollector(pub(crate) Arc<Mutex<v1::StatusResponse>>);

impl Collector for StatusCollector {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let (status, encoder) = (self.0.lock(), &mut encoder);
        let risks = |value: fn(&v1::Risk) -> u32| {
            status.risks.iter().map(move |risk| (&*risk.loss, value(risk).into()))
        };
        gauges(
            encoder,
            ("partitions_at_risk", "Partitions without a quorum after one more loss"),
            "loss",
            risks(|it| it.partitions),
        )?;
        gauges(
            encoder,
            ("failure_domains", "Disks, machines and zones with replicas"),
            "loss",
            risks(|it| it.domains),
        )?;
        if let Some(machine) = &status.machine {
            let disks = machine.disks.iter().map(|(folder, fault)| (&**folder, fault.is_empty().into()));
            gauges(encoder, ("disk_up", "1 while the node of a directory runs"), "folder", disks)?;
            let members = machine.etcd_members.iter().map(|member| (&*member.url, member.healthy.into()));
            gauges(encoder, ("etcd_member_up", "1 while a member of etcd is healthy"), "member", members)?;
            if let at @ 1.. = machine.etcd_certificate_expires_unix_s {
                let name = "etcd_certificate_expiry_timestamp_seconds";
                ConstGauge::new(at.cast_signed()).encode(encoder.encode_descriptor(
                    name,
                    "When etcd-cert expires",
                    None,
                    MetricType::Gauge,
                )?)?;
            }
        }
        if !status.coding.is_empty() {
            let own = status.nodes.iter().find(|node| node.node_id == status.node_id);
            let bytes =
                own.and_then(|node| node.details.as_ref()).map_or(0, |details| details.unshrunk_bytes);
            let name = ("unshrunk_bytes", "Full copies on this node that await shrinking to shards");
            gauges(encoder, name, "code", std::iter::once((&*status.coding, bytes)))?;
        }
        findings(encoder, &status.findings)?;
        let backups = status.backups_unix_ms.iter().map(|(bucket, ms)| (&**bucket, ms / 1000));
        gauges(encoder, ("backup_timestamp_seconds", "When the last backup ended"), "bucket", backups)
    }
}

fn findings(encoder: &mut DescriptorEncoder<'_>, findings: &[v1::Finding]) -> fmt::Result {
    let mut counts = BTreeMap::<_, i64>::new();
    for finding in findings {
        *counts.entry([("code", &*finding.code), ("severity", &*finding.severity)]).or_default() += 1;
    }
    let mut family =
        encoder.encode_descriptor("findings", "What `holdfast doctor` reports", None, MetricType::Gauge)?;
    counts
        .into_iter()
        .try_for_each(|(labels, count)| ConstGauge::new(count).encode(family.encode_family(&labels)?))
}
