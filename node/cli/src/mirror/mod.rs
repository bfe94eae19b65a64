//! `holdfast mirror`.

mod config;
mod shown;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};
use futures_util::future::OptionFuture;
use holdfast_core::ids::BucketName;
use indicatif::{ProgressBar, ProgressFinish};
use node_mirror::{HeldDeletes, Kind, Mirror, Options, Pair, Prefer, Promotion, Skip};
use node_objects::ByteCount;
use serde_json::json;
use tokio::net::TcpListener;
use tokio::signal::unix::SignalKind;

use self::config::{Config, read_keys};
use self::shown::{Shown, left_behind_text, log, serve_metrics, setting_text, summary, total};
use crate::failure::Failure;
use crate::interruption::{end_by, interruption};
use crate::moment::parse_duration;
use crate::output::{printable, report};

/// An interrupted mirror waits this long for the target to store its progress.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(2);

/// What `mirror` takes.
#[derive(Args, Clone, Debug)]
pub struct MirrorCommand {
    /// A TOML file with `buckets`, and tables `from` and `to` with `url` and `token_file`
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// The source: node addresses separated by commas, or `s3+https://HOST`. Its token is HOLDFAST_FROM_TOKEN: a backup key, or
    /// ID:SECRET for S3
    #[arg(long, value_name = "URL")]
    from: Option<String>,
    /// The target, in the same way. Its token is HOLDFAST_TO_TOKEN: an admin key
    #[arg(long, value_name = "URL")]
    to: Option<String>,
    /// Only this bucket; may be repeated. With S3 on a side, the target's may have another name [default: all]
    #[arg(long, value_name = "NAME[=TARGET]")]
    bucket: Vec<String>,
    /// Keep running, and copy each change
    #[arg(long, conflicts_with_all = ["dry_run", "overwrite", "prefer", "discard_target_changes"])]
    follow: bool,
    /// Time between the passes over an S3 source [default: 60s]
    #[arg(long, value_name = "TIME", value_parser = parse_duration, requires = "follow")]
    interval: Option<Duration>,
    /// Serve Prometheus metrics at this address
    #[arg(long, value_name = "ADDRESS", requires = "follow")]
    metrics_listen: Option<SocketAddr>,
    /// Make the target primary, with the source's rules, keys, issuers and hooks. It does not contact the source
    #[arg(long, conflicts_with_all = ["follow", "overwrite", "max_deletes", "allow_empty_source", "compare_tags", "bandwidth", "skip", "more_keys"])]
    promote: bool,
    /// With --promote: what becomes of the deletes that the mirror has held
    #[arg(long, value_name = "CHOICE", requires = "promote")]
    held_deletes: Option<HeldChoice>,
    /// Accept that the target has missed a rotation of the data key. With --promote, also accept that a bucket's access was widened,
    /// or a link or grant was made, after its objects were last in sync
    #[arg(long)]
    loosen_settings: bool,
    /// With --promote: accept that a key lacks versions, because a mirror was killed while it rebuilt its history. With
    /// --held-deletes apply, also make the unconfirmed deletes
    #[arg(long, requires = "promote")]
    accept_loss: bool,
    /// Take over target buckets that have objects of their own, as in a failback, or follow a source that went back in time. What
    /// the source lacks is lost
    #[arg(long)]
    overwrite: bool,
    /// The side that wins where the settings conflict
    #[arg(long, value_name = "SIDE")]
    prefer: Option<Side>,
    /// Undo the target's own changes to the source's settings, and in a pass its revocations of links and grants
    #[arg(long, conflicts_with = "prefer")]
    discard_target_changes: bool,
    /// Only print the changes
    #[arg(long)]
    dry_run: bool,
    /// Versions that may be deleted from a bucket in an hour. A pass that finds more deletes none [default: a tenth of the
    /// bucket, and at least 100]
    #[arg(long, value_name = "COUNT")]
    max_deletes: Option<u64>,
    /// Also delete if the source's bucket is empty or lacks most objects, and shows no evidence of the deletes
    #[arg(long)]
    allow_empty_source: bool,
    /// From S3 into a cluster: also find edited tags and locks, with a request for each version
    #[arg(long)]
    compare_tags: bool,
    /// With an S3 store: go on without this where the pass would fail, and list it as left behind; may be repeated
    #[arg(long, value_name = "WHAT", value_delimiter = ',')]
    skip: Vec<SkipChoice>,
    /// From S3: also copy the keys in this file, which has BUCKET/KEY on each line. MinIO does not list a/b beside a
    #[arg(long, value_name = "FILE")]
    more_keys: Option<PathBuf>,
    /// Bytes of bodies per second, such as 10M
    #[arg(long, value_name = "BYTES")]
    bandwidth: Option<ByteCount>,
    /// Print JSON, one value a line
    #[arg(long)]
    json: bool,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Side {
    Source,
    Target,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum HeldChoice {
    /// Delete those versions
    Apply,
    /// Keep and serve them
    Drop,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
enum SkipChoice {
    /// Versions that the source would have to restore first
    Archived,
    /// Bucket settings that the source's key may not read
    Settings,
    /// Tags that the source's key may not read
    Tags,
    /// Locks that the source's key may not read, or all locks on the way to S3
    Locks,
}

impl From<SkipChoice> for Skip {
    fn from(choice: SkipChoice) -> Self {
        match choice {
            SkipChoice::Archived => Self::Archived,
            SkipChoice::Settings => Self::Settings,
            SkipChoice::Tags => Self::Tags,
            SkipChoice::Locks => Self::Locks,
        }
    }
}

impl MirrorCommand {
    pub(super) async fn run(&self) -> Result<(), Failure> {
        let mut config = self.config.as_deref().map(Config::read).transpose()?.unwrap_or_default();
        for (flag, side) in [(&self.from, &mut config.from), (&self.to, &mut config.to)] {
            side.url = flag.as_ref().unwrap_or(&side.url).trim().to_owned();
        }
        let options = self.options(&config)?;
        if self.promote {
            if config.to.url.is_empty() {
                config.to.url = std::env::var("HOLDFAST_ENDPOINT").unwrap_or_default();
            }
            return self.run_promotion(&config, options).await;
        }
        let sides = [config.store(false, &options)?, config.store(true, &options)?];
        let listener = OptionFuture::from(self.metrics_listen.map(TcpListener::bind)).await.transpose();
        let listener = listener.map_err(|error| Failure::file("listen at", "--metrics-listen", &error))?;
        let shown = Shown {
            spinner: ProgressBar::new_spinner().with_finish(ProgressFinish::AndClear),
            as_json: self.json,
        };
        let mirror = Mirror::begin(sides, options, Box::new(shown.clone())).await?;
        let interrupted = interruption()?;
        let ended = tokio::select! {
            signal = interrupted => Err(signal),
            ended = mirror.follow(), if self.follow => match ended? {},
            is_done = mirror.pass(), if !self.follow => Ok(is_done?),
            never = shown.progress(&mirror, self.follow) => match never {},
            never = serve_metrics(listener, &mirror) => match never {},
        };
        shown.spinner.finish_and_clear();
        let signal = match ended {
            Ok(is_done) => return self.conclude(&mirror, is_done),
            Err(signal) => signal,
        };
        // A closing terminal sends two hangups.
        let interrupted_again = async {
            while interruption()?.await == SignalKind::hangup() {}
            Ok::<_, Failure>(())
        };
        tokio::select! {
            () = mirror.finish_rebuilds() => {}
            again = interrupted_again => again?,
        }
        if let Ok(Err(error)) = tokio::time::timeout(FLUSH_TIMEOUT, mirror.flush()).await {
            log(&format!("error: {}", printable(&error.message)));
        }
        end_by(signal);
        Err(Failure::failed("interrupted".to_owned()))
    }

    fn conclude(&self, mirror: &Mirror, is_done: bool) -> Result<(), Failure> {
        let all = total(mirror);
        let status = mirror.status();
        let left_behind = mirror.left_behind();
        report(&left_behind_text(&left_behind, self.json));
        let is_equal = is_done && status.kept + status.skipped == 0 && left_behind.is_empty();
        let json = json!({
            "equal": is_equal,
            "copied": all.copied,
            "copied_bytes": all.copied_bytes,
            "edited": all.edited,
            "deleted": all.deleted,
            "held_deletes": all.held_deletes,
            "failures": all.failures,
            "kept": status.kept,
            "skipped_settings": status.skipped,
            "conflicts": status.conflicts,
        });
        let verdict = if is_equal {
            "both sides are equal"
        } else if is_done && !left_behind.is_empty() {
            "the target is up to date, except for what is left behind"
        } else if is_done && status.skipped > 0 {
            &format!(
                "the objects are up to date, but the target cannot use {} of the source's settings",
                status.skipped
            )
        } else if is_done {
            &format!("the target is up to date, and keeps {} changes of its own", status.kept)
        } else if self.dry_run {
            "dry run"
        } else {
            "incomplete"
        };
        report(&if self.json { format!("{json}\n") } else { format!("{verdict}: {}\n", summary(&all)) });
        if is_done || self.dry_run && all.failures == 0 {
            Ok(())
        } else if status.conflicts > 0 {
            Err(undecided("the settings have conflicts: make those entries equal, or add --prefer source or --prefer target".to_owned()))
        } else {
            Err(Failure::failed("the two sides are not equal".to_owned()))
        }
    }

    fn options(&self, config: &Config) -> Result<Options, Failure> {
        let mut buckets = Vec::<Pair>::new();
        for text in if self.bucket.is_empty() { &config.buckets } else { &self.bucket } {
            let (from, to) = text.split_once('=').unwrap_or((text, text));
            let pair = Pair {
                from: BucketName::new(from.trim())?.to_string(),
                to: BucketName::new(to.trim())?.to_string(),
            };
            if buckets.iter().any(|other| other.to == pair.to) {
                return Err(Failure::usage(format!("bucket {to} is named twice as a target")));
            }
            buckets.push(pair);
        }
        let (bytes_per_s, is_from_s3, is_to_s3) =
            (self.bandwidth.or(config.bandwidth).map(|it| it.0), config.from.is_s3(), config.to.is_s3());
        let mistakes = [
            (
                (self.prefer.is_some() || self.discard_target_changes || self.loosen_settings)
                    && (is_to_s3 || is_from_s3 && !self.promote),
                "--prefer, --discard-target-changes and --loosen-settings are for two clusters, or for the promotion of a move in: \
                 only then do settings cross",
            ),
            (
                !is_from_s3 && self.skip.iter().any(|skip| *skip != SkipChoice::Locks || !is_to_s3),
                "--skip is for an S3 source, and --skip locks also for an S3 target",
            ),
            (
                self.compare_tags
                    && self.skip.iter().any(|skip| matches!(skip, SkipChoice::Tags | SkipChoice::Locks)),
                "--compare-tags needs a key that reads all tags and locks, so it excludes --skip tags and --skip locks",
            ),
            (
                self.more_keys.is_some() && !is_from_s3,
                "--more-keys is for an S3 source: a cluster lists all its keys",
            ),
            (
                bytes_per_s.is_some_and(|rate| rate < 1000),
                "the bandwidth is in bytes per second, and at least 1K: write 10M",
            ),
            (
                self.compare_tags && (!is_from_s3 || is_to_s3),
                "--compare-tags is for an S3 source and a cluster as the target",
            ),
            (
                self.interval.is_some() && !is_from_s3,
                "--interval is for an S3 source: a cluster reports its changes",
            ),
            (
                !(is_from_s3 || is_to_s3 || self.promote) && buckets.iter().any(|pair| pair.from != pair.to),
                "between clusters a bucket keeps its name, because keys, grants and links name it",
            ),
        ];
        if let Some((_, mistake)) = mistakes.into_iter().find(|(is_made, _)| *is_made) {
            return Err(Failure::usage(mistake.to_owned()));
        }
        Ok(Options {
            buckets,
            bytes_per_s,
            dry_run: self.dry_run,
            source_address: config.from.url.clone(),
            follows: self.follow,
            overwrite: self.overwrite,
            prefer: match self.prefer {
                None => Prefer::Neither,
                Some(Side::Source) => Prefer::Source,
                Some(Side::Target) => Prefer::Target,
            },
            discard_target_changes: self.discard_target_changes,
            loosen_settings: self.loosen_settings,
            max_deletes: self.max_deletes.or(config.max_deletes),
            allow_empty_source: self.allow_empty_source,
            interval: self.interval.unwrap_or(Duration::from_secs(60)),
            compares_tags: self.compare_tags,
            skips: self.skip.iter().copied().map(Skip::from).collect(),
            more_keys: self.more_keys.as_deref().map(read_keys).transpose()?.unwrap_or_default(),
        })
    }

    async fn run_promotion(&self, config: &Config, options: Options) -> Result<(), Failure> {
        let promotion = Promotion {
            target: &*config.store(true, &options)?,
            observer: &Shown { spinner: ProgressBar::hidden(), as_json: self.json },
            source_address: &options.source_address,
            buckets: options.buckets.into_iter().map(|pair| pair.to).collect(),
            dry_run: self.dry_run,
            prefer: options.prefer,
            discard_target_changes: self.discard_target_changes,
            held_deletes: self.held_deletes.map(|choice| match choice {
                HeldChoice::Apply => HeldDeletes::Apply,
                HeldChoice::Drop => HeldDeletes::Drop,
            }),
            loosen_settings: self.loosen_settings,
            accept_loss: self.accept_loss,
        };
        let promoted = promotion.run().await?;
        if promoted.sources.is_empty() {
            eprintln!("note: the buckets were promoted before");
        }
        let done = !self.dry_run && promoted.refusals.is_empty();
        for (buckets, settings) in promoted.sources {
            settings.warnings.iter().for_each(|warning| eprintln!("warning: {}", printable(warning)));
            let items = settings.items.iter().filter(|item| item.restored || item.skipped.is_some());
            let left_behind = Vec::from_iter(
                promoted.left_behind.iter().filter(|it| buckets.contains(&it.bucket)).cloned(),
            );
            report(&if self.json {
                let items = Vec::from_iter(items.map(|item| {
                    json!({ "name": item.name, "skipped": item.skipped, "changes": item.changes, "conflict": item.conflict, "kept": item.kept })
                }));
                format!(
                    "{}{}\n",
                    left_behind_text(&left_behind, true),
                    json!({ "promoted": buckets, "dry_run": !done, "settings": items, "refusals": promoted.refusals })
                )
            } else {
                let lines = String::from_iter(items.map(|item| setting_text(item, done)));
                let verb = if done { "promoted" } else { "would promote" };
                format!("{lines}{verb} {}\n{}", buckets.join(", "), left_behind_text(&left_behind, false))
            });
        }
        if config.from.is_s3() && !config.to.is_s3() {
            eprintln!(
                "note: no mirror brings accounts, version ids or the ACLs of objects. For MinIO's accounts, run `mc admin cluster iam import`"
            );
        }
        if self.dry_run {
            promoted
                .refusals
                .iter()
                .for_each(|why| eprintln!("warning: the promotion will be refused, because {why}"));
        } else if !done {
            return Err(undecided(format!(
                "nothing was promoted, because {}",
                promoted.refusals.join("; and ")
            )));
        }
        Ok(())
    }
}

/// The operator has yet to choose.
fn undecided(message: String) -> Failure {
    node_mirror::Error { kind: Kind::Conflict, message }.into()
}
