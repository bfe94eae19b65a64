//! What people see of a backup, restore or verification: a spinner on a terminal, otherwise a line every ten seconds.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use indicatif::{HumanBytes, HumanCount, ProgressBar};
use node_backup::{Observer, Progress};
use parking_lot::Mutex;

const REDRAW_EVERY: Duration = Duration::from_millis(200);
const LINE_EVERY: Duration = Duration::from_secs(10);
/// Further notices of one kind are only counted in the summary.
const NOTICES_MAX: u64 = 100;

/// Shows a run on standard error.
pub(super) struct Shown {
    spinner: ProgressBar,
    shown_at: Mutex<Instant>,
    warnings: AtomicU64,
    errors: AtomicU64,
    /// Whether the objects that a dry run would restore are printed as JSON.
    as_json: bool,
}

impl Shown {
    pub(super) fn new(as_json: bool) -> Self {
        let (warnings, errors) = Default::default();
        Self {
            spinner: ProgressBar::new_spinner(),
            shown_at: Mutex::new(Instant::now()),
            warnings,
            errors,
            as_json,
        }
    }

    fn notice(&self, kind: &str, count: &AtomicU64, text: &str) {
        match count.fetch_add(1, Ordering::Relaxed) {
            ..NOTICES_MAX => self.spinner.suspend(|| eprintln!("{kind}: {text}")),
            NOTICES_MAX => self.spinner.suspend(|| eprintln!("{kind}: further ones are not shown")),
            _ => {}
        }
    }
}

impl Observer for Shown {
    fn on_progress(&self, progress: Progress) {
        let (mut shown_at, is_hidden) = (self.shown_at.lock(), self.spinner.is_hidden());
        if shown_at.elapsed() < if is_hidden { LINE_EVERY } else { REDRAW_EVERY } {
            return;
        }
        *shown_at = Instant::now();
        let of_all = progress.objects_total.map(|all| format!(" of {}", HumanCount(all))).unwrap_or_default();
        let text = format!(
            "{}{of_all} objects done, {} copied or read",
            HumanCount(progress.objects),
            HumanBytes(progress.moved_bytes)
        );
        if is_hidden { eprintln!("{text}") } else { self.spinner.set_message(text) }
    }

    fn on_warning(&self, text: &str) {
        self.notice("warning", &self.warnings, text);
    }

    fn on_failure(&self, text: &str) {
        self.notice("error", &self.errors, text);
    }

    fn on_planned(&self, name: &str) {
        let line = if self.as_json {
            serde_json::json!({ "would_restore": name }).to_string()
        } else {
            name.to_owned()
        };
        self.spinner.suspend(|| drop(super::output::print(format!("{line}\n").as_bytes())));
    }
}

impl Drop for Shown {
    fn drop(&mut self) {
        self.spinner.finish_and_clear();
    }
}
