//! `holdfast restore`.

use std::path::PathBuf;

use clap::Args;
use indicatif::HumanBytes;
use node_backup::{Folder, Generation, RestoreOptions, Restored, Scope, Stored};
use serde_json::json;

use super::Connection;
use super::backup_progress::Shown;
use super::failure::Failure;
use super::output::report;

/// What `restore` takes.
#[derive(Args, Clone, Debug)]
pub struct Restore {
    /// The backup directory
    #[arg(value_name = "DIRECTORY")]
    folder: PathBuf,
    /// Only this bucket or key prefix [default: all of the generation]
    #[arg(value_name = "BUCKET[/PREFIX]")]
    scope: Option<Scope>,
    /// As `backup --list` prints it [default: the newest]
    #[arg(long, value_name = "NAME")]
    generation: Option<String>,
    /// Also replace objects that are newer than the backup's, and bucket settings that differ
    #[arg(long)]
    overwrite: bool,
    /// With --overwrite, also restore bucket settings that widen access or delete sooner, and accept a cluster that has missed a
    /// rotation of the data key
    #[arg(long, requires = "overwrite")]
    loosen_settings: bool,
    /// Also restore objects that were private, and that later public access, share links or grants expose
    #[arg(long)]
    publish: bool,
    /// Also restore grants, including any that were revoked since the backup
    #[arg(long)]
    grants: bool,
    /// Also restore share links, including any that were revoked since the backup
    #[arg(long)]
    links: bool,
    /// Take keys, users, policies and issuers from this generation, even if later ones have changed them [default: the newest]
    #[arg(long, value_name = "NAME", conflicts_with = "verify")]
    credentials_from: Option<String>,
    /// Only print what would be restored
    #[arg(long)]
    dry_run: bool,
    /// Only check the generation's files against their BLAKE3. Needs no cluster
    #[arg(long, conflicts_with_all = ["overwrite", "dry_run", "publish", "grants", "links"])]
    verify: bool,
    /// Print JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    connection: Connection,
}

impl Restore {
    pub(super) async fn run(&self) -> Result<(), Failure> {
        let (folder, scope) = (Folder::open_to_read(&self.folder)?, self.scope.clone().unwrap_or_default());
        let generation = Generation::choose(&folder, self.generation.as_deref(), &scope)?;
        if self.verify {
            return super::backup::verify(&self.folder, &scope, Some(&generation.name), self.json);
        }
        if generation.summary.objects == 0 && self.generation.is_none() && folder.generations()?.len() > 1 {
            return Err(Failure::usage(format!(
                "the newest generation, {}, holds no objects: name one with --generation, from `holdfast backup --list`",
                generation.name
            )));
        }
        let options = RestoreOptions {
            scope,
            overwrite: self.overwrite,
            loosen_settings: self.loosen_settings,
            publish: self.publish,
            grants: self.grants,
            links: self.links,
            credentials_from: self.credentials_from.clone(),
            dry_run: self.dry_run,
        };
        let client = self.connection.client()?;
        let parse = |config: &str| node_objects::parse_bucket_config(config).ok();
        let done = node_backup::restore(
            &client,
            &Stored { folder: &folder, generation: &generation },
            &options,
            parse,
            &Shown::new(self.json),
        )
        .await?;
        report(&if self.json {
            self.json(&generation.name, &done)
        } else {
            self.text(&generation.name, &done)
        });
        match done.failed {
            0 => Ok(()),
            failed => Err(Failure::failed(format!(
                "{failed} objects cannot be restored; fix the cause and run it again"
            ))),
        }
    }

    fn text(&self, generation: &str, done: &Restored) -> String {
        let Restored { restored, unchanged, newer, settings, .. } = done;
        let verb = if self.dry_run { "would restore" } else { "restored" };
        let mut text = String::new();
        for setting in settings {
            match &setting.skipped {
                Some(why) => text += &format!("not restored: {}: {why}\n", setting.name),
                None if setting.restored => text += &format!("{verb} {}\n", setting.name),
                None => {}
            }
            text.extend(
                done.changes.get(&setting.name).into_iter().flatten().map(|change| format!("  {change}\n")),
            );
        }
        for (bucket, link) in &done.links {
            text += &format!("{verb} link {}: {}\n", link.id, super::share::sentence(bucket, link));
        }
        for (bucket, grant) in &done.grants {
            text += &format!("{verb} grant {}: {}\n", grant.id, super::grant::sentence(bucket, grant));
        }
        text += &format!(
            "generation {generation}: {verb} {restored} objects, {}; {unchanged} unchanged",
            HumanBytes(done.restored_bytes)
        );
        if *newer > 0 {
            text += &format!("; kept {newer} that are newer in the cluster, or differ there");
            text += if self.overwrite {
                ""
            } else {
                ": --overwrite restores a key's newest object and its locks"
            };
        }
        text + "\n"
    }

    fn json(&self, generation: &str, done: &Restored) -> String {
        let settings = done
            .settings
            .iter()
            .map(|of| json!({ "name": of.name, "restored": of.restored, "skipped": of.skipped, "changes": done.changes.get(&of.name) }));
        let json = json!({
            "generation": generation,
            "dry_run": self.dry_run,
            "restored": done.restored,
            "restored_bytes": done.restored_bytes,
            "unchanged": done.unchanged,
            "newer": done.newer,
            "expiring": done.expiring,
            "failed": done.failed,
            "grants": Vec::from_iter(done.grants.iter().map(|(bucket, grant)| super::grant::row(bucket, grant))),
            "links": Vec::from_iter(done.links.iter().map(|(bucket, link)| super::share::row_without_url(bucket, link))),
            "settings": settings.collect::<Vec<_>>(),
        });
        format!("{json}\n")
    }
}
