//! What surrounds each call of the backend: it is timed, and a simulation may [disturb](node_env::buggify) it.

use std::pin::Pin;

use holdfast_core::error::{Code, Error};
use holdfast_proto::v1;
use node_env::buggify::{self, Mishap};
use node_env::trail::{Stage, timed};
use node_replication::Write;
use tokio::time::sleep;

/// What a call answers.
pub trait Answer: Sized {
    /// `None`: it cannot fail.
    fn failed(_code: Code) -> Option<Self> {
        None
    }
}

impl Answer for v1::StatusResponse {}

impl<T> Answer for Result<T, Error> {
    fn failed(code: Code) -> Option<Self> {
        Some(Err(Error::new(code, "a simulated fault")))
    }
}

/// The name of a write in traces and simulated faults.
pub fn kind_of(write: &Write) -> &'static str {
    if write.is_plain() { write.object().map_or("delete", |_| "put") } else { "change" }
}

pub async fn call<T: Answer>(kind: &'static str, call: Pin<&mut (dyn Future<Output = T> + Send + '_)>) -> T {
    match buggify::mishap(kind) {
        None => timed(Stage::Storage, kind, call).await,
        Some(mishap) => Box::pin(disturbed(kind, mishap, call)).await,
    }
}

async fn disturbed<T: Answer>(kind: &str, mishap: Mishap, call: impl Future<Output = T>) -> T {
    if let Some(failed) = T::failed(Code::Unavailable).filter(|_| mishap == Mishap::Fail) {
        return failed;
    }
    if let Mishap::Delay(time) = mishap {
        sleep(time).await;
    }
    let answer = call.await;
    if let Mishap::DelayAnswer(time) = mishap {
        sleep(time).await;
    }
    let code = if matches!(kind, "put" | "delete" | "change") { Code::OutcomeUnknown } else { Code::Timeout };
    T::failed(code).filter(|_| mishap == Mishap::LoseAnswer).unwrap_or(answer)
}
