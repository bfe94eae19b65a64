//! Ctrl-C and SIGTERM, for commands that have something to do before they end.

use tokio::signal::unix::{SignalKind, signal};

use crate::failure::Failure;

/// Catches both signals from now on. The future answers the one that came.
pub(crate) fn interruption() -> Result<impl Future<Output = SignalKind>, Failure> {
    let listen = |kind| {
        signal(kind).map_err(|error| Failure::failed(format!("cannot install signal handlers: {error}")))
    };
    let mut interrupt = listen(SignalKind::interrupt())?;
    let mut terminate = listen(SignalKind::terminate())?;
    Ok(async move {
        tokio::select! {
            _ = interrupt.recv() => SignalKind::interrupt(),
            _ = terminate.recv() => SignalKind::terminate(),
        }
    })
}

/// Ends the process by the signal itself: only then a shell ends the loop that this command is in.
pub(crate) fn end_by(kind: SignalKind) {
    drop(signal_hook::low_level::emulate_default_handler(kind.as_raw_value()));
}
