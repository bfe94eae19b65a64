//! `holdfast doctor`. The node that answers makes the findings.

use holdfast_proto::v1::{Check, Finding};
use node_cli::operator::{Failure, Remote, findings_json, print, printable};
use serde_json::json;

#[derive(clap::Args, Clone, Debug)]
pub(crate) struct Doctor {
    /// Print JSON
    #[arg(long)]
    json: bool,
    /// Leave out the warnings with these codes, separated by commas, such as loss on a single machine
    #[arg(long, value_name = "CODES", value_delimiter = ',')]
    ignore: Vec<String>,
    #[command(flatten)]
    remote: Remote,
}

impl Doctor {
    pub(crate) async fn run(&self) -> Result<(), Failure> {
        let client = self.remote.client()?;
        let (_, mut status) = client.wire_status(None).await?;
        if status.unix_ms == 0 {
            status.findings.push(Finding::warning(
                "unknown",
                "the node that answers is older than 0.4.0",
                "upgrade it",
            ));
        } else if status.partitions.is_some() {
            // A check makes the node ask its peers, and read the record of backups.
            let (_, checked) = client.wire_status(Some(Check::default())).await?;
            status = if checked.unix_ms == 0 { status } else { checked };
        }
        status
            .findings
            .retain(|it| it.severity == "critical" || !self.ignore.iter().any(|code| code.trim() == it.code));
        let findings = &status.findings;
        let text = match &findings[..] {
            _ if self.json => format!("{}\n", json!({ "findings": findings_json(findings) })),
            [] => "no findings\n".to_owned(),
            _ => findings.iter().map(lines).collect(),
        };
        print(text.as_bytes())?;
        match findings.len() {
            0 => Ok(()),
            count => Err(format!("{count} finding{}", if count == 1 { "" } else { "s" }).into()),
        }
    }
}

fn lines(Finding { code, severity, problem, remedy }: &Finding) -> String {
    format!("{severity} [{code}] {}\n  remedy: {}\n", printable(problem), printable(remedy))
}
