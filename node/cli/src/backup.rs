//! `holdfast backup`.

use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{ArgGroup, Args};
use indicatif::HumanBytes;
use node_backup::{Folder, Generation, Pruned, Retention, Scope};
use serde_json::{Value, json};

use super::Connection;
use super::backup_progress::Shown;
use super::failure::Failure;
use super::output::{print_rows, report, time_text};

/// What `backup` takes.
#[derive(Args, Clone, Debug)]
#[command(group(ArgGroup::new("offline")), group(ArgGroup::new("of_generation").args(["verify", "prune"])))]
#[command(group(ArgGroup::new("retention").args(["keep", "keep_within"]).multiple(true)))]
pub struct Backup {
    /// The backup directory; created if missing
    #[arg(value_name = "DIRECTORY")]
    folder: PathBuf,
    /// Only this bucket or key prefix [default: everything]
    #[arg(value_name = "BUCKET[/PREFIX]")]
    scope: Option<Scope>,
    /// Then prune all but this many generations
    #[arg(long, value_name = "COUNT", conflicts_with_all = ["list", "verify", "generation"])]
    keep: Option<NonZeroUsize>,
    /// Then prune the generations older than this, such as 30d. The newest stays, as do those of --keep
    #[arg(long, value_name = "TIME", value_parser = super::moment::parse_age, conflicts_with_all = ["list", "verify", "generation"])]
    keep_within: Option<Duration>,
    /// Prune even if the generations that stay have under half the objects, or a tenth of the bytes
    #[arg(long, conflicts_with_all = ["list", "verify"])]
    allow_shrink: bool,
    /// Also prune the generations on both sides of a rollback or a replacement of the cluster
    #[arg(long, requires = "retention")]
    accept_rollback: bool,
    /// Only list the generations. Needs no cluster
    #[arg(long, group = "offline")]
    list: bool,
    /// Only check every file against its BLAKE3. Needs no cluster
    #[arg(long, group = "offline")]
    verify: bool,
    /// Only prune, and delete the bodies that no generation needs. Needs no cluster
    #[arg(long, group = "offline")]
    prune: bool,
    /// The one generation to verify or prune
    #[arg(long, value_name = "NAME", requires = "of_generation")]
    generation: Option<String>,
    /// Print JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    connection: Connection,
}

impl Backup {
    pub(super) async fn run(&self) -> Result<(), Failure> {
        let scope = self.scope.clone().unwrap_or_default();
        let retention = Retention {
            count: self.keep,
            within: self.keep_within,
            remove: self.generation.clone(),
            allows_shrink: self.allow_shrink,
            accepts_rollback: self.accept_rollback,
        };
        if self.list {
            self.list(&scope)
        } else if self.verify {
            verify(&self.folder, &scope, self.generation.as_deref(), self.json)
        } else if self.prune {
            let pruned = prune(&Folder::open_to_write(&self.folder, false)?, &scope, &retention)?;
            report(&if self.json { format!("{}\n", pruned_json(&pruned)) } else { pruned_text(&pruned) });
            Ok(())
        } else {
            self.add_generation(&scope, &retention).await
        }
    }

    async fn add_generation(&self, scope: &Scope, retention: &Retention) -> Result<(), Failure> {
        let client = self.connection.client()?;
        // So that a wrong endpoint or key leaves no folder behind.
        client.use_attributes();
        client.export_settings("").await.map_err(node_backup::Error::from)?;
        node_env::real::create_private_files();
        let folder = Folder::open_to_write(&self.folder, true)?;
        if let Some(warning) = node_env::real::open_folder_warning(&self.folder) {
            eprintln!("warning: {warning}");
        }
        let parse = |config: &str| node_objects::parse_bucket_config(config).ok();
        let made = node_backup::backup(&client, &folder, scope, parse, &Shown::new(self.json)).await?;
        let (name, summary) = (&made.generation.name, &made.generation.summary);
        if !self.json {
            let (bytes, moved) = (HumanBytes(summary.bytes), HumanBytes(made.transferred_bytes));
            report(&format!(
                "generation {name}: {} objects, {bytes}; transferred {} bodies, {moved}\n",
                summary.objects, made.transferred
            ));
        }
        let prunes = summary.failed == 0 && (self.keep.is_some() || self.keep_within.is_some());
        let pruned = prunes.then(|| prune(&folder, scope, retention)).transpose();
        let done = pruned.as_ref().ok().and_then(Option::as_ref);
        if self.json {
            let mut json = generation_json(&made.generation);
            (json["transferred"], json["transferred_bytes"]) =
                (made.transferred.into(), made.transferred_bytes.into());
            json["pruned"] = done.map(pruned_json).into();
            report(&format!("{json}\n"));
        } else {
            report(&done.map(pruned_text).unwrap_or_default());
        }
        pruned?;
        match summary.failed {
            0 => Ok(()),
            failed => Err(Failure::failed(format!(
                "the generation lacks {failed} objects that could not be read; nothing was pruned"
            ))),
        }
    }

    fn list(&self, scope: &Scope) -> Result<(), Failure> {
        let folder = Folder::open_to_read(&self.folder)?;
        let (mut rows, mut damage) = (Vec::new(), Ok(()));
        for name in folder.generations()? {
            match Generation::open(&folder, &name) {
                Ok(generation) if generation.summary.scope.overlaps(scope) => {
                    let mut row = generation_json(&generation);
                    if !self.json {
                        row["size"] = HumanBytes(generation.summary.bytes).to_string().into();
                    }
                    rows.push(row);
                }
                Ok(_) => {}
                Err(error) => damage = Err(error),
            }
        }
        print_rows(rows, &["generation", "scope", "objects", "size", "failed", "era"], self.json)?;
        Ok(damage?)
    }
}

/// Checks one generation, or all that hold part of the scope.
pub(super) fn verify(
    folder: &Path,
    scope: &Scope,
    generation: Option<&str>,
    as_json: bool,
) -> Result<(), Failure> {
    let verified =
        node_backup::verify(&Folder::open_to_read(folder)?, scope, generation, &Shown::new(as_json))?;
    let (intact, damaged) = (&verified.intact, &verified.damaged);
    report(&if as_json {
        format!("{}\n", json!({ "intact": intact, "damaged": damaged, "read_bytes": verified.read_bytes }))
    } else {
        let line = |state| move |name| format!("generation {name}: {state}\n");
        intact.iter().map(line("intact")).chain(damaged.iter().map(line("damaged"))).collect()
    });
    if damaged.is_empty() {
        return Ok(());
    }
    Err(Failure::failed(format!("{} of {} generations are damaged", damaged.len(), intact.len() + damaged.len()))
        .with("Copy the files named above from another copy of the backup. Or delete the corrupt bodies: the next backup fetches those that the cluster still has"))
}

fn prune(folder: &Folder, scope: &Scope, retention: &Retention) -> Result<Pruned, node_backup::Error> {
    let pruned = node_backup::prune(folder, scope, retention)?;
    pruned.warnings.iter().for_each(|warning| eprintln!("warning: {warning}"));
    Ok(pruned)
}

fn generation_json(Generation { name, summary, .. }: &Generation) -> Value {
    json!({
        "generation": name,
        "scope": Some(summary.scope.as_str()).filter(|scope| !scope.is_empty()),
        "started": time_text(summary.started_unix_ms),
        "finished": time_text(summary.finished_unix_ms),
        "objects": summary.objects,
        "bytes": summary.bytes,
        "failed": summary.failed,
        "era": summary.era(),
    })
}

fn pruned_json(pruned: &Pruned) -> Value {
    json!({ "generations": pruned.generations, "bodies": pruned.bodies, "bytes": pruned.bytes })
}

fn pruned_text(pruned: &Pruned) -> String {
    format!(
        "pruned {} generations and {} bodies, {}\n",
        pruned.generations.len(),
        pruned.bodies,
        HumanBytes(pruned.bytes)
    )
}
