//! Background tasks with one owner, and what each of them last did.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::task::JoinHandle;
use tokio::time::Instant;

use crate::tasks;

tokio::task_local! { static WORKER: Running; }

/// Aborts its tasks when dropped.
#[derive(Default)]
pub struct Workers {
    tasks: Vec<JoinHandle<()>>,
    roster: Roster,
}

/// The named workers of one node. Cheap to clone.
#[derive(Clone, Default, Debug)]
pub struct Roster(Arc<Mutex<BTreeMap<&'static str, WorkerStatus>>>);

/// How one worker does.
#[derive(Clone, Copy, Default, Debug)]
#[non_exhaustive]
pub struct WorkerStatus {
    /// It has returned or panicked. Some have only one job.
    pub has_ended: bool,
    /// The steps that it has finished.
    pub steps: u64,
    /// The last of them, and when it ended.
    pub last: Option<(&'static str, Instant)>,
}

struct Running(Roster, &'static str);

impl Workers {
    /// Their status goes to this roster.
    pub fn on(roster: &Roster) -> Self {
        Self { tasks: Vec::new(), roster: roster.clone() }
    }

    /// Starts a worker that operators see under this name.
    pub fn start(&mut self, name: &'static str, worker: impl Future<Output = ()> + Send + 'static) {
        self.roster.0.lock().insert(name, WorkerStatus::default());
        self.spawn(WORKER.scope(Running(self.roster.clone(), name), worker));
    }

    /// Starts a task that is only a part of some other work.
    pub fn spawn(&mut self, worker: impl Future<Output = ()> + Send + 'static) {
        self.tasks.push(tasks::spawn(worker));
    }

    /// Notes that the calling worker has finished a step. Any other task notes nothing.
    pub fn did(step: &'static str) {
        let note = |status: &mut WorkerStatus| {
            (status.steps, status.last) = (status.steps + 1, Some((step, Instant::now())));
        };
        let _ = WORKER.try_with(|Running(roster, name)| roster.0.lock().get_mut(name).map(note));
    }
}

impl Roster {
    /// By name.
    pub fn all(&self) -> BTreeMap<&'static str, WorkerStatus> {
        self.0.lock().clone()
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.0.0.lock().entry(self.1).or_default().has_ended = true;
    }
}

impl Drop for Workers {
    fn drop(&mut self) {
        self.tasks.iter().for_each(JoinHandle::abort);
    }
}
