//! `node cluster scrub`.

use std::time::Duration;

use clap::Args;
use comfy_table::{Table, presets};
use holdfast::{ClientOptions, ScrubStage, ScrubStatus};
use indicatif::ProgressBar;
use tokio::time::{Instant, sleep};

use super::Credentials;
use super::failure::Failure;
use super::output::{duration_text, print};

const ASK_EVERY: Duration = Duration::from_millis(500);

/// Have every node read all that it holds, and wait until all is found right or is mended.
#[derive(Args, Clone, Debug)]
pub struct Scrub {
    /// Addresses of nodes, separated by commas
    #[arg(
        long,
        env = "HOLDFAST_ENDPOINT",
        value_delimiter = ',',
        value_name = "URL",
        default_value = "http://127.0.0.1:7070"
    )]
    endpoint: Vec<String>,
    #[command(flatten)]
    credentials: Credentials,
    /// How long to wait, such as 30m. The nodes go on after that
    #[arg(long, value_name = "TIME", default_value = "24h", value_parser = humantime::parse_duration)]
    timeout: Duration,
    /// Go on waiting for the scrub of this number, instead of having the nodes begin anew
    #[arg(long, value_name = "NUMBER")]
    resume: Option<u64>,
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
        print(format!("{}\n", table(&status)).as_bytes())?;
        let took = duration_text(began.elapsed());
        if status.is_sound {
            return print(format!("every copy was read and is right now, after {took}\n").as_bytes());
        }
        let (why, id) = (why_not(&status), scrub.id());
        Err(Failure::failed(format!("no verdict after {took}: {why}\nTo go on waiting, add: --resume {id}")))
    }
}

fn table(status: &ScrubStatus) -> String {
    let mut table = Table::new();
    table.load_style(presets::NOTHING);
    table.set_header(["NODE", "ADDRESS", "SCRUB", "DAMAGE FOUND SINCE ITS START"]);
    for node in &status.nodes {
        let stage = match node.stage {
            ScrubStage::Unknown => "no answer".to_owned(),
            ScrubStage::Checkpointing => "checkpointing its log".to_owned(),
            ScrubStage::Reading(percent) => format!("reading, {percent} %"),
            ScrubStage::Repairing => "damaged, not mended yet".to_owned(),
            ScrubStage::Comparing => "comparing with the others".to_owned(),
            ScrubStage::Sound => "sound".to_owned(),
        };
        let found = node.damage_found.map_or_else(|| "?".to_owned(), |count| count.to_string());
        table.add_row([node.node_id.to_string(), node.client_url.clone(), stage, found]);
    }
    table.trim_fmt()
}

fn why_not(status: &ScrubStatus) -> String {
    let any = |stage| status.nodes.iter().any(|node| node.stage == stage);
    if any(ScrubStage::Unknown) {
        "a node does not answer, or its version is too old for this. See `node cluster status`".to_owned()
    } else if any(ScrubStage::Repairing) {
        "damage is not mended. The log of that node says what it is".to_owned()
    } else if status.nodes.iter().all(|node| node.stage == ScrubStage::Sound) {
        format!("{} partitions are not whole. See `node cluster status`", status.not_whole)
    } else {
        "it takes longer. A node whose disk is full does not get beyond its checkpoint".to_owned()
    }
}
