//! `holdfast cluster data-key`.

use std::collections::BTreeSet;

use clap::Args;
use holdfast::Client;
use serde_json::{Value, json};

use super::Connection;
use super::cluster::is_up;
use super::failure::Failure;
use super::output::report;

/// What `cluster data-key` takes.
#[derive(Args, Clone, Debug)]
pub struct ShowDataKey {
    /// Print JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    connection: Connection,
}

impl ShowDataKey {
    pub(super) async fn run(&self) -> Result<(), Failure> {
        let client = self.connection.client()?;
        let (status, health) = client.cluster_health().await?;
        let keys_of = |node: &holdfast::NodeStatus| {
            health.data_keys.get(&node.node_id).filter(|_| is_up(&status, node))
        };
        let agreed = Vec::from_iter(BTreeSet::from_iter(status.nodes.iter().map(keys_of)));
        let (mut text, mut affected) = (String::new(), Vec::new());
        for node in &status.nodes {
            text += &format!(
                "{} {}: {}\n",
                node.node_id,
                node.client_url,
                keys_of(node).map_or("DOWN".to_owned(), |keys| keys.join(", "))
            );
        }
        if let [Some(keys)] = agreed[..]
            && let [first, second] = &keys[..]
        {
            affected = dependents(&client, second).await?;
            text += &format!("Every node signs with {first}, and also accepts {second}.\n");
            text += if affected.is_empty() {
                "No settings have used the second key yet.\n"
            } else {
                "Without the second key, these stop working:\n"
            };
            text.extend(affected.iter().map(|line| format!("  {line}\n")));
            text += "The old file's admin-keys work until they are replaced too.\n";
        }
        let nodes = status
            .nodes
            .iter()
            .map(|node| json!({ "node_id": node.node_id.to_string(), "data_keys": keys_of(node) }));
        report(&if self.json {
            format!("{}\n", json!({ "nodes": Vec::from_iter(nodes), "affected": affected }))
        } else {
            text
        });
        match agreed[..] {
            [Some(keys)] if keys.is_empty() => {
                Err(Failure::failed("the nodes have no secrets, or are older than 0.3.0".to_owned()))
            }
            [Some(_)] => Ok(()),
            _ => Err(Failure::failed(
                "not every node is up with the same keys: finish this step before the next".to_owned(),
            )),
        }
    }
}

/// What may have been made with the data key `id`, each with its remedy.
pub async fn dependents(client: &Client, id: &str) -> Result<Vec<String>, Failure> {
    client.use_attributes();
    let (settings, mut lines) =
        (serde_json::from_str::<Value>(&client.export_settings("").await?).unwrap_or_default(), Vec::new());
    if settings["former_data_key_ids"].as_array().is_none_or(|ids| !ids.contains(&id.into())) {
        return Ok(lines);
    }
    let entries = |name: &str| settings[name].as_object().into_iter().flatten();
    for (own, key) in entries("keys").filter(|(_, key)| key["data_key"] == id) {
        let remedy = if key["s3"].is_null() {
            "create a new key. The share links, grants and service accounts that it has made end too"
        } else {
            "only its bearer token, since its S3 secret was imported"
        };
        lines.push(format!("access key {own} {}: {remedy}", key["name"]));
    }
    lines.extend(entries("hooks").map(|(name, _)| {
        format!("hook {name}, unless its receiver has the new secret from `holdfast hook secret {name}`")
    }));
    for bucket in client.buckets().await? {
        // An administrator gets everybody's links. `all_shares` needs the verb `grant`, which a standby refuses.
        if let count @ 1.. = client.shares(&bucket.name, "").await?.len() {
            lines.push(format!(
                "the old URLs of up to {count} share links in bucket {}: listing the links gives new ones",
                bucket.name
            ));
        }
    }
    lines.push("signed URLs, open invitations and STS sessions that were made with it".to_owned());
    Ok(lines)
}
