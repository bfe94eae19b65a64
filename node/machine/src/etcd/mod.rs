//! The etcd that Holdfast runs: this machine's member as a child process, and the health of all members.

mod child;
mod credentials;
mod members;
mod poll;
mod seats;
mod supervisor;

use futures_util::future::join3;
use holdfast_proto::v1;
use node_server::config::{CertificateFiles, EtcdSettings, RegistrySettings, Settings};
use node_server::host::Host;
use node_server::host_of;
use node_server::registry::Keys;
use node_server::registry::etcd::{EtcdConfig, EtcdStore, EtcdTls, EtcdUser};
use tokio_util::sync::CancellationToken;

use child::Child;
use credentials::Credentials;
use members::Members;
use seats::Seats;
use supervisor::Supervisor;

/// Checked, and not started.
pub(crate) struct Etcd {
    members: Members,
    child: Child,
}

impl Etcd {
    /// `None` without `run-etcd`.
    pub(crate) async fn check(settings: &Settings, host: &Host) -> Result<Option<Self>, String> {
        let (
            true,
            Some(state_dir),
            RegistrySettings::Etcd(etcd @ EtcdSettings { ca: Some(ca), identity: Some((cert, key)), .. }),
        ) = (settings.machine.runs_etcd, &settings.machine.state_dir, &settings.registry)
        else {
            return Ok(None);
        };
        EtcdStore::new(config(etcd)).map_err(|invalid| invalid.to_string())?;
        let config = config(etcd);
        let seats = Seats::load(&config.endpoints, state_dir, host.etcd_urls.clone())
            .filter(|_| config.user.is_none());
        let members = Members {
            seats: seats.ok_or("run-etcd needs each address in etcd as https://HOST:PORT, with its own host, and no etcd-user")?,
            config,
            clients: Default::default(),
            own_host: host_of(settings.peer_advertise.as_ref().unwrap_or(&settings.peer_listen)).to_owned(),
            upkeep_key: Keys::new(&settings.cluster).map_err(|invalid| invalid.to_string())?.upkeep(),
        };
        let child = Child {
            listen_host: host_of(&settings.peer_listen).to_owned(),
            folder: state_dir.join("etcd"),
            credentials: Credentials {
                ca: ca.clone(),
                pair: CertificateFiles { cert: cert.clone(), key: key.clone() },
            },
        };
        if let Some(own) = members.own() {
            child.flags(&own, &child::version().await?).await?;
        }
        // Until the first poll, a check must not take this for a cluster without an etcd of its own.
        let unknown = members
            .seats
            .all()
            .into_iter()
            .map(|seat| v1::EtcdMember { url: seat.client_url(), ..Default::default() });
        host.status.send_modify(|status| status.etcd_members = unknown.collect());
        Ok(Some(Self { members, child }))
    }

    /// Runs until the `nodes` have ended, so that they can still deregister.
    pub(crate) async fn beside<T>(self, nodes: impl Future<Output = T>, host: &Host) -> T {
        let stop = CancellationToken::new();
        let nodes = async {
            let _stop = stop.drop_guard_ref();
            nodes.await
        };
        let supervisor = Supervisor { child: &self.child, members: &self.members, host };
        join3(nodes, supervisor.run(&stop), stop.run_until_cancelled(poll::run(&self.members, host))).await.0
    }
}

pub(crate) fn config(settings: &EtcdSettings) -> EtcdConfig {
    EtcdConfig {
        tls: settings.ca.clone().map(|ca| EtcdTls { ca, identity: settings.identity.clone() }),
        user: settings
            .user
            .as_ref()
            .map(|(name, password)| EtcdUser { name: name.clone(), password: password.reveal().to_owned() }),
        ..EtcdConfig::new(&settings.urls.join(","))
    }
}
