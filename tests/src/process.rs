//! One child process: started with its output in a file, signalled by its id, killed when dropped.

use std::fs::{self, OpenOptions};
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};

use crate::slow_node::{Pauser, State};

/// How often a child that should end is looked at.
const POLL: Duration = Duration::from_millis(5);

/// A running (or frozen) child.
#[derive(Debug)]
pub struct Process {
    name: String,
    child: Child,
    log: PathBuf,
    pauser: Pauser,
}

impl Process {
    /// Starts `command` with no input and with its output appended to `log`. `name` is for messages.
    pub fn start(name: &str, command: &mut Command, log: &Path) -> io::Result<Self> {
        if let Some(folder) = log.parent() {
            fs::create_dir_all(folder)?;
        }
        let out = OpenOptions::new().create(true).append(true).open(log)?;
        let errors = out.try_clone()?;
        let child = command.stdin(Stdio::null()).stdout(out).stderr(errors).spawn().map_err(|error| {
            io::Error::new(error.kind(), format!("cannot start {name} ({command:?}): {error}"))
        })?;
        Ok(Self { name: name.to_owned(), child, log: log.to_owned(), pauser: Pauser::default() })
    }

    /// Pauses the child at random from now on, except while it is frozen.
    pub(crate) fn slow_down(&self, seed: String) {
        self.pauser.begin(Pid::from_child(&self.child), seed);
    }

    /// Its process id.
    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// Its exit status, if it has ended.
    pub fn exited(&mut self) -> io::Result<Option<ExitStatus>> {
        let mut state = self.pauser.state();
        let status = self.child.try_wait()?;
        if status.is_some() {
            *state = State::Ended;
        }
        Ok(status)
    }

    /// SIGSTOP: it hangs, with its connections open.
    pub fn freeze(&self) -> io::Result<()> {
        self.pauser.enter(State::Frozen);
        self.signal(Signal::STOP)
    }

    /// SIGCONT: ends a freeze.
    pub fn thaw(&self) -> io::Result<()> {
        self.pauser.enter(State::Running);
        self.signal(Signal::CONT)
    }

    /// SIGKILL, also when it is frozen; returns when it is gone.
    pub fn kill(mut self) -> io::Result<()> {
        self.pauser.enter(State::Ended);
        self.child.kill()?;
        self.child.wait().map(drop)
    }

    /// SIGTERM; its exit status. Errors when it has not ended `within` that time (it is killed then).
    pub fn stop(mut self, within: Duration) -> io::Result<ExitStatus> {
        self.signal(Signal::TERM)?;
        self.wait(within)
    }

    /// Waits for it to end by itself; its exit status. Errors when it has not ended `within` that time.
    pub fn wait(&mut self, within: Duration) -> io::Result<ExitStatus> {
        let deadline = Instant::now() + within;
        loop {
            if let Some(status) = self.exited()? {
                return Ok(status);
            }
            if Instant::now() >= deadline {
                let message =
                    format!("{} has not ended within {within:?}; see {}", self.name, self.log.display());
                return Err(io::Error::new(io::ErrorKind::TimedOut, message));
            }
            std::thread::sleep(POLL);
        }
    }

    /// What it has written so far.
    pub fn output(&self) -> String {
        fs::read_to_string(&self.log).unwrap_or_default()
    }

    fn signal(&self, signal: Signal) -> io::Result<()> {
        kill_process(Pid::from_child(&self.child), signal).map_err(io::Error::from)
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.pauser.enter(State::Ended);
        // Both fail only when it is gone already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
