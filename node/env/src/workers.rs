//! Background tasks with one owner.

use tokio::task::JoinHandle;

use crate::tasks;

/// Aborts its tasks when dropped.
#[derive(Default)]
pub struct Workers(Vec<JoinHandle<()>>);

impl Workers {
    /// Starts one more.
    pub fn spawn(&mut self, worker: impl Future<Output = ()> + Send + 'static) {
        self.0.push(tasks::spawn(worker));
    }
}

impl Drop for Workers {
    fn drop(&mut self) {
        self.0.iter().for_each(JoinHandle::abort);
    }
}
