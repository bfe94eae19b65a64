//! What people and Prometheus see of a mirror.

use std::convert::Infallible;
use std::io::{self, Write as _};
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use holdfast::ImportedSetting;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use indicatif::{HumanBytes, ProgressBar};
use node_mirror::{Action, Change, Counts, LeftBehind, Mirror, Observer};
use serde_json::json;
use tokio::net::TcpListener;
use tokio::time::{sleep, timeout};

use crate::output::{printable, report, time_text};

const SCRAPES_MAX: usize = 64;
const SCRAPE_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Clone)]
pub(super) struct Shown {
    pub(super) spinner: ProgressBar,
    pub(super) as_json: bool,
}

impl Observer for Shown {
    fn on_change(&self, change: &Change<'_>) {
        let Change { action, done, bucket, key, version_id, size, modified_unix_ms, .. } = *change;
        let verb = match action {
            Action::Delete if done => "deleted".to_owned(),
            Action::Overwrite if done && change.never_crossed => "overwrote".to_owned(),
            _ if done => return,
            Action::Delete if change.held && change.returns => "not deleted:".to_owned(),
            Action::Keep => "stays revoked at the target:".to_owned(),
            _ if change.held => format!("would hold the {action:?} of").to_lowercase(),
            _ => format!("would {action:?}").to_lowercase(),
        };
        let remarks = [
            change.never_crossed.then_some("never crossed"),
            change.returns.then_some("a deleted file returns"),
            change.unlocks.then_some("a lock is lifted or shortened"),
            change.access.as_deref(),
        ];
        let remarks = String::from_iter(remarks.into_iter().flatten().map(|remark| format!("; {remark}")));
        let details = [
            Some(if change.delete_marker {
                "delete marker".to_owned()
            } else {
                HumanBytes(size).to_string()
            }),
            (modified_unix_ms > 0).then(|| time_text(modified_unix_ms)),
            (!matches!(version_id, "" | "null")).then(|| format!("version {version_id}")),
        ];
        let line = match change.sharing {
            _ if self.as_json => json!(change).to_string(),
            true => printable(&format!("{verb} the record {key}{remarks}")),
            false => printable(&format!(
                "{verb} {bucket}/{key} ({}){remarks}",
                Vec::from_iter(details.into_iter().flatten()).join(", ")
            )),
        };
        self.spinner.suspend(|| report(&(line + "\n")));
    }

    fn on_setting(&self, setting: &ImportedSetting, done: bool) {
        let json = json!({
            "setting": setting.name,
            "done": done && setting.restored,
            "skipped": setting.skipped,
            "changes": setting.changes,
            "conflict": setting.conflict,
            "kept": setting.kept,
        });
        let text = if self.as_json { format!("{json}\n") } else { setting_text(setting, done) };
        self.spinner.suspend(|| report(&text));
    }

    fn on_notice(&self, text: &str) {
        self.spinner.suspend(|| log(&format!("note: {}", printable(text))));
    }

    fn on_failure(&self, text: &str) {
        self.spinner.suspend(|| log(&format!("error: {}", printable(text))));
    }
}

impl Shown {
    /// A spinner on a terminal, otherwise a line every ten seconds in which something has changed.
    pub(super) async fn progress(&self, mirror: &Mirror, follows: bool) -> Infallible {
        let mut last = String::new();
        loop {
            sleep(Duration::from_millis(if self.spinner.is_hidden() { 10_000 } else { 200 })).await;
            let all = total(mirror);
            let lag = if follows { format!(", lag {} s", all.lag.as_secs()) } else { String::new() };
            let text = format!("{} keys compared, {}{lag}", all.compared, summary(&all));
            if self.spinner.is_hidden() && text != last {
                log(&text);
            }
            self.spinner.set_message(text.clone());
            last = text;
        }
    }
}

/// Prints a line to standard error, and goes on if nobody reads it: Ctrl-C also ends the `tee` in a pipeline.
pub(super) fn log(line: &str) {
    drop(writeln!(io::stderr(), "{line}"));
}

/// One line, and an indented one for each change.
pub(super) fn setting_text(setting: &ImportedSetting, done: bool) -> String {
    let name = &setting.name;
    let (head, indent) = match &setting.skipped {
        Some(why) if setting.conflict => (format!("conflict: {name}: {why}"), "  with the source's: "),
        Some(why) => (format!("not imported: {name}: {why}"), "  with the source's: "),
        None => (format!("{} {name}", if done { "imported" } else { "would import" }), "  "),
    };
    let changes = setting.changes.iter().map(|change| format!("{indent}{change}"));
    [head].into_iter().chain(changes).map(|line| printable(&line) + "\n").collect()
}

/// One line for each.
pub(super) fn left_behind_text(all: &[LeftBehind], as_json: bool) -> String {
    let line = |it: &LeftBehind| match as_json {
        true => json!(it).to_string(),
        false => printable(&format!("left behind in bucket {}: {}", it.bucket, it.what)),
    };
    all.iter().map(|it| line(it) + "\n").collect()
}

pub(super) fn total(mirror: &Mirror) -> Counts {
    mirror.counts().into_iter().fold(Counts::default(), |all, (_, one)| Counts {
        compared: all.compared + one.compared,
        copied: all.copied + one.copied,
        copied_bytes: all.copied_bytes + one.copied_bytes,
        edited: all.edited + one.edited,
        deleted: all.deleted + one.deleted,
        failures: all.failures + one.failures,
        held_deletes: all.held_deletes + one.held_deletes,
        kept: all.kept + one.kept,
        lag: all.lag.max(one.lag),
    })
}

pub(super) fn summary(Counts { copied, copied_bytes, edited, deleted, failures, .. }: &Counts) -> String {
    format!(
        "{copied} copied ({}), {edited} edited, {deleted} deleted, {failures} failed",
        HumanBytes(*copied_bytes)
    )
}

pub(super) async fn serve_metrics(listener: Option<TcpListener>, mirror: &Mirror) -> Infallible {
    let connections =
        stream::unfold(listener, async |listener| Some((listener.as_ref()?.accept().await, listener)));
    let answer = async |_| {
        http::Response::builder().header("content-type", "text/plain; version=0.0.4").body(metrics(mirror))
    };
    let served = connections.for_each_concurrent(SCRAPES_MAX, async |accepted| {
        let Ok((io, _)) = accepted else { return sleep(SCRAPE_TIMEOUT).await };
        let served = http1::Builder::new()
            .keep_alive(false)
            .serve_connection(hyper_util::rt::TokioIo::new(io), service_fn(&answer));
        drop(timeout(SCRAPE_TIMEOUT, served).await);
    });
    served.await;
    std::future::pending().await
}

fn metrics(mirror: &Mirror) -> String {
    let buckets = mirror.counts();
    let family = |name: &str, help: &str, value: fn(&Counts) -> f64| {
        let (kind, name) =
            (if name.ends_with("_total") { "counter" } else { "gauge" }, format!("holdfast_mirror_{name}"));
        let samples =
            buckets.iter().map(|(bucket, counts)| format!("{name}{{bucket={bucket:?}}} {}\n", value(counts)));
        format!("# HELP {name} {help}\n# TYPE {name} {kind}\n{}", String::from_iter(samples))
    };
    let status = mirror.status();
    let gauge = |name: &str, help: &str, value: u64| {
        let name = format!("holdfast_mirror_{name}");
        format!("# HELP {name} {help}\n# TYPE {name} gauge\n{name} {value}\n")
    };
    String::from_iter([
        gauge(
            "diverged",
            "1 while the mirror is stopped because its source went back in time.",
            status.is_diverged.into(),
        ),
        gauge(
            "skipped_settings",
            "Entries of the source's settings that the target cannot use.",
            status.skipped,
        ),
        gauge("conflicts", "Entries of the settings that wait for --prefer.", status.conflicts),
        family("lag_seconds", "Age of the oldest change that may not be at the target.", |it| {
            it.lag.as_secs_f64()
        }),
        family("held_deletes", "Versions that a guard keeps from being deleted.", |it| {
            it.held_deletes as f64
        }),
        family("copied_total", "Versions copied.", |it| it.copied as f64),
        family("copied_bytes_total", "Bytes read for copies.", |it| it.copied_bytes as f64),
        family("deleted_total", "Versions deleted at the target.", |it| it.deleted as f64),
        family("failures_total", "Keys, comparisons and watches that failed.", |it| it.failures as f64),
    ])
}
