//! `node cluster plan`, `apply`, `drain`, `undrain`, `lost`, `pause` and `resume`.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::time::Duration;

use clap::Args;
use comfy_table::{Cell, CellAlignment, Table, presets};
use holdfast::{Client, LayoutChange, LayoutPlan, NodeId};
use holdfast_core::coding::{check_one_disk, parse_setting};
use holdfast_proto::v1;
use indicatif::BinaryBytes;
use serde_json::json;
use tokio::time::{Instant, sleep};

use super::failure::Failure;
use super::output::{duration_text, print, print_json};
use super::{Connection, coding};

/// The registry tells of a new layout within this time, or is not waited for.
const IN_FORCE_WITHIN: Duration = Duration::from_secs(2);
const LOOK_EVERY: Duration = Duration::from_millis(20);

/// Rebalance over the current nodes: new nodes join immediately.
#[derive(Args, Clone, Debug)]
pub struct Apply {
    #[command(flatten)]
    connection: Connection,
    /// The new replication factor
    #[arg(long, value_name = "REPLICAS", value_parser = clap::value_parser!(u8).range(1..))]
    replication: Option<u8>,
    /// Convert objects over 1 MiB to this erasure code: 4+2, 3+2, 2+1 or off
    #[arg(long, value_name = "CODE")]
    coding: Option<String>,
    /// Allow coding 2+1, with which the loss of a second disk destroys data
    #[arg(long, requires = "coding")]
    accept_one_disk: bool,
    /// Apply only if the layout still has this version
    #[arg(long, value_name = "VERSION")]
    layout: Option<u64>,
    /// Allow more replicas to share a zone than before
    #[arg(long)]
    share_zones: bool,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

/// Drain nodes, or cancel a drain.
#[derive(Args, Clone, Debug)]
pub struct Drain {
    #[command(flatten)]
    connection: Connection,
    /// Machines, disks as MACHINE:DIRECTORY, zones, or prefixes of node ids
    #[arg(required = true, value_name = "NODE")]
    nodes: Vec<String>,
    /// Only show what would move
    #[arg(long)]
    dry_run: bool,
    /// Apply only if the layout still has this version
    #[arg(long, value_name = "VERSION")]
    layout: Option<u64>,
    /// Allow more replicas to share a zone than before
    #[arg(long)]
    share_zones: bool,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

/// What `lost` takes.
#[derive(Args, Clone, Debug)]
pub struct Lost {
    #[command(flatten)]
    connection: Connection,
    /// Machines, disks as MACHINE:DIRECTORY, zones, or prefixes of node ids
    #[arg(required = true, value_name = "NODE")]
    nodes: Vec<String>,
    /// Accept the data loss; without this flag, only show what would be lost
    #[arg(long)]
    accept_loss: bool,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

/// The corrupt objects that the running nodes report.
struct Corrupt {
    /// Some node has more than it names.
    is_truncated: bool,
    names: BTreeSet<String>,
}

/// Pause or resume rebalancing.
#[derive(Args, Clone, Debug)]
pub struct Pause {
    #[command(flatten)]
    connection: Connection,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

impl Pause {
    pub(super) async fn run(&self, paused: bool) -> Result<(), Failure> {
        let change = LayoutChange { paused: Some(paused), ..LayoutChange::default() };
        let (plan, _) = changed(&self.connection.client()?, &change, None).await?;
        if self.json {
            return print_json(&plan_json(&plan));
        }
        let moving = plan.moving;
        let text = match paused {
            true => format!(
                "rebalancing is paused until `holdfast cluster resume`: {moving} partitions are waiting\n"
            ),
            false => format!("{moving} partitions are moving; `holdfast cluster status` shows progress\n"),
        };
        print(text.as_bytes())
    }
}

impl Apply {
    pub(super) async fn run(&self, dry_run: bool) -> Result<(), Failure> {
        let Self { replication, layout: layout_version, share_zones, .. } = *self;
        let change =
            LayoutChange { replication, layout_version, share_zones, dry_run, ..LayoutChange::default() };
        if let Some(coding) = &self.coding {
            let checked = parse_setting(coding).and_then(|code| check_one_disk(code, self.accept_one_disk));
            checked.map_err(holdfast::Error::from)?;
        }
        show(&self.connection.client()?, &change, self.coding.as_deref(), self.json).await
    }
}

impl Drain {
    pub(super) async fn run(&self, drain: bool) -> Result<(), Failure> {
        let client = self.connection.client()?;
        let nodes = named(&client, &self.nodes).await?;
        let (drain, undrain) = if drain { (nodes, Vec::new()) } else { (Vec::new(), nodes) };
        let Self { dry_run, layout: layout_version, share_zones, .. } = *self;
        let change =
            LayoutChange { drain, undrain, layout_version, share_zones, dry_run, ..LayoutChange::default() };
        show(&client, &change, None, self.json).await
    }
}

impl Lost {
    pub(super) async fn run(&self) -> Result<(), Failure> {
        let client = self.connection.client()?;
        let (_, status) = client.wire_status(None).await?;
        let lost = crate::machines::named(&status, &self.nodes)?;
        let details = status.nodes.iter().filter_map(|node| node.details.as_ref());
        let corrupt = Corrupt {
            is_truncated: details.clone().any(|it| it.corrupt_objects > it.corrupt_names.len() as u64),
            names: details.flat_map(|it| it.corrupt_names.iter().cloned()).collect(),
        };
        let is_refilling =
            |node: &&v1::NodeStatus| node.details.as_ref().is_some_and(|it| it.refilling_partitions > 0);
        let refilling =
            Vec::from_iter(status.nodes.iter().filter(is_refilling).map(|node| node.node_id.as_str()));
        let change = LayoutChange { lost, dry_run: !self.accept_loss, ..LayoutChange::default() };
        let (plan, wire) = changed(&client, &change, None).await?;
        if !self.json {
            return print((coding::loss_text(&wire) + &self.text(&plan, &corrupt, &refilling)).as_bytes());
        }
        let mut json = plan_json(&plan);
        json["undecodable"] = wire.undecodable.into();
        json["undecodable_bytes"] = wire.undecodable_bytes.into();
        json["corrupt_objects"] = json!(corrupt.names);
        json["corrupt_objects_truncated"] = corrupt.is_truncated.into();
        json["refilling_nodes"] = json!(refilling);
        print_json(&json)
    }

    fn text(&self, plan: &LayoutPlan, corrupt: &Corrupt, refilling: &[&str]) -> String {
        let mut text = match (plan.outdated, plan.gone) {
            (0, 0) if refilling.is_empty() => {
                "the other nodes have a quorum of every partition, and so the record of every write\n"
                    .to_owned()
            }
            (0, _) => String::new(),
            (outdated, _) => format!(
                "{outdated} partitions have lost their quorum: recent writes and deletes may be missing\n"
            ),
        };
        if plan.gone > 0 {
            text += &format!(
                "{} partitions have no replica left: their objects are lost, except those already \
                 copied by rebalancing\n",
                plan.gone
            );
        }
        if !refilling.is_empty() {
            text += &format!(
                "these nodes have lost records of their own, so the lost nodes may have the only record of recent writes and \
                 deletes: {}\n",
                refilling.join(", ")
            );
        }
        if !corrupt.names.is_empty() {
            // Quoted and escaped, since a key is a user's text.
            let names = Vec::from_iter(corrupt.names.iter().map(|name| format!("{name:?}")));
            let more = if corrupt.is_truncated { " and more" } else { "" };
            text += &format!(
                "these objects are corrupt on other nodes, and stay unreadable if the lost nodes had their last \
                 intact copies: {}{more}\n",
                names.join(", ")
            );
        }
        if self.accept_loss {
            text += "the remaining data is re-replicated once enough nodes are up, unless rebalancing is \
             paused: `holdfast cluster status` shows progress. Never start the lost nodes with their \
             old disks again\n";
        } else {
            text += "an object that turns out to be corrupt on all other nodes will stay unreadable: if a disk \
                     still works, start it and use `holdfast cluster drain` instead\n";
            let nodes = self.nodes.join(" ");
            let program = crate::program_name();
            writeln!(
                text,
                "nothing has changed yet. To proceed: {program} cluster lost {nodes} --accept-loss"
            )
            .expect("writing to a String cannot fail");
        }
        text
    }
}

async fn named(client: &Client, names: &[String]) -> Result<Vec<NodeId>, Failure> {
    crate::machines::named(&client.wire_status(None).await?.1, names)
}

/// Once a node says that the change is in force, if the registry soon tells of it: who looks next shall find it.
async fn changed(
    client: &Client,
    change: &LayoutChange,
    coding: Option<&str>,
) -> Result<(LayoutPlan, v1::ChangeLayoutResponse), Failure> {
    let (plan, wire) = client.change_layout_and_coding(change, coding).await?;
    let is_in_force = async || {
        client.cluster_status().await.is_ok_and(|status| status.layout_version >= plan.layout_version)
    };
    let begun = Instant::now();
    while !change.dry_run && begun.elapsed() < IN_FORCE_WITHIN && !is_in_force().await {
        sleep(LOOK_EVERY).await;
    }
    Ok((plan, wire))
}

async fn show(client: &Client, change: &LayoutChange, code: Option<&str>, json: bool) -> Result<(), Failure> {
    let (plan, wire) = changed(client, change, code).await?;
    if !json {
        return print(plan_text(&plan, change, code.zip(wire.coding.as_ref())).as_bytes());
    }
    let mut json = plan_json(&plan);
    if let Some(conversion) = &wire.coding {
        json["coding"] = coding::plan_json(conversion);
    }
    print_json(&json)
}

fn plan_text(
    plan: &LayoutPlan,
    change: &LayoutChange,
    conversion: Option<(&str, &v1::CodingPlan)>,
) -> String {
    let mut table = Table::new();
    table.load_style(presets::NOTHING);
    table.set_header(["NODE", "PARTITIONS NOW", "AFTER"]);
    for node in &plan.nodes {
        let number = |count: u32| Cell::new(count).set_alignment(CellAlignment::Right);
        table.add_row([Cell::new(node.node_id), number(node.holds), number(node.will_hold)]);
    }
    let version = plan.layout_version;
    let mut text = match (plan.moving, change.dry_run) {
        (0, _) => format!("layout {version}: nothing moves\n"),
        (moving, true) => format!(
            "layout {version}: {moving} partitions would move, {} replicas would be created\n",
            plan.copies
        ),
        (moving, false) => format!(
            "layout {version}: {moving} partitions will move, {} replicas will be created; `holdfast \
             cluster status` shows progress\n",
            plan.copies
        ),
    };
    // A conversion copies other amounts than its moves show.
    text += &conversion.map_or_else(|| cost_text(plan), |(_, conversion)| coding::plan_text(conversion));
    for line in table.lines() {
        writeln!(text, "{}", line.trim_end()).expect("writing to a String cannot fail");
    }
    if change.dry_run
        && (plan.moving > 0 || conversion.is_some_and(|(_, conversion)| conversion.unconverted > 0))
    {
        let ids = |nodes: &[NodeId]| nodes.iter().map(NodeId::to_string).collect::<Vec<_>>().join(" ");
        let command = match (&change.drain[..], &change.undrain[..], change.replication) {
            ([], [], None) => "apply".to_owned(),
            ([], [], Some(copies)) => format!("apply --replication {copies}"),
            ([], nodes, _) => format!("undrain {}", ids(nodes)),
            (nodes, ..) => format!("drain {}", ids(nodes)),
        };
        let program = crate::program_name();
        let zones = if change.share_zones { " --share-zones" } else { "" };
        let code = match conversion {
            Some((code @ "2+1", _)) => format!(" --coding {code} --accept-one-disk"),
            Some((code, _)) => format!(" --coding {code}"),
            None => String::new(),
        };
        writeln!(text, "to apply: {program} cluster {command}{code}{zones} --layout {version}")
            .expect("writing to a String cannot fail");
    }
    text
}

/// How much is to be copied, and how long that takes.
fn cost_text(plan: &LayoutPlan) -> String {
    if plan.copies == 0 {
        return String::new();
    }
    let (idle, busy) = (duration_text(plan.time_idle), duration_text(plan.time_busy));
    let mut text =
        format!("{} in {} records to be copied: about {idle}", BinaryBytes(plan.bytes), plan.records);
    if busy != idle {
        text += &format!(", up to {busy} under client load");
    }
    if plan.copies_unmeasured > 0 {
        text += &format!("; plus {} replicas of unknown size", plan.copies_unmeasured);
    }
    text + "\n"
}

fn plan_json(plan: &LayoutPlan) -> serde_json::Value {
    let nodes = plan.nodes.iter().map(|node| {
        json!({ "node_id": node.node_id.to_string(), "holds": node.holds, "will_hold": node.will_hold })
    });
    json!({
        "layout_version": plan.layout_version,
        "moving": plan.moving,
        "copies": plan.copies,
        "records": plan.records,
        "bytes": plan.bytes,
        "copies_unmeasured": plan.copies_unmeasured,
        "idle_s": plan.time_idle.as_secs_f64().ceil(),
        "busy_s": plan.time_busy.as_secs_f64().ceil(),
        "nodes": nodes.collect::<Vec<_>>(),
        "outdated": plan.outdated,
        "gone": plan.gone,
    })
}
