//! `node cluster scrub`.

use std::time::Duration;

use clap::Args;
use comfy_table::{Table, presets};
use holdfast::{ClientOptions, NodeScrub, ScrubStage, ScrubStatus};
use indicatif::ProgressBar;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::Credentials;
use super::failure::Failure;
use super::output::{duration_text, print, print_json};

const ASK_EVERY: Duration = Duration::from_millis(500);

/// Verify all stored data, and wait until any corruption is repaired.
#[derive(Args, Clone, Debug)]
pub struct Scrub {
    /// Node addresses, separated by commas
    #[arg(
        long,
        env = "HOLDFAST_ENDPOINT",
        value_delimiter = ',',
        value_name = "URL",
        value_parser = super::parse_endpoint,
        default_value = "http://127.0.0.1:7070"
    )]
    endpoint: Vec<String>,
    #[command(flatten)]
    credentials: Credentials,
    /// How long to wait, such as 30m. The scrub continues after the timeout
    #[arg(long, value_name = "TIME", default_value = "24h", value_parser = super::moment::parse_duration)]
    timeout: Duration,
    /// Keep waiting for the scrub with this id instead of starting a new one
    #[arg(long, value_name = "NUMBER")]
    resume: Option<u64>,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

impl Scrub {
    pub(super) async fn run(&self) -> Result<(), Failure> {
        let (client, began) = (self.credentials.client(ClientOptions::new(&self.endpoint))?, Instant::now());
        let scrub = self.resume.map_or_else(|| client.scrub(), |id| client.scrub_of(id));
        // Only at first is it a wrong address: later the node may just be starting again, to mend its records.
        let mut status = scrub.ask().await?;
        let shown = ProgressBar::new_spinner();
        while !status.is_sound && began.elapsed() < self.timeout {
            shown.set_message(format!("scrub {}\n{}", scrub.id(), table(&status)));
            sleep(ASK_EVERY).await;
            match scrub.ask().await {
                Ok(now) => status = now,
                Err(_) => status.nodes.iter_mut().for_each(|node| node.stage = ScrubStage::Unknown),
            }
        }
        shown.finish_and_clear();
        let took = duration_text(began.elapsed());
        let intact = format!("every replica was verified and is intact, after {took}\n");
        if self.json {
            print_json(&status_json(scrub.id(), &status))?;
        } else {
            print(format!("{}\n{}", table(&status), if status.is_sound { &intact } else { "" }).as_bytes())?;
        }
        if status.is_sound {
            return Ok(());
        }
        let (why, id) = (why_not(&status), scrub.id());
        Err(Failure::failed(format!(
            "scrub incomplete after {took}: {why}\nTo keep waiting, add: --resume {id}"
        )))
    }
}

fn table(status: &ScrubStatus) -> String {
    let mut table = Table::new();
    table.load_style(presets::NOTHING);
    table.set_header(["NODE", "ADDRESS", "SCRUB", "CORRUPTION SINCE START"]);
    for node in &status.nodes {
        let stage = match node.stage {
            ScrubStage::Unknown => "no answer".to_owned(),
            ScrubStage::Checkpointing => "checkpointing its log".to_owned(),
            ScrubStage::Reading(percent) => format!("reading, {percent} %"),
            ScrubStage::Repairing => "corrupt, not repaired yet".to_owned(),
            ScrubStage::Comparing => "running anti-entropy".to_owned(),
            ScrubStage::Sound => "healthy".to_owned(),
        };
        let found = node.damage_found.map_or_else(|| "?".to_owned(), |count| count.to_string());
        table.add_row([node.node_id.to_string(), node.client_url.clone(), stage, found]);
    }
    table.trim_fmt()
}

fn status_json(id: u64, status: &ScrubStatus) -> Value {
    let node = |node: &NodeScrub| {
        let stage = match node.stage {
            ScrubStage::Unknown => "unknown",
            ScrubStage::Checkpointing => "checkpointing",
            ScrubStage::Reading(_) => "reading",
            ScrubStage::Repairing => "repairing",
            ScrubStage::Comparing => "comparing",
            ScrubStage::Sound => "healthy",
        };
        json!({ "node_id": node.node_id.to_string(), "client_url": node.client_url, "stage": stage, "corruption_found": node.damage_found })
    };
    let nodes: Vec<_> = status.nodes.iter().map(node).collect();
    json!({ "id": id.to_string(), "healthy": status.is_sound, "unhealthy_partitions": status.not_whole, "nodes": nodes })
}

fn why_not(status: &ScrubStatus) -> String {
    let any = |stage| status.nodes.iter().any(|node| node.stage == stage);
    if any(ScrubStage::Unknown) {
        "a node does not answer, or its version is too old for this. See `holdfast cluster status`".to_owned()
    } else if any(ScrubStage::Repairing) {
        "corruption is not repaired yet. See that node's log".to_owned()
    } else if status.nodes.iter().all(|node| node.stage == ScrubStage::Sound) {
        format!("{} partitions are not healthy. See `holdfast cluster status`", status.not_whole)
    } else {
        "it is still running. A node with a full disk cannot finish its checkpoint".to_owned()
    }
}
