//! Room in memory for the bodies of answers, which whoever carries the requests gives.

use std::sync::Arc;

use bytes::Bytes;
use holdfast_core::error::Error;
use tonic::Request;

type TakeIn = dyn Fn(Bytes) -> Result<Bytes, Error> + Send + Sync;

/// Comes with a request, among its extensions. The default has room for everything.
#[derive(Clone, Default)]
pub struct AnswerRoom(Option<Arc<TakeIn>>);

impl AnswerRoom {
    /// `take_in` counts a body for as long as anybody has it, or refuses it as overload.
    pub(crate) fn new(take_in: impl Fn(Bytes) -> Result<Bytes, Error> + Send + Sync + 'static) -> Self {
        Self(Some(Arc::new(take_in)))
    }

    pub fn of<T>(request: &Request<T>) -> Self {
        request.extensions().get().cloned().unwrap_or_default()
    }

    pub fn take_in(&self, body: Bytes) -> Result<Bytes, Error> {
        match &self.0 {
            Some(take_in) => take_in(body),
            None => Ok(body),
        }
    }
}
