//! Runs the real mirror between two sites, and keeps what it prints.

use std::collections::BTreeSet;
use std::sync::Arc;

use holdfast::ImportedSetting;
use node_mirror::{Action, Change, Cluster, Error, Mirror, Observer, Options, Store};
use parking_lot::Mutex;

use super::site::{Site, Stored};

/// One line about an object, link or grant.
#[derive(Clone, Debug)]
pub(super) struct Line {
    pub(super) action: Action,
    /// The bucket, key and version id.
    pub(super) name: [String; 3],
    pub(super) done: bool,
    pub(super) held: bool,
    pub(super) never_crossed: bool,
    pub(super) returns: bool,
}

#[derive(Clone, Default, Debug)]
pub(super) struct Output {
    pub(super) lines: Vec<Line>,
    pub(super) settings: Vec<ImportedSetting>,
    pub(super) notices: Vec<String>,
    pub(super) failures: Vec<String>,
}

#[derive(Clone, Default)]
pub(super) struct Printer(Arc<Mutex<Output>>);

/// How a pass has ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Verdict {
    Equal,
    /// The target keeps changes of its own.
    UpToDate,
    Incomplete,
}

pub(super) fn store(site: &Site) -> Box<dyn Store> {
    Box::new(Cluster::new(site.web.streaming(), true))
}

pub(super) async fn pass(sites: &[Site; 2], options: Options, printer: &Printer) -> Result<Verdict, Error> {
    tracing::info!(from = %sites[0], ?options, "a pass of the mirror");
    let mirror = Mirror::begin(sites.each_ref().map(store), options, Box::new(printer.clone())).await?;
    Ok(match mirror.pass().await? {
        true if mirror.status().kept + mirror.status().skipped == 0 => Verdict::Equal,
        true => Verdict::UpToDate,
        false => Verdict::Incomplete,
    })
}

impl Line {
    pub(super) fn names(&self, stored: &Stored) -> bool {
        self.name == [stored.bucket, &stored.key, &stored.id]
    }
}

impl Output {
    /// The changes that were made or, in a preview, announced.
    pub(super) fn steps(&self, done: bool) -> BTreeSet<String> {
        let lines =
            self.lines.iter().filter(|line| line.done == done && !line.held && line.action != Action::Keep);
        let settings = self.settings.iter().filter(|setting| setting.restored);
        let settings = settings.map(|setting| format!("{} {:?}", setting.name, setting.changes));
        lines.map(|line| format!("{:?} {:?}", line.action, line.name)).chain(settings).collect()
    }

    pub(super) fn conflicts(&self) -> impl Iterator<Item = &String> {
        self.settings.iter().filter(|setting| setting.conflict).map(|setting| &setting.name)
    }
}

impl Printer {
    pub(super) fn output(&self) -> Output {
        self.0.lock().clone()
    }
}

impl Observer for Printer {
    fn on_change(&self, change: &Change<'_>) {
        let Change { action, done, held, never_crossed, returns, .. } = *change;
        let name = [change.bucket, change.key, change.version_id].map(str::to_owned);
        let line = Line { action, name, done, held, never_crossed, returns };
        tracing::info!(?line, "the mirror prints");
        self.0.lock().lines.push(line);
    }

    fn on_setting(&self, setting: &ImportedSetting, done: bool) {
        tracing::info!(?setting, done, "the mirror prints");
        self.0.lock().settings.push(setting.clone());
    }

    fn on_notice(&self, text: &str) {
        tracing::info!(text, "the mirror prints");
        self.0.lock().notices.push(text.to_owned());
    }

    fn on_failure(&self, text: &str) {
        tracing::info!(text, "the mirror prints");
        self.0.lock().failures.push(text.to_owned());
    }
}
