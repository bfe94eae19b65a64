//! Requests to the receivers of webhooks: many and small, so connections are reused, and of a response only the start matters.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::{Request, Response};
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use node_env::tasks;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep, timeout};

use crate::outbound::{BoxError, Connection, Outbound};

const BODY_BYTES_MAX: usize = 1024;
/// The status decides, so a slow body is not waited for.
const BODY_TIMEOUT: Duration = Duration::from_secs(1);
/// A connection is closed between one and two of these after its last use: before servers usually do that.
const IDLE: Duration = Duration::from_secs(1);

/// The idle connections of each origin, with the time of their last use.
type Pool = Mutex<BTreeMap<String, Vec<(Connection, Instant)>>>;

/// Its caller bounds the time and the number of requests.
#[derive(Clone)]
pub struct Poster {
    outbound: Outbound,
    idle: Arc<Pool>,
}

impl Poster {
    /// Without connections.
    pub fn new(outbound: Outbound) -> Self {
        Self { outbound, idle: Arc::default() }
    }

    /// The response, with up to 1 KiB of its body. The request may arrive twice.
    pub async fn send(&self, request: Request<Bytes>) -> Result<Response<Vec<u8>>, BoxError> {
        let origin = format!("{:?} {:?}", request.uri().scheme(), request.uri().authority());
        let idle = self.idle.lock().get_mut(&origin).and_then(Vec::pop);
        // The server may have closed it.
        if let Some((mut connection, _)) = idle
            && let Ok(response) = connection.send(request.clone()).await
        {
            return Ok(self.finish(origin, connection, response).await);
        }
        let mut connection = self.outbound.connect(request.uri()).await?;
        let response = connection.send(request).await?;
        Ok(self.finish(origin, connection, response).await)
    }

    async fn finish(
        &self,
        origin: String,
        connection: Connection,
        response: Response<Incoming>,
    ) -> Response<Vec<u8>> {
        let ((parts, mut body), mut start) = (response.into_parts(), Vec::new());
        let read_all = async {
            while let Some(frame) = body.frame().await {
                start.extend(frame.ok()?.data_ref().into_iter().flatten().take(BODY_BYTES_MAX - start.len()));
                (start.len() < BODY_BYTES_MAX).then_some(())?;
            }
            Some(())
        };
        if let Ok(Some(())) = timeout(BODY_TIMEOUT, read_all).await {
            let mut idle = self.idle.lock();
            if idle.is_empty() {
                tasks::spawn(close_idle(self.idle.clone()));
            }
            idle.entry(origin).or_default().push((connection, Instant::now()));
        }
        Response::from_parts(parts, start)
    }
}

/// Runs while the pool has an origin.
async fn close_idle(pool: Arc<Pool>) {
    loop {
        sleep(IDLE).await;
        let mut idle = pool.lock();
        idle.values_mut().for_each(|connections| connections.retain(|(_, used)| used.elapsed() < IDLE));
        idle.retain(|_, connections| !connections.is_empty());
        if idle.is_empty() {
            return;
        }
    }
}
