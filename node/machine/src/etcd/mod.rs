//! The etcd that Holdfast runs: this machine's member as a child process, and the health of all members.

mod child;
mod members;

use std::time::Duration;

use futures_util::future::{OptionFuture, join_all, join3};
use holdfast_proto::v1;
use node_server::config::{CertificateFiles, EtcdSettings, RegistrySettings, Settings};
use node_server::host::Host;
use node_server::registry::etcd::{EtcdConfig, EtcdStore, EtcdTls, EtcdUser};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use crate::own_folder::valid_until;
use child::Child;
use members::Members;

const POLL_EVERY: Duration = Duration::from_secs(3);
/// Under this prefix and its URL, each member keeps the expiry of its certificate.
const EXPIRIES: &str = "/holdfast-certificates/";

/// Checked, and not started.
pub(crate) struct Etcd {
    members: Members,
    files: CertificateFiles,
    child: Option<Child>,
}

impl Etcd {
    /// `None` without `run-etcd`.
    pub(crate) async fn check(settings: &Settings) -> Result<Option<Self>, String> {
        let (
            true,
            Some(state_dir),
            RegistrySettings::Etcd(etcd @ EtcdSettings { ca: Some(ca), identity: Some((cert, key)), .. }),
        ) = (settings.machine.runs_etcd, &settings.machine.state_dir, &settings.registry)
        else {
            return Ok(None);
        };
        EtcdStore::new(config(etcd)).map_err(|invalid| invalid.to_string())?;
        let files = CertificateFiles { cert: cert.clone(), key: key.clone() };
        valid_until(&files)?;
        let host_of = |address: &str| address.rsplit_once(':').unwrap_or_default().0.to_owned();
        let members = Members::new(
            config(etcd),
            &host_of(settings.peer_advertise.as_ref().unwrap_or(&settings.peer_listen)),
        )?;
        let child = match &members.own {
            Some(own) => {
                Some(Child::check(own, &host_of(&settings.peer_listen), state_dir, ca, &files).await?)
            }
            None => {
                tracing::info!("this machine is not among etcd's members, so it is only their client");
                None
            }
        };
        Ok(Some(Self { members, files, child }))
    }

    /// Runs until the `nodes` have ended, so that they can still deregister.
    pub(crate) async fn beside<T>(self, nodes: impl Future<Output = T>, host: &Host) -> T {
        let stop = CancellationToken::new();
        let nodes = async {
            let _stop = stop.drop_guard_ref();
            nodes.await
        };
        let child = OptionFuture::from(self.child.as_ref().map(|child| child.run(&self.members, &stop)));
        join3(nodes, child, stop.run_until_cancelled(self.watch(host))).await.0
    }

    async fn watch(&self, host: &Host) {
        let mut seen = Vec::from_iter(
            self.members.all.iter().map(|it| v1::EtcdMember { url: it.client_url(), ..Default::default() }),
        );
        let (own, mut expiry) = (self.members.own.as_ref().map(|own| own.client_url()), 0);
        loop {
            expiry = valid_until(&self.files).unwrap_or(expiry);
            join_all(seen.iter_mut().map(async |member| {
                let (key, is_own) = (format!("{EXPIRIES}{}", member.url), own.as_ref() == Some(&member.url));
                // A linearizable read, which needs a voter with a quorum.
                let read = self
                    .members
                    .ask(&member.url, async |client| {
                        let stored = client.get(&*key, None).await?;
                        let stored = stored.kvs().first().and_then(|it| it.value_str().ok()?.parse().ok());
                        if is_own && stored != Some(expiry) {
                            drop(client.put(&*key, expiry.to_string(), None).await);
                        }
                        Ok(stored)
                    })
                    .await;
                member.healthy = read.is_ok();
                member.certificate_expires_unix_s =
                    read.ok().flatten().unwrap_or(member.certificate_expires_unix_s);
            }))
            .await;
            host.status.send_modify(|status| {
                (status.etcd_members, status.etcd_certificate_expires_unix_s) = (seen.clone(), expiry);
            });
            sleep(POLL_EVERY).await;
        }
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
