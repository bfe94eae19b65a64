//! Ctrl-C, SIGTERM and SIGHUP, for commands that have something to do before they end.

use futures_util::future::OptionFuture;
use tokio::signal::unix::{Signal, SignalKind, signal};

use crate::failure::Failure;

/// Catches these signals from now on. The future answers the one that came.
pub(crate) fn interruption() -> Result<impl Future<Output = SignalKind>, Failure> {
    let listen = |kind| {
        signal(kind).map_err(|error| Failure::failed(format!("cannot install signal handlers: {error}")))
    };
    let mut interrupt = listen(SignalKind::interrupt())?;
    let mut terminate = listen(SignalKind::terminate())?;
    let mut hangup = may_catch_hangup().then(|| listen(SignalKind::hangup())).transpose()?;
    Ok(async move {
        tokio::select! {
            _ = interrupt.recv() => SignalKind::interrupt(),
            _ = terminate.recv() => SignalKind::terminate(),
            Some(_) = OptionFuture::from(hangup.as_mut().map(Signal::recv)) => SignalKind::hangup(),
        }
    })
}

/// A handler would undo `nohup`, and only Linux tells without unsafe code whether the signal is ignored.
fn may_catch_hangup() -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let ignored =
        status.lines().find_map(|line| u64::from_str_radix(line.strip_prefix("SigIgn:")?.trim(), 16).ok());
    ignored.is_some_and(|mask| mask & (1 << (SignalKind::hangup().as_raw_value() - 1)) == 0)
}

/// Ends the process by the signal itself: only then a shell ends the loop that this command is in.
pub(crate) fn end_by(kind: SignalKind) {
    drop(signal_hook::low_level::emulate_default_handler(kind.as_raw_value()));
}
