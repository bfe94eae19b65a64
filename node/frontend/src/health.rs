//! gRPC health and reflection.

use std::sync::OnceLock;

use holdfast_proto::DESCRIPTORS;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tonic::service::Routes;
use tonic_health::ServingStatus;
use tonic_health::server::HealthReporter;

use node_env::tasks;

/// The empty name stands for the whole server.
const SERVICES: [&str; 9] = [
    "",
    "holdfast.v1.Usage",
    "holdfast.v1.Metadata",
    "holdfast.v1.Watch",
    "holdfast.v1.Access",
    "holdfast.v1.Objects",
    "holdfast.v1.Chunks",
    "holdfast.v1.Streams",
    "holdfast.v1.Cluster",
];

/// Both services. Health follows `readiness` until `stop`.
pub fn services(readiness: watch::Receiver<bool>, stop: CancellationToken) -> Routes {
    let (mut reporter, health) = tonic_health::server::health_reporter();
    tasks::spawn(async move {
        stop.run_until_cancelled(report(readiness, &reporter)).await;
        for service in SERVICES {
            // Clearing ends the open watches after this update. They would hold up the stop.
            reporter.set_service_status(service, ServingStatus::NotServing).await;
            reporter.clear_service_status(service).await;
            reporter.set_service_status(service, ServingStatus::NotServing).await;
        }
    });
    reflection().clone().add_service(health)
}

/// Its answers are worked out once: simulated nodes start by the thousand.
fn reflection() -> &'static Routes {
    static ROUTES: OnceLock<Routes> = OnceLock::new();
    ROUTES.get_or_init(|| {
        let reflect = || {
            tonic_reflection::server::Builder::configure()
                .register_encoded_file_descriptor_set(DESCRIPTORS)
                .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
        };
        match (reflect().build_v1(), reflect().build_v1alpha()) {
            (Ok(v1), Ok(v1alpha)) => Routes::new(v1).add_service(v1alpha),
            (Err(error), _) | (_, Err(error)) => {
                tracing::error!(%error, "no gRPC reflection");
                Routes::default()
            }
        }
    })
}

async fn report(mut readiness: watch::Receiver<bool>, reporter: &HealthReporter) {
    loop {
        let ready = *readiness.borrow_and_update();
        let status = if ready { ServingStatus::Serving } else { ServingStatus::NotServing };
        for service in SERVICES {
            reporter.set_service_status(service, status).await;
        }
        tracing::info!(ready, "readiness changed");
        if readiness.changed().await.is_err() {
            return;
        }
    }
}
