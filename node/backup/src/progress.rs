//! How a run tells its caller what it does.

use std::cell::Cell;

/// How far a run is.
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct Progress {
    /// Objects that it is done with.
    pub objects: u64,
    /// All of them, if that is known.
    pub objects_total: Option<u64>,
    /// Bytes of bodies that it has transferred or verified.
    pub moved_bytes: u64,
}

/// Is called on the run's own thread, often.
pub trait Observer {
    /// The run has advanced.
    fn on_progress(&self, progress: Progress);
    /// Something that does not fail the run.
    fn on_warning(&self, text: &str);
    /// One object or file has failed, and the run continues with the others.
    fn on_failure(&self, text: &str);
    /// A dry run would restore this `BUCKET/KEY`.
    fn on_planned(&self, name: &str);
}

/// Counts for an observer.
pub(crate) struct Meter<'a> {
    pub(crate) observer: &'a dyn Observer,
    progress: Cell<Progress>,
}

impl<'a> Meter<'a> {
    pub(crate) fn new(observer: &'a dyn Observer, objects_total: Option<u64>) -> Self {
        Self { observer, progress: Cell::new(Progress { objects_total, ..Progress::default() }) }
    }

    pub(crate) fn on_object(&self) {
        self.advance(1, 0);
    }

    pub(crate) fn on_bytes(&self, bytes: usize) {
        self.advance(0, bytes as u64);
    }

    pub(crate) fn objects(&self) -> u64 {
        self.progress.get().objects
    }

    pub(crate) fn moved_bytes(&self) -> u64 {
        self.progress.get().moved_bytes
    }

    fn advance(&self, objects: u64, bytes: u64) {
        let before = self.progress.get();
        self.progress.set(Progress {
            objects: before.objects + objects,
            moved_bytes: before.moved_bytes + bytes,
            ..before
        });
        self.observer.on_progress(self.progress.get());
    }
}
