//! The credentials that a rollback before the restored generation may have reverted: they differ across that break, and nobody
//! has changed them since. Their secrets are sealed, so the cluster compares them.

use std::collections::BTreeSet;

use holdfast::{Client, ImportOptions};

use crate::archive::Break;
use crate::error::Error;
use crate::later::Settings;

/// Takes those credentials out of `chosen`, and answers a warning for each. If the operator `trusts` it, only revoked keys go.
pub(crate) async fn leave_out(
    client: &Client,
    chosen: &mut Settings,
    at: &Break,
    trusts: bool,
) -> Result<Vec<String>, Error> {
    let before = Settings::parse(&at.before)?;
    let differ_before = differing(client, chosen, &at.before).await?;
    let differ_after = differing(client, chosen, &at.after).await?;
    let is_reverted = |kind: &str, name: &str, label: &str| {
        let was_known = before.has(kind, name) || before.has_removed(kind, name);
        was_known && differ_before.contains(label) && !differ_after.contains(label)
    };
    let mut warnings = Vec::new();
    for (kind, entries) in chosen.tables() {
        entries.retain(|name, entry| {
            let label = match kind {
                "key" => format!("access key {name} ({})", entry["name"].as_str().unwrap_or_default()),
                _ => format!("{kind} {name}"),
            };
            if kind == "key" && before.has_removed(kind, name) {
                warnings.push(format!("{label} is left out: it was revoked in generation {}", at.name));
                return false;
            }
            // Without such a policy, its user would get the built-in one of that name.
            let mut policies = entry["iam"]["policies"].as_array().into_iter().flatten().filter_map(|it| it.as_str());
            let has_reverted_policy = policies.any(|name| is_reverted("policy", name, &format!("policy {name}")));
            if !has_reverted_policy && !is_reverted(kind, name, &label) {
                return true;
            }
            let outcome = if trusts { "it is restored as asked" } else { "it is left out, unless --credentials-from names the restored generation" };
            warnings.push(format!(
                "{label} differs from generation {}, after which the cluster went back in time or was replaced: {outcome}",
                at.name
            ));
            trusts
        });
    }
    Ok(warnings)
}

/// The labels of the credentials that differ from those of an `other` export.
async fn differing(client: &Client, chosen: &Settings, other: &str) -> Result<BTreeSet<String>, Error> {
    let mut options = ImportOptions::default();
    options.dry_run = true;
    other.clone_into(&mut options.compared_json);
    let compared = client.import_settings(&chosen.credentials_json(), &options).await?;
    Ok(compared.differing.into_iter().map(|item| item.name).collect())
}
